/// The rate at which a node sends snapshots, unless it is configured otherwise. `fscluster` estimates the time of a move from it.
package let defaultSnapshotBytesPerSecond: UInt64 = 32 << 20
