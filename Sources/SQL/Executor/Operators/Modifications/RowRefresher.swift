import FSEncoding
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSTables
import FSVectors

/// Brings a batch up to date with the rows that have just been locked for it. This is the recheck of read committed, which
/// PostgreSQL calls EvalPlanQual.
///
/// The scan has read each row at the snapshot, and has kept its stored bytes. If the locked row has the same bytes, nothing is
/// decoded again. If it is gone, it is dropped. If it has changed, its new values replace the old ones in the batch, and it is
/// dropped unless it still satisfies the statement's conditions. A row with a new primary key counts as changed (`RowFollower`).
final class RowRefresher {
  /// The stored key and the stored row of each row of the batch.
  let keys: Vector
  let storedRows: Vector
  /// Set if the statement uses `xmin`. A row then also counts as changed if only its version is new.
  private let versions: Vector?
  private let batch: VectorSet
  private let table: TableDescriptor
  /// The table's columns that the batch has, which are in `columnVectors`.
  private let positions: [Int]
  private let columnVectors: [Vector]
  private let recheck: Conjunction
  /// The rows that the last refresh has replaced, and those that it has kept, by their positions before it.
  let changed = Selection()
  let kept = Selection()
  private let largeValues = LargeValueReader()
  private var follower = RowFollower()
  /// False if no row can match with another primary key. That spares a contended row the follower's read.
  private let followsRows: Bool
  private let context: ExecutionContext

  /// No other column of `batch` may share a vector with one of the table's.
  init(_ scan: Scan, in batch: VectorSet, recheck: [Expression], _ plans: PlanCompiler) throws {
    let positions = scan.columns.indices.filter { batch[scan.columns[$0]] != nil }
    self.batch = batch
    table = scan.table
    keys = batch.vector(of: scan.keyColumn)
    storedRows = batch.vector(of: scan.rowColumn)
    versions = batch[scan.versionColumn]
    self.positions = positions
    columnVectors = positions.map { batch.vector(of: scan.columns[$0]) }
    self.recheck = try Conjunction(recheck, plans.expressions(for: batch))
    followsRows = !plans.pointScans.contains(scan.keyColumn)
    context = plans.context
  }

  /// Whether `keys` may differ from the keys that the scan has returned.
  var hasNewKeys: Bool { follower.hasFollowed }

  /// Whether a row has been followed to this key, so that the statement itself may have written it.
  func hasReached(_ key: [UInt8]) -> Bool { follower.hasReached(key) }

  /// Takes all the steps below for rows that the statement's `WriteSet` has locked. Returns the number of rows that remain.
  @inline(__always) func refresh(with latest: [[UInt8]?], lockedFor mode: LockMode, _ layout: TableLayout) throws -> Int
  {
    try isCurrent(latest) ? latest.count : refreshChanged(latest, mode, layout)
  }

  @inline(never) private func refreshChanged(_ locked: [[UInt8]?], _ mode: LockMode, _ layout: TableLayout) throws
    -> Int
  {
    var latest = locked
    let moved = try follow(&latest) {
      try context.writes.lock($0, mode)
    } read: { _, key in
      context.changedKeys.contains(key) ? nil : context.writes[key]
    }
    if table.partitionOf != nil, !context.environment.readsLatest {
      let gone = latest.indices.filter { latest[$0] == nil }.map { keys[$0].bytes }
      try context.environment.requireNotMoved(
        rowKeys: gone.filter { context.writes[$0] == nil && !context.changedKeys.contains($0) })
    }
    return try refresh(with: latest, moved: moved) { _ in layout }
  }

  /// Returns true if the batch needs no further step. `latest` has the locked version of each row, or nil to drop the row.
  func isCurrent(_ latest: [[UInt8]?]) -> Bool {
    for row in latest.indices where !isScanned(latest[row], at: row) { return false }
    return !follower.hasFollowed && versions == nil
  }

  @inline(__always) private func isScanned(_ stored: [UInt8]?, at row: Int) -> Bool {
    guard let stored else { return false }
    return withBytes(stored, storedRows[row].bytes) { $0.equals($1) }
  }

  /// Updates `keys` and `latest` for the rows whose primary keys have changed, and returns those rows. The result is never iterated.
  /// `read` returns the row of a key that `lock` has locked.
  func follow(
    _ latest: inout [[UInt8]?], lock: ([[UInt8]]) throws -> Void, read: (_ row: Int, _ key: [UInt8]) throws -> [UInt8]?
  ) throws -> Set<Int> {
    guard followsRows else { return [] }
    let old = latest.indices.map { keys[$0].bytes }
    let isContended = latest.indices.contains {
      !isScanned(latest[$0], at: $0) && !context.changedKeys.contains(old[$0])
    }
    guard isContended || follower.hasFollowed else { return [] }
    var moved: Set<Int> = []
    for (row, outcome) in try follower.follow(old, context.environment, lock: lock).enumerated() {
      switch outcome {
      case .stayed: break
      case .superseded: latest[row] = nil
      case .moved(let key):
        keys[row] = .bytes(key)
        latest[row] = try read(row, key)
        moved.insert(row)
      }
    }
    return moved
  }

  /// Replaces the rows that have changed or moved, and rechecks them. Returns the number of rows that remain.
  func refresh(with latest: [[UInt8]?], moved: Set<Int>, layout: (_ row: Int) throws -> TableLayout) throws -> Int {
    largeValues.release()
    changed.removeAll()
    kept.removeAll()
    let renewed = try versions.map { versions in
      let locked = latest.indices.compactMap { row in latest[row].map { (row: row, key: keys[row].bytes, stored: $0) } }
      return try RowVersionOperator.renew(versions, of: locked, context.environment.storage)
    }
    for row in latest.indices {
      guard let stored = latest[row] else { continue }
      kept.append(row)
      guard !isScanned(stored, at: row) || moved.contains(row) || renewed?.contains(row) == true else { continue }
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
    if follower.hasFollowed { follower = RowFollower() }
    recheck.reset()
    changed.reset()
    kept.reset()
  }
}
