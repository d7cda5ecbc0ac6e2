import FSCPgQuery
import FSSQLTypes

// Composite types, domains, and the parts of values.

extension Parser {
  static func path(_ count: Int, _ items: NodeList) throws -> [Syntax.Indirection] {
    guard count <= SQLLimits.depthMax / 10 else { throw SQLError.tooComplex }
    var path: [Syntax.Indirection] = []
    for step in nodes(count, items) {
      guard step.pointee.node_case == PG_QUERY__NODE__NODE_A_INDICES else {
        path.append(.field(step.pointee.node_case == PG_QUERY__NODE__NODE_A_STAR ? nil : try word(step)))
        continue
      }
      let indices = step.pointee.a_indices.pointee
      let item: Syntax.Subscript =
        indices.is_slice != 0
        ? .slice(lower: try optionalExpression(indices.lidx), upper: try optionalExpression(indices.uidx))
        : .index(try expression(indices.uidx))
      if case .subscripts(let earlier)? = path.last {
        path[path.count - 1] = .subscripts(earlier + [item])
      } else {
        path.append(.subscripts([item]))
      }
    }
    return path
  }

  static func createComposite(_ create: PgQuery__CompositeTypeStmt) throws -> Syntax.TypeDefinition {
    var constraints: [Syntax.Constraint] = []
    let attributes = try nodes(create.n_coldeflist, create.coldeflist).map {
      try column($0.pointee.column_def.pointee, adding: &constraints)
    }
    return .createComposite(try name(create.typevar), attributes)
  }

  static func createRange(_ create: PgQuery__CreateRangeStmt) throws -> Syntax.TypeDefinition {
    let known = ["subtype", "subtype_opclass", "collation", "canonical", "subtype_diff", "multirange_type_name"]
    // The grammar reads each name as that of a type. Never iterated.
    var values: [String: Syntax.TypeName] = [:]
    for node in nodes(create.n_params, create.params) {
      let option = node.pointee.def_elem.pointee
      let key = string(option.defname) ?? ""
      guard known.contains(key) else { throw SQLError(.syntaxError, "type attribute \"\(key)\" not recognized") }
      guard values[key] == nil else { throw SQLError(.syntaxError, "conflicting or redundant options") }
      guard let value = option.arg else { throw SQLError(.syntaxError, "\(key) requires a parameter") }
      let isName = value.pointee.node_case == PG_QUERY__NODE__NODE_TYPE_NAME
      values[key] =
        try isName ? typeName(value.pointee.type_name) : Syntax.TypeName(name: Syntax.Name(name: word(value)))
    }
    guard var subtype = values["subtype"] else {
      throw SQLError(.syntaxError, "type attribute \"subtype\" is required")
    }
    guard values["canonical"] == nil else { throw unsupported("a canonical function, which must be written in C,") }
    subtype.collation = values["collation"]?.name
    return .createRange(
      Syntax.RangeType(
        name: try name(words(create.n_type_name, create.type_name)), subtype: subtype,
        operatorClass: values["subtype_opclass"]?.name, difference: values["subtype_diff"]?.name,
        multirange: values["multirange_type_name"]?.name))
  }

  /// A domain is written like a column.
  static func createDomain(_ create: PgQuery__CreateDomainStmt) throws -> Syntax.TypeDefinition {
    for item in nodes(create.n_constraints, create.constraints) { try checkIsOfDomain(item.pointee.constraint.pointee) }
    var definition = PgQuery__ColumnDef()
    definition.type_name = create.type_name
    definition.coll_clause = create.coll_clause
    definition.n_constraints = create.n_constraints
    definition.constraints = create.constraints
    var checks: [Syntax.Constraint] = []
    var value = try column(definition, adding: &checks)
    value.name = Syntax.Name(name: "value")
    return .createDomain(try name(words(create.n_domainname, create.domainname)), value: value, checks: checks)
  }

  private static func checkIsOfDomain(_ item: PgQuery__Constraint) throws {
    switch item.contype {
    case PG_QUERY__CONSTR_TYPE__CONSTR_NULL, PG_QUERY__CONSTR_TYPE__CONSTR_NOTNULL,
      PG_QUERY__CONSTR_TYPE__CONSTR_DEFAULT,
      PG_QUERY__CONSTR_TYPE__CONSTR_CHECK:
      break
    case PG_QUERY__CONSTR_TYPE__CONSTR_UNIQUE, PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY,
      PG_QUERY__CONSTR_TYPE__CONSTR_FOREIGN, PG_QUERY__CONSTR_TYPE__CONSTR_EXCLUSION:
      throw SQLError(.syntaxError, "a domain can only have NOT NULL and CHECK constraints", at: Int(item.location))
    case PG_QUERY__CONSTR_TYPE__CONSTR_IDENTITY, PG_QUERY__CONSTR_TYPE__CONSTR_GENERATED:
      throw unsupported("GENERATED in a domain", item.location)
    default: throw unsupported("DEFERRABLE or INITIALLY in a domain", item.location)
    }
  }

  static func alterDomain(_ alter: PgQuery__AlterDomainStmt) throws -> Syntax.TypeDefinition {
    let change: Syntax.DomainChange
    switch string(alter.subtype) {
    case "T": change = .setDefault(try optionalExpression(alter.def))
    case "N": change = .setNotNull(false)
    case "O": change = .setNotNull(true)
    case "C" where alter.def.pointee.constraint.pointee.contype == PG_QUERY__CONSTR_TYPE__CONSTR_NOTNULL:
      change = .setNotNull(true)
    case "C":
      change = .addCheck(try constraint(alter.def.pointee.constraint.pointee, on: nil))
    case "X": change = .dropCheck(string(alter.name) ?? "", ifExists: alter.missing_ok != 0)
    default: change = .validateCheck(string(alter.name) ?? "")
    }
    return .alterDomain(try name(words(alter.n_type_name, alter.type_name)), change)
  }
}
