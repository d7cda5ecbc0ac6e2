/// Conversions between types, as in PostgreSQL's `pg_cast`.
package enum Cast {
  /// Where a cast may be applied. Each context also allows the casts of the earlier ones.
  package enum Context: Comparable, Sendable { case implicit, assignment, explicit }

  private static let numbers: [SQLType] = [.int2, .int4, .int8, .numeric, .float4, .float8]

  package static func isAllowed(from source: SQLType, to target: SQLType, in context: Context) -> Bool {
    self.context(from: source, to: target).map { $0 <= context } ?? false
  }

  /// Returns the first context that allows the cast, or nil if there is no such cast.
  private static func context(from source: SQLType, to target: SQLType) -> Context? {
    if source == target || source == .unknown { return .implicit }
    if let from = numbers.firstIndex(of: source), let to = numbers.firstIndex(of: target) {
      return from < to ? .implicit : .assignment
    }
    if target.isOID, source.isInteger || source == .oid || source.isOID && target == .oid { return .implicit }
    if source == .record && target.isComposite || target == .record && source.isComposite { return .implicit }
    if source.isOID, target == .int4 || target == .int8 { return .assignment }
    if let from = source.element, let to = target.element, to.array == target {
      // The system tables have their access lists as `text[]`.
      return from == .text && to == .aclitem ? .implicit : context(from: from, to: to)
    }
    switch (source, target) {
    case (.date, .timestamp), (.date, .timestamptz), (.timestamp, .timestamptz), (.time, .interval), (.byte, .text),
      (.text, .regclass), (.varchar, .regclass), (.regproc, .regprocedure), (.regprocedure, .regproc),
      (.regoper, .regoperator), (.regoperator, .regoper):
      return .implicit
    case (.timestamp, .date), (.timestamp, .time), (.timestamptz, .date), (.timestamptz, .time),
      (.timestamptz, .timestamp),
      (.interval, .time), (.json, .jsonb), (.jsonb, .json), (.text, .byte), (.varchar, .byte), (.bpchar, .byte),
      (.name, .varchar), (.name, .bpchar), (_, .citext), (.citext, .bpchar), (.citext, .name):
      return .assignment
    case (.int4, .bool), (.bool, .int4), (.jsonb, .bool), (.byte, .int4), (.int4, .byte): return .explicit
    case _ where target.hasRanges && target.rangeType == source: return .explicit
    case _ where isBetweenBytesAndInteger(source, target): return .explicit
    case (.jsonb, _) where target.isNumber: return .explicit
    default:
      if let special = SpecialScalars.castContext(from: source, to: target) { return special }
      // Any type can be converted to and from a string through its text form.
      if target.category == .string { return source.category == .string ? .implicit : .assignment }
      return source.category == .string ? .explicit : nil
    }
  }

  /// These casts use the two's complement, with the most significant byte first.
  private static func isBetweenBytesAndInteger(_ source: SQLType, _ target: SQLType) -> Bool {
    source == .bytea && target.isInteger || source.isInteger && target == .bytea
  }

  /// Whether every value stays the same, so that an index on the source type can serve the target type.
  package static func preservesValues(from source: SQLType, to target: SQLType) -> Bool {
    if source == target || source.isOID && target.isOID { return true }
    if target == .record, source.isComposite { return true }
    switch (source, target) {
    case (.int2, .int4), (.int2, .int8), (.int4, .int8), (.float4, .float8), (.varchar, .text), (.text, .varchar),
      (.name, .text), (.cidr, .inet), (.bit, .varbit), (.varbit, .bit):
      return true
    default: return false
    }
  }

  /// Whether the result can depend on the session or the time, so that it cannot be computed in advance.
  package static func isStable(from source: SQLType, to target: SQLType) -> Bool {
    let source = source.element ?? source
    let target = target.element ?? target
    guard source != target else { return false }
    if source.element != nil || target.element != nil { return isStable(from: source, to: target) }
    if source.hasRanges != target.hasRanges { return true }
    if source.isComposite || target.isComposite { return target != .record }
    if source.isEnum || target.isEnum || source == .timestamptz || target == .timestamptz { return true }
    if target == .timetz || target == .aclitem { return true }
    guard source.category == .string || target.category == .string else { return false }
    if [.date, .timestamp, .interval, .bytea].contains(source) || target == .interval { return true }
    if source.isPlanar || source == .cube { return true }
    if source == .oid || target == .oid { return false }
    return source == .record || source.isFloat || source.isOID || target.isOID || target.category == .dateTime
  }

  /// Converts a value that is not null. The cast must exist. The modifier is not applied; it only says how many bits of an integer
  /// become a bit string.
  package static func convert(
    _ value: Datum, from source: SQLType, to target: SQLType, modifier: Int32 = -1, _ context: any TypeContext
  ) throws -> Datum {
    if preservesValues(from: source, to: target) { return value }
    if SpecialScalars.castContext(from: source, to: target) != nil {
      return try SpecialScalars.convert(value, from: source, to: target, modifier: modifier, context)
    }
    if source.category == .string || source == .unknown {
      let dropsPadding = source == .bpchar && target.category == .string
      return try TextFormat.parse(dropsPadding ? value.bytes.withoutPadding : value.bytes, as: target, context)
    }
    if target.category == .string {
      let text =
        source == .bool && target != .name
        ? Array((value.isTrue ? "true" : "false").utf8) : try TextFormat.format(value, as: source, context)
      return try TextFormat.parse(text, as: target, context)
    }
    switch value {
    case .bool(let value): return .int(value ? 1 : 0)
    case .int(let value) where source.category == .dateTime:
      return try convertTime(value, from: source, to: target, context.timeZone)
    case .int(let value) where target == .bytea:
      return .bytes((0..<Int(source.length)).reversed().map { UInt8(truncatingIfNeeded: value >> (8 * $0)) })
    case .bytes(let bytes) where source == .bytea:
      guard bytes.count <= target.length else { throw SQLError.outOfRange(target) }
      let unusedBits = 64 - 8 * Int(target.length)
      let bits: Int64 = bytes.reduce(0) { $0 << 8 | Int64($1) }
      return .int((bits << unusedBits) >> unusedBits)
    case .int(let value) where target == .byte:
      guard let byte = Int8(exactly: value) else { throw SQLError(.numericValueOutOfRange, "\"char\" out of range") }
      return SingleByte.value(UInt8(bitPattern: byte))
    case .int(let value): return try convert(value, from: source, to: target)
    case .float(let value): return try convert(value, from: source, to: target)
    case .numeric(let number): return try convert(number, to: target)
    case .interval(let interval): return .int(try interval.timeOfDay().floorDivided(by: Microseconds.day).remainder)
    case .bytes(let text) where source == .byte: return .integer(Int8(bitPattern: text.first ?? 0))
    case .bytes(let text): return try TextFormat.parse(text, as: .jsonb, context)
    case .jsonb(let json): return try convert(json, to: target)
    case .array(var array):
      guard let element = target.element else { preconditionFailure("an array is cast to an array") }
      context.charge(work: 8 * array.elements.count)
      try array.convertElements { [source = array.elementType] in
        try convert($0, from: source, to: element, modifier: modifier, context)
      }
      array.elementType = element
      if target == .oidvector || target == .int2vector {
        guard array.inner.isEmpty, !array.elements.contains(where: \.isNull) else {
          throw SQLError(.datatypeMismatch, "array is not a valid \(target.name)")
        }
        return .array(SQLArray(array.elements, of: element, lowerBound: 0))
      }
      return .array(array)
    case .ranges: return value
    case .record(let record): return .record(try convert(record, to: target, context))
    case .null, .caseless, .collated, .padded, .embedding, .cube: preconditionFailure("the cast exists")
    }
  }

  /// Assigns the fields by position. Throws 42846, because the types of an anonymous record are not known in advance.
  private static func convert(_ record: Record, to target: SQLType, _ context: any TypeContext) throws -> Record {
    guard let fields = target.fields, fields.count == record.fields.count,
      zip(record.fields, fields).allSatisfy({ isAllowed(from: $0.type, to: $1.type, in: .assignment) })
    else { throw SQLError(.cannotCoerce, "cannot cast type record to \(target.displayName)") }
    return try Record(fitting: fields) { position in
      let value = record.values[position]
      guard !value.isNull else { return value }
      return try convert(value, from: record.fields[position].type, to: fields[position].type, context)
    }
  }

  private static func convert(_ value: Int64, from source: SQLType, to target: SQLType) throws -> Datum {
    switch target {
    case .bool: return .bool(value != 0)
    case .numeric: return .numeric(Numeric(value))
    case .float4: return .float(Double(Float(value)))
    case .float8: return .float(Double(value))
    case .int4 where source.isOID: return .integer(Int32(truncatingIfNeeded: value))
    case .int2, .int4, .int8: return try .checked(value, as: target)
    default:
      guard source != .int8 || OID(exactly: value) != nil else { throw SQLError.outOfRange(.oid) }
      return .integer(OID(truncatingIfNeeded: value))
    }
  }

  private static func convert(_ value: Double, from source: SQLType, to target: SQLType) throws -> Datum {
    switch target {
    case .float4:
      return try .checked(Double(Float(value)), as: .float8, mayBeInfinite: value.isInfinite, mayBeZero: value == 0)
    case .numeric: return .numeric(try Numeric(text: FloatText.format(value, as: source, extraDigits: 0)))
    default:
      guard let integer = Int64(exactly: value.rounded(.toNearestOrEven)) else { throw SQLError.outOfRange(target) }
      return try .checked(integer, as: target)
    }
  }

  package static func convert(_ number: Numeric, to target: SQLType) throws -> Datum {
    if target == .numeric { return .numeric(number) }
    if target == .float8, let double = number.quickDouble { return .float(double) }
    if target.isFloat { return .float(try FloatText.parse(number.text, as: target)) }
    guard number.isFinite else {
      throw SQLError(
        .featureNotSupported, "cannot convert \(number.isNaN ? "NaN" : "infinity") to \(target.displayName)")
    }
    guard let integer = number.int64 else { throw SQLError.outOfRange(target) }
    return try .checked(integer, as: target)
  }

  private static func convert(_ json: JSONB, to target: SQLType) throws -> Datum {
    if target == .json { return .bytes(json.text) }
    if target == .bool, let value = json.bool { return .bool(value) }
    if target != .bool, let number = json.number { return try convert(number, to: target) }
    let name = json.kind == .number ? "numeric" : json.kind.name
    throw SQLError(.invalidParameterValue, "cannot cast jsonb \(name) to type \(target.displayName)")
  }

  private static func convertTime(_ value: Int64, from source: SQLType, to target: SQLType, _ zone: SQLTimeZone) throws
    -> Datum
  {
    if source == .time { return .interval(Interval(microseconds: value)) }
    guard !value.isInfiniteTime else { return target == .time ? .null : .int(value) }
    if source == .date { return .int(try (target == .timestamp ? .utc : zone).absolute(days: value, time: 0)) }
    let local = source == .timestamp ? value : zone.local(value)
    switch target {
    case .date: return .int(local.floorDivided(by: Microseconds.day).quotient)
    case .time: return .int(local.floorDivided(by: Microseconds.day).remainder)
    case .timestamp: return .int(try DateTimeValue.timestamp(Int128(local)))
    default: return .int(try zone.absolute(local))
    }
  }
}

extension Datum {
  /// Returns the result of a floating-point operation, rounded to its type. Throws 22003 if it has become infinite or zero
  /// although the operands do not allow that.
  package static func checked(_ value: Double, as type: SQLType, mayBeInfinite: Bool, mayBeZero: Bool = true) throws
    -> Datum
  {
    let value = type == .float4 ? Double(Float(value)) : value
    guard mayBeInfinite || !value.isInfinite else {
      throw SQLError(.numericValueOutOfRange, "value out of range: overflow")
    }
    guard mayBeZero || value != 0 else { throw SQLError(.numericValueOutOfRange, "value out of range: underflow") }
    return .float(value)
  }
}
