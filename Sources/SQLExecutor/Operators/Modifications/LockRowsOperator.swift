import FSAPI
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes

/// FOR UPDATE and FOR SHARE of one table. It locks the table's rows in each batch, and replaces them with their latest versions
/// (`RowRefresher`). A query that locks several tables has one step for each, in the same operator.
///
/// With SKIP LOCKED, a batch that cannot be locked at once is locked row by row, and the rows that others hold are dropped.
final class LockRowsOperator: UnaryOperator {
  private struct Target {
    let table: TableDescriptor
    let lock: RowLock
    var layout: ResolvedLayout
    let refresher: RowRefresher
    /// Decodes the columns on which an outer join or a lateral item depends. The recheck cannot repeat those.
    let joinColumns: TupleDecoder
  }

  private var targets: [Target]

  init(_ input: Operator, _ tables: [(scan: Scan, lock: RowLock)], recheck: [Expression], _ plans: PlanCompiler) throws
  {
    targets = try tables.map { scan, lock in
      let joined = scan.columns.indices.filter { lock.joinColumns.contains(scan.columns[$0]) }
      return Target(
        table: scan.table, lock: lock, layout: ResolvedLayout(scan.table, index: nil),
        refresher: try RowRefresher(scan, in: input.output, recheck: recheck, plans),
        joinColumns: TupleDecoder(scan.table, positions: joined))
    }
    super.init(input, passingOn: input.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    guard var count = try input.next(wanted) else { return nil }
    for position in targets.indices {
      let layout = try targets[position].layout.resolve(context.environment)
      let target = targets[position]
      let keys = (0..<count).map { target.refresher.keys[$0].bytes }
      let latest = try lock(keys, of: target)
      if !target.joinColumns.isEmpty { try requireSameJoinColumns(keys, latest, of: target, layout) }
      count = try target.refresher.refresh(with: latest, layout)
    }
    return count
  }

  /// Returns nil for a row that is gone or was skipped.
  private func lock(_ keys: [[UInt8]], of target: Target) throws -> [[UInt8]?] {
    let waiting = target.lock.waiting
    let request = SessionLock(target.lock.isExclusive ? .update : .share, waits: waiting == .waits)
    do { return try context.environment.storage.lock(keys, request) } catch let error as SQLError
      where error.state == .lockNotAvailable && waiting != .waits
    {
      guard waiting == .skips else {
        throw SQLError(.lockNotAvailable, "could not obtain lock on row in relation \"\(target.table.name)\"")
      }
      return keys.count == 1 ? [nil] : try keys.flatMap { try lock([$0], of: target) }
    }
  }

  private func requireSameJoinColumns(_ keys: [[UInt8]], _ latest: [[UInt8]?], of target: Target, _ layout: TableLayout)
    throws
  {
    for case (let row, let stored?) in latest.enumerated() {
      let seen = target.refresher.storedRows[row].bytes
      guard stored != seen else { continue }
      let reader = LargeValueReader()
      defer { reader.release() }
      func decode(_ version: [UInt8], from source: LargeValueReader.Source) throws -> [Datum] {
        try reader.decode(
          key: keys[row], row: version, with: target.joinColumns, in: layout, from: source, context.environment)
      }
      let old = try decode(seen, from: .snapshot)
      let new = try decode(stored, from: .lockedRow)
      guard !old.elementsEqual(new, by: { $0.isIdentical(to: $1) }) else { continue }
      throw SQLError(
        .serializationFailure, "could not serialize access due to concurrent update",
        detail: "A locked row has changed in a column on which an outer join or a lateral item depends.")
    }
  }

  override func release() {
    super.release()
    for target in targets { target.refresher.reset() }
  }
}
