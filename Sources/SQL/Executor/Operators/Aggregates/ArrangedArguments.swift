import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Applies DISTINCT and ORDER BY to the arguments of an aggregate, for all groups at once. The number of the group is treated as a
/// further column in front of the values.
///
/// If the order cannot matter, a `DuplicateFilter` passes new values on as they arrive. Otherwise the rows are sorted, as in
/// PostgreSQL, and reach the states at the end. Both ways spill to disk.
final class ArrangedArguments {
  /// A batch of rows: the group, the arguments, and the values of ORDER BY.
  private let rows: VectorSet
  private let values: [Vector]
  private let groups = Selection()
  /// Nil with ORDER BY.
  private let duplicates: DuplicateFilter?
  private let sorter: RowSorter
  private let sorted: VectorSet
  /// Nil without DISTINCT.
  private let changes: KeyChanges?
  /// The size of the rows that have been given to the sorter.
  private(set) var sortedBytes = 0
  private let context: ExecutionContext

  init(_ call: AggregateCall, share: Int, _ context: ExecutionContext) {
    let keyCount = 1 + call.arguments.count
    let ascending = (0..<keyCount).map { RowComparator.Key(position: $0, order: SortOrder()) }
    let ordered = call.order.enumerated().map { RowComparator.Key(position: keyCount + $0, order: $1) }
    let keys = [ascending[0]] + ordered + (call.isDistinct ? Array(ascending.dropFirst()) : [])
    let rows = VectorSet(Array(0..<keyCount + ordered.count))
    self.rows = rows
    self.context = context
    values = Array(rows.vectors.dropFirst())
    duplicates = ordered.isEmpty ? DuplicateFilter(for: rows, keys: rows.vectors, share: share, context) : nil
    sorted = rows.withNewVectors()
    sorter = RowSorter(in: sorted.vectors, by: keys, share: share, context)
    changes = call.isDistinct ? KeyChanges(of: Array(rows.vectors.prefix(keyCount)), context) : nil
  }

  private func duplicateFilter(for states: any AggregateStates) -> DuplicateFilter? {
    states.dependsOnOrder ? nil : duplicates
  }

  /// Takes a batch. `source` has the arguments and the values of ORDER BY.
  func add(_ source: [Vector], groups: Selection, to states: any AggregateStates, _ memory: MemoryReservation) throws {
    let count = groups.count
    context.assignIntegers(to: rows.vectors[0], count: count) { groups[$0] }
    values.removeValues()
    values.append(Rows(count: count), of: source)
    if let duplicates = duplicateFilter(for: states) {
      try pass(count: duplicates.filter(count: count), to: states, memory)
    } else {
      sortedBytes += rows.byteCount(rows: count)
      try sorter.add(count: count, from: rows.vectors)
    }
  }

  /// Adds the rows that have been held back.
  func finish(_ states: any AggregateStates, _ memory: MemoryReservation) throws {
    if let duplicates = duplicateFilter(for: states) {
      while let count = try duplicates.nextDeferred(Batch.sizeMax) { try pass(count: count, to: states, memory) }
      return
    }
    try sorter.finish()
    while let positions = try sorter.next(Batch.sizeMax) {
      try context.environment.checkInterrupt()
      rows.vectors.removeValues()
      rows.take(positions, from: sorted)
      let kept = changes?.find(count: positions.count) ?? Rows(count: positions.count)
      if kept.count < positions.count { rows.keep(kept) }
      try pass(count: kept.count, to: states, memory)
    }
    // The states may need the memory for their results.
    sorter.reset()
  }

  private func pass(count: Int, to states: any AggregateStates, _ memory: MemoryReservation) throws {
    guard count > 0 else { return }
    let numbers = groups.resize(to: count)
    let source = rows.vectors[0].values(at: Rows(count: count))
    for row in 0..<count { numbers[row] = source[row].index }
    try states.add(values, groups: groups, memory)
  }

  func reset() {
    duplicates?.reset()
    sorter.reset()
    changes?.reset()
    rows.vectors.reset()
    groups.reset()
    sortedBytes = 0
  }
}
