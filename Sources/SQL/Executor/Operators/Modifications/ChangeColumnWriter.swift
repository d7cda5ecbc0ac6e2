import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Computes the columns of `ChangeColumns` for an operator that handles whole rows.
struct ChangeColumnWriter {
  /// The positions in the table of the columns that have a copy.
  private let positions: [Int]
  private let hasEvent: Bool

  /// Returns nil if the statement has no such columns.
  init?(_ modification: Modification) {
    guard !modification.changeColumns.isEmpty else { return nil }
    positions = modification.changeColumns.old.compactMap { modification.columns.firstIndex(of: $0.column) }
    hasEvent = modification.changeColumns.event != nil
    precondition(positions.count == modification.changeColumns.old.count, "each copy is of one of the table's columns")
  }

  /// Returns a value for each of `ChangeColumns.all`. `old` is nil for an inserted row.
  func values(old: [Datum]?, _ event: TriggerEvent) -> [Datum] {
    positions.map { old?[$0] ?? .null } + (hasEvent ? [.text(event.rawValue)] : [])
  }
}

extension VectorSet {
  /// Returns a set in which the copies of an UPDATE share the vectors of the old values. They keep them when new ones are added.
  func keepingOldValues(for modification: Modification) -> VectorSet {
    let old = modification.changeColumns.old
    return old.isEmpty ? self : renaming(columns + old.map(\.column), to: columns + old.map(\.copy))
  }
}
