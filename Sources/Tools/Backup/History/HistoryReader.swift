import FSAdmin
import FSEncoding
import FSSchema
import FileStoreClient

import struct FSAPI.RestoreCall

/// Reads a cluster's stored tables as they were at a past snapshot, and keeps that snapshot pinned until `release`.
final class HistoryReader {
  let snapshot: UInt64

  private let restore: SQLObjectRestore
  /// Whether somebody else has pinned the snapshot, and will release it.
  private let wasPinned: Bool
  private var renewedAt = Monotonic.now()

  private static let renewalSeconds = 60.0

  /// `point` is a value of `filestore.as_of`. Throws if the history does not reach it.
  init(at point: String, for restore: SQLObjectRestore) throws(CommandError) {
    let held = try Self.hold(point, restore)
    guard let snapshot = held.snapshot else { throw .failed("the server has pinned no snapshot") }
    self.snapshot = snapshot
    self.restore = restore
    wasPinned = held.wasPinned == true
  }

  private static func hold(_ point: String, _ restore: SQLObjectRestore) throws(CommandError) -> RestoreCall.Response {
    var call = restore.call
    call.past = RestoreCall.Past(point: point)
    return try SQLObjectRestore(cluster: restore.cluster, call: call).perform(.hold)
  }

  /// Errors are ignored, because the pin expires anyway.
  func release() {
    if !wasPinned { try? PinnedSnapshot.release(String(snapshot), restore.cluster) }
  }

  /// Returns nil unless the stored table existed at the snapshot, and is still retained.
  func description(of table: String) throws(CommandError) -> String? {
    guard let body = try page(of: table, cursor: nil) else { return nil }
    return body.withBytes { JSONPart($0)["description"].map { String(decoding: $0.text, as: UTF8.self) } }
  }

  /// Calls `take` with each page of rows. Returns false unless the stored table existed at the snapshot, and is retained to the end.
  func scan(_ table: String, _ take: ([BackupRecord]) throws -> Void) throws -> Bool {
    var cursor: String?
    repeat {
      guard let body = try page(of: table, cursor: cursor) else { return false }
      try body.withUnsafeBytes { body in
        let page = try RowPage(body)
        try take(page.rows.map(Self.record))
        cursor = page.cursor
      }
    } while cursor != nil
    return true
  }

  /// Returns the rows of a catalog or of the access policy, or nil if that table is not retained or did not exist.
  func metadataRows(of table: String) throws -> MetadataRows? {
    var rows = MetadataRows()
    let exists = try scan(table) { records in
      for record in records {
        let (key, value) = try MetadataRows.decode(key: JSONPart(record.key), row: JSONPart(record.row))
        rows.values[key] = value
      }
    }
    return exists ? rows : nil
  }

  private static func record(_ pair: JSONPart) throws -> BackupRecord {
    let parts = pair.elements
    guard parts.count == 2 else { throw CommandError.failed("the server sent a row without its key") }
    return BackupRecord(key: parts[0].text, row: parts[1].text)
  }

  private func page(of table: String, cursor: String?) throws(CommandError) -> [UInt8]? {
    if Monotonic.now() >= renewedAt + Self.renewalSeconds {
      renewedAt = Monotonic.now()
      _ = try Self.hold("@\(snapshot)", restore)
    }
    var call = restore.call
    call.step = .read
    call.past = RestoreCall.Past(point: String(snapshot), storage: table, cursor: cursor)
    let body = BackupArchive.json(call)
    return try restore.cluster.call(.post, SQLObjectRestore.path, body: body, tolerated: ["table-not-found"])?.body
  }
}
