import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

// The definitions in the catalog: defaults, checks, indexes and views.

/// The bound expressions of a table, which every write must respect.
package struct TableRules {
  package let table: TableDescriptor
  /// The columns that the expressions use, one for each of the table's.
  package let columns: [ColumnID]
  /// One for each of the table's checks, and one for each of its secondary indexes.
  package var checks: [Expression]
  package var indexes: [IndexRule]
  /// The value of each generated column.
  package var generated: [(position: Int, value: Expression)] = []
  /// The positions of the generated columns that an update does not compute again. See `noteUpdate`.
  package var keptGenerated: [Int] = []
  /// Set by whoever writes new rows to a partition.
  package var partition: PartitionConstraint?
  /// The partitioned table that the statement names, if this is one of its partitions.
  package var routedFrom: OID?
  package var unpublishable: UnpublishableChanges?
  /// Whether any publication includes the table.
  package var isPublished = false
}

/// An index with its expressions bound.
package struct IndexRule {
  package let index: IndexDescriptor
  /// One for each key column.
  package var keys: [Expression]
  /// The conditions of a partial index.
  package var predicate: [Expression]

  package var isComputed: Bool { index.predicate != nil || index.columns.contains { $0.id == 0 } }

  /// Whether the expressions can call a user's function, also through the constraints of a domain.
  package var callsUserCode: Bool {
    (keys + predicate).contains { expression in
      expression.contains { node in
        guard let function = node.appliedFunction else { return node.operation == .domainCheck }
        let routine = function.definition.flatMap { $0 as? BoundRoutine }
        return function.traits.contains(.checksDomains) || routine != nil && routine?.declared.language != .c
      }
    }
  }

  /// The distinct collators by which the expressions compare text or map its case, with this node's versions.
  package var expressionCollators: [CollatorIdentity] {
    var found: [CollatorIdentity] = []
    for expression in keys + predicate {
      expression.forEach { node in
        if let identity = node.appliedFunction?.collator?.identity, !found.contains(identity) { found.append(identity) }
      }
    }
    return found
  }
}

extension Binder {
  /// Binds an expression of the catalog. `ids` has one column for each of the table's. Without a table, the caller names the author.
  func bind(_ stored: StoredExpression, in table: TableDescriptor? = nil, columns ids: [ColumnID] = []) throws
    -> Expression
  {
    try bind(stored, in: table, columns: ids, by: table.map(authors) ?? [])
  }

  private func bind(
    _ stored: StoredExpression, in table: TableDescriptor?, columns ids: [ColumnID], by writers: [CodeAuthor]
  ) throws -> Expression {
    // The expression must mean the same wherever the row comes from.
    for (column, id) in zip(table?.columns ?? [], ids) { setCollation(of: id, from: column) }
    let scope = Scope()
    scope.add(
      Scope.Range(
        alias: "", columns: zip(table?.columns ?? [], ids).map { Output(name: String($0.id), value: reference($1)) }))
    let expression = try writtenBy(writers) { try bind(stored: stored, in: scope) }
    // A default has the version of the statement that uses it.
    return table == nil ? expression : PatternPinner(self).pin(expression, boundFrom: stored)
  }

  func bind(stored: StoredExpression, in scope: Scope) throws -> Expression {
    // The default of a parameter is bound within another expression or a view, whose locations refer to another text.
    let wasBindingStored = exchange(&isBindingStored, with: true)
    let outerView = view.take()
    defer {
      isBindingStored = wasBindingStored
      view = outerView
    }
    context.charge(work: Parser.work(bytes: stored.text.utf8.count))
    do { return try bind(ParsedExpressions.syntax(of: stored.text), in: scope, clause: .check) } catch var error
      as SQLError
    {
      error.location = nil
      throw error
    }
  }

  /// Whether a stored expression of a table or a domain may match a regular expression, and does so with PCRE2.
  package func usesPCRE2(_ stored: StoredExpression, in table: TableDescriptor) throws -> Bool {
    try stored.patternVersion == nil && bind(stored, in: table, columns: scope(for: table).columns).usesPCRE2
  }

  /// Returns the form in which an expression over a table's columns is stored.
  package func stored(_ expression: Expression) throws -> StoredExpression {
    var stored = StoredExpression(text: try Deparser(self, isStored: true).text(expression))
    stored.columns = expression.freeColumns.compactMap { columns[$0].origin?.column }.sorted()
    var objects: Set<OID> = []
    var functions: [Function] = []
    expression.forEach { node in
      if case .call(let function) = node.operation { functions.append(function) }
      if let routine = node.routine, routine.operation == nil { objects.insert(routine.declared.oid) }
      objects.formUnion(self.objects(namedBy: node))
      if let object = node.type.dependency { objects.insert(object) }
      if let collation = node.collation?.dependency { objects.insert(collation) }
      if let addOn = addOn(usedBy: node) { objects.insert(addOn) }
    }
    try functions.forEach(checkCanStore)
    stored.objects = objects.sorted()
    stored.patternVersion = PatternPinner(self).storedVersion(of: expression)
    return stored
  }

