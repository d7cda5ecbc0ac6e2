import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

// The system tables and functions that describe triggers, generated columns and updatable views. Foreign keys are not
// implemented by triggers, so `pg_trigger` has no internal rows.

extension SystemTable {
  static let triggerTables: [SystemTable] = [
    SystemTable("pg_trigger", keys: ["oid": .part, "tgrelid": .parent]) { view in
      view.triggers.map { triggerRow($0.trigger, of: $0.relation) }
    },
    SystemTable("triggers", keys: ["event_object_table": .relationName], rows: standardTriggerRows),
    SystemTable("triggered_update_columns", rows: updateColumnRows),
    SystemTable("column_column_usage", rows: columnUsageRows),
  ]

  private static func triggerRow(_ trigger: TriggerDescriptor, of relation: Relation) -> Row {
    var type: Int32 = trigger.timing.bit | (trigger.isForEachRow ? 1 : 0)
    for event in trigger.events { type |= event.bit }
    var row: Row = [
      "oid": .integer(trigger.oid), "tgrelid": .integer(relation.identity.oid), "tgname": .text(trigger.name),
      "tgfoid": .integer(trigger.function), "tgtype": .integer(type), "tgenabled": .text(trigger.mode.rawValue),
      "tgnargs": .integer(trigger.arguments.count),
    ]
    row["tgattr"] = .array(SQLArray(trigger.columns.map { Datum.integer($0) }, of: .int2, lowerBound: 0))
    row["tgparentid"] = .integer(trigger.inheritedFrom ?? 0)
    row["tgargs"] = .bytes(Array(trigger.arguments.map { $0 + "\0" }.joined().utf8))
    row["tgqual"] = trigger.condition.map { Datum.text($0.text) }
    row["tgoldtable"] = trigger.oldTable.map { Datum.text($0) }
    row["tgnewtable"] = trigger.newTable.map { Datum.text($0) }
    guard let constraint = trigger.constraint else { return row }
    row["tgconstraint"] = .integer(constraint.oid)
    row["tgconstrrelid"] = .integer(constraint.referencedTable ?? 0)
    row["tgdeferrable"] = .bool(constraint.isDeferrable)
    row["tginitdeferred"] = .bool(constraint.isInitiallyDeferred)
    return row
  }

  /// Returns the columns that name a trigger, or nil if the user has no privilege on its relation other than SELECT.
  private static func naming(_ trigger: TriggerDescriptor, of relation: Relation, _ view: SystemView) throws -> Row? {
    let principal = try view.principal
    let object = view.access.securable(relation)
    guard principal.owns(object) || !principal.privileges(on: object).subtracting(.select).isEmpty else { return nil }
    let schema = view.schemaName(relation.identity.schema)
    return [
      "trigger_schema": schema, "trigger_name": .text(trigger.name), "event_object_schema": schema,
      "event_object_table": .text(relation.identity.name),
    ]
  }

  @Sendable private static func standardTriggerRows(_ view: SystemView) throws -> [Row] {
    var rows: [Row] = []
    for (trigger, relation) in view.triggers {
      guard var row = try naming(trigger, of: relation, view) else { continue }
      if try view.principal.owns(view.access.securable(relation)) {
        row["action_condition"] = try view.condition(of: trigger, on: relation, isPretty: false).map { Datum.text($0) }
      }
      row["action_statement"] = .text(view.action(of: trigger))
      row["action_orientation"] = .text(trigger.isForEachRow ? "ROW" : "STATEMENT")
      row["action_timing"] = .text(trigger.timing.rawValue)
      row["action_reference_old_table"] = trigger.oldTable.map { Datum.text($0) }
      row["action_reference_new_table"] = trigger.newTable.map { Datum.text($0) }
      let alike = relation.triggers.filter { $0.timing == trigger.timing && $0.isForEachRow == trigger.isForEachRow }
      let earlier = alike.prefix { $0.oid != trigger.oid }
      for event in trigger.events where event != .truncate {
        let count: Int = earlier.count { $0.events.contains(event) }
        row["event_manipulation"] = .text(event.rawValue)
        row["action_order"] = .integer(count + 1)
        rows.append(row)
      }
    }
    return rows
  }

  @Sendable private static func updateColumnRows(_ view: SystemView) throws -> [Row] {
    var rows: [Row] = []
    for (trigger, relation) in view.triggers {
      guard let common = try naming(trigger, of: relation, view) else { continue }
      for column in relation.columns where trigger.columns.contains(column.id) {
        var row = common
        row["event_object_column"] = .text(column.name)
        rows.append(row)
      }
    }
    return rows
  }

  @Sendable private static func columnUsageRows(_ view: SystemView) throws -> [Row] {
    var rows: [Row] = []
    let principal = try view.principal
    for table in view.sources.tables where principal.owns(view.access.securable(.table(table))) {
      for column in table.columns {
        for id in column.generation?.columns ?? [] {
          rows.append([
            "table_schema": view.schemaName(table.schema), "table_name": .text(table.name),
            "column_name": .text(table.column(id).name), "dependent_column": .text(column.name),
          ])
        }
      }
    }
    return rows
  }
}

extension SystemView {
  /// The triggers of the sources.
  var triggers: [(trigger: TriggerDescriptor, relation: Relation)] {
    sources.userRelations.flatMap { relation in relation.triggers.map { (trigger: $0, relation: relation) } }
  }

