import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

// Each lock and each write first tries a direct call. If that is declined, a lock sends a request, and a write waits for the next
// one (Docs/Internals/Locks.md).

extension Prefetch {
  fileprivate var calls: [SessionCall] {
    let lock = SessionLock(.keyShare, ignoresSnapshot: true)
    var calls: [SessionCall] = descriptors.isEmpty ? [] : [.lock(descriptors, lock)]
    if !parents.isEmpty { calls.append(.lock(parents, lock)) }
    return calls
  }
}

extension StorageTransaction {
  /// The work that is counted for each row that is locked or written.
  private static var rowWork: Int { 16 }
  /// A guest that locks more rows than this prefetches nothing during its visit.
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
    state.hasLockedByRequest = true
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
    let extra = keys.count - count <= requestKeysMax ? early ?? prefetching() : Prefetch()
    locksByRequest = true
    state.hasLockedByRequest = true
    for start in stride(from: count, to: keys.count, by: requestKeysMax) {
      let indexes = (start..<min(start + requestKeysMax, keys.count)).map { order?[$0] ?? $0 }
      let part = indexes.map { keys[$0] }
      let combined = try extra.isEmpty ? nil : execute([.lock(part, lock)], prefetching: extra)
      let found = try combined?[0].rows ?? rows(part) { .lock($0, lock) }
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
    if mode == .keyShare, prefetched.hasDescriptor(key, row: row) { return true }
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

  /// Runs checks for conflicts that rely on the locks of other rows, which must not have been written yet. If one of those locks has been
  /// lost, the conflict may be with its next holder. This then throws 40001 instead of 23505 or 23P01.
  package func relyingOnLocks(_ checks: () throws -> Void) throws {
    do { try checks() } catch let error as SQLError
      where error.state == .uniqueViolation || error.state == .exclusionViolation
    {
      try execute([.confirmLocks])
      throw error
    }
  }

  /// See `SessionCall.revokeLeases`.
  package func revokeLeases(on key: [UInt8]) throws {
    if !applyDirectly(.revokeLeases(key)) { try execute([.revokeLeases(key)]) }
  }

  /// See `SessionCall.passFence`.
  package func passFence(of table: TableID) {
    // A postponed lock may have yet to begin the transaction.
    if state.hasPostponedCalls, beginTimestamp == nil { prepareShortRequest() }
    applyOrDefer(.passFence(table))
  }

  // MARK: - Deferred locks

  private var timingFacts: LockTiming.Facts {
    var facts = LockTiming.Facts()
    facts.wasLastLockRequested = locksByRequest
    facts.wasAnyLockRequested = state.hasLockedByRequest
    facts.isReadCommitted = isolation == .readCommitted
    facts.hasBegun = beginTimestamp != nil
    facts.isPartOfRowAPITransaction = outer != nil
    facts.hasTemporaryRows = session.hasTemporaryRows
    facts.hasUnsentSavepoint = hasUnsentSavepoint
    facts.hasUnsentCalls = !isUsable || !deferred.isEmpty || boundaries.areUnsent || state.hasPostponedCalls
    if hasPreconditions { facts.preconditions = .other }
    if preconditions.count == 1, case .expect(_, _, .locked(.share)) = preconditions[0] {
      facts.preconditions = .tableLock
    }
    return facts
  }

  /// The first conditions of `LockTiming.deferred`. A transaction whose locks are all direct calls tests no others.
  @inline(__always) package var mayDeferLocks: Bool { state.hasLockedByRequest && isolation == .readCommitted }

  /// Leaves the locks of new keys to the commit, as `LocalWrites.deferLocks` does. Returns false if the caller has to lock them.
  ///
  /// - Parameter needed: What the foreign keys of the rows are going to lock. Its `owners` must be set unless the keys are row IDs.
  package func deferLocks(on keys: [[UInt8]], _ needed: Prefetch) -> Bool {
    guard needed.descriptors.isEmpty, LockTiming.deferred.refusal(for: timingFacts) == nil, let local = session.local
    else { return false }
    var rows = NewRows(keys: keys, parents: needed.parents, owners: needed.owners ?? 0..<0)
    if case .expect(let key, let row, _)? = preconditions.first { rows.tableLock = (key, row) }
    guard local.deferLocks(on: rows, in: slot) else { return false }
    if hasPreconditions { preconditions = [] }
    for key in needed.parents { prefetched.addParent(key) }
    state.mustCommit = true
    locksByRequest = false
    return true
  }

  // MARK: - Pending locks

  @inline(__always) package var hasPendingLocks: Bool { if case .locksPending = state.status { true } else { false } }

  /// Whether `lockLater` is possible and is likely to save a round trip.
  package var mayLockLater: Bool { LockTiming.pending.refusal(for: timingFacts) == nil }

  /// Adds to the `PendingLocks`. Returns false if the caller has to lock the rows itself.
  package func lockLater(_ locks: [PendingLock], as purpose: PendingLock.Purpose) throws -> Bool {
    guard mayLockLater else { return false }
    if case .locksPending(let pending) = state.status { return pending.add(locks, as: purpose) }
    if hasPendingCalls { try execute([]) }
    let pending = PendingLocks()
    guard !locks.isEmpty, pending.add(locks, as: purpose) else { return false }
    state.mustCommit = true
    state.status = .locksPending(pending)
    return true
  }

  /// Takes the `PendingLocks`, if there are any. Throws the error of the first statement whose lock fails.
  @inline(__always) package func awaitLocks() throws {
    if case .locksPending(let pending) = state.status { try acquire(pending) }
  }

  @inline(never) private func acquire(_ pending: PendingLocks) throws {
    #if PLANTED_BUGS
      if PlantedBug.readBeforePendingLock.isPlanted, state.needsSnapshot,
        case .snapshot(let timestamp) = try sendBeforeDeferredCalls([.takeSnapshot])[0]
      {
        use(snapshot: timestamp)
      }
    #endif
    try pending.acquire(by: sendBeforeDeferredCalls)
    state.status = .usable
  }

  /// Returns the error of a pending lock if there is one, because that lock's statement precedes the one that has failed with `error`.
  @inline(never) package func firstError(before error: any Error) -> any Error {
    guard case .locksPending(let pending) = state.status else { return error }
    if let error = error as? SQLError, error.state == .queryCanceled || error.severity == .fatal { return error }
    do { try acquire(pending) } catch { return error }
    return error
  }

  /// Waits for the transactions that change a row of a catalog, and returns the row. It keeps no lock on a row that exists, so it cannot
  /// be part of a deadlock with the pending locks, and does not await them.
  package func readAfterWriters(_ key: [UInt8], _ request: SessionLock) throws -> [UInt8]? {
    var wait = request
    wait.skipsExisting = true
    guard hasPendingLocks, !hasPreconditions else { return try lock(key: key, wait) }
    return try sendBeforeDeferredCalls([.lock([key], wait)])[0].rows[0]
  }

  private func sendBeforeDeferredCalls(_ calls: [SessionCall]) throws -> [SessionResult] {
    let reply = session.send(SessionRequest(slot, calls))
    if let failure = reply.failure { throw session.error(for: failure) }
    return reply.results
  }

  /// Precedes a rollback to a savepoint, which undoes all the statements that rely on the pending locks.
  func discardPendingLocks() {
    guard hasPendingLocks else { return }
    deferred.removeAll { if case .write = $0 { true } else { false } }
    state.status = .usable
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
    prefetched = PrefetchedRows()
    for key in wanted.descriptors {
      guard case .locked(let row) = local.lock(key, lock, in: slot) else { return }
      prefetched.addDescriptor(key, row: row)
    }
    for key in wanted.parents {
      guard case .locked(let row) = local.lock(key, lock, in: slot) else { return }
      if row != nil { prefetched.addParent(key) }
    }
  }

  /// Whether the current statement has locked and found this parent of its `Prefetch`, and has not written it since.
  package func hasPrefetchedRow(_ key: [UInt8]) -> Bool { prefetched.hasParent(key) }

  package var hasPrefetchedRows: Bool { !prefetched.isEmpty }

  /// Returns the results of `calls`, and keeps those of `extra` in place of any earlier ones. Returns nil if the rows are too large for
  /// one reply.
  private func execute(_ calls: [SessionCall], prefetching extra: Prefetch) throws -> [SessionResult]? {
    let results: [SessionResult]
    do { results = try execute(calls + extra.calls) } catch let error as SQLError
      where error.state == .programLimitExceeded
    {
      return nil
    }
    prefetched = PrefetchedRows()
    for (key, row) in zip(extra.descriptors, results[calls.count].rows) { prefetched.addDescriptor(key, row: row) }
    for (key, row) in zip(extra.parents, results[results.count - 1].rows) where row != nil { prefetched.addParent(key) }
    return results
  }

  // MARK: - Writes

  /// Writes a `ChangeNote` to a key that nobody else uses. If it follows a row that the transaction has written, its lock is left to
  /// the commit where it would need a request. With `addsData`, a full disk rejects it.
  func write(note text: [UInt8], addsData: Bool, at key: [UInt8], after neighbor: [UInt8]?) throws {
    var rows = NewRows(keys: [key], parents: [], owners: 0..<0)
    rows.neighbor = neighbor
    let mayDefer = neighbor != nil && state.hasLockedByRequest && outer == nil
    if !mayDefer || onLane(rows: 1, { beginDirectLocks($0) && $0.deferLocks(on: rows, in: slot) }) != true {
      _ = try lock(key: key, SessionLock(.update, ignoresSnapshot: true))
    }
    try write([(key, addsData ? ChangeNote.dataRow(text) : ChangeNote.row(text))])
  }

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
    if !prefetched.isEmpty { for change in changes { prefetched.remove(change.key) } }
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
    if case .locksPending(let pending) = state.status { pending.noteWrites(rest) }
    try addDeferred(.write(rest), bytes: rest.reduce(0) { $0 + $1.key.count + ($1.row?.count ?? 0) + 64 })
  }
}