  /// The built-in functions that release 1.2 lacks. The tests of the upgrade compare the functions of both releases.
  static let functionsOfFourthVersion: Set<String> = {
    var names: [String] = ["fs_as_of", "fs_last_commit", "fs_old_patterns", "fs_snapshot_at", "pg_ls_tmpdir"]
    names += ["ishorizontal", "isvertical", "npoints", "point", "point_send", "poly_send"]
    for kind in ["relation", "attribute", "extended"] {
      names += ["pg_restore_\(kind)_stats", "pg_clear_\(kind)_stats"]
    }
    return Set(names + HashFunctions.names)
  }()

  /// Whether text means what it did in release 1.2: at cluster version 3, and within the routines that an unconverted index or constraint
  /// calls (Docs/Decisions/0394). `PatternSearch` must recognize each construct whose meaning depends on this.
  var keepsThirdVersion: Bool { context.patternVersion == .pcre2 }

  /// Returns the built-in type that a name means. In release 1.2, `point` and `polygon` could only be a user's types.
  func builtInType(named name: Syntax.Name) throws -> SQLType? {
    guard name.schema ?? "pg_catalog" == "pg_catalog", let type = SQLType(name: name.name) else { return nil }
    guard (type.element ?? type).isPlanar, name.schema == nil, !isInDefinition, keepsThirdVersion else { return type }
    return try names.findType(name)?.dependency == nil ? type : nil
  }

  /// The system tables that release 1.2 lacks.
  private static let tablesOfFourthVersion: Set<String> = [
    "fs_all_rewrites", "fs_busiest_tenants", "fs_rewrites", "fs_sizes", "pg_stat_progress_analyze", "pg_statistic",
  ]

  /// Throws 55000 if a node of the previous release could not read a definition with this call.
  func checkCanStore(callOf function: Function) throws {
    for type in function.parameters + [function.result] { try checkCanUse(type) }
    if CheckedComparisons.contains(function) {
      try context.require(.fourth, for: "a definition that compares records or arrays whose parts cannot be compared")
    }
    guard function.definition == nil, Self.functionsOfFourthVersion.contains(function.name) else { return }
    try context.require(.fourth, for: "the function \(function.name) in a definition")
  }

  /// Throws 55000 for a built-in type that a node of the previous release lacks.
  func checkCanUse(_ type: SQLType) throws {
    guard (type.element ?? type).isPlanar, !isInDefinition else { return }
    try context.require(.fourth, for: "the type \(type.displayName)")
  }

  /// Whether the text that is being bound was stored before cluster version 3. It keeps the types that release 1.1 gave it, which has
  /// `bigint` in place of `xid8`, and `oid` in place of `xid`.
  var followsPreviousRelease: Bool { view != nil && view?.resolution == nil }

  /// The functions that have returned a `bigint` in release 1.1, and those that still do. Never iterated.
  static let transactionIDFunctions = [
    "pg_current_xact_id": "txid_current", "pg_current_xact_id_if_assigned": "txid_current_if_assigned",
  ]

  /// Gives a call of `pg_current_xact_id` the type that it has in the definitions of release 1.1. A newer stored expression casts
  /// the call to `xid8`, and does not get here.
  func withPreviousType(_ value: Expression) throws -> Expression {
    guard followsPreviousRelease || isBindingStored, value.arguments.isEmpty,
      let previous = value.function.flatMap({ Self.transactionIDFunctions[$0.name] })
    else { return value }
    return try call(previous, [])
  }

  package func rule(for index: IndexDescriptor, of table: TableDescriptor, columns ids: [ColumnID]) throws -> IndexRule
  {
    // The owners of the tables above a partition have not written an index that only the partition has.
    let writers = index.inheritedFrom == nil ? [.role(table.owner)] : authors(of: table)
    let rule = IndexRule(
      index: index,
      keys: try index.columns.map { key in
        try key.expression.map { try resolvingUnknown(bind($0, in: table, columns: ids, by: writers)) }
          ?? reference(ids[table.position(ofColumn: key.id)])
      },
      predicate: try index.predicate.map {
        try require(bind($0, in: table, columns: ids, by: writers), toBe: .bool, in: "CHECK").conjuncts
      } ?? [])
    if rule.isComputed, table.indexes.contains(where: { $0.oid == index.oid }) { try checkStyle(for: rule) }
    return table.isPartitioned && rule.isComputed ? PatternPinner(self).checkingPartitions(rule, of: table) : rule
  }

