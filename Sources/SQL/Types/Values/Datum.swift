import FSEncoding

/// A value. It does not know its type: several types share each representation.
///
/// Equality, order and hashing are those of SQL's sorting and grouping, so null equals null and is the largest value.
/// Only values of the same representation may be compared.
@usableFromInline package enum Datum: Sendable {
  case null
  case bool(Bool)
  /// An integer or an OID; a date in days since 2000; a time in microseconds; a timestamp in microseconds since 2000.
  /// Infinite dates and timestamps are `Int64.min` and `Int64.max`.
  case int(Int64)
  /// A `real` is stored as the double of the same value.
  case float(Double)
  /// UTF-8 text or `json`, the bytes of a `bytea` or `uuid`, or an encoding (`TSVector`, `TSQuery`, `SpecialScalars`).
  case bytes([UInt8])
  /// A `character(n)` value, whose trailing spaces are ignored in comparisons.
  case padded([UInt8])
  /// A `citext` value, which is compared in lower case.
  case caseless([UInt8])
  indirect case numeric(Numeric)
  indirect case interval(Interval)
  case jsonb(JSONB)
  indirect case array(SQLArray)
  indirect case record(Record)
  /// A value that is compared by its collation key. It exists only between the operators of a plan (`CollationRewriter`).
  indirect case collated(Datum, key: Datum)
  /// A range or a multirange.
  indirect case ranges(RangeList)
  /// A `vector`, a `halfvec` or a `sparsevec`.
  case embedding(Embedding)
  indirect case cube(Cube)

  package static func text(_ text: String) -> Datum { .bytes(Array(text.utf8)) }
  @inlinable package static func integer(_ value: some BinaryInteger) -> Datum { .int(Int64(value)) }
  package static func list(_ elements: [Datum], of type: SQLType) -> Datum { .array(SQLArray(elements, of: type)) }

  /// Returns an integer of the given type. Throws 22003 if it does not fit.
  @inlinable package static func checked(_ value: some BinaryInteger, as type: SQLType) throws -> Datum {
    guard let value = Int64(exactly: value),
      type == .int8 || (type == .int4 ? Int32(exactly: value) != nil : Int16(exactly: value) != nil)
    else { throw SQLError.outOfRange(type) }
    return .int(value)
  }

  @inlinable package var isNull: Bool { if case .null = self { true } else { false } }
  @inlinable package var isTrue: Bool { if case .bool(true) = self { true } else { false } }
  @inlinable package var isFalse: Bool { if case .bool(false) = self { true } else { false } }

  // The binder guarantees the representation of every value, so these accessors trap on any other.
  @inlinable package var int: Int64 { if case .int(let value) = self { value } else { mismatch() } }
  @inlinable package var index: Int { Int(int) }
  @inlinable package var float: Double { if case .float(let value) = self { value } else { mismatch() } }
  package var numeric: Numeric { if case .numeric(let value) = self { value } else { mismatch() } }
  package var interval: Interval { if case .interval(let value) = self { value } else { mismatch() } }
  @inlinable package var jsonb: JSONB { if case .jsonb(let value) = self { value } else { mismatch() } }
  package var array: SQLArray { if case .array(let value) = self { value } else { mismatch() } }
  package var record: Record { if case .record(let value) = self { value } else { mismatch() } }
  package var ranges: RangeList { if case .ranges(let value) = self { value } else { mismatch() } }
  package var embedding: Embedding { if case .embedding(let value) = self { value } else { mismatch() } }
  package var cube: Cube { if case .cube(let value) = self { value } else { mismatch() } }
  package var string: String { String(utf8: bytes) }
  @inlinable package var bytes: [UInt8] {
    switch self {
    case .bytes(let bytes), .padded(let bytes), .caseless(let bytes): bytes
    default: mismatch()
    }
  }

  @usableFromInline func mismatch() -> Never { preconditionFailure("a value has the representation of its type") }

  /// The approximate memory of the value, in bytes.
  package var byteCount: Int {
    switch self {
    case .null, .bool, .int, .float: 16
    case .bytes(let bytes), .padded(let bytes), .caseless(let bytes): 48 + bytes.count
    case .numeric(let number): 64 + number.magnitude.byteCount
    case .interval: 48
    case .jsonb(let json): 48 + json.bytes.count
    case .array(let array): array.elements.reduce(96) { $0 + $1.byteCount }
    case .record(let record): record.byteCount
    case .collated(let value, let key): 48 + value.byteCount + key.byteCount
    case .ranges(let list): list.byteCount
    case .embedding(let value): 48 + value.bytes.count
    case .cube(let cube): cube.byteCount
    }
  }

  /// Returns a negative number, zero or a positive number.
  @usableFromInline package func compare(_ other: Datum) -> Int {
    switch (self, other) {
    case (.int(let a), .int(let b)): a < b ? -1 : a == b ? 0 : 1
    case (.bytes(let a), .bytes(let b)): a.compare(b)
    case (.null, .null): 0
    case (.null, _): 1
    case (_, .null): -1
    case (.float(let a), .float(let b)):
      a < b ? -1 : a == b ? 0 : (a.isNaN ? 1 : 0) - (b.isNaN ? 1 : 0) + (a > b ? 1 : 0)
    case (.bool(let a), .bool(let b)): (a ? 1 : 0) - (b ? 1 : 0)
    case (.padded(let a), .padded(let b)): a.withoutPadding.compare(b.withoutPadding)
    case (.caseless(let a), .caseless(let b)): a.lowercasedText.compare(b.lowercasedText)
    case (.numeric(let a), .numeric(let b)): a.compare(b)
    case (.interval(let a), .interval(let b)): a.span < b.span ? -1 : a.span == b.span ? 0 : 1
    case (.jsonb(let a), .jsonb(let b)): a.compare(b)
    case (.array(let a), .array(let b)): Datum.compare(a.elements, b.elements).or(a.compareDimensions(b))
    case (.record(let a), .record(let b)): Datum.compare(a.values, b.values)
    case (.ranges(let a), .ranges(let b)): a.compare(b)
    case (.embedding(let a), .embedding(let b)): a.compare(b)
    case (.cube(let a), .cube(let b)): a.compare(b)
    case (.collated(_, let a), .collated(_, let b)): a.compare(b)
    // Only the fields of anonymous records can differ, because their types are not known in advance.
    default: rank - other.rank
    }
  }

  private var rank: Int {
    switch self {
    case .null: 0
    case .bool: 1
    case .int: 2
    case .float: 3
    case .bytes: 4
    case .padded: 5
    case .numeric: 6
    case .interval: 7
    case .jsonb: 8
    case .array: 9
    case .record: 10
    case .caseless: 11
    case .collated(_, let key): key.rank
    case .ranges: 13
    case .embedding: 14
    case .cube: 15
    }
  }

  private static func compare(_ a: [Datum], _ b: [Datum]) -> Int {
    for (x, y) in zip(a, b) {
      let order = x.compare(y)
      if order != 0 { return order }
    }
    return a.count - b.count
  }

  /// Whether the values are indistinguishable. Equal values need not be: 1.0 equals 1.00.
  package func isIdentical(to other: Datum) -> Bool {
    switch (self, other) {
    case (.float(let a), .float(let b)): a.bitPattern == b.bitPattern
    case (.padded(let a), .padded(let b)), (.caseless(let a), .caseless(let b)): a == b
    case (.numeric(let a), .numeric(let b)): a.compare(b) == 0 && a.scale == b.scale
    case (.interval(let a), .interval(let b)): a == b
    case (.jsonb(let a), .jsonb(let b)): a.bytes.hasSameBytes(as: b.bytes)
    case (.array(let a), .array(let b)):
      self == other && a.elements.elementsEqual(b.elements) { $0.isIdentical(to: $1) }
    case (.record(let a), .record(let b)): a.values.elementsEqual(b.values) { $0.isIdentical(to: $1) }
    case (.ranges(let a), .ranges(let b)):
      a.cuts.elementsEqual(b.cuts) { $0.side == $1.side && $0.value.isIdentical(to: $1.value) }
    case (.embedding(let a), .embedding(let b)): a.bytes == b.bytes
    case (.cube(let a), .cube(let b)): a.isIdentical(to: b)
    case (.collated(let a, _), .collated(let b, _)): a.isIdentical(to: b)
    default: self == other
    }
  }
}

