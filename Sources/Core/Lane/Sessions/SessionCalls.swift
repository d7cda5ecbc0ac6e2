import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Executes one call of an SQL session.
///
/// It has no state of its own.
final class SessionCalls {
  typealias Completion = (Result<SessionResult, SessionFailure>) -> Void

  /// The client's timeouts, and whether it still waits.
  struct Limits {
    let statement: Instant
    let lock: Instant
    let isWanted: () -> Bool
  }

  private let lane: Lane
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let statements: StatementRunner
  private let runs: RunSender
  private let writePath: WritePath
  private let leases: CatalogLeaseHolder
  private let freshness: FreshnessExpiry
  private let leaderSnapshots: LeaderSnapshots
  private let replicaGets: ReplicaGets

  /// The time for a call without a timeout. It covers a failover. A lock wait is renewed after it.
  static let callTime = Nanoseconds.seconds(30)
  /// The time to validate a cached result. It is short, because the query itself may not need a shard that is unavailable.
  private static let checkTime = Nanoseconds.milliseconds(250)
  /// The time to return values to a sequence. A statement that has committed should not wait for an election to avoid a gap.
  private static let giveBackTime = Nanoseconds.milliseconds(500)
  private static let revocationPauseMax = Nanoseconds.milliseconds(25)

  init(
    lane: Lane, client: ShardClient, coordinator: TransactionCoordinator, statements: StatementRunner, runs: RunSender,
    writePath: WritePath, leases: CatalogLeaseHolder, freshness: FreshnessExpiry, leaderSnapshots: LeaderSnapshots,
    replicaGets: ReplicaGets
  ) {
    self.runs = runs
    self.leases = leases
    self.freshness = freshness
    self.leaderSnapshots = leaderSnapshots
    self.replicaGets = replicaGets
    self.writePath = writePath
    (self.lane, self.client, self.coordinator, self.statements) = (lane, client, coordinator, statements)
  }

  private var deadline: Instant { lane.now + Self.callTime }
  private var tableChanger: TableChanger { TableChanger(lane: lane, client: client, callTime: Self.callTime) }

  private func rangeCalls(_ transaction: Transaction, _ slot: TransactionSlot, until deadline: Instant) -> RangeCalls {
    RangeCalls(
      lane: lane, client: client, transaction: transaction, snapshot: slot.snapshot,
      generation: transaction.buffer.generation(of: slot.command), deadline: deadline)
  }

