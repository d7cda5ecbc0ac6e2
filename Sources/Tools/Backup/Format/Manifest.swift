import FSAdmin
import FSEncoding
import FSSchema
import FSSealing

/// The name of one backup, such as `00000012-3fa9c1d2`. The names of its files start with it.
///
/// The sequence number orders the backups of a destination. The random part keeps a writer that has lost its lock from
/// replacing another writer's files.
package struct BackupID: Hashable, Comparable, Codable, CustomStringConvertible {
  let sequence: Int
  private let random: String

  init(sequence: Int, random: String = Hex.encode(randomBytes(4))) { (self.sequence, self.random) = (sequence, random) }

  /// Returns nil for a file that does not belong to a backup.
  init?(fileName: String) {
    let parts = fileName.prefix { $0 != "." }.split(separator: "-")
    guard parts.count == 2, let sequence = Int(parts[0]), Hex.decode(parts[1].utf8)?.count == 4 else { return nil }
    self.init(sequence: sequence, random: String(parts[1]))
    guard fileName.hasPrefix(description + ".") else { return nil }
  }

  package var description: String { String(printf: "%08ld-", sequence) + random }
  var manifestName: String { "\(self).manifest" }
  var pendingName: String { "\(self).pending" }

  package static func < (a: Self, b: Self) -> Bool { (a.sequence, a.random) < (b.sequence, b.random) }
}

/// A point in the cluster's history.
package struct BackupPoint: Equatable, Codable, CustomStringConvertible {
  package var timestamp: UInt64
  /// Microseconds since 1970, by the cluster's clock. It can be about a second late, and is never early.
  package var time: Int64

  package var description: String { "\(Self.text(time)) (timestamp \(timestamp))" }

  /// This machine's time, in the same unit.
  package static var currentTime: Int64 { DateTime.now.microseconds }

  /// Formats a time as in RFC 3339.
  package static func text(_ time: Int64) -> String {
    var text: [UInt8] = []
    DateTime(microseconds: time).appendText(to: &text)
    return String(decoding: text, as: UTF8.self)
  }
}

/// The description of one backup. It is written after all of the backup's data files, and makes the backup complete.
package struct Manifest: Equatable, Codable {
  package struct Source: Equatable, Codable {
    package var id: String
    package var name: String
    /// The subscription that retains the changes since the last backup.
    var subscription: String
  }

  /// A table of a full backup, or a table that was created or dropped during an incremental one.
  package struct SchemaChange: Equatable, Codable {
    package var table: String
    /// The table's description as JSON; nil for a drop.
    package var description: String?
    var at: BackupPoint
  }

  struct DataFile: Equatable, Codable {
    var name: String
    var bytes: Int
    var sha256: String
    var records: Int
    /// The table whose rows the file has; nil for a file of changes.
    var table: String?
    /// The lowest and the highest timestamp of the records.
    var first: UInt64
    var last: UInt64
  }

  package var id: BackupID
  package var cluster: Source
  /// An incremental backup has the changes after this timestamp. It is nil for a full backup.
  var after: UInt64?
  /// The snapshot of a full backup, or the checkpoint that ends an incremental one.
  package var through: BackupPoint
  /// The time of the newest full backup, up to and including this one.
  var fullTime: Int64
  package var schema: [SchemaChange] = []
  var files: [DataFile] = []
  /// The cluster version when the backup ended. Nil means 1.
  var clusterVersion: UInt16?
  /// The cluster settings at that time, by name. Nil if none was set.
  var settings: [String: String]?
  /// What a `TimeSampler` has kept of an incremental backup's times. Nil before release 1.3.
  var times: [BackupPoint]?

  package var isFull: Bool { after == nil }
  package var records: Int { files.reduce(0) { $0 + $1.records } }
  package var bytes: Int { files.reduce(0) { $0 + $1.bytes } }
}

/// The content of a `.pending` file, which marks a backup that is being written or removed.
struct PendingBackup: Equatable, Codable {
  /// The progress of a full backup.
  struct Copy: Equatable, Codable {
    var manifest: Manifest
    /// The catalog's ids of the tables in `manifest.schema`.
    var tableIDs: [UInt64]
    /// The position of the next table to read, and the cursor of its next page.
    var table = 0
    var cursor: String?
  }

  /// Nil if there is nothing to resume.
  var copy: Copy?
}
