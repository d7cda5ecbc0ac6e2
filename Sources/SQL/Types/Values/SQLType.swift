/// The identifier of a type, a table or another object in the catalog.
@usableFromInline package typealias OID = UInt32

/// A data type, identified by the OID that it has in PostgreSQL.
///
/// **A domain equals its base type**, and has its elements, fields and category. Code that handles values therefore need not know
/// about domains. Compare `oid` to tell the two apart.
@usableFromInline package struct SQLType: Hashable, Sendable, Codable {
  /// The OID of `base`.
  @usableFromInline package let baseOID: OID
  /// Set for a type of the catalog and for its array type.
  @usableFromInline package let definition: UserType?

  @inlinable init(_ oid: OID) {
    baseOID = oid
    definition = nil
  }
  package init(_ definition: UserType, isArray: Bool = false) {
    if case .domain(let underlying) = definition.kind, !isArray {
      baseOID = underlying.type.baseOID
    } else {
      baseOID = definition.oid + (isArray ? 1 : 0)
    }
    self.definition = definition
  }

  /// The OID in `pg_type`.
  package var oid: OID {
    guard let definition, !isArrayOfDefinition else { return baseOID }
    return definition.oid
  }

  /// Returns nil unless this is a supported built-in type.
  package init?(oid: OID) {
    guard oid < Self.byOID.count, let info = Self.byOID[Int(oid)], info.type.provider == nil else { return nil }
    self.init(oid)
  }

  /// Returns the built-in type with this name in `pg_type`.
  package init?(name: String) {
    guard let info = Self.all.first(where: { $0.name == name }) else { return nil }
    self = info.type
  }

  /// A type of the catalog is stored as its `dependency`, with `_` before it for an array. It has to be `resolved` before use.
  @usableFromInline package init(from decoder: any Decoder) throws {
    let name = try String(from: decoder)
    if let oid = OID(name.drop { $0 == "_" }), oid < OID.max {
      self.init(UserType(unresolved: oid), isArray: name.first == "_")
      return
    }
    guard let type = SQLType(name: name) ?? Self.ofExtensions.first(where: { $0.name == name }) else {
      throw SQLError(.dataCorrupted, "unknown type \"\(name)\" in the catalog")
    }
    self = type
  }

  @usableFromInline package func encode(to encoder: any Encoder) throws {
    try (definition.map { (isArrayOfDefinition ? "_" : "") + String($0.object) } ?? name).encode(to: encoder)
  }

  @inlinable package static func == (a: SQLType, b: SQLType) -> Bool { a.baseOID == b.baseOID }
  @usableFromInline package func hash(into hasher: inout Hasher) { hasher.combine(baseOID) }

  @inlinable package static var bool: SQLType { SQLType(16) }
  @inlinable package static var bytea: SQLType { SQLType(17) }
  /// The one-byte type `"char"` of the system catalogs.
  @inlinable package static var byte: SQLType { SQLType(18) }
  @inlinable package static var name: SQLType { SQLType(19) }
  @inlinable package static var int8: SQLType { SQLType(20) }
  @inlinable package static var int2: SQLType { SQLType(21) }
  static let int2vector = SQLType(22)
  @inlinable package static var int4: SQLType { SQLType(23) }
  @inlinable package static var regproc: SQLType { SQLType(24) }
  @inlinable package static var text: SQLType { SQLType(25) }
  @inlinable package static var oid: SQLType { SQLType(26) }
  @inlinable package static var oidvector: SQLType { SQLType(30) }
  @inlinable package static var json: SQLType { SQLType(114) }
  @inlinable package static var float4: SQLType { SQLType(700) }
  @inlinable package static var float8: SQLType { SQLType(701) }
  /// The type of a string literal or a parameter until its context decides.
  @inlinable package static var unknown: SQLType { SQLType(705) }
  @inlinable package static var bpchar: SQLType { SQLType(1042) }
  @inlinable package static var varchar: SQLType { SQLType(1043) }
  @inlinable package static var date: SQLType { SQLType(1082) }
  @inlinable package static var time: SQLType { SQLType(1083) }
  @inlinable package static var timestamp: SQLType { SQLType(1114) }
  @inlinable package static var timestamptz: SQLType { SQLType(1184) }
  @inlinable package static var interval: SQLType { SQLType(1186) }
  @inlinable package static var numeric: SQLType { SQLType(1700) }
  /// The name of a cursor.
  @inlinable package static var refcursor: SQLType { SQLType(1790) }
  @inlinable package static var regprocedure: SQLType { SQLType(2202) }
  @inlinable package static var regoper: SQLType { SQLType(2203) }
  @inlinable package static var regoperator: SQLType { SQLType(2204) }
  @inlinable package static var regclass: SQLType { SQLType(2205) }
  @inlinable package static var regtype: SQLType { SQLType(2206) }
  @inlinable package static var record: SQLType { SQLType(2249) }
  @inlinable package static var void: SQLType { SQLType(2278) }
  @inlinable package static var uuid: SQLType { SQLType(2950) }
  @inlinable package static var jsonb: SQLType { SQLType(3802) }
  @inlinable package static var regnamespace: SQLType { SQLType(4089) }
  @inlinable package static var regrole: SQLType { SQLType(4096) }
  @inlinable package static var tsvector: SQLType { SQLType(3614) }
  @inlinable package static var tsquery: SQLType { SQLType(3615) }
  @inlinable package static var regconfig: SQLType { SQLType(3734) }
  @inlinable package static var regdictionary: SQLType { SQLType(3769) }
  /// Drivers take an OID below 10 000 for that of a type which they must know.
  @inlinable package static var citext: SQLType { SQLType(15_500) }
  @inlinable package static var byteaArray: SQLType { SQLType(1001) }
  @inlinable package static var textArray: SQLType { SQLType(1009) }

  // Pseudo-types, which occur only in the signatures of functions.
  @inlinable package static var any: SQLType { SQLType(2276) }
  @inlinable package static var anyArray: SQLType { SQLType(2277) }
  @inlinable package static var anyElement: SQLType { SQLType(2283) }
  @inlinable package static var anyNonArray: SQLType { SQLType(2776) }
  @inlinable package static var anyEnum: SQLType { SQLType(3500) }
  @inlinable package static var anyCompatible: SQLType { SQLType(5077) }
  @inlinable package static var anyCompatibleArray: SQLType { SQLType(5078) }
  @inlinable package static var anyCompatibleNonArray: SQLType { SQLType(5079) }
  @inlinable package static var trigger: SQLType { SQLType(2279) }

  /// The groups within which types are converted implicitly (`pg_type.typcategory`).
  package enum Category: String, Sendable {
    case array = "A"
    case bitString = "V"
    case boolean = "B"
    case composite = "C"
    case dateTime = "D"
    case enumeration = "E"
    case geometric = "G"
    case network = "I"
    case number = "N"
    case pseudo = "P"
    case range = "R"
    case string = "S"
    case timespan = "T"
    case user = "U"
    case unknown = "X"
    case `internal` = "Z"
  }

  package final class Info: Sendable {
    package let type: SQLType
    let name: String
    let displayName: String
    /// The size in PostgreSQL's storage, or a negative number if it varies.
    let length: Int16
    let category: Category
    let isPreferred: Bool
    let element: SQLType?
    let array: SQLType?

    fileprivate init(
      _ type: SQLType, _ name: String, _ displayName: String? = nil, _ length: Int16, _ category: Category,
      isPreferred: Bool = false, element: SQLType? = nil, array: OID? = nil
    ) {
      self.type = type
      self.name = name
      self.displayName = displayName ?? name
      self.length = length
      self.category = category
      self.isPreferred = isPreferred
      self.element = element
      self.array = array.map { SQLType($0) }
    }
  }

  private static let base: [Info] = [
    Info(.bool, "bool", "boolean", 1, .boolean, isPreferred: true, array: 1000),
    Info(.bytea, "bytea", nil, -1, .user, array: 1001),
    Info(.byte, "char", "\"char\"", 1, .internal, array: 1002),
    Info(.name, "name", nil, 64, .string, array: 1003),
    Info(.int8, "int8", "bigint", 8, .number, array: 1016),
    Info(.int2, "int2", "smallint", 2, .number, array: 1005),
    Info(.int2vector, "int2vector", nil, -1, .array, element: .int2),
    Info(.int4, "int4", "integer", 4, .number, array: 1007),
    Info(.regproc, "regproc", nil, 4, .number, array: 1008),
    Info(.text, "text", nil, -1, .string, isPreferred: true, array: 1009),
    Info(.oid, "oid", nil, 4, .number, isPreferred: true, array: 1028),
    Info(.tid, "tid", nil, 6, .user, array: 1010),
    Info(.xid, "xid", nil, 4, .user, array: 1011),
    Info(.cid, "cid", nil, 4, .user, array: 1012),
    Info(.xid8, "xid8", nil, 8, .user, array: 271),
    Info(.snapshot, "pg_snapshot", nil, -1, .user, array: 5039),
    Info(.txidSnapshot, "txid_snapshot", nil, -1, .user, array: 2949),
    Info(.oidvector, "oidvector", nil, -1, .array, element: .oid),
    Info(.json, "json", nil, -1, .user, array: 199),
    Info(.float4, "float4", "real", 4, .number, array: 1021),
    Info(.float8, "float8", "double precision", 8, .number, isPreferred: true, array: 1022),
    Info(.unknown, "unknown", nil, -2, .unknown),
    Info(.bpchar, "bpchar", "character", -1, .string, array: 1014),
    Info(.varchar, "varchar", "character varying", -1, .string, array: 1015),
    Info(.date, "date", nil, 4, .dateTime, array: 1182),
    Info(.time, "time", "time without time zone", 8, .dateTime, array: 1183),
    Info(.timestamp, "timestamp", "timestamp without time zone", 8, .dateTime, array: 1115),
    Info(.timestamptz, "timestamptz", "timestamp with time zone", 8, .dateTime, isPreferred: true, array: 1185),
    Info(.interval, "interval", nil, 16, .timespan, isPreferred: true, array: 1187),
    Info(.numeric, "numeric", nil, -1, .number, array: 1231),
    Info(.refcursor, "refcursor", nil, -1, .user, array: 2201),
    Info(.regprocedure, "regprocedure", nil, 4, .number, array: 2207),
    Info(.regoper, "regoper", nil, 4, .number, array: 2208),
    Info(.regoperator, "regoperator", nil, 4, .number, array: 2209),
    Info(.regclass, "regclass", nil, 4, .number, array: 2210),
    Info(.regtype, "regtype", nil, 4, .number, array: 2211),
    Info(.record, "record", nil, -1, .pseudo, array: 2287),
    Info(.void, "void", nil, 4, .pseudo),
    Info(.uuid, "uuid", nil, 16, .user, array: 2951),
    Info(.jsonb, "jsonb", nil, -1, .user, array: 3807),
    Info(.regnamespace, "regnamespace", nil, 4, .number, array: 4090),
    Info(.regrole, "regrole", nil, 4, .number, array: 4097),
    Info(.tsvector, "tsvector", nil, -1, .user, array: 3643),
    Info(.tsquery, "tsquery", nil, -1, .user, array: 3645),
    Info(.regconfig, "regconfig", nil, 4, .number, array: 3735),
    Info(.regdictionary, "regdictionary", nil, 4, .number, array: 3770),
    Info(.aclitem, "aclitem", nil, 12, .user, array: 1034),
    Info(.inet, "inet", nil, -1, .network, isPreferred: true, array: 1041),
    Info(.cidr, "cidr", nil, -1, .network, array: 651),
    Info(.macaddr, "macaddr", nil, 6, .user, array: 1040),
    Info(.macaddr8, "macaddr8", nil, 8, .user, array: 775),
    Info(.timetz, "timetz", "time with time zone", 12, .dateTime, array: 1270),
    Info(.bit, "bit", nil, -1, .bitString, array: 1561),
    Info(.varbit, "varbit", "bit varying", -1, .bitString, isPreferred: true, array: 1563),
    Info(.money, "money", nil, 8, .number, array: 791),
    Info(.lsn, "pg_lsn", nil, 8, .user, array: 3221),
    Info(.jsonpath, "jsonpath", nil, -1, .user, array: 4073),
    Info(.point, "point", nil, 16, .geometric, array: 1017),
    Info(.polygon, "polygon", nil, -1, .geometric, array: 1027),
    Info(.anyEnum, "anyenum", nil, 4, .pseudo),
    Info(.any, "any", "\"any\"", 4, .pseudo),
    Info(.anyArray, "anyarray", nil, -1, .pseudo),
    Info(.anyElement, "anyelement", nil, 4, .pseudo),
    Info(.anyNonArray, "anynonarray", nil, 4, .pseudo),
    Info(.anyCompatible, "anycompatible", nil, 4, .pseudo),
    Info(.anyCompatibleArray, "anycompatiblearray", nil, -1, .pseudo),
    Info(.anyCompatibleNonArray, "anycompatiblenonarray", nil, 4, .pseudo),
    Info(.anyRange, "anyrange", nil, -1, .pseudo),
    Info(.anyMultirange, "anymultirange", nil, -1, .pseudo),
    Info(.anyCompatibleRange, "anycompatiblerange", nil, -1, .pseudo),
    Info(.anyCompatibleMultirange, "anycompatiblemultirange", nil, -1, .pseudo),
    Info(.trigger, "trigger", nil, 4, .pseudo),
  ]

  private static let ranges: [Info] = BuiltInRange.all.flatMap { (types: BuiltInRange) -> [Info] in
    let range = Info(types.range, types.prefix + "range", nil, -1, .range, array: types.range.baseOID + 1)
    return [range, Info(types.multirange, types.prefix + "multirange", nil, -1, .range, array: types.multirangeArray)]
  }
  private static let elements: [Info] = base + ranges

  package static let all: [Info] =
    elements
    + elements.compactMap { info in
      info.array.map { Info($0, "_" + info.name, info.displayName + "[]", -1, .array, element: info.type) }
    }

  /// The types that have a `provider`. They are not in `all`, because they are not in `pg_catalog`.
  package static let ofExtensions: [SQLType] = extensionInfos.map { $0.type }
  private static let extensionInfos: [Info] = [
    Info(.citext, "citext", nil, -1, .string, array: 15_501),
    Info(SQLType(15_501), "_citext", "citext[]", -1, .array, element: .citext),
    Info(.hstore, "hstore", nil, -1, .user, array: 15_503),
    Info(SQLType(15_503), "_hstore", "hstore[]", -1, .array, element: .hstore),
    Info(.ltree, "ltree", nil, -1, .user, array: 15_505),
    Info(.ltreeArray, "_ltree", "ltree[]", -1, .array, element: .ltree),
    Info(.lquery, "lquery", nil, -1, .user, array: 15_507),
    Info(.lqueryArray, "_lquery", "lquery[]", -1, .array, element: .lquery),
    Info(.ltxtquery, "ltxtquery", nil, -1, .user, array: 15_509),
    Info(SQLType(15_509), "_ltxtquery", "ltxtquery[]", -1, .array, element: .ltxtquery),
    Info(.integerQuery, "query_int", nil, -1, .user, array: 15_511),
    Info(SQLType(15_511), "_query_int", "query_int[]", -1, .array, element: .integerQuery),
    Info(.vector, "vector", nil, -1, .user, array: 15_541),
    Info(SQLType(15_541), "_vector", "vector[]", -1, .array, element: .vector),
    Info(.halfvec, "halfvec", nil, -1, .user, array: 15_543),
    Info(SQLType(15_543), "_halfvec", "halfvec[]", -1, .array, element: .halfvec),
    Info(.sparsevec, "sparsevec", nil, -1, .user, array: 15_545),
    Info(SQLType(15_545), "_sparsevec", "sparsevec[]", -1, .array, element: .sparsevec),
    Info(.cube, "cube", nil, -1, .user, array: 15_547),
    Info(SQLType(15_547), "_cube", "cube[]", -1, .array, element: .cube),
  ]

  private static let byOID: [Info?] = (all + extensionInfos).reduce(into: Array(repeating: nil, count: 15_548)) {
    $0[Int($1.type.oid)] = $1
  }

  private var info: Info {
    guard let info = Self.byOID[Int(baseOID)] else { preconditionFailure("every built-in type is in the table") }
    return info
  }

  /// The name in `pg_type`, such as `int4`.
  package var name: String { definition.map { (isArrayOfDefinition ? "_" : "") + $0.name } ?? info.name }
  /// The name in SQL, such as `integer`.
  package var displayName: String {
    definition.map { $0.displayName + (isArrayOfDefinition ? "[]" : "") } ?? info.displayName
  }
  package var length: Int16 { definition == nil ? info.length : underlying?.type.length ?? (isEnum ? 4 : -1) }
  package var category: Category {
    guard let definition else { return info.category }
    guard !isArrayOfDefinition else { return .array }
    return switch definition.kind {
    case .enumeration: .enumeration
    case .composite: .composite
    case .domain(let underlying): underlying.type.category
    case .range, .multirange: .range
    case .unresolved: .user
    }
  }
  package var isPreferred: Bool { definition == nil && info.isPreferred }
  /// Nil unless the values are arrays.
  package var element: SQLType? {
    guard let definition else { return info.element }
    return isArrayOfDefinition ? SQLType(definition) : underlying?.type.element
  }
  package var array: SQLType? {
    guard let definition else { return info.array }
    return isArrayOfDefinition ? nil : SQLType(definition, isArray: true)
  }
  /// Whether an array of such values has one more dimension, instead of another type.
  package var isPlainArray: Bool { array == nil && element != nil }

  var rangeName: String {
    self == .timestamp || self == .timestamptz ? "timestamp" : self == .oid ? "OID" : displayName
  }
  @inlinable package var isInteger: Bool { self == .int4 || self == .int8 || self == .int2 }
  @inlinable package var isFloat: Bool { self == .float8 || self == .float4 }
  @inlinable package var hasCalendarDate: Bool { self == .timestamptz || self == .timestamp || self == .date }
  package var isNumber: Bool { isInteger || isFloat || self == .numeric }

  /// Whether this is `oid` or one of its aliases, which are written as names.
  package var isOID: Bool {
    switch self {
    case .oid, .regproc, .regprocedure, .regoper, .regoperator, .regclass, .regtype, .regnamespace, .regrole,
      .regconfig, .regdictionary:
      true
    default: false
    }
  }
  package var isPolymorphic: Bool { category == .pseudo && self != .record && self != .void && self != .trigger }
  /// Whether values can be sorted and compared for equality.
  package var isComparable: Bool {
    if let definition { return definition.isComparable }
    let base = element ?? self
    return base != .json && base != .jsonpath && base != .refcursor && base != .void && base != .snapshot
      && base != .txidSnapshot && !base.isExtensionQuery && !base.isPlanar
  }
  package var isTextSearch: Bool { self == .tsvector || self == .tsquery || self == .regconfig }

  package func arrayType(at location: Int? = nil) throws -> SQLType {
    if let array { return array }
    if self == .int2vector || self == .oidvector { throw SQLError.unsupported("an array of \(name)", at: location) }
    throw SQLError(.undefinedObject, "could not find array type for data type \(displayName)", at: location)
  }

  /// Returns the name with a type modifier, as `format_type` does. The modifier -1 means none.
  package func displayName(modifier: Int32) -> String {
    guard definition == nil else { return displayName }
    if let element, element.array == self { return element.displayName(modifier: modifier) + "[]" }
    guard modifier >= 0 else { return self == .bpchar ? "bpchar" : self == .bit ? "\"bit\"" : displayName }
    switch self {
    case .bpchar, .varchar: return "\(displayName)(\(modifier - 4))"
    case .numeric:
      let (precision, scale) = TypeModifier.numeric(modifier)
      return "numeric(\(precision),\(scale))"
    case .bit, .varbit, .vector, .halfvec, .sparsevec: return "\(displayName)(\(modifier))"
    case .timetz: return "time(\(modifier)) with time zone"
    case .time: return "time(\(modifier)) without time zone"
    case .timestamp: return "timestamp(\(modifier)) without time zone"
    case .timestamptz: return "timestamp(\(modifier)) with time zone"
    case .interval:
      let (fields, precision) = TypeModifier.interval(modifier)
      return "interval" + fields.suffix + (precision.map { "(\($0))" } ?? "")
    default: return displayName
    }
  }
}

/// The session's state on which the text form of a value can depend.
package protocol TypeContext: WorkCounter {
  var timeZone: SQLTimeZone { get }
  var dateTimeStyle: DateTimeStyle { get }
  var extraFloatDigits: Int { get }
  /// Whether `bytea_output` is `escape`.
  var escapesBytes: Bool { get }
  /// The start of the transaction, in microseconds since 2000.
  var transactionTime: Int64 { get }
  /// Converts between the name and the OID of an object. The type is an alias of `oid`, such as `regclass`.
  func oid(named name: String, as type: SQLType) throws -> OID
  func name(of oid: OID, as type: SQLType) throws -> String?
}

/// Called between the steps of a long computation. Throws if the statement has to stop.
package typealias InterruptCheck = () throws -> Void

extension OID {
  /// The OID of the schema `public` that a new database has.
  package static let publicSchema: OID = 2_200
}

/// Identifies a column within one statement. Every scan, projection and aggregate has its own, so a reference to an outer
/// query is simply a column that the inner plan does not produce.
@usableFromInline package typealias ColumnID = Int