  func execute(_ call: SessionCall, in slot: TransactionSlot, _ limits: Limits, then done: @escaping Completion) {
    func finish(_ problem: Problem?) { done(problem.map { .failure(.problem($0)) } ?? .success(.done)) }
    switch call {
    case .begin(let isolation, let user):
      coordinator.begin(
        user: user, for: lane.roles.claimant(user), isolation, isReadOnly: false, until: min(deadline, limits.statement)
      ) {
        [self] result in
        guard case .success(let transaction) = result else {
          return done(result.map { _ in .done }.mapError(SessionFailure.problem))
        }
        guard limits.isWanted() else { return coordinator.rollBack(transaction) }
        // The session's connection, and not a timeout, shows whether the client is still there.
        transaction.isBusy = true
        slot.transaction = transaction
        slot.snapshot = transaction.id.begin
        done(.success(.began(transaction.id.begin)))
      }
    case .beginWithoutSnapshot(let user):
      if let id = beginWithoutSnapshot(in: slot, user: user) { return done(.success(.began(id))) }
      execute(.begin(.readCommitted, user: user), in: slot, limits, then: done)
    case .join(let id):
      guard let transaction = coordinator.transaction(id) else { return finish(.expired("has ended")) }
      slot.transaction = transaction
      slot.snapshot = id.begin
      slot.isJoined = true
      transaction.buffer.setCommands([])
      done(.success(.began(id.begin)))
    case .perform(let operation):
      client.call(operation, until: limits.statement == .never ? deadline : limits.statement) {
        done(.success(.reply($0)))
      }
    case .takeLeaderSnapshot(let read):
      leaderSnapshots.take(read, in: slot, limits, until: min(deadline, limits.statement), then: done)
    case .releaseSnapshot:
      slot.releaseSnapshot()
      finish(nil)
    case .getLatest(let keys): getLatest(keys, until: min(deadline, limits.statement), then: done)
    case .divide(let range): done(.success(.parts(lane.catalog.divide(range, countMax: ShardClient.fanOut))))
    case .createTable(let description): tableChanger.create(description, then: finish)
    case .dropTable(let name): tableChanger.drop(name, then: finish)
    case .lowerFence(let table, let level, let since):
      let changer = FenceChanger(lane: lane, client: client, transaction: nil, limits: limits)
      changer.apply(.lower(to: level, unlessRaisedSince: since), to: table, then: Self.reporting(to: done))
    case .refreshDirectory: client.refreshCatalog(until: min(deadline, limits.statement), then: finish)
    case .sequence(let key, let operation):
      let request = ShardRequest(.placeholder(on: lane.settings.me.node), .sequence(key, operation))
      let deadline = if case .giveBack = operation { lane.now + Self.giveBackTime } else { self.deadline }
      client.send(request, until: min(deadline, limits.statement)) { [self] response in
        guard case .success(.sequence(let values)) = response else {
          return finish(client.problem(response, for: request))
        }
        done(.success(.sequence(values)))
      }
    default:
      guard let transaction = slot.transaction ?? reader(for: call, in: slot) else {
        return finish(.expired("has ended"))
      }
      if let problem = Self.problem(after: transaction.end) ?? coordinator.abortIfOverMemory(transaction) {
        return finish(problem)
      }
      execute(call, slot, transaction, limits) { [self] result in
        if case .failure(.problem(let problem)) = result, Self.aborts(problem, in: slot) {
          coordinator.abort(transaction, because: problem)
        }
        coordinator.recount(transaction)
        if call.commits { return done(result) }
        // A read waits until a large transaction has resolved its intents, which can take longer than one call.
        if case .failure(.problem(let problem)) = result, problem.code == .deadlineExceeded, call.usesSnapshot,
          lane.now < limits.statement, limits.isWanted(), transaction.end == nil
        {
          return execute(call, in: slot, limits, then: done)
        }
        if let problem = Self.problem(after: transaction.end) { finish(problem) } else { done(result) }
      }
    }
  }

  /// Executes `SessionCall.commit`, which has no limits. `result(of:)` translates the end.
  func commit(in slot: TransactionSlot, then done: @escaping (TransactionEnd) -> Void) {
    guard let transaction = slot.transaction else { return done(.aborted(.expired("has ended"))) }
    if transaction.end == nil { _ = coordinator.abortIfOverMemory(transaction) }
    if let end = transaction.end { return done(end) }
    coordinator.commit(transaction, until: deadline, then: done)
  }

  static func result(of end: TransactionEnd) -> Result<SessionResult, SessionFailure> {
    if case .committed(let timestamp) = end { return .success(.committed(timestamp)) }
    return .failure(.problem(problem(after: end) ?? .commitInDoubt))
  }

  /// Begins a transaction in an empty slot if that needs no wait, and returns its timestamp.
  func beginWithoutSnapshot(in slot: TransactionSlot, user: String) -> Timestamp? {
    guard let transaction = coordinator.beginWithoutSnapshot(user: user, for: lane.roles.claimant(user)) else {
      return nil
    }
    transaction.isBusy = true
    slot.transaction = transaction
    return transaction.id.begin
  }

  /// Returns a stand-in for the transaction of a slot that has only a local snapshot. Nil if the call needs a real one.
  private func reader(for call: SessionCall, in slot: TransactionSlot) -> Transaction? {
    guard call.onlyReads, slot.hold.timestamp != nil else { return nil }
    return Transaction(
      id: .placeholder(on: lane.settings.me.node), user: "", claimant: .system, isolation: .readCommitted,
      isReadOnly: true,
      firstNewTable: lane.catalog.nextTable, now: lane.now, seed: lane.settings.seed)
  }

  /// Whether a failed call ends its transaction. The victim of a deadlock loses only its wait, and its session then rolls back to the
  /// last savepoint. A transaction of the row API is always rolled back whole.
  static func aborts(_ problem: Problem, in slot: TransactionSlot) -> Bool {
    problem.endsTransaction && (problem.code != .deadlock || slot.isJoined)
  }

