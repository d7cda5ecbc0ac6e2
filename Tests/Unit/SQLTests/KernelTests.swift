// A kernel either declines a batch, or gives exactly what the function gives for each row.

import FSSQLFunctions
import FSSQLTypes
import FSVectors
import Testing

@testable import TestSQL

/// The context of functions that depend only on their arguments.
private final class PlainContext: FunctionContext {
  let patternVersion = PatternVersion.automaton
  func withPatternVersion(_ version: PatternVersion, _ body: () throws -> Void) rethrows { try body() }
  let timeZone: SQLTimeZone
  let parsedArguments = ParsedArguments()
  let dateTimeStyle = DateTimeStyle.standard
  let extraFloatDigits = 1
  let letters = Letters.unicode
  let transactionTime: Int64 = 0
  let statementTime: Int64 = 0
  let clockTime: Int64 = 0
  let memory = MemoryAccount(StatementBudget(bytes: 1 << 20).memory)
  var regularExpressions: RegularExpressionCache { preconditionFailure("no kernel uses a regular expression") }

  init() throws { timeZone = try SQLTimeZone.named("XST-5:30XDT,M3.2.0/0,M11.1.0/0") }

  func oid(named name: String, as type: SQLType) -> OID { 0 }
  func name(of oid: OID, as type: SQLType) -> String? { nil }
  func check(_ value: Datum, against domain: UserType) {}
  func awaitLocks() {}
  func beginEffect() {}
  func random() -> UInt64 { 0 }
  func checkInterrupt() {}
  func checkInterruptOccasionally() {}
  func charge(work: Int) {}
  func noteValue(bytes: Int) {}
  func leaveLane() {}
}

