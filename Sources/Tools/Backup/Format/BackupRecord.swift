import FSEncoding
import Glibc

/// A row or a change in a data file. It borrows its bytes.
///
/// A record is a line of fields that are separated by tabs. The table, key and row are JSON as the server sent it,
/// which has no literal tabs or newlines. Values are never converted, so they are restored exactly.
///
///     a row:     key ⇥ row
///     a change:  key ⇥ row ⇥ table ⇥ timestamp ⇥ time        the row is empty for a delete
struct BackupRecord {
  struct Change {
    var table: UnsafeRawBufferPointer
    var at: BackupPoint
  }

  var key: UnsafeRawBufferPointer
  var row: UnsafeRawBufferPointer
  var change: Change?

  private static let tab = UInt8(ascii: "\t")
  private static let newline = UInt8(ascii: "\n")

  func append(to out: inout [UInt8]) {
    out.append(contentsOf: key)
    out.append(Self.tab)
    out.append(contentsOf: row)
    if let change {
      out.append(Self.tab)
      out.append(contentsOf: change.table)
      out.append(Self.tab)
      appendDecimalDigits(change.at.timestamp, to: &out)
      out.append(Self.tab)
      appendInt64(change.at.time, to: &out)
    }
    out.append(Self.newline)
  }

  /// Parses the content of a data file.
  static func parse(_ content: UnsafeRawBufferPointer, of file: Manifest.DataFile) throws(BackupError) -> [BackupRecord]
  {
    var (rest, records) = (content, [BackupRecord]())
    while var line = take(until: newline, from: &rest) {
      guard let key = take(until: tab, from: &line),
        let record = file.table == nil ? change(key, line) : BackupRecord(key: key, row: line)
      else { break }
      records.append(record)
    }
    guard rest.isEmpty, records.count == file.records else {
      throw .damaged(file: file.name, reason: "it does not have the records that its manifest lists")
    }
    return records
  }

  private static func change(_ key: UnsafeRawBufferPointer, _ fields: UnsafeRawBufferPointer) -> BackupRecord? {
    var rest = fields
    guard let row = take(until: tab, from: &rest), let table = take(until: tab, from: &rest),
      let timestamp = take(until: tab, from: &rest).flatMap({ UInt64(String(decoding: $0, as: UTF8.self)) }),
      let time = Int64(String(decoding: rest, as: UTF8.self))
    else { return nil }
    return BackupRecord(
      key: key, row: row, change: Change(table: table, at: BackupPoint(timestamp: timestamp, time: time)))
  }

  private static func take(until separator: UInt8, from rest: inout UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    guard let start = rest.baseAddress, let found = memchr(start, Int32(separator), rest.count) else { return nil }
    let field = rest.part(0, UnsafeRawPointer(found) - start)
    rest = rest.rest(field.count + 1)
    return field
  }
}
