import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// The columns that an UPDATE or a DELETE does not look at. In a wide row they are neither decoded nor encoded: they are null in
/// the `ChangedRow`, and their stored fields are copied to the new row.
package final class CarriedColumns {
  /// Decodes the other columns that the statement has not read.
  package let others: TupleDecoder
  private let decoder: TupleDecoder
  private let lastColumn: UInt64

  /// `unread` has positions in ascending order, and `needed` has column ids. Returns nil if no column can be carried.
  package init?(of table: TableDescriptor, unread: [Int], needed: Set<UInt16>) {
    let columns = table.columns
    let carried = unread.filter { !needed.contains(columns[$0].id) }
    guard !carried.isEmpty else { return nil }
    decoder = TupleDecoder(table, positions: carried)
    others = TupleDecoder(table, positions: unread.filter { needed.contains(columns[$0].id) })
    lastColumn = UInt64(table.lastColumn)
  }

  package var positions: [Int] { decoder.positions }

  /// Returns nil unless the row has only fields, and has no column whose value is the default with which it was added.
  package func fields(of stored: [UInt8], in layout: TableLayout) -> CarriedFields? {
    guard layout.allowsPointers else { return nil }
    let isCurrent = stored.withUnsafeBytes { bytes -> Bool in
      var reader = ByteReader(KeyValueTable.value(in: bytes))
      return (try? reader.read(UInt8.self)) == StoredCell.rowFormat && (try? reader.readVarint()) == lastColumn
    }
    return isCurrent ? CarriedFields(stored, decoder) : nil
  }
}

/// The fields of `CarriedColumns` in one locked row.
package final class CarriedFields {
  private typealias Field = (id: UInt16, bytes: UnsafeRawBufferPointer)

  private let stored: [UInt8]
  private let decoder: TupleDecoder

  fileprivate init(_ stored: [UInt8], _ decoder: TupleDecoder) {
    self.stored = stored
    self.decoder = decoder
  }

  /// Whether a column is carried.
  package func includes(column id: UInt16) -> Bool { decoder.index(ofColumn: id) != nil }

  /// Returns the values of a row with the carried ones in place of their nulls.
  package func completing(_ values: [Datum]) throws -> [Datum] {
    var all = values
    let carried = try stored.withUnsafeBytes { try decoder.values(in: KeyValueTable.value(in: $0)) }
    for (position, value) in zip(decoder.positions, carried) { all[position] = value }
    return all
  }

  /// Merges the fields, by their ids, into an encoded row that lacks them. Throws XX001.
  package func adding(to row: [UInt8], in layout: TableLayout) throws -> [UInt8] {
    var merged: [UInt8] = []
    merged.reserveCapacity(row.count + stored.count)
    do {
      try withBytes(row, stored) { newRow, oldRow in
        let new = try Self.parse(newRow)
        var rest = new.fields[...]
        merged.appendBytes(new.header)
        for field in try Self.parse(oldRow).fields where includes(column: field.id) {
          while let first = rest.first, first.id < field.id { merged.appendBytes(rest.removeFirst().bytes) }
          merged.appendBytes(field.bytes)
        }
        for field in rest { merged.appendBytes(field.bytes) }
      }
    } catch { throw layout.corruption }
    return KeyValueTable.row(merged)
  }

  private static func parse(_ row: UnsafeRawBufferPointer) throws -> (header: UnsafeRawBufferPointer, fields: [Field]) {
    let value = KeyValueTable.value(in: row)
    var reader = ByteReader(value)
    _ = try reader.read(UInt8.self)
    _ = try reader.readVarint()
    let header = value.part(0, reader.offset)
    var fields: [Field] = []
    fields.reserveCapacity(16)
    while !reader.isAtEnd {
      let start = reader.offset
      let id = UInt16(clamping: try reader.readVarint())
      _ = try reader.readSized(limit: value.count)
      fields.append((id, value.part(start, reader.offset - start)))
    }
    return (header, fields)
  }
}
