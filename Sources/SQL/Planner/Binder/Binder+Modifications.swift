import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

// INSERT, UPDATE and DELETE.

extension Binder {
  func bind(_ syntax: Syntax.Modification, in parent: Scope, isTopLevel: Bool) throws -> (
    query: BoundQuery, verb: String
  ) {
    if case .merge(let clauses) = syntax.action {
      var merge = try MergeBinder(self, syntax, clauses, in: parent, isTopLevel: isTopLevel)
      return (try merge.bind(), "MERGE")
    }
    let outer = try bind(syntax.with, in: parent, isTopLevel: isTopLevel)
    let scope = Scope(parent: outer)
    let relation = try changedRelation(syntax.table)
    references.append(.init(location: syntax.table.location, oid: relation.identity.oid))
    let target = pinningColumns(
      of: try target(relation, isOnly: syntax.table.isOnly, for: syntax.event, alias: syntax.alias, in: scope),
      at: syntax.table.location)
    let scan = target.scan
    let table = scan.table
    let assignments: [Syntax.Assignment]
    var change = Modification(rules: try rules(for: table, columns: scan.columns))
    if target.isBaseView { change.viewEvent = syntax.event }
    change.viewChecks = target.checks
    change.partitions = scan.partitions
    if !target.isThroughView { scan.partitions?.applyOnly(of: syntax.table) }
    var input: Plan
    var privileges = Privileges.insert
    var used = [Expression]()
    if case .insert(let names, let source, let overriding, let onConflict) = syntax.action {
      let columns = InsertTargets(try names.map(target.baseName), paths: syntax.paths)
      (input, change.values) = try insertion(into: target, columns, source, overriding, in: outer)
      if let error = target.defaultError { throw error }
      assignments = try target.forBase(syntax.assignments)
      scope.add(target.source.ranges, visible: target.source.visible)
      change.onConflict = try onConflict.map { try bind($0, assignments, target, in: outer) }
      change.mayRepeatRows = change.onConflict?.values != nil
      if change.mayRepeatRows { privileges.insert(.update) }
      if let onConflict, onConflict.constraint != nil || !onConflict.columns.isEmpty { privileges.insert(.select) }
    } else {
      assignments = try target.forBase(syntax.assignments)
      let source = try bind(syntax.from, after: target.source, in: scope) ?? target.source
      scope.add(source.ranges, visible: source.visible)
      used = try bindCondition(syntax.condition, in: scope, clause: .condition)
      if let cursor = syntax.cursor {
        guard relation.kind == .table else { throw SQLError.unsupported("WHERE CURRENT OF on a view") }
        used = [try isCurrentRow(of: cursor, in: scan)]
      }
      if syntax.event == .update { change.values = try bind(assignments, to: scan, in: scope) }
      if !target.isBaseView { change.source = scan }
      change.recheck = target.conditions + used
      change.mayRepeatRows = !syntax.from.isEmpty
      input = source.plan.filtered(by: change.recheck)
      change.recheck = target.securedConditions + change.recheck
      privileges = syntax.event == .update ? .update : .delete
      if let values = change.values {
        used += try assignments.flatMap(\.columns).flatMap { values[try table.position(of: $0)].assignedOperands }
      }
    }
    var outputs: [Output] = []
    if !syntax.returning.isEmpty {
      let returning = ReturningBinder(
        self, target, event: change.onConflict?.values == nil ? syntax.event : nil, in: scope)
      outputs = try returning.bind(syntax.returning)
      change.changeColumns = returning.changeColumns
    }
    let reads = change.changeColumns.readsOldRow || (used + outputs.map(\.value)).contains(where: target.isRead)
    try PolicyBinder(scan, self)?.restrict(&change, input: &input, reads: reads || privileges.contains(.select))
    if change.onConflict?.values != nil { change.policyChecks += target.conflictChecks }
    if usesSystemColumns, !target.isBaseView {
      try SystemColumnBinder.checkAreUnused(scan.hiddenColumns, byNewRowsOf: change)
      change.returnedHiddenColumns = scan.hiddenColumns
    }
    need(reads ? [privileges, .select] : privileges, on: target)
    change.buffersInput = isReadAgain(table) || scan.partitions != nil && syntax.event == .update
    return (BoundQuery(plan: try plan(change, input, assignments: assignments), outputs: outputs), change.verb)
  }

