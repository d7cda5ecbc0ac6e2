import FSSQLTypes

/// The constructors, operators, functions and aggregates of ranges and multiranges. Both are `RangeList`s, so they share the bodies.
package enum RangeFunctions {
  private typealias Span = RangeList.Span

  static func add(to table: inout FunctionTable) {
    for types in BuiltInRange.all {
      table.add(
        types.range.name, [types.subtype, types.subtype, .text], types.range, .acceptsNull, optional: 1, makeRange)
      table.add(types.multirange.name, [], types.multirange, [], makeMultirange)
      table.add(types.multirange.name, [types.range], types.multirange, [.variadic, .acceptsNull], makeMultirange)
    }
    for type in [SQLType.anyRange, .anyMultirange] {
      addAccessors(of: type, to: &table)
      addSetOperations(of: type, to: &table)
      for other in [SQLType.anyRange, .anyMultirange] { addPredicates(of: [type, other], to: &table) }
    }
    table.add("multirange", [.anyRange], .anyMultirange) { $0[0] }
    table.add("range_merge", [.anyMultirange], .anyRange) { .ranges(RangeList($0[0].ranges.hull)) }
    table.add("range_merge", [.anyRange, .anyRange], .anyRange) {
      .ranges(RangeList($0[0].ranges.union($0[1].ranges).hull))
    }
    table.addRows("unnest", [.anyMultirange], .anyRange) { (call: Call) -> [[Datum]] in
      call[0].ranges.spans.map { [Datum.ranges(RangeList($0))] }
    }
  }

  // MARK: - Constructors

  /// Returns the implementation of a constructor of a user's range or multirange type.
  package static func constructor(_ parameters: [SQLType], of type: SQLType) -> Function {
    guard type.isMultirange else { return Function("range", parameters, type, .acceptsNull, .scalar(makeRange)) }
    return Function("multirange", parameters, type, [], .scalar(makeMultirange))
  }

  @Sendable private static func makeRange(_ call: Call) throws -> Datum {
    guard call.optional(2)?.isNull != true else {
      throw SQLError(.dataException, "range constructor flags argument must not be null")
    }
    let brackets: [UInt8] = call.optional(2)?.bytes ?? Array("[)".utf8)
    guard brackets.count == 2, "[(".utf8.contains(brackets[0]), "])".utf8.contains(brackets[1]) else {
      throw SQLError(.syntaxError, "invalid range bound flags", hint: "Use [], [), (] or ().")
    }
    let lower = RangeList.Cut(lower: call[0], isInclusive: brackets[0].is("["))
    let upper = RangeList.Cut(upper: call[1], isInclusive: brackets[1].is("]"))
    return .ranges(try RangeList(from: lower, to: upper, as: call.resultType))
  }

  /// The ranges are separate arguments, or one array.
  @Sendable private static func makeMultirange(_ call: Call) throws -> Datum {
    var ranges = call.values
    if case .array(let array)? = ranges.first {
      guard array.inner.isEmpty else {
        throw SQLError(.cardinalityViolation, "multiranges cannot be constructed from multidimensional arrays")
      }
      ranges = array.elements
    } else if ranges.count == 1 {
      return ranges[0]
    }
    guard !ranges.contains(where: { $0.isNull }) else {
      throw SQLError(.nullValueNotAllowed, "multirange values cannot contain null members")
    }
    return .ranges(try RangeList(merging: ranges.flatMap { $0.ranges.spans }))
  }

  // MARK: - Operators and functions

  private static func addAccessors(of type: SQLType, to table: inout FunctionTable) {
    table.add("lower", [type], .anyElement) { $0[0].ranges.cuts.first?.value ?? .null }
    table.add("upper", [type], .anyElement) { $0[0].ranges.cuts.last?.value ?? .null }
    table.add("isempty", [type], .bool) { .bool($0[0].ranges.isEmpty) }
    table.add("lower_inc", [type], .bool) { .bool($0[0].ranges.cuts.first?.side == .below) }
    table.add("lower_inf", [type], .bool) { .bool($0[0].ranges.cuts.first?.side == .belowAll) }
    table.add("upper_inc", [type], .bool) { .bool($0[0].ranges.cuts.last?.side == .above) }
    table.add("upper_inf", [type], .bool) { .bool($0[0].ranges.cuts.last?.side == .aboveAll) }
    table.add("@>", [type, .anyElement], .bool) { .bool($0[0].ranges.contains(element: $0[1])) }
    table.add("<@", [.anyElement, type], .bool) { .bool($0[1].ranges.contains(element: $0[0])) }
    for comparison in Comparison.allCases {
      table.add(comparison.rawValue, [type, type], .bool) { .bool(comparison.holds(for: $0[0].compare($0[1]))) }
    }
  }

  private static func addPredicates(of pair: [SQLType], to table: inout FunctionTable) {
    table.add("@>", pair, .bool) { .bool($0[0].ranges.contains($0[1].ranges)) }
    table.add("<@", pair, .bool) { .bool($0[1].ranges.contains($0[0].ranges)) }
    table.add("&&", pair, .bool) { .bool($0[0].ranges.overlaps($0[1].ranges)) }
    table.add("-|-", pair, .bool) { .bool($0[0].ranges.isAdjacent(to: $0[1].ranges)) }
    func addPosition(_ symbol: String, _ holds: @escaping @Sendable (Span, Span) -> Bool) {
      table.add(symbol, pair, .bool) { (call: Call) -> Datum in
        guard let left = call[0].ranges.hull, let right = call[1].ranges.hull else { return .bool(false) }
        return .bool(holds(left, right))
      }
    }
    addPosition("<<") { $0.upper <= $1.lower }
    addPosition(">>") { $0.lower >= $1.upper }
    addPosition("&<") { $0.upper <= $1.upper }
    addPosition("&>") { $0.lower >= $1.lower }
  }

  private static func addSetOperations(of type: SQLType, to table: inout FunctionTable) {
    @Sendable func checked(_ result: RangeList, _ operation: String) throws -> Datum {
      guard type == .anyMultirange || result.cuts.count <= 2 else {
        throw SQLError(.dataException, "result of range \(operation) would not be contiguous")
      }
      try SQLLimits.checkMemory(Datum.ranges(result).byteCount)
      return .ranges(result)
    }
    // Of two equal bounds, such as 1.0 and 1.00, a union has the second operand's.
    table.add("+", [type, type], type) { try checked($0[1].ranges.union($0[0].ranges), "union") }
    table.add("-", [type, type], type) { try checked($0[0].ranges.subtracting($0[1].ranges), "difference") }
    table.add("*", [type, type], type) { try checked($0[0].ranges.intersection($0[1].ranges), "intersection") }
    table.add("range_agg", [type], .anyMultirange, body: .aggregate { Union() })
    table.add("range_intersect_agg", [type], type, body: .aggregate { Intersection() })
  }

  // MARK: - Aggregates

  private final class Union: Accumulator {
    private var inputs: [RangeList] = []

    func add(_ call: Call) throws {
      try call.memory?.add(call[0].byteCount)
      inputs.append(call[0].ranges)
    }

    func result(_ call: Call) throws -> Datum {
      inputs.isEmpty ? .null : .ranges(try RangeList(merging: inputs.flatMap { $0.spans }))
    }
  }

  private final class Intersection: Accumulator {
    private var common = Datum.null
    private var reservedBytes = 0

    func add(_ call: Call) throws {
      try call.context.checkInterruptOccasionally()
      common = common.isNull ? call[0] : .ranges(common.ranges.intersection(call[0].ranges))
      let growth = max(0, common.byteCount - reservedBytes)
      try call.memory?.add(growth)
      reservedBytes += growth
    }

    func result(_ call: Call) throws -> Datum { common }
  }
}
