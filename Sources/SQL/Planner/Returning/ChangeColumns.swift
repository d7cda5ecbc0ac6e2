import FSSQLTypes

/// The columns that a modification returns in addition to the table's, so that RETURNING can tell what has happened to a row.
package struct ChangeColumns {
  /// For some of the table's columns: a copy that has the value before the change. It is null for an inserted row.
  package var old: [(column: ColumnID, copy: ColumnID)] = []
  /// Has the `TriggerEvent.rawValue` of each row, as text. Set only if the rows of a statement can differ in that.
  package var event: ColumnID?

  package var all: [ColumnID] { old.map(\.copy) + (event.map { [$0] } ?? []) }
  package var isEmpty: Bool { old.isEmpty && event == nil }
  var readsOldRow: Bool { !old.isEmpty }
}
