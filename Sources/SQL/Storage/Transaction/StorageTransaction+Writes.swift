import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

// Each lock and each write first tries a direct call. If that is declined, a lock sends a request, and a write waits for the next
// one (Docs/Decisions/0091).

/// Rows that a statement is going to need. Fetching them in one request, or with its row locks, saves round trips.
package struct Prefetch {
  /// These are locked FOR KEY SHARE, one list after the other.
  package var descriptors: [[UInt8]] = []
  package var parents: [[UInt8]] = []

  package init() {}

  fileprivate var isEmpty: Bool { descriptors.isEmpty && parents.isEmpty }

  fileprivate var calls: [SessionCall] {
    let lock = SessionLock(.keyShare, ignoresSnapshot: true)
    var calls: [SessionCall] = descriptors.isEmpty ? [] : [.lock(descriptors, lock)]
    if !parents.isEmpty { calls.append(.lock(parents, lock)) }
    return calls
  }
}

struct PrefetchedRow {
  let key: [UInt8]
  let row: [UInt8]?
  let isDescriptor: Bool
}

extension StorageTransaction {
  /// The work that is counted for each row that is locked or written.
  private static var rowWork: Int { 16 }
  /// A request for more rows than this may have to be divided, and prefetches nothing.
  private static var prefetchingKeysMax: Int { 8 }

  // MARK: - Locks

  /// Locks a row and returns its latest version.
  package func lock(key: [UInt8], _ lock: SessionLock) throws -> [UInt8]? {
    state.mustCommit = true
    session.chargeShortCall(work: Self.rowWork)
    locksByRequest = false
    let outcome = onLane(rows: 1) { beginDirectLocks($0) ? $0.lock(key, lock, in: slot) : nil }
    if case .locked(let row)? = outcome {
      endShortCalls()
      return row
    }
    locksByRequest = true
    return try rows([key]) { .lock($0, lock) }[0]
  }

  /// Locks rows and returns their latest versions.
  package func lock(_ keys: [[UInt8]], _ lock: SessionLock) throws -> [[UInt8]?] {
    var rows = [[UInt8]?](repeating: nil, count: keys.count)
    try self.lock(keys, lock, prefetching: { Prefetch() }) { index, row in rows[index] = row }
    return rows
  }

  /// Locks rows, and passes the index and the latest version of each to `take`, which must not let the session wait.
  ///
  /// Rows are always locked in key order, so that statements on their own never deadlock. The first row that cannot be locked
  /// directly therefore leaves all later ones to the request. `prefetching` is called only if the locks need a request or a change
  /// of lanes.
  package func lock(
    _ keys: [[UInt8]], _ lock: SessionLock, prefetching: () -> Prefetch, take: (Int, [UInt8]?) throws -> Void
  )
    throws
  {
    state.mustCommit = true
    guard !keys.isEmpty else { return }
    chargeCall(rows: keys.count, work: Self.rowWork * keys.count)
    locksByRequest = false
    // One small request is cheaper than locking many rows by requests.
    if keys.count > Self.shortCallRowsMax { try sendDeferredWrites() }
    let order = Self.order(of: keys)
    let early = isGuest && keys.count <= Self.prefetchingKeysMax && session.isAwayFromStorage ? prefetching() : nil
    var count = 0
    while true {
      let end = min(keys.count, count + Self.stepRowsMax)
      let bytes = try onLane(rows: keys.count) { local -> Int? in
        guard beginDirectLocks(local) else { return nil }
        var bytes = 0
        while count < end, bytes < Self.stepBytesMax {
          let index = order?[count] ?? count
          guard case .locked(let row) = local.lock(keys[index], lock, in: slot) else { return nil }
          try take(index, row)
          bytes += row?.count ?? 0
          count += 1
        }
        return bytes
      }
      if count == keys.count {
        if let early { endShortCalls(prefetching: early) }
        return
      }
      guard let bytes else { break }
      session.charge(work: bytes / 64)
      try session.checkInterrupt()
    }
    // The node handles a request in one turn of its event loop, so a request must not have many keys.
    let requestKeysMax = Self.stepRowsMax
    let extra = keys.count - count <= Self.prefetchingKeysMax ? early ?? prefetching() : Prefetch()
    locksByRequest = true
    for start in stride(from: count, to: keys.count, by: requestKeysMax) {
      let indexes = (start..<min(start + requestKeysMax, keys.count)).map { order?[$0] ?? $0 }
      let part = indexes.map { keys[$0] }
      let found =
        try extra.isEmpty ? rows(part) { .lock($0, lock) } : execute([.lock(part, lock)], prefetching: extra)[0].rows
      for (index, row) in zip(indexes, found) { try take(index, row) }
    }
  }

  /// Returns the indexes of the keys in key order, or nil if the keys are sorted.
  private static func order(of keys: [[UInt8]]) -> [Int]? {
    func precedes(_ first: Int, _ second: Int) -> Bool { withBytes(keys[first], keys[second]) { $0.order($1) < 0 } }
    for index in 1..<keys.count where precedes(index, index - 1) {
      guard keys.count > shortCallRowsMax else { return keys.indices.sorted(by: precedes) }
      var packed = PackedKeys()
      for key in keys { packed.append(key) }
      return packed.sortedPositions()
    }
    return nil
  }

