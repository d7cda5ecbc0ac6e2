import FSEncoding
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes

/// Recovers the values of a duplicate key that a `BulkLoad` has found, for the error's detail.
///
/// They are usually decoded from the entry itself. If that is impossible, as for an index on expressions, the entry carries a *note*.
/// The note has each value as a cell with its length, after a byte that is 0 for null.
struct DuplicateCodec {
  /// The table or the index.
  let layout: TableLayout
  let keyTypes: [SQLType]

  /// Returns the note for the values of a key.
  func note(_ values: [Datum]) throws -> [UInt8] {
    var writer = ByteWriter()
    for (value, type) in zip(values, keyTypes) {
      var cell: [UInt8] = []
      if !value.isNull { try RowCodec.append(value, as: type, to: &cell) }
      writer.write(UInt8(value.isNull ? 0 : 1))
      writer.writeSized(cell)
    }
    return writer.bytes
  }

  /// Returns the note for an entry of a secondary index. It is empty if the entry needs none.
  func note(for entry: IndexWriter.Entry) throws -> [UInt8] {
    guard layout.keyPositions.count < keyTypes.count, let values = entry.uniqueValues else { return [] }
    return try note(values)
  }

  /// Returns no values for the generated key of a table without a primary key.
  func values(of duplicate: EntrySender.Duplicate) throws -> [Datum] {
    var values: [Datum] = []
    if !duplicate.note.isEmpty {
      try duplicate.note.withUnsafeBytes { bytes in
        var reader = ByteReader(bytes)
        for type in keyTypes {
          let isPresent = try reader.read(UInt8.self) == 1
          let cell = try reader.readSized(limit: bytes.count)
          values.append(isPresent ? try RowCodec.value(cell, type) : .null)
        }
      }
    } else if !layout.keyPositions.isEmpty {
      let stored = try layout.decode(key: duplicate.key, row: duplicate.row)
      values = layout.keyPositions.compactMap(layout.decoder.positions.firstIndex).map { stored[$0] }
    }
    return values
  }
}

extension DuplicateCodec {
  /// The writer must be open.
  init(_ index: IndexWriter) { self.init(layout: index.layout, keyTypes: index.keyTypes) }
}