  /// Returns nil for a transaction that is active or has committed.
  static func problem(after end: TransactionEnd?) -> Problem? {
    switch end {
    case nil, .committed: nil
    case .aborted(let problem): problem.retry == .unknown ? problem.asRollback : problem
    case .rolledBack: .expired("was rolled back through the HTTP API")
    case .inDoubt, .notExecuted: .commitInDoubt
    }
  }

  private func execute(
    _ call: SessionCall, _ slot: TransactionSlot, _ transaction: Transaction, _ limits: Limits,
    then done: @escaping Completion
  ) {
    func finish(_ problem: Problem?) { done(problem.map { .failure(.problem($0)) } ?? .success(.done)) }
    /// Completes a read. The shards discard the intents of a coordinator that seems lost, and the read may have missed them.
    func deliver(_ result: Result<SessionResult, SessionFailure>) {
      guard case .success = result, let anchor = transaction.anchor, call.seesWrites(in: transaction.tablesWithIntents)
      else { return done(result) }
      let request = transaction.request(.checkActive(anchor))
      client.send(request, until: deadline) {
        $0 == .success(.done) ? done(result) : finish(self.client.problem($0, for: request))
      }
    }
    if let queue = transaction.runs, call.seesWrites(in: queue.unfinishedTables) {
      return runs.wait(forAll: true, in: transaction, limits) { [self] failure in
        if let failure { return done(.failure(failure)) }
        if transaction.end == nil { execute(call, slot, transaction, limits, then: done) } else { finish(nil) }
      }
    }
    let readDeadline = min(deadline, limits.statement)
    switch call {
    case .takeSnapshot:
      client.takeTimestamp(until: readDeadline) { result in
        if case .success(let timestamp) = result, limits.isWanted() { slot.use(timestamp) }
        done(result.map { .snapshot($0) }.mapError(SessionFailure.problem))
      }
    case .useSnapshot(let timestamp):
      slot.use(timestamp)
      finish(nil)
    case .importSnapshot(let timestamp, let exporter):
      guard exporter ?? .zero <= timestamp, timestamp <= transaction.id.begin else { return done(.failure(.mismatch)) }
      transaction.firstSnapshot = timestamp
      slot.use(timestamp)
      finish(nil)
    case .setCommands(let commands):
      transaction.buffer.setCommands(commands)
      finish(nil)
    case .expect(let key, let row, .locked(let mode)):
      lock([key], SessionLock(mode, ignoresSnapshot: true), in: transaction, limits) { done(Self.expect(row, in: $0)) }
    case .expect(let key, let row, let mode):
      if isLeased(key, row: row, mode, slot) { return finish(nil) }
      read([key], mode, isTracked: false, slot, transaction, limits) { done(Self.expect(row, in: $0)) }
    case .get(let keys):
      read(keys, .snapshot, isTracked: transaction.tracksReads, slot, transaction, limits) {
        deliver($0.map(Self.rows))
      }
    case .inspect(let keys, let mode):
      read(keys, mode, isTracked: transaction.tracksReads, slot, transaction, limits) {
        deliver($0.map { .states($0) })
      }
    case .lock(let keys, let request):
      if let states = LockedRows.states(of: keys, request, in: transaction, lane) {
        return done(.success(Self.rows(states)))
      }
      lock(keys, request, in: transaction, limits) { result in
        if case .success(let states) = result { LockedRows.keep(states, of: keys, request, in: transaction) }
        deliver(result.map(Self.rows))
      }
    case .scan(let range, let limit, let validation):
      let isTracked = validation == .always || validation == .ifSerializable && transaction.tracksReads
      statements.scan(
        range, limit: limit, at: slot.snapshot, before: transaction.buffer.generation(of: slot.command),
        isTracked: isTracked, in: transaction, until: readDeadline
      ) {
        deliver($0.map { .page($0.rows, rest: $0.rest) }.mapError(SessionFailure.problem))
      }
    case .scanRanges(let ranges, let limit, let validation):
      let isTracked = validation == .always || validation == .ifSerializable && transaction.tracksReads
      rangeCalls(transaction, slot, until: readDeadline).scan(ranges, limit: limit, isTracked: isTracked, then: deliver)
    case .evaluate(let ranges, let program, let limit):
      rangeCalls(transaction, slot, until: readDeadline).evaluate(program, on: ranges, limit: limit, then: done)
    case .survey(let range, let rate):
      rangeCalls(transaction, slot, until: readDeadline).survey(range, at: rate, then: done)
    case .checkUnchanged(let ranges, let since):
      rangeCalls(transaction, slot, until: min(readDeadline, lane.now + Self.checkTime))
        .checkUnchanged(ranges, since: since, then: done)
    case .listChanges(let range, let since):
      rangeCalls(transaction, slot, until: min(readDeadline, lane.now + Self.checkTime))
        .listChanges(in: range, since: since, then: done)
    case .setAnchor(let key):
      transaction.anchor = transaction.anchor ?? key
      finish(nil)
    case .write(let changes): write(changes[...], in: transaction, then: finish)
    case .storeWrites: coordinator.storeBuffer(of: transaction, until: deadline, then: finish)
    case .stage(let new, let firstNumber):
      let lockTimeout = limits.lock == .never ? nil : limits.lock - lane.now
      runs.stage(
        new, firstNumber: firstNumber, in: transaction, lockTimeout: lockTimeout, until: deadline, then: finish)
    case .awaitRuns(let all):
      runs.wait(forAll: all, in: transaction, limits) { failure in
        done(failure.map { .failure($0) } ?? .success(.runs(transaction.runs?.takeProgress() ?? RunProgress())))
      }
    case .lockTable(let table):
      StoredTableLocker(lane: lane, client: client, transaction: transaction, limits: limits).lock(
        table, then: Self.reporting(to: done))
    case .revokeLeases(let key):
      revokeLeases(on: key, in: transaction, limits, pause: .milliseconds(1), until: readDeadline, then: finish)
    case .awaitHolders(let key, let mode): awaitHolders(of: key, mode, in: transaction, limits, then: done)
    case .confirmLocks: statements.confirmLocks(in: transaction, until: readDeadline, then: finish)
    case .lockSchemaKey(let table, let request):
      let key = SchemaEpoch.schemaKey(of: table)
      lock([key], request, in: transaction, limits) { [self] result in
        guard case .failure(let failure) = result, failure != .problem(.unrecoverable(client.shard(of: key))) else {
          return finish(nil)
        }
        done(.failure(failure))
      }
    case .raiseSchemaEpoch(let table):
      SchemaEpochRaiser(lane: lane, client: client, transaction: transaction, limits: limits).raise(
        in: table, then: Self.reporting(to: done))
    case .raiseFence(let table, let level):
      let changer = FenceChanger(lane: lane, client: client, transaction: transaction, limits: limits)
      changer.apply(.raise(to: level), to: table, then: Self.reporting(to: done))
    case .passFence(let table):
      transaction.passFence(of: table)
      finish(nil)
    case .expireFreshness:
      freshness.expireEverywhere(round: transaction.id.begin, limits, then: Self.reporting(to: done))
    case .readRecords(let position):
      let request = transaction.request(.readRecords(position))
      client.send(request, until: readDeadline) { [self] response in
        guard case .success(.records(let page)) = response else {
          return finish(client.problem(response, for: request))
        }
        done(.success(.records(page)))
      }
    case .savepoint(let name): finish(coordinator.addSavepoint(name, to: transaction))
    case .rollBackTo(let name): finish(coordinator.rollBack(transaction, toSavepoint: name))
    case .release(let name): finish(coordinator.release(savepoint: name, of: transaction))
    case .commitOnce(let write, let result): commit(transaction, as: write, result, then: done)
    case .commit: preconditionFailure("`commit(in:)` executes this call")
    case .begin, .beginWithoutSnapshot, .join, .perform, .takeLeaderSnapshot, .getLatest, .createTable, .dropTable,
      .refreshDirectory, .lowerFence, .sequence, .advisory, .releaseSnapshot, .divide:
      preconditionFailure("these calls need no transaction")
    }
  }

