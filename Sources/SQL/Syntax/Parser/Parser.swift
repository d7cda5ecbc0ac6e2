import FSCPgQuery
import FSEncoding
import FSSQLTypes
import Glibc

/// Parses SQL with libpg_query, which is PostgreSQL's own grammar, and converts its tree to `Syntax`.
///
/// The tree is read as protobuf-c's structs, because the library's headers do not declare PostgreSQL's own nodes.
package enum Parser {
  typealias Node = UnsafeMutablePointer<PgQuery__Node>
  typealias NodeList = UnsafeMutablePointer<Node?>?

  /// The work to count before a text of this length is parsed, which cannot be interrupted (`WorkCounter`).
  package static func work(bytes: Int) -> Int { 8 * bytes }

  /// Returns the statements in valid UTF-8 text. Throws 42601, or 54000 or 54001
  /// if the text is too large or too deeply nested.
  package static func parse(_ text: [UInt8]) throws -> [Syntax.Statement] {
    try parseWithSources(text).map(\.statement)
  }

  /// Also returns each statement's part of the text.
  package static func parseWithSources(_ text: [UInt8]) throws -> [(
    statement: Syntax.Statement, source: ArraySlice<UInt8>
  )] {
    let tree = try tree(of: text)
    defer { withExtendedLifetime(tree) {} }
    return try tree.statements.map { raw in
      let source = text.dropFirst(Int(raw.stmt_location)).prefix(raw.stmt_len == 0 ? text.count : Int(raw.stmt_len))
      if source.count > String.unmeasuredBytesMax { try checkMarks(in: source, of: raw.stmt) }
      do {
        if let command = try PolicyParser.command(raw.stmt.pointee, source: source) {
          return (.definition(.policy(command)), source)
        }
        if raw.stmt.pointee.node_case == PG_QUERY__NODE__NODE_CREATE_FUNCTION_STMT {
          let create = raw.stmt.pointee.create_function_stmt.pointee
          return (.definition(.routine(try createRoutine(create, source: source))), source)
        }
        guard let definition = try ViewParser.definition(raw.stmt, source: source) else {
          return (try statement(raw.stmt), source)
        }
        return (.definition(definition), source)
      } catch let error as SQLError where error.state == .featureNotSupported {
        return (.unsupported(error), source)
      }
    }
  }

  /// Checks the limits of size and depth, and parses.
  private static func tree(of text: [UInt8]) throws -> ParseTree {
    let estimate = text.count < SQLLimits.depthMax ? nil : NestingEstimate(text)
    let longStrings = LongStrings(text, constants: estimate?.longStrings ?? [])
    guard text.count - longStrings.byteCount <= SQLLimits.queryBytesMax else {
      throw SQLError(
        .programLimitExceeded, "the query is longer than \(SQLLimits.queryBytesMax) bytes",
        detail: "String constants of at least \(LongStrings.bytesMin) bytes do not count.",
        hint: "Use COPY or parameters for large amounts of data.")
    }
    guard estimate?.depth ?? 0 <= SQLLimits.depthMax else { throw SQLError.tooComplex }
    guard estimate?.isSlowToScan != true else { throw SQLError(.statementTooComplex, NestingEstimate.slowScanMessage) }
    try StackGuard.check()
    return try ParseTree.parse(text, longStrings)
  }

  /// The constants of a query are bytes. Those of other statements become strings, which `withBoundedMarks` must not change.
  private static func checkMarks(in source: ArraySlice<UInt8>, of statement: Node) throws {
    switch statement.pointee.node_case {
    case PG_QUERY__NODE__NODE_SELECT_STMT, PG_QUERY__NODE__NODE_INSERT_STMT, PG_QUERY__NODE__NODE_UPDATE_STMT,
      PG_QUERY__NODE__NODE_DELETE_STMT, PG_QUERY__NODE__NODE_MERGE_STMT, PG_QUERY__NODE__NODE_EXECUTE_STMT,
      PG_QUERY__NODE__NODE_CALL_STMT:
      return
    default:
      var marks = CombiningMarks()
      source.withUnsafeBytes { marks.measure($0) }
      if marks.sortSteps > CombiningMarks.stepsMax { throw SQLError.tooManyMarks }
    }
  }

  /// Parses one expression, such as a default that is stored in the catalog.
  package static func expression(text: String) throws -> Syntax.Expression {
    guard case .query(let query)? = try parse(Array("SELECT \(text)".utf8)).first,
      case .select(let select) = query.body,
      select.targets.count == 1
    else { throw SQLError(.syntaxError, "invalid expression \"\(text)\"") }
    return select.targets[0].expression
  }

  /// Parses the query of a view.
  package static func query(text: String) throws -> Syntax.Query {
    let statements = try parse(Array(text.utf8))
    if case .unsupported(let error)? = statements.first { throw error }
    guard statements.count == 1, case .query(let query) = statements[0] else {
      throw SQLError.unsupported("a view that is not a query")
    }
    return query
  }

  // MARK: - Parts of nodes

  static func nodes(_ count: Int, _ items: NodeList) -> [Node] { Array(view(count, items)) }

  /// Like `nodes`, without a copy. An absent item is a node without contents, and never a null pointer.
  static func view(_ count: Int, _ items: NodeList) -> UnsafeBufferPointer<Node> {
    UnsafeBufferPointer(start: UnsafeRawPointer(items)?.assumingMemoryBound(to: Node.self), count: count)
  }

  /// Returns the items of a list node, or the node itself.
  static func items(_ node: Node?) -> [Node] {
    guard let node, node.pointee.node_case != PG_QUERY__NODE__NODE__NOT_SET else { return [] }
    return node.pointee.node_case == PG_QUERY__NODE__NODE_LIST
      ? nodes(node.pointee.list.pointee.n_items, node.pointee.list.pointee.items) : [node]
  }

  /// Returns nil for an absent or empty string.
  static func string(_ text: UnsafeMutablePointer<CChar>?) -> String? {
    text.flatMap { $0.pointee == 0 ? nil : String(cString: $0).withBoundedMarks }
  }

  static func bytes(_ text: UnsafeMutablePointer<CChar>?) -> [UInt8] {
    text.map { Array(UnsafeRawBufferPointer(start: $0, count: strlen($0))) } ?? []
  }

  /// Returns a number that is not a small integer, in decimal digits. Throws 22003.
  static func number(_ number: PgQuery__Float) throws -> String {
    let text = bytes(number.fval)
    return String(utf8: try NumberSpelling.decimal(text) ?? text)
  }

  /// Returns the text of a node that holds a word, a number or a type's name.
  static func word(_ node: Node) throws -> String {
    switch node.pointee.node_case {
    case PG_QUERY__NODE__NODE_STRING: return string(node.pointee.string.pointee.sval) ?? ""
    case PG_QUERY__NODE__NODE_INTEGER: return String(node.pointee.integer.pointee.ival)
    case PG_QUERY__NODE__NODE_FLOAT: return try number(node.pointee.float_.pointee)
    case PG_QUERY__NODE__NODE_BOOLEAN: return node.pointee.boolean.pointee.boolval != 0 ? "true" : "false"
    case PG_QUERY__NODE__NODE_A_STAR: return "*"
    case PG_QUERY__NODE__NODE_TYPE_NAME:
      let type = try typeName(node.pointee.type_name)
      guard !type.isArray else {
        throw unsupported("an array type in an option", node.pointee.type_name.pointee.location)
      }
      return type.name.name
    case PG_QUERY__NODE__NODE_TYPE_CAST: return try word(node.pointee.type_cast.pointee.arg)
    default:
      switch try expression(node).kind {
      case .string(let text): return String(utf8: text)
      case .number(let text): return text
      default: throw SQLError(.syntaxError, "a constant or an identifier is required here")
      }
    }
  }

  static func words(_ count: Int, _ items: NodeList) throws -> [String] { try view(count, items).map(word) }

  package static func name(_ parts: [String], at location: Int32 = -1) throws -> Syntax.Name {
    guard let last = parts.last, parts.count <= 3 else {
      throw SQLError(
        .syntaxError, "improper qualified name (too many dotted names): \(parts.joined(separator: "."))",
        at: Int(location))
    }
    var name = Syntax.Name(
      catalog: parts.count == 3 ? parts[0] : nil, schema: parts.dropLast().last, name: last, location: Int(location))
    name.isWritten = true
    return name
  }

  static func name(_ relation: UnsafeMutablePointer<PgQuery__RangeVar>) throws -> Syntax.Name {
    let relation = relation.pointee
    var name = Syntax.Name(
      catalog: string(relation.catalogname), schema: string(relation.schemaname), name: string(relation.relname) ?? "",
      location: Int(relation.location))
    name.isOnly = relation.inh == 0
    name.isWritten = true
    return string(relation.relpersistence) == "t" ? try name.inTemporarySchema() : name
  }

  static func names(_ count: Int, _ items: NodeList) throws -> [Syntax.Name] {
    try nodes(count, items).map { try name($0.pointee.range_var) }
  }

  static func alias(_ alias: UnsafeMutablePointer<PgQuery__Alias>?) throws -> Syntax.Alias? {
    try alias.map {
      Syntax.Alias(
        name: string($0.pointee.aliasname) ?? "", columns: try words($0.pointee.n_colnames, $0.pointee.colnames))
    }
  }

  static func typeName(_ type: UnsafeMutablePointer<PgQuery__TypeName>) throws -> Syntax.TypeName {
    let type = type.pointee
    guard type.setof == 0, type.pct_type == 0 else { throw unsupported("SETOF or %TYPE", type.location) }
    let modifiers = try nodes(type.n_typmods, type.typmods).map { (node: Node) -> String in
      switch try expression(node).kind {
      case .string(let text): return String(utf8: text)
      case .number(let text): return text
      case .column(let parts) where parts.count == 1: return parts[0]
      default:
        throw SQLError(.syntaxError, "type modifiers must be simple constants or identifiers", at: Int(type.location))
      }
    }
    var result = Syntax.TypeName(
      name: try name(words(type.n_names, type.names), at: type.location),
      modifiers: modifiers.compactMap { Int32($0).map(Int.init) }, isArray: type.n_array_bounds > 0)
    result.invalidModifier = modifiers.first { Int32($0) == nil }
    return result
  }

  static func options(_ count: Int, _ list: NodeList) throws -> [Syntax.Option] {
    try nodes(count, list).map(\.pointee.def_elem.pointee).map {
      Syntax.Option(name: string($0.defname) ?? "", values: try items($0.arg).map(word), location: Int($0.location))
    }
  }

  static func unsupported(_ feature: String, _ location: Int32 = -1) -> SQLError {
    .unsupported(feature, at: Int(location))
  }

  /// Returns the error for a kind of node that is not converted, named by its keywords.
  static func unsupported(_ node: Node) -> SQLError { unsupported(FeatureNames.name(of: node)) }
}