@Suite struct KernelTests {
  /// Returns nil if a value has no typed form.
  private func column(_ values: [Datum], of type: SQLType) throws -> ColumnVector? {
    let column = ColumnVector()
    column.begin(try #require(VectorType(type)))
    return values.allSatisfy { $0.append(to: column) } ? column : nil
  }

  /// Compares a kernel with a strict function on short batches, so that a limit in one row seldom hides the others.
  /// `constant` may return the value that an operand has in all rows.
  private func compare(
    _ kernel: ScalarKernel, _ types: [SQLType], _ name: String, rounds: Int = 150,
    constant: (Int, inout RandomValues) -> Datum? = { _, _ in nil }, with function: ([Datum]) throws -> Datum
  ) throws {
    var values = RandomValues(seed: 1)
    let result = ColumnVector()
    var accepted = 0
    for round in 0..<rounds {
      let count = values.number(in: 1...4)
      var operands: [[Datum]] = []
      for (position, type) in types.enumerated() {
        let distinct = values.number(in: 0...2) == 0 ? 1 : count
        let drawn = (0..<distinct).map { _ in values.value(of: type, hasLimits: round % 2 == 0) }
        operands.append(constant(position, &values).map { [$0] } ?? drawn)
      }
      let columns = try zip(operands, types).compactMap { try column($0, of: $1) }
      guard columns.count == types.count else { continue }
      let views = columns.map { $0.count == 1 ? $0.view.repeating(0, count: count) : $0.view }
      let context = try PlainContext()
      guard withExtendedLifetime(columns, { kernel.apply(views, result, context) }) else { continue }
      accepted += 1
      try #require(result.count == count)
      for row in 0..<count {
        let arguments = operands.map { $0[min(row, $0.count - 1)] }
        let expected = arguments.contains { $0.isNull } ? Datum.null : try? function(arguments)
        let actual = Datum(result.view, at: row)
        try #require(expected?.isIdentical(to: actual) == true, "\(name)\(arguments) gave \(actual)")
        try #require(!actual.isNull || result.view.word(at: row) == 0)
      }
    }
    #expect(accepted > rounds / 20, "\(name) of \(types.map(\.name)) declines nearly everything")
  }

  private func call(_ function: Function, _ arguments: [Datum]) throws -> Datum {
    guard case .scalar(let body) = function.body else { preconditionFailure("only scalar functions have kernels") }
    return try body(
      Call(values: arguments, types: function.parameters, resultType: function.result, context: PlainContext()))
  }

  @Test func everyFunctionAgreesWithItsKernel() throws {
    let functions = FunctionTable.standard.functions.values.joined().filter { $0.kernel != nil }
    #expect(functions.count > 40)
    for function in functions {
      let isLike = function.name.hasSuffix("~~") || function.name.hasSuffix("~~*")
      func constant(_ position: Int, _ values: inout RandomValues) -> Datum? {
        if isLike, position == 1 { return .bytes(pattern(&values)) }
        if function.name == "to_char", position == 1 { return .text(values.pick(["YYYY-MM", "Dy DDth HH24 TZ", ""])) }
        guard ["extract", "date_trunc"].contains(function.name), position == 0 else { return nil }
        return .text(values.pick(["year", "quarter", "month", "day", "week", "hour", "epoch", "dow"]))
      }
      let kernel = try #require(function.kernel)
      try compare(kernel, function.parameters, function.name, rounds: isLike ? 1_000 : 150, constant: constant) {
        try call(function, $0)
      }
    }
  }

  private func pattern(_ values: inout RandomValues) -> [UInt8] {
    let parts = ["%", "%", "%", "a", "A", "ab", "b a", "é", "aaaaaaaaa", "_", "\\%", "\\"]
    return (0..<values.number(in: 0...5)).flatMap { _ in Array(values.pick(parts).utf8) }
  }

  @Test(arguments: [SQLType.bool, .int8, .numeric, .float8, .text, .bpchar])
  func comparisonsAgreeWithDatum(type: SQLType) throws {
    for comparison in Comparison.allCases {
      try compare(.forComparison(comparison), [type, type], comparison.rawValue) {
        .bool(comparison.holds(for: $0[0].compare($0[1])))
      }
    }
  }

  @Test(arguments: [SQLType.int2, .int8, .numeric])
  func aCastFromTextAgreesWithItsKernel(target: SQLType) throws {
    let texts = ["0", "-0", "007", "-12", "32768", " 1", "1.50", "-0.0", "1e2", "", "x", "9223372036854775808"]
    let kernel = try #require(ScalarKernel.forCast(from: .text, to: target, modifier: -1))
    try compare(kernel, [.text], target.name, constant: { .text($1.pick(texts)) }) {
      try Cast.convert($0[0], from: .text, to: target, PlainContext())
    }
  }

  @Test(arguments: [
    (SQLType.bool, ["true", "f", "yes", "x"]), (.float8, ["0.1", "-12", "-0", "1e2", "9007199254740993"]),
    (.date, ["2024-02-29", "0001-01-01", "2023-02-29", "2024-2-9"]),
    (.timestamp, ["2024-02-29 23:59:59", "2024-02-29 10:30:00.25", "2024-02-29 10:30:00.1234567", "2024-02-29"]),
    (.timestamptz, ["2024-02-29 23:59:59+01", "2024-02-29 10:30:00.25-03:30", "2024-02-29 10:30:00"]),
  ])
  func aCastOfOtherTextAgreesWithItsKernel(target: SQLType, texts: [String]) throws {
    let kernel = try #require(ScalarKernel.forCast(from: .text, to: target, modifier: -1))
    try compare(kernel, [.text], target.name, constant: { .text($1.pick(texts)) }) {
      try Cast.convert($0[0], from: .text, to: target, PlainContext())
    }
  }

  @Test(arguments: [SQLType.bool, .int2, .int4, .int8, .numeric, .text, .bpchar, .date, .timestamp, .timestamptz])
  func aTypedColumnIsWrittenAsItsDatumsAre(type: SQLType) throws {
    var random = RandomValues(seed: 1)
    let context = try PlainContext()
    var compared = 0
    for round in 0..<200 {
      let isBinary = round % 2 == 0
      let values = (0..<2).map { _ in random.value(of: type, hasLimits: true) }
      guard let column = try column(values, of: type),
        let format = ColumnFormat(column.view, of: type, isBinary: isBinary, context)
      else { continue }
      var actual: [UInt8] = []
      var expected: [UInt8] = []
      withExtendedLifetime(column) { format.appendSized(row: 1, to: &actual) }
      let sent = isBinary || values[1].isNull ? values[1] : .bytes(try TextFormat.format(values[1], as: type, context))
      try BinaryFormat.appendSized(sent, as: isBinary ? type : .text, to: &expected)
      #expect(actual == expected, "\(values[1])")
      compared += 1
    }
    #expect(compared > 20)
  }

  @Test func everyCastAgreesWithItsKernel() throws {
    var casts: [(source: SQLType, target: SQLType, numbers: [Int])] = [
      (.date, .timestamp, []), (.timestamp, .date, []), (.int8, .numeric, []), (.bpchar, .text, []),
      (.text, .bpchar, []), (.timestamptz, .date, []), (.int8, .text, []),
    ]
    for source in [SQLType.int8, .numeric] {
      for target in [SQLType.int2, .int4, .int8, .float8] { casts.append((source, target, [])) }
      for numbers in [[4, 2], [18, 0], [19, 1], [30, 9]] { casts.append((source, .numeric, numbers)) }
    }
    for source in [SQLType.text, .bpchar] {
      for target in [SQLType.varchar, .bpchar] { casts += [(source, target, [3]), (source, target, [50])] }
    }
    for (source, target, numbers) in casts {
      let modifier = try TypeModifier.encode(numbers, for: target)
      let kernel = try #require(ScalarKernel.forCast(from: source, to: target, modifier: modifier))
      try compare(kernel, [source], target.displayName(modifier: modifier)) {
        let converted = try Cast.convert($0[0], from: source, to: target, PlainContext())
        return try TypeModifier.apply(modifier, to: converted, of: target, isExplicit: false)
      }
    }
  }

  @Test(arguments: [SQLType.int8, .numeric, .float8, .text, .bpchar])
  func aListIsSearchedAsByComparingEachElement(type: SQLType) throws {
    var values = RandomValues(seed: 2)
    let result = ColumnVector()
    for round in 0..<200 {
      let list = (0..<values.number(in: 1...9)).map { _ in values.value(of: type, hasLimits: round % 3 == 0) }
      let needles = (0..<6).map { _ in values.value(of: type, hasLimits: round % 3 == 1) } + [list[0]]
      guard let listColumn = try column(list, of: type), let needleColumn = try column(needles, of: type) else {
        continue
      }
      defer { withExtendedLifetime((listColumn, needleColumn)) {} }
      let isNegated = round % 2 == 0
      try #require(
        MembershipKernel(listColumn.view)?.apply(needleColumn.view, isNegated: isNegated, into: result) == true)
      for (row, needle) in needles.enumerated() {
        let isFound = list.contains(needle)
        let isUnknown = needle.isNull || !isFound && list.contains(.null)
        try #require(Datum(result.view, at: row) == (isUnknown ? Datum.null : .bool(isFound != isNegated)))
      }
    }
  }

