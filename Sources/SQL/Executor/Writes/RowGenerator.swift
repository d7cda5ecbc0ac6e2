import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Computes the generated columns of single rows, which come from a trigger or from the row API.
package final class RowGenerator {
  private typealias Columns = (positions: [Int], values: ExpressionList)

  private let input: VectorSet
  /// The columns that an update computes, and those that it keeps. Each is nil if it would be empty.
  private let updated: Columns?
  private let kept: Columns?

  /// Returns nil if the table has no generated column.
  package init?(_ rules: TableRules, _ context: ExecutionContext) throws {
    guard !rules.generated.isEmpty else { return nil }
    let input = VectorSet(rules.columns)
    func compile(areKept: Bool) throws -> Columns? {
      let chosen = rules.generated.filter { rules.keptGenerated.contains($0.position) == areKept }
      guard !chosen.isEmpty else { return nil }
      let values = try ExpressionList(chosen.map { $0.value }, ExpressionCompiler(for: input, context))
      return (chosen.map { $0.position }, values)
    }
    self.input = input
    updated = try compile(areKept: false)
    kept = try compile(areKept: true)
  }

  /// `old` is the row that an update replaces. Without it, all columns are computed.
  package func complete(_ row: inout [Datum], replacing old: [Datum]? = nil) throws {
    defer { input.vectors.reset() }
    input.append(row: row)
    if let updated { try compute(updated, in: &row) }
    guard let kept else { return }
    guard let old else { return try compute(kept, in: &row) }
    for position in kept.positions { row[position] = old[position] }
  }

  private func compute(_ columns: Columns, in row: inout [Datum]) throws {
    defer { columns.values.reset() }
    try columns.values.evaluate(count: 1)
    for (position, vector) in zip(columns.positions, columns.values.vectors) { row[position] = vector[0] }
  }
}
