import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables
import FSVectors

/// Encodes the rows of a table, or their entries in an index, from typed vectors straight into an `EntryBuffer`.
///
/// The bytes are exactly those of `TableLayout`, which remains the definition of the formats. This encoder declines whatever is
/// unusual, such as a long row or invalid text, and leaves it to that class, which also raises all errors.
///
/// An encoder has views of its vectors, so it serves one batch.
package struct VectorEncoder {
  private struct Cell {
    enum Form { case integer, boolean, real, double, decimal, text, bytes }

    let id: UInt64
    let form: Form
    let values: ColumnView
    /// Whether a key of a compact entry gives back most values.
    let isKeyed: Bool
  }

  private struct KeyColumn {
    let values: ColumnView
    /// FF for a descending column, whose bytes are inverted.
    var mask: UInt8 = 0
    var nullsFirst = false
  }

  private var cells: [Cell] = []
  private var keys: [KeyColumn] = []
  /// Holds the strings of the columns in which some are too long for a typed `Vector`.
  private var copies: [ColumnVector] = []
  /// The keys of the rows, if this encodes the entries of a secondary index.
  private let rowKeys: ColumnView?
  private let escapesRowKeys: Bool
  private let isCompact: Bool
  private let rowKeySuffixBytesMax: Int
  private let keyPrefix: [UInt8]
  private let isUnique: Bool
  private let nullsAreDistinct: Bool
  private let lastColumn: UInt64
  private let rowBytesMax: Int
  /// The header of a key-value row that is not wide, with a length of zero in its last two bytes.
  private let rowHeader: UInt32

  private static var copiedBytesMax: Int { 4 << 20 }
  /// Bounds for one cell and for one component of a key, apart from the bytes of a string.
  private static var cellBytesMax: Int { 16 }
  private static var componentBytesMax: Int { 48 }
  /// The bound for all headers of an entry, and for the overhang of a write of eight bytes.
  private static var framingBytesMax: Int { 32 }

  /// Returns nil unless all columns that the layout needs can be typed. It may change their representation.
  ///
  /// - Parameters:
  ///   - columns: A vector for each of the table's columns that the layout needs.
  ///   - rowIDs: The two components of each key, for the rows of a table without a primary key.
  ///   - rowKeys: The keys of the rows, for a secondary index.
  ///   - rowBytesMax: A row that may be longer is declined.
  package init?(_ layout: TableLayout, columns: [Vector?], rowIDs: [ColumnView], rowKeys: ColumnView?, rowBytesMax: Int)
  {
    let table = layout.table
    let index = layout.index
    guard layout.hasPlainKeys, index?.method ?? .btree == .btree, index?.expressions.isEmpty ?? true else { return nil }
    self.rowKeys = rowKeys
    escapesRowKeys = layout.indexesTypedRows
    isCompact = layout.isCompact
    rowKeySuffixBytesMax = layout.rowKeySuffixBytesMax
    self.rowBytesMax = min(rowBytesMax, Int(UInt16.max))
    keyPrefix = StateKey.rowPrefix(layout.stored.id)
    isUnique = index?.isUnique ?? true
    nullsAreDistinct = index?.nullsAreDistinct ?? true
    lastColumn = UInt64(table.lastColumn)
    rowHeader = KeyValueTable.row([]).withBytes { $0.littleEndian(0) }
    for position in layout.decoder.positions {
      let column = table.columns[position]
      guard let form = Self.form(of: column.type), let values = values(of: columns[position], as: column.type) else {
        return nil
      }
      // The typed format drops trailing zeros, which an entry must then lack too.
      if escapesRowKeys, form == .decimal { return nil }
      cells.append(
        Cell(id: UInt64(column.id), form: form, values: values, isKeyed: layout.keyed?.places[position] != nil))
    }
    for column in index?.columns ?? [] {
      // A column of the key is also covered.
      guard let values = cells.first(where: { $0.id == UInt64(column.id) })?.values else { return nil }
      keys.append(KeyColumn(values: values, mask: column.isDescending ? 0xFF : 0, nullsFirst: column.nullsFirst))
    }
    if index == nil { keys = rowIDs.map { KeyColumn(values: $0) } }
    if let keyed = layout.keyed { cells.removeAll { keyed.isNeverStored(table.position(ofColumn: UInt16($0.id))) } }
  }

  private mutating func values(of vector: Vector?, as type: SQLType) -> ColumnView? {
    guard let vector, let vectorType = VectorType(type) else { return nil }
    if vector.makeTyped(vectorType) { return vector.typed }
    guard vectorType.hasBytes, vector.typed == nil, vector.byteCount <= Self.copiedBytesMax else { return nil }
    let copy = ColumnVector()
    copy.begin(vectorType)
    for row in 0..<vector.count {
      if vector.isNull(at: row) { copy.appendNull() } else { vector[row].bytes.withBytes { copy.append(bytes: $0) } }
    }
    copies.append(copy)
    return copy.view
  }

  /// Returns nil for a type whose values have to be parsed to show that they can be read back.
  private static func form(of type: SQLType) -> Cell.Form? {
    switch type {
    case .bool: .boolean
    case .float4: .real
    case .float8: .double
    case .numeric: .decimal
    case .text, .varchar, .bpchar: .text
    case .bytea, .uuid: .bytes
    default: VectorType(type) == .integer ? .integer : nil
    }
  }

  /// Appends the entries of some rows, and their keys to `newKeys`. Returns the first row that it has declined, or the end of the
  /// range. Throws 53200.
  package func append(_ rows: Range<Int>, ordinals: [Int], to buffer: EntryBuffer, newKeys: ColumnVector?) throws -> Int
  {
    for row in rows {
      let rowKey = rowKeys?.bytes(at: row).rest(StateKey.rowPrefixBytes)
      var rowBytes = Self.framingBytesMax + (rowKey?.count ?? 0) + cells.count * Self.cellBytesMax
      for index in cells.indices where cells[index].values.type.hasBytes {
        rowBytes += ByteSpan.length(cells[index].values.word(at: row))
      }
      guard rowBytes <= rowBytesMax else { return row }
      let bytesMax = keyBytesMax(at: row, rowKey) + rowBytes
      let start = try buffer.prepare(bytesMax: bytesMax)
      var fields = FieldWriter(start, capacity: bytesMax)
      let isUnique = writeKey(at: row, rowKey, to: &fields)
      let keyBytes = fields.count
      guard keyBytes <= StateKey.bytesMax, writeRow(at: row, rowKey, isUnique: isUnique, to: &fields) else {
        return row
      }
      let storedBytes = fields.count - keyBytes
      start.storeBytes(of: UInt16(storedBytes - 4).littleEndian, toByteOffset: keyBytes + 2, as: UInt16.self)
      let entry = buffer.commit(ordinal: ordinals[row], keyBytes: keyBytes, rowBytes: storedBytes)
      newKeys?.append(bytes: entry.key)
    }
    return rows.upperBound
  }

  // MARK: - Keys

  /// Escaping at most doubles a string.
  private func keyBytesMax(at row: Int, _ rowKey: UnsafeRawBufferPointer?) -> Int {
    var bytes = Self.framingBytesMax + 2 * (rowKey?.count ?? 0) + keys.count * Self.componentBytesMax
    for index in keys.indices where keys[index].values.type.hasBytes {
      bytes += 2 * ByteSpan.length(keys[index].values.word(at: row))
    }
    return bytes
  }

  /// Writes what `TableLayout.key` returns. Returns whether no other row may have the key.
  private func writeKey(at row: Int, _ rowKey: UnsafeRawBufferPointer?, to fields: inout FieldWriter) -> Bool {
    for byte in keyPrefix { fields.write(byte) }
    var isUnique = isUnique
    for index in keys.indices {
      let column = keys[index]
      if column.values.isNull(at: row) {
        fields.write(UInt8(column.nullsFirst ? 0x01 : 0xFE))
        if nullsAreDistinct { isUnique = false }
      } else {
        fields.writeKeyComponent(column.values, at: row, mask: column.mask)
      }
    }
    if !isUnique, let rowKey {
      guard escapesRowKeys else {
        fields.writeBytes(rowKey)
        return false
      }
      for byte in rowKey { fields.writeKeyByte(byte) }
    }
    fields.write(UInt8(0))
    fields.write(UInt8(1))
    return isUnique
  }

  // MARK: - Rows

  /// Agrees with `KeyedColumns.needsCell`.
  @inline(__always) private func needsCell(_ index: Int, at row: Int) -> Bool {
    let values = cells[index].values
    guard !values.isNull(at: row) else { return false }
    guard cells[index].isKeyed else { return true }
    return values.type == .float
      ? !ComponentPlace.keeps(values.double(at: row)) : !ComponentPlace.keeps(padded: values.bytes(at: row))
  }

  /// Writes what `TableLayout.encode` or `TableLayout.entry` returns, except for the length. Returns false for invalid text.
  private func writeRow(at row: Int, _ rowKey: UnsafeRawBufferPointer?, isUnique: Bool, to fields: inout FieldWriter)
    -> Bool
  {
    fields.write(rowHeader)
    if let rowKey {
      if !isUnique, rowKey.count <= rowKeySuffixBytesMax {
        fields.write(IndexEntry.suffixMark)
        fields.write(UInt8(rowKey.count))
      } else {
        fields.writeVarint(UInt64(rowKey.count))
        fields.writeBytes(rowKey)
      }
      if isCompact, !cells.indices.contains(where: { needsCell($0, at: row) }) { return true }
    }
    fields.write(StoredCell.rowFormat)
    fields.writeVarint(lastColumn)
    for index in cells.indices {
      let values = cells[index].values
      guard needsCell(index, at: row) else { continue }
      fields.writeVarint(cells[index].id)
      switch cells[index].form {
      case .integer:
        let integer = values.word(at: row)
        let count = RowCodec.byteCount(of: integer)
        fields.write(UInt8(count))
        fields.write(UInt64(bitPattern: integer), length: count)
      case .boolean:
        fields.write(UInt8(1))
        fields.write(UInt8(values.word(at: row) == 0 ? 0 : 1))
      case .real:
        fields.write(UInt8(4))
        fields.write(Float(values.double(at: row)).bitPattern.byteSwapped)
      case .double:
        fields.write(UInt8(8))
        fields.write(values.word(at: row).byteSwapped)
      case .decimal:
        let coefficient = values.coefficient(at: row)
        guard coefficient != .min else { return false }
        let count = RowCodec.byteCount(of: coefficient)
        fields.write(UInt8(2 + count))
        fields.write(StoredCell.smallDecimalTag)
        fields.write(UInt8(values.scale(at: row)))
        fields.write(UInt64(bitPattern: coefficient), length: count)
      case .text, .bytes:
        let bytes = values.bytes(at: row)
        guard cells[index].form == .bytes || bytes.isValidText else { return false }
        fields.writeVarint(UInt64(bytes.count))
        fields.writeBytes(bytes)
      }
    }
    return true
  }
}

