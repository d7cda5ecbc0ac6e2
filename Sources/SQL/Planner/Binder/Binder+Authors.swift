import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes

// A stored definition is code, because it chooses functions and their arguments. The binder records who has written it, and the
// session's `CodeGate` decides whether it may run (Docs/Internals/Authority.md).

extension Binder {
  /// Volatile functions, and those with the trait `runsStatements`, that neither use nor reveal the current role's rights.
  private static let harmlessFunctions = [
    "clock_timestamp", "timeofday", "random", "gen_random_uuid", "uuid_generate_v4", "uuidv4", "uuidv7", "txid_current",
    "pg_current_xact_id", "txid_current_if_assigned", "pg_current_xact_id_if_assigned", "current_query",
    "random_normal",
    "gen_random_bytes", "gen_salt", "uuid_generate_v1", "uuid_generate_v1mc",
  ]

  /// Runs `body`, which binds a definition of these authors. The authors of the enclosing definitions count too, because they have
  /// chosen this one. The administrator can become every role, so it matters only to the system authority, which trusts no author.
  func writtenBy<Result>(_ added: [CodeAuthor], _ body: () throws -> Result) rethrows -> Result {
    let count = authors.count
    for author in added where (author != .administrator || context.testsCode) && !authors.contains(author) {
      authors.append(author)
    }
    defer { authors.removeLast(authors.count - count) }
    return try body()
  }

  /// A partition has copies of the definitions of the tables above it.
  func authors(of table: TableDescriptor) -> [CodeAuthor] {
    let ancestors = table.partitionOf == nil ? [] : resolver.catalog.stored.ancestors(of: table)
    return ([table] + ancestors).map { .role($0.owner) }
  }

  /// Returns a built-in function for a call in the text that is being bound. If the call has to pass the gate, it does so each time.
  func guarded(_ function: Function) -> Function {
    guard !authors.isEmpty, context.testsCode, Self.usesRights(function) else { return function }
    return function.checking { [authors, invoker = context.routineInvoker, name = function.name] call in
      let use: CodeUse = name == "nextval" ? .sequence(OID(call[0].int)) : .builtIn(name: "function \(name)")
      try invoker.check(use, chosenBy: authors, call.context)
    }
  }

  private static func usesRights(_ function: Function) -> Bool {
    guard !harmlessFunctions.contains(function.name) else { return false }
    // The functions of `FunctionTable.standard` cannot reach the session.
    return !function.traits.isDisjoint(with: [.volatile, .runsStatements, .checksDomains])
      || function.returnsSet && function.traits.contains(.stable) && FunctionTable.standard.named(function.name).isEmpty
  }

  /// Returns a trigger's condition. If it converts a value to a domain, whose constraints then get that value, it passes the gate first.
  func guarded(condition: Expression) -> Expression {
    guard !authors.isEmpty, context.testsCode, condition.contains(where: { $0.operation == .domainCheck }) else {
      return condition
    }
    let body = Function.Body.scalar { [authors, invoker = context.routineInvoker] call in
      try invoker.check(.builtIn(name: "a conversion to a domain"), chosenBy: authors, call.context)
      return .bool(true)
    }
    let test = Expression(.call(Function("check_authors", [], .bool, .volatile, body)), type: .bool)
    return Expression(.conditional, [test, condition, Expression(.null, type: .bool)], type: .bool)
  }

  /// Notes that the text that is being bound reads something with the rights of the current role.
  func noteReadAsCurrentRole() {
    if !authors.isEmpty, context.testsCode {
      readAuthors += authors.filter { $0 != .administrator && !readAuthors.contains($0) }
    }
  }

  /// Throws 42501. The result depends on the role and on memberships, so the plan is not kept.
  func checkReadsAsCurrentRole() throws {
    guard !readAuthors.isEmpty else { return }
    hasTransientValues = true
    try context.routineInvoker.check(.read, chosenBy: readAuthors, context)
  }
}
