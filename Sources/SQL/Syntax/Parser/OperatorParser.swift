import FSCPgQuery
import FSSQLTypes

/// Converts the statements about operators and casts.
enum OperatorParser {
  /// Returns nil for any other statement.
  static func definition(_ pointer: Parser.Node) throws -> Syntax.OperatorDefinition? {
    let node = pointer.pointee
    switch node.node_case {
    case PG_QUERY__NODE__NODE_DEFINE_STMT where node.define_stmt.pointee.kind == PG_QUERY__OBJECT_TYPE__OBJECT_OPERATOR:
      return try createOperator(node.define_stmt.pointee)
    case PG_QUERY__NODE__NODE_CREATE_CAST_STMT: return try createCast(node.create_cast_stmt.pointee)
    case PG_QUERY__NODE__NODE_ALTER_OPERATOR_STMT:
      let alter = node.alter_operator_stmt.pointee
      var options = DefinitionOptions(alter.n_options, alter.options)
      let list = try estimators(in: &options)
      if let other = options.remaining.first {
        guard !["commutator", "negator", "hashes", "merges"].contains(other) else {
          throw SQLError.unsupported("changing the attribute \(other.uppercased()) of an operator")
        }
        throw SQLError(.syntaxError, "operator attribute \"\(other)\" cannot be changed")
      }
      return .setEstimators(try name(alter.opername.pointee), list)
    case PG_QUERY__NODE__NODE_ALTER_OBJECT_SCHEMA_STMT:
      let alter = node.alter_object_schema_stmt.pointee
      return try name(alter.object_type, alter.object).map {
        .alter($0, .setSchema(Parser.string(alter.newschema) ?? ""))
      }
    case PG_QUERY__NODE__NODE_ALTER_OWNER_STMT:
      let alter = node.alter_owner_stmt.pointee
      return try name(alter.object_type, alter.object).map { .alter($0, .setOwner(Parser.role(alter.newowner))) }
    case PG_QUERY__NODE__NODE_COMMENT_STMT:
      let comment = node.comment_stmt.pointee
      return try name(comment.objtype, comment.object).map { .alter($0, .comment(Parser.string(comment.comment))) }
    case PG_QUERY__NODE__NODE_DROP_STMT:
      let drop = node.drop_stmt.pointee
      let names = try Parser.nodes(drop.n_objects, drop.objects).compactMap { try name(drop.remove_type, $0) }
      let cascades = drop.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE
      return names.isEmpty ? nil : .drop(names, ifExists: drop.missing_ok != 0, cascades: cascades)
    default: return nil
    }
  }

  private static func createOperator(_ create: PgQuery__DefineStmt) throws -> Syntax.OperatorDefinition {
    var options = DefinitionOptions(create.n_definition, create.definition)
    guard let function = try options.name("function") ?? options.name("procedure") else {
      throw SQLError.invalidRoutine("operator function must be specified")
    }
    guard let right = try options.type("rightarg") else {
      throw SQLError.invalidRoutine("operator right argument type must be specified")
    }
    let operands: [Syntax.TypeName] = try options.type("leftarg").map { [$0, right] } ?? [right]
    var result = Syntax.Operator(function: function)
    result.commutator = try options.name("commutator")
    result.negator = try options.name("negator")
    result.estimators = try estimators(in: &options)
    result.canHash = try options.flag("hashes")
    result.canMerge = try options.flag("merges")
    for obsolete in ["sort1", "sort2", "ltcmp", "gtcmp"] where options.take(obsolete) != nil { result.canMerge = true }
    result.unknownOptions = options.remaining
    return .createOperator(
      try Parser.name(Parser.words(create.n_defnames, create.defnames)), operands: operands, result)
  }

  private static func estimators(in options: inout DefinitionOptions) throws -> [Syntax.Estimator] {
    try ["restrict", "join"].compactMap { key -> Syntax.Estimator? in
      guard let option = options.take(key) else { return nil }
      return Syntax.Estimator(isForJoins: key == "join", function: try option.arg.map(DefinitionOptions.typeName)?.name)
    }
  }

  private static func createCast(_ create: PgQuery__CreateCastStmt) throws -> Syntax.OperatorDefinition {
    var method: Syntax.CastMethod = create.inout != 0 ? .inputOutput : .binary
    if let function = create.func {
      method = .function(try Parser.routineName(function.pointee, PG_QUERY__OBJECT_TYPE__OBJECT_FUNCTION))
    }
    let context: Cast.Context =
      switch create.context {
      case PG_QUERY__COERCION_CONTEXT__COERCION_IMPLICIT: .implicit
      case PG_QUERY__COERCION_CONTEXT__COERCION_ASSIGNMENT: .assignment
      default: .explicit
      }
    return .createCast(try [Parser.typeName(create.sourcetype), Parser.typeName(create.targettype)], method, context)
  }

  static func name(_ type: PgQuery__ObjectType, _ object: Parser.Node?) throws -> Syntax.OperatorName? {
    if type == PG_QUERY__OBJECT_TYPE__OBJECT_OPERATOR, let object {
      return try name(object.pointee.object_with_args.pointee)
    }
    guard type == PG_QUERY__OBJECT_TYPE__OBJECT_CAST else { return nil }
    return Syntax.OperatorName(types: try Parser.items(object).map(DefinitionOptions.typeName))
  }

  /// NONE is an empty node.
  private static func name(_ object: PgQuery__ObjectWithArgs) throws -> Syntax.OperatorName {
    let operands: [[Parser.Node]] = Parser.nodes(object.n_objargs, object.objargs).map { Parser.items($0) }
    guard operands.last?.isEmpty == false else { throw SQLError(.syntaxError, "postfix operators are not supported") }
    return Syntax.OperatorName(
      symbol: try Parser.name(Parser.words(object.n_objname, object.objname)),
      types: try operands.joined().map(DefinitionOptions.typeName))
  }
}