  /// Resolves the table or the view that a statement changes. PostgreSQL lets a superuser change its system tables.
  func changedRelation(_ name: Syntax.Name) throws -> Relation {
    let relation = try names.relation(name)
    switch relation {
    case .view: return relation
    case .table(let table):
      try table.checkIsNotMaterialized(to: "change")
      return relation
    case .system where try context.isSuperuser():
      throw SQLError.unsupported("changing the system table \"\(name.name)\"", at: name.location)
    default: return .table(try names.table(name))
    }
  }

  /// Adds the table's triggers and generated columns.
  func plan(_ original: Modification, _ input: Plan, assignments: [Syntax.Assignment] = []) throws -> Plan {
    var change = original
    var table = try names.catalog.stored.withStatementTriggersOfLogicalTable(change.table)
    if let unpublishable = change.rules.unpublishable, change.viewEvent == nil, purpose == .execution,
      security.appliesPolicies
    {
      try change.events.forEach(unpublishable.check)
    }
    if !table.triggers.isEmpty || change.partitions != nil {
      let assigned: [UInt16] = try assignments.flatMap { $0.columns }.map {
        table.columns[try table.position(of: $0)].id
      }
      change.rules.noteUpdate(assigning: assigned)
      if let tree = change.partitions {
        try tree.prepareToWrite(change.events, assigning: assigned, self)
        table.triggers.removeAll { $0.isForEachRow }
      }
      change.triggers = try triggers(of: table, for: change.events, assigned: assigned)
      if let triggers = change.triggers { noteRoutine(isVolatile: triggers.interruptsStatement) }
    }
    if table.partitionOf != nil {
      change.rules.partition = try PartitionConstraint(change.rules, in: names.catalog.stored, self)
    }
    if !change.rules.generated.isEmpty, !change.isRouted { change.addGeneratedValues() }
    lockedTables.append(LockedTable(table: table, command: change.verb, isWritten: true))
    return Plan(.modify(change), input)
  }

  // MARK: - INSERT

  /// Returns the positions of the named columns, or of all columns.
  package func positions(of names: [Syntax.Name], in table: TableDescriptor) throws -> [Int] {
    var positions: [Int] = []
    for name in names {
      let position = try table.position(of: name)
      guard !positions.contains(position) else {
        throw SQLError(.duplicateColumn, "column \"\(name.name)\" specified more than once", at: name.location)
      }
      positions.append(position)
    }
    return names.isEmpty ? Array(table.columns.indices) : positions
  }

