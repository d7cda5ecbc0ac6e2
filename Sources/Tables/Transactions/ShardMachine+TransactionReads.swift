import FSPrimitives
import FSSchema
import FSStore

// The reads of transactions. A read that has made progress returns that much when it misses a page, and its sender
// continues from there, so no state is kept between attempts.

extension ShardMachine {
  /// Executes a request that is not a write. The state must be complete through `request.readTimestamp`, and the caller
  /// acquires or checks locks. Throws if a page has to be loaded first.
  package func read(_ request: ShardRequest, store: Store) throws(PageMissing) -> ShardResponse {
    if let response = misrouting(of: request) { return response }
    if totals.transactions.hasTableLocks, let response = try tableLockObstacle(to: request, store) { return response }
    let (id, tooOld) = (request.transaction, ShardResponse.conflict(Conflict(.snapshotTooOld, key: request.key)))
    switch request.action {
    case .get(let keys, let timestamp):
      guard canRead(at: timestamp) else { return tooOld }
      return try get(keys, at: timestamp, request, store)
    case .scan(let range, let limit, let timestamp):
      return canRead(at: timestamp) ? try scan(range, limit: limit, at: timestamp, request, store) : tooOld
    case .evaluate(let range, let program, let limit, let timestamp):
      guard canRead(at: timestamp) else { return tooOld }
      return try evaluate(program, on: range, limit: limit, at: timestamp, request, store)
    case .lock(let lock): return canRead(at: lock.since) ? try readLocked(lock, request, store) : tooOld
    case .check(let checks, let since, let through):
      return canRead(at: since) ? try check(checks, since: since, through: through, id, store) : tooOld
    case .checkRange(let range, let since, let through):
      return canRead(at: since) ? try check(range, since: since, through: through, id, store) : tooOld
    case .checkTable(let range, let since, let through):
      return try checkTable(range, since: since, through: through, store)
    case .checkActive(let key):
      return try recordedStatus(of: id, store) == nil ? .done : .conflict(Conflict(.aborted, key: key))
    case .readRecords(let position): return .records(try records(from: position, store))
    default: preconditionFailure("writes are applied, not read")
    }
  }

  func canRead(at timestamp: Timestamp?) -> Bool {
    timestamp.map { totals.history.isRetained && $0 >= totals.history.horizon } ?? true
  }

  // MARK: Single rows

  /// Either a row or the reason why the request stops at it.
  private enum Step {
    case row(RowState)
    case stop(ShardResponse)
  }

  /// Reads the keys in order, as far as the shard owns them and the response has space.
  private func readEach(_ keys: [[UInt8]], _ store: Store, _ read: (Int) throws(PageMissing) -> Step)
    throws(PageMissing) -> ShardResponse
  {
    var (rows, bytes) = ([RowState](), 0)
    while rows.count < keys.count, bytes < TransactionLimits.responseBytes, owns(keys[rows.count]) {
      let step: Step
      do throws(PageMissing) { step = try read(rows.count) } catch {
        guard rows.isEmpty else { break }
        for key in keys.dropFirst() where owns(key) {
          guard key.withBytes({ store.noteReadAhead(shard, $0) }) else { break }
        }
        throw error
      }
      switch step {
      case .row(let state):
        rows.append(state)
        bytes += max(state.storedBytes, state.row?.count ?? 0)
      case .stop(let response): return rows.isEmpty ? response : .rows(rows, shard)
      }
    }
    return .rows(rows, shard)
  }

  private func get(_ keys: [[UInt8]], at timestamp: Timestamp?, _ request: ShardRequest, _ store: Store)
    throws(PageMissing) -> ShardResponse
  {
    try readEach(keys, store) { (index) throws(PageMissing) in
      let (key, writer) = (keys[index], try writer(of: keys[index], store))
      if let writer, writer.id != request.transaction, writer.blocksRead(at: timestamp) {
        return .stop(.blocked(by: writer.id, key: key))
      }
      return .row(try state(of: key, at: timestamp, hasIntent: writer?.id == request.transaction, request, store))
    }
  }

  private func readLocked(_ lock: LockRequest, _ request: ShardRequest, _ store: Store) throws(PageMissing)
    -> ShardResponse
  {
    let keys = lock.rows.map(\.key)
    return try readEach(keys, store) { (index) throws(PageMissing) in
      let (key, writer) = (keys[index], try writer(of: keys[index], store))
      if let writer, writer.id != request.transaction { return .stop(.blocked(by: writer.id, key: key)) }
      var state = try state(of: key, at: nil, hasIntent: writer != nil, request, store)
      if let since = lock.since, let changed = try change(of: key, latest: state.version, after: since, store) {
        return .stop(.conflict(Conflict(.changed, key: key, committedAt: changed)))
      }
      if !lock.returnsRows, state.row != nil { state.row = [] }
      return .row(state)
    }
  }

