import FSCPgQuery
import FSSQLTypes

// CREATE TABLE, ALTER TABLE and CREATE INDEX.

extension Parser {
  /// Returns the name of a new table, with its ON COMMIT clause.
  private static func newTableName(
    _ relation: UnsafeMutablePointer<PgQuery__RangeVar>, onCommit: PgQuery__OnCommitAction
  )
    throws -> Syntax.Name
  {
    var name = try name(relation)
    switch onCommit {
    case PG_QUERY__ON_COMMIT_ACTION__ONCOMMIT_PRESERVE_ROWS: name.commitAction = .preserveRows
    case PG_QUERY__ON_COMMIT_ACTION__ONCOMMIT_DELETE_ROWS: name.commitAction = .deleteRows
    case PG_QUERY__ON_COMMIT_ACTION__ONCOMMIT_DROP: name.commitAction = .drop
    default: break
    }
    return name
  }

  static func createTable(_ into: PgQuery__IntoClause, as query: Syntax.TableSource, ifNotExists: Bool) throws
    -> Syntax.Definition
  {
    try checkTablespace(into.table_space_name)
    guard string(into.access_method) ?? "heap" == "heap" else { throw unsupported("a table access method") }
    let creation = Syntax.Definition.createTableAs(
      try newTableName(into.rel, onCommit: into.on_commit), columns: try words(into.n_col_names, into.col_names), query,
      hasData: into.skip_data == 0,
      ifNotExists: ifNotExists)
    return try hinted(creation, into.rel, nodes(into.n_options, into.options))
  }

  static func createTable(_ create: PgQuery__CreateStmt) throws -> Syntax.Definition {
    let partitioning = try Self.partitioning(create)
    guard string(create.access_method) ?? "heap" == "heap" else { throw unsupported("a table access method") }
    let name = try newTableName(create.relation, onCommit: create.oncommit)
    try checkTablespace(create.tablespacename)
    var columns = [Syntax.Column]()
    var likes = [Syntax.Like]()
    var constraints = [Syntax.Constraint]()
    for element in nodes(create.n_table_elts, create.table_elts) {
      switch element.pointee.node_case {
      case PG_QUERY__NODE__NODE_COLUMN_DEF:
        columns.append(try column(element.pointee.column_def.pointee, adding: &constraints))
      case PG_QUERY__NODE__NODE_CONSTRAINT:
        constraints.append(try constraint(element.pointee.constraint.pointee, on: nil))
      case PG_QUERY__NODE__NODE_TABLE_LIKE_CLAUSE:
        let like = element.pointee.table_like_clause.pointee
        likes.append(Syntax.Like(source: try Self.name(like.relation), position: columns.count, parts: like.options))
      default: throw unsupported(element)
      }
    }
    if let type = try create.of_typename.map(typeName) {
      return .createTypedTable(
        name, type: type.name, columns, constraints, partitioning, ifNotExists: create.if_not_exists != 0)
    }
    return .createTable(name, columns, likes, constraints, partitioning, ifNotExists: create.if_not_exists != 0)
  }

  static func column(_ definition: PgQuery__ColumnDef, adding constraints: inout [Syntax.Constraint]) throws
    -> Syntax.Column
  {
    let name = Syntax.Name(name: string(definition.colname) ?? "", location: Int(definition.location))
    // A column of PARTITION OF has the parent's type and collation.
    let type = try definition.type_name == nil ? Syntax.TypeName(name: Syntax.Name(name: "")) : collatedType(definition)
    var column = Syntax.Column(name: name, type: type)
    column.compression = string(definition.compression)
    column.storage = string(definition.storage_name)
    guard definition.n_fdwoptions == 0 else { throw unsupported("OPTIONS for a column", definition.location) }
    for item in try columnConstraints(definition) {
      func conflict(_ message: String) -> SQLError {
        SQLError(.syntaxError, "\(message) for column \"\(name.name)\"", at: Int(item.location))
      }
      switch item.contype {
      case PG_QUERY__CONSTR_TYPE__CONSTR_NULL, PG_QUERY__CONSTR_TYPE__CONSTR_NOTNULL:
        let isNotNull = item.contype == PG_QUERY__CONSTR_TYPE__CONSTR_NOTNULL
        guard column.isNotNull ?? isNotNull == isNotNull else {
          throw conflict("conflicting NULL/NOT NULL declarations")
        }
        column.isNotNull = isNotNull
      case PG_QUERY__CONSTR_TYPE__CONSTR_DEFAULT, PG_QUERY__CONSTR_TYPE__CONSTR_IDENTITY:
        guard column.defaultValue == nil, column.identity == nil, column.generation == nil else {
          throw conflict("multiple default values specified")
        }
        column.defaultValue = try optionalExpression(item.raw_expr)
        if column.defaultValue == nil { column.identity = try identity(item) }
      case PG_QUERY__CONSTR_TYPE__CONSTR_GENERATED:
        guard column.defaultValue == nil, column.identity == nil, column.generation == nil else {
          throw conflict("a generation expression and another source of values specified")
        }
        column.generation = try expression(item.raw_expr)
      default: constraints.append(try constraint(item, on: name))
      }
    }
    return column
  }

