import FSPrimitives
import FSSchema
import FSStore

/// Executes the reads and validations of transactions. A read that has made progress returns that much when it misses a
/// page, and its sender continues from there, so no state is kept between attempts.
struct TransactionReader {
  let applied: ShardView
  /// Nil unless the shard tracks when its tables last changed.
  let changeTimes: ChangeTimes?

  private var locks: TableLockLookup { TableLockLookup(applied: applied) }
  private var idempotencyRecords: IdempotencyReader { IdempotencyReader(applied: applied) }
  private var evaluator: ScanEvaluator { ScanEvaluator(applied: applied) }
  private var transactions: TransactionLookup { TransactionLookup(applied: applied) }

  /// Executes a request that is not a write. The state must be complete through `request.readTimestamp`, and the caller
  /// acquires or checks locks. Throws if a page has to be loaded first.
  func read(_ request: ShardRequest) throws(PageMissing) -> ShardResponse {
    if let response = applied.state.misrouting(of: request) { return response }
    if applied.totals.transactions.hasTableLocks, let response = try locks.tableLockObstacle(to: request) {
      return response
    }
    let id = request.transaction
    let tooOld = ShardResponse.conflict(Conflict(.snapshotTooOld, key: request.key))
    switch request.action {
    case .get(let keys, let timestamp):
      guard applied.state.canRead(at: timestamp) else { return tooOld }
      return try get(keys, at: timestamp, request)
    case .scan(let range, let limit, let timestamp):
      return applied.state.canRead(at: timestamp) ? try scan(range, limit: limit, at: timestamp, request) : tooOld
    case .scanRanges(let ranges, let limit, let timestamp):
      return applied.state.canRead(at: timestamp) ? try scan(ranges, limit: limit, at: timestamp, request) : tooOld
    case .evaluate(let range, let program, let limit, let timestamp):
      guard applied.state.canRead(at: timestamp) else { return tooOld }
      return try evaluator.evaluate(program, on: range, limit: limit, at: timestamp, request)
    case .survey(let range, let rate, _): return try RangeSurveyor(applied: applied).survey(range, at: rate)
    case .lock(let lock): return applied.state.canRead(at: lock.since) ? try readLocked(lock, request) : tooOld
    case .check(let checks, let since, let through):
      return applied.state.canRead(at: since) ? try check(checks, since: since, through: through, id) : tooOld
    case .checkRange(let range, let since, let through):
      return applied.state.canRead(at: since) ? try check(range, since: since, through: through, id) : tooOld
    case .checkTable(let range, let since, let through):
      return try checkTable(range, since: since, through: through)
    case .listChanges(let range, let since, let through):
      return try listChanges(in: range, since: since, through: through)
    case .checkActive(let key):
      return try transactions.recordedStatus(of: id) == nil ? .done : .conflict(Conflict(.aborted, key: key))
    case .readRecords(let position): return .records(try idempotencyRecords.records(from: position))
    // The node serves these, unless the shard did not own the key when they arrived. They have to be routed again.
    case .sequence, .reclaim: return .wrongShard
    default: preconditionFailure("writes are applied, not read")
    }
  }

  // MARK: Single rows

  /// Either a row or the reason why the request stops at it.
  private enum Step {
    case row(RowState)
    case stop(ShardResponse)
  }

  /// Where a request looks for a key, besides the rows and the intents. Each kind of entry is on other pages.
  private struct Searches {
    var storedLocks = false
    /// They are searched for a missing row.
    var tombstones: Bool
  }

  /// Reads the keys in order, as far as the shard owns them and the response has space.
  private func readEach(_ keys: [[UInt8]], _ searches: Searches, _ read: (Int) throws(PageMissing) -> Step)
    throws(PageMissing) -> ShardResponse
  {
    var rows = [RowState]()
    rows.reserveCapacity(keys.count)
    var bytes = 0
    while rows.count < keys.count, bytes < TransactionLimits.responseBytes, applied.state.owns(keys[rows.count]) {
      let step: Step
      do throws(PageMissing) { step = try read(rows.count) } catch {
        guard rows.isEmpty else { break }
        if keys.count > 1 { noteReadAhead(for: keys, searches) }
        throw error
      }
      switch step {
      case .row(let state):
        rows.append(state)
        bytes += max(state.storedBytes, state.row?.count ?? 0)
      case .stop(let response): return rows.isEmpty ? response : .rows(rows, applied.shard)
      }
    }
    return .rows(rows, applied.shard)
  }

