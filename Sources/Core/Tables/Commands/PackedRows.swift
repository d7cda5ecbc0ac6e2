import FSEncoding
import FSSchema

/// Encoded puts and deletes of one table in one buffer, which is the body of `POST /v1/restore/rows`. The node copies them into
/// a batch command without parsing JSON or allocating for each row (Docs/Decisions/0119).
///
///     sized table name | layout hash 8 | for each row: key length 2 | key | row length 4 | row       little-endian
///
/// An empty row is a deletion.
package final class PackedRows: Equatable, Sendable {
  package let table: TableReference
  /// From 1 to `TableLimits.batchOperationsMax`.
  package let count: Int
  let entries: [UInt8]

  /// Checks only the framing. The shard's leader checks the keys and the rows.
  package init(_ body: UnsafeRawBufferPointer) throws(DecodeError) {
    var reader = ByteReader(body)
    let name = try reader.readText(limit: TableLimits.nameBytesMax)
    let layoutHash: UInt64 = try reader.read()
    let start = reader.offset
    var count = 0
    repeat {
      _ = try Self.read(&reader)
      count += 1
      guard count <= TableLimits.batchOperationsMax else { throw .invalid("too many rows") }
    } while !reader.isAtEnd
    table = TableReference(name: name, layoutHash: layoutHash)
    entries = Array(body.rest(start))
    self.count = count
  }

  package static func == (a: PackedRows, b: PackedRows) -> Bool { a.table == b.table && a.entries == b.entries }

  @inline(__always) private static func read(_ reader: inout ByteReader) throws(DecodeError)
    -> (key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer)
  {
    let key = try reader.readBytes(Int(try reader.read(UInt16.self)))
    let row = try reader.readBytes(Int(try reader.read(UInt32.self)))
    guard key.count <= TableLimits.keyBytesMax, row.count <= TableLimits.rowBytesMax else {
      throw .invalid("a key or a row that exceeds its limit")
    }
    return (key, row)
  }

  /// Visits the first `count` entries.
  @inline(__always) func forEach<Failure: Error>(
    first count: Int, _ visit: (_ key: UnsafeRawBufferPointer, _ row: UnsafeRawBufferPointer) throws(Failure) -> Void
  ) throws(Failure) {
    try entries.withBytes { (bytes) throws(Failure) in
      var reader = ByteReader(bytes)
      for _ in 0..<count {
        guard let entry = try? Self.read(&reader) else { preconditionFailure("the framing has been checked") }
        try visit(entry.key, entry.row)
      }
    }
  }

  func changes(first count: Int) -> [TypedWrite.Change] {
    var changes: [TypedWrite.Change] = []
    forEach(first: count) { key, row in
      changes.append(TypedWrite.Change(row.isEmpty ? .delete : .put, table, key: Array(key), body: Array(row)))
    }
    return changes
  }
}

/// Builds the body that `PackedRows` reads. After an error, it must not be used any more.
package final class RowPacker {
  private let table: Table
  private var encoder = RowEncoder()
  private var entries: [UInt8] = []

  package init(_ table: Table) { self.table = table }

  /// The offset of the next entry.
  package var byteCount: Int { entries.count }

  /// Adds a put or, if the row is empty, a deletion. The key and the row are JSON.
  package func append(key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer) throws(Rejection) {
    entries.appendLittleEndian(UInt16(0))
    let keyStart = entries.count
    try table.appendKey(json: key, to: &entries)
    let encodedKey = keyStart..<entries.count
    entries.patch(UInt16(encodedKey.count), at: keyStart - 2)
    entries.appendLittleEndian(UInt32(0))
    guard !row.isEmpty else { return }
    let rowStart = entries.count
    try encoder.appendRow(table, json: row, part: 0..<row.count, key: encodedKey, to: &entries)
    entries.patch(UInt32(entries.count - rowStart), at: rowStart - 4)
  }

  /// Returns the body for the entries between two offsets.
  package func body(_ range: Range<Int>) -> [UInt8] {
    var writer = ByteWriter()
    writer.writeSized(table.name)
    writer.write(table.layoutHash)
    writer.writeBytes(entries[range])
    return writer.bytes
  }
}
