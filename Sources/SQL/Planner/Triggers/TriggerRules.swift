import FSSQLCatalog
import FSSQLTypes

/// The triggers that a statement can fire on one table or view, with their conditions bound.
package final class TriggerRules {
  package struct Rule {
    package let site: TriggerCall.Site
    /// Uses the columns `old` and `new`.
    package let condition: Expression?
  }

  /// In the order of the triggers' names.
  package let list: [Rule]
  /// One column for each of the relation's. Both are empty if no trigger has a condition.
  package let old: [ColumnID]
  package let new: [ColumnID]
  /// Whether a function is called before the statement has written all its rows, and whether that happens for each row.
  package let interruptsStatement: Bool
  package let interceptsRows: Bool
  /// Whether a function gets the values of rows.
  package let usesRows: Bool

  init(_ list: [Rule], old: [ColumnID], new: [ColumnID]) {
    self.list = list
    self.old = old
    self.new = new
    let triggers: [TriggerDescriptor] = list.map { $0.site.trigger }
    interruptsStatement = triggers.contains { $0.timing != .after }
    interceptsRows = triggers.contains { $0.timing != .after && $0.isForEachRow }
    usesRows = triggers.contains { $0.isForEachRow || $0.oldTable != nil || $0.newTable != nil }
  }
}

extension TableDescriptor {
  /// Returns the ids of the columns that count for UPDATE OF: the assigned ones, and the generated ones that may follow them.
  package func updatedColumns(assigning assigned: [UInt16]) -> [UInt16] {
    let mayChangeAny = triggers.contains { $0.timing == .before && $0.isForEachRow && $0.events.contains(.update) }
    let generated = columns.filter { column in
      guard let used = column.generation?.columns else { return false }
      return mayChangeAny || used.contains(where: assigned.contains)
    }
    return assigned + generated.map { $0.id }
  }
}
