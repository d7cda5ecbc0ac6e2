import FSAdmin
import FSNode
import FSPrimitives
import FSRaft
import FSRing
import FSStore
import FSVolume

import struct FSTables.VersionRange

/// The files that a node needs for its first start.
///
///     data/LOCK                held by the process that uses the directory
///     data/lane-0/pages        the page file: two superblocks, and shard 1 with the initial voters, if any
///     data/lane-0/log/         the journal's segments; initially empty
package enum NewDataDirectory {
  /// Creates the directory at `path`, which must not exist. `cluster` is the cluster's ID of 16 bytes, and `directoryID` is random.
  package static func write(
    to path: String, for member: Member, cluster: [UInt8], directoryID: UInt64, initialVoters: Configuration
  ) throws(SystemError) {
    let identity = StoreIdentity(
      cluster: cluster, node: member.node, lane: LaneID(0), incarnation: member.incarnation, directory: directoryID)
    let pages = formatLane(identity: identity, initialVoters: initialVoters)
    try FileSystem.makeDirectory(path)
    try FileSystem.replace(path + "/LOCK", with: [])
    try DirectoryVolume(path).addLane(LaneID(0), pages: pages)
    // The first leader copies the version to the catalog. A node that joins learns it from its peers.
    if initialVoters.isKnown {
      try FileSystem.replace(path + "/peers", with: PeerMemory.initialFile(at: VersionRange.installed.newest))
    }
  }
}
