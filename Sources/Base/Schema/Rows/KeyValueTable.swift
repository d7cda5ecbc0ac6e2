import FSEncoding

/// A table of two `bytes` columns, `key` and `value`. SQL stores its tables, indexes and catalog in such tables
/// (Docs/Decisions/0054).
@usableFromInline package enum KeyValueTable {
  package static let valueBytesMax = TableLimits.rowBytesMax - 6
  /// The start of the names of SQL's stored tables, and the catalog that exists once SQL has created anything.
  package static let namePrefix = "sql."
  package static let catalogName = "sql.catalog"
  /// The table with the leases of clients.
  package static let leasesName = "sql.leases"
  /// The value of `fs-schema` that shows these tables instead of SQL's.
  package static let storageSchema = "fs_storage"
  /// The start of the keys of a catalog's records of retained storage. Each value is a `RetentionRecord`.
  package static let retainedPrefix = "retained/"
  /// Ends an encoded key.
  package static let keyTerminator: [UInt8] = [0, 1]

  private static let columns = [Column(id: 1, name: "key", type: .bytes), Column(id: 2, name: "value", type: .bytes)]

  package static func description(name: String, group: String) -> TableDescription {
    var description = TableDescription(id: TableID(0), name: name, columns: columns, primaryKey: [1])
    description.colocation = Colocation(group: group)
    return description
  }

  /// Whether this is the name of a catalog, the access policy or the audit log. The names of SQL's tables and indexes have
  /// more parts.
  package static func isMetadata(_ name: String) -> Bool {
    name.utf8.starts(with: namePrefix.utf8) && withText(name) { bytes in bytes.count { $0 == UInt8(ascii: ".") } } <= 2
  }

  /// Whether this is the name of a database's catalog.
  package static func isCatalog(_ name: String) -> Bool { isMetadata(name) && name.hasSuffix(".catalog") }

  package static func matches(_ description: TableDescription) -> Bool {
    description.columns == columns && description.primaryKey == [1] && !description.isHashed
  }

  /// Appends a part of a key. The parts can be encoded separately, and their order is preserved.
  package static func appendKeyPart(_ part: [UInt8], to out: inout [UInt8]) {
    part.withBytes { appendEscaped($0, to: &out) }
  }

  /// Returns the column `key` of an encoded key, or the start of that column for the start of a key.
  package static func key(inEncoded encoded: [UInt8]) -> [UInt8] {
    var rest = encoded[...]
    var key: [UInt8] = []
    while let byte = rest.popFirst(), byte != 0 || rest.popFirst() == 0xFF { key.append(byte) }
    return key
  }

  /// Returns the row for a value of at most `valueBytesMax` bytes.
  package static func row(_ value: [UInt8]) -> [UInt8] {
    let isWide = value.count > RowFormat.narrowDataMax
    var row: [UInt8] = []
    row.reserveCapacity(value.count + 6)
    RowFormat.appendHeader(schema: 1, to: &row)
    if isWide { row[0] |= RowFormat.wideOffsets }
    if isWide { row.appendLittleEndian(UInt32(value.count)) } else { row.appendLittleEndian(UInt16(value.count)) }
    row += value
    return row
  }

  /// Returns the value in a valid row.
  package static func value(in row: [UInt8]) -> ArraySlice<UInt8> { row[valueOffset(flags: row[0])...] }

  @inlinable package static func value(in row: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    row.rest(valueOffset(flags: row[0]))
  }

  /// Returns the offset of the value in a row that starts with this byte.
  @inlinable package static func valueOffset(flags: UInt8) -> Int { flags & RowFormat.wideOffsets == 0 ? 4 : 6 }
}
