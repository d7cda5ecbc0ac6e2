import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// Thrown when a statement was planned with a catalog that has changed. The session plans the statement again if it has had no
/// effect, and otherwise fails it with 40001. The code that throws does not have to know which.
package struct StaleCatalog: Error {
  package init() {}
}

/// The connection to the node through which a `StorageTransaction` works.
package protocol StorageSession: WorkCounter {
  /// The user to whom the node attributes the transaction.
  var loginUser: String { get }
  /// The handle for direct calls. Nil unless the session is running on the lane, so it must be read again after each wait. It
  /// is also nil while the statement needs what only a request provides, such as the spans of a trace.
  var local: (any LocalSession)? { get }
  /// The way to the lane for a session that is not on it. It is nil under the same further conditions as `local`.
  var lane: (any SessionLane)? { get }
  /// Whether `send` also serves temporary tables, and so has to see all savepoints and commands.
  var hasTemporaryRows: Bool { get }

  /// Whether the session's connection is in another lane than its transactions. It changes only between transactions.
  var isGuest: Bool { get }
  /// See `SessionHost`.
  var isAwayFromStorage: Bool { get }
  func returnHome()

  /// Moves a session whose `local` is nil to the lane, unless it needs its worker or requests. Returns `local`.
  func returnToLane() -> (any LocalSession)?
  /// Like `returnToLane`, for any session on a worker. Unless it returns nil, `endVisit` must follow before any work is counted.
  func beginVisit() -> (any LocalSession)?
  func endVisit()
  /// Counts the work of a direct call for a few rows. Many such calls keep the session on the lane.
  func chargeShortCall(work: Int)

  /// Sends a request with the current statement's time limits, and waits for the reply.
  func send(_ request: SessionRequest) -> SessionReply
  /// Returns the `SQLError` or `StaleCatalog` that a failed request causes.
  func error(for failure: SessionFailure) -> any Error
  /// Rolls back a transaction without waiting.
  func rollBack(_ slot: SessionRequest.Slot)
  /// Announces writes to the session's cursors. Throws 53200.
  func noteWrites(_ changes: [(key: [UInt8], row: [UInt8]?)]) throws
  /// Throws 57014 or 57P01 if the statement has to stop.
  func checkInterrupt() throws
}

