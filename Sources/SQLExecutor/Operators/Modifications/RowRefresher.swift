import FSEncoding
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Brings a batch up to date with the rows that have just been locked for it. This is the recheck of read committed, which
/// PostgreSQL calls EvalPlanQual.
///
/// The scan has read each row at the snapshot, and has kept its stored bytes. If the locked row has the same bytes, nothing is
/// decoded again. If it is gone, it is dropped. If it has changed, its new values replace the old ones in the batch, and it is
/// dropped unless it still satisfies the statement's conditions.
final class RowRefresher {
  /// The stored key and the stored row of each row of the batch.
  let keys: Vector
  let storedRows: Vector
  private let batch: VectorSet
  private let table: TableDescriptor
  /// The table's columns that the batch has, which are in `columnVectors`.
  private let positions: [Int]
  private let columnVectors: [Vector]
  private let recheck: Conjunction
  private let changed = Selection()
  private let kept = Selection()
  private let largeValues = LargeValueReader()
  private let context: ExecutionContext

  /// No other column of `batch` may share a vector with one of the table's.
  init(_ scan: Scan, in batch: VectorSet, recheck: [Expression], _ plans: PlanCompiler) throws {
    let positions = scan.columns.indices.filter { batch[scan.columns[$0]] != nil }
    self.batch = batch
    table = scan.table
    keys = batch.vector(of: scan.keyColumn)
    storedRows = batch.vector(of: scan.rowColumn)
    self.positions = positions
    columnVectors = positions.map { batch.vector(of: scan.columns[$0]) }
    self.recheck = try Conjunction(recheck, plans.expressions(for: batch))
    context = plans.context
  }

  /// `latest` has the locked version of each row of the batch, or nil to drop the row. Returns the number of rows that remain.
  func refresh(with latest: [[UInt8]?], _ layout: TableLayout) throws -> Int {
    try refresh(with: latest) { _ in layout }
  }

  /// Like the other `refresh`, for rows that can be in different partitions.
  @inline(__always) func refresh(with latest: [[UInt8]?], layout: (_ row: Int) throws -> TableLayout) throws -> Int {
    largeValues.release()
    changed.removeAll()
    kept.removeAll()
    for row in latest.indices {
      guard let stored = latest[row] else { continue }
      kept.append(row)
      guard !withBytes(stored, storedRows[row].bytes, { $0.equals($1) }) else { continue }
      try replace(row, with: stored, layout(row))
      changed.append(row)
    }
    if changed.count > 0 { dropChangedRows(except: try recheck.select(changed.rows)) }
    if kept.count < latest.count { batch.keep(kept.rows) }
    return kept.count
  }

  private func replace(_ row: Int, with stored: [UInt8], _ layout: TableLayout) throws {
    let values = try largeValues.decode(
      key: keys[row].bytes, row: stored, positions: positions, of: table, in: layout, from: .lockedRow,
      context.environment)
    for (vector, value) in zip(columnVectors, values) { vector[row] = value }
    storedRows[row] = .bytes(stored)
  }

  /// All three lists of rows are in ascending order, and each is a part of the one before: `kept`, `changed`, `matches`.
  private func dropChangedRows(except matches: Rows) {
    var nextChanged = 0
    var nextMatch = 0
    var count = 0
    for index in 0..<kept.count {
      let row = kept[index]
      let isChanged = nextChanged < changed.count && changed[nextChanged] == row
      let isMatch = nextMatch < matches.count && matches[nextMatch] == row
      if isChanged { nextChanged += 1 }
      if isMatch { nextMatch += 1 }
      guard isMatch || !isChanged else { continue }
      kept[count] = row
      count += 1
    }
    kept.truncate(to: count)
  }

  func reset() {
    largeValues.release()
    recheck.reset()
    changed.reset()
    kept.reset()
  }
}