  /// Notes the pages that the keys are going to miss, so that the disk reads them together.
  private func noteReadAhead(for keys: [[UInt8]], _ searches: Searches) {
    let store = applied.store
    let hasParticipants = applied.totals.transactions.participants > 0
    for key in keys where applied.state.owns(key) {
      /// Returns false once the store's list is full.
      func note(_ kind: UInt8) -> Bool {
        var place = key
        if place[0] != kind { place[0] = kind }
        return place.withBytes { store.noteReadAhead(applied.shard, $0) }
      }
      guard note(key[0]) else { return }
      if hasParticipants, !note(TransactionKey.intentKind) { return }
      if hasParticipants, searches.storedLocks, !note(StoredLocks.kind) { return }
      guard searches.tombstones else { continue }
      let isMissing = key.withBytes { (try? store.valueCountToWrite(applied.shard, $0)) == 0 }
      if isMissing, !note(HistoryKey.deletedKind) { return }
    }
  }

  private func get(_ keys: [[UInt8]], at timestamp: Timestamp?, _ request: ShardRequest)
    throws(PageMissing) -> ShardResponse
  {
    let writers = try WriterSearch(rowCount: keys.count, in: applied)
    return try readEach(keys, Searches(tombstones: timestamp != nil)) { (index) throws(PageMissing) in
      let key = keys[index]
      let writer = try writers.writer(of: key)
      if let writer, writer.id != request.transaction, writer.blocksRead(at: timestamp) {
        guard writer.hasReadableIntents else { return .stop(.blocked(by: writer.id, key: key)) }
        if let committed = try committedState(of: key, by: writer) { return .row(committed) }
      }
      return .row(try state(of: key, at: timestamp, hasIntent: writer?.id == request.transaction, request))
    }
  }

  /// Returns the row as it will be once the intents of a committed transaction are resolved, or nil if they leave it as it is.
  private func committedState(of key: [UInt8], by writer: Participant) throws(PageMissing) -> RowState? {
    guard let write = try writes(of: [Author(writer)], in: KeyRange(only: key)).writes.first else { return nil }
    guard let row = write.row else { return RowState(version: nil, storedBytes: 0, row: nil, isOwn: false) }
    return RowState(
      version: writer.committedAt, storedBytes: StoredValue.headerBytes + row.count, row: row, isOwn: false)
  }

  private func readLocked(_ lock: LockRequest, _ request: ShardRequest) throws(PageMissing) -> ShardResponse {
    let keys = lock.rows.map { $0.key }
    let storedLocks = try StoredLockLookup(applied)
    let writers = try WriterSearch(rowCount: keys.count, in: applied)
    return try readEach(keys, Searches(storedLocks: true, tombstones: lock.since != nil)) {
      (index) throws(PageMissing) in
      let key = keys[index]
      if SchemaEpoch.isSchemaKey(key) {
        let epoch = try SchemaEpoch.row(of: StateKey.table(of: key), in: applied)
        var state = epoch.state
        state.row = epoch.bytes.map { Array($0) }
        return .row(state)
      }
      let options = lock.rows[index].options
      let writer = try writers.writer(of: key)
      let mode = lock.rows[index].mode(in: lock.mode)
      if let writer, writer.id != request.transaction {
        // Even with a compatible mode, the latest version depends on the outcome of a writer that is committing.
        var isBlocked = writer.blocksRead(at: nil) && (lock.waits || writer.isDecided)
        if !isBlocked, let mode { isBlocked = try transactions.excludes(writer, mode, from: key) }
        if isBlocked { return .stop(.blocked(by: writer.id, key: key)) }
      }
      if let mode,
        let holder = try storedLocks?.holder(of: key, conflictingWith: mode, besides: request.transaction.begin)
      {
        return .stop(.blocked(by: holder, key: key))
      }
      var state = try state(of: key, at: nil, hasIntent: writer?.id == request.transaction, request)
      if options.isDisjoint(with: [.onlyReads, .ignoresSnapshot]), let since = lock.since,
        let changed = try change(of: key, latest: state.version, after: since)
      {
        return .stop(.conflict(Conflict(.changed, key: key, committedAt: changed)))
      }
      if !lock.returnsRows, state.row != nil { state.row = [] }
      return .row(state)
    }
  }