  /// Buffers as many writes in each turn as its budget allows. Storing a row's earlier write releases the lock that a later one needs,
  /// so usually nothing is stored before the last one.
  ///
  /// A transaction with stored locks takes each missing lock again in any case. It stores its buffer between the parts, because
  /// its locks need not fit in the leader's memory together.
  private func write(
    _ changes: ArraySlice<(key: [UInt8], row: [UInt8]?)>, in transaction: Transaction,
    then done: @escaping ShardClient.Completion
  ) {
    let part = changes.prefix(lane.budget.stepRows)
    // A session that has taken the locks of several statements at once sends their writes in separate calls.
    let mayLackLocks = transaction.hasStoredLocks || !transaction.tablesWithIntents.isEmpty
    let stored = mayLackLocks ? part.map { $0.key }.filter { !transaction.buffer.canWrite($0) } : []
    guard stored.isEmpty else {
      return statements.relock(stored, in: transaction, until: deadline) { [self] problem in
        guard let problem else { return write(changes, in: transaction, then: done) }
        coordinator.abort(transaction, because: problem)
        done(problem)
      }
    }
    lane.budget.spend(rows: part.count)
    if let problem = statements.buffer(part, in: transaction) { return done(problem) }
    guard part.count < changes.count else { return coordinator.relieveMemory(transaction, until: deadline, then: done) }
    func writeRest() {
      lane.resumeInBackground { [self] in
        if transaction.end == nil { write(changes[part.endIndex...], in: transaction, then: done) } else { done(nil) }
      }
    }
    guard transaction.hasStoredLocks else { return writeRest() }
    coordinator.relieveMemory(transaction, until: deadline) {
      if let problem = $0 { done(problem) } else { writeRest() }
    }
  }

