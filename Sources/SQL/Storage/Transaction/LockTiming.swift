/// When a statement takes the locks of its new rows, if not at once. Docs/Internals/Locks.md describes both ways.
///
/// `TableWriter` tries `pending`, then `deferred`, and otherwise locks the rows at once. The node then chooses a `LockPath`.
package enum LockTiming {
  /// Together with those of a routine's later statements. See `PendingLocks`.
  case pending
  /// With the command that writes the rows. See `LocalWrites.deferLocks`.
  case deferred

  package enum Refusal {
    /// Locks have been direct calls, so there is no round trip to save.
    case locksAreCheap
    case hasSnapshot, hasNotBegun, isPartOfRowAPITransaction, hasTemporaryRows
    /// The lock would overtake a savepoint, a check or a write that has to precede it.
    case hasUnsentSavepoint, hasPreconditions, hasUnsentCalls
  }

  /// What the choice needs to know about a `StorageTransaction`.
  package struct Facts {
    package enum Preconditions {
      case none
      /// The only one is a writer's lock on a table, which the node may have predicted.
      case tableLock
      case other
    }

    package var wasLastLockRequested = false
    package var wasAnyLockRequested = false
    package var isReadCommitted = false
    package var hasBegun = false
    package var isPartOfRowAPITransaction = false
    package var hasTemporaryRows = false
    package var hasUnsentSavepoint = false
    /// Pending locks count as such calls.
    package var hasUnsentCalls = false
    package var preconditions = Preconditions.none

    package init() {}
  }

  @inline(__always) package func refusal(for facts: Facts) -> Refusal? {
    guard self == .pending ? facts.wasLastLockRequested : facts.wasAnyLockRequested else { return .locksAreCheap }
    if !facts.isReadCommitted { return .hasSnapshot }
    if !facts.hasBegun { return .hasNotBegun }
    if facts.isPartOfRowAPITransaction { return .isPartOfRowAPITransaction }
    if facts.hasTemporaryRows { return .hasTemporaryRows }
    if facts.hasUnsentSavepoint { return .hasUnsentSavepoint }
    switch self {
    case .pending: return facts.preconditions == .none ? nil : .hasPreconditions
    case .deferred:
      if facts.hasUnsentCalls { return .hasUnsentCalls }
      return facts.preconditions == .other ? .hasPreconditions : nil
    }
  }
}