extension Datum: Hashable, Comparable {
  @inlinable package static func == (a: Datum, b: Datum) -> Bool { a.compare(b) == 0 }
  @inlinable package static func < (a: Datum, b: Datum) -> Bool { a.compare(b) < 0 }

  @usableFromInline package func hash(into hasher: inout Hasher) {
    switch self {
    case .null: hasher.combine(0)
    case .bool(let value): hasher.combine(value)
    case .int(let value): hasher.combine(value)
    case .float(let value): hasher.combine(value.isNaN ? 1 : value)
    case .bytes(let bytes): bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
    case .caseless(let bytes): bytes.lowercasedText.withUnsafeBytes { hasher.combine(bytes: $0) }
    case .padded(let bytes): bytes.withoutPadding.withUnsafeBytes { hasher.combine(bytes: $0) }
    case .numeric(let number):
      let normalized = number.normalized
      hasher.combine(normalized.magnitude)
      hasher.combine(normalized.scale)
    case .interval(let value): hasher.combine(value.span)
    case .jsonb(let json): json.withView { $0.hash(into: &hasher) }
    case .array(let array): hasher.combine(array.elements)
    case .record(let record): hasher.combine(record.values)
    case .collated(_, let key): hasher.combine(key)
    case .ranges(let list): hasher.combine(list.cuts)
    case .embedding, .cube: KeyCodec.encode(self).withUnsafeBytes { hasher.combine(bytes: $0) }
    }
  }
}

