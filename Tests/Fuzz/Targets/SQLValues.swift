import FSSQLTypes

extension FuzzTarget {
  /// A line with the name of a type, and then a value, which is parsed both as text and as binary. It needs no session, and so
  /// tries far more inputs than `sqlText` does. A short exponent can stand for many digits.
  static let sqlValue = FuzzTarget(
    "sql-value", inputBytesMax: 256, memory: MemoryBound(base: 64 << 20, perInputByte: 0)
  ) {
    do { return try ValueSamples.all.flatMap { try ValueSamples.seeds(of: $0.type, from: $0.text) } } catch {
      fatalError("a sample is invalid: \(error)")
    }
  } run: { input in
    var input = input
    guard let type = ValueSamples.types[text(input.line())] else { return }
    let bytes = input.rest()
    if let value = try? TextFormat.parse(bytes.validatedText(), as: type, FixedContext()) {
      checkForms(of: value, type)
    }
    if let value = try? BinaryFormat.parse(bytes, as: type) { checkForms(of: value, type) }
  }

  /// A value that was accepted must be readable from a row and from a dump.
  private static func checkForms(of value: Datum, _ type: SQLType) {
    let context = FixedContext()
    do {
      var stored: [UInt8] = []
      try StoredFormat.append(value, as: type, to: &stored)
      let loaded = try StoredFormat.parse(stored, as: type)
      require(loaded == value && KeyCodec.encode(loaded) == KeyCodec.encode(value), "a value survives being stored")
      let printed = try TextFormat.format(value, as: type, context)
      let restored = try TextFormat.parse(printed.validatedText(), as: type, context)
      let reprinted = try TextFormat.format(restored, as: type, context)
      require(reprinted == printed, "\(text(printed)) survives a round trip")
    } catch {
      // As in PostgreSQL, a zone such as `abc20` gives a `timetz` an offset that input rejects. `RowCodec` does not store it.
      let isOffsetTooLarge = (type.element ?? type) == .timetz && SQLError(error).state == .invalidTimeZoneDisplacement
      require(isOffsetTooLarge, "the forms of a value are valid input, but: \(error)")
    }
  }
}

private enum ValueSamples {
  static let all: [(type: SQLType, text: String)] = scalars + BuiltInRange.all.flatMap(ranges)
  /// The types of the samples and their array types, by name.
  static let types = Dictionary(uniqueKeysWithValues: all.flatMap { [$0.type, $0.type.array!] }.map { ($0.name, $0) })

  private static let scalars: [(type: SQLType, text: String)] = [
    (.inet, "::ffff:1.2.3.4/120"), (.cidr, "10.1/16"), (.macaddr, "8-0-2b-1-2-3"), (.macaddr8, "0800.2b01.0203"),
    (.timetz, "4:05:06.7 pm +05:30"), (.bit, "x1F"), (.varbit, "b101"), (.money, "($1,000.255)"), (.lsn, "16/B374D848"),
    (.tid, "(4294967295,7)"), (.xid, "0x1F"), (.cid, "-1"), (.xid8, "18446744073709551615"), (.snapshot, "12:20:13,15"),
    (.txidSnapshot, "12:12:"),
    (.hstore, #"a=>1, "b\"" => NULL"#), (.tsvector, "a:1A,3 'b c':2"), (.tsquery, "a:*B <2> !(b | c) & d"),
    (.ltree, "Top.é_1.a-b"), (.lquery, "a.*{1,}.!b%@*|c{,2}"), (.ltxtquery, "a* & !(b@ | c%)"),
    (.point, "( 1.5,-inf)"), (.polygon, "((0,0), (1e300,NaN),2,3)"), (.cube, "[(1,-0,nan), (2,.5e1,Infinity)]"),
    (.integerQuery, "1 & !(-2 | 03)"),
    (.vector, "[1.5, -0,0x1p-149,3e38]"), (.halfvec, "[0.1,-65519,6e-8]"), (.sparsevec, "{3:1e-3, 1:-2,9:0}/4"),
    (
      .jsonpath,
      #"strict $.**{1}[0 to last] ? (-@.a.size() % 2.5 < $x || !(@ like_regex "\u0061" flag "i") && exists(@.*))"#
    ),
  ]

  private static func ranges(_ types: BuiltInRange) -> [(type: SQLType, text: String)] {
    let (low, high) = types.subtype.isNumber ? ("-1", "70") : ("1999-12-31", "\"2024-02-29 10:00+01\"")
    return [(types.range, "(\(low),\(high)]"), (types.multirange, "{(,\(low)], empty, [\(high),)}")]
  }

  /// Returns the text and the binary form of a value, and of an array with it.
  static func seeds(of type: SQLType, from sample: String) throws -> [[UInt8]] {
    let value = try TextFormat.parse(utf8(sample), as: type, FixedContext())
    let array = Datum.array(SQLArray([value, .null], of: type))
    let arrayText = try TextFormat.format(array, as: type.array!, FixedContext())
    return try seeds(value, type, text: utf8(sample)) + seeds(array, type.array!, text: arrayText)
  }

  private static func seeds(_ value: Datum, _ type: SQLType, text: [UInt8]) throws -> [[UInt8]] {
    let line = utf8(type.name + "\n")
    var binary = line
    try BinaryFormat.append(value, as: type, to: &binary)
    return [line + text, binary]
  }
}

/// The settings of a new session, without a catalog.
private final class FixedContext: TypeContext {
  let timeZone = SQLTimeZone.utc
  let dateTimeStyle = DateTimeStyle.standard
  let extraFloatDigits = 1
  let transactionTime: Int64 = 0

  func oid(named name: String, as type: SQLType) throws -> OID { throw SQLError.unsupported("the name of an object") }
  func name(of oid: OID, as type: SQLType) -> String? { nil }
  func charge(work: Int) {}
  func noteValue(bytes: Int) {}
  func leaveLane() {}
}