// The encodings of `KeyCodec`, followed by the escaping of `KeyValueTable.appendKeyPart`.

extension FieldWriter {
  /// The value must not be null.
  fileprivate mutating func writeKeyComponent(_ values: ColumnView, at row: Int, mask: UInt8) {
    guard values.type != .integer else { return writeKeyInteger(values.word(at: row), mask: mask) }
    writeKeyByte(0x80 ^ mask)
    switch values.type {
    case .boolean: writeKeyByte((values.word(at: row) == 0 ? 1 : 2) ^ mask)
    case .float:
      let value = values.double(at: row)
      let bits = (value.isNaN ? Double.nan : value + 0).bitPattern
      writeKeyBytes(of: bits >> 63 == 0 ? bits | 1 << 63 : ~bits, count: 8, mask: mask)
    case .decimal: writeKeyDecimal(values.word(at: row), scale: values.scale, mask: mask)
    case .bytes, .padded: writeKeyString(values.unpaddedBytes(at: row), mask: mask)
    case .integer: preconditionFailure("integers have been written")
    }
  }

  @inline(__always) fileprivate mutating func writeKeyByte(_ byte: UInt8) {
    write(byte)
    if byte == 0 { write(UInt8(0xFF)) }
  }

  /// Writes the `count` least significant bytes of a word, in big-endian order.
  private mutating func writeKeyBytes(of word: UInt64, count: Int, mask: UInt8) {
    var shift = 8 * count
    while shift > 0 {
      shift -= 8
      writeKeyByte(UInt8(truncatingIfNeeded: word &>> UInt64(shift)) ^ mask)
    }
  }