  /// Plans the insertion of rows that have a value of the column's type and modifier for each of the returned `positions`. The
  /// input is a placeholder. With `marksDefaults`, it continues with a Boolean for each value, which selects the default instead.
  package func bindCopy(
    into name: Syntax.Name, columns named: [Syntax.Name], where condition: Syntax.Expression? = nil,
    marksDefaults: Bool = false
  ) throws -> (plan: StatementPlan, table: TableDescriptor, positions: [Int]) {
    if let error = names.missingSchema(of: name) { throw error }
    let relation = try names.relation(name)
    if case .view(let view) = relation, !view.hasInsteadOfTrigger(for: .insert) {
      throw SQLError(
        .wrongObjectType, "cannot copy to view \"\(view.name)\"",
        hint: "Create an INSTEAD OF INSERT trigger on the view.")
    }
    let table = try relation.asTable ?? names.table(name)
    try table.checkIsNotMaterialized(to: "copy to")
    let copied = try table.copiedColumns(named)
    let positions: [Int] = try copied.isEmpty ? [] : positions(of: copied, in: table)
    let ids = positions.map { position in
      let column = table.columns[position]
      return newColumn(column.name, type: column.type, modifier: column.modifier, depth: 0)
    }
    let marks: [ColumnID] = marksDefaults ? ids.map { _ in newColumn("default", type: .bool, depth: 0) } : []
    let values = try table.columns.enumerated().map { (position, column) -> Expression in
      guard let index = positions.firstIndex(of: position) else { return try defaultValue(of: column, in: table) }
      let given = try checkingDomains(of: reference(ids[index]), as: column.type)
      guard marksDefaults else { return given }
      let branches = [reference(marks[index]), try defaultValue(of: column, in: table), given]
      return Expression(.conditional, branches, type: column.type, modifier: column.modifier)
    }
    var change = Modification(rules: try rules(for: table), values: values)
    if relation.kind == .view { change.viewEvent = .insert }
    if table.isPartitioned {
      change.partitions = try PartitionTree(table, columns: change.columns, alias: table.name, depth: 0, self)
    }
    var input = Plan(.values(ids + marks, rows: []))
    let used = UsedColumns()
    if let condition {
      // The condition sees the whole row, with its defaults.
      let row = scope(for: table)
      let filter = Expression.all(try bindCondition(condition, in: row.scope, clause: .copyCondition))
      guard filter.freeColumns.isDisjoint(with: table.generatedPositions.map { row.columns[$0] }) else {
        throw SQLError(.invalidColumnReference, "the condition of COPY FROM cannot use a generated column")
      }
      let read = filter.freeColumns
      for (column, id) in zip(table.columns, row.columns) where read.contains(id) { used.selected.insert(column.id) }
      let projections = zip(row.columns, values).map { Projection(column: $0, value: $1) }
      input = Plan(.filter([filter]), Plan(.project(projections), input))
      change.values = row.columns.map { reference($0) }
    }
    guard try !table.rowSecurity.isEnabled || context.policies(of: table, for: nil) == nil else {
      throw SQLError.unsupported("COPY FROM under row-level security", hint: "Use INSERT.")
    }
    used.inserted = Set(positions.map { table.columns[$0].id })
    need(used.selected.isEmpty ? .insert : [.insert, .select], on: relation, columns: used)
    let query = BoundQuery(plan: try plan(change, input), outputs: [])
    return (try finish(query, verb: "COPY"), table, positions)
  }