  @Test func logicHasThreeValues() throws {
    let truths: [Datum] = [.bool(false), .null, .bool(true)]
    let left = try #require(try column((0..<9).map { truths[$0 / 3] }, of: .bool))
    let right = try #require(try column((0..<9).map { truths[$0 % 3] }, of: .bool))
    defer { withExtendedLifetime((left, right)) {} }
    let result = ColumnVector()
    func results() -> [Datum] { (0..<9).map { Datum(result.view, at: $0) } }
    LogicKernels.and(left.view, right.view, into: result)
    #expect(results() == (0..<9).map { (row: Int) in truths[min(row / 3, row % 3)] })
    LogicKernels.or(left.view, right.view, into: result)
    #expect(results() == (0..<9).map { (row: Int) in truths[max(row / 3, row % 3)] })
  }
}

@Suite struct KernelSettingTests {
  private let node = MemoryNode()

  init() {
    node.run(
      """
      create table t (id integer primary key, small smallint, big bigint, price numeric(12, 2), free numeric, ratio float8, name text,
        code char(3), day date, flag boolean);
      insert into t select g, nullif(g % 7, 0) * 5000, case when g = 50 then 9223372036854775807 else g end, g * 1.25,
        (array[1.5, 2.250, 0.00, null, 7])[g % 5 + 1], case when g = 55 then 'NaN' else g / 4.0 end::float8,
        case when g = 58 then repeat('long', 100) else 'név ' || nullif(g % 9, 0) end,
        (array['a', 'a ', 'b', null])[g % 4 + 1], date '2019-12-01' + g * 3, nullif(g % 3, 0) = 1
        from generate_series(1, 60) g
      """)
  }

  @Test(arguments: [
    "free + price, free * free, free - 1, -free, round(free, 1), price::integer, free::numeric(4, 1), free::float8",
    "case when flag then price * (1 - free) when id > 30 then 0 end, case when id % 2 = 0 then name else 'x' end",
    "coalesce(free, price), coalesce(code, 'none'), coalesce(small, big / (small - small), 1)",
    "flag and small > 10000, flag or free > 2 or name like '%3', not flag, flag is not true, name is null",
    "case when id <> 20 then 100 / (id - 20) end, id = 20 or 100 / (id - 20) > 3",
    "code in ('a', 'c'), free not in (1.50, 7), id not in (1, null), code::text || name, name::char(8)",
    "day < timestamp '2020-02-01 12:00', extract(year from day), day + id, substring(name from 2 for 3), ratio * 2 > id",
    "big + 1", "small + small", "100 / (id - 20), small + small", "price::numeric(3, 2)", "name like 'n\\'",
  ])
  func kernelsChangeNeitherResultsNorErrors(expressions: String) {
    // Only the second query has the rows with limits, which kernels decline.
    let queries = ["select \(expressions) from t where id < 50", "select \(expressions) from t"]
    let without = node.run(["set enable_kernels = off; set enable_result_cache = off"] + queries)
    let with = node.run(["set enable_kernels = on; set enable_result_cache = off"] + queries)
    #expect(with == without)
    #expect(without[1].count == 49 || without[1][0].hasPrefix("ERROR 22"))
    #expect(node.engine.reservedBytes == 0)
  }

  /// Only the kernel of LIKE charges work for the length of its pattern, which shows whether it has run.
  @Test func aCompiledPlanFollowsTheSetting() {
    let pattern = String(repeating: "_", count: 200)
    func work(kernels: String) -> Int {
      node.run([
        "set enable_result_cache = off; set enable_kernels = \(kernels)",
        "select g::text like '\(pattern)' from generate_series(1, 100) g",
      ])
      return node.lastStatementWork
    }
    _ = work(kernels: "on")
    #expect(work(kernels: "on") - work(kernels: "off") > 15_000)
  }
}