  private mutating func writeKeyInteger(_ value: Int64, mask: UInt8) {
    let count = 8 - (value < 0 ? ~value : value).leadingZeroBitCount / 8
    writeKeyByte(UInt8(value < 0 ? 0x7F - count : 0x80 + count) ^ mask)
    writeKeyBytes(of: UInt64(bitPattern: value), count: count, mask: mask)
  }

  private mutating func writeKeyString(_ bytes: UnsafeRawBufferPointer, mask: UInt8) {
    let plain = mask == 0 ? bytes.firstOffset(from: 0, to: bytes.count) { $0.within(0...1) } : 0
    writeBytes(bytes.part(0, plain))
    for byte in bytes.rest(plain) {
      if byte <= 1 { writeKeyByte(1 ^ mask) }
      writeKeyByte((byte <= 1 ? byte + 2 : byte) ^ mask)
    }
    writeKeyByte(1 ^ mask)
    writeKeyByte(1 ^ mask)
  }

  private mutating func writeKeyDecimal(_ coefficient: Int64, scale: Int, mask: UInt8) {
    writeKeyByte(UInt8(6 + coefficient.signum()) ^ mask)
    guard coefficient != 0 else { return }
    let mask = coefficient < 0 ? ~mask : mask
    var rest = coefficient.magnitude
    var digits = 1
    var unit: UInt64 = 1
    while rest / 10 >= unit {
      unit *= 10
      digits += 1
    }
    writeKeyInteger(Int64(digits - scale), mask: mask)
    // This stops before the trailing zeros.
    while rest > 0 {
      writeKeyByte((0x30 + UInt8(rest / unit)) ^ mask)
      rest %= unit
      unit /= 10
    }
    writeKeyByte(1 ^ mask)
  }
}
