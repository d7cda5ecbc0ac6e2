import FSSQLSyntax
import FSSQLTypes

/// One WHEN clause of MERGE. Its expressions use the columns of those sides of the join that its rows have.
package struct MergeAction {
  package typealias Match = Syntax.MergeClause.Match

  package let match: Match
  package var conditions: [Expression]
  /// Nil for DO NOTHING.
  package var event: TriggerEvent?
  /// For INSERT and UPDATE: the new value of each of the table's columns. The generated columns are computed later.
  package var values: [Expression] = []
  /// For UPDATE and DELETE: the policies that the target's row must satisfy.
  package var policyChecks: [PolicyCheck] = []

  var expressions: [Expression] { conditions + values + policyChecks.map { $0.condition } }

  func updating(_ update: (Expression) throws -> Expression) rethrows -> MergeAction {
    MergeAction(
      match: match, conditions: try conditions.map(update), event: event, values: try values.map(update),
      policyChecks: try policyChecks.map { try $0.updating(update) })
  }
}

/// The columns of MERGE's input that are null exactly if a side of the join is missing.
package struct MergeMarkers {
  /// Nil if every row has a source.
  package var source: ColumnID?
  /// Set for a view with INSTEAD OF triggers. A table's stored key serves this purpose.
  package var target: ColumnID?

  var columns: [ColumnID] { [source, target].compactMap { $0 } }
}

extension Modification {
  /// The clauses of a MERGE. An UPDATE or a DELETE has the one clause that does the same.
  package var actions: [MergeAction] {
    merge ?? [MergeAction(match: .both, conditions: [], event: event, values: values ?? [])]
  }
}