  /// Release 1.0 had only the standard style, and therefore let an index convert dates and intervals to and from text. Its
  /// entries would not match those computed in another style.
  private func checkStyle(for rule: IndexRule) throws {
    guard context.dateTimeStyle != .standard, !(rule.keys + rule.predicate).allSatisfy(\.isImmutable) else { return }
    throw SQLError.unsupported(
      "using the index \"\(rule.index.name)\" with this DateStyle or IntervalStyle",
      hint: "The index converts a date or an interval to or from text. Drop it, or reset both parameters.")
  }

  package func rules(for table: TableDescriptor, columns given: [ColumnID]? = nil) throws -> TableRules {
    let ids = given ?? newColumns(of: table, alias: table.name, depth: 0)
    return TableRules(
      table: table, columns: ids,
      checks: try table.checks.map { try condition($0.expression, in: table, columns: ids) },
      indexes: try table.indexes.map { try rule(for: $0, of: table, columns: ids) },
      generated: try generatedValues(of: table, columns: ids),
      unpublishable: UnpublishableChanges.of(table, in: resolver.catalog.stored),
      isPublished: resolver.catalog.stored.publishes(table))
  }

  package func condition(_ stored: StoredExpression, in table: TableDescriptor, columns ids: [ColumnID]) throws
    -> Expression
  {
    try require(bind(stored, in: table, columns: ids), toBe: .bool, in: "CHECK")
  }

  package func defaultValue(of column: ColumnDescriptor, in table: TableDescriptor) throws -> Expression {
    if column.generation != nil { return Expression(.null, type: column.type, modifier: column.modifier) }
    guard let stored = column.defaultValue ?? domainDefault(of: column.type) else {
      return try assign(stored: Expression(.null, type: .unknown), to: column)
    }
    var owners = authors(of: table) + viewOwners
    if column.defaultValue == nil, let domain = column.type.definition { owners.append(.role(domain.owner)) }
    return try writtenBy(owners) {
      var value = try bind(stored)
      if column.identity != nil { value = Expression(.call(context.nextIdentity), value.arguments, type: .int8) }
      return try assign(stored: value, to: column)
    }
  }

  /// Converts the value of a default or a generated column. The cast belongs to the column's definition, not to the statement.
  func assign(stored value: Expression, to column: ColumnDescriptor) throws -> Expression {
    let wasInternal = exchange(&isInternal, with: false)
    defer { isInternal = wasInternal }
    return try assign(value, to: column)
  }

  // MARK: - Names

  /// Resolves the name of a relation in FROM. Within a view, also returns the columns that the relation had.
  func relation(_ name: Syntax.Name, hasAlias: Bool) throws -> (Relation, ViewDescriptor.Reference?) {
    guard let view else {
      precondition(!isInternal || name.schema != nil, "internal text qualifies the names of relations")
      let relation = try names.relation(name)
      if activeRecorder != nil, case .system(let table) = relation, Self.tablesOfFourthVersion.contains(table.name) {
        try context.require(.fourth, for: "the system table \(table.name) in a definition")
      }
      let columns = relation.columns.map { ViewDescriptor.Reference.Column(id: $0.id, name: $0.name) }
      var reference = ViewDescriptor.Reference(
        location: name.location, oid: relation.identity.oid, columns: columns, hasAlias: hasAlias)
      if case .system(let table) = relation, table.version != .v15 { reference.postgresVersion = table.version }
      references.append(reference)
      return (relation, nil)
    }
    // An implicit table has another OID on a standby, after a restore and once it is registered. Its storage does not change.
    func find(_ reference: ViewDescriptor.Reference) -> Relation? {
      if reference.oid < 16_384 {
        let tables = names.catalog.context.systemTables(of: reference.postgresVersion ?? .v15)
        return tables.withOID(reference.oid).map(Relation.system)
      }
      guard reference.oid >= TableDescriptor.firstImplicitOID else { return names.catalog.relation(reference.oid) }
      guard let storage = names.catalog.directory?.table(named: name.name),
        storage.description.columns.elementsEqual(
          reference.columns ?? [], by: { $0.id == $1.id && $0.name === $1.name })
      else { return nil }
      return names.catalog.table(storedIn: storage).map(Relation.table)
    }
    guard let reference = view.references.first(where: { $0.location == name.location }),
      let relation = find(reference)
    else { throw SQLError(.undefinedTable, "relation \"\(name.description)\" of view \"\(view.name)\" does not exist") }
    if view.oid.isTemporary, !Set(reference.usedColumns).isSubset(of: relation.columns.map { $0.id }) {
      throw SQLError(.undefinedColumn, "another session has dropped a column that \"\(view.name)\" uses")
    }
    return (relation, reference.renumbered(for: relation))
  }

