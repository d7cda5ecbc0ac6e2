/// One of PostgreSQL's built-in range types, with its multirange type.
package struct BuiltInRange: Sendable {
  /// The start of both names.
  let prefix: String
  package let subtype: SQLType
  package let range: SQLType
  package let multirange: SQLType
  /// The array type of `range` has the next OID.
  let multirangeArray: OID

  private init(_ prefix: String, _ subtype: SQLType, _ range: OID, _ multirange: OID, _ multirangeArray: OID) {
    self.prefix = prefix
    self.subtype = subtype
    self.range = SQLType(range)
    self.multirange = SQLType(multirange)
    self.multirangeArray = multirangeArray
  }

  package static let all: [BuiltInRange] = [
    integers, BuiltInRange("num", .numeric, 3906, 4532, 6151), BuiltInRange("ts", .timestamp, 3908, 4533, 6152),
    BuiltInRange("tstz", .timestamptz, 3910, 4534, 6153), BuiltInRange("date", .date, 3912, 4535, 6155),
    BuiltInRange("int8", .int8, 3926, 4536, 6157),
  ]
  package static let integers = BuiltInRange("int4", .int4, 3904, 4451, 6150)

  fileprivate static func of(_ type: SQLType) -> BuiltInRange? {
    type.baseOID < 3904 ? nil : all.first { $0.range == type || $0.multirange == type }
  }
}

extension SQLType {
  @inlinable package static var anyRange: SQLType { SQLType(3831) }
  @inlinable package static var anyMultirange: SQLType { SQLType(4537) }
  @inlinable package static var anyCompatibleRange: SQLType { SQLType(5080) }
  @inlinable package static var anyCompatibleMultirange: SQLType { SQLType(4538) }

  package var isPolymorphicRange: Bool { self == .anyRange || self == .anyCompatibleRange || isPolymorphicMultirange }
  package var isPolymorphicMultirange: Bool { self == .anyMultirange || self == .anyCompatibleMultirange }

  /// Whether the values are `RangeList`s.
  package var hasRanges: Bool { baseOID >= 3904 && category == .range }
  package var isMultirange: Bool { rangeType.map { $0 != self } ?? false }

  /// For a range or multirange type: the type of one range.
  package var rangeType: SQLType? {
    switch baseKind {
    case .range?: base
    case .multirange(let range)?: range.type
    default: BuiltInRange.of(self)?.range
    }
  }

  /// For a range or multirange type: the type of the bounds.
  package var rangeSubtype: SQLType? {
    if case .range(let subtype, _)? = rangeType?.baseKind { subtype.type } else { BuiltInRange.of(self)?.subtype }
  }

  /// For a range or multirange type: the multirange type. A user's type has its default name until it is `resolved`.
  package var multirangeType: SQLType? {
    guard let range = rangeType, let own = range.definition, case .range(_, let oid) = own.kind else {
      return BuiltInRange.of(self)?.multirange
    }
    return SQLType(
      UserType(
        oid: oid, object: oid, schema: own.schema, schemaName: own.schemaName, name: Self.multirangeName(for: own.name),
        owner: own.owner, kind: .multirange(Field("range", range, id: 1)), isStorable: own.isStorable))
  }

  /// Nil unless the ranges are converted to the form `[a,b)`.
  var discreteSubtype: SQLType? {
    guard let subtype = BuiltInRange.of(self)?.subtype, subtype.isInteger || subtype == .date else { return nil }
    return subtype
  }

  /// Returns the default name of a range type's multirange type.
  package static func multirangeName(for range: String) -> String {
    var name = Array(range.utf8)
    guard let word = name.indices.first(where: { name[$0...].starts(with: "range".utf8) }) else {
      return range.truncated(toBytes: 52) + "_multirange"
    }
    name.insert(contentsOf: "multi".utf8, at: word)
    return String(decoding: name, as: UTF8.self).truncated(toBytes: 63)
  }
}
