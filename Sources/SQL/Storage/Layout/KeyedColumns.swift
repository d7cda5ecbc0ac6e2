import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSTables

/// The columns whose values the compact entries of an ordered index take from keys, in place of storing them (Docs/Decisions/0352).
///
/// **The choice of these columns is part of the stored format.** A type must never lose its `kind`, and a change of a column's type
/// that keeps the index must keep the kind, because a transaction can read entries with the definition from before the change.
/// Otherwise an omitted value would be read as null.
struct KeyedColumns: Sendable {
  /// One element for each of the table's columns.
  private(set) var places: [ComponentPlace?]

  init(of index: IndexDescriptor, in table: TableDescriptor) {
    places = Array(repeating: nil, count: table.columns.count)
    add(index.columns, after: [], isInRowKey: false, table)
    // The keys of typed storage have another encoding.
    guard table.typedStorage == nil, let primaryKey = table.primaryKey else { return }
    add(primaryKey.columns, after: table.isHashed ? [ComponentPlace.Component(.bucket)] : [], isInRowKey: true, table)
  }

  /// Stops at an expression, or at a type whose components cannot be skipped.
  private mutating func add(
    _ columns: [IndexDescriptor.Column], after start: [ComponentPlace.Component], isInRowKey: Bool,
    _ table: TableDescriptor
  ) {
    var preceding = start
    for number in columns.indices {
      let column = columns[number]
      guard column.id != 0 else { return }
      let position = table.position(ofColumn: column.id)
      let type = table.columns[position].type
      guard let kind = Self.kind(of: type) else { return }
      let component = ComponentPlace.Component(kind, isDescending: column.isDescending)
      if places[position] == nil, kind.isReadable, column.collator == nil, type != .citext {
        places[position] = ComponentPlace(component, after: preceding, isInRowKey: isInRowKey)
      }
      if number + 1 < columns.count { preceding.append(component) }
    }
  }

  /// A collation key is a string too, and so is a `citext` in lower case.
  private static func kind(of type: SQLType) -> ComponentPlace.Kind? {
    switch type {
    case .int2, .int4, .int8, .date, .time, .timestamp, .timestamptz, .money: .integer
    case .text, .varchar, .name, .bytea, .uuid, .citext: .string
    case .bool: .boolean
    case .bpchar: .paddedString
    case .float4: .real
    case .float8: .double
    case .numeric: .decimal
    case .interval: .interval
    default: type.isOID || type.isEnum ? .integer : nil
    }
  }

  /// Whether no entry stores the column at a position.
  func isNeverStored(_ position: Int) -> Bool { places[position]?.component.kind.isExact == true }

  /// Whether an entry has to store this value of a column that it covers.
  func needsCell(for value: Datum, at position: Int) -> Bool {
    switch (value, places[position]?.component.kind) {
    case (.null, _): false
    case (.float(let number), .real?), (.float(let number), .double?): !ComponentPlace.keeps(number)
    case (.padded(let text), .paddedString?): !text.withUnsafeBytes { ComponentPlace.keeps(padded: $0) }
    case (_, let kind): kind?.isExact != true
    }
  }

  /// Returns the value of a column that an entry does not store. It is null unless a key has it. Throws if the bytes are invalid.
  func value(at position: Int, as type: SQLType, key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer) throws
    -> Datum
  {
    guard let place = places[position] else { return .null }
    switch place.cell(key: key, row: row) {
    case .null: return .null
    case .number(let word, let count):
      return try withUnsafeBytes(of: word.littleEndian) { try RowCodec.value($0.part(0, count), type) }
    case .bytes(let cell): return try RowCodec.value(cell, type)
    case .escaped(let escaped):
      let cell = [UInt8](unsafeUninitializedCapacity: escaped.count) { buffer, count in
        count = buffer.baseAddress.map { place.unescape(escaped, to: $0) } ?? 0
      }
      return try RowCodec.value(owning: cell, type)
    case .invalid: throw BinaryReader.invalid
    }
  }
}