  private static func reporting(to done: @escaping Completion) -> (SessionFailure?) -> Void {
    { failure in done(failure.map { .failure($0) } ?? .success(.done)) }
  }

  private typealias RowsCompletion = (Result<[RowState], SessionFailure>) -> Void

  private static func rows(_ states: [RowState]) -> SessionResult { .rows(states.map(\.row)) }

  private static func expect(_ row: [UInt8]?, in result: Result<[RowState], SessionFailure>) -> Result<
    SessionResult, SessionFailure
  > {
    result.flatMap { $0.map(\.row) == [row] ? .success(.done) : .failure(.mismatch) }
  }

  /// Only the modes `snapshot` and `validatedLatest` are ever tracked.
  private func read(
    _ keys: [[UInt8]], _ mode: SessionRead, isTracked: Bool, _ slot: TransactionSlot, _ transaction: Transaction,
    _ limits: Limits,
    then done: @escaping RowsCompletion
  ) {
    let timestamp: Timestamp?
    switch mode {
    case .locked(let mode): return lock(keys, SessionLock(mode), in: transaction, limits, then: done)
    case .snapshot:
      if let generation = transaction.buffer.generation(of: slot.command) {
        return statements.get(
          keys, at: slot.snapshot, before: generation, isTracked: isTracked, in: transaction,
          until: min(deadline, limits.statement)
        ) { done($0.mapError(SessionFailure.problem)) }
      }
      timestamp = slot.snapshot
    case .latest, .validatedLatest: timestamp = nil
    }
    if let key = keys.first, transaction.lockedShards.contains(where: { $0.shard != client.shard(of: key) }) {
      lane.hooks.tableLeaseHolder.noteDemand(for: StateKey.table(of: key))
    }
    statements.get(
      keys, at: timestamp, isTracked: isTracked && mode != .latest, in: transaction,
      until: min(deadline, limits.statement)
    ) { done($0.mapError(SessionFailure.problem)) }
  }

  private func lock(
    _ keys: [[UInt8]], _ request: SessionLock, in transaction: Transaction, _ limits: Limits,
    then done: @escaping RowsCompletion
  ) {
    waitForLocks(in: transaction, limits, then: done) { [statements] deadline, done in
      statements.lock(keys, request, in: transaction, until: deadline, then: done)
    }
  }

  private func awaitHolders(
    of key: [UInt8], _ mode: LockMode, in transaction: Transaction, _ limits: Limits, then done: @escaping Completion
  ) {
    var lock = LockRequest(
      rows: [LockRequest.Row(key: key, isHeld: false)], mode: mode, generation: transaction.buffer.generation,
      since: nil, returnsRows: false)
    lock.queueing = .outsideQueue
    let request = transaction.request(.lock(lock))
    waitForLocks(in: transaction, limits, then: done) { [client] deadline, done in
      client.send(request, until: deadline) { response in
        let hasNoHolders = response == .success(.done) || response == .success(.shardLost)
        done(hasNoHolders ? .success(.done) : .failure(client.problem(response, for: request)))
      }
    }
  }