  /// Returns nil for a key that is not deferrable.
  private static func conflictRule(of item: PgQuery__Constraint, operators: [String]) -> ConflictRule? {
    let isPrimary = item.contype == PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY
    let kind: ConflictRule.Kind = item.n_exclusions > 0 ? .exclusion : isPrimary ? .primaryKey : .unique
    guard kind == .exclusion || item.deferrable != 0 else { return nil }
    return ConflictRule(
      kind: kind, operators: operators, isDeferrable: item.deferrable != 0, isInitiallyDeferred: item.initdeferred != 0)
  }

  private static func exclusion(_ item: PgQuery__Constraint, completing common: Syntax.Index) throws -> Syntax.Index {
    var index = common
    var operators: [String] = []
    for node in nodes(item.n_exclusions, item.exclusions) {
      let pair = node.pointee.list.pointee
      index.columns += try indexColumns(1, pair.items)
      let symbol = nodes(pair.n_items, pair.items)[1].pointee.list.pointee
      operators.append(try name(words(symbol.n_items, symbol.items)).name)
    }
    index.method = try indexMethod(item.access_method)
    index.predicate = try optionalExpression(item.where_clause)
    index.conflicts = conflictRule(of: item, operators: operators)
    return index
  }

  private static func indexMethod(_ name: UnsafeMutablePointer<CChar>?) throws -> IndexMethod {
    let text = string(name) ?? "btree"
    if let method = IndexMethod(rawValue: text) { return method }
    guard text != "rtree" else { throw unsupported("the index method \(text)") }
    throw SQLError(.undefinedObject, "access method \"\(text)\" does not exist")
  }

  private static func addedConstraint(_ item: PgQuery__Constraint) throws -> Syntax.TableChange {
    guard let index = string(item.indexname) else { return .addConstraint(try constraint(item, on: nil)) }
    return .addIndexConstraint(
      Syntax.IndexConstraint(
        name: string(item.conname), index: index, isPrimaryKey: item.contype == PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY,
        location: Int(item.location), conflicts: conflictRule(of: item, operators: [])))
  }

  static func constraint(_ item: PgQuery__Constraint, on column: Syntax.Name?) throws -> Syntax.Constraint {
    guard string(item.indexname) == nil else {
      throw SQLError(.featureNotSupported, "cannot use an existing index in CREATE TABLE", at: Int(item.location))
    }
    try checkTablespace(item.indexspace)
    func names(_ count: Int, _ items: NodeList) throws -> [Syntax.Name] {
      try words(count, items).map { Syntax.Name(name: $0, location: Int(item.location)) }
    }
    let columns = try (column.map { [$0] } ?? names(item.n_keys, item.keys)).map {
      Syntax.IndexColumn(value: Syntax.Expression(.column([$0.name]), at: $0.location))
    }
    let index = Syntax.Index(
      name: string(item.conname), columns: columns, isUnique: true, nullsAreDistinct: item.nulls_not_distinct == 0,
      included: try names(item.n_including, item.including),
      parameters: try storageParameters(nodes(item.n_options, item.options)),
      conflicts: conflictRule(of: item, operators: columns.map { _ in "=" }))
    let kind: Syntax.Constraint.Kind =
      switch item.contype {
      case PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY: .primaryKey(index)
      case PG_QUERY__CONSTR_TYPE__CONSTR_UNIQUE: .unique(index)
      case PG_QUERY__CONSTR_TYPE__CONSTR_CHECK:
        .check(try expression(item.raw_expr), isNoInherit: item.is_no_inherit != 0)
      case PG_QUERY__CONSTR_TYPE__CONSTR_FOREIGN:
        .foreignKey(
          Syntax.ForeignKey(
            columns: try column.map { [$0] } ?? names(item.n_fk_attrs, item.fk_attrs), parent: try name(item.pktable),
            parentColumns: try names(item.n_pk_attrs, item.pk_attrs), options: foreignKeyOptions(item),
            assignedColumns: try names(item.n_fk_del_set_cols, item.fk_del_set_cols)))
      case PG_QUERY__CONSTR_TYPE__CONSTR_EXCLUSION: .unique(try exclusion(item, completing: index))
      default: throw unsupported("this kind of constraint", item.location)
      }
    return Syntax.Constraint(
      name: string(item.conname), kind: kind, checksExistingRows: item.skip_validation == 0,
      location: Int(item.location))
  }

