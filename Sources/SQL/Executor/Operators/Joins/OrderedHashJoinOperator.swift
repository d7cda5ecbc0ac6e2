import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// A hash join that returns its rows in the order of the left input, even if it spills.
///
/// It numbers the left rows. A join whose table fits in memory keeps their order anyway, and its batches are passed on. A join that
/// partitions its inputs does so before it returns any row, and its whole result is then sorted by the numbers.
final class OrderedHashJoinOperator: UnaryOperator {
  /// The column of the numbers. It is not one of the statement's, and only the join sees it.
  static let rowNumber: ColumnID = -1

  private let join: HashJoinOperator
  private let sorter: RowSorter
  /// The returned columns in the vectors of the join and of the sorter.
  private let joined: VectorSet
  private let sorted: VectorSet
  private var isSorted = false

  init(_ node: Join, left: Operator, _ batches: LeftBatches, right: Operator, _ plans: PlanCompiler) throws {
    let join = try HashJoinOperator(node, left: NumberingOperator(left), batches, right: right, plans)
    let rows = join.output.withNewVectors()
    let returned = ColumnSet(rows.columns).subtracting([Self.rowNumber])
    guard let position = rows.position(of: Self.rowNumber) else { preconditionFailure("the join returns the numbers") }
    let key = RowComparator.Key(position: position, order: SortOrder(isDescending: false, nullsFirst: false))
    self.join = join
    sorter = RowSorter(in: rows.vectors, by: [key], plans.context)
    joined = join.output.restricted(to: returned)
    sorted = rows.restricted(to: returned)
    super.init(join, filling: sorted.withNewVectors())
  }

  override func produce(wanted: Int) throws -> Int? {
    if !isSorted {
      guard let count = try join.next(wanted) else { return nil }
      guard join.hasSpilled else {
        for (target, source) in zip(output.vectors, joined.vectors) { target.swapContents(with: source) }
        return count
      }
      try sorter.add(count: count, from: join.output.vectors)
      while let count = try join.next() { try sorter.add(count: count, from: join.output.vectors) }
      try sorter.finish()
      isSorted = true
    }
    guard let rows = try sorter.next(wanted) else { return nil }
    output.gather(rows, of: sorted)
    return rows.count
  }

  override func release() {
    super.release()
    sorter.reset()
    isSorted = false
  }
}

/// Adds the position of each row to its input's columns.
private final class NumberingOperator: UnaryOperator {
  private let numbers: Vector
  private var rowsRead = 0

  init(_ input: Operator) {
    let added = VectorSet([OrderedHashJoinOperator.rowNumber])
    numbers = added.vectors[0]
    super.init(input, passingOn: input.output.beside(added))
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let count = try input.next(wanted) else { return nil }
    let first = rowsRead
    numbers.removeAll()
    context.assignIntegers(to: numbers, count: count) { first + $0 }
    rowsRead += count
    return count
  }

  override func release() {
    super.release()
    numbers.reset()
    rowsRead = 0
  }
}