  /// Repeats an attempt to lock rows for as long as it only runs out of time, and the client's timeouts allow.
  private func waitForLocks<Rows>(
    in transaction: Transaction, _ limits: Limits, then done: @escaping (Result<Rows, SessionFailure>) -> Void,
    attempt: @escaping (_ deadline: Instant, @escaping (Result<Rows, Problem>) -> Void) -> Void
  ) {
    attempt(min(deadline, limits.statement, limits.lock)) { [self] result in
      guard case .failure(let problem) = result else { return done(result.mapError(SessionFailure.problem)) }
      let isLate = problem.code == .deadlineExceeded
      if problem == .rowLocked || isLate && lane.now >= limits.lock { return done(.failure(.locked)) }
      guard isLate, lane.now < limits.statement, limits.isWanted(), transaction.end == nil else {
        return done(.failure(.problem(problem)))
      }
      waitForLocks(in: transaction, limits, then: done, attempt: attempt)
    }
  }

  /// Executes the first calls with one request if they form a `LockGroup`, or concurrently if they create tables or read rows.
  /// Otherwise returns false, and does not call `done`.
  func executeTogether(
    _ calls: ArraySlice<SessionCall>, in slot: TransactionSlot, _ limits: Limits,
    then done: @escaping ([SessionResult], SessionFailure?) -> Void
  ) -> Bool {
    if calls.first?.readsRows == true {
      return ConcurrentReads.start(calls, with: { execute($0, in: slot, limits, then: $1) }, then: done)
    }
    if calls.first?.newTable != nil {
      let tables = calls.prefix { $0.newTable != nil }.compactMap(\.newTable)
      client.forEach(tables, tableChanger.create) { problem in
        done(problem == nil ? tables.map { _ in .done } : [], problem.map(SessionFailure.problem))
      }
      return true
    }
    guard let transaction = slot.transaction,
      LockPath.groupedRequest.refusal(for: LockerState(transaction, coordinator)) == nil,
      let group = LockGroup(calls, in: transaction, client, lane)
    else { return false }
    waitForLocks(in: transaction, limits) { [coordinator] (result: Result<[[UInt8]: RowState], SessionFailure>) in
      if case .success(let states) = result { group.keep(states, in: transaction) }
      if case .failure(.problem(let problem)) = result, Self.aborts(problem, in: slot) {
        coordinator.abort(transaction, because: problem)
      }
      coordinator.recount(transaction)
      if let problem = Self.problem(after: transaction.end) { return done([], .problem(problem)) }
      switch result {
      case .failure(let failure): done([], failure)
      case .success(let states):
        let (results, failure) = group.results(from: states)
        done(results, failure)
      }
    } attempt: { [statements] deadline, done in
      statements.lock(
        group.rows, timeoutMilliseconds: group.timeoutMilliseconds, while: group.isExpected, in: transaction,
        until: deadline, then: done)
    }
    return true
  }

  private func getLatest(_ keys: [[UInt8]], until deadline: Instant, then done: @escaping Completion) {
    guard let replica = replicaGets.replica(for: keys, until: deadline) else {
      return requestLatest(keys, until: deadline, then: done)
    }
    replicaGets.get(keys, from: replica) { [self] states in
      if let states { done(.success(.states(states))) } else { requestLatest(keys, until: deadline, then: done) }
    }
  }

  /// Adjacent keys of one shard share a request.
  private func requestLatest(_ keys: [[UInt8]], until deadline: Instant, then done: @escaping Completion) {
    var rows = Array(repeating: RowState(version: nil, storedBytes: 0, row: nil, isOwn: false), count: keys.count)
    let reader = TransactionID.placeholder(on: lane.settings.me.node)
    let slices = client.partition(Array(keys.indices), countMax: TransactionLimits.keysMax) {
      keys[$0]
    } bytes: {
      keys[$0].count
    }
    client.forEach(slices) { [self] slice, next in
      client.sendAll(slice, until: deadline) {
        ShardRequest(reader, .get($0.map { keys[$0] }, at: nil))
      } take: { response, positions in
        guard case .rows(let states, _) = response else { return nil }
        for (position, state) in zip(positions, states) { rows[position] = state }
        return states.count
      } then: {
        next($0)
      }
    } then: {
      done($0.map { .failure(.problem($0)) } ?? .success(.states(rows)))
    }
  }

