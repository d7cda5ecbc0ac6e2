import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Drops the rows that a sort under a limit would reject, before their collation keys are computed.
///
/// A key takes time for every character, while a comparison of two strings usually ends at the first. Each string is therefore
/// compared with that of the last row which the sorter still needs.
final class CollationCutoff {
  private let strings: Vector
  private let collator: Collator
  private let isDescending: Bool
  private let sorter: RowSorter
  private let kept = Selection()
  private var rowsRead = 0

  /// Enough for the sorter to find a last row.
  private static let firstBatchRows = 160
  private static let workPerRow = 8

  /// Returns nil unless `plan` is a projection that computes the sort's first key from a string in `input`.
  init?(_ key: SortColumn, computedBy plan: Plan, from input: VectorSet, _ sorter: RowSorter) {
    guard case .project(let projections) = plan.operation, !projections.contains(where: { $0.value.isVolatile }),
      let value = projections.first(where: { $0.column == key.column })?.value, value.collationConversion == .key,
      let collator = value.function?.collator, collator.isDeterministic, collator.comparesLikeKeys,
      [.text, .varchar].contains(value.arguments[0].type),
      let strings = value.arguments[0].column.flatMap({ input[$0] })
    else { return nil }
    self.strings = strings
    self.collator = collator
    self.sorter = sorter
    isDescending = key.isDescending
  }

  /// Reads a batch of the projection's input. Returns the number of rows that remain, or nil at the end.
  func read(_ input: Operator, wanted: Int) throws -> Int? {
    guard let count = try input.next(min(wanted, max(rowsRead, Self.firstBatchRows))) else { return nil }
    rowsRead += count
    guard case .bytes(let key)? = sorter.leadingKeyOfLastRow else { return count }
    let environment = input.context.environment
    environment.charge(work: Self.workPerRow * count)
    let last = collator.text(inKey: key)
    kept.removeAll()
    for row in 0..<count {
      try environment.checkInterruptOccasionally()
      let order = strings.isNull(at: row) ? 0 : try collator.compare(strings[row].bytes, last)
      if isDescending ? order >= 0 : order <= 0 { kept.append(row) }
    }
    input.output.keep(kept.rows)
    return kept.count
  }

  func reset() {
    kept.reset()
    rowsRead = 0
  }
}
