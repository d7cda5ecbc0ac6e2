import FSSQLTypes

/// The functions and operators that apply a `jsonpath` to a document.
enum JSONPathFunctions {
  static func add(to table: inout FunctionTable) {
    table.add("@?", [.jsonb, .jsonpath], .bool) { try Query(operator: $0).exists() }
    table.add("@@", [.jsonb, .jsonpath], .bool) { try Query(operator: $0).matches() }
    for usesZone in [false, true] {
      func add(_ name: String, _ result: SQLType, _ body: Function.Body) {
        table.add(
          "jsonb_path_\(name)\(usesZone ? "_tz" : "")", [.jsonb, .jsonpath, .jsonb, .bool], result,
          usesZone ? .stable : [], optional: 2, body: body)
      }
      @Sendable func query(_ call: Call) throws -> Query {
        try Query(
          call, variables: call.optional(2)?.jsonb ?? .emptyObject, isSilent: call.optional(3)?.isTrue ?? false,
          usesZone: usesZone)
      }
      add("exists", .bool, .scalar { try query($0).exists() })
      add("match", .bool, .scalar { try query($0).matches() })
      add("query_array", .jsonb, .scalar { try query($0).array() })
      add("query_first", .jsonb, .scalar { try query($0).results(countMax: 1).first.map(Datum.jsonb) ?? .null })
      let rows = Function.Body.rows(fields: []) { call in
        var results = try query(call).results().makeIterator()
        return { results.next().map { [.jsonb($0)] } }
      }
      add("query", .jsonb, rows)
    }
  }
}

private struct Query {
  private let path: PreparedPath
  private let document: JSONB
  private let variables: JSONPathVariables
  private let usesZone: Bool
  private let context: any FunctionContext
  private let isSilent: Bool

  init(_ call: Call, variables: JSONB?, isSilent: Bool, usesZone: Bool) throws {
    guard (variables?.kind ?? .object) == .object else {
      throw SQLError.invalidParameter("\"vars\" argument is not an object")
    }
    path = try call.context.path(call[1].bytes)
    document = call[0].jsonb
    self.variables = variables.map { .members(of: $0) } ?? .null
    self.usesZone = usesZone
    context = call.context
    self.isSilent = isSilent
  }

  init(operator call: Call) throws { try self.init(call, variables: nil, isSilent: true, usesZone: false) }

  private func evaluator() -> JSONPathEvaluator {
    path.evaluator(of: JSONBSlice(document), variables, usesZone: usesZone, context)
  }

  private func report(_ failure: JSONPathFailure) throws { if !isSilent { throw failure.error } }

  /// Evaluates the whole path. A silent failure leaves the results that have preceded it.
  private func forEachResult(_ visit: (JSONBView) throws -> Void) throws {
    do {
      let walked: Void? = try document.withView {
        try path.walk($0.part, variables, context) { try $0.forEachResult(visit) }
      }
      if walked == nil { try evaluator().forEachResult { try $0.withView(visit) } }
    } catch let failure as JSONPathFailure { try report(failure) }
  }

  /// Keeps the first results.
  func results(countMax: Int = .max) throws -> [JSONB] {
    var results: [JSONB] = []
    var bytes = 0
    try forEachResult { result in
      guard results.count < countMax else { return }
      bytes += 48 + result.bytes.count
      try SQLLimits.checkMemory(bytes)
      results.append(JSONB(result))
    }
    return results
  }

  func array() throws -> Datum {
    let array = try JSONB.build { builder in
      let container = builder.begin(.array)
      try forEachResult { result in
        builder.append(result)
        try builder.checkSize()
      }
      try builder.end(container)
    }
    return .jsonb(array)
  }

  func exists() throws -> Datum {
    do {
      let walked = try document.withView { try path.walk($0.part, variables, context) { try $0.hasResult() } }
      return .bool(try walked ?? evaluator().hasResult())
    } catch let failure as JSONPathFailure { try report(failure) }
    return .null
  }

  func matches() throws -> Datum {
    let results = try results(countMax: 2)
    let single = results.count == 1 ? results.first : nil
    if let value = single?.bool { return .bool(value) }
    if single?.kind != .null { try report(JSONPathFailure(.singletonRequired, "single boolean result is expected")) }
    return .null
  }
}