  /// Resolves a type's name. Throws 42704, or 0A000 for a type that only PostgreSQL has.
  package func resolve(_ syntax: Syntax.TypeName) throws -> (type: SQLType, modifier: Int32) {
    let name = syntax.name
    do {
      guard let base = try baseType(name), !base.isPolymorphic, base != .trigger else { throw try missingType(name) }
      return (syntax.isArray ? try base.arrayType() : base, try syntax.modifier(for: base))
    } catch let error as SQLError { throw error.located(at: name.location) }
  }

  /// Returns nil unless the name is that of a type.
  func baseType(_ name: Syntax.Name) throws -> SQLType? {
    // A later release may have a built-in type with the name of the user's.
    if let reference = storedReference(at: name.location) { return names.catalog.type(of: reference) }
    if let builtIn = try builtInType(named: name) {
      try checkCanUse(builtIn)
      return builtIn
    }
    if isBindingStored {
      return OID(name.name).flatMap(names.catalog.type(definedBy:))
        ?? name.schema.flatMap { OID($0) }.flatMap { _ in names.catalog.providedType(named: name.name) }
    }
    guard view == nil, let type = try names.findType(name), let object = type.dependency else { return nil }
    if InformationDomains.oids.contains(object) { try context.require(.fourth, for: "the type \(type.displayName)") }
    var reference = ViewDescriptor.Reference(location: name.location, oid: object)
    if !type.isEnum || type.isDomain { reference.isArrayType = type.isArrayOfDefinition }
    reference.memberName = type.memberName
    references.append(reference)
    return type
  }

  // MARK: - Views

  /// Returns the plan of a view's query, and one column for each of the view's.
  func expand(_ expanded: ViewDescriptor, as alias: String, depth: Int) throws -> (plan: Plan, columns: [ColumnID]) {
    var query = try query(of: expanded, depth: depth)
    guard query.outputs.count == expanded.columns.count else { throw SQLError.invalidCatalog }
    guard
      !expanded.oid.isTemporary
        || zip(expanded.columns, query.outputs).allSatisfy({ $0.type == $1.value.type || $1.value.type == .unknown })
    else {
      throw SQLError(
        .objectNotInPrerequisiteState, "another session has changed a column that view \"\(expanded.name)\" uses",
        hint: "Drop the view, and create it again.")
    }
    query.outputs = zip(expanded.columns, query.outputs).map { Output(name: $0.name, value: $1.value) }
    let (plan, ids) = try materialize(query, as: alias, depth: depth)
    return (expanded.isSecurityBarrier ? security.barrier(over: plan) : plan, ids)
  }

  /// Plans the insertion of a materialized view's rows.
  package func bindRefresh(of table: TableDescriptor) throws -> StatementPlan {
    guard let definition = table.definingView else { preconditionFailure("the table is a materialized view") }
    usesCatalog = true
    let (input, ids) = try expand(definition, as: table.name, depth: 0)
    let change = Modification(rules: try rules(for: table), values: ids.map { reference($0) })
    lockedTables.append(LockedTable(table: table, command: change.verb, isWritten: true))
    return try finish(BoundQuery(plan: Plan(.modify(change), input), outputs: []), verb: change.verb)
  }

  package func query(of expanded: ViewDescriptor, depth: Int) throws -> BoundQuery {
    let outer = view
    view = expanded
    defer { view = outer }
    context.charge(work: Parser.work(bytes: expanded.text.utf8.count))
    do {
      // The built-in views are the administrator's, and the system authority reads them.
      return try writtenBy([.role(expanded.owner)].filter { $0 != .administrator }) {
        try bind(Parser.query(text: expanded.text), in: Scope(level: Scope.Level(depth: depth)))
      }
    } catch var error as SQLError {
      error.location = nil
      throw error
    }
  }
}

extension Plan {
  /// Visits every node, also those of subqueries and common tables. A node that is shared is visited once.
  package func forEachNested(_ visit: (Plan) -> Void) {
    var waiting = [self]
    var seen = Set<ObjectIdentifier>()
    while let plan = waiting.popLast() {
      plan.forEach { node in
        visit(node)
        if case .commonTable(let table, _) = node.operation, seen.insert(ObjectIdentifier(table)).inserted {
          waiting.append(table.plan)
        }
        for expression in node.expressions {
          expression.forEach {
            if let subquery = $0.subquery, seen.insert(ObjectIdentifier(subquery)).inserted {
              waiting.append(subquery.plan)
            }
          }
        }
      }
    }
  }
}
