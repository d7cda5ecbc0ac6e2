import FSTables

/// The part of a query that the shards of one scan compute (Docs/Decisions/0057).
///
/// It does not replace any node of the plan. The filter above the scan still checks the rows that arrive, and the plan runs
/// without pushdown if the transaction has written to the table.
package final class Pushdown {
  /// The conditions that the shards apply.
  package let conditions: [Expression]
  /// Set if the shards also compute the aggregates above the scan.
  package let aggregation: PartialAggregation?
  /// The expressions whose values the executor puts into the constants of `template`.
  package let constants: [Expression]
  package let template: ScanProgram

  package init(
    conditions: [Expression], aggregation: PartialAggregation?, constants: [Expression], template: ScanProgram
  ) {
    self.conditions = conditions
    self.aggregation = aggregation
    self.constants = constants
    self.template = template
  }
}
