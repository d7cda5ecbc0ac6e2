import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// Returns the rows of a system table, or the one row of a sequence. The last column is `tableoid`.
///
/// The rows of a system table are computed from the catalog. A whole table is kept for all later runs of the same execution, and the
/// result of a lookup until a run has other values.
final class CatalogScanOperator: Operator, ExecutionCache {
  private let scan: CatalogScan
  /// One for each of the scan's lookups.
  private let values: [ScalarExpression]
  private var hasReturnedRows = false
  private var lastLookup: (keys: [SystemTableDescriptor.KeyValues], rows: Batch)?
  /// Pays for `lastLookup`. Nil until the execution's first lookup.
  private var memory: MemoryReservation?

  init(_ scan: CatalogScan, _ compiler: ExpressionCompiler) throws {
    self.scan = scan
    values = try scan.lookups.map { try ScalarExpression($0.value, compiler) }
    super.init(filling: VectorSet(scan.columns), compiler.context)
  }

  override func produce(wanted: Int) throws -> Int? {
    guard !hasReturnedRows else { return nil }
    hasReturnedRows = true
    switch scan.relation {
    case .system(let table):
      context.environment.leaveLane()
      let rows = try values.isEmpty ? readAll(table) : lookUp(in: table)
      output.append(rows)
      return rows.count
    case .sequence(let sequence):
      let values = try context.environment.read(sequence)
      output.append(row: scan.positions.map { values[$0] } + [.integer(sequence.oid)])
      return 1
    case .table, .index, .view: preconditionFailure("only system tables and sequences are read from the catalog")
    }
  }

  private func readAll(_ table: SystemTableDescriptor) throws -> Batch {
    if let rows = context.smallTables[ObjectIdentifier(self)] { return rows }
    let rows = try read(table, keys: nil)
    try context.chargeCache(bytes: rows.byteCount)
    context.smallTables[ObjectIdentifier(self)] = rows
    return rows
  }

  private func lookUp(in table: SystemTableDescriptor) throws -> Batch {
    var keys: [SystemTableDescriptor.KeyValues] = []
    for (lookup, expression) in zip(scan.lookups, values) {
      let value = try expression.value()
      let alternatives = lookup.isList && !value.isNull ? value.array.elements : [value]
      keys.append(.init(position: lookup.key.position, values: alternatives.filter { !$0.isNull }))
    }
    if let lastLookup, lastLookup.keys == keys { return lastLookup.rows }

    if memory == nil { context.register(self) }
    let reservation = context.reservation(&memory)
    lastLookup = nil
    reservation.releaseAll()
    let rows = try read(table, keys: keys)
    try reservation.add(keys.reduce(rows.byteCount) { $1.values.reduce($0) { $0 + $1.byteCount } })
    lastLookup = (keys, rows)
    return rows
  }

  private func read(_ table: SystemTableDescriptor, keys: [SystemTableDescriptor.KeyValues]?) throws -> Batch {
    let (vectors, count) = try context.environment.read(table, positions: scan.positions, keys: keys)
    return Batch(
      columns: scan.columns, vectors: vectors + [Array(repeating: .integer(table.oid), count: count)], count: count)
  }

  override func release() { hasReturnedRows = false }

  func clear() {
    lastLookup = nil
    memory = nil
  }
}
