import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// Fires the triggers and computes the generated columns for the row API. To triggers, each operation is a statement.
///
/// A reply says that the addressed row has been written, so a trigger can neither cancel the change nor move it to another key.
final class RowInterceptor {
  private let table: TableDescriptor
  private let triggers: TriggerRunner?
  private let generator: RowGenerator?
  private let writer: TableWriter
  private let context: ExecutionContext

  /// Returns nil if the table has neither triggers nor generated columns.
  init?(_ rules: TableRules, _ writer: TableWriter, _ context: ExecutionContext, _ statement: StatementContext) throws {
    let binder = Binder(statement, names: statement.cachedNames)
    let bound = try binder.triggers(of: rules.table, for: [.insert, .update, .delete])
    guard bound != nil || !rules.generated.isEmpty else { return nil }
    table = rules.table
    triggers = try bound.map { try TriggerRunner($0, context) }
    generator = try RowGenerator(rules, context)
    self.writer = writer
    self.context = context
  }

  /// Returns the change to apply in place of the requested one, which must have all its large values. `stored` is the locked row.
  /// A client may give a generated column only the value that it gets anyway. Throws 09000, 27000 or 428C9.
  func intercept(
    _ requested: TableWriter.Change, key: [UInt8], stored: [UInt8]?, given: RowTable.Assignments, isPatch: Bool
  ) throws -> TableWriter.Change {
    let old = requested.old?.values
    var new = requested.new
    if let triggers {
      triggers.updatedColumns =
        isPatch ? table.updatedColumns(assigning: given.map { table.columns[$0.position].id }) : nil
      try triggers.beginStatement(TriggerEvent(hasOld: old != nil, hasNew: new != nil))
      guard let result = try triggers.intercept(old: old, new: new) else { throw rejection("cancelled the change") }
      if new != nil { new = result }
    }
    if var row = new {
      try generator?.complete(&row)
      for (position, value) in given where table.columns[position].generation != nil && value != row[position] {
        throw table.columns[position].givenValueError
      }
      let layout = writer.primary
      guard try layout.key(layout.keyValues(of: row)) == key else { throw rejection("changed the key") }
      new = row
    }
    guard let old, let stored else { return TableWriter.Change(new: new) }
    return try writer.change(key: key, stored: stored, from: old, to: new, context.writes)
  }

  /// Queues the AFTER triggers of changes that have been applied.
  func record(_ changes: [TableWriter.Change]) throws {
    for change in changes {
      try triggers?.record(old: change.old?.values, new: change.new)
      try triggers?.endStatement(TriggerEvent(hasOld: change.old != nil, hasNew: change.new != nil))
    }
  }

  private func rejection(_ action: String) -> SQLError {
    SQLError(
      .triggeredActionException, "a trigger or a generated column of table \"\(table.name)\" has \(action) of the row",
      hint: "Make this change with SQL.")
  }
}