  private func state(
    of key: [UInt8], at timestamp: Timestamp?, hasIntent: Bool, _ request: ShardRequest
  )
    throws(PageMissing) -> RowState
  {
    var stored = try applied.getInOrder(key)
    if let timestamp {
      stored = try key.withBytes { (key) throws(PageMissing) in
        try applied.snapshot(at: timestamp).value(key, newest: stored)
      }
    }
    var state = RowState(
      version: stored.map(StoredValue.version), storedBytes: stored?.count ?? 0,
      row: stored.map { Array(StoredValue.row($0)) }, isOwn: false, origin: stored.flatMap(StoredValue.origin))
    if hasIntent, let own = try writes(of: [Author(request)], in: KeyRange(only: key)).writes.first {
      state.row = own.row
      state.isOwn = true
    }
    return state
  }

  /// Returns the timestamp of a change to a row after `snapshot`. `latest` is the row's latest version.
  private func change(of key: [UInt8], latest: Timestamp?, after snapshot: Timestamp)
    throws(PageMissing) -> Timestamp?
  {
    #if PLANTED_BUGS
      if PlantedBug.lostUpdate.isPlanted { return nil }
    #endif
    if let latest { return latest > snapshot ? latest : nil }
    return try key.withBytes { (key) throws(PageMissing) in
      try applied.snapshot(at: snapshot).nextTombstone(key)?.version
    }
  }

  // MARK: Ranges

  /// A transaction whose intents a read sees: its own, or one with `Participant.hasReadableIntents`.
  private struct Author {
    let begin: Timestamp
    let discarded: [Range<UInt32>]

    init(_ request: ShardRequest) {
      begin = request.transaction.begin
      discarded = request.discarded
    }

    init(_ participant: Participant) {
      begin = participant.id.begin
      discarded = participant.discarded
    }
  }

  /// Returns the authors' latest intent for each row, in the part of `range` that has `limit` rows or fit the limits of a request.
  private func writes(of authors: [Author], in range: KeyRange, limit: Int = .max) throws(PageMissing) -> (
    writes: [(key: [UInt8], row: [UInt8]?)], covered: KeyRange
  ) {
    var writes: [(key: [UInt8], row: [UInt8]?)] = []
    var rowCount = 0
    let covered = try transactions.visitEntries(
      of: TransactionKey.intentKind, suffixBytes: TransactionKey.writerBytes, in: range, until: { rowCount >= limit }
    ) { (row, cursor) throws(PageMissing) in
      let (begin, generation) = TransactionKey.writer(ofIntent: try cursor.key())
      guard authors.contains(where: { $0.begin == begin && !$0.discarded.covers(generation) }) else { return 0 }
      // The intents on one row belong to one transaction, and are ordered by generation.
      if writes.last?.key == row {
        if range.isDescending { return 0 }
        if writes.removeLast().row != nil { rowCount -= 1 }
      }
      let value = try cursor.value()
      writes.append((row, value[0] == 0 ? nil : Array(value.rest(1))))
      if value[0] != 0 { rowCount += 1 }
      return row.count + value.count
    }
    return (writes, covered)
  }

  /// Reads the ranges in order, as far as they begin in this shard. They share the limits of one scan.
  private func scan(_ ranges: [KeyRange], limit: Int, at timestamp: Timestamp, _ request: ShardRequest)
    throws(PageMissing) -> ShardResponse
  {
    let table = request.table
    func isHere(_ range: KeyRange) -> Bool {
      StateKey.table(of: range.lower) == table && (applied.span.isWhole || range.beginning.isIn(applied.span))
    }
    let block = RowBlock(keepsKeys: true)
    var pages: [[KeyedRow]] = []
    var lastCovered = ranges[0]
    var left = RowBlock.Limits(
      rows: limit, bytes: TransactionLimits.responseBytes, lookups: BlockScanner.requestLookupsMax)
    for range in ranges {
      guard pages.isEmpty || left.rows > 0 && left.bytes > 0 && left.lookups > 0 && isHere(range) else { break }
      let response: ShardResponse
      do throws(PageMissing) {
        response = try scan(range, limit: left.rows, at: timestamp, request, with: block, readsAhead: pages.isEmpty)
      } catch {
        guard pages.isEmpty else { break }
        for later in ranges.dropFirst() where isHere(later) {
          guard later.lower.withBytes({ applied.store.noteReadAhead(applied.shard, $0) }) else { break }
        }
        throw error
      }
      guard case .page(let rows, let covered) = response else {
        if pages.isEmpty { return response }
        break
      }
      pages.append(rows)
      lastCovered = covered
      guard range.rest(after: covered) == nil else { break }
      // Intents may have hidden rows of the block, or added others.
      left.rows -= max(rows.count, block.count)
      left.bytes -= rows.reduce(0) { $0 + $1.key.count + $1.row.count }
      left.lookups -= block.lookups
    }
    return .pages(pages, covered: lastCovered)
  }

