import FSSQLCatalog
import FSSQLTypes

/// Returns the rows of a system table, or the one row of a sequence. The last column is `tableoid`.
///
/// The rows of a system table are computed from the catalog once, and kept for later runs of the same execution.
final class CatalogScanOperator: Operator {
  private let relation: Relation
  private let columns: [ColumnID]
  private let positions: [Int]
  private var hasReturnedRows = false

  init(_ relation: Relation, _ columns: [ColumnID], positions: [Int], _ context: ExecutionContext) {
    self.relation = relation
    self.columns = columns
    self.positions = positions
    super.init(filling: VectorSet(columns), context)
  }

  override func produce(wanted: Int) throws -> Int? {
    guard !hasReturnedRows else { return nil }
    hasReturnedRows = true
    switch relation {
    case .system(let table):
      let rows = try context.smallTables[columns[0]] ?? read(table)
      output.append(rows)
      return rows.count
    case .sequence(let sequence):
      let values = try context.environment.read(sequence)
      output.append(row: positions.map { values[$0] } + [.integer(sequence.oid)])
      return 1
    case .table, .index, .view: preconditionFailure("only system tables and sequences are read from the catalog")
    }
  }

  private func read(_ table: SystemTableDescriptor) throws -> Batch {
    context.environment.leaveLane()
    let (vectors, count) = try context.environment.read(table, positions: positions)
    let rows = Batch(
      columns: columns, vectors: vectors + [Array(repeating: .integer(table.oid), count: count)], count: count)
    try context.chargeCache(bytes: rows.byteCount)
    context.smallTables[columns[0]] = rows
    return rows
  }

  override func release() { hasReturnedRows = false }
}
