import FSSQLSyntax

/// One WHEN clause of MERGE. Its expressions use the columns of the source, and for a match also those of the target.
package struct MergeAction {
  package let isMatched: Bool
  package var conditions: [Expression]
  /// Nil for DO NOTHING.
  package var event: TriggerEvent?
  /// For INSERT and UPDATE: the new value of each of the table's columns. The generated columns are computed later.
  package var values: [Expression] = []
  /// For UPDATE and DELETE: the policies that the matched row must satisfy.
  package var policyChecks: [PolicyCheck] = []

  var expressions: [Expression] { conditions + values + policyChecks.map { $0.condition } }

  func updating(_ update: (Expression) throws -> Expression) rethrows -> MergeAction {
    MergeAction(
      isMatched: isMatched, conditions: try conditions.map(update), event: event, values: try values.map(update),
      policyChecks: try policyChecks.map { try $0.updating(update) })
  }
}

extension Modification {
  /// The clauses of a MERGE. An UPDATE or a DELETE has the one clause that does the same.
  package var actions: [MergeAction] {
    merge ?? [MergeAction(isMatched: true, conditions: [], event: event, values: values ?? [])]
  }
}
