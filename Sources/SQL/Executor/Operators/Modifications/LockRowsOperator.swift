import FSAPI
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSTables

/// The locking clause of one table. It locks the table's rows in each batch, and replaces them with their latest versions
/// (`RowRefresher`). A query that locks several tables has one step for each, in the same operator. The joins and
/// conditions are then evaluated again for the rows that have changed (`JoinRechecker`).
///
/// With SKIP LOCKED, a batch that cannot be locked at once is locked row by row, and the rows that others hold are dropped.
final class LockRowsOperator: UnaryOperator {
  private struct Target {
    let table: TableDescriptor
    let lock: RowLock
    var layout: ResolvedLayout
    let refresher: RowRefresher
    /// For a partitioned table: its tree, and the leaf of each row.
    let partitions: (tree: PartitionTree, leaves: Vector)?
  }

  private var targets: [Target]
  private let rechecker: JoinRechecker

  init(
    _ input: Operator, _ tables: [(scan: Scan, lock: RowLock)], steps: [JoinRecheck.Step], recheck: [Expression],
    _ plans: PlanCompiler
  ) throws {
    targets = try tables.map { scan, lock in
      Target(
        table: scan.table, lock: lock, layout: ResolvedLayout(scan.table, index: nil),
        refresher: try RowRefresher(scan, in: input.output, recheck: [], plans),
        partitions: scan.partitions.map { ($0, input.output.vector(of: $0.tableOID)) })
    }
    rechecker = try JoinRechecker(steps, recheck: recheck, in: input.output, plans)
    super.init(input, passingOn: input.output)
  }

  override func produce(wanted: Int) throws -> Int? {
    guard var count = try input.next(wanted) else { return nil }
    rechecker.begin()
    for position in targets.indices {
      let whole = try targets[position].layout.resolve(context.environment)
      let target = targets[position]
      let leaves = try target.partitions.map { try lockLeaves($0.leaves, of: $0.tree) }
      func layout(_ row: Int) throws -> TableLayout {
        try leaves.map { try context.environment.layout(of: $0[row], index: nil) } ?? whole
      }
      let keys = (0..<count).map { target.refresher.keys[$0].bytes }
      var latest = try lock(keys, mode(of: target), of: target)
      if target.lock.strength == .keyShare {
        for row in 0..<count where latest[row] != target.refresher.storedRows[row].bytes {
          latest[row] = try keySharedVersion(of: row, latest: latest[row], target, layout(row))
        }
      }
      if target.refresher.isCurrent(latest) { continue }
      // A row that has moved was locked while the statement ran, so SKIP LOCKED may skip it.
      let moved = try target.lock.waiting == .skips ? [] : follow(&latest, of: target, layout)
      if leaves != nil || isReadFromPartition(target), target.lock.waiting != .skips {
        let gone = latest.indices.filter { latest[$0] == nil }
        try context.environment.requireNotMoved(rowKeys: gone.map { target.refresher.keys[$0].bytes })
      }
      count = try target.refresher.refresh(with: latest, moved: moved, layout: layout)
      rechecker.note(changed: target.refresher.changed.rows, kept: target.refresher.kept.rows, of: latest.count)
    }
    return try rechecker.finish(count: count)
  }

  private func isReadFromPartition(_ target: Target) -> Bool {
    target.table.partitionOf != nil && !context.environment.readsLatest
  }

  private func mode(of target: Target) -> LockMode {
    LockMode(clause: target.lock.strength)
  }

  /// Locks the rows whose primary keys have changed under their new keys. See `RowRefresher.follow`.
  private func follow(_ latest: inout [[UInt8]?], of target: Target, _ layout: (Int) throws -> TableLayout) throws
    -> Set<Int>
  {
    let mode = mode(of: target)
    // Never iterated.
    var locked: [[UInt8]: [UInt8]] = [:]
    return try target.refresher.follow(&latest) { keys in
      for (key, stored) in try zip(keys, lock(keys, mode, of: target)) { locked[key] = stored }
    } read: { row, key in
      guard mode == .keyShare, let stored = locked[key], try layout(row).hasPointers(stored) else { return locked[key] }
      // FOR SHARE keeps the large values while they are read.
      return try lock([key], .share, of: target)[0]
    }
  }

  /// Returns the leaf of each row.
  private func lockLeaves(_ oids: Vector, of tree: PartitionTree) throws -> [TableDescriptor] {
    let leaves = try oids.array.map { try tree.table(OID($0.int)) }
    for row in leaves.indices where row == 0 || leaves[row].oid != leaves[row - 1].oid {
      try context.environment.lock(partition: leaves[row], .keyShare)
    }
    return leaves
  }

  /// Returns nil for a row that is gone or was skipped.
  private func lock(_ keys: [[UInt8]], _ mode: LockMode, of target: Target) throws -> [[UInt8]?] {
    let waiting = target.lock.waiting
    let request = SessionLock(mode, waits: waiting == .waits, ignoresSnapshot: mode == .keyShare)
    do { return try context.environment.storage.lock(keys, request) } catch let error as SQLError
      where error.state == .lockNotAvailable && waiting != .waits
    {
      guard waiting == .skips else {
        throw SQLError(.lockNotAvailable, "could not obtain lock on row in relation \"\(target.table.name)\"")
      }
      return keys.count == 1 ? [nil] : try keys.flatMap { try lock([$0], mode, of: target) }
    }
  }

  /// Returns the result of FOR KEY SHARE for a row that has changed since it was read, or nil if the row is gone or was skipped.
  ///
  /// As in PostgreSQL, a change of other columns than the keys is ignored at every isolation level. Throws 40001.
  private func keySharedVersion(of row: Int, latest: [UInt8]?, _ target: Target, _ layout: TableLayout) throws
    -> [UInt8]?
  {
    let key = target.refresher.keys[row].bytes
    let seen = target.refresher.storedRows[row].bytes
    if let latest, try haveSameKeys(seen, latest, at: key, layout) { return seen }
    let isReadCommitted = context.environment.storage.isolation == .readCommitted
    if isReadCommitted, latest.map({ layout.hasPointers($0) }) != true { return latest }
    // FOR SHARE reports a change since the snapshot, and keeps the large values of this version while they are read.
    return try lock([key], .share, of: target)[0]
  }

  private func haveSameKeys(_ first: [UInt8], _ second: [UInt8], at key: [UInt8], _ layout: TableLayout) throws -> Bool
  {
    let positions = layout.table.keyColumnPositions
    let ids = positions.map { layout.table.columns[$0].id }
    let values = try [first, second].map { try layout.decodeInline(key: key, row: $0) }
    let pointers = try [first, second].map { try layout.pointers(in: $0).filter { ids.contains($0.column) } }
    return pointers[0] == pointers[1] && positions.allSatisfy { values[0][$0].isIdentical(to: values[1][$0]) }
  }

  override func release() {
    super.release()
    rechecker.reset()
    for target in targets { target.refresher.reset() }
  }
}
