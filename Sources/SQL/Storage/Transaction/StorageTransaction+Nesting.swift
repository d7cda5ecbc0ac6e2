import FSAPI
import FSPrimitives
import FSSQLTypes
import FSSchema

// Statements that run inside other statements (Docs/Decisions/0124).

/// The commands and the subtransactions that divide a transaction's writes. The node learns of them only before the next lock
/// or write, so those in which the transaction only reads cost it nothing.
struct WriteBoundaries {
  /// The current statement, if it must not see later writes.
  var command: CommandNumber = 0
  /// Whether the node may lack a boundary.
  fileprivate(set) var areUnsent = false
  /// Whether the statements of stable functions can use the current statement's snapshot.
  fileprivate var isSnapshotShared = false
  /// The commands of the parked and the suspended statements, and those that the node knows, oldest first.
  fileprivate var suspended: [CommandNumber] = []
  fileprivate var sent: [CommandNumber] = []
  fileprivate(set) var lastCommand: CommandNumber = 0
  /// The number of innermost subtransactions whose savepoints the node lacks.
  fileprivate var unsentSavepoints = 0

  fileprivate var live: [CommandNumber] {
    command <= suspended.last ?? 0 ? suspended : suspended + [command]
  }

  mutating func endCommand() {
    command = 0
    isSnapshotShared = false
    areUnsent = true
  }
}

/// How a statement reads, kept while other statements run inside it.
package struct SuspendedReads {
  fileprivate let snapshot: Timestamp?
  fileprivate let needsSnapshot: Bool
  fileprivate let readsNewSnapshots: Bool
  fileprivate let localSnapshot: LocalSnapshot?
  fileprivate let command: CommandNumber
  fileprivate let isSnapshotShared: Bool
  fileprivate var enclosing: [CommandNumber]
  fileprivate let duplicates: [RunDuplicate]
}

extension StorageTransaction {
  /// The name of the savepoint of each subtransaction. No client can use it.
  package static var subtransaction: String { "" }

  // MARK: - Commands

  /// Whether the current statement's reads ignore all writes since its start.
  package var hasCommand: Bool { boundaries.command != 0 }
  package var isSnapshotShared: Bool { boundaries.isSnapshotShared }

  /// Hides later writes from the statement that has just begun. With `sharesSnapshot`, it must not take a local snapshot.
  package func beginCommand(sharesSnapshot: Bool) throws {
    guard boundaries.lastCommand < CommandNumber.max / 4 else {
      throw SQLError(.programLimitExceeded, "the transaction has too many commands")
    }
    boundaries.lastCommand += 1
    boundaries.command = boundaries.lastCommand
    boundaries.isSnapshotShared = sharesSnapshot
    boundaries.areUnsent = true
  }

  /// Runs reads that see all of the transaction's writes.
  package func seeingAllWrites<Result>(_ body: () throws -> Result) rethrows -> Result {
    let command = exchange(&boundaries.command, with: 0)
    defer { boundaries.command = command }
    return try body()
  }

  /// Runs reads of a table that see only the committed rows of the snapshot. `body` must do nothing else, and the table must not be
  /// temporary.
  func ignoringWrites<Result>(to table: TableID, _ body: () throws -> Result) throws -> Result {
    guard hasWritten(to: table) else { return try body() }
    // The command applies to a whole request, so no other read may join these. It must not be sent as a boundary either.
    try checkPreconditions()
    if boundaries.areUnsent { sendBoundaries() }
    let source = readAhead.take()
    let command = exchange(&boundaries.command, with: SessionRequest.commandBeforeAllWrites)
    defer {
      boundaries.command = command
      readAhead = source
    }
    return try body()
  }

  /// Lets other statements begin before the current one has ended. `resume` must follow.
  package func suspend() throws -> SuspendedReads {
    try awaitRuns()
    let reads = SuspendedReads(
      snapshot: snapshot, needsSnapshot: state.needsSnapshot, readsNewSnapshots: readsNewSnapshots,
      localSnapshot: localSnapshot,
      command: boundaries.command, isSnapshotShared: boundaries.isSnapshotShared, enclosing: boundaries.suspended,
      duplicates: takeDuplicates())
    if hasCommand { boundaries.suspended = boundaries.live }
    if exchange(&state.readsNewSnapshots, with: false), let first = fixedSnapshot ?? beginTimestamp {
      use(snapshot: first)
    }
    return reads
  }