  /// Returns the input, and the value of each of the table's columns.
  func insertion(
    into target: ModificationTarget, _ targets: InsertTargets, _ source: Syntax.Query?,
    _ overriding: Syntax.Modification.Overriding?, in scope: Scope
  ) throws -> (Plan, [Expression]) {
    let names = targets.columns
    let table = target.scan.table
    let isImplied = names.isEmpty && target.isThroughView
    let positions: [Int] = try isImplied ? target.leadingPositions : positions(of: names, in: table)
    func checkWidth(_ count: Int) throws {
      security.columns.note(\.inserted, at: Set(positions.prefix(count)), of: target.scan)
      if isImplied, count <= target.source.visible.count {
        for column in target.relations.last?.columns.prefix(count) ?? [] {
          _ = try target.baseName(of: Syntax.Name(name: column.name))
        }
      }
      guard count > positions.count || count < positions.count && !names.isEmpty else { return }
      throw SQLError(
        .syntaxError,
        count > positions.count
          ? "INSERT has more expressions than target columns" : "INSERT has more target columns than expressions")
    }
    /// Returns nil if the column's default applies instead.
    func given(_ value: Expression, at index: Int) throws -> Expression? {
      let column = table.columns[positions[index]]
      guard column.generation == nil else { throw column.givenValueError }
      guard column.identity != .always || overriding != nil else {
        throw SQLError(
          .generatedAlways, "cannot insert a non-DEFAULT value into column \"\(column.name)\"",
          detail: "Column \"\(column.name)\" is an identity column defined as GENERATED ALWAYS.",
          hint: "Use OVERRIDING SYSTEM VALUE to override.")
      }
      return column.identity != nil && overriding == .userValue ? nil : try assign(value, to: column)
    }
    var plan = Plan.unit
    var values = [Expression?]()
    if let source, source.isPlain, case .values(let syntax) = source.body {
      let inner = Scope(parent: scope)
      inner.level.isInsertedRow = syntax.count == 1
      let literals = try LiteralColumns(of: syntax, in: inner, self) { index, samples in
        guard index < positions.count, !targets.hasParts else { return nil }
        let converted = try samples.compactMap { try given($0, at: index) }
        return converted.count == samples.count ? converted : nil
      }
      var rows = try bind(rows: syntax, except: literals, in: inner)
      if targets.hasParts { rows = try rows.map { try targets.merge($0, into: table, self, in: Scope(parent: scope)) } }
      try checkWidth(rows[0].count)
      for row in rows.indices {
        for index in rows[row].indices where !literals.has(index) {
          if let item = rows[row][index] { rows[row][index] = try given(item, at: index) }
        }
      }
      guard rows[0].contains(where: { $0?.returnsSet == true }) else {
        return try valuesInput(rows, literals, positions: Array(positions.prefix(rows[0].count)), of: table)
      }
      var projector = Projector(self, depth: inner.depth)
      values = rows[0].map { $0.map { reference(projector.column(for: $0)) } }
      plan = projector.computing(over: plan)
    } else if let source {
      var query = try bind(source, in: scope)
      if targets.hasParts {
        let merged = try targets.merge(query.outputs.map { $0.value }, into: table, self, in: Scope(parent: scope))
        query.outputs = merged.compactMap { $0 }.map { Output(name: "?column?", value: $0) }
      }
      try checkWidth(query.outputs.count)
      let converted = try query.outputs.enumerated().map { try given($1.value, at: $0) }
      query.outputs = zip(query.outputs, converted).map { Output(name: $0.name, value: $1 ?? $0.value) }
      let materialized = try materialize(query)
      (plan, values) = (materialized.plan, zip(converted, materialized.columns).map { $0 == nil ? nil : reference($1) })
    }
    return (
      plan,
      try table.columns.enumerated().map { position, column in
        try positions.firstIndex(of: position).flatMap { values.element(wrapping: $0) ?? nil }
          ?? defaultValue(of: column, in: table)
      }
    )
  }

  /// Returns the input for VALUES, and the value of each of the table's columns. Each row has a value for each of `positions`, or
  /// nil for DEFAULT and for the columns in `literals`.
  ///
  /// PostgreSQL evaluates a single row in the order of the table's columns. It evaluates each of several rows as it is written,
  /// followed by the defaults of the omitted columns. Unless that order is observable, a column that has only DEFAULT is treated as
  /// omitted, so that its default is computed for all rows at once.
  private func valuesInput(
    _ rows: [[Expression?]], _ literals: LiteralColumns, positions: [Int], of table: TableDescriptor
  ) throws -> (Plan, [Expression]) {
    var lists: [Projection] = []
    // At first, a column has its default if any row needs that.
    var values = try table.columns.enumerated().map { position, column in
      let index = positions.firstIndex(of: position)
      if let array = index.flatMap({ literals[$0] }) {
        let id = newColumn(column.name, type: column.type, modifier: column.modifier, depth: 0)
        lists.append(Projection(column: id, value: array))
        return reference(id)
      }
      return try index.flatMap { index in rows.allSatisfy { $0[index] != nil } ? rows[0][index] : nil }
        ?? defaultValue(of: column, in: table)
    }
    let keepsOrder = volatileCalls.dependOnOrder
    guard !keepsOrder || rows.count > 1 else { return (.unit, values) }
    let listed = positions.indices.filter { index in
      !literals.has(index) && (keepsOrder || rows.contains { $0[index] != nil })
    }
    let filled = rows.map { row in listed.map { row[$0] ?? values[positions[$0]] } }
    let ids = listed.map { index in
      let column = table.columns[positions[index]]
      let id = newColumn(column.name, type: column.type, modifier: column.modifier, depth: 0)
      values[positions[index]] = reference(id)
      return id
    }
    return (Plan(.values(ids, rows: filled, lists: lists)), values)
  }