/// A session's handle on one transaction of the node.
///
/// It calls the node directly where it can. A request costs far more, so other calls whose results are not needed wait for the
/// next one.
///
/// Invariants:
///
/// 1. If a deferred call fails, the transaction can only be rolled back.
/// 2. The node's transaction does not begin again while it is open, and has ended before the handle is reset.
/// 3. Subtransactions are the innermost savepoints. All have ended before a client's savepoint is added or released, and before a reset.
/// 4. Only read committed can begin without a snapshot.
package final class StorageTransaction {
  enum Status {
    case usable
    /// Locks precede the deferred calls. No direct call is possible, and the next request first awaits the locks.
    case locksPending(PendingLocks)
    case rolledBack
    /// A deferred call has failed.
    indirect case failed(SQLError)
  }

  /// The values of one transaction, which `reset` replaces. It has no methods, so no access to it lasts while the session waits.
  struct State {
    let isolation: Isolation
    /// Whether the next read takes a new snapshot.
    var needsSnapshot = false
    /// Whether the node protects a local snapshot for this slot, which it does until the slot is rolled back.
    var holdsSnapshot = false
    var readsNewSnapshots = false
    var hasExportedSnapshot = false
    /// Whether a query may continue at an earlier snapshot (`park`).
    var hasParkedReads = false
    /// Whether pending calls have yet to be tried as direct calls (`executePostponedCalls`).
    var hasPostponedCalls = false
    /// Whether a guest knows that the node protects no snapshot for this slot.
    var hasReleasedSnapshots = false
    var mustCommit = false
    /// Whether any row lock has needed a request.
    var hasLockedByRequest = false
    var snapshot: Timestamp?
    fileprivate var fixedSnapshot: Timestamp?
    fileprivate var beginTimestamp: Timestamp?
    fileprivate var commitTimestamp: Timestamp?
    var deferredBytes = 0
    var status = Status.usable
  }

  package unowned(unsafe) let session: any StorageSession
  package let slot: SessionRequest.Slot
  /// The transaction of the row API of which this one is a part, enclosed in a savepoint.
  package let outer: TransactionID?
  let isGuest: Bool
  var state: State

  // The buffers of the transaction. Even replacing an empty one costs a call, so `reset` empties only those that were used.

  /// Writes and savepoints of statements that have already succeeded.
  var deferred: [SessionCall] = []
  var boundaries = WriteBoundaries()
  var runs = StagedRuns()
  /// Includes writes that were rolled back to a savepoint. Few transactions write to many tables.
  var writtenTables: [TableID] = []
  /// The stored tables that a serializable transaction has read. Iterated only if followed by a sort.
  package internal(set) var validatedTables: Set<TableID> = []

  // The state of the current statement, which `forgetStatement` clears.

  /// Calls that must precede the statement's next read.
  var preconditions: [SessionCall] = []
  /// Set if the statement reads at a local snapshot.
  var localSnapshot: LocalSnapshot?
  /// Set until the first read, if that may get a local snapshot from the shard's leader.
  var leaderScope: ReadScope?
  /// The rows at the local snapshot that the leader has sent together with their index entries. Never iterated.
  var indexedRows: [[UInt8]: [UInt8]] = [:]
  /// The rows that the statement has locked or read before it needs them.
  var prefetched = PrefetchedRows()
  /// Notes the statement's reads.
  package var footprint: ReadFootprint?

  /// Set only during a step of a scan whose requests other scans may join.
  package var readAhead: (any ReadAheadSource)?

  // These outlast a transaction.

  /// Increases with each call that writes rows. Each such call can make the node store the transaction's buffer.
  package internal(set) var writeCount = 0
  /// Numbers the entries of the `KeyChangeLog`. Only their order matters.
  var keyChangeCount: UInt64 = 0
  /// Whether the last row lock has needed a request, so that the next one probably will.
  package internal(set) var locksByRequest = false

  /// No client can use this name.
  private static let outerSavepoint = String(repeating: "s", count: TableLimits.nameBytesMax + 1)
  private static let deferredBytesMax = 256 << 10
  private static let reusedTablesMax = 32
  private static let commitCalls = [SessionCall.commit]

  package init(
    _ slot: SessionRequest.Slot, isolation: Isolation, within outer: TransactionID? = nil, _ session: any StorageSession
  ) {
    self.slot = slot
    state = State(isolation: isolation)
    self.outer = outer
    self.session = session
    isGuest = session.isGuest
  }

  /// Makes the handle as new, for another transaction. The previous one must have been committed or rolled back.
  package func reset(isolation: Isolation) {
    precondition(isResettable, "only a transaction of its own that has ended is reset")
    assert(!hasUnsentSavepoint, "no subtransaction outlasts its transaction")
    if self.isolation == .serializable { validatedTables = [] }
    if !deferred.isEmpty { deferred = [] }
    if boundaries.lastCommand != 0 { boundaries = WriteBoundaries() }
    if runs.isUsed { runs = StagedRuns() }
    if !writtenTables.isEmpty { writtenTables.removeAll(keepingCapacity: writtenTables.count <= Self.reusedTablesMax) }
    forgetStatement()
    state = State(isolation: isolation)
  }

  package var isolation: Isolation { state.isolation }
  /// Set once the node's transaction has begun. It is unique in the cluster. If a read committed transaction has begun with a
  /// lock, it is only an ID, and may be older than commits that preceded the transaction.
  package var beginTimestamp: Timestamp? { state.beginTimestamp }
  package var commitTimestamp: Timestamp? { state.commitTimestamp }
  /// The timestamp of the last read, as of the last reply.
  package var snapshot: Timestamp? { state.snapshot }
  /// Whether the transaction may have locks or writes.
  package var mustCommit: Bool { state.mustCommit }
  /// Whether each statement takes a new snapshot, although the transaction's level keeps the first.
  package var readsNewSnapshots: Bool { state.readsNewSnapshots }

  /// The timestamp of all reads, if the client has chosen one.
  package var fixedSnapshot: Timestamp? {
    get { state.fixedSnapshot }
    set { state.fixedSnapshot = newValue }
  }

  var isUsable: Bool { if case .usable = state.status { true } else { false } }

  private func checkUsable() throws {
    switch state.status {
    case .usable: break
    case .locksPending: try awaitLocks()
    case .rolledBack: throw SQLError(.inFailedTransaction, "the transaction has been rolled back")
    case .failed(let error): throw error
    }
  }

  package var isResettable: Bool { beginTimestamp == nil && outer == nil }
  package var hasPreconditions: Bool { !preconditions.isEmpty }

  /// Whether a request has to precede the next read, or the transaction has failed.
  var hasPendingCalls: Bool {
    !preconditions.isEmpty || !deferred.isEmpty || !isUsable || outer != nil && beginTimestamp == nil
  }

  /// Like `hasPendingCalls`, for a read that does not depend on the transaction's writes.
  var hasPendingCallsBesidesWrites: Bool {
    guard hasPendingCalls else { return false }
    return !preconditions.isEmpty || !isUsable || outer != nil
      || deferred.contains { if case .write = $0 { false } else { true } }
  }

  /// Whether the transaction may have writes, to any table or to this one.
  package var hasWritten: Bool { outer != nil || !writtenTables.isEmpty }
  package func hasWritten(to table: TableID) -> Bool {
    outer != nil || writtenTables.contains(table) || table.isTemporary
  }

  /// Whether the transaction has written to tables of several colocation groups.
  package func hasWrittenToSeveralGroups(of directory: TableDirectory) -> Bool {
    var first: TableID?
    for table in writtenTables {
      guard let group = directory.groupID(of: table) else { continue }
      guard group == first ?? group else { return true }
      first = group
    }
    return false
  }

  /// At read committed, makes the next read take a new snapshot. Drops the preconditions of the previous statement.
  package func beginStatement() {
    state.needsSnapshot = isolation == .readCommitted && fixedSnapshot == nil || readsNewSnapshots
    if boundaries.command != 0 { boundaries.endCommand() }
    forgetStatement()
  }

  @inline(__always) private func forgetStatement() {
    if !preconditions.isEmpty { preconditions = [] }
    forgetLocalSnapshot()
    if !prefetched.isEmpty { prefetched = PrefetchedRows() }
    footprint = nil
  }

  /// At read committed, lets garbage collection pass the snapshots so far. The next read takes a new one.
  package func releaseSnapshot() {
    if state.hasParkedReads { forgetParkedReads() }
    guard beginTimestamp != nil || state.holdsSnapshot, isolation == .readCommitted, outer == nil, fixedSnapshot == nil
    else {
      return
    }
    state.needsSnapshot = true
    forgetLocalSnapshot()
    guard !state.hasExportedSnapshot, !state.hasReleasedSnapshots else { return }
    state.hasReleasedSnapshots = isGuest
    if let local = session.local { return local.releaseSnapshot(in: slot) }
    _ = session.send(SessionRequest(slot, [.releaseSnapshot]))
  }

  private func forgetLocalSnapshot() {
    localSnapshot = nil
    leaderScope = nil
    if !indexedRows.isEmpty { indexedRows = [:] }
  }

  /// Takes the statement's snapshot now, unless a read already has.
  package func takeSnapshot() throws {
    guard exchange(&state.needsSnapshot, with: false) else { return }
    deferred.append(.takeSnapshot)
    try execute([])
  }

  /// Makes the statements in `body` see everything that has committed, at any isolation level.
  package func withNewSnapshots<Result>(_ body: () throws -> Result) rethrows -> Result {
    guard isolation != .readCommitted, let beginTimestamp else { return try body() }
    state.readsNewSnapshots = true
    defer {
      state.readsNewSnapshots = false
      use(snapshot: fixedSnapshot ?? beginTimestamp)
    }
    return try body()
  }

  /// Makes the next request throw `StaleCatalog` unless a row of the catalog is unchanged. If a direct read shows that it is,
  /// no request is needed.
  package func expect(_ key: [UInt8], row: [UInt8]?, _ read: SessionRead) {
    if !postponesCall(), hasRow(key, equalTo: row, read) { return }
    preconditions.append(.expect(key, row: row, read))
    if case .locked = read { state.mustCommit = true }
  }

  /// False if deferred calls have to come first.
  var allowsDirectWrites: Bool { isUsable && deferred.isEmpty && beginTimestamp != nil }

  /// Begins the node's transaction if necessary. Returns false if locks need a request.
  func beginDirectLocks(_ local: any LocalSession) -> Bool {
    guard !hasPendingCalls else { return false }
    if beginTimestamp == nil {
      guard mayBeginWithoutSnapshot, let id = local.beginWithoutSnapshot(in: slot, user: session.loginUser) else {
        return false
      }
      let holdsNothing = !state.holdsSnapshot || state.hasReleasedSnapshots
      noteBeginWithoutSnapshot(id)
      // The guest would otherwise have to come back at the end of the statement, only to release the begin timestamp.
      if isGuest, holdsNothing {
        local.releaseSnapshot(in: slot)
        state.hasReleasedSnapshots = true
      }
    }
    guard boundaries.areUnsent else { return true }
    sendBoundaries()
    return deferred.isEmpty
  }

  private var mayBeginWithoutSnapshot: Bool {
    isolation == .readCommitted && outer == nil && fixedSnapshot == nil && deferred.isEmpty
  }

  private func noteBeginWithoutSnapshot(_ id: Timestamp) {
    assert(isolation == .readCommitted, "only read committed begins without a snapshot")
    assert(beginTimestamp == nil, "the node's transaction begins once")
    state.beginTimestamp = id
    state.hasReleasedSnapshots = false
    if localSnapshot == nil { state.needsSnapshot = true }
  }

  package func addDeferred(_ call: SessionCall, bytes: Int = 256) throws {
    deferred.append(call)
    state.deferredBytes += bytes
    if state.deferredBytes > Self.deferredBytesMax { try execute([]) }
  }

  /// Sends the deferred writes, if only they prevent direct calls.
  func sendDeferredWrites() throws { if hasPendingCalls, !hasPendingCallsBesidesWrites { try execute([]) } }

  /// Executes a call that `LocalWrites.apply` accepts, now or with the next request.
  func applyOrDefer(_ call: SessionCall) { if !applyDirectly(call) { deferred.append(call) } }

  /// Returns false if the call needs a request.
  func applyDirectly(_ call: SessionCall) -> Bool {
    !session.hasTemporaryRows && allowsDirectWrites && localForShortCall()?.apply(call, in: slot) == true
  }

  /// Executes calls after the deferred ones, and returns their results.
  @discardableResult
  package func execute(_ calls: [SessionCall]) throws -> [SessionResult] {
    try execute(calls, needsTransaction: calls.isEmpty || !calls.allSatisfy(\.onlyReads))
  }

  /// Makes the checks that `expect` has arranged, unless a request already has. Throws `StaleCatalog`.
  package func checkPreconditions() throws {
    guard hasPreconditions else { return }
    if state.hasPostponedCalls { prepareShortRequest() }
    if hasPreconditions { _ = try execute([], needsTransaction: false) }
  }

  /// Drops the checks that have just failed, for a caller that arranges others in their place.
  package func discardPreconditions() { preconditions = [] }

  /// Makes the checks now that the statement has got a local snapshot, which may be stale for the catalog's shard.
  func checkPreconditionsAtLatest() throws {
    for call in exchange(&preconditions, with: []) {
      if case .expect(let key, let row, .snapshot) = call {
        expect(key, row: row, .latest)
      } else {
        preconditions.append(call)
      }
    }
    try checkPreconditions()
  }

  /// With a local snapshot, the node's transaction does not begin until a call needs it.
  private func execute(_ calls: [SessionCall], needsTransaction: Bool) throws -> [SessionResult] {
    try checkUsable()
    if leaderScope != nil || !indexedRows.isEmpty, let results = try readAtLeader(calls) { return results }
    if boundaries.areUnsent, !(preconditions + calls).allSatisfy(\.onlyReads) { sendBoundaries() }
    let mayOmitBegin =
      localSnapshot != nil && !needsTransaction && deferred.isEmpty && preconditions.allSatisfy(\.onlyReads)
    var essential = beginTimestamp == nil && !mayOmitBegin ? opening(before: calls) + deferred : deferred
    if let localSnapshot {
      for range in calls.flatMap({ $0.snapshotRanges ?? [] }) {
        try checkSnapshotCovers(StateKey.table(of: range.lower))
      }
      essential.append(.useSnapshot(localSnapshot.timestamp))
    }
    // A transaction's first snapshot comes with its begin.
    let isFresh = beginTimestamp == nil && outer == nil
    let refreshes =
      state.needsSnapshot && (calls.contains(where: \.usesSnapshot) || preconditions.contains(where: \.usesSnapshot))
    let prefix = essential + (refreshes && !isFresh ? [.takeSnapshot] : []) + preconditions
    state.hasPostponedCalls = false
    state.hasReleasedSnapshots = false
    var request = SessionRequest(slot, prefix + calls)
    request.command = boundaries.command
    let reply = session.send(request)
    for (call, result) in zip(prefix, reply.results) {
      switch (call, result) {
      case (.beginWithoutSnapshot, .began(let id)): noteBeginWithoutSnapshot(id)
      case (_, .began(let timestamp)):
        state.beginTimestamp = timestamp
        state.snapshot = timestamp
      case (_, .snapshot(let timestamp)), (.useSnapshot(let timestamp), _): state.snapshot = timestamp
      default: break
      }
    }
    footprint?.add(calls, at: snapshot)
    if let localSnapshot, !calls.isEmpty { footprint?.add(localSnapshot) }
    deferred = []
    state.deferredBytes = 0
    if reply.results.count >= prefix.count {
      if refreshes { state.needsSnapshot = false }
      preconditions = []
      if isolation == .serializable { noteValidatedReads(calls) }
    }
    guard let cause = reply.failure else { return Array(reply.results.dropFirst(prefix.count)) }
    let error = session.error(for: cause)
    if reply.results.count < essential.count { state.status = .failed(SQLError(error)) }
    throw error
  }

  /// Returns the calls that begin the node's transaction.
  private func opening(before calls: [SessionCall]) -> [SessionCall] {
    if let outer { return [.join(outer), .savepoint(Self.outerSavepoint)] }
    let first = preconditions + calls
    if mayBeginWithoutSnapshot, first.contains(where: \.locks),
      localSnapshot != nil || !first.contains(where: \.usesSnapshot)
    {
      return [.beginWithoutSnapshot(user: session.loginUser)]
    }
    return [.begin(isolation, user: session.loginUser)] + (fixedSnapshot.map { [.useSnapshot($0)] } ?? [])
  }

  package func inspect(_ keys: [[UInt8]], _ read: SessionRead) throws -> [RowState] {
    if case .locked = read { state.mustCommit = true }
    return try divided(keys, { .inspect($0, read) }) { $0.states }
  }

  package func rows(_ keys: [[UInt8]], _ call: ([[UInt8]]) -> SessionCall) throws -> [[UInt8]?] {
    try divided(keys, call) { $0.rows }
  }

  /// Divides a call whose rows are too large for one reply.
  private func divided<Row>(_ keys: [[UInt8]], _ call: ([[UInt8]]) -> SessionCall, _ rows: (SessionResult) -> [Row])
    throws -> [Row]
  {
    guard !keys.isEmpty else { return [] }
    if keys.count <= Self.shortCallRowsMax { prepareShortRequest() }
    do { return rows(try executeReadingAhead(call(keys))) } catch let error as SQLError
      where error.state == .programLimitExceeded && keys.count > 8
    {
      return try divided(Array(keys[..<(keys.count / 2)]), call, rows)
        + divided(Array(keys[(keys.count / 2)...]), call, rows)
    }
  }

  package func rollBack(toSavepoint name: String) throws {
    prefetched = PrefetchedRows()
    preconditions = []
    discardPendingLocks()
    guard !hasUnsentSavepoint else { return try checkUsable() }
    runs.forgetDuplicates()
    prepareShortRequest()
    try execute([.rollBackTo(savepoint: name)])
  }

  /// Makes `commit` merely release the locks, which needs no Raft command. The transaction must not have written.
  package func abandonLocks() {
    precondition(!hasWritten, "a transaction that abandons its locks has no writes")
    state.mustCommit = false
  }

  /// Throws 40003 if the outcome is unknown. After any other error, the transaction was rolled back.
  package func commit() throws {
    try checkUsable()
    if !preconditions.isEmpty { preconditions = [] }
    // Without locks or writes, there is nothing to validate.
    guard mustCommit else { return rollBack() }
    if state.hasPostponedCalls { prepareShortRequest() }
    if runs.isUsed { try settleRuns() }
    let results: [SessionResult]
    if outer != nil {
      results = try execute([.release(savepoint: Self.outerSavepoint)])
    } else if beginTimestamp == nil || !deferred.isEmpty {
      results = try execute(Self.commitCalls)
    } else {
      let reply = session.send(SessionRequest(slot, Self.commitCalls))
      if let failure = reply.failure { throw session.error(for: failure) }
      results = reply.results
    }
    if case .committed(let timestamp) = results[0] { state.commitTimestamp = timestamp }
    state.beginTimestamp = nil
  }

  /// Ends the transaction as `SessionCall.commitOnce` does. `setAnchor` must have been called. `commitTimestamp` is
  /// set afterwards only if this transaction has committed.
  package func commit(once write: IdempotentWrite, _ result: CommandResult) throws -> CommandResult {
    preconditions = []
    if runs.isUsed, result.needsCommit { try settleRuns() }
    guard case .recorded(let recorded, let timestamp) = try execute([.commitOnce(write, result)])[0] else {
      preconditionFailure("the call returns the recorded result")
    }
    state.commitTimestamp = timestamp
    if timestamp == nil { rollBack() } else { state.beginTimestamp = nil }
    return recorded
  }

  /// Returns what the record of a write's key says, or nil if there is none. It records nothing, and ends the transaction.
  package func earlierResult(of write: IdempotentWrite) throws -> CommandResult? {
    let found = try commit(once: write, .row(.malformed))
    return found == .row(.malformed) || found == .tooManyKeys ? nil : found
  }

  package func rollBack() {
    if state.beginTimestamp.take() != nil {
      if outer != nil {
        let name = Self.outerSavepoint
        _ = session.send(SessionRequest(slot, [.rollBackTo(savepoint: name), .release(savepoint: name)]))
      }
      session.rollBack(slot)
    } else if state.holdsSnapshot {
      session.rollBack(slot)
    }
    state.holdsSnapshot = false
    forgetLocalSnapshot()
    if isUsable || hasPendingLocks { state.status = .rolledBack }
  }

  // MARK: - Snapshots that transactions share (Docs/Decisions/0125)

  /// Returns the statement's snapshot, which the transaction protects until it ends, and the transaction's begin.
  package func exportSnapshot() throws -> (snapshot: Timestamp, exporter: Timestamp) {
    try execute([])
    let reads = try suspend()
    defer { resume(reads) }
    // A local snapshot is valid for only some tables.
    if hasLocalSnapshot { beginStatement() }
    try takeSnapshot()
    guard let snapshot, let beginTimestamp else { preconditionFailure("the transaction has begun") }
    state.hasExportedSnapshot = true
    return (snapshot, beginTimestamp)
  }

  /// Makes a transaction that has not begun read at a timestamp that has been issued, and protect it from then on.
  package func readPast(at timestamp: Timestamp) {
    precondition(beginTimestamp == nil && isolation == .repeatableRead, "a read of the past has one snapshot")
    fixedSnapshot = timestamp
    deferred.append(.importSnapshot(timestamp, exporter: nil))
  }

  /// Makes a transaction that has not read rows yet use another one's snapshot. Returns false unless that one is known to be active.
  package func importSnapshot(_ timestamp: Timestamp, exporter: Timestamp) throws -> Bool {
    do { try execute([.importSnapshot(timestamp, exporter: exporter)]) } catch is StaleCatalog { return false }
    fixedSnapshot = timestamp
    state.snapshot = timestamp
    return true
  }
}

extension SessionResult {
  package var rows: [[UInt8]?] {
    switch self {
    case .rows(let rows): rows
    case .states(let states): states.map(\.row)
    default: preconditionFailure("the call returns rows")
    }
  }

  package var states: [RowState] {
    if case .states(let states) = self { states } else { preconditionFailure("the call returns states") }
  }

  package var page: (rows: [KeyedRow], rest: KeyRange?) {
    if case .page(let rows, let rest) = self { (rows, rest) } else { preconditionFailure("the call returns a page") }
  }
}
