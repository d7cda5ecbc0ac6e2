import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSVectors

/// Decides which triggers fire for the changes of one table. It has the BEFORE and INSTEAD OF triggers called at once, and adds the
/// AFTER triggers to the statement's queue (Docs/Decisions/0127).
///
///     beginStatement ─► for each row: intercept, the write, record ─► endStatement
package final class TriggerRunner {
  private struct Trigger {
    let site: TriggerCall.Site
    let condition: Conjunction?
  }

  let rules: TriggerRules
  /// The ids of the updated columns, if they were not known when the rules were bound.
  package var updatedColumns: [UInt16]?
  /// Set for a partition.
  var partition: PartitionChecker?
  private let beforeStatement: [Trigger]
  private let beforeRow: [Trigger]
  private let afterRow: [Trigger]
  private let afterStatement: [Trigger]
  /// The triggers that have transition tables.
  private let capturing: [TriggerCall.Site]
  /// The old row beside the new one, for the conditions.
  private let rows: VectorSet
  private let context: ExecutionContext

  package init(_ rules: TriggerRules, _ context: ExecutionContext) throws {
    let rows = VectorSet(rules.old + rules.new)
    let compiler = ExpressionCompiler(for: rows, context)
    let all: [Trigger] = try rules.list.map { rule in
      Trigger(site: rule.site, condition: try rule.condition.map { try Conjunction([$0], compiler) })
    }
    func select(isAfter: Bool, isForEachRow: Bool) -> [Trigger] {
      all.filter { ($0.site.trigger.timing == .after) == isAfter && $0.site.trigger.isForEachRow == isForEachRow }
    }
    beforeStatement = select(isAfter: false, isForEachRow: false)
    beforeRow = select(isAfter: false, isForEachRow: true)
    afterRow = select(isAfter: true, isForEachRow: true)
    afterStatement = select(isAfter: true, isForEachRow: false)
    capturing = all.map { $0.site }.filter { !$0.transitionTables.isEmpty }
    self.rules = rules
    self.rows = rows
    self.context = context
  }

  var hasStatementTriggers: Bool { !beforeStatement.isEmpty || !afterStatement.isEmpty }

  package func beginStatement(_ event: TriggerEvent) throws {
    for trigger in beforeStatement where try fires(trigger, on: event, old: nil, new: nil) {
      if context.openTriggerQueue().claim(trigger.site) { _ = try call(TriggerCall(trigger.site, old: nil, new: nil)) }
    }
  }

  /// Calls the BEFORE or INSTEAD OF triggers of a row. Returns the row to write, which for a deletion is the old one, or nil if a
  /// trigger has cancelled the change. The statement's `WriteSet` may have forgotten its locks afterwards.
  package func intercept(old: [Datum]?, new proposed: [Datum]?) throws -> [Datum]? {
    let event = TriggerEvent(hasOld: old != nil, hasNew: proposed != nil)
    var new = proposed
    for trigger in beforeRow where try fires(trigger, on: event, old: old, new: new) {
      guard let result = try call(TriggerCall(trigger.site, old: old, new: new)) else { return nil }
      if event == .insert, trigger.site.trigger.inheritedFrom != nil, result != new,
        try partition?.contains(result) == false
      {
        throw SQLError.unsupported(
          "moving a row to another partition in the BEFORE trigger \"\(trigger.site.trigger.name)\"")
      }
      if new != nil { new = result }
    }
    return new ?? old
  }

  /// Notes a row that has been written. The conditions are evaluated now, so that a row for which nothing fires is not kept.
  package func record(old: [Datum]?, new: [Datum]?) throws {
    let event = TriggerEvent(hasOld: old != nil, hasNew: new != nil)
    if let site = capturing.first(where: { $0.event == event }) {
      let rows = context.openTriggerQueue().transitionRows(for: site)
      try rows.append(EventLog.Event(trigger: 0, old: old, new: new), context.environment)
    }
    for trigger in afterRow where try fires(trigger, on: event, old: old, new: new) {
      try context.openTriggerQueue().add(TriggerCall(trigger.site, old: old, new: new), context.environment)
    }
  }

  func record(_ changes: [TableWriter.Change]) throws {
    for change in changes { try record(old: change.old?.values, new: change.new) }
  }

  package func endStatement(_ event: TriggerEvent) throws {
    for trigger in afterStatement where try fires(trigger, on: event, old: nil, new: nil) {
      try context.openTriggerQueue().add(TriggerCall(trigger.site, old: nil, new: nil), context.environment)
    }
  }

  private func fires(_ trigger: Trigger, on event: TriggerEvent, old: [Datum]?, new: [Datum]?) throws -> Bool {
    let site = trigger.site
    let environment = context.environment
    guard site.event == event, site.trigger.mode.fires(inReplica: environment.isReplica) else { return false }
    if event == .update, let updatedColumns, !site.trigger.watches(anyOf: updatedColumns) { return false }
    environment.charge(work: 8)
    guard let condition = trigger.condition else { return true }
    defer { rows.vectors.reset() }
    let width = rules.old.count
    for position in 0..<width {
      rows.vectors[position].append(old?[position] ?? .null)
      rows.vectors[width + position].append(new?[position] ?? .null)
    }
    return try condition.select(Rows(count: 1)).count == 1
  }

  private func call(_ call: TriggerCall) throws -> [Datum]? {
    try context.flushWrites()
    return try context.environment.fire(call)
  }
}

extension TriggerEvent {
  package init(hasOld: Bool, hasNew: Bool) { self = !hasOld ? .insert : hasNew ? .update : .delete }
}
