import FSVectors

// Conversions between `Datum` and the values of typed columns (Docs/Decisions/0098).

extension VectorType {
  /// Returns nil for a type whose values are always held as `Datum`s.
  package init?(_ type: SQLType) {
    switch type {
    case .bool: self = .boolean
    case .int4, .int8, .int2, .date, .time, .timestamp, .timestamptz, .oid: self = .integer
    case .numeric: self = .decimal
    case .float8, .float4: self = .float
    case .text, .varchar, .name, .bytea, .uuid, .json: self = .bytes
    case .bpchar: self = .padded
    default:
      guard type.isEnum else { return nil }
      self = .integer
    }
  }

  /// Returns nil for null, and for a representation that typed columns lack.
  package init?(of value: Datum) {
    switch value {
    case .bool: self = .boolean
    case .int: self = .integer
    case .numeric: self = .decimal
    case .float: self = .float
    case .bytes: self = .bytes
    case .padded: self = .padded
    case .null, .caseless, .collated, .interval, .jsonb, .array, .ranges, .record, .embedding, .cube: return nil
    }
  }

  /// The `byteCount` of a `Datum` of this type, apart from the bytes of a string.
  package var datumBytes: Int {
    switch self {
    case .boolean, .integer, .float: 16
    case .bytes, .padded: 48
    case .decimal: 64
    }
  }
}

extension Datum {
  /// Copies a value of a typed column. This allocates for a string or a decimal.
  package init(_ column: ColumnView, at row: Int) {
    guard !column.isNull(at: row) else {
      self = .null
      return
    }
    switch column.type {
    case .boolean: self = .bool(column.word(at: row) != 0)
    case .integer: self = .int(column.word(at: row))
    case .decimal: self = .numeric(Numeric(column.coefficient(at: row), scale: column.scale(at: row)))
    case .float: self = .float(column.double(at: row))
    case .bytes: self = .bytes([UInt8](column.bytes(at: row).assumingMemoryBound(to: UInt8.self)))
    case .padded: self = .padded([UInt8](column.bytes(at: row).assumingMemoryBound(to: UInt8.self)))
    }
  }

  /// Returns false, and adds nothing, if the column has another type or the value is too large for it.
  package func append(to column: ColumnVector) -> Bool {
    switch (self, column.type) {
    case (.null, _): column.appendNull()
    case (.bool(let isTrue), .boolean): column.append(word: isTrue ? 1 : 0)
    case (.int(let integer), .integer): column.append(word: integer)
    case (.float(let double), .float): column.append(word: double.word)
    case (.numeric(let number), .decimal):
      guard let (coefficient, scale) = number.small else { return false }
      return column.append(coefficient: coefficient, scale: Int(scale))
    case (.bytes(let bytes), .bytes), (.padded(let bytes), .padded):
      guard bytes.count <= SQLLimits.typedValueBytesMax else { return false }
      bytes.withUnsafeBytes { column.append(bytes: $0) }
    default: return false
    }
    return true
  }
}