  private static func foreignKeyOptions(_ item: PgQuery__Constraint) -> ForeignKeyOptions {
    func action(_ code: UnsafeMutablePointer<CChar>?) -> ForeignKeyAction {
      string(code).flatMap(ForeignKeyAction.init) ?? .noAction
    }
    return ForeignKeyOptions(
      onUpdate: action(item.fk_upd_action), onDelete: action(item.fk_del_action),
      matchesFull: string(item.fk_matchtype) == "f",
      isDeferrable: item.deferrable != 0, isInitiallyDeferred: item.initdeferred != 0)
  }

  /// Returns a column's constraints. The grammar makes [NOT] DEFERRABLE and INITIALLY … separate items, which are merged
  /// here into the constraint that they follow.
  private static func columnConstraints(_ definition: PgQuery__ColumnDef) throws -> [PgQuery__Constraint] {
    let keys = [
      PG_QUERY__CONSTR_TYPE__CONSTR_PRIMARY, PG_QUERY__CONSTR_TYPE__CONSTR_UNIQUE,
      PG_QUERY__CONSTR_TYPE__CONSTR_FOREIGN,
    ]
    var constraints: [PgQuery__Constraint] = []
    var isDeferrable: Bool?
    var isDeferred: Bool?
    for item in nodes(definition.n_constraints, definition.constraints).map(\.pointee.constraint.pointee) {
      let isRepeated: Bool
      switch item.contype {
      case PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_DEFERRABLE, PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_NOT_DEFERRABLE:
        isRepeated = isDeferrable != nil
        isDeferrable = item.contype == PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_DEFERRABLE
      case PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_DEFERRED, PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_IMMEDIATE:
        isRepeated = isDeferred != nil
        isDeferred = item.contype == PG_QUERY__CONSTR_TYPE__CONSTR_ATTR_DEFERRED
      default:
        constraints.append(item)
        isDeferrable = nil
        isDeferred = nil
        continue
      }
      guard let last = constraints.indices.last, keys.contains(constraints[last].contype), !isRepeated else {
        throw SQLError(.syntaxError, "misplaced DEFERRABLE or INITIALLY clause", at: Int(item.location))
      }
      guard isDeferrable != false || isDeferred != true else {
        throw SQLError(
          .syntaxError, "constraint declared INITIALLY DEFERRED must be DEFERRABLE", at: Int(item.location))
      }
      constraints[last].deferrable = isDeferrable == true || isDeferred == true ? 1 : 0
      constraints[last].initdeferred = isDeferred == true ? 1 : 0
    }
    return constraints
  }

  private static func identity(_ item: PgQuery__Constraint) throws -> Syntax.Identity {
    Syntax.Identity(isAlways: string(item.generated_when) == "a", options: try options(item.n_options, item.options))
  }

  /// `command` begins the error for an unsupported action, as in `ALTER VIEW`.
  static func tableChange(_ change: PgQuery__AlterTableCmd, in command: String) throws -> Syntax.TableChange {
    if let modeChange = triggerModeChange(change) { return modeChange }
    if let security = PolicyParser.change(change) { return .rowSecurity(security) }
    let name = string(change.name) ?? ""
    if let hint = try hintChange(change) { return .hint(hint) }
    let isOptional = change.missing_ok != 0
    let cascades = change.behavior == PG_QUERY__DROP_BEHAVIOR__DROP_CASCADE
    switch change.subtype {
    case PG_QUERY__ALTER_TABLE_TYPE__AT_AddColumn:
      var constraints: [Syntax.Constraint] = []
      let column = try column(change.def.pointee.column_def.pointee, adding: &constraints)
      return .addColumn(column, constraints, ifNotExists: isOptional)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_AddOf: return .setRowType(try typeName(change.def.pointee.type_name).name)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DropOf: return .setRowType(nil)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_AddInherit, PG_QUERY__ALTER_TABLE_TYPE__AT_DropInherit:
      return .setParent(
        try Self.name(change.def.pointee.range_var),
        isInherited: change.subtype == PG_QUERY__ALTER_TABLE_TYPE__AT_AddInherit)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DropColumn: return .dropColumn(name, ifExists: isOptional, cascades: cascades)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_AddConstraint:
      return try addedConstraint(change.def.pointee.constraint.pointee)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DropConstraint:
      return .dropConstraint(name, ifExists: isOptional, cascades: cascades)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_ValidateConstraint: return .validateConstraint(name)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_AlterConstraint:
      let item = change.def.pointee.constraint.pointee
      return .alterConstraint(
        string(item.conname) ?? "", isDeferrable: item.deferrable != 0, isInitiallyDeferred: item.initdeferred != 0)
    default: return .alterColumn(name, try columnChange(change, in: command))
    }
  }

