import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// The outcome of a list of row operations, which is applied entirely or not at all.
enum WriteOutcome {
  case applied([RowOutcome])
  case failed(position: Int, RowOutcome)

  var result: CommandResult {
    switch self {
    case .applied(let outcomes): .batch(outcomes)
    case .failed(let position, let outcome): .batchFailed(operation: position, outcome)
    }
  }
}

/// Reads and writes binary rows within a transaction. One transaction runs one statement at a time.
///
/// It has no state of its own. A statement that fails has changed no row, but keeps the locks that it has acquired.
package final class StatementRunner {
  private let lane: Lane
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let spiller: LockSpiller

  /// The requests to shards that one page of a scan may take.
  private static let scanRequestsMax = 64

  init(lane: Lane, client: ShardClient, coordinator: TransactionCoordinator, spiller: LockSpiller) {
    self.lane = lane
    self.client = client
    self.coordinator = coordinator
    self.spiller = spiller
  }

  /// The rows of one statement.
  private final class Found {
    /// In order of arrival.
    private(set) var rows: [(key: [UInt8], state: RowState)] = []
    var bytes = 0
    var bytesMax = TableLimits.pageBytesMax
    /// Locking stops after a row for which this is false.
    var isExpected: ((RowState, _ key: [UInt8]) -> Bool)?
    private(set) var hasUnexpectedRow = false

    var isTooLarge: Bool { bytes > bytesMax }
    /// Never iterated.
    var byKey: [[UInt8]: RowState] { Dictionary(rows.lazy.map { ($0.key, $0.state) }) { _, last in last } }

    func add(_ key: [UInt8], _ state: RowState) {
      rows.append((key, state))
      bytes += state.row?.count ?? 0
      if isExpected?(state, key) == false { hasUnexpectedRow = true }
    }
  }

  private static let tooManyBytes = Problem(
    .tooLarge, "The rows of the request are over \(TableLimits.pageBytesMax) bytes. Name fewer rows at a time.")

  /// Returns the distinct keys in ascending order. Large statements pass them in that order.
  private func sorted(_ keys: [[UInt8]]) -> [[UInt8]] {
    guard keys.indices.dropFirst().contains(where: { ![UInt8].precedes(keys[$0 - 1], keys[$0]) }) else { return keys }
    var distinct: [[UInt8]] = []
    for key in keys.sorted(by: [UInt8].precedes) where distinct.last.map({ [UInt8].precedes($0, key) }) ?? true {
      distinct.append(key)
    }
    return distinct
  }

  // MARK: - Reading rows

  /// Returns the row of each key, in order.
  func get(
    _ keys: [[UInt8]], in transaction: Transaction, lock mode: LockMode?, until deadline: Instant,
    then done: @escaping (Result<[RowState], Problem>) -> Void
  ) {
    if let mode { return lock(keys, SessionLock(mode), in: transaction, until: deadline, then: done) }
    let read = {
      self.get(keys, at: $0, isTracked: transaction.tracksReads, in: transaction, until: deadline, then: done)
    }
    // A single row needs no snapshot, because its latest version is the one that a new snapshot would see.
    guard unwritten(keys, in: transaction).count > 1 else { return read(transaction.snapshot) }
    snapshot(of: transaction, until: deadline, orElse: { done(.failure($0 ?? .noQuorum)) }, then: read)
  }

  /// Returns the rows as of a timestamp. Tracked reads are validated at commit.
  func get(
    _ keys: [[UInt8]], at timestamp: Timestamp?, isTracked: Bool, in transaction: Transaction, until deadline: Instant,
    then done: @escaping (Result<[RowState], Problem>) -> Void
  ) {
    let stored = unwritten(keys, in: transaction)
    collect(keys, in: transaction, then: done) {
      fetch(stored, at: timestamp, isTracked: isTracked, in: transaction, into: $0, until: deadline, then: $1)
    }
  }

  /// Like the other `get` with a timestamp, but ignores the transaction's writes from a generation on.
  func get(
    _ keys: [[UInt8]], at timestamp: Timestamp, before generation: UInt32, isTracked: Bool, in transaction: Transaction,
    until deadline: Instant, then done: @escaping (Result<[RowState], Problem>) -> Void
  ) {
    let found = Found()
    let stored = sorted(keys).filter { transaction.buffer[$0]?.lastWrite(before: generation) == nil }
    fetch(
      stored, at: timestamp, before: generation, isTracked: isTracked, in: transaction, into: found, until: deadline
    ) {
      if let problem = $0 { return done(.failure(problem)) }
      let fetched = found.byKey
      let states = keys.compactMap { key -> RowState? in
        guard let entry = transaction.buffer[key], let write = entry.lastWrite(before: generation) else {
          return fetched[key]
        }
        return RowState(version: entry.version, storedBytes: entry.storedBytes, row: write.row, isOwn: true)
      }
      done(.success(states))
    }
  }

  /// Locks rows and returns their latest versions.
  func lock(
    _ keys: [[UInt8]], _ request: SessionLock, in transaction: Transaction, until deadline: Instant,
    then done: @escaping (Result<[RowState], Problem>) -> Void
  ) {
    guard !transaction.mustSpillLocks else {
      return spiller.spill(transaction) { [self] problem in
        if let problem { return done(.failure(problem)) }
        lock(keys, request, in: transaction, until: deadline, then: done)
      }
    }
    let needed = sorted(keys).filter { key in
      guard let entry = transaction.buffer[key] else { return true }
      return !entry.isWritten || !entry.mode.covers(request.mode)
    }
    collect(keys, in: transaction, then: done) {
      lock(needed, request, in: transaction, into: $0, until: deadline, then: $1)
    }
  }

  /// Locks rows in memory again, so that they can be written although their locks have been stored. The stored locks keep their modes.
  func relock(
    _ keys: [[UInt8]], in transaction: Transaction, until deadline: Instant, then done: @escaping ShardClient.Completion
  ) {
    let request = SessionLock(.noKeyUpdate, ignoresSnapshot: true)
    lock(sorted(keys), request, in: transaction, into: nil, until: deadline, then: done)
  }

  /// Locks or reads rows in the given order, each as its options say, and returns them by their keys. The transaction must not have
  /// written them. The rows after one that is not as expected may be missing.
  func lock(
    _ rows: [LockRequest.Row], timeoutMilliseconds: UInt16?,
    while isExpected: @escaping (RowState, _ key: [UInt8]) -> Bool,
    in transaction: Transaction,
    until deadline: Instant, then done: @escaping (Result<[[UInt8]: RowState], Problem>) -> Void
  ) {
    let found = Found()
    found.isExpected = isExpected
    // Rows that fit on their own must not fail because of those that travel with them.
    found.bytesMax = 2 * TableLimits.pageBytesMax
    // An earlier attempt may have locked some of them.
    let rows = rows.map { Self.completed($0, .update, in: transaction) }
    var wanted = SessionLock(.update)
    wanted.timeoutMilliseconds = timeoutMilliseconds
    lock(rows: rows, wanted, in: transaction, into: found, until: deadline) { problem in
      done(problem.map { .failure($0) } ?? .success(found.byKey))
    }
  }

  /// Asks the leaders whether the transaction still has its locks on the rows from `start` on that it has not written.
  func confirmLocks(
    from start: [UInt8] = [], in transaction: Transaction, until deadline: Instant,
    then done: @escaping ShardClient.Completion
  ) {
    let part = transaction.buffer.lockChecks(from: start, countMax: TransactionLimits.keysMax)
    // No leader has a deferred lock yet, and a schema key stands for no row.
    let checks: [RowCheck] = part.rows.map { $0.check }.filter { check in
      transaction.buffer[check.key]?.isDeferred == false && !SchemaEpoch.isSchemaKey(check.key)
    }
    let slices = client.partition(checks, countMax: TransactionLimits.keysMax, key: { $0.key }, bytes: { $0.key.count })
    client.forEach(slices) { [self] slice, next in
      client.sendAll(slice, until: deadline) {
        transaction.request(.check($0, since: nil, through: nil))
      } take: { response, _ in
        if case .checked(let count) = response { count } else { nil }
      } then: {
        next($0)
      }
    } then: { [self] problem in
      guard problem == nil, let rest = part.rest else { return done(problem) }
      confirmLocks(from: rest, in: transaction, until: deadline, then: done)
    }
  }

  /// Adds to a row of a request for `mode` what the transaction already holds.
  static func completed(_ wanted: LockRequest.Row, _ mode: LockMode, in transaction: Transaction)
    -> LockRequest.Row
  {
    guard let entry = transaction.buffer[wanted.key] else { return wanted }
    var row = wanted
    row.isHeld = !entry.isDeferred
    guard let mode = row.mode(in: mode), !entry.mode.covers(mode) else { return row }
    if row.isHeld { row.upgradedMode = entry.mode }
    if entry.isWritten { row.options.insert(.ignoresSnapshot) }
    return row
  }

  private func unwritten(_ keys: [[UInt8]], in transaction: Transaction) -> [[UInt8]] {
    sorted(keys).filter { transaction.buffer[$0]?.isWritten != true }
  }

  /// Takes the rows that the transaction has written from its buffer, and the others from `read`.
  private func collect(
    _ keys: [[UInt8]], in transaction: Transaction, then done: @escaping (Result<[RowState], Problem>) -> Void,
    read: (Found, @escaping ShardClient.Completion) -> Void
  ) {
    let found = Found()
    read(found) { problem in
      done(problem.map { .failure($0) } ?? .success(Self.states(of: keys, among: found, in: transaction)))
    }
  }

  /// Builds a dictionary only if the rows have not arrived in the order of `keys`.
  private static func states(of keys: [[UInt8]], among found: Found, in transaction: Transaction) -> [RowState] {
    let rows = found.rows
    var next = 0
    var byKey: [[UInt8]: RowState]?
    return keys.compactMap { key in
      if next < rows.count, withBytes(rows[next].key, key, { $0.equals($1) }) {
        next += 1
        return rows[next - 1].state
      }
      let entry = transaction.buffer[key]
      if let entry, entry.isWritten { return entry.state }
      if byKey == nil { byKey = found.byKey }
      return byKey?[key] ?? entry?.state
    }
  }

  private func snapshot(
    of transaction: Transaction, until deadline: Instant, orElse fail: @escaping ShardClient.Completion,
    then use: @escaping (Timestamp) -> Void
  ) {
    if let snapshot = transaction.snapshot { return use(snapshot) }
    client.takeTimestamp(until: deadline) { result in
      switch result {
      case .success(let timestamp): use(timestamp)
      case .failure(let problem): fail(problem)
      }
    }
  }

  private func fetch(
    _ keys: [[UInt8]], at timestamp: Timestamp?, before generation: UInt32? = nil, isTracked: Bool,
    in transaction: Transaction, into found: Found, until deadline: Instant,
    then done: @escaping ShardClient.Completion
  ) {
    let readSetMax = lane.settings.transactions.readSetMax
    client.forEach(client.partition(keys, countMax: TransactionLimits.keysMax, key: { $0 }, bytes: \.count)) {
      [self] slice, next in
      client.sendAll(slice, until: deadline) {
        transaction.request(.get($0, at: timestamp), before: generation)
      } take: { response, keys in
        guard case .rows(let states, _) = response else { return nil }
        for (key, state) in zip(keys, states) {
          found.add(key, state)
          if isTracked { transaction.reads.add(key, state, countMax: readSetMax) }
        }
        return found.isTooLarge ? keys.count : states.count
      } then: {
        next(found.isTooLarge ? Self.tooManyBytes : $0)
      }
    } then: {
      done($0)
    }
  }

  /// Locks sorted keys. It waits for them in that order, so that statements on their own never deadlock. The rows are added to
  /// `found`, if it is given.
  private func lock(
    _ keys: [[UInt8]], _ wanted: SessionLock, in transaction: Transaction, into found: Found?, until deadline: Instant,
    then done: @escaping ShardClient.Completion
  ) {
    let options: LockRequest.Row.Options = wanted.skipsExisting ? .skipsExisting : []
    // `LockRequest.Row.isSkipped` sees only the row's own mode.
    let mode = wanted.skipsExisting && wanted.mode == .accessShare ? wanted.mode : nil
    let rows = keys.map {
      Self.completed(
        LockRequest.Row(key: $0, isHeld: false, options: options, mode: mode), wanted.mode, in: transaction)
    }
    lock(rows: rows, wanted, in: transaction, into: found, until: deadline, then: done)
  }

  private func lock(
    rows: [LockRequest.Row], _ wanted: SessionLock, in transaction: Transaction, into found: Found?,
    until deadline: Instant,
    then done: @escaping ShardClient.Completion
  ) {
    let slices = client.partition(rows, countMax: TransactionLimits.keysMax, key: { $0.key }, bytes: { $0.key.count })
    lock(slices[...], Locking(wanted: wanted, transaction: transaction, found: found, deadline: deadline), then: done)
  }

  /// What the requests for one list of locks have in common.
  private struct Locking {
    let wanted: SessionLock
    let transaction: Transaction
    let found: Found?
    let deadline: Instant

    var hasUnexpectedRow: Bool { found?.hasUnexpectedRow == true }

    func request(for rows: [LockRequest.Row]) -> LockRequest {
      var request = LockRequest(
        rows: rows, mode: wanted.mode, generation: transaction.buffer.generation,
        since: wanted.ignoresSnapshot ? nil : transaction.snapshot, returnsRows: found != nil)
      request.waits = wanted.waits
      if let timeout = wanted.timeoutMilliseconds { request.queueing = .briefly(milliseconds: timeout) }
      return request
    }
  }

  /// Locks slices of rows, each of which is in one shard. It asks several shards at once, until it has to wait in one.
  private func lock(
    _ slices: ArraySlice<LockAttempt.Slice>, _ locking: Locking, then done: @escaping ShardClient.Completion
  ) {
    guard let first = slices.first, !locking.hasUnexpectedRow else { return done(nil) }
    let transaction = locking.transaction
    guard let attempt = LockAttempt(slices, locking.wanted, in: transaction, at: lane.catalog.clusterVersion) else {
      return wait(for: first, before: slices.dropFirst(), locking, then: done)
    }
    attempt.start(
      for: transaction, through: client, bytesMax: locking.found?.bytesMax ?? .max, until: locking.deadline,
      request: locking.request
    ) { [self] in
      for (position, slice) in attempt.slices.enumerated() {
        let grants = attempt.granted[position]
        let failure = note(grants, of: slice, requestedIn: attempt.nextGeneration, locking)
        if failure == nil, !locking.hasUnexpectedRow, grants.count == slice.count { continue }
        if position + 1 < attempt.slices.count {
          coordinator.unlock(transaction, generations: attempt.generations(after: position))
        }
        guard failure == nil, !locking.hasUnexpectedRow else { return done(failure) }
        return wait(for: Array(slice[grants.count...]), before: slices.dropFirst(position + 1), locking, then: done)
      }
      lock(slices.dropFirst(attempt.slices.count), locking, then: done)
    }
  }

  /// Locks one slice, waiting if necessary, and then the later ones.
  private func wait(
    for slice: LockAttempt.Slice, before later: ArraySlice<LockAttempt.Slice>, _ locking: Locking,
    then done: @escaping ShardClient.Completion
  ) {
    let transaction = locking.transaction
    let generation = transaction.buffer.generation
    var failure: Problem?
    client.sendAll(slice, until: locking.deadline) { [self] rows in
      transaction.noteLocks(in: client.shard(of: rows[0].key))
      return transaction.request(.lock(locking.request(for: rows)))
    } take: { [self] response, rows in
      guard case .rows(let states, let shard) = response else { return nil }
      transaction.noteLocks(in: shard)
      failure = note(states.lazy.map { (state: $0, shard: shard) }, of: rows, requestedIn: generation, locking)
      return failure == nil && !locking.hasUnexpectedRow ? states.count : rows.count
    } then: { [self] problem in
      if let problem = failure ?? problem { done(problem) } else { lock(later, locking, then: done) }
    }
  }

  /// Records the locks that a shard has granted on the first of `rows`. Returns the problem that ends the statement, if there is one.
  private func note(
    _ grants: some Sequence<LockAttempt.Grant>, of rows: [LockRequest.Row], requestedIn generation: UInt32,
    _ locking: Locking
  )
    -> Problem?
  {
    let transaction = locking.transaction
    // A session can cancel the wait and roll back to a savepoint, which may have released these locks again.
    guard transaction.buffer.generation == generation || transaction.end != nil else {
      return .deadlinePassed(executed: false)
    }
    var failure: Problem?
    for (row, (state, shard)) in zip(rows, grants) {
      let held = transaction.buffer[row.key]
      if let held, !held.mode.isValidatedByHolder, held.version != state.version {
        failure = Problem(Conflict(.changed, key: row.key, committedAt: state.version), lane.catalog)
      }
      if let mode = row.mode(in: locking.wanted.mode), !row.isSkipped(state) {
        transaction.buffer.noteLocked(row.key, mode, state, in: shard)
      }
      if held?.isWritten != true { locking.found?.add(row.key, state) }
    }
    guard transaction.end == nil else {
      // The rollback's message may have arrived before the request.
      coordinator.unlock(transaction, generations: nil)
      return .expired("ended while the request waited for a lock")
    }
    return failure ?? (locking.found?.isTooLarge == true ? Self.tooManyBytes : nil)
  }

  // MARK: - Scanning

  /// Returns up to `limit` rows from the start of a range, and the part of the range that is left.
  func scan(
    _ range: KeyRange, limit: Int, in transaction: Transaction, lock mode: LockMode?, until deadline: Instant,
    then done: @escaping (Result<(rows: [KeyedRow], rest: KeyRange?), Problem>) -> Void
  ) {
    guard !range.isEmpty else { return done(.success(([], nil))) }
    snapshot(of: transaction, until: deadline, orElse: { done(.failure($0 ?? .noQuorum)) }) { [self] timestamp in
      scan(range, limit: limit, at: timestamp, isTracked: transaction.tracksReads, in: transaction, until: deadline) {
        [self] page in
        guard case .success(let scan) = page, let mode else { return done(page) }
        // At read committed, a row may have changed or vanished while the statement waited for its lock.
        get(scan.rows.map(\.key), in: transaction, lock: mode, until: deadline) { result in
          done(
            result.map { states in
              (
                zip(scan.rows, states).compactMap { row, state in state.row.map { KeyedRow(key: row.key, row: $0) } },
                scan.rest
              )
            })
        }
      }
    }
  }

  /// Like the other `scan`, as of a timestamp and without locks. A tracked range is validated at commit.
  /// The transaction's writes from `generation` on are ignored.
  func scan(
    _ range: KeyRange, limit: Int, at timestamp: Timestamp, before generation: UInt32? = nil, isTracked: Bool,
    in transaction: Transaction, until deadline: Instant,
    then done: @escaping (Result<(rows: [KeyedRow], rest: KeyRange?), Problem>) -> Void
  ) {
    let scan = Scan(transaction: transaction, limit: limit, timestamp: timestamp, deadline: deadline, rest: range)
    scan.isTracked = isTracked
    scan.generation = generation
    continueScan(scan) { done($0.map { .failure($0) } ?? .success((scan.rows, scan.rest))) }
  }

  private final class Scan {
    let transaction: Transaction
    let limit: Int
    let timestamp: Timestamp
    let deadline: Instant
    var isTracked = false
    var generation: UInt32?
    var rest: KeyRange?
    var rows: [KeyedRow] = []
    var bytes = 0
    var requests = 0

    init(transaction: Transaction, limit: Int, timestamp: Timestamp, deadline: Instant, rest: KeyRange) {
      (self.transaction, self.limit, self.timestamp, self.deadline, self.rest) = (
        transaction, limit, timestamp, deadline, rest
      )
    }
  }

  private func continueScan(_ scan: Scan, then done: @escaping ShardClient.Completion) {
    guard let range = scan.rest, scan.rows.count < scan.limit, scan.bytes < TransactionLimits.responseBytes,
      scan.requests < Self.scanRequestsMax
    else { return done(nil) }
    let (transaction, wanted) = (scan.transaction, scan.limit - scan.rows.count)
    let request = transaction.request(.scan(range, limit: wanted, at: scan.timestamp), before: scan.generation)
    client.send(request, until: scan.deadline) { [self] result in
      guard case .success(.page(let stored, let examined)) = result else {
        return done(client.problem(result, for: request))
      }
      let (rows, covered) = transaction.buffer.overlay(stored, in: examined, limit: wanted, before: scan.generation)
      if scan.isTracked { transaction.reads.add(covered, countMax: lane.settings.transactions.readSetMax) }
      scan.rows += rows
      scan.bytes += rows.reduce(0) { $0 + $1.key.count + $1.row.count }
      (scan.rest, scan.requests) = (range.rest(after: covered), scan.requests + 1)
      continueScan(scan, then: done)
    }
  }

  // MARK: - Writing

  /// Locks the rows, evaluates the operations in order, and buffers the writes if all succeed and `isWanted` is still
  /// true. The caller decides whether to relieve the memory afterwards.
  func write(
    _ operations: [RowOperation], in transaction: Transaction, until deadline: Instant,
    if isWanted: @escaping () -> Bool,
    then done: @escaping (Result<WriteOutcome, Problem>) -> Void
  ) {
    guard !transaction.mustSpillLocks else {
      return spiller.spill(transaction) { [self] problem in
        if let problem { return done(.failure(problem)) }
        write(operations, in: transaction, until: deadline, if: isWanted, then: done)
      }
    }
    let found = operations.contains { $0.kind == .patch } ? Found() : nil
    let keys = sorted(operations.map(\.key)).filter { key in
      guard let entry = transaction.buffer[key], entry.mode == .update else { return true }
      return found != nil && !entry.isWritten
    }
    lock(keys, SessionLock(.update), in: transaction, into: found, until: deadline) { [self] problem in
      if let problem = problem ?? (isWanted() ? nil : .deadlinePassed(executed: false)) {
        return done(.failure(problem))
      }
      done(apply(operations, to: found?.byKey ?? [:], in: transaction))
    }
  }

  private func apply(_ operations: [RowOperation], to fetched: [[UInt8]: RowState], in transaction: Transaction)
    -> Result<WriteOutcome, Problem>
  {
    var (states, outcomes, bytes) = (fetched, [RowOutcome](), 0)
    for (position, operation) in operations.enumerated() {
      guard let table = lane.catalog.table(StateKey.table(of: operation.key)),
        var state = states[operation.key] ?? transaction.buffer[operation.key]?.state
      else { return .failure(Problem(.tableNotFound, "The table was dropped.")) }
      let outcome = operation.apply(to: &state, of: table)
      guard outcome.isSuccess else { return .success(.failed(position: position, outcome)) }
      states[operation.key] = state
      outcomes.append(outcome)
      if operation.kind != .check { bytes += operation.key.count + (state.row?.count ?? 0) }
      guard bytes <= 2 * TableLimits.batchBytesMax else { return .failure(Self.tooManyBytes) }
    }
    let changes = operations.filter { $0.kind != .check }.map { (key: $0.key, row: states[$0.key]?.row) }
    return buffer(changes[...], in: transaction).map { .failure($0) } ?? .success(.applied(outcomes))
  }

  /// Buffers writes of rows that are locked for update. A transaction that becomes too large is aborted.
  func buffer(_ changes: ArraySlice<(key: [UInt8], row: [UInt8]?)>, in transaction: Transaction) -> Problem? {
    // Notes do not count, so that publishing a table makes no transaction too large.
    for (key, row) in changes {
      if let row, ChangeNote.isNote(row) { continue }
      transaction.writtenBytes += key.count + (row?.count ?? 0)
    }
    let bytesMax = lane.settings.transactions.writtenBytesMax
    guard transaction.writtenBytes <= bytesMax else {
      let problem = Problem.transactionTooLarge("write \(bytesMax) bytes (`transaction-size`)")
      coordinator.abort(transaction, because: problem)
      return problem
    }
    for (key, row) in changes { transaction.buffer.write(key, row) }
    return nil
  }
}
