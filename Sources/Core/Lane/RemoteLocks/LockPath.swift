/// The ways in which a session's lane locks a row, cheapest first. Docs/Internals/Locks.md describes them.
///
/// A path that is refused has had no effect, and the next one is tried. `request` is never refused, and defines the result of all others.
///
///     deferred         DeferredLocks    no request: the command that writes the row takes the lock
///     direct           DirectWrites     no request: this lane leads the shard, and the lock is free
///     shortRequest     ShortLocks       one request for a few rows of one shard
///     groupedRequest   LockGroup        several calls together, in any shards
///     request          SessionCalls     one call
enum LockPath: CaseIterable {
  case deferred, direct, shortRequest, groupedRequest, request

  /// Returns why a transaction cannot take this path, whatever the rows are. The path's own code finds the refusals that concern them.
  @inline(__always) func refusal(for locker: LockerState) -> LockRefusal? {
    if self == .request { return nil }
    // Only a request reports the end of a transaction, aborts one that holds too much memory, and stores locks.
    if locker.isEnding { return .transactionIsEnding }
    if locker.isOverMemory { return .overMemory }
    if locker.mustSpillLocks { return .tooManyLocks }
    // A direct lock examines the intents itself. Any other would have to check afterwards that the transaction has not been aborted.
    if self == .direct { return nil }
    if locker.hasAnchor { return .hasIntents }
    return locker.hasRuns && self != .groupedRequest ? .hasRuns : nil
  }
}

/// Why a `LockPath` cannot lock some rows.
enum LockRefusal: Error {
  // The transaction
  case transactionIsEnding, overMemory, tooManyLocks, hasIntents, hasRuns, hasSnapshot
  // The calls
  case notOnlyLocks, hasSpecialOptions, tooManyKeys, repeatedKey, needsNoRequest
  // The rows
  case severalShards, rowIsWritten, rowIsLocked, keyMayBeTaken
  // The shard
  case noEarlierGrant, notLedElsewhere, lacksTableLock
}

/// What `LockPath.refusal` needs to know about a transaction.
struct LockerState {
  /// Whether it has ended or is committing.
  var isEnding = false
  var isOverMemory = false
  var mustSpillLocks = false
  var hasAnchor = false
  var hasRuns = false
}

extension LockerState {
  @inline(__always) init(_ transaction: Transaction, _ coordinator: TransactionCoordinator) {
    isEnding = transaction.end != nil || transaction.isCommitting
    isOverMemory = coordinator.isOverMemory
    mustSpillLocks = transaction.mustSpillLocks
    hasAnchor = transaction.anchor != nil
    hasRuns = transaction.runs != nil
  }
}
