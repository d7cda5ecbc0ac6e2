import FSPrimitives
import FSSchema

/// A pinned snapshot, which stays readable beyond the history retention period. It is a row of `fs_snapshots`.
///
/// The versions visible in the snapshot are retained until the pin is released or expires on the shard's clock.
package struct SnapshotPin: Hashable, Sendable {
  /// The snapshot's timestamp. It is the version of the pin command, unless a restore has pinned the past.
  package var version: Timestamp
  /// The user who pinned the snapshot: 1 to `TableLimits.pinOwnerBytesMax` bytes.
  package var owner: String
  /// The creation and expiry times on the shard's clock, in milliseconds.
  package var since: UInt64
  package var until: UInt64

  package init(version: Timestamp, owner: String, since: UInt64, until: UInt64) {
    self.version = version
    self.owner = owner
    self.since = since
    self.until = until
  }

  static func isOwner(_ text: String) -> Bool { (1...TableLimits.pinOwnerBytesMax).contains(text.utf8.count) }
}

// MARK: Row encoding

extension SnapshotPin {
  var key: [Value] { [.int64(Int64(version.rawValue))] }
  var row: [Value] { [.string(owner), .int64(Int64(since)), .int64(Int64(until))] }

  /// Decodes a row. Returns nil if it is malformed.
  init?(key: [Value], row: [Value]) {
    guard case .int64(let version)? = key.first, version > 0, row.count == 3, case .text(let owner) = row[0],
      case .int64(let since) = row[1], case .int64(let until) = row[2], since >= 0, until >= since
    else { return nil }
    self.init(
      version: Timestamp(UInt64(version)), owner: String(decoding: owner, as: UTF8.self), since: UInt64(since),
      until: UInt64(until))
    guard SnapshotPin.isOwner(self.owner), self.row == row else { return nil }
  }
}