  // MARK: - Leases on the catalog's version

  private func isLeased(_ key: [UInt8], row: [UInt8]?, _ mode: SessionRead, _ slot: TransactionSlot) -> Bool {
    switch mode {
    case .locked, .validatedLatest: false
    case .latest: leases.confirm(key, hasRow: row, at: nil)
    case .snapshot: leases.confirm(key, hasRow: row, at: slot.snapshot)
    }
  }

  /// Asks the leader, with growing pauses, until no lease is left. Each request also repeats the revocations.
  private func revokeLeases(
    on key: [UInt8], in transaction: Transaction, _ limits: Limits, pause: Nanoseconds, until deadline: Instant,
    then done: @escaping ShardClient.Completion
  ) {
    let request = transaction.request(.revokeLeases(key))
    client.send(request, until: deadline) { [self] response in
      if response == .success(.done) { return done(nil) }
      guard response == .success(.declined) else { return done(client.problem(response, for: request)) }
      guard limits.isWanted() else { return done(.deadlinePassed(executed: false)) }
      lane.resume(at: lane.now + pause) {
        let next = min(pause + pause, Self.revocationPauseMax)
        self.revokeLeases(on: key, in: transaction, limits, pause: next, until: deadline, then: done)
      }
    }
  }

  // MARK: - Idempotent writes

  /// Returns the record of the equivalent write, or else that of a batch with the same first row, key and fingerprint.
  private func record(for write: IdempotentWrite) -> RecordedResult? {
    if let equivalent = write.equivalent, let record = record(of: equivalent, write.key) { return record }
    guard let table = lane.catalog.table(StateKey.table(of: write.anchor)) else { return nil }
    let check = TypedWrite.Change(
      .check, TableReference(table), key: Array(write.anchor.dropFirst(StateKey.rowPrefixBytes)),
      condition: .ifMatch(Timestamp(write.fingerprint >> 2 | 1)))
    return record(of: TypedWrite(batch: [check]), write.key)
  }

  private func record(of write: TypedWrite, _ key: IdempotencyKey) -> RecordedResult? {
    do throws(Rejection) {
      try writePath.encode(lane.system, .idempotent(key, .write(write)))
      return try lane.commands.takeRecordedResult(partOperations: lane.settings.limits.partOperations)
    } catch { return nil }
  }

  private func commit(
    _ transaction: Transaction, as write: IdempotentWrite, _ result: CommandResult, then done: @escaping Completion
  ) {
    func finish(_ result: CommandResult) { done(.success(.recorded(result, committedAt: nil))) }
    guard let recorded = record(for: write) else {
      return done(.failure(.problem(Problem(.tableNotFound, "The table was dropped."))))
    }
    guard result.needsCommit else {
      let decision = CommitDecision(
        anchor: write.anchor, timestamp: nil, participants: [], result: recorded.with(result))
      let request = transaction.request(.decide(decision))
      return client.send(request, until: deadline) { [self] response in
        switch response {
        case .success(.done): finish(result)
        case .success(.notExecuted(let earlier)): finish(earlier)
        default: done(.failure(.problem(client.problem(response, for: request))))
        }
      }
    }
    // The shard that decides also stores the record.
    guard transaction.anchor == write.anchor else {
      let problem = Problem(.internalError, "Another shard than that of the record would decide.", retry: .never)
      return done(.failure(.problem(problem)))
    }
    coordinator.commit(transaction, until: deadline) {
      recorded.with(result.committed(at: $0))
    } then: { end in
      switch end {
      case .committed(let timestamp): done(.success(.recorded(result.committed(at: timestamp), committedAt: timestamp)))
      case .notExecuted(let earlier): finish(earlier)
      default: done(.failure(.problem(Self.problem(after: end) ?? .commitInDoubt)))
      }
    }
  }
}