  private func state(
    of key: [UInt8], at timestamp: Timestamp?, hasIntent: Bool, _ request: ShardRequest, _ store: Store
  )
    throws(PageMissing) -> RowState
  {
    let stored = try key.withBytes { (key) throws(PageMissing) in
      guard let timestamp else { return try store.get(shard, key) }
      return try Snapshot(shard: shard, store: store, version: timestamp).value(key)
    }
    var state = RowState(
      version: stored.map(StoredValue.version), storedBytes: stored?.count ?? 0,
      row: stored.map { Array(StoredValue.row($0)) }, isOwn: false, origin: stored.flatMap(StoredValue.origin))
    if hasIntent, let own = try ownWrites(in: KeyRange(only: key), request, store).writes.first {
      (state.row, state.isOwn) = (own.row, true)
    }
    return state
  }

  /// Returns the timestamp of a change to a row after `snapshot`. `latest` is the row's latest version.
  private func change(of key: [UInt8], latest: Timestamp?, after snapshot: Timestamp, _ store: Store)
    throws(PageMissing) -> Timestamp?
  {
    #if PLANTED_BUGS
      if PlantedBug.lostUpdate.isPlanted { return nil }
    #endif
    if let latest { return latest > snapshot ? latest : nil }
    return try key.withBytes { (key) throws(PageMissing) in
      try Snapshot(shard: shard, store: store, version: snapshot).nextTombstone(key)?.version
    }
  }

  // MARK: Ranges

  /// Returns the transaction's latest intent for each row, in the part of `range` that fit the limits of a request.
  private func ownWrites(in range: KeyRange, _ request: ShardRequest, _ store: Store) throws(PageMissing) -> (
    writes: [(key: [UInt8], row: [UInt8]?)], covered: KeyRange
  ) {
    var writes: [(key: [UInt8], row: [UInt8]?)] = []
    let covered = try visitEntries(
      of: TransactionKey.intentKind, suffixBytes: TransactionKey.writerBytes, in: range, store
    ) { (row, cursor) throws(PageMissing) in
      let (begin, generation) = TransactionKey.writer(ofIntent: try cursor.key())
      guard begin == request.transaction.begin, !request.discarded.covers(generation) else { return 0 }
      // The intents on one row are ordered by generation.
      if writes.last?.key == row {
        if range.isDescending { return 0 }
        writes.removeLast()
      }
      let value = try cursor.value()
      writes.append((row, value[0] == 0 ? nil : Array(value.rest(1))))
      return row.count + value.count
    }
    return (writes, covered)
  }

  private func scan(_ whole: KeyRange, limit: Int, at timestamp: Timestamp, _ request: ShardRequest, _ store: Store)
    throws(PageMissing) -> ShardResponse
  {
    let here = whole.divided(by: span).here
    if let other = try blocker(in: here, at: timestamp, besides: request.transaction, store) {
      return .blocked(by: other.id, key: other.lowest)
    }
    let hasIntents = try participant(request.transaction, store) != nil
    let own = hasIntents ? try ownWrites(in: here, request, store) : (writes: [], covered: here)
    var rows: [KeyedRow] = []
    let covered = try visitCommittedRows(
      in: own.covered, limit: limit, bytesMax: TransactionLimits.responseBytes, at: timestamp, store
    ) { rows.append(KeyedRow(key: Array($0), row: Array(StoredValue.row($1)))) }
    return .page(covered.overlay(rows, with: own.writes), covered: covered)
  }

  /// Calls `visit` with the state key and the stored value of the first rows in a snapshot. Returns the part of the range
  /// that it has covered.
  func visitCommittedRows(
    in range: KeyRange, limit: Int, bytesMax: Int, at timestamp: Timestamp, _ store: Store,
    until isFull: () -> Bool = { false }, _ visit: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Void
  ) throws(PageMissing) -> KeyRange {
    let cursor = try SnapshotCursor(
      Snapshot(shard: shard, store: store, version: timestamp), from: range.lower, to: range.upper,
      keysMax: TransactionLimits.examinedMax)
    var (last, count, bytes) = ([UInt8](), 0, 0)
    var examined: [UInt8]? { cursor.lastSkipped.isEmpty ? count > 0 ? last : nil : cursor.lastSkipped }
    do throws(PageMissing) {
      var isOn = try (range.isDescending ? range.upper : range.lower).withBytes { (key) throws(PageMissing) in
        range.isDescending ? try cursor.seek(before: key) : try cursor.seek(atOrAfter: key)
      }
      while isOn {
        // Stop only when another row exists, so that a complete scan has no cursor.
        if count > 0, count == limit || bytes >= bytesMax || isFull() { return range.through(last) }
        visit(cursor.key(), cursor.value())
        last.removeAll(keepingCapacity: true)
        last.append(contentsOf: cursor.key())
        (count, bytes) = (count + 1, bytes + last.count + cursor.value().count)
        isOn = range.isDescending ? try cursor.previous() : try cursor.next()
      }
    } catch {
      guard let examined else { throw error }
      return range.through(examined)
    }
    return cursor.isExhausted ? examined.map(range.through) ?? range : range
  }

