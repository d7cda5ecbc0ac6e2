import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// Resolves the names and types in one statement, and builds its plan. The rules are those of PostgreSQL's manual, chapters 7
/// (queries) and 10 (type conversion).
package final class Binder {
  /// The part of a query that is being bound. The raw values appear in error messages.
  package enum Clause: String {
    case select = "SELECT", having = "HAVING", window = "window definitions"
    case condition = "WHERE", join = "JOIN conditions", groupBy = "GROUP BY", filter = "FILTER", limit = "LIMIT"
    case from = "functions in FROM", values = "VALUES", update = "UPDATE", returning = "RETURNING"
    case check = "check constraints", defaultValue = "DEFAULT expressions", parameter = "EXECUTE parameters"
    case index = "index expressions", transform = "transform expressions", callArgument = "CALL arguments"
    case sample = "TABLESAMPLE", publication = "row filters"
    case trigger = "trigger WHEN conditions", generation = "column generation expressions"
    case mergeCondition = "MERGE WHEN conditions", copyCondition = "COPY FROM WHERE conditions"

    var allowsAggregates: Bool { self == .select || self == .having || self == .window }
    var allowsSubqueries: Bool {
      ![
        .check, .defaultValue, .parameter, .index, .transform, .trigger, .generation, .callArgument, .copyCondition,
        .publication,
      ]
      .contains(self)
    }
  }

  let context: any PlanningContext
  /// Unlike `names`, it does not make the plan depend on the catalog.
  let resolver: NameResolver
  /// If set, the literals of the statement's own text become parameters.
  let literals: LiteralTracker?
  package private(set) var columns: [ColumnInfo] = []
  /// The type of each parameter, which is `unknown` until its first use decides. Nil if the statement cannot have any.
  package var parameterTypes: [SQLType]?
  /// The references to parameters that have not been given a type, by location. Iterated only for its minimum.
  var untypedParameters: [Int: Int] = [:]

  /// The relations of the trigger in whose function the statement is written.
  package var transitionTables: [TransitionTable] = []
  var sideEffects: [CommonTable] = []
  var lockedTables: [LockedTable] = []
  /// One element for each reference to a table.
  package var referencedTables: [OID] = []
  /// Those of `referencedTables` that are scanned with their inheritors.
  var scannedParents: [TableDescriptor] = []
  package internal(set) var requirements: [Requirement] = []
  /// The schemas that have passed `authorizeUsage`. Never iterated.
  private var namedSchemas: Set<OID> = []
  package var security = StatementSecurity()
  package internal(set) var usesCatalog = false
  var readsSystemTables = false
  /// Whether `ctid`, `xmin` or `xmax` of a table has been bound.
  package internal(set) var usesSystemColumns = false
  var hasTransientValues = false
  /// Set while the text of a new view, policy or standard body is bound.
  package var recorder: DefinitionRecorder?
  package var purpose = BindingPurpose.execution
  /// Whether a parameter beyond `parameterTypes` extends that list.
  package var acceptsNewParameters = true
  var volatileCalls = VolatileCalls()
  var routineCalls = RoutineCalls()
  package var inlining = Inlining()
  /// Set for a statement of a routine. The variables that it uses become its parameters, in the order of `variables`.
  package var variableResolver: (any VariableResolver)?
  package internal(set) var variables: [Variable] = []
  /// Whether the rows of the result end with `StatementPlan.rowKeys`.
  package var returnsRowKeys = false
  /// Whether a COLLATE clause or a column with a collation has been seen, or the database has a collator. Until then,
  /// collations need not be derived.
  var usesCollations: Bool
  /// Whether the expression that is being bound comes from the catalog, and so has numbers in place of names.
  var isBindingStored = false
  /// Whether a call in such an expression may choose another routine of the same name and schema, because a column's type has changed.
  package var resolvesOverloadsAgain = false
  /// Whether the server has written the text that is being bound. It then means only built-in functions, operators and casts.
  var isInternal = false
  /// The view whose query is being bound. Its names refer to what they did when it was created.
  var view: ViewDescriptor?
  /// The authors of the stored definitions that are being bound, from the outside in. See `writtenBy`.
  var authors: [CodeAuthor] = []
  /// The owners of the views through which the statement writes. Their defaults take the place of the table's.
  var viewOwners: [CodeAuthor] = []
  /// The authors of the definitions that read with the rights of the current role.
  var readAuthors: [CodeAuthor] = []
  /// What the names of tables and types in the statement's own text refer to.
  package var references: [ViewDescriptor.Reference] = []
  /// The primary key constraints on which its GROUP BY clauses rely. Iterated only if followed by a sort.
  package var primaryKeys: Set<OID> = []
  /// See `UserOperators`.
  lazy var operatorsAndCasts: [AddOnDescriptor] = resolver.catalog.operatorsAndCasts
  /// The lock that an enclosing query applies to the view or subquery that is about to be bound.
  var inheritedLock: RowLock?
  private var relationCount = 0
  private var nodeCount = 0
  /// The estimated size of the expressions, with their constants.
  private var nodeBytes = 0
  /// The part of `nodeBytes` for the texts of literals that no value has replaced.
  private var literalTextBytes = 0
  /// Pays for the plan, which takes it over.
  private lazy var memory = MemoryReservation(context.memory)

  /// An estimate of the plan nodes for one table or subquery.
  private static let relationBytes = 2 << 10
  private static let unchargedBytesMax = 64 << 10

  package init(
    _ context: any PlanningContext, names: NameResolver, parameterTypes: [SQLType]? = nil,
    literals: LiteralTracker? = nil
  ) {
    self.literals = literals
    self.context = context
    resolver = names
    usesCollations = context.sortsWithICU
    self.parameterTypes = parameterTypes
  }

  /// Returns a binder for SQL that the server has written, which may run with other rights than those of the client.
  ///
  /// Nothing that a user creates or sets can change the meaning of that text: it has no search path, and must qualify the names
  /// of relations. The definitions of those relations keep their meaning (Docs/Decisions/0159).
  package static func forInternalText(
    _ context: any PlanningContext, catalog: CatalogSnapshot, parameterTypes: [SQLType]? = nil
  ) -> Binder {
    let names = NameResolver(catalog, database: context.database.name, searchPath: [])
    let binder = Binder(context, names: names, parameterTypes: parameterTypes)
    binder.isInternal = true
    return binder
  }

  package var names: NameResolver {
    usesCatalog = true
    var names = resolver
    // The names in a definition were authorized when it was created.
    names.authorizer = isInDefinition || isInternal ? nil : self
    return names
  }

  /// Binds a query or a modification. Afterwards, all `parameterTypes` are known.
  package func bind(_ statement: Syntax.Statement) throws -> StatementPlan {
    if case .call(let call) = statement { return try bindProcedureCall(call) }
    let (query, verb) = try bind(statement, in: Scope(), isTopLevel: true)
    return try finish(query, verb: verb)
  }

  func finish(_ query: BoundQuery, verb: String) throws -> StatementPlan {
    let result = try query.outputs.map { output -> ResultColumn in
      let value = try resolvingUnknown(output.value)
      var result = ResultColumn(name: output.name, type: value.type, modifier: value.modifier)
      if usesCollations { result.collation = CollationDerivation(of: [value], columns: columns).collation }
      if let column = output.value.column, let origin = columns[column].origin {
        (result.table, result.column) = (origin.table, origin.column)
      }
      return result
    }
    var (plan, outputs) = try materialize(query)
    if usesCollations { plan = try CollationRewriter.rewrite(plan, self) }
    if routineCalls.areAny { plan = try ScalarFunctionInliner.rewrite(plan, self) }
    try checkParameters()
    try checkReadsAsCurrentRole()
    try chargeMemory()
    let rereads = lockedTables.contains { isReadAgain($0.table) }
    var readsWhileWriting = rereads && query.outputs.contains(where: \.value.hasSubquery)
    if rereads, case .modify = query.plan.operation {
      readsWhileWriting = readsWhileWriting || query.plan.expressions.contains(where: \.hasSubquery)
    }
    let keyed = returnsRowKeys ? plan.identifiedScans : []
    let statement = StatementPlan(
      plan: plan, result: verb == "SELECT" || !result.isEmpty ? result : nil,
      outputs: outputs + keyed.map { $0.keyColumn }, verb: verb,
      sideEffects: sideEffects,
      columns: columns, lockedTables: lockedTables, holdsWrites: !sideEffects.isEmpty || readsWhileWriting,
      usesCatalog: usesCatalog, readsSystemTables: readsSystemTables,
      hasTransientValues: hasTransientValues,
      namedObjects: references.map(\.oid), requirements: requirements, memory: memory,
      runsRowByRow: volatileCalls.dependOnOrder)
    statement.routineCalls = routineCalls
    if routineCalls.areAny { statement.routineCalls.tablesInUse = tablesInUse }
    statement.referencedTables = referencedTables
    statement.variables = variables
    statement.appliedRules = inlining.applied
    statement.policySelections = security.selections
    statement.hidesRows = security.hidesRows
    statement.usesSystemColumns = usesSystemColumns
    statement.rowKeys = keyed.map { $0.table.oid }
    return statement
  }

  func bind(_ statement: Syntax.Statement, in scope: Scope, isTopLevel: Bool) throws -> (
    query: BoundQuery, verb: String
  ) {
    switch statement {
    case .query(let query): return (try bind(query, in: scope, isTopLevel: isTopLevel), "SELECT")
    case .modification(let modification):
      return try bind(pinningTarget(of: modification), in: scope, isTopLevel: isTopLevel)
    case .unsupported(let error): throw error
    case .definition(let definition): throw SQLError.unsupported("\(definition.tag) inside another statement")
    default: throw SQLError.unsupported("a utility statement inside another statement")
    }
  }

  /// The statement's tables, the inheritors that it scans, and the partitions that it may write.
  private var tablesInUse: [OID] {
    var tables: [OID] = referencedTables + lockedTables.map { $0.table.oid }
    for locked in lockedTables where locked.table.isPartitioned {
      tables += names.catalog.stored.descendants(of: locked.table.oid).map { $0.oid }
    }
    for parent in scannedParents { tables += names.catalog.stored.inheritors(of: parent).map { $0.oid } }
    return tables
  }

  /// Whether the statement has several references to a table, or to the tables of its partition tree. All inheritance
  /// hierarchies count as one tree.
  func isReadAgain(_ table: TableDescriptor) -> Bool {
    if table.usesInheritance { return referencedTables.count { names.catalog.table($0)?.usesInheritance == true } > 1 }
    guard table.isPartitioned || table.partitionOf != nil else { return referencedTables.count { $0 == table.oid } > 1 }
    let catalog = names.catalog
    func root(_ member: TableDescriptor) -> OID { catalog.stored.ancestors(of: member).last?.oid ?? member.oid }
    return referencedTables.count { catalog.table($0).map(root) == root(table) } > 1
  }

  private func checkParameters() throws {
    if let (location, number) = untypedParameters.min(by: { $0.key < $1.key }), parameterTypes?[number] != .unknown {
      throw SQLError(.ambiguousParameter, "could not determine data type of parameter $\(number + 1)", at: location)
    }
    if let number = parameterTypes?.firstIndex(of: .unknown) {
      throw SQLError(.indeterminateDatatype, "could not determine data type of parameter $\(number + 1)")
    }
  }

  /// The role whose privileges and policies apply to the relations that are being bound. Nil stands for the current role.
  var checkedRole: String? { isInView && view?.isSecurityInvoker == false ? view?.owner : nil }

  /// Notes privileges that the statement needs. If `columns` is set, the privileges on those suffice.
  func need(_ privileges: Privileges, on relation: Relation, columns: UsedColumns? = nil) {
    if case .system = relation { noteReadAsCurrentRole() } else if checkedRole == nil { noteReadAsCurrentRole() }
    // The current role's right to a restricted system table is checked when that is read.
    if case .system(let table) = relation, !table.isRestricted || !isInView { return }
    if view == nil { requirements += resolver.usage(ofSchemaOf: relation, in: context.database) }
    if case .table(let table) = relation, table.isGeneratedPartition {
      return need(privileges, onLogicalTableOf: table)
    }
    requirements.append(
      Requirement(
        object: Securable(relation, in: context.database), privileges: privileges, role: checkedRole, columns: columns))
  }

  /// A generated partition has neither grants nor policies. Naming one needs the privileges on all rows and columns of its table.
  private func need(_ privileges: Privileges, onLogicalTableOf partition: TableDescriptor) {
    let table = names.catalog.stored.logicalTable(of: partition)
    var requirement = Requirement(
      object: Securable(.table(table), in: context.database), privileges: privileges, role: checkedRole)
    if security.appliesPolicies { requirement.unfilteredTable = table }
    requirements.append(requirement)
  }

  /// Whether the statement's own text is being bound. The locations in a view, a stored expression or a function refer to another text.
  var isInOwnText: Bool { view == nil && !isBindingStored && inlining.routines.isEmpty }

  /// Whether to accept what release 1.0 accepted and PostgreSQL rejects. A stored view was checked when it was created, and
  /// must remain readable after an upgrade.
  var isLenient: Bool { view != nil }

  // MARK: - Limits

  /// Every query, view and item in FROM passes through here, so this also guards their recursion.
  func countRelation() throws {
    try StackGuard.check()
    relationCount += 1
    guard relationCount <= SQLLimits.relationsMax else {
      throw SQLError(
        .statementTooComplex, "a statement can have at most \(SQLLimits.relationsMax) tables and subqueries")
    }
    try chargeMemory()
  }

  /// Returns whether one more definition may be inlined, and counts it. Inlining stops long before the statement is too complex.
  ///
  /// A function must remain a call wherever the session's authority tests its author.
  func mayInline(by rule: OptimizerRule) -> Bool {
    guard inlining.attemptsLeft > 0, !context.testsCode, relationCount < SQLLimits.relationsMax / 4,
      nodeCount < SQLLimits.expressionSizeMax / 4, !context.disabledRules.contains(RuleSet(rule))
    else { return false }
    inlining.attemptsLeft -= 1
    return true
  }

  func count(_ expression: Expression) throws {
    nodeCount += 1
    context.charge(work: 8)
    guard nodeCount <= SQLLimits.expressionSizeMax, expression.size <= SQLLimits.expressionSizeMax,
      columns.count <= SQLLimits.expressionSizeMax
    else {
      throw SQLError(.statementTooComplex, "a statement can have at most \(SQLLimits.expressionSizeMax) expressions")
    }
    guard expression.height <= SQLLimits.heightMax else { throw SQLError.tooComplex }
    nodeBytes += max(expression.arguments.count, 1) * Expression.nodeBytes
    if case .constant(let constant) = expression.operation {
      let bytes = constant.value.byteCount
      nodeBytes += bytes
      if expression.type == .unknown { literalTextBytes += bytes }
    }
    if nodeBytes - memory.bytes > Self.unchargedBytesMax { try chargeMemory() }
    if nodeCount % 4_096 == 0 { try context.checkInterrupt() }
  }

  /// Counts the value of a literal instead of its text, which can be much smaller or larger. Throws 53200.
  func count(constant: Datum, replacing text: Datum) throws {
    // One literal can be converted several times.
    let replacedBytes = min(text.byteCount, literalTextBytes)
    literalTextBytes -= replacedBytes
    nodeBytes += constant.byteCount - replacedBytes
    try chargeMemory()
    try context.checkInterruptOccasionally()
  }

  /// Counts values that are not in expressions of their own. Throws 53200.
  func count(bytes: Int) throws {
    nodeBytes += bytes
    context.charge(work: bytes / 8)
    try chargeMemory()
    try context.checkInterrupt()
  }

  /// Charges the estimated size of the plan so far. Throws 53200.
  private func chargeMemory() throws {
    let columnBytes = MemoryLayout<ColumnInfo>.stride + MemoryLayout<Projection>.stride + Expression.nodeBytes
    try memory.resize(to: nodeBytes + columns.count * columnBytes + relationCount * Self.relationBytes)
  }

  // MARK: - Columns

  /// Lets a new binder make expressions over the columns of a statement that has been planned.
  func continueStatement(with known: [ColumnInfo]) { columns = known }

  func newColumn(_ name: String, of qualifier: String? = nil, like value: Expression, depth: Int) -> ColumnID {
    columns.append(
      ColumnInfo(
        name: name, qualifier: qualifier, type: value.type, modifier: value.modifier, fields: value.fields,
        depth: depth,
        origin: value.column.flatMap { columns[$0].origin }))
    if usesCollations { inheritCollation(of: columns.count - 1, from: [value]) }
    return columns.count - 1
  }

  func setCollation(of id: ColumnID, from column: ColumnDescriptor) {
    guard column.collation != nil else { return }
    columns[id].collation = column.collation
    usesCollations = true
  }

  /// Gives a text column the collation of the values from which it is computed.
  func inheritCollation(of id: ColumnID, from values: [Expression]) {
    guard usesCollations, Collation(of: columns[id].type) != nil else { return }
    let derivation = CollationDerivation(of: values, columns: columns)
    columns[id].collation = Collation(of: columns[id].type) == .c ? derivation.collation : derivation.effective
  }

  func newColumn(_ name: String, of qualifier: String? = nil, type: SQLType, modifier: Int32 = -1, depth: Int)
    -> ColumnID
  {
    columns.append(
      ColumnInfo(name: name, qualifier: qualifier, type: type, modifier: modifier, fields: [], depth: depth))
    if usesCollations { inheritCollation(of: columns.count - 1, from: [Expression(.null, type: type)]) }
    return columns.count - 1
  }

  /// Returns one of the `HiddenColumns`.
  func newHiddenColumn(_ name: String, type: SQLType, depth: Int) -> ColumnID {
    columns.append(ColumnInfo(name: name, type: type, modifier: -1, fields: [], depth: depth))
    return columns.count - 1
  }

  /// Names a hidden column after the system column that is computed from it, for error messages and EXPLAIN.
  func rename(_ id: ColumnID, to name: String, of qualifier: String) {
    columns[id].name = name
    columns[id].qualifier = qualifier
  }

  /// Returns one column for each of the table's.
  func newColumns(of table: TableDescriptor, alias: String, depth: Int) -> [ColumnID] {
    let all = table.columns
    if columns.isEmpty { columns.reserveCapacity(2 * all.count + 8) }
    return all.indices.map { newColumn(all[$0], of: table, alias: alias, depth: depth) }
  }

  func newColumn(_ column: ColumnDescriptor, of table: TableDescriptor, alias: String, depth: Int) -> ColumnID {
    let id = newColumn(column.name, of: alias, type: column.type, modifier: column.modifier, depth: depth)
    columns[id].origin = (table.oid, column.id)
    setCollation(of: id, from: column)
    return id
  }

  package func reference(_ id: ColumnID) -> Expression {
    var expression = Expression(.column(id), type: columns[id].type, modifier: columns[id].modifier)
    expression.fields = columns[id].fields
    return expression
  }

  /// Returns a reference to a column that holds the results of `value`. Expressions that differ only in their COLLATE clauses
  /// share a column, so the reference keeps the collation of `value`.
  func reference(_ id: ColumnID, replacing value: Expression) -> Expression {
    var result = reference(id)
    guard usesCollations else { return result }
    if !CollationBinder(self).agree(value, result) {
      result.collation = CollationDerivation(of: [value], columns: columns).effective ?? .default
    }
    return result
  }

  /// Computes a query's outputs into new columns, which belong to the query at `depth`.
  func materialize(_ query: BoundQuery, as alias: String? = nil, depth: Int = .max) throws -> (
    plan: Plan, columns: [ColumnID]
  ) {
    var ids: [ColumnID] = []
    ids.reserveCapacity(query.outputs.count)
    let projections = try query.outputs.map { output in
      let value = try resolvingUnknown(output.value)
      ids.append(newColumn(output.name, of: alias, like: value, depth: depth))
      return Projection(column: ids[ids.count - 1], value: value)
    }
    return (query.plan.projecting(projections), ids)
  }

  /// Returns a scope with the columns of one row of a table.
  package func scope(for table: TableDescriptor) -> (scope: Scope, columns: [ColumnID]) {
    let scope = Scope()
    let ids = newColumns(of: table, alias: table.name, depth: 0)
    scope.add(
      Scope.Range(
        alias: table.name, columns: zip(table.columns, ids).map { Output(name: $0.name, value: reference($1)) }))
    return (scope, ids)
  }
}

extension Binder: SchemaAuthorizer {
  /// Other roles can use the plan, so it also gets the requirement.
  package func authorizeUsage(of schema: SchemaDescriptor) throws {
    guard !namedSchemas.contains(schema.oid) else { return }
    try resolver.authorizer?.authorizeUsage(of: schema)
    namedSchemas.insert(schema.oid)
    requirements.append(Requirement(object: Securable(schema, in: context.database), privileges: .usage))
  }
}

/// A named value: a column of a result or of a table in FROM.
package struct Output {
  package var name: String
  package var value: Expression
}

/// A plan and the outputs that are yet to be computed from its columns. A literal's type may still be unknown.
package struct BoundQuery {
  var plan: Plan
  package var outputs: [Output]
}

/// Why a statement is bound. Only a plan for `execution` may be run. Only there must ON CONFLICT have a usable arbiter, and a published
/// table a replica identity.
package enum BindingPurpose {
  case execution
  /// Parse or PREPARE needs the types. The arbiter of ON CONFLICT can depend on the values of parameters.
  case description
  /// The body of a new routine is checked, and will be stored. A dump adds the keys after the routines.
  case bodyCheck
}
