import FSSQLTypes

/// Decides which values of a referencing column (the child) equal which values of the referenced column (the parent).
///
/// As in PostgreSQL, an operator of the referenced index compares the two types if there is one. Otherwise the child is cast to the
/// parent's type, and that cast must be implicit. This can differ from `=` in a query: `'a '::text` refers to `'a'::char(1)`.
///
/// The relation is not one to one. A child can equal no value of the parent's type, or two local times that are the same instant.
/// A parent can equal any number of children. Docs/Decisions/0382 has the table.
package struct ColumnComparison {
  /// The column from which a value has been taken.
  package enum Side: Hashable { case child, parent }

  /// A condition that selects exactly the children for some `arguments`.
  package enum Search {
    /// The child equals the only argument, which has this type.
    case equal(SQLType)
    /// The child, cast to a type, equals the first argument. If `bounds` is set, two further arguments of that type enclose all such
    /// children, so that an index can find them. Strings other than `citext` are enclosed in the order of their bytes.
    case cast(to: SQLType, bounds: SQLType?)
  }

  private enum Method {
    /// Both types have one representation, and all their values fit this type.
    case direct(SQLType)
    /// Two of `date`, `timestamp` and `timestamptz`.
    case calendar
    /// Two composite types.
    case fields
    case cast
  }

  private let method: Method
  /// Without domains. `varchar` counts as `text` for the parent.
  private let child: SQLType
  private let parent: SQLType
  private let childModifier: Int32
  /// Whether a value of the parent can change when it is assigned to the child.
  private let mayRound: Bool
  private let isDeterministic: Bool
  /// That of the referenced index.
  package let collation: Collation
  package let childHasCollation: Bool

  /// A `name` has at most 63 bytes, and a character at most four. So only a name of this length can be the result of a truncation.
  private static let truncatedNameBytesMin = 60

  /// Returns nil if the types cannot be compared. `indexed` is the parent's entry in the referenced index.
  package init?(child: ColumnDescriptor, parent: ColumnDescriptor, indexed: IndexDescriptor.Column? = nil) {
    let from = child.type.base
    let to: SQLType = parent.type == .varchar ? .text : parent.type.base
    guard let method = Self.method(from: from, to: to) else { return nil }
    self.method = method
    self.child = from
    self.parent = to
    childModifier = max(child.modifier, child.type.baseModifier)
    mayRound =
      from != parent.type || childModifier >= 0 && childModifier != max(parent.modifier, parent.type.baseModifier)
    isDeterministic = indexed?.collator?.isDeterministic != false
    let collation: Collation = indexed?.collation ?? parent.collation ?? .default
    self.collation = collation
    childHasCollation = collation == child.collation ?? .default
  }

  private static func method(from child: SQLType, to parent: SQLType) -> Method? {
    if Cast.preservesValues(from: child, to: parent) { return .direct(parent) }
    if Cast.preservesValues(from: parent, to: child) { return .direct(child) }
    if child.hasCalendarDate, parent.hasCalendarDate { return .calendar }
    if parent.isComposite { return child.isComposite ? .fields : nil }
    // The operators of arrays, ranges and enums take two values of one type. Only FileStore casts an `aclitem` to `text`.
    let operand = parent.indexedType
    guard !operand.isPolymorphic, child != .aclitem else { return nil }
    return Cast.isAllowed(from: child, to: operand, in: .implicit) ? .cast : nil
  }

  /// Whether a child can be looked up in the parent's index as it is.
  var isDirect: Bool { if case .direct = method { true } else { false } }
  private var isCast: Bool { if case .cast = method { true } else { false } }

  /// Whether the cast truncates long strings or wraps negative integers around, which it would not do for a wider type.
  var truncates: Bool { isCast && (parent == .name || parent.isOID && child != .int8) }

  var dependsOnTimeZone: Bool {
    child != parent && (child == .timestamptz || parent == .timestamptz || parent == .timetz)
  }

  /// The type in which PostgreSQL's operator takes the child.
  package var childOperand: SQLType { isCast || parent.category == .bitString ? parent : child }
  /// The type in which a cascade passes a new value of the parent to the child.
  package var assignedType: SQLType { parent }

  // MARK: - From the child to the parent

  /// Returns the values of the parent's type that equal a child: at most two, and none if its cast fails.
  func parents(of value: Datum, in zone: SQLTimeZone, _ context: any TypeContext) -> [Datum] {
    if case .calendar = method { return Self.times(equalTo: value.int, of: child, as: parent, in: zone) }
    guard let converted = try? convert(value, in: zone, context) else { return [] }
    return [converted]
  }

  /// Returns a child as the operator takes it. Throws the error of its cast, such as 22003, or 42804 for dissimilar records.
  func convert(_ value: Datum, in zone: SQLTimeZone, _ context: any TypeContext) throws -> Datum {
    switch method {
    case .direct, .calendar: return value
    case .fields: return try Self.record(value, of: child, as: parent)
    case .cast where parent == .timetz: return try ZonedTime(today: value.int, in: zone, context).datum
    case .cast: return try Cast.convert(value, from: child, to: parent, context)
    }
  }

  /// Whether a child to which a value of the parent is assigned equals that value afterwards.
  func survivesAssignment(_ value: Datum, _ context: any TypeContext) -> Bool {
    guard mayRound, !value.isNull else { return true }
    guard Cast.isAllowed(from: parent, to: child, in: .assignment),
      let converted = try? Cast.convert(value, from: parent, to: child, context),
      let assigned = try? TypeModifier.apply(childModifier, to: converted, of: child, isExplicit: false)
    else { return false }
    return parents(of: assigned, in: context.timeZone, context).contains(value)
  }

  // MARK: - Finding the children

  /// Returns the condition for the children that equal a value of one side.
  package func search(for side: Side) -> Search {
    if case .direct(let type) = method { return .equal(type) }
    // The equality of `citext` would also select children that have another parent.
    guard isCast, side == .parent || child == .citext else { return .equal(child) }
    guard isDeterministic else { return .cast(to: parent, bounds: nil) }
    if parent.isFloat { return .cast(to: parent, bounds: child.isInteger ? .int8 : .numeric) }
    if parent == .bpchar || parent == .name || child == .citext { return .cast(to: parent, bounds: child) }
    if parent.isOID { return .equal(child == .int2 ? .int4 : child) }
    let isOneToOne = [SQLType.text, .numeric, .interval, .timetz, .macaddr, .macaddr8].contains(parent)
    return isOneToOne ? .equal(child) : .cast(to: parent, bounds: nil)
  }

  /// Returns the arguments of `search` for a value: no list if no child can equal it, and at most two. Throws 42804.
  package func arguments(for value: Datum, of side: Side, _ context: any TypeContext) throws -> [[Datum]] {
    switch search(for: side) {
    case .equal(let type):
      guard side == .parent, !isDirect else { return [[value]] }
      return try children(of: value, as: type, context).map { [$0] }
    case .cast(_, let type):
      let target = try side == .parent ? value : convert(value, in: context.timeZone, context)
      guard let type else { return [[target]] }
      return [try [target] + bounds(around: target, as: type)]
    }
  }

  /// `type` is the child's, or a wider integer.
  private func children(of value: Datum, as type: SQLType, _ context: any TypeContext) throws -> [Datum] {
    if case .calendar = method { return Self.times(equalTo: value.int, of: parent, as: child, in: context.timeZone) }
    if case .fields = method { return [try Self.record(value, of: parent, as: child)] }
    if parent == .interval { return Int64(exactly: value.interval.span).map { [Datum.int($0)] } ?? [] }
    // The cast in this direction may round, or drop a part of the value.
    guard let candidate = try? Cast.convert(value, from: parent, to: type, context),
      let back = try? Cast.convert(candidate, from: type, to: parent, context), back == value
    else { return [] }
    return [candidate]
  }

  /// Returns a lower and an upper bound, both inclusive, for the children whose cast gives the value.
  private func bounds(around value: Datum, as type: SQLType) throws -> [Datum] {
    if parent.isFloat { return try numbers(around: value.float, as: type) }
    let low = parent == .bpchar ? value.bytes.withoutPadding : value.bytes
    var high = low
    if parent == .bpchar { high.append(UInt8(ascii: " ") + 1) }
    if parent == .name, low.count >= Self.truncatedNameBytesMin { high.append(0xFF) }
    return [low, high].map { (text: [UInt8]) -> Datum in
      type == .citext ? .caseless(text) : type == .bpchar ? .padded(text) : .bytes(text)
    }
  }

  /// The numbers that are rounded to a float lie between its two neighbours.
  private func numbers(around value: Double, as type: SQLType) throws -> [Datum] {
    let low = parent == .float4 ? Double(Float(value).nextDown) : value.nextDown
    let high = parent == .float4 ? Double(Float(value).nextUp) : value.nextUp
    guard type == .numeric else {
      let integers: [Double] = [low.rounded(.up), high.rounded(.down)]
      return integers.map { Datum.int(Int64(exactly: $0) ?? ($0 < 0 ? Int64.min : Int64.max)) }
    }
    return try [low, high].map { Datum.numeric(try Numeric(text: FloatText.format($0, as: .float8, extraDigits: 1))) }
  }

  // MARK: - Conversions in both directions

  /// Returns the values of one type of the calendar that equal a value of another. A local time that a change of offset skips is
  /// the same instant as a later one. The first occurrence of a time that is repeated equals no local time.
  private static func times(equalTo value: Int64, of source: SQLType, as target: SQLType, in zone: SQLTimeZone)
    -> [Datum]
  {
    guard !value.isInfiniteTime else { return [.int(value)] }
    let zone: SQLTimeZone = source == .timestamptz || target == .timestamptz ? zone : .utc
    func instant(_ time: Int64, of type: SQLType) -> Int64? {
      if type == .timestamptz { return time }
      return try? type == .date ? zone.absolute(days: time, time: 0) : zone.absolute(time)
    }
    guard let wanted = instant(value, of: source) else { return [] }
    guard target != .timestamptz else { return [.int(wanted)] }
    var found: [Datum] = []
    for offset in [zone.offset(at: wanted), zone.offset(at: wanted - Microseconds.day)] {
      let local = wanted + Int64(offset) * Microseconds.second
      let time = target == .date ? local.floorDivided(by: Microseconds.day).quotient : local
      if instant(time, of: target) == wanted, !found.contains(.int(time)) { found.append(.int(time)) }
    }
    return found
  }

  /// Throws 42804 unless the fields of the two types have the same types and collations.
  private static func record(_ value: Datum, of source: SQLType, as target: SQLType) throws -> Datum {
    guard let own = source.fields, let other = target.fields,
      own.elementsEqual(other, by: { $0.type.oid == $1.type.oid && $0.collation == $1.collation })
    else {
      throw SQLError(
        .datatypeMismatch, "cannot compare dissimilar record types \(source.displayName) and \(target.displayName)",
        hint: "Give both columns of the foreign key the same type.")
    }
    return .record(try Record(other, value.record.values(for: own)))
  }
}