  // MARK: Validation

  /// Returns the response for a read that another transaction's intent may invalidate. Only the older transaction waits,
  /// so two that have read each other's rows cannot deadlock.
  func response(toIntentOf other: Participant, on key: [UInt8], _ id: TransactionID) -> ShardResponse {
    id.begin < other.id.begin || other.isDecided
      ? .blocked(by: other.id, key: key) : .conflict(Conflict(.beingChanged, key: key, other: other.id))
  }

  private func check(_ checks: [RowCheck], since: Timestamp?, through: Timestamp?, _ id: TransactionID, _ store: Store)
    throws(PageMissing) -> ShardResponse
  {
    let response = try readEach(checks.map(\.key), store) { (index) throws(PageMissing) in
      let key = checks[index].key
      if let other = try writer(of: key, store), other.id != id, other.blocksRead(at: through) {
        return .stop(self.response(toIntentOf: other, on: key, id))
      }
      let stored = try store.get(shard, key)
      let (latest, storedBytes) = (stored.map(StoredValue.version), stored?.count ?? 0)
      // A row that is missing again may have existed at the commit timestamp.
      var changed = latest == checks[index].version ? nil : latest
      if latest == nil, let since { changed = try change(of: key, latest: nil, after: since, store) }
      guard latest == checks[index].version, changed == nil else {
        return .stop(.conflict(Conflict(.changed, key: key, committedAt: changed)))
      }
      return .row(RowState(version: latest, storedBytes: storedBytes, row: nil, isOwn: false))
    }
    if case .rows(let rows, _) = response { return .checked(rows.count) }
    return response
  }

  private func checkTable(_ whole: KeyRange, since: Timestamp, through: Timestamp, _ store: Store) throws(PageMissing)
    -> ShardResponse
  {
    let (here, lastChange) = (whole.divided(by: span).here, changeTimes?[StateKey.table(of: whole.lower)])
    guard let lastChange, lastChange <= since else { return .conflict(Conflict(.changed, key: whole.lower)) }
    #if PLANTED_BUGS
      if PlantedBug.cacheIgnoresPrepared.isPlanted { return .page([], covered: here) }
    #endif
    return try blocker(in: here, at: through, store).map {
      .conflict(Conflict(.beingChanged, key: whole.lower, other: $0.id))
    }
      ?? .page([], covered: here)
  }

  /// Looks for newer rows, newer tombstones and prepared intents. Changes after the commit timestamp count too, which
  /// is safe and needs no walk along version chains.
  private func check(_ whole: KeyRange, since: Timestamp, through: Timestamp, _ id: TransactionID, _ store: Store)
    throws(PageMissing) -> ShardResponse
  {
    var failure: ShardResponse?
    func note(_ version: Timestamp, _ row: [UInt8]) {
      if version > since, failure == nil { failure = .conflict(Conflict(.changed, key: row, committedAt: version)) }
    }
    var covered = try visitEntries(of: StateKey.rowKind, suffixBytes: 0, in: whole.divided(by: span).here, store) {
      (row, cursor) throws(PageMissing) in
      let value = try cursor.value()
      note(StoredValue.version(value), row)
      return value.count
    }
    covered = try visitEntries(of: HistoryKey.deletedKind, suffixBytes: 8, in: covered, store) {
      (row, cursor) throws(PageMissing) in
      let key = try cursor.key()
      note(Timestamp(key.bigEndian(key.count - 8)), row)
      return 0
    }
    let others = try participants(store).filter { $0.id != id && $0.blocksRead(at: through) }
    guard failure == nil, others.contains(where: { $0.mayHaveIntents(in: covered) }) else {
      return failure ?? .page([], covered: covered)
    }
    covered = try visitEntries(
      of: TransactionKey.intentKind, suffixBytes: TransactionKey.writerBytes, in: covered, store
    ) { (row, cursor) throws(PageMissing) in
      let begin = TransactionKey.writer(ofIntent: try cursor.key()).begin
      if failure == nil, let other = others.first(where: { $0.id.begin == begin }) {
        failure = response(toIntentOf: other, on: row, id)
      }
      return 0
    }
    return failure ?? .page([], covered: covered)
  }
}
