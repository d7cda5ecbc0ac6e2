import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// An INSERT, an UPDATE, a DELETE or a MERGE. It returns its input rows with the table's new values, or the old ones for DELETE.
package struct Modification {
  package struct OnConflict {
    /// The unique indexes whose conflicts are handled.
    package var arbiters: [OID]
    /// The columns of the row that could not be inserted.
    package var excluded: [ColumnID]
    /// The new values of the existing row. Nil for DO NOTHING.
    package var values: [Expression]?
    package var condition: Expression?
    /// Set by the optimizer: the positions of the existing row's columns that the statement does more with than keep.
    package var usedPositions: [Int]?
  }

  package var rules: TableRules
  /// The scan that finds the rows. Nil for INSERT, and for a view.
  package var source: Scan?
  /// The new value of each column. That of a generated column reads the new values of the others. Nil for DELETE.
  package var values: [Expression]?
  /// The conditions that a row must still satisfy if it has changed since the snapshot.
  package var recheck: [Expression] = []
  package var onConflict: OnConflict?
  /// Whether the input can name a row more than once.
  package var mayRepeatRows = false
  /// Whether the whole input must be read first, because it could otherwise see the statement's own writes.
  package var buffersInput = false
  package var triggers: TriggerRules?
  /// Set if the table stands for a view, whose INSTEAD OF triggers make the changes.
  package var viewEvent: TriggerEvent?
  /// Set for MERGE, which has no `values`.
  package var merge: [MergeAction]?
  package var markers = MergeMarkers()
  package var changeColumns = ChangeColumns()
  /// Set for a partitioned table or a hierarchy. Then `triggers` has only those for the statement, and the leaves compute the generated columns.
  package var partitions: PartitionTree?
  /// The conditions of views that each new row must satisfy.
  package var viewChecks: [(view: String, condition: Expression)] = []
  package var policyChecks: [PolicyCheck] = []
  /// Set if the output has these columns of the written rows. The optimizer keeps it only if RETURNING uses them.
  package var returnedHiddenColumns: HiddenColumns?

  package var table: TableDescriptor { rules.table }
  /// One column for each of the table's.
  package var columns: [ColumnID] { rules.columns }
  var newColumns: [ColumnID] {
    let visible = (partitions.map { $0.columns + [$0.tableOID] } ?? columns) + changeColumns.all
    return returnedHiddenColumns.map { visible + $0.all } ?? visible
  }
  /// The positions of the columns whose values an UPDATE or a DO UPDATE keeps.
  package var unchangedPositions: [Int] {
    guard let new = source == nil ? onConflict?.values : values else { return [] }
    return columns.indices.filter { new[$0].column == columns[$0] }
  }

  /// The expressions, except those that only keep the value of a column. Such a column is taken from the locked row, so a
  /// large value in it is not read.
  package var computedExpressions: [Expression] {
    let unchanged = Set(unchangedPositions)
    func assigned(_ list: [Expression]?) -> [Expression] {
      (list ?? []).enumerated().filter { !unchanged.contains($0.offset) }.map { $0.element }
    }
    var conditions: [Expression] = recheck + viewChecks.map { $0.condition }
    conditions += policyChecks.map { $0.condition }
    if let merge { conditions += merge.flatMap { $0.expressions } }
    guard let onConflict else { return assigned(values) + conditions }
    if let condition = onConflict.condition { conditions.append(condition) }
    return (values ?? []) + assigned(onConflict.values) + conditions
  }

  package var event: TriggerEvent { viewEvent ?? (source == nil ? .insert : values == nil ? .delete : .update) }
  package var events: [TriggerEvent] {
    guard let merge else { return onConflict?.values == nil ? [event] : [.insert, .update] }
    return [TriggerEvent.insert, .update, .delete].filter { event in merge.contains { $0.event == event } }
  }
  package var verb: String { merge == nil ? event.rawValue : "MERGE" }
  /// Whether rows are written whole, and each to the table and in the way that its values decide.
  package var isRouted: Bool { merge != nil || partitions != nil }

  /// Whether triggers can change a row between the time at which it is read or computed, and its write.
  package var isIntercepted: Bool {
    if partitions?.interceptsRows == true { return true }
    return triggers.map { source == nil ? $0.interceptsRows : $0.interruptsStatement } ?? false
  }

  /// The columns that are needed apart from those in expressions.
  package var usedColumns: [ColumnID] {
    let stored: [ColumnID] = source.map { [$0.keyColumn, $0.rowColumn] } ?? []
    let usesRows = triggers?.usesRows == true || isRouted || isIntercepted || !viewChecks.isEmpty
    return usesRows ? stored + columns + markers.columns : stored + changeColumns.old.map(\.column)
  }

  func updating(_ update: (Expression) throws -> Expression) rethrows -> Modification {
    var copy = self
    (copy.values, copy.recheck) = (try values?.map(update), try recheck.map(update))
    copy.merge = try merge?.map { try $0.updating(update) }
    copy.onConflict?.values = try onConflict?.values?.map(update)
    copy.onConflict?.condition = try onConflict?.condition.map(update)
    copy.policyChecks = try policyChecks.map { try $0.updating(update) }
    copy.viewChecks = try viewChecks.map { ($0.view, try update($0.condition)) }
    return copy
  }
}