/// The name and type of a record's field or a function's result column.
package struct Field: Hashable, Sendable {
  package var name: String
  package var type: SQLType
  package var modifier: Int32
  /// In a composite type: the number that the field keeps when others are added or dropped.
  package var id: UInt16
  package var collation: Collation?

  package init(_ name: String, _ type: SQLType, modifier: Int32 = -1, id: UInt16 = 0, collation: Collation? = nil) {
    self.name = name
    self.type = type
    self.modifier = modifier
    self.id = id
    self.collation = collation
  }

  package static func == (a: Self, b: Self) -> Bool {
    a.name === b.name && a.type == b.type && a.modifier == b.modifier && a.id == b.id && a.collation == b.collation
  }
}

/// A row as a single value.
@usableFromInline package struct Record: Sendable {
  package let fields: [Field]
  package let values: [Datum]
  let byteCount: Int
  private let depth: Int

  /// Throws if the record is too large or too deeply nested, which a recursive query can cause.
  package init(_ fields: [Field], _ values: [Datum]) throws {
    func depth(of value: Datum) -> Int {
      switch value {
      case .record(let record): record.depth
      case .array(let array) where array.elementType == .record: array.elements.reduce(0) { max($0, depth(of: $1)) }
      default: 0
      }
    }
    self.fields = fields
    self.values = values
    byteCount = values.reduce(96) { $0 + $1.byteCount }
    self.depth = 1 + values.reduce(0) { max($0, depth(of: $1)) }
    guard self.depth <= SQLLimits.depthMax else { throw SQLError.tooComplex }
    try SQLLimits.checkMemory(byteCount)
  }

  /// Builds a record from the value for each position, and applies the fields' modifiers.
  package init(fitting fields: [Field], _ value: (Int) throws -> Datum) throws {
    var values: [Datum] = []
    values.reserveCapacity(fields.count)
    var bytes = 0
    for (position, field) in fields.enumerated() {
      values.append(try TypeModifier.apply(field.modifier, to: value(position), of: field.type, isExplicit: false))
      bytes += values[position].byteCount
      try SQLLimits.checkMemory(bytes)
    }
    try self.init(fields, values)
  }

  package init(nullsOf fields: [Field]) {
    self.fields = fields
    values = Array(repeating: .null, count: fields.count)
    byteCount = 96 + 16 * fields.count
    depth = 1
  }

  /// Returns the record with another value at a position. The value must have the field's type.
  package func replacing(field position: Int, with value: Datum) throws -> Record {
    var values = values
    values[position] = value
    return try Record(fields, values)
  }

  /// Returns the values for the fields of a composite type. The record may have been made before ALTER TYPE added or dropped some.
  /// Throws 42804 if the type of one has changed.
  package func values(for wanted: [Field]) throws -> [Datum] {
    guard fields != wanted else { return values }
    let isAnonymous = fields.first?.id == 0 || wanted.first?.id == 0
    guard !isAnonymous || fields.count == wanted.count else { throw Self.mismatch }
    return try wanted.indices.map { index in
      guard let position = isAnonymous ? index : fields.firstIndex(where: { $0.id == wanted[index].id }) else {
        return .null
      }
      guard fields[position].type == wanted[index].type || values[position].isNull else { throw Self.mismatch }
      return values[position]
    }
  }

  package static let mismatch = SQLError(.datatypeMismatch, "a record does not have the expected fields")
}

extension Int {
  /// Chains comparisons: returns `next` if this one found equality.
  @inlinable package func or(_ next: @autoclosure () -> Int) -> Int { self != 0 ? self : next() }
}
