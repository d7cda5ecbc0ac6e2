import FSSQLTypes

/// The functions and operators of the extension `ltree` (PostgreSQL's manual, appendix F.23).
package enum LtreeFunctions {
  /// A condition on a path, whose other operand has been prepared.
  private typealias Predicate = (LabelPath) throws -> Bool

  /// An operator with a path on its left. It also takes an array of paths there, and then holds if it does for any of them.
  private struct Test: Sendable {
    let symbol: String
    let commutedSymbol: String
    let operand: SQLType
    /// The functions for a path and for an array, each with its operands in this order and exchanged.
    let names: (path: String, commutedPath: String, array: String, commutedArray: String)
    /// The function that returns the first such element of an array, if there is one.
    let extractor: String?
    let prepare: @Sendable (Datum, Call) throws -> Predicate
  }

  /// Adds operators by their symbols, or the functions that compute them by their names.
  private typealias Definer = (_ symbols: String, _ name: String, [SQLType], SQLType, @escaping Function.Scalar) -> Void

  private static let tests: [Test] = [
    Test(
      symbol: "@>", commutedSymbol: "<@", operand: .ltree,
      names: ("ltree_isparent", "", "_ltree_isparent", "_ltree_r_isparent"), extractor: "_ltree_extract_isparent"
    ) { other, _ in { $0.isAncestor(of: LabelPath(other)) } },
    Test(
      symbol: "<@", commutedSymbol: "@>", operand: .ltree,
      names: ("ltree_risparent", "", "_ltree_risparent", "_ltree_r_risparent"), extractor: "_ltree_extract_risparent"
    ) { other, _ in LabelPath(other).isAncestor },
    Test(
      symbol: "~", commutedSymbol: "~", operand: .lquery,
      names: ("ltq_regex", "ltq_rregex", "_ltq_regex", "_ltq_rregex"), extractor: "_ltq_extract_regex"
    ) { pattern, call in try matching(anyOf: [pattern], call) },
    Test(
      symbol: "?", commutedSymbol: "?", operand: .lqueryArray,
      names: ("lt_q_regex", "lt_q_rregex", "_lt_q_regex", "_lt_q_rregex"), extractor: nil
    ) { patterns, call in try matching(anyOf: patterns.array.listWithoutNulls, call) },
    Test(
      symbol: "@", commutedSymbol: "@", operand: .ltxtquery,
      names: ("ltxtq_exec", "ltxtq_rexec", "_ltxtq_exec", "_ltxtq_rexec"), extractor: "_ltxtq_extract_exec",
      prepare: matching(query:_:)),
  ]

  private static func matching(anyOf patterns: [Datum], _ call: Call) throws -> Predicate {
    call.prepareToMatch()
    return { path in
      let labels = path.labels
      return try patterns.contains { try call.context.pathPattern($0).matches(labels, call.letters, step: call.step) }
    }
  }

  @Sendable private static func matching(query value: Datum, _ call: Call) throws -> Predicate {
    call.prepareToMatch()
    let query = try call.context.labelQuery(value)
    return { path in
      let labels = path.labels
      try call.step()
      call.context.charge(work: query.nodes.count)
      return try query.evaluate { pattern in
        try labels.contains { try pattern.matches($0, call.letters, step: call.step) }
      }
    }
  }

  /// Only a value of one of the extension's types selects these operators, so they need not wait for the extension.
  static func addOperators(to table: inout FunctionTable) {
    defineOperations { symbols, _, parameters, result, body in
      table.add(symbols, parameters, result, body: .scalar(body))
    }
  }

  /// What `CREATE EXTENSION` adds.
  package static let members: FunctionTable = {
    var table = FunctionTable()
    defineOperations { _, name, parameters, result, body in table.add(name, parameters, result, body: .scalar(body)) }
    table.add("ltree_cmp", [.ltree, .ltree], .int4) { .integer($0[0].compare($0[1]).signum()) }
    table.add("nlevel", [.ltree], .int4) { .integer(LabelPath($0[0]).count) }
    table.add("ltree2text", [.ltree], .text) { .bytes(LabelPath($0[0]).text) }
    table.add("text2ltree", [.text], .ltree) { try LabelPath(text: $0[0].bytes).datum }
    table.add("subltree", [.ltree, .int4, .int4], .ltree) {
      try part(of: LabelPath($0[0]), from: Int($0[1].int), to: Int($0[2].int))
    }
    table.add("subpath", [.ltree, .int4, .int4], .ltree, optional: 1, subpath)
    table.add("index", [.ltree, .ltree, .int4], .int4, optional: 1, index)
    table.add("lca", [.ltreeArray], .ltree) { try commonAncestor(of: $0[0].array.listWithoutNulls) }
    table.add("lca", Array(repeating: .ltree, count: 8), .ltree, optional: 6) { try commonAncestor(of: $0.values) }
    for (name, type) in [("ltree_send", SQLType.ltree), ("lquery_send", .lquery), ("ltxtq_send", .ltxtquery)] {
      table.add(name, [type], .bytea) { call in
        var bytes: [UInt8] = []
        try BinaryFormat.append(call[0], as: type, to: &bytes)
        return .bytes(bytes)
      }
    }
    return table
  }()

  private static func defineOperations(_ define: Definer) {
    for (comparison, suffix) in zip(Comparison.allCases, ["eq", "ne", "lt", "le", "gt", "ge"]) {
      define(comparison.rawValue, "ltree_" + suffix, [.ltree, .ltree], .bool) {
        .bool(comparison.holds(for: $0[0].compare($0[1])))
      }
    }
    let concatenations: [(String, [SQLType])] = [
      ("ltree_addltree", [.ltree, .ltree]), ("ltree_addtext", [.ltree, .text]), ("ltree_textadd", [.text, .ltree]),
    ]
    for (name, types) in concatenations {
      define("||", name, types, .ltree) { call in
        let paths = try zip(call.values, types).map { $1 == .text ? try LabelPath(text: $0.bytes) : LabelPath($0) }
        return try LabelPath(labels: paths.flatMap { $0.labels }).datum
      }
    }
    for test in tests { defineOperations(of: test, define) }
  }

  /// Each operator has a twin that starts with `^`, and that no index serves.
  private static func defineOperations(of test: Test, _ define: Definer) {
    @Sendable func firstMatch(in paths: Datum, _ operand: Datum, _ call: Call) throws -> Datum? {
      let elements = try paths.array.listWithoutNulls
      let holds = try test.prepare(operand, call)
      return try elements.first { try holds(LabelPath($0)) }
    }
    let symbols = "\(test.symbol) ^\(test.symbol)"
    let commuted = "\(test.commutedSymbol) ^\(test.commutedSymbol)"
    define(symbols, test.names.path, [.ltree, test.operand], .bool) {
      .bool(try test.prepare($0[1], $0)(LabelPath($0[0])))
    }
    if test.operand != .ltree {
      define(commuted, test.names.commutedPath, [test.operand, .ltree], .bool) {
        .bool(try test.prepare($0[0], $0)(LabelPath($0[1])))
      }
    }
    define(symbols, test.names.array, [.ltreeArray, test.operand], .bool) {
      .bool(try firstMatch(in: $0[0], $0[1], $0) != nil)
    }
    define(commuted, test.names.commutedArray, [test.operand, .ltreeArray], .bool) {
      .bool(try firstMatch(in: $0[1], $0[0], $0) != nil)
    }
    guard let extractor = test.extractor else { return }
    define("?" + test.symbol, extractor, [.ltreeArray, test.operand], .ltree) {
      try firstMatch(in: $0[0], $0[1], $0) ?? .null
    }
  }

  // MARK: - Parts of paths

  /// The positions count from 0, and `end` may be beyond the path. Throws 22023.
  private static func part(of path: LabelPath, from start: Int, to end: Int) throws -> Datum {
    let labels = path.labels
    guard labels.indices.contains(start), start <= end else { throw SQLError.invalidParameter("invalid positions") }
    return try LabelPath(labels: labels[start..<min(end, labels.count)]).datum
  }

  /// A negative offset or length counts from the end. As in PostgreSQL, an offset can go around the path twice.
  @Sendable private static func subpath(_ call: Call) throws -> Datum {
    let path = LabelPath(call[0])
    let count = path.count
    var start = Int(call[1].int)
    for _ in 0..<2 where start < 0 { start += count }
    guard let length = call.optional(2).map({ Int($0.int) }) else { return try part(of: path, from: start, to: count) }
    return try part(
      of: path, from: start, to: length < 0 ? count + length : Int(Int32(truncatingIfNeeded: start + length)))
  }

  @Sendable private static func index(_ call: Call) throws -> Datum {
    let labels = LabelPath(call[0]).labels
    let wanted = LabelPath(call[1]).labels
    let offset = Int(call.optional(2)?.int ?? 0)
    guard !wanted.isEmpty else { return .int(-1) }
    for start in stride(
      from: offset < 0 ? max(0, labels.count + offset) : offset, through: labels.count - wanted.count, by: 1)
    {
      try call.step()
      if labels[start...].starts(with: wanted) { return .integer(start) }
    }
    return .int(-1)
  }

  /// Returns the longest path that is a proper ancestor of all, or null if there is none.
  private static func commonAncestor(of paths: [Datum]) throws -> Datum {
    var common: ArraySlice<LabelPath.Label>?
    for path in paths {
      let labels = LabelPath(path).labels
      guard !labels.isEmpty else { return .null }
      let parent = labels.dropLast()
      common = common.map { known in known.prefix(zip(known, parent).prefix { $0 == $1 }.count) } ?? parent
    }
    return try common.map { try LabelPath(labels: $0).datum } ?? .null
  }
}

extension Call {
  /// A step on long labels takes much longer than the unit of work that it counts, so large operands are matched on a worker thread.
  fileprivate func prepareToMatch() {
    if values.contains(where: { $0.byteCount > 1_024 }) { context.leaveLane() }
  }

  /// Counts one step of a match, and lets the statement be cancelled.
  fileprivate func step() throws {
    context.charge(work: 1)
    try context.checkInterruptOccasionally()
  }
}