  private func bind(
    _ syntax: Syntax.OnConflict, _ assignments: [Syntax.Assignment], _ target: ModificationTarget, in outer: Scope
  ) throws
    -> Modification.OnConflict
  {
    let scan = target.scan
    let table = scan.table
    let scope = Scope(parent: outer)
    let excluded = newColumns(of: table, alias: "excluded", depth: scope.depth)
    var conflict = Modification.OnConflict(
      arbiters: try arbiters(syntax, of: scan, target.source.ranges[0]).map(\.oid), excluded: excluded)
    scan.partitions?.hasConflictTarget = syntax.constraint != nil || !syntax.columns.isEmpty
    guard syntax.assignments != nil else { return conflict }
    scope.add(target.source.ranges[0])
    scope.add(
      Scope.Range(
        alias: "excluded", columns: target.columns(over: excluded.map { reference($0) })))
    conflict.values = try bind(assignments, to: scan, in: scope)
    conflict.condition = .all(try bindCondition(syntax.condition, in: scope, clause: .condition))
    return conflict
  }

  private func arbiters(_ syntax: Syntax.OnConflict, of scan: Scan, _ target: Scope.Range) throws -> [IndexDescriptor] {
    let found = try indexes(matching: syntax, of: scan, target)
    guard purpose == .execution else { return found }
    guard syntax.assignments == nil || !found.contains(where: { $0.isExclusion }) else {
      throw SQLError(.wrongObjectType, "ON CONFLICT DO UPDATE not supported with exclusion constraints")
    }
    guard !found.contains(where: { $0.isDeferrable }) else {
      throw SQLError(.objectNotInPrerequisiteState, "ON CONFLICT does not support deferrable constraints as arbiters")
    }
    return found
  }

  private func indexes(matching syntax: Syntax.OnConflict, of scan: Scan, _ target: Scope.Range) throws
    -> [IndexDescriptor]
  {
    let table = scan.table
    let unique = scan.indexes.map(\.index).filter { $0.isUnique || $0.conflicts != nil }
    if let name = syntax.constraint {
      guard let index = unique.first(where: { $0.name === name && $0.constraint != nil }) else {
        guard table.constraintNames.contains(exactly: name) else {
          throw SQLError(.undefinedObject, "constraint \"\(name)\" for table \"\(table.name)\" does not exist")
        }
        guard purpose == .execution else { return [] }
        throw SQLError(.wrongObjectType, "constraint in ON CONFLICT clause has no associated index")
      }
      security.columns.note(\.selected, at: Set(index.usedColumns.map(table.position(ofColumn:))), of: scan)
      return [index]
    }
    guard !syntax.columns.isEmpty else {
      guard syntax.assignments != nil else { return unique }
      throw SQLError(
        .syntaxError, "ON CONFLICT DO UPDATE requires inference specification or constraint name",
        hint: "For example, ON CONFLICT (column_name).",
        at: syntax.location)
    }
    let scope = Scope()
    scope.add(target)
    // Equal constants can be spelled differently here and in the catalog.
    let folder = ConstantFolder(context, charging: MemoryReservation(context.memory))
    func folded(_ value: Expression) throws -> Expression {
      try folder.fold(literals?.pinningParameters(in: value) ?? value)
    }
    let wanted = try syntax.columns.map { try folded(bind($0.value, in: scope, clause: .index)) }
    let given = try bindCondition(syntax.predicate, in: scope, clause: .index).flatMap { try folded($0).conjuncts }
    let matches = try scan.indexes.filter { rule in
      guard rule.index.isDeclaredUnique else { return false }
      // The clause only names the index, which then finds the conflicts with its own version of regular expressions.
      let keys = try rule.keys.map { try folder.fold($0.withoutPatternPins) }
      let predicate = try rule.predicate.flatMap { try folder.fold($0.withoutPatternPins).conjuncts }
      return keys.allSatisfy(wanted.contains) && wanted.allSatisfy(keys.contains)
        && predicate.allSatisfy { $0.isImplied(by: given) }
    }.map(\.index)
    guard !matches.isEmpty || purpose != .execution else {
      throw SQLError(
        .invalidColumnReference, "there is no unique or exclusion constraint matching the ON CONFLICT specification")
    }
    return matches
  }