  fileprivate func condition(of trigger: TriggerDescriptor, on relation: Relation, isPretty: Bool) throws -> String? {
    guard let condition = trigger.condition, let table = relation.asTable else { return nil }
    return try Binder(session.statement, names: names).display(condition: condition, on: table, isPretty: isPretty)
  }

  fileprivate func action(of trigger: TriggerDescriptor) -> String {
    let own: String? = catalog.routine(trigger.function).map { names.displayName($0) }
    let name: String = own ?? BuiltInTrigger(rawValue: trigger.function)?.name ?? ""
    return "EXECUTE FUNCTION \(name)(\(trigger.arguments.map { Quoting.standardLiteral($0) }.joined(separator: ", ")))"
  }

  fileprivate func definition(_ trigger: TriggerDescriptor, on relation: Relation, isPretty: Bool) throws -> String {
    let all = relation.columns
    let columns: [String] = trigger.columns.compactMap { id in all.first { $0.id == id }?.name }
    let list = columns.isEmpty ? "" : " OF " + columns.map { Quoting.identifier($0) }.joined(separator: ", ")
    let events: [String] = trigger.events.map { $0.rawValue + ($0 == .update ? list : "") }
    var words: [String] = [
      trigger.constraint == nil ? "CREATE TRIGGER" : "CREATE CONSTRAINT TRIGGER", Quoting.identifier(trigger.name),
      trigger.timing.rawValue, events.joined(separator: " OR "), "ON",
      names.displayName(relation, isQualified: !isPretty),
    ]
    if let constraint = trigger.constraint {
      if let oid = constraint.referencedTable, let other = catalog.relation(oid) {
        words.append("FROM " + names.displayName(other))
      }
      words.append(constraint.isDeferrable ? "DEFERRABLE" : "NOT DEFERRABLE")
      words.append(constraint.isInitiallyDeferred ? "INITIALLY DEFERRED" : "INITIALLY IMMEDIATE")
    }
    if trigger.oldTable != nil || trigger.newTable != nil { words.append("REFERENCING") }
    if let name = trigger.oldTable { words.append("OLD TABLE AS " + Quoting.identifier(name)) }
    if let name = trigger.newTable { words.append("NEW TABLE AS " + Quoting.identifier(name)) }
    words.append(trigger.isForEachRow ? "FOR EACH ROW" : "FOR EACH STATEMENT")
    if let text = try condition(of: trigger, on: relation, isPretty: isPretty) { words.append("WHEN (\(text))") }
    words.append(action(of: trigger))
    return words.joined(separator: " ")
  }

  /// See `Binder.updatableColumns`. A view that can no longer be bound cannot be changed either.
  func updatableColumns(of relation: Relation, for event: TriggerEvent, countsTriggers: Bool = false) throws -> [Bool]?
  {
    if case .table(let table) = relation { return table.columns.map { _ in true } }
    guard case .view = relation else { return nil }
    let binder = Binder(session.statement, names: names)
    do {
      return try binder.updatableColumns(of: relation, for: event, countsTriggers: countsTriggers)
    } catch let error as SQLError where error.mayStemFromOldCatalog { return nil }
  }
}

extension FunctionTable {
  mutating func addTriggerFunctions() {
    add("pg_trigger_depth", [], .int4, .stable) { call in .integer(call.session.transaction.triggers.depth) }
    add("pg_get_triggerdef", [.oid, .bool], .text, .stable, optional: 1) { call in
      let view = SystemView(session: call.session, names: try call.session.names())
      let oid = OID(call[0].int)
      guard let relation = view.catalog.owner(ofTrigger: oid),
        let trigger = relation.triggers.first(where: { $0.oid == oid })
      else { return .null }
      return .text(try view.definition(trigger, on: relation, isPretty: call.optional(1)?.isTrue ?? false))
    }
    for function in BuiltInTrigger.allCases {
      add(function.name, [], .trigger, .volatile) { _ in
        throw SQLError(.triggerProtocolViolated, "\(function.name) must be called as a trigger")
      }
    }
    add("pg_relation_is_updatable", [.regclass, .bool], .int4, .stable) { call in
      let view = SystemView(session: call.session, names: try call.session.names())
      guard let relation = view.catalog.relation(OID(call[0].int)) else { return .int(0) }
      let bits: [(TriggerEvent, Int64)] = [(.update, 4), (.insert, 8), (.delete, 16)]
      var mask: Int64 = 0
      for (event, bit) in bits
      where try view.updatableColumns(of: relation, for: event, countsTriggers: call[1].isTrue) != nil {
        mask |= bit
      }
      return .int(mask)
    }
    add("pg_column_is_updatable", [.regclass, .int2, .bool], .bool, .stable) { call in
      let view = SystemView(session: call.session, names: try call.session.names())
      guard let relation = view.catalog.relation(OID(call[0].int)),
        let position = relation.columns.firstIndex(where: { Int64($0.id) == call[1].int }),
        try view.updatableColumns(of: relation, for: .delete, countsTriggers: call[2].isTrue) != nil
      else { return .bool(false) }
      return .bool(
        try view.updatableColumns(of: relation, for: .update, countsTriggers: call[2].isTrue)?[position] ?? false)
    }
  }
}
