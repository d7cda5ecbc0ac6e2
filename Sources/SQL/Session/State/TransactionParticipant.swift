/// A component of a session whose state depends on the outcome of transactions (Docs/Decisions/0170).
protocol TransactionParticipant {
  /// Precedes the commit on the node. An error makes the transaction roll back.
  func prepareCommit(of transaction: SQLTransaction) throws
  /// Undoes what has followed a savepoint. The node has already rolled back to it.
  func rollBack(to savepoint: Cursors.SavepointNumber)
  /// Follows a commit or a rollback. A call for a rollback may also follow the one for a commit.
  func transactionEnded(hasCommitted: Bool)
}

extension TransactionParticipant {
  @inline(__always) func prepareCommit(of transaction: SQLTransaction) {}
  @inline(__always) func rollBack(to savepoint: Cursors.SavepointNumber) {}
}

/// The participants of a session's transactions, and the order in which they are called.
///
/// Each has a property of its own type, so a participant that is not in use costs a transaction only an inlined test.
final class TransactionParticipants {
  /// The points of a commit at which participants prepare.
  enum CommitStage {
    /// The transaction may still change the catalog.
    case beforeCatalog
    /// The catalog and the policy have been written.
    case afterCatalog
    /// Only the node's commit follows.
    case last
  }

  private let monitoring: SessionMonitoring
  private let cursors: Cursors
  private let advisoryLocks: AdvisoryLocks
  private let temporary: TemporaryObjects
  private let notifications: SessionNotifications

  init(
    _ monitoring: SessionMonitoring, _ cursors: Cursors, _ advisoryLocks: AdvisoryLocks, _ temporary: TemporaryObjects,
    _ notifications: SessionNotifications
  ) {
    self.monitoring = monitoring
    self.cursors = cursors
    self.advisoryLocks = advisoryLocks
    self.temporary = temporary
    self.notifications = notifications
  }

  @inline(__always) func prepareCommit(of transaction: SQLTransaction, _ stage: CommitStage) throws {
    switch stage {
    case .beforeCatalog:
      monitoring.prepareCommit(of: transaction)
      cursors.prepareCommit(of: transaction)
      try temporary.prepareCommit(of: transaction)
    case .afterCatalog: try notifications.prepareCommit(of: transaction)
    case .last: try advisoryLocks.prepareCommit(of: transaction)
    }
  }

  func rollBack(to savepoint: Cursors.SavepointNumber) {
    monitoring.rollBack(to: savepoint)
    cursors.rollBack(to: savepoint)
    advisoryLocks.rollBack(to: savepoint)
    temporary.rollBack(to: savepoint)
    notifications.rollBack(to: savepoint)
  }

  @inline(__always) func transactionEnded(hasCommitted: Bool) {
    monitoring.transactionEnded(hasCommitted: hasCommitted)
    cursors.transactionEnded(hasCommitted: hasCommitted)
    advisoryLocks.transactionEnded(hasCommitted: hasCommitted)
    temporary.transactionEnded(hasCommitted: hasCommitted)
    notifications.transactionEnded(hasCommitted: hasCommitted)
  }
}