  // MARK: - SET

  /// Returns the new value of each of the table's columns.
  func bind(_ assignments: [Syntax.Assignment], to scan: Scan, in scope: Scope) throws -> [Expression] {
    var values = scan.columns.map(reference)
    var assigned = [Int: Bool]()
    for assignment in assignments {
      for ((name, path), value) in zip(
        zip(assignment.columns, assignment.paths), try sources(of: assignment, in: scope))
      {
        let position = try scan.table.position(of: name)
        let column = scan.table.columns[position]
        let isElement = !path.isEmpty
        guard assigned.updateValue(isElement, forKey: position).map({ $0 && isElement }) ?? true else {
          throw SQLError(.syntaxError, "multiple assignments to same column \"\(name.name)\"")
        }
        guard column.identity != .always && column.generation == nil || value == nil else {
          throw SQLError(.generatedAlways, "column \"\(name.name)\" can only be updated to DEFAULT")
        }
        guard isElement else {
          values[position] = try value.map { try assign($0, to: column) } ?? defaultValue(of: column, in: scan.table)
          continue
        }
        scope.level.clause = .update
        values[position] = try assign(value, to: path, of: values[position], named: name.name, in: scope)
        try countRelation()
      }
    }
    security.columns.note(\.updated, at: Set(assigned.keys), of: scan)
    return values
  }

  /// Returns one value for each assigned column; nil for DEFAULT.
  private func sources(of assignment: Syntax.Assignment, in scope: Scope) throws -> [Expression?] {
    func value(_ syntax: Syntax.Expression) throws -> Expression? {
      if case .defaultValue = syntax.kind { nil } else { try bind(syntax, in: scope, clause: .update) }
    }
    guard assignment.isMultiple else { return [try value(assignment.value)] }
    var values: [Expression?]
    switch assignment.value.kind {
    case .row(let items): values = try items.flatMap { try self.values(of: $0, in: scope, clause: .update) }
    case .scalarSubquery(let syntax):
      scope.level.clause = .update
      var query = try bind(syntax, in: scope)
      let fields = try query.outputs.map { try resolvingUnknown($0.value) }
      var row = Expression(.row, fields, type: .record)
      row.fields = fields.map { Field("", $0.type) }
      query.outputs = [Output(name: "row", value: row)]
      let (plan, outputs) = try materialize(query)
      let shared = Subquery(.scalar, plan, columns: outputs)
      // The results of other subqueries are cached, or are the same each time.
      if shared.isVolatile, !shared.outerColumns.isEmpty {
        shared.usesPerRow = fields.count
        volatileCalls.requireOrder()
      }
      let subquery = Expression(.subquery(shared), type: .record)
      values = fields.enumerated().map { Expression(.field($0), [subquery], type: $1.type) }
    default:
      throw SQLError(
        .featureNotSupported, "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression")
    }
    guard values.count == assignment.columns.count else {
      throw SQLError(.syntaxError, "number of columns does not match number of values")
    }
    return values
  }
}

extension Syntax.Modification {
  fileprivate var event: TriggerEvent {
    switch action {
    case .insert: .insert
    case .update, .merge: .update
    case .delete: .delete
    }
  }

  /// The SET clause of UPDATE or of ON CONFLICT.
  fileprivate var assignments: [Syntax.Assignment] {
    switch action {
    case .insert(_, _, _, let onConflict): onConflict?.assignments ?? []
    case .update(let assignments): assignments
    case .delete, .merge: []
    }
  }
}

extension Expression {
  /// The parts of a column's new value that the SET clause has written. An assignment to an element does not read the array.
  var assignedOperands: [Expression] {
    var operands: [Expression] = []
    var array = operation == .domainCheck ? arguments[0] : self
    while case .replacePart = array.operation {
      operands += array.arguments.dropFirst()
      array = array.arguments[0]
    }
    return operands.isEmpty ? [self] : operands
  }
}
