import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Creates, changes and drops triggers. Each change rewrites the descriptor of the trigger's table or view.
struct TriggerEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  func run(_ command: Syntax.TriggerCommand) throws {
    switch command {
    case .create(let syntax): try TriggerEditor(editor.locking(.againstWriters)).create(syntax)
    case .drop(let name, let relation, let ifExists):
      try update(name, on: relation, ifExists: ifExists) { triggers, position in
        try updateCopies(of: triggers.remove(at: position), on: relation, ifInherited: .dependentObjectsStillExist) {
          $0 = nil
        }
      }
    case .rename(let name, let relation, let newName):
      try update(name, on: relation) { triggers, position in
        guard newName === name || !triggers.contains(where: { $0.name === newName }) else {
          throw Self.exists(newName, on: relation.name)
        }
        try updateCopies(of: triggers[position], on: relation, ifInherited: .featureNotSupported) { $0?.name = newName }
        triggers[position].name = newName
      }
    case .comment(let name, let relation, let text):
      try update(name, on: relation) { triggers, position in triggers[position].comment = text }
    }
  }

  /// Changes the copies that partitions have of a trigger. Throws `state` if the trigger is itself a copy.
  private func updateCopies(
    of trigger: TriggerDescriptor, on name: Syntax.Name, ifInherited state: SQLState,
    _ change: (inout TriggerDescriptor?) -> Void
  ) throws {
    guard trigger.inheritedFrom == nil else {
      throw SQLError(
        state, "trigger \"\(trigger.name)\" on table \"\(name.name)\" is inherited",
        hint: "Change the trigger of the partitioned table.")
    }
    try PartitionTriggers(editor).updateCopies(of: trigger.oid, below: editor.names.relation(name).identity.oid, change)
  }

  static func exists(_ name: String, on relation: String) -> SQLError {
    SQLError(.duplicateObject, "trigger \"\(name)\" for relation \"\(relation)\" already exists")
  }

  private static func missing(_ name: String, on relation: String) -> SQLError {
    SQLError(.undefinedObject, "trigger \"\(name)\" for table \"\(relation)\" does not exist")
  }

  private func update(
    _ name: String, on relationName: Syntax.Name, ifExists: Bool = false,
    _ change: (inout [TriggerDescriptor], Int) throws -> Void
  ) throws {
    guard let relation = try editor.lockRelation(relationName) else {
      let names = editor.names
      return try editor.skip(names.missingSchema(of: relationName) ?? names.missingRelation(relationName), if: ifExists)
    }
    var triggers = relation.triggers
    guard let position = triggers.firstIndex(where: { $0.name === name }) else {
      return try editor.skip(Self.missing(name, on: relationName.name), if: ifExists)
    }
    try change(&triggers, position)
    try save(triggers, of: relation)
  }

  func save(_ triggers: [TriggerDescriptor], of relation: Relation) throws {
    let sorted = triggers.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    switch relation {
    case .table(var table):
      table.triggers = sorted
      try editor.save(.table(table))
    case .view(var view):
      view.triggers = sorted
      try editor.save(.view(view))
    default: preconditionFailure("only tables and views have triggers")
    }
    try editor.refresh()
  }

  /// ENABLE TRIGGER and DISABLE TRIGGER. `oid` is the `named` table, or a partition below it, of whose triggers only the copies change.
  func setMode(_ mode: TriggerMode, of selection: Syntax.TriggerSelection, on oid: OID, named: TableDescriptor) throws {
    var selected = named.triggers
    if case .named(let name) = selection {
      selected.removeAll { $0.name !== name }
      guard !selected.isEmpty else { throw Self.missing(name, on: named.name) }
    }
    let names: [String] = selected.filter { oid == named.oid || $0.isForEachRow }.map { $0.name }
    let changesKeys = selection == .all && !foreignKeys(concerning: named).isEmpty
    if changesKeys {
      try editor.access.require("permission denied: only a superuser can enable or disable foreign keys") {
        $0.isSuperuser
      }
    }
    try editor.updateTable(oid) { table in
      for (position, trigger) in table.triggers.enumerated() where names.contains(exactly: trigger.name) {
        table.triggers[position].mode = mode
      }
      if changesKeys { table.disabledForeignKeys = mode == .disabled ? foreignKeys(concerning: table) : nil }
    }
  }

  /// Returns the keys of a table, and those that refer to it or to one of its ancestors.
  private func foreignKeys(concerning table: TableDescriptor) -> [OID] {
    let catalog = editor.names.catalog
    var keys: [OID] = table.foreignKeys.map { $0.oid }
    for referenced in [table] + catalog.stored.ancestors(of: table) {
      keys += catalog.references(to: referenced).map { $0.key.oid }
    }
    return keys
  }

  // MARK: - CREATE TRIGGER

  private func create(_ syntax: Syntax.Trigger) throws {
    guard let relation = try editor.lockRelation(syntax.relation, for: .privilege(.trigger)) else {
      throw editor.names.missingSchema(of: syntax.relation) ?? editor.names.missingRelation(syntax.relation)
    }
    try Self.checkKind(of: syntax, on: relation)
    guard let table = relation.asTable, table.materialized == nil else {
      throw SQLError(.wrongObjectType, "relation \"\(syntax.relation.name)\" cannot have triggers")
    }
    try StoredHintEditor(editor).checkCanAddTrigger(to: table)
    var trigger = try define(syntax, on: table)
    var triggers = table.triggers
    if let position = triggers.firstIndex(where: { $0.name === syntax.name }) {
      let old = triggers.remove(at: position)
      guard syntax.replaces, old.constraint == nil, old.inheritedFrom == nil else {
        throw Self.exists(syntax.name, on: table.name)
      }
      trigger.oid = old.oid
      trigger.comment = old.comment
    }
    try editor.depend(on: trigger.usedObjects.filter { $0 != table.oid })
    try save(triggers + [trigger], of: relation)
    try PartitionTriggers(editor).propagate(trigger, of: table, replaces: syntax.replaces)
  }

  /// A role that could have created the trigger as the administrator or as the table's owner is recorded as that role. The trigger
  /// then keeps firing without a client after its creator, such as the login of a deployment, has been dropped.
  private func author(ofTriggerOn table: TableDescriptor) throws -> String {
    let creator = editor.access.principal(in: try editor.access.currentPolicy())
    if creator.isSuperuser { return Role.administratorName }
    return creator.canSetRole(table.owner) ? table.owner : editor.identity.user
  }

  private func define(_ syntax: Syntax.Trigger, on table: TableDescriptor) throws -> TriggerDescriptor {
    var trigger = TriggerDescriptor(
      oid: try editor.allocateOID(in: table.oid), name: syntax.name, timing: syntax.timing, events: syntax.events,
      isForEachRow: syntax.isForEachRow, function: 0)
    if try editor.node.isFinalized(at: .fourth) { trigger.author = try author(ofTriggerOn: table) }
    try Self.addTransitionTables(of: syntax, to: &trigger)
    let binder = Binder(editor.statement, names: editor.names)
    if let condition = syntax.condition {
      trigger.condition = try binder.storedCondition(condition, of: trigger, on: table)
    }
    trigger.function = try function(named: syntax.function)
    trigger.arguments = syntax.arguments
    if !syntax.columns.isEmpty {
      let positions = try binder.positions(of: syntax.columns.map { Syntax.Name(name: $0) }, in: table)
      trigger.columns = positions.map { table.columns[$0].id }
    }
    guard let constraint = syntax.constraint else { return trigger }
    guard !table.constraintNames.contains(exactly: syntax.name) else {
      throw ConstraintEditor.exists(syntax.name, in: table)
    }
    let referenced = try constraint.referencedTable.flatMap { try editor.lockTable($0, for: .privilege(.trigger)) }
    trigger.constraint = TriggerDescriptor.Constraint(
      oid: try editor.allocateOID(in: table.oid), name: syntax.name, isDeferrable: constraint.isDeferrable,
      isInitiallyDeferred: constraint.isInitiallyDeferred, referencedTable: referenced?.oid)
    return trigger
  }

  /// The right to execute the function is checked here, and not when the trigger fires.
  private func function(named name: Syntax.Name) throws -> OID {
    let builtIn = BuiltInTrigger.allCases.first { $0.name == name.name }
    if let builtIn, name.schema == nil || name.schema == SchemaDescriptor.system.name { return builtIn.rawValue }
    guard let routine = try editor.names.routines(named: name).first(where: { $0.inputs.isEmpty }) else {
      throw SQLError(.undefinedFunction, "function \(name.description)() does not exist")
    }
    if let schema = editor.names.catalog.schema(routine.schema) {
      try editor.access.require(anyOf: .usage, on: editor.access.securable(schema))
    }
    try editor.access.require(anyOf: .execute, on: Securable(routine, in: editor.transaction.database))
    guard routine.result == .trigger else {
      throw SQLError(.invalidObjectDefinition, "function \(name.description) must return type trigger")
    }
    return routine.oid
  }

  /// Throws unless the timing, the events and the level fit each other and the relation.
  private static func checkKind(of syntax: Syntax.Trigger, on relation: Relation) throws {
    func wrongKind(_ triggers: String) -> SQLError {
      let kind = relation.kind.rawValue
      return SQLError(
        .wrongObjectType, "\"\(syntax.relation.name)\" is a \(kind)", detail: "A \(kind) cannot have \(triggers).")
    }
    let isInstead = syntax.timing == .insteadOf
    let truncates = syntax.events.contains(.truncate)
    if relation.kind == .view {
      if syntax.isForEachRow, !isInstead { throw wrongKind("row-level BEFORE or AFTER triggers") }
      if truncates { throw wrongKind("TRUNCATE triggers") }
      if !syntax.transitions.isEmpty { throw wrongKind("triggers with transition tables") }
    } else if isInstead {
      throw wrongKind("INSTEAD OF triggers")
    }
    if truncates, syntax.isForEachRow {
      throw SQLError(.featureNotSupported, "TRUNCATE triggers must be FOR EACH STATEMENT")
    }
    if isInstead, !syntax.isForEachRow || syntax.condition != nil || !syntax.columns.isEmpty {
      throw SQLError(
        .featureNotSupported, "INSTEAD OF triggers must be FOR EACH ROW, without WHEN or a list of columns")
    }
  }

  private static func addTransitionTables(of syntax: Syntax.Trigger, to trigger: inout TriggerDescriptor) throws {
    for transition in syntax.transitions {
      guard syntax.timing == .after else {
        throw SQLError(.invalidObjectDefinition, "only an AFTER trigger can have transition tables")
      }
      guard syntax.events.count == 1, syntax.events[0] != .truncate, syntax.columns.isEmpty else {
        throw SQLError(
          .featureNotSupported,
          "transition tables need exactly one of INSERT, UPDATE and DELETE, and no list of columns")
      }
      let clause = transition.isNew ? "NEW TABLE" : "OLD TABLE"
      guard syntax.events[0] != (transition.isNew ? .delete : .insert) else {
        throw SQLError(.invalidObjectDefinition, "\(syntax.events[0].rawValue) triggers have no \(clause)")
      }
      guard (transition.isNew ? trigger.newTable : trigger.oldTable) == nil else {
        throw SQLError(.invalidObjectDefinition, "\(clause) cannot be specified multiple times")
      }
      if transition.isNew { trigger.newTable = transition.name } else { trigger.oldTable = transition.name }
      guard trigger.oldTable !== trigger.newTable else {
        throw SQLError(.invalidObjectDefinition, "OLD TABLE and NEW TABLE must have different names")
      }
    }
  }
}
