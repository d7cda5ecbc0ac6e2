import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// How a transaction has ended.
package enum TransactionEnd {
  case committed(Timestamp)
  /// The client asked for the rollback.
  case rolledBack
  /// The transaction was rolled back for this reason.
  indirect case aborted(Problem)
  /// A batch was not executed, or failed, and this is the reply for its idempotency key.
  indirect case notExecuted(CommandResult)
  /// The anchor did not respond. Only the shards know the outcome.
  case inDoubt
}

/// A transaction's state at its coordinator.
package final class Transaction {
  package let id: TransactionID
  package let user: String
  let claimant: Claimant
  package let isolation: Isolation
  let isReadOnly: Bool
  package let beganAt: Instant
  /// Tables from this ID on may have been created after the transaction began.
  let firstNewTable: TableID

  /// The begin timestamp, or an earlier one that the transaction has imported.
  var firstSnapshot: Timestamp
  /// When the last request ended.
  var usedAt: Instant
  /// When the transaction began, or last stored a part of a run. `transaction-timeout` counts from then.
  var progressAt: Instant
  /// The oldest timestamp at which the transaction may still read. A session at read committed clears it between statements.
  var oldestRead: Timestamp?
  /// Whether a statement is running.
  package var isBusy = false
  package var isCommitting = false
  /// Whether the commit has validated its locks and sent its decision, so that it needs no lock any more.
  var isDeciding = false
  /// Whether a client of the row API began the transaction, so that it belongs to no session or request.
  package var isInteractive = false
  /// Whether the transaction applies another datacenter's changes. It takes no locks and has no timeouts.
  package var isReplicated = false
  /// See `ShardRequest.freesSpace`.
  var freesSpace = false
  /// Whether the node is running a call of the row API by itself. See `ShardRequest.obeysFences`.
  var obeysFences = false
  /// The tables for which a session has called `passFence`.
  var passedFences: [TableID] = []
  /// `Catalog.linkEpoch` when the transaction began.
  var linkEpoch: UInt64 = 0
  /// The number of rows in `buffer` at which `LockSpiller` stores the locks in their shards.
  var lockSpillThreshold = Int.max
  /// Whether a row that is missing from `buffer` may have a stored lock.
  var hasStoredLocks = false
  package var end: TransactionEnd?
  /// The repetitions of a running commit, which are called when it ends.
  var waitingForEnd: [(TransactionEnd) -> Void] = []

  /// The tables of its statements so far. Their order is never used.
  var tables: [TableID: Table] = [:]
  package let buffer: WriteBuffer
  /// Nil until the first run.
  var runs: RunQueue?
  /// Nil until a session's request has locked a row that is worth keeping.
  var lockedRows: LockedRows?
  /// The table of the row that a session's request has locked last, and the last lock that was requested ahead. See `LockPredictor`.
  var lastLockedTable: TableID?
  var prediction: LockPredictor.Prediction?
  /// Nil until the transaction relies on a lease.
  var leased: LeasedState?
  var reads = ReadSet()
  /// The size of all keys and rows written so far, including those that were overwritten or rolled back.
  package var writtenBytes = 0
  /// The memory that the coordinator has counted for this transaction.
  var countedBytes = 0
  /// The shards that may hold locks.
  private(set) var lockedShards: [LockedShard] = []
  /// Nil until the first reclaim.
  var reclaims: ReclaimHistory?
  /// A key in the shard that decides the outcome, once an intent has been sent.
  package var anchor: [UInt8]?
  /// The shards that have stored intents, each with one of its keys.
  package private(set) var participants: [(shard: ShardID, key: [UInt8])] = []

  /// The tables whose rows may have intents, or are about to get them from a run.
  private(set) var tablesWithIntents: [TableID] = []

  /// See `WriteBuffer` for the seed.
  init(
    id: TransactionID, user: String, claimant: Claimant, isolation: Isolation, isReadOnly: Bool, firstNewTable: TableID,
    now: Instant,
    seed: UInt64
  ) {
    self.id = id
    self.user = user
    self.claimant = claimant
    self.isolation = isolation
    self.isReadOnly = isReadOnly
    self.firstNewTable = firstNewTable
    beganAt = now
    usedAt = now
    progressAt = now
    firstSnapshot = id.begin
    oldestRead = id.begin
    buffer = WriteBuffer(seed: seed)
  }

  /// The timestamp of all reads, or nil if each statement has its own.
  var snapshot: Timestamp? { isolation == .readCommitted ? nil : firstSnapshot }
  /// The oldest timestamp whose row versions and stored tables the transaction needs, or nil if it needs none.
  package var oldestSnapshot: Timestamp? {
    // Intents that were rolled back can be in a table that no lock protects any more, and the commit has to reach them.
    guard isolation == .readCommitted, buffer.discarded.isEmpty else { return firstSnapshot }
    return isInteractive && !isBusy ? nil : oldestRead
  }
  /// Whether reads are validated at commit.
  var tracksReads: Bool { isolation == .serializable && !isReadOnly }
  /// A request reports the end of a transaction and tracks its reads. A direct read does neither.
  var allowsDirectScans: Bool { end == nil && !tracksReads }

  /// Unlike a direct scan, a direct get includes the transaction's own writes, but it cannot find their intents.
  func allowsDirectReads(of table: TableID) -> Bool { allowsDirectScans && !tablesWithIntents.contains(table) }
  var byteCount: Int { buffer.byteCount + reads.byteCount + (runs?.byteCount ?? 0) + (lockedRows?.byteCount ?? 0) }

  func request(_ action: consuming ShardRequest.Action) -> ShardRequest {
    var request = ShardRequest(id, action, discarded: buffer.discarded)
    request.freesSpace = freesSpace
    request.obeysFences = obeysFences
    if !passedFences.isEmpty { request.action = request.action.passingFences(of: passedFences) }
    if let runs { request.intentsMax = runs.intentsMax }
    return request
  }

  /// Returns a request that reads none of the transaction's intents from a generation on, as if they had been rolled back.
  func request(_ action: ShardRequest.Action, before generation: UInt32?) -> ShardRequest {
    var limited = request(action)
    if let generation { limited.discarded.append(generation..<UInt32.max) }
    return limited
  }

  /// The number of reclaims that have begun. Each has missed the locks that were granted but not yet in `buffer`.
  var reclaimCount: Int { reclaims?.startedCount ?? 0 }

  var mustSpillLocks: Bool { buffer.count >= lockSpillThreshold }

  /// Notes that a shard may hold locks, so that they are released in the end.
  func noteLocks(in shard: ShardID) { if grants(in: shard) == nil { lockedShards.append(LockedShard(shard: shard)) } }

  /// Notes a commit in one phase. Its shard has released the locks, so no message has to follow unless another shard may have some.
  func noteLocksReleasedByCommit() { if lockedShards.count == 1 { lockedShards.removeLast() } }

  /// Returns nil unless the shard may hold locks.
  @inline(__always) func grants(in shard: ShardID) -> LockedShard.Grants? {
    lockedShards.first { $0.shard == shard }?.grants
  }

  /// Whether `noteGrant` would learn nothing from a grant of the shard's present leader.
  @inline(__always) func hasGrant(in shard: ShardID) -> Bool {
    switch grants(in: shard) {
    case .reclaimable?, .unreclaimable?: true
    default: false
    }
  }

  /// See `LockedShard.noteGrant`.
  func noteGrant(in shard: ShardID, _ term: LockTerm?) {
    let position = lockedShards.firstIndex { $0.shard == shard } ?? lockedShards.count
    if position == lockedShards.count { lockedShards.append(LockedShard(shard: shard)) }
    lockedShards[position].noteGrant(in: term)
  }

  /// Returns the term of the locks in a shard, for a reclaim that will note their new one. Nil if none can be reclaimed.
  func takeLockTerm(in shard: ShardID) -> LockTerm? {
    guard let position = lockedShards.firstIndex(where: { $0.shard == shard }),
      case .reclaimable(let term) = lockedShards[position].grants
    else { return nil }
    lockedShards[position].grants = .none
    return term
  }

  func expectIntents(in table: TableID) {
    if tablesWithIntents.last != table, !tablesWithIntents.contains(table) { tablesWithIntents.append(table) }
  }

  package func noteIntents(in shard: ShardID, key: [UInt8]) {
    if !participants.contains(where: { $0.shard == shard }) {
      participants.append((shard, StateKey.routingPrefix(key)))
    }
  }

  /// Executes `SessionCall.passFence`. It has no effect after a write to the table, because no lock on the descriptor has covered that.
  func passFence(of table: TableID) {
    guard !passedFences.contains(table), !tablesWithIntents.contains(table) else { return }
    var hasWritten = false
    if buffer.writeBytes > 0 {
      buffer.forEach { sized in
        if StateKey.table(of: sized.write.key) == table { hasWritten = true }
      } locked: { _ in
      }
    }
    if !hasWritten { passedFences.append(table) }
  }
}

extension Array where Element == UInt8 {
  /// The order of state keys.
  package static func precedes(_ a: [UInt8], _ b: [UInt8]) -> Bool {
    a.withBytes { a in b.withBytes { a.order($0) < 0 } }
  }
}
