import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Fires the triggers and computes the generated columns for the row API. To triggers, each operation is a statement.
///
/// A reply says that the addressed row has been written, so a trigger can neither cancel the change nor move it to another key.
///
/// A partitioned table has only its statement triggers here. The interceptor of a leaf has the row triggers, and calls that of the table.
final class RowInterceptor {
  private let table: TableDescriptor
  private let triggers: TriggerRunner?
  private let generator: RowGenerator?
  private let writer: TableWriter
  private let context: ExecutionContext
  /// Set for a leaf, if the table that the call names has an interceptor.
  private let named: Named?

  typealias Named = (interceptor: RowInterceptor, columns: PartitionColumns)

  /// Returns nil if there are neither triggers nor generated columns.
  init?(
    _ rules: TableRules, _ writer: TableWriter, _ context: ExecutionContext, _ statement: StatementContext,
    within named: Named? = nil
  ) throws {
    let binder = Binder(statement, names: statement.cachedNames)
    var firing = rules.table
    if firing.isPartitioned { firing.triggers.removeAll { $0.isForEachRow } }
    if rules.routedFrom != nil { firing.triggers.removeAll { !$0.isForEachRow } }
    let bound = try binder.triggers(of: firing, for: [.insert, .update, .delete])
    guard bound != nil || !rules.generated.isEmpty || named != nil else { return nil }
    table = rules.table
    self.named = named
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
    if triggers != nil || named != nil {
      let assigned: [UInt16]? = isPatch ? given.map { table.columns[$0.position].id } : nil
      try beginStatement(TriggerEvent(hasOld: old != nil, hasNew: new != nil), assigning: assigned)
    }
    if let triggers {
      guard let result = try triggers.intercept(old: old, new: new) else { throw rejection("cancelled the change") }
      if new != nil { new = result }
    }
    if var row = new {
      try generateColumns(in: &row, given: given)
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
      try recordRow(change)
      try (named?.interceptor ?? self).triggers?.endStatement(
        TriggerEvent(hasOld: change.old != nil, hasNew: change.new != nil))
    }
  }

  /// `assigned` has the ids of the columns of a patch.
  private func beginStatement(_ event: TriggerEvent, assigning assigned: [UInt16]?) throws {
    triggers?.updatedColumns = assigned.map(table.updatedColumns)
    try triggers?.beginStatement(event)
    guard let outer = named?.interceptor else { return }
    try outer.beginStatement(event, assigning: assigned.map { try outer.table.columnIDs($0, of: table) })
  }

  /// The named table only collects the rows of its transition tables.
  func recordRow(_ change: TableWriter.Change) throws {
    try triggers?.record(old: change.old?.values, new: change.new)
    guard let (outer, columns) = named else { return }
    try outer.triggers?.record(
      old: change.old.map { columns.forTable($0.values) }, new: change.new.map(columns.forTable))
  }

  func generateColumns(in row: inout [Datum], given: RowTable.Assignments) throws {
    try generator?.complete(&row)
    for (position, value) in given where table.columns[position].generation != nil && value != row[position] {
      throw table.columns[position].givenValueError
    }
  }

  // MARK: - Writes that address no row

  /// Fires the BEFORE triggers of an insert, which may choose the key, and returns the row to insert.
  func beginInsertion(of row: [Datum]) throws -> [Datum] {
    try beginStatement(.insert, assigning: nil)
    guard let triggers else { return row }
    guard let result = try triggers.intercept(old: nil, new: row) else { throw rejection("cancelled the change") }
    return result
  }

  /// The deletion of a range is one statement: `beginDeletion`, then `intercept` and `recordRow` for each row, then `endDeletion`.
  func beginDeletion() throws { try triggers?.beginStatement(.delete) }

  /// Returns nil if a trigger keeps the locked row. The change must have all its large values.
  func intercept(deletion: TableWriter.Change, of row: KeyedRow) throws -> TableWriter.Change? {
    guard let old = deletion.old?.values else { return deletion }
    if let triggers, try triggers.intercept(old: old, new: nil) == nil { return nil }
    return try writer.change(key: row.key, stored: row.row, from: old, to: nil, context.writes)
  }

  func endDeletion() throws { try triggers?.endStatement(.delete) }

  private func rejection(_ action: String) -> SQLError {
    SQLError(
      .triggeredActionException, "a trigger or a generated column of table \"\(table.name)\" has \(action) of the row",
      hint: "Make this change with SQL.")
  }
}