  package func resume(_ reads: SuspendedReads) {
    state.readsNewSnapshots = reads.readsNewSnapshots
    beginStatement()
    localSnapshot = reads.localSnapshot
    if reads.localSnapshot != nil {
      state.needsSnapshot = false
    } else if !reads.needsSnapshot, let earlier = reads.snapshot {
      use(snapshot: earlier)
    }
    boundaries.command = reads.command
    boundaries.isSnapshotShared = reads.isSnapshotShared
    boundaries.suspended = reads.enclosing
    if !reads.duplicates.isEmpty { runs.duplicates = reads.duplicates + runs.duplicates }
  }

  /// Runs reads that see everything that has committed by now, and all of the transaction's writes, at any isolation level.
  package func seeingLatestState<Result>(_ body: () throws -> Result) throws -> Result {
    try checkPreconditions()
    let reads = try suspend()
    defer { resume(reads) }
    beginStatement()
    // The reads have a snapshot of their own, and a failure to get it fails only the statement.
    state.needsSnapshot = false
    if case .snapshot(let timestamp) = try execute([.takeSnapshot])[0] { state.snapshot = timestamp }
    return try body()
  }

  /// Returns to an earlier snapshot of the transaction.
  func use(snapshot timestamp: Timestamp) {
    state.needsSnapshot = false
    guard snapshot != timestamp else { return }
    state.snapshot = timestamp
    state.hasReleasedSnapshots = false
    applyOrDefer(.useSnapshot(timestamp))
  }

  /// Precedes a lock or a write.
  @inline(never) package func sendBoundaries() {
    boundaries.areUnsent = false
    for _ in 0..<exchange(&boundaries.unsentSavepoints, with: 0) { applyOrDefer(.savepoint(Self.subtransaction)) }
    let live = boundaries.live
    if exchange(&boundaries.sent, with: live) != live { applyOrDefer(.setCommands(live)) }
  }

  // MARK: - Parked queries

  /// Each command can keep a version of each row that is written.
  private static var parkedMax: Int { 64 }

  /// Sets the reads of a client's query aside, so that it can continue after later statements without seeing their snapshots or
  /// writes. They stay valid until `releaseSnapshot`. Returns nil if that is not possible.
  package func park() throws -> SuspendedReads? {
    guard statementSnapshot != nil, outer == nil, !hasPreconditions, !hasCommand,
      boundaries.suspended.count < Self.parkedMax
    else { return nil }
    try beginCommand(sharesSnapshot: false)
    state.hasParkedReads = true
    defer { boundaries.endCommand() }
    return try suspend()
  }

  /// Continues a parked query while the current statement is suspended.
  package func resume(parked: SuspendedReads) {
    var reads = parked
    reads.enclosing = boundaries.suspended
    resume(reads)
  }

  @inline(never) func forgetParkedReads() {
    state.hasParkedReads = false
    boundaries.suspended = []
    boundaries.areUnsent = true
  }

  // MARK: - Savepoints

  package func addSavepoint(_ name: String) throws {
    assert(!hasPendingLocks, "pending locks are awaited before a savepoint")
    guard name == Self.subtransaction else {
      precondition(!hasUnsentSavepoint, "a subtransaction contains no statement about savepoints")
      // A deferred savepoint would make the next lock a request, which also needs a timestamp to begin the transaction.
      if beginTimestamp == nil, let local = localForShortCall() { _ = beginDirectLocks(local) }
      if !applyDirectly(.savepoint(name)) { try addDeferred(.savepoint(name)) }
      return
    }
    boundaries.unsentSavepoints += 1
    boundaries.areUnsent = true
  }

  package func release(savepoint name: String) throws {
    guard name == Self.subtransaction else {
      precondition(!hasUnsentSavepoint, "a subtransaction contains no statement about savepoints")
      if !applyDirectly(.release(savepoint: name)) { try addDeferred(.release(savepoint: name)) }
      return
    }
    if hasUnsentSavepoint { boundaries.unsentSavepoints -= 1 } else { applyOrDefer(.release(savepoint: name)) }
  }

  /// Whether nothing has been locked or written since the innermost subtransaction began.
  var hasUnsentSavepoint: Bool { boundaries.unsentSavepoints > 0 }
}

extension SQLError {
  package static let changedByNestedStatement = SQLError(
    .triggeredDataChangeViolation,
    "tuple to be updated was already modified by an operation triggered by the current command",
    hint: "Change the other rows in a separate statement or in an AFTER trigger.")
}
