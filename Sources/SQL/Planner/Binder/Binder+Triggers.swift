import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

// The triggers of a modification, their conditions and their transition tables.

extension Binder {
  /// Returns nil if no trigger can fire. `assigned` has the ids of the columns in SET, if they are known.
  package func triggers(of table: TableDescriptor, for events: [TriggerEvent], assigned: [UInt16]? = nil) throws
    -> TriggerRules?
  {
    guard !table.triggers.isEmpty else { return nil }
    let hasConditions = table.triggers.contains { $0.condition != nil }
    let rows = hasConditions ? triggerScope(for: table, isStored: true) : (scope: Scope(), old: [], new: [])
    let updated = assigned.map(table.updatedColumns)
    let shown = names.catalog.stored.logicalTable(of: table)
    let schema = names.catalog.schema(shown.schema)?.name ?? ""
    var list: [TriggerRules.Rule] = []
    for trigger in table.triggers where trigger.mode != .disabled {
      for event in events where trigger.events.contains(event) {
        if event == .update, let updated, !trigger.watches(anyOf: updated) { continue }
        let site = TriggerCall.Site(
          trigger, event: event, relation: shown.oid, relationName: shown.name, schemaName: schema,
          columns: table.columns, authors: authors(of: table) + [trigger.author.map(CodeAuthor.role) ?? .unrecorded])
        if event == .update { site.updatedColumns = updated }
        let condition: Expression? = try trigger.condition.map { stored in
          try writtenBy(site.authors) { guarded(condition: try bind(stored: stored, in: rows.scope)) }
        }
        list.append(TriggerRules.Rule(site: site, condition: condition))
      }
    }
    return list.isEmpty ? nil : TriggerRules(list, old: rows.old, new: rows.new)
  }

  /// Returns a scope with the rows `old` and `new`. A stored expression names their columns by `numbers`, by default their ids.
  func triggerScope(for table: TableDescriptor, isStored: Bool, numbers: [UInt16]? = nil) -> (
    scope: Scope, old: [ColumnID], new: [ColumnID]
  ) {
    let scope = Scope()
    let numbers: [UInt16] = numbers ?? table.columns.map { $0.id }
    func add(_ alias: String) -> [ColumnID] {
      let ids = newColumns(of: table, alias: alias, depth: 0)
      let named: [Output] = zip(table.columns, ids).map { Output(name: $0.name, value: reference($1)) }
      let numbered: [Output] = zip(numbers, ids).map { Output(name: String($0), value: reference($1)) }
      var range = Scope.Range(alias: alias, columns: isStored ? numbered : named)
      range.rowFields = named
      range.relation = table.oid
      scope.add(range)
      return ids
    }
    return (scope, add("old"), add("new"))
  }

  /// Checks the WHEN clause of a new trigger, and returns its stored form. Throws 42P17.
  package func storedCondition(_ syntax: Syntax.Expression, of trigger: TriggerDescriptor, on table: TableDescriptor)
    throws -> StoredExpression
  {
    let rows = triggerScope(for: table, isStored: false)
    let condition = try require(bind(syntax, in: rows.scope, clause: .trigger), toBe: .bool, in: "WHEN")
    let used = condition.freeColumns
    func forbid(_ ids: [ColumnID], _ kind: String, _ values: String) throws {
      guard !used.isDisjoint(with: ids) else { return }
      throw SQLError(.invalidObjectDefinition, "\(kind) trigger's WHEN condition cannot reference \(values)")
    }
    if !trigger.isForEachRow { try forbid(rows.old + rows.new, "statement", "column values") }
    if trigger.events.contains(.insert) { try forbid(rows.old, "INSERT", "OLD values") }
    if trigger.events.contains(.delete) { try forbid(rows.new, "DELETE", "NEW values") }
    if trigger.timing == .before {
      try forbid(table.generatedPositions.map { rows.new[$0] }, "BEFORE", "NEW generated columns")
    }
    return try stored(condition: condition, on: table)
  }

  /// Returns the WHEN clause of a partitioned table's trigger for a partition, whose columns can have other ids.
  package func copy(condition: StoredExpression, of parent: TableDescriptor, to partition: TableDescriptor) throws
    -> StoredExpression
  {
    let numbers = try parent.columnIDs(partition.columns.map { $0.id }, of: partition)
    let scope = triggerScope(for: partition, isStored: true, numbers: numbers).scope
    return try stored(condition: bind(stored: condition, in: scope), on: partition)
  }

  private func stored(condition: Expression, on table: TableDescriptor) throws -> StoredExpression {
    // A whole row follows the table's columns, and so depends on none of them.
    var result = try stored(condition.replacing { $0.operation == .wholeRow ? Expression(.null, type: .bool) : nil })
    result.columns = Set(result.columns).sorted()
    var deparser = Deparser(self, isStored: true)
    deparser.isTriggerCondition = true
    result.text = try deparser.text(condition)
    // A stored expression must be readable again.
    _ = try bind(stored: result, in: triggerScope(for: table, isStored: true).scope)
    return result
  }

  /// Returns a WHEN clause as this session would write it.
  package func display(condition: StoredExpression, on table: TableDescriptor, isPretty: Bool) throws -> String {
    let expression = try bind(stored: condition, in: triggerScope(for: table, isStored: true).scope)
    var deparser = Deparser(self, isPretty: isPretty)
    deparser.isTriggerCondition = true
    return try deparser.text(expression)
  }

  // MARK: - Transition tables

  func transitionTable(named name: Syntax.Name) -> TransitionTable? {
    name.schema == nil && view == nil ? transitionTables.first { $0.name === name.name } : nil
  }

  /// A transition table is read like a set-returning function, which finds the rows of the running trigger.
  func plan(reading table: TransitionTable, as alias: String, depth: Int) -> Plan {
    let ids = table.columns.map { (column: ColumnDescriptor) -> ColumnID in
      let id = newColumn(column.name, of: alias, type: column.type, modifier: column.modifier, depth: depth)
      setCollation(of: id, from: column)
      return id
    }
    let body = Function.Body.rows(fields: table.columns.map { Field($0.name, $0.type) }) { call in
      guard let source = call.context as? any TransitionTableSource else {
        preconditionFailure("only statements call functions")
      }
      return try source.rows(of: table)
    }
    let call = Expression(.call(Function("transition_table", [], .record, .stable, body)), type: .record)
    return Plan(.functions([(call: call, columns: ids)], ordinality: nil))
  }
}