  private static func columnChange(_ change: PgQuery__AlterTableCmd, in command: String) throws -> Syntax.ColumnChange {
    switch change.subtype {
    case PG_QUERY__ALTER_TABLE_TYPE__AT_AlterColumnType:
      let definition = change.def.pointee.column_def.pointee
      return .setType(
        Syntax.TypeChange(type: try collatedType(definition), using: try optionalExpression(definition.raw_default)))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_ColumnDefault: return .setDefault(try optionalExpression(change.def))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetNotNull: return .setNotNull(true)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DropNotNull: return .setNotNull(false)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_AddIdentity:
      return .addIdentity(try identity(change.def.pointee.constraint.pointee))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetIdentity:
      let list = change.def.pointee.list.pointee
      return .setIdentity(try options(list.n_items, list.items))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_SetExpression: return .setExpression(try expression(change.def))
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DropExpression: return .dropExpression(ifExists: change.missing_ok != 0)
    case PG_QUERY__ALTER_TABLE_TYPE__AT_DropIdentity: return .dropIdentity(ifExists: change.missing_ok != 0)
    default: throw unsupported("\(command) … " + FeatureNames.name(of: change.subtype))
    }
  }

  private static func collatedType(_ definition: PgQuery__ColumnDef) throws -> Syntax.TypeName {
    var type = try typeName(definition.type_name)
    type.collation = try (definition.coll_clause?.pointee).map {
      try name(words($0.n_collname, $0.collname))
    }
    return type
  }

  static func indexColumns(_ count: Int, _ items: NodeList) throws -> [Syntax.IndexColumn] {
    try nodes(count, items).map(\.pointee.index_elem.pointee).map { element in
      // These only tune PostgreSQL's GiST and BRIN.
      let limits: [String: ClosedRange<Double>] = [
        "siglen": 1...2_024, "values_per_range": 8...256, "false_positive_rate": 0.0001...0.25,
        "n_distinct_per_range": -1...2e9, "numranges": 1...252,
      ]
      let given = try options(element.n_opclassopts, element.opclassopts)
      for (position, option) in given.enumerated()
      where limits[option.name]?.contains(Double(option.values.joined()) ?? .infinity) != true
        || given[..<position].contains(where: { $0.name == option.name })
      {
        throw SQLError(.invalidParameterValue, "invalid operator class parameter \"\(option.name)\"")
      }
      let collation =
        element.n_collation == 0 ? nil : try name(words(element.n_collation, element.collation))
      let order = sortOrder(element.ordering, element.nulls_ordering)
      return Syntax.IndexColumn(
        value: try string(element.name).map { Syntax.Expression(.column([$0])) } ?? expression(element.expr),
        isDescending: order.isDescending, nullsFirst: order.nullsFirst,
        operatorClass: try words(element.n_opclass, element.opclass).last, collation: collation)
    }
  }

  static func createIndex(_ create: PgQuery__IndexStmt) throws -> Syntax.Definition {
    let method = try indexMethod(create.access_method)
    try checkTablespace(create.table_space)
    for element in nodes(create.n_index_including_params, create.index_including_params).map(
      \.pointee.index_elem.pointee)
    {
      guard element.n_collation == 0, element.n_opclass == 0, element.ordering == PG_QUERY__SORT_BY_DIR__SORTBY_DEFAULT,
        element.nulls_ordering == PG_QUERY__SORT_BY_NULLS__SORTBY_NULLS_DEFAULT
      else {
        throw SQLError(
          .invalidObjectDefinition, "an included column cannot have a collation, an operator class or an order")
      }
    }
    let included = try indexColumns(create.n_index_including_params, create.index_including_params).map { column in
      guard case .column(let parts) = column.value.kind else { throw unsupported("an expression in INCLUDE") }
      return try name(parts)
    }
    let index = Syntax.Index(
      name: string(create.idxname), columns: try indexColumns(create.n_index_params, create.index_params),
      method: method,
      isUnique: create.unique != 0, nullsAreDistinct: create.nulls_not_distinct == 0, included: included,
      predicate: try optionalExpression(create.where_clause),
      parameters: try storageParameters(nodes(create.n_options, create.options)))
    return .createIndex(
      index, table: try name(create.relation), isConcurrent: create.concurrent != 0,
      ifNotExists: create.if_not_exists != 0)
  }
}
