import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Reads its whole input into a `RowSorter`, and then copies the rows out of it in sorted order. Equal rows keep their order.
final class SortOperator: UnaryOperator {
  let sorter: RowSorter
  /// The input's vectors that are sorted.
  private let source: [Vector]
  /// The sorter's vectors that correspond to the output. A key that no consumer needs is not among them.
  private let sorted: VectorSet
  private var hasReadInput = false
  /// Set if scans below can use the limit.
  var shardLimit: ShardTopN.Limit?
  /// Set if scans below read approximate indexes: their cutoff, and the input's vector with the first key.
  var ranking: (cutoff: RankingCutoff, distances: Vector)?

  init(_ input: Operator, by columns: [SortColumn], _ demand: ColumnDemand) {
    let needed = input.output.restricted(to: demand.ofInputs)
    let rows = needed.withNewVectors()
    source = needed.vectors
    sorter = RowSorter(in: rows.vectors, by: rows.sortKeys(columns), input.context)
    sorted = rows.restricted(to: demand.ofOutput)
    super.init(input, filling: sorted.withNewVectors())
  }

  override func expect(_ limit: RowSorter.Limit) {
    sorter.limit = limit
    shardLimit?.count = limit.count
  }

  override func addReads(to reads: ExtraReads, wanted: Int) throws {
    try input.offerReads(to: reads, wanted: Batch.sizeMax)
  }

  override func produce(wanted: Int) throws -> Int? {
    if !hasReadInput {
      ranking?.cutoff.begin(limit: sorter.limit.count)
      defer { ranking?.cutoff.end() }
      while let count = try input.next() {
        if let ranking { ranking.cutoff.add(ranking.distances, rows: count) }
        try sorter.add(count: count, from: source)
      }
      try sorter.finish()
      hasReadInput = true
    }
    guard let rows = try sorter.next(wanted) else { return nil }
    output.gather(rows, of: sorted)
    return rows.count
  }

  override func release() {
    super.release()
    sorter.reset()
    shardLimit?.count = nil
    hasReadInput = false
  }
}

extension VectorSet {
  /// Leaves out the columns of enclosing queries, which are the same in all rows.
  func sortKeys(_ columns: [SortColumn]) -> [RowComparator.Key] {
    columns.compactMap { column in
      position(of: column.column).map {
        RowComparator.Key(
          position: $0, order: SortOrder(isDescending: column.isDescending, nullsFirst: column.nullsFirst))
      }
    }
  }
}