  /// Afterwards, `block` shows how much was read. For `readsAhead`, see `Snapshot.read`.
  private func scan(
    _ whole: KeyRange, limit: Int, at timestamp: Timestamp, _ request: ShardRequest,
    with block: RowBlock = RowBlock(keepsKeys: true), readsAhead: Bool = true
  ) throws(PageMissing) -> ShardResponse {
    let here = whole.divided(by: applied.span).here
    var authors: [Author] = []
    for participant in try transactions.participants() {
      if participant.id == request.transaction {
        authors.append(Author(request))
      } else if try transactions.blocksRead(of: here, at: timestamp, participant) {
        guard participant.hasReadableIntents else { return .blocked(by: participant.id, key: participant.lowest) }
        authors.append(Author(participant))
      }
    }
    // If the table has not changed since the snapshot, its latest rows are read, and the tombstones need no search.
    let lastChange = changeTimes?[StateKey.table(of: here.lower)]
    let visible = lastChange.map { $0 <= timestamp } == true ? Timestamp(.max) : timestamp
    // The first intent can be far ahead of the scan, as while a load is resolved. The rows before it then fill the page, and
    // reading a page of intents as well would be in vain.
    var intentsMax = 1
    while true {
      let written = authors.isEmpty ? (writes: [], covered: here) : try writes(of: authors, in: here, limit: intentsMax)
      var rows: [KeyedRow] = []
      let covered = try applied.snapshot(at: visible).visitRows(
        in: written.covered, limit: limit, bytesMax: TransactionLimits.responseBytes, with: block,
        readsAhead: readsAhead
      ) { rows.append(KeyedRow(key: Array($0), row: Array(StoredValue.row($1)))) }
      let needsMoreIntents = intentsMax < limit && covered == written.covered && covered != here
      guard needsMoreIntents else { return .page(covered.overlay(rows, with: written.writes), covered: covered) }
      intentsMax = limit
    }
  }

  // MARK: Validation

  private func check(_ checks: [RowCheck], since: Timestamp?, through: Timestamp?, _ id: TransactionID)
    throws(PageMissing) -> ShardResponse
  {
    let others = try WriterSearch(rowCount: checks.count, besides: id, in: applied)
    let response = try readEach(checks.map(\.key), Searches(tombstones: since != nil)) { (index) throws(PageMissing) in
      let key = checks[index].key
      if checks[index].mode?.isValidatedByHolder == true {
        // The leader has checked the lock, under which the row may change but not vanish.
        if checks[index].version != nil, !SchemaEpoch.isSchemaKey(key), try applied.getInOrder(key) == nil {
          return .stop(.conflict(Conflict(.changed, key: key)))
        }
        return .row(RowState(version: nil, storedBytes: 0, row: nil, isOwn: false))
      }
      if SchemaEpoch.isSchemaKey(key) {
        let epoch = try SchemaEpoch.row(of: StateKey.table(of: key), in: applied).state
        return epoch.version == checks[index].version ? .row(epoch) : .stop(.conflict(Conflict(.lockLost, key: key)))
      }
      if let other = try others.writer(of: key), other.blocksRead(at: through) {
        return .stop(other.response(toReadOf: key, by: id))
      }
      let stored = try applied.getInOrder(key)
      let latest = stored.map(StoredValue.version)
      let storedBytes = stored?.count ?? 0
      // A row that is missing again may have existed at the commit timestamp.
      var changed = latest == checks[index].version ? nil : latest
      if latest == nil, let since { changed = try change(of: key, latest: nil, after: since) }
      guard latest == checks[index].version, changed == nil else {
        return .stop(.conflict(Conflict(.changed, key: key, committedAt: changed)))
      }
      return .row(RowState(version: latest, storedBytes: storedBytes, row: nil, isOwn: false))
    }
    if case .rows(let rows, _) = response { return .checked(rows.count) }
    return response
  }

