import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// The node's side of one SQL session: its transactions, and its request in progress.
///
/// Invariant: each request gets exactly one reply, also if the node fails or closes.
package final class NodeSession: LocalSession {
  /// The components that all sessions use.
  struct Components {
    let lane: Lane
    let client: ShardClient
    let coordinator: TransactionCoordinator
    let monitor: TransactionMonitor
    let calls: SessionCalls
    let sequences: SequenceService
    let advisoryLocks: AdvisoryLockService
    let directories: DirectoryCache
    let directReads: DirectReads
    let directWrites: DirectWrites
    let shortLocks: ShortLocks
    let deferredLocks: DeferredLocks
    let heldSnapshots: HeldSnapshots
    let leases: CatalogLeaseHolder
    let spaceBudget: SpaceBudget
    let historyBudget: HistoryBudget
  }

  /// A request in progress.
  private final class ActiveRequest {
    let request: SessionRequest
    let startedAt: Instant
    let limit: Instant
    var results: [SessionResult] = []
    var isCancelled = false
    /// Whether `start` is still running, and will return the reply if there is one.
    var isStarting = true
    var reply: SessionReply?

    init(_ request: SessionRequest, now: Instant) {
      self.request = request
      startedAt = now
      limit = request.readTimeout.map { now + $0 } ?? .never
    }

    var call: SessionCall? { results.count < request.calls.count ? request.calls[results.count] : nil }
  }

  package let id: SessionID
  let components: Components
  private let main = TransactionSlot()
  private let autonomous = TransactionSlot()
  private var current: ActiveRequest?
  /// The generation of the last directory that `takeNewDirectory` has returned.
  private var takenGeneration: UInt64 = 0

  private var lane: Lane { components.lane }

  init(_ id: SessionID, _ components: Components) {
    self.id = id
    self.components = components
  }

  // MARK: - Transactions

  /// Returns a slot, which may be empty.
  @inline(__always) package func slot(_ name: SessionRequest.Slot) -> TransactionSlot {
    switch name {
    case .main: main
    case .autonomous: autonomous
    }
  }

  private var slots: [TransactionSlot] { [main, autonomous] }
  var ownedTransactions: [Transaction] {
    (slots.map(\.owned) + [components.advisoryLocks.transaction(of: id)]).compactMap { $0 }
  }

  package func rollBack(_ name: SessionRequest.Slot) { rollBack(slot(name)) }

  private func rollBack(_ slot: TransactionSlot) {
    slot.hold.release()
    rollBackTransaction(in: slot)
  }

  private func rollBackTransaction(in slot: TransactionSlot) {
    if let transaction = slot.takeTransaction() { components.coordinator.rollBack(transaction) }
  }

  /// Rolls back all transactions, and releases the advisory locks. The session has no request in progress.
  func close() {
    for slot in slots { rollBack(slot) }
    components.advisoryLocks.close(id)
  }

  package func takeNewDirectory() -> TableDirectory? {
    components.directories.refresh()
    guard components.directories.directory.generation != takenGeneration else { return nil }
    takenGeneration = components.directories.directory.generation
    return components.directories.directory
  }

  package func hasLatestDirectory() -> Bool { components.directReads.hasLatestCatalog() }

  package func execute(_ operation: SequenceOperation, onCounter key: [UInt8]) -> SequenceValues? {
    components.sequences.executeAtOnce(operation, on: key)
  }

  package func route(to table: TableID, at key: [UInt8]?) -> ShardRoute { components.client.route(to: table, at: key) }

  package func isSplitAtKey(_ table: Table) -> Bool {
    let hashBytes = table.description.shards > 1 ? max(table.keyOffset, KeyBucket.byteCount) : 0
    return lane.catalog.shards(of: table.id).contains { $0.span.start.count > hashBytes }
  }

  // MARK: - Diagnostics

  package func isAdvisoryLock(_ transaction: Transaction) -> Bool {
    transaction !== main.transaction && transaction !== autonomous.transaction
  }

  /// Nil unless a request is in progress.
  package var requestStartedAt: Instant? { current?.startedAt }

  /// A sample of the keys that the request in progress has yet to lock or check: the first and last of its next few calls.
  package var requestedKeys: [[UInt8]] {
    guard let active = current else { return [] }
    return active.request.calls.dropFirst(active.results.count).prefix(8).flatMap { call -> [[UInt8]] in
      if case .awaitHolders(let key, _) = call { return [key] }
      if case .lockSchemaKey(let table, _) = call { return [SchemaEpoch.schemaKey(of: table)] }
      let keys = call.groupedAccess?.keys ?? []
      return Array(keys.prefix(1) + keys.dropFirst().suffix(1))
    }
  }

  // MARK: - Requests

  package func start(_ request: SessionRequest) -> SessionReply? {
    precondition(current == nil, "a session has one request at a time")
    let active = ActiveRequest(request, now: lane.now)
    current = active
    if let call = request.calls.first { lane.budget.noteCall(call, of: id) }
    if lane.fault == nil, !lane.isClosing {
      lane.tracer.within(request.trace) { proceed(active) }
    } else {
      finish(active, .problem(.draining(leader: nil)))
    }
    active.isStarting = false
    return active.reply.take()
  }

  package func cancel() {
    guard let active = current else { return }
    active.isCancelled = true
    if active.call?.isInterruptible == true { finish(active, .cancelled) }
    components.advisoryLocks.cancel(id)
  }

  /// Ends the request in progress, because the node has failed or is closing.
  func abandonRequest() {
    guard let active = current else { return }
    finish(active, .problem(active.call?.commits == true ? .commitInDoubt : .draining(leader: nil)))
  }

  private func proceed(_ active: ActiveRequest) {
    guard let call = active.call else { return finish(active, nil) }
    guard !active.isCancelled || !call.isInterruptible else { return finish(active, .cancelled) }
    if lane.isPrimaryWithoutLease, needsLease(active) { return finish(active, .problem(.standby(lane.catalog.link))) }
    let slot = slot(active.request.slot)
    switch call {
    case .begin, .beginWithoutSnapshot, .join: rollBackTransaction(in: slot)
    case .importSnapshot(_, let exporter?):
      guard components.monitor.hasTransaction(begunAt: exporter) else { return finish(active, .mismatch) }
    default: slot.command = active.request.command
    }
    if active.request.freesSpace { slot.owned?.freesSpace = true }
    if case .commit = call {
      components.advisoryLocks.attachLease(of: slot.transaction, in: id)
      return components.calls.commit(in: slot) { [self] end in
        complete(active, SessionCalls.result(of: end), commits: true)
      }
    }
    if case .commitOnce = call { components.advisoryLocks.attachLease(of: slot.transaction, in: id) }
    let lockLimit = active.request.lockTimeout.map { lane.now + $0 } ?? .never
    if call.locks, let group = components.shortLocks.group(active.request.calls[active.results.count...], in: slot) {
      return lock(group, for: active, in: slot, until: lockLimit)
    }
    execute(call, of: active, in: slot, lockLimit: lockLimit)
  }

  /// Executes all remaining calls with one request.
  @inline(never) private func lock(
    _ group: ShortLockGroup, for active: ActiveRequest, in slot: TransactionSlot, until lockLimit: Instant
  ) {
    let deadline = min(lane.now + SessionCalls.callTime, active.limit, lockLimit)
    components.shortLocks.send(group, until: deadline) { [self] response in
      let outcome = components.shortLocks.outcome(of: group, response, in: slot)
      guard current === active, let call = active.call else { return }
      switch outcome {
      case .granted(let states):
        finish(active, group.appendResults(from: states, to: &active.results) ? nil : .mismatch)
      case .failed(let failure): finish(active, failure)
      case .undecided: execute(call, of: active, in: slot, lockLimit: lockLimit)
      }
    }
  }

  private func execute(_ call: SessionCall, of active: ActiveRequest, in slot: TransactionSlot, lockLimit: Instant) {
    let limits = SessionCalls.Limits(statement: active.limit, lock: lockLimit) { [self] in current === active }
    if case .advisory(let call) = call { return execute(call, of: active, limits) }
    if active.results.count + 1 < active.request.calls.count,
      call.groupedAccess != nil || call.newTable != nil || call.readsRows,
      proceedTogether(active, slot, limits)
    {
      return
    }
    let commits = call.commits
    components.calls.execute(call, in: slot, limits) { [self] result in complete(active, result, commits: commits) }
  }

  @inline(never) private func execute(_ call: AdvisoryCall, of active: ActiveRequest, _ limits: SessionCalls.Limits) {
    let transactions = { [main, autonomous] in [main.transaction, autonomous.transaction] }
    components.advisoryLocks.execute(call, of: id, transactions: transactions, limits) { [self] failure in
      complete(active, failure.map { .failure($0) } ?? .success(.done), commits: false)
    }
  }

  /// Handles the result of a call.
  private func complete(_ active: ActiveRequest, _ result: Result<SessionResult, SessionFailure>, commits: Bool) {
    guard current === active else { return }
    if lane.lacksLease, withholdSuccess(of: active, result, commits: commits) { return }
    if commits { rollBack(active.request.slot) }
    switch result {
    case .failure(let failure): finish(active, failure)
    case .success(let result):
      active.results.append(result)
      // Calls that complete at once must not deepen the stack.
      if active.results.count % 16 == 0 {
        lane.resumeSoon { if self.current === active { self.proceed(active) } }
      } else {
        proceed(active)
      }
    }
  }

  /// Looks at all remaining calls, because they may be sent together.
  @inline(never) private func needsLease(_ active: ActiveRequest) -> Bool {
    active.request.calls[active.results.count...].contains { $0.needsLease(in: lane.catalog) }
  }

  /// Ends the request if its call has written something, which a lane without a lease must not acknowledge. Returns whether it has.
  @inline(never) private func withholdSuccess(
    of active: ActiveRequest, _ result: Result<SessionResult, SessionFailure>, commits: Bool
  ) -> Bool {
    guard case .success(let success) = result else { return false }
    if commits {
      guard let transaction = slot(active.request.slot).transaction,
        transaction.writtenBytes > 0 || transaction.runs != nil
      else { return false }
      rollBack(active.request.slot)
    } else {
      guard case .perform(let operation)? = active.call, operation.needsPrimary, case .reply(let reply) = success,
        reply.problem == nil
      else { return false }
    }
    finish(active, .problem(.leaseEnded))
    return true
  }

  /// Starts the next calls together. Returns false if they cannot be combined.
  private func proceedTogether(_ active: ActiveRequest, _ slot: TransactionSlot, _ limits: SessionCalls.Limits) -> Bool
  {
    components.calls.executeTogether(active.request.calls[active.results.count...], in: slot, limits) {
      [self] results, failure in
      guard current === active else { return }
      active.results += results
      if let failure { finish(active, failure) } else { proceed(active) }
    }
  }

  private func finish(_ active: ActiveRequest, _ failure: SessionFailure?) {
    current = nil
    components.directories.refresh()
    var reply = SessionReply(
      results: active.results, failure: failure, directory: components.directories.directory, oldestSnapshot: nil)
    if case .refreshDirectory = active.request.calls.first {
      reply.oldestSnapshot = components.monitor.oldestSnapshot
      reply.retention = Retention(
        lane.catalog, isDiskFull: components.spaceBudget.lacksDiskSpace,
        historyDuration: lane.settings.historyRetention, retirement: components.historyBudget.retirementLimits(),
        changeBytesMax: lane.settings.changes.retainedBytesMax)
    }
    if active.request.reportsShards {
      reply.shards = Set(zip(active.request.calls, active.results).flatMap(keysRead).map(components.client.shard))
    }
    if active.isStarting { active.reply = reply } else { lane.effects.sessionReplies.append((id, reply)) }
  }

  private func keysRead(by call: SessionCall, _ result: SessionResult) -> [[UInt8]] {
    switch (call, result) {
    case (.get(let keys), _), (.inspect(let keys, _), _), (.lock(let keys, _), _): keys
    case (.scan(let range, _, _), .page(let rows, _)): [range.lower] + rows.map(\.key)
    case (.scanRanges(let ranges, _, _), .pages(let scanned)):
      ranges.prefix(max(1, scanned.completed)).map(\.lower) + scanned.rows.map(\.key)
    case (.takeLeaderSnapshot(let read), .leaderSnapshot): [StateKey.rowPrefix(read.tables[0])]
    case (_, .evaluated(let ranges)): ranges.map(\.covered.lower)
    default: []
    }
  }
}

extension SessionCall {
  /// Whether the call can be abandoned without leaving its effect in doubt.
  fileprivate var isInterruptible: Bool {
    switch self {
    case .expect, .get, .inspect, .getLatest, .lock, .scan, .evaluate, .checkUnchanged, .takeSnapshot,
      .takeLeaderSnapshot, .revokeLeases, .refreshDirectory, .lockTable, .lockSchemaKey, .awaitHolders,
      .raiseSchemaEpoch, .raiseFence, .lowerFence, .expireFreshness, .readRecords, .sequence, .awaitRuns:
      true
    case .scanRanges, .survey, .listChanges, .confirmLocks: true
    // A release has begun before it can be cancelled, and continues in the background.
    case .advisory(.acquire), .advisory(.release): true
    case .perform(let operation): !operation.isWrite
    default: false
    }
  }

  var commits: Bool {
    switch self {
    case .commit, .commitOnce: true
    default: false
    }
  }
}