  /// Locks a row of the catalog, which must be unchanged. Returns true if that is done. Otherwise the next request takes the
  /// lock, and may throw `StaleCatalog`.
  package func lock(_ key: [UInt8], _ mode: LockMode, expecting row: [UInt8]?) -> Bool {
    state.mustCommit = true
    if mode == .keyShare, prefetched.contains(where: { $0.isDescriptor && $0.key == key && $0.row == row }) {
      return true
    }
    if !postponesCall(), let local = localForShortCall(), beginDirectLocks(local),
      local.lock(key, mode, expecting: row, in: slot)
    {
      return true
    }
    expect(key, row: row, .locked(mode))
    return false
  }

  /// Locks a table's schema key for a schema change. Throws 55P03.
  package func lockSchemaKey(of table: TableID, _ lock: SessionLock) throws {
    state.mustCommit = true
    try execute([.lockSchemaKey(table, lock)])
  }

  /// See `SessionCall.passFence`.
  package func passFence(of table: TableID) {
    // A postponed lock may have yet to begin the transaction.
    if state.hasPostponedCalls, beginTimestamp == nil { prepareShortRequest() }
    applyOrDefer(.passFence(table))
  }

  // MARK: - Prefetching

  package func prefetch(_ wanted: Prefetch) throws {
    guard !wanted.isEmpty else { return }
    state.mustCommit = true
    _ = try execute([], prefetching: wanted)
  }

  /// Like `endShortCalls`, after taking the locks of `wanted` up to the first that is declined.
  @inline(never) private func endShortCalls(prefetching wanted: Prefetch) {
    defer { endShortCalls() }
    guard !wanted.isEmpty, let local = session.local else { return }
    let lock = SessionLock(.keyShare, ignoresSnapshot: true)
    prefetched = []
    for key in wanted.descriptors {
      guard case .locked(let row) = local.lock(key, lock, in: slot) else { return }
      prefetched.append(PrefetchedRow(key: key, row: row, isDescriptor: true))
    }
    for key in wanted.parents {
      guard case .locked(let row) = local.lock(key, lock, in: slot) else { return }
      prefetched.append(PrefetchedRow(key: key, row: row == nil ? nil : [], isDescriptor: false))
    }
  }

  /// Whether the current statement has locked and found this parent of its `Prefetch`, and has not written it since.
  package func hasPrefetchedRow(_ key: [UInt8]) -> Bool {
    prefetched.contains { !$0.isDescriptor && $0.row != nil && $0.key == key }
  }

  package var hasPrefetchedRows: Bool { !prefetched.isEmpty }

  /// Returns the results of `calls`, and keeps those of `extra` in place of any earlier ones.
  private func execute(_ calls: [SessionCall], prefetching extra: Prefetch) throws -> [SessionResult] {
    let results = try execute(calls + extra.calls)
    prefetched = zip(extra.descriptors, results[calls.count].rows).map {
      PrefetchedRow(key: $0, row: $1, isDescriptor: true)
    }
    // The contents of parents are not needed.
    prefetched += zip(extra.parents, results[results.count - 1].rows).map {
      PrefetchedRow(key: $0, row: $1 == nil ? nil : [], isDescriptor: false)
    }
    return results
  }

  // MARK: - Writes

  /// Writes rows that are locked in a mode that allows it.
  package func write(_ changes: [(key: [UInt8], row: [UInt8]?)]) throws {
    guard !changes.isEmpty else { return }
    if boundaries.areUnsent { sendBoundaries() }
    writeCount += 1
    var hasTemporaryRows = false
    for change in changes {
      let table = StateKey.table(of: change.key)
      if table.isTemporary { hasTemporaryRows = true }
      if writtenTables.last != table, !writtenTables.contains(table) { writtenTables.append(table) }
    }
    if !prefetched.isEmpty { prefetched.removeAll { row in changes.contains { $0.key == row.key } } }
    try session.noteWrites(changes)
    session.charge(work: Self.rowWork * changes.count)
    var count = 0
    /// Returns false if a write is declined.
    func writeStep(_ local: any LocalSession) -> Bool {
      let end = min(changes.count, count + Self.stepRowsMax)
      while count < end, local.write(changes[count].key, changes[count].row, in: slot) { count += 1 }
      return count == end
    }
    if !hasTemporaryRows, allowsDirectWrites, changes.count > Self.shortCallRowsMax || !postponesCall() {
      if changes.count > Self.shortCallRowsMax {
        while count < changes.count, onLane(rows: changes.count, { writeStep($0) }) == true {}
      } else if let local = localForShortCall() {
        _ = writeStep(local)
      }
      if count == changes.count { return }
    }
    let rest = count == 0 ? changes : Array(changes[count...])
    try addDeferred(.write(rest), bytes: rest.reduce(0) { $0 + $1.key.count + ($1.row?.count ?? 0) + 64 })
  }
}
