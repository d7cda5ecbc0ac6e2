import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// Runs the equivalent of `DELETE FROM table WHERE key = ANY (keys) AND column + interval <= time`. SQL cannot name the rows of a table without a
/// primary key, so this has stored keys and no plan.
struct ExpiredRows {
  private let table: TableDescriptor
  /// The table whose policies apply.
  private let logicalTable: TableDescriptor
  private let position: Int
  /// In microseconds since 2000.
  private let lastDueValue: Int64
  private let statement: StatementContext
  private let transaction: SQLTransaction
  private let rows: RowTableWriter
  private let triggerRules: TriggerRules?
  private let restrictions: RowRestrictions

  /// The work that is counted for each column of a row (`WorkCounter`).
  private static let columnWork = 8

  /// The table's descriptor must be locked.
  init(
    of table: TableDescriptor, by rule: ExpiryRule, dueAt time: ClusterTime, in transaction: SQLTransaction,
    _ statement: StatementContext, _ access: SessionAccess
  ) throws {
    let rows = try RowTableWriter(table, statement)
    let binder = Binder(statement, names: statement.cachedNames)
    let triggerRules = try binder.triggers(
      of: transaction.stored.withStatementTriggersOfLogicalTable(table), for: [.delete])
    self.table = table
    logicalTable = transaction.stored.logicalTable(of: table)
    lastDueValue = rule.lastDueValue(at: time.microseconds)
    self.statement = statement
    self.transaction = transaction
    self.rows = rows
    self.triggerRules = triggerRules
    position = table.position(ofColumn: rule.column)
    restrictions = RowRestrictions(access, statement)
  }

  /// Returns the number of deleted rows. It skips a row that is gone or not due, that a policy hides, or that a trigger keeps.
  func delete(_ keys: [[UInt8]]) throws -> Int {
    try rows.run {
      let triggers = try triggerRules.map { try TriggerRunner($0, rows.context) }
      try triggers?.beginStatement(.delete)
      try rows.context.writes.lock(keys, .update)
      var pending: [TableWriter.Change] = []
      var count = 0
      for key in keys {
        guard let change = try deletion(of: key, firing: triggers) else { continue }
        count += 1
        pending.append(change)
        // The trigger of the next row must see this deletion.
        guard let triggers else { continue }
        try rows.writer.apply(exchange(&pending, with: [])) { _ in }
        try triggers.record(old: change.old?.values, new: nil)
        rows.largeValues.release()
      }
      if !pending.isEmpty { try rows.writer.apply(pending) { _ in } }
      try rows.context.flushWrites()
      try triggers?.endStatement(.delete)
      try rows.context.finishWrites()
      return count
    }
  }

  private func deletion(of key: [UInt8], firing triggers: TriggerRunner?) throws -> TableWriter.Change? {
    statement.charge(work: Self.columnWork * table.columns.count)
    try statement.checkInterrupt()
    // The trigger of an earlier row may have changed this one.
    guard let stored = try rows.context.writes.lock(key, .update) else { return nil }
    if stored.count > SQLLimits.smallValueBytes { transaction.node.noteValue(bytes: stored.count) }
    let layout = rows.writer.primary
    let values = try layout.decodeInline(key: key, row: stored)
    guard isDue(values[position]),
      try restrictions.violation(
        by: KeyedRow(key: key, row: stored), of: logicalTable, in: layout, for: .delete, from: .lockedRow) == nil
    else { return nil }
    var change = try rows.writer.change(key: key, stored: stored, from: values, to: nil, rows.context.writes)
    guard let triggers else { return try rows.writer.prepare(change, checking: rows.checker, rows.largeValues) }
    let old = try rows.withLargeValues(change).old?.values ?? values
    guard try triggers.intercept(old: old, new: nil) != nil else { return nil }
    guard !transaction.hasPrivateCatalog else {
      throw SQLError.unsupported("a schema change in a BEFORE trigger of an expired row")
    }
    change = try rows.writer.change(key: key, stored: stored, from: old, to: nil, rows.context.writes)
    return try rows.writer.prepare(change, checking: rows.checker, rows.largeValues)
  }

  private func isDue(_ value: Datum) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.expiryNotRechecked.isPlanted { return true }
    #endif
    return !value.isNull && value.int <= lastDueValue
  }
}