  private func checkTable(_ whole: KeyRange, since: Timestamp, through: Timestamp) throws(PageMissing)
    -> ShardResponse
  {
    let here = whole.divided(by: applied.span).here
    let lastChange = changeTimes?[StateKey.table(of: whole.lower)]
    guard let lastChange, lastChange <= since else { return .conflict(Conflict(.changed, key: whole.lower)) }
    #if PLANTED_BUGS
      if PlantedBug.cacheIgnoresPrepared.isPlanted { return .page([], covered: here) }
    #endif
    return try transactions.blocker(in: here, at: through).map {
      .conflict(Conflict(.beingChanged, key: whole.lower, other: $0.id))
    }
      ?? .page([], covered: here)
  }

  /// A write that has committed in the period has either been applied by a command after `since`, or is still a prepared intent. The
  /// commands after `through` count too, because they may have resolved such intents.
  private func listChanges(in whole: KeyRange, since: Timestamp, through: Timestamp) throws(PageMissing)
    -> ShardResponse
  {
    let here = whole.divided(by: applied.span).here
    let table = StateKey.table(of: whole.lower)
    guard var keys = changeTimes?.keys(of: table, changedAfter: since, countMax: TransactionLimits.changedKeysMax)
    else { return .declined }
    var authors: [Author] = []
    for participant in try transactions.participants()
    where try transactions.blocksRead(of: here, at: through, participant) {
      guard !participant.lockedTables.contains(table) else { return .declined }
      authors.append(Author(participant))
    }
    if !authors.isEmpty {
      let intents = try writes(of: authors, in: here)
      guard intents.covered == here else { return .declined }
      keys += intents.writes.map { $0.key }
    }
    return .page(keys.filter(here.contains).map { KeyedRow(key: $0, row: []) }, covered: here)
  }

  /// Looks for newer rows, newer tombstones and prepared intents. Changes after the commit timestamp count too, which
  /// is safe and needs no walk along version chains.
  private func check(_ whole: KeyRange, since: Timestamp, through: Timestamp, _ id: TransactionID)
    throws(PageMissing) -> ShardResponse
  {
    var failure: ShardResponse?
    func note(_ version: Timestamp, _ row: [UInt8]) {
      if version > since, failure == nil { failure = .conflict(Conflict(.changed, key: row, committedAt: version)) }
    }
    var covered = try transactions.visitEntries(
      of: StateKey.rowKind, suffixBytes: 0, in: whole.divided(by: applied.span).here
    ) {
      (row, cursor) throws(PageMissing) in
      let value = try cursor.value()
      note(StoredValue.version(value), row)
      return value.count
    }
    var previousRow = [UInt8]()
    covered = try transactions.visitEntries(of: HistoryKey.deletedKind, suffixBytes: 8, in: covered) {
      (row, cursor) throws(PageMissing) in
      // A row can have any number of tombstones. The newest one decides, and it is at one end of them.
      if row == previousRow {
        let prefix = [HistoryKey.deletedKind] + row.dropFirst()
        _ = try whole.isDescending ? cursor.seek(atOrAfter: prefix) : cursor.seek(before: prefixEnd(prefix))
      }
      previousRow = row
      let key = try cursor.key()
      note(Timestamp(key.bigEndian(key.count - 8)), row)
      return 0
    }
    let others = try transactions.participants().filter { $0.id != id && $0.blocksRead(at: through) }
    guard failure == nil, others.contains(where: { $0.mayHaveIntents(in: covered) }) else {
      return failure ?? .page([], covered: covered)
    }
    covered = try transactions.visitEntries(
      of: TransactionKey.intentKind, suffixBytes: TransactionKey.writerBytes, in: covered
    ) { (row, cursor) throws(PageMissing) in
      let begin = TransactionKey.writer(ofIntent: try cursor.key()).begin
      if failure == nil, let other = others.first(where: { $0.id.begin == begin }) {
        failure = other.response(toReadOf: row, by: id)
      }
      return 0
    }
    return failure ?? .page([], covered: covered)
  }
}
