import FSSQLTypes

/// The functions and operators of the types of `SpecialScalars`.
enum SpecialScalarFunctions {
  /// Each type with the start of the names of its support functions.
  private static let ordered: [(type: SQLType, prefix: String)] = [
    (.inet, "network_"), (.macaddr, "macaddr_"), (.macaddr8, "macaddr8_"), (.timetz, "timetz_"), (.bit, "bit"),
    (.varbit, "varbit"), (.money, "cash_"), (.lsn, "pg_lsn_"), (.tid, "tid"), (.xid8, "xid8_"),
  ]

  /// Whether a signature is a candidate only for an argument of one of the types. This holds for the names that common types share,
  /// so that resolving their calls costs no more, and a stored view with an untyped literal keeps its meaning.
  static func isHidden(_ name: String, _ parameters: [SQLType]) -> Bool {
    guard parameters.contains(where: { $0.revealsHiddenSignatures }) else { return false }
    return name == "trunc" || name == "age" || name.utf8.allSatisfy(\.isPunctuation) && !unhidden.contains(name)
  }

  private static let unhidden: [String] = ["<<=", ">>=", "@?", "@@", "#=", "%%", "%#", "<~>", "<%>", "<@>"]

  static func add(to table: inout FunctionTable) {
    for (type, prefix) in ordered {
      for comparison in Comparison.allCases {
        table.add(comparison.rawValue, [type, type], .bool) { .bool(comparison.holds(for: $0[0].compare($0[1]))) }
      }
      let order = type == .tid ? "bttidcmp" : type == .xid8 ? "xid8cmp" : prefix + "cmp"
      table.add(order, [type, type], .int4) { .integer($0[0].compare($0[1]).signum()) }
      guard type.category != .bitString, type != .macaddr, type != .macaddr8 else { continue }
      table.addReduction("min", type) { min($0, $1) }
      table.addReduction("max", type) { max($0, $1) }
      table.add(type == .money ? "cashsmaller" : prefix + "smaller", [type, type], type) { min($0[0], $0[1]) }
      table.add(type == .money ? "cashlarger" : prefix + "larger", [type, type], type) { max($0[0], $0[1]) }
    }
    for type in ordered.map({ $0.type }) + [SQLType.cidr, .jsonpath, .xid, .cid, .snapshot, .txidSnapshot] {
      let suffix = type.isTransactionType && type.length > 0 ? "send" : "_send"
      table.add(type == .money ? "cash_send" : type.name + suffix, [type], .bytea) { call in
        var bytes: [UInt8] = []
        try BinaryFormat.append(call[0], as: type, to: &bytes)
        return .bytes(bytes)
      }
    }
    addLogSequenceNumbers(to: &table)
    addZonedTimes(to: &table)
    table.addNew(TransactionTypeFunctions.add)
    NetworkFunctions.add(to: &table)
    BitStringFunctions.add(to: &table)
    MoneyFunctions.add(to: &table)
    JSONPathFunctions.add(to: &table)
    HStoreFunctions.addOperators(to: &table)
    LtreeFunctions.addOperators(to: &table)
    EmbeddingFunctions.addOperators(to: &table)
    PlaneFunctions.add(to: &table)
    CubeFunctions.addOperators(to: &table)
  }

  private static func addLogSequenceNumbers(to table: inout FunctionTable) {
    @Sendable func number(_ value: Datum) -> Numeric { Numeric(LogSequenceNumber(value).position) }
    @Sendable func position(_ number: Numeric) throws -> Datum {
      guard number.isFinite else { throw SQLError.unsupported("a pg_lsn that is not finite") }
      guard let position = UInt64(String(utf8: number.rounded(to: 0).text)) else {
        throw SQLError.invalidParameter("pg_lsn out of range")
      }
      return LogSequenceNumber(position: position).datum
    }
    table.add("pg_lsn", [.numeric], .lsn) { try position($0[0].numeric) }
    table.add("+", [.lsn, .numeric], .lsn) { try position(number($0[0]) + $0[1].numeric) }
    table.add("+", [.numeric, .lsn], .lsn) { try position(number($0[1]) + $0[0].numeric) }
    table.add("-", [.lsn, .numeric], .lsn) { try position(number($0[0]) - $0[1].numeric) }
    table.add("- pg_wal_lsn_diff", [.lsn, .lsn], .numeric) { .numeric(number($0[0]) - number($0[1])) }
  }

  private static func addZonedTimes(to table: inout FunctionTable) {
    @Sendable func shift(_ time: Datum, by interval: Datum, sign: Int64) throws -> Datum {
      ZonedTime(time).adding(microseconds: try interval.interval.timeOfDay() * sign).datum
    }
    @Sendable func combine(_ date: Datum, _ time: Datum) throws -> Datum {
      .int(try DateTimeValue.timestamp(days: date.int, time: ZonedTime(time).universalTime))
    }
    table.add("+", [.timetz, .interval], .timetz) { try shift($0[0], by: $0[1], sign: 1) }
    table.add("+", [.interval, .timetz], .timetz) { try shift($0[1], by: $0[0], sign: 1) }
    table.add("-", [.timetz, .interval], .timetz) { try shift($0[0], by: $0[1], sign: -1) }
    table.add("+ timestamptz", [.date, .timetz], .timestamptz) { try combine($0[0], $0[1]) }
    table.add("+", [.timetz, .date], .timestamptz) { try combine($0[1], $0[0]) }
  }
}

extension SQLType {
  /// See `SpecialScalarFunctions.isHidden`. The operators of `query_int` are members of its extension, and need not be hidden.
  package var revealsHiddenSignatures: Bool { isSpecialScalar ? self != .integerQuery : isOfLtree }
}
