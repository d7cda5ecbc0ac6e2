import FSSQLTypes

/// The functions and operators of the extension `intarray` (PostgreSQL's manual, appendix F.20).
///
/// They read an array of any shape as the list of its elements, and throw 22004 if one is null.
package enum IntarrayFunctions {
  /// The operators that hide the built-in ones for any array, while the extension is in the search path.
  package static let hidingOperators = ["@>", "<@", "&&"]

  /// What `CREATE EXTENSION` adds.
  package static let members: FunctionTable = {
    var table = FunctionTable()
    addSetOperations(to: &table)
    addListOperations(to: &table)
    table.add("@@ boolop", [.int4Array, .integerQuery], .bool) { try satisfies($0[0], query: $0[1], $0.context) }
    table.add("~~ rboolop", [.integerQuery, .int4Array], .bool) { try satisfies($0[1], query: $0[0], $0.context) }
    // PostgreSQL declares this function too, and always fails.
    table.add("querytree", [.integerQuery], .text) { _ in
      throw SQLError.unsupported("querytree of a query_int", hint: "EXPLAIN shows whether an index serves a query.")
    }
    return table
  }()

  private static func addSetOperations(to table: inout FunctionTable) {
    func add(_ names: String, _ result: SQLType, _ body: @escaping @Sendable (Set<Int64>, Set<Int64>) -> Datum) {
      table.add(names, [.int4Array, .int4Array], result) { body(Set(try numbers($0[0])), Set(try numbers($0[1]))) }
    }
    for (symbol, name) in zip(hidingOperators, ["_int_contains", "_int_contained", "_int_overlap"]) {
      guard
        case .scalar(let hidden)? = FunctionTable.standard.named(symbol).first(where: { $0.parameters[0] == .anyArray }
        )?.body
      else { preconditionFailure("the operator exists for any array") }
      table.add("\(symbol) \(name)", [.int4Array, .int4Array], .bool) { call in
        for operand in call.values { _ = try operand.array.elementsWithoutNulls }
        return try hidden(call)
      }
    }
    add("& _int_inter", .int4Array) { list($0.intersection($1).sorted()) }
    add("- intset_subtract", .int4Array) { list($0.subtracting($1).sorted()) }
    table.add("| _int_union", [.int4Array, .int4Array], .int4Array) {
      try checked(Set(numbers($0[0]) + numbers($0[1])).sorted())
    }
    table.add("| intset_union_elem", [.int4Array, .int4], .int4Array) {
      try checked(Set(numbers($0[0]) + [$0[1].int]).sorted())
    }
    for (name, isSame) in [("_int_same", true), ("_int_different", false)] {
      table.add(name, [.int4Array, .int4Array], .bool) {
        .bool(try (numbers($0[0]).sorted() == numbers($0[1]).sorted()) == isSame)
      }
    }
  }

  private static func addListOperations(to table: inout FunctionTable) {
    table.add("intset", [.int4], .int4Array) { list([$0[0].int]) }
    table.add("# icount", [.int4Array], .int4) { .integer($0[0].array.elements.count) }
    table.add("# idx", [.int4Array, .int4], .int4) {
      .integer(try numbers($0[0]).firstIndex(of: $0[1].int).map { $0 + 1 } ?? 0)
    }
    table.add("+ intarray_push_elem", [.int4Array, .int4], .int4Array) { try checked(numbers($0[0]) + [$0[1].int]) }
    table.add("+ intarray_push_array", [.int4Array, .int4Array], .int4Array) {
      try checked(numbers($0[0]) + numbers($0[1]))
    }
    table.add("- intarray_del_elem", [.int4Array, .int4], .int4Array) { call in
      try reshaped(numbers(call[0]).filter { $0 != call[1].int }, like: call[0])
    }
    table.add("uniq", [.int4Array], .int4Array) { call in
      let all = try numbers(call[0])
      return try reshaped(all.indices.filter { $0 == 0 || all[$0] != all[$0 - 1] }.map { all[$0] }, like: call[0])
    }
    table.add("sort sort_asc", [.int4Array], .int4Array) { try reshaped(numbers($0[0]).sorted(), like: $0[0]) }
    table.add("sort_desc", [.int4Array], .int4Array) { try reshaped(numbers($0[0]).sorted(by: >), like: $0[0]) }
    table.add("sort", [.int4Array, .text], .int4Array) { call in
      let ascending = try numbers(call[0]).sorted()
      let direction = call[1].string.asciiLowercased
      guard ascending.count < 2 || direction == "asc" || direction == "desc" else {
        throw SQLError.invalidParameter("second parameter must be \"ASC\" or \"DESC\"")
      }
      return try reshaped(direction == "asc" ? ascending : ascending.reversed(), like: call[0])
    }
    table.add("subarray", [.int4Array, .int4, .int4], .int4Array, optional: 1, subarray)
  }

  /// The start counts from 1. A negative start or length counts from the end, and the length 0 stands for the rest.
  @Sendable private static func subarray(_ call: Call) throws -> Datum {
    let all = try numbers(call[0])
    let position = Int(call[1].int)
    let length = Int(call.optional(2)?.int ?? 0)
    let start = position < 0 ? all.count + position : max(0, position - 1)
    let end = min(all.count, length <= 0 ? all.count + length : start + length)
    return list(max(0, start) < end ? Array(all[max(0, start)..<end]) : [])
  }

  private static func satisfies(_ array: Datum, query value: Datum, _ context: any FunctionContext) throws -> Datum {
    let present = Set(try numbers(array))
    let query = try context.integerQuery(value)
    context.charge(work: query.nodes.count)
    return .bool(query.evaluate { present.contains($0.value) })
  }

  // MARK: - Arrays

  private static func numbers(_ array: Datum) throws -> [Int64] { try array.array.elementsWithoutNulls.map { $0.int } }

  private static func list(_ numbers: [Int64]) -> Datum { .list(numbers.map(Datum.int), of: .int4) }

  /// Like `list`, for a result that is longer than the arguments. Throws 54000.
  private static func checked(_ numbers: [Int64]) throws -> Datum {
    try SQLLimits.checkArrayLength(numbers.count)
    return list(numbers)
  }

  /// Returns an array with the lower bounds of the original. If it has fewer elements, they are all in the first dimension.
  private static func reshaped(_ numbers: [Int64], like original: Datum) throws -> Datum {
    guard !numbers.isEmpty else { return list([]) }
    var dimensions = original.array.dimensions
    if numbers.count != original.array.elements.count {
      for position in dimensions.indices { dimensions[position].count = position == 0 ? numbers.count : 1 }
    }
    return .array(try SQLArray(numbers.map(Datum.int), of: .int4, dimensions: dimensions))
  }
}
