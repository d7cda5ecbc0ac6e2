import FSPrimitives
import FSTables

/// Holds back the lock requests of new transactions while a shard is drained. `LockDrain` explains the rule.
final class LockGate {
  enum Admission: Equatable {
    /// The lock holders, and the transactions that began no later than this.
    case through(Timestamp)
    /// The planned change is under way.
    case nobody
  }

  var admission = Admission.nobody
  /// The transactions that the change waits for. Holding back their intents would only make the attempt fail.
  var awaited: [TransactionID] = []
  /// The begins of the transactions that those wait for, directly or not, in any shard. `TransactionMonitor` sets them.
  var blocking: Set<Timestamp> = []
  /// In order of arrival. A request may have expired since.
  private var held: [(handle: RequestHandle, transaction: TransactionID)] = []

  /// Returns true if the request has to wait. The caller then sets its stage to `waitingForLock`.
  func holds(_ handle: RequestHandle, of id: TransactionID, _ locks: LockTable) -> Bool {
    guard !admits(id, locks) else { return false }
    held.append((handle, id))
    return true
  }

  private func admits(_ id: TransactionID, _ locks: LockTable) -> Bool {
    guard case .through(let youngest) = admission else { return false }
    // A holder that calls nextval may be waiting for the transaction that refills the sequence's reserve.
    return id.begin <= youngest || locks.holder(id) != nil || id.belongs(to: SequenceService.user)
      || blocking.contains(id.begin)
  }

  /// Removes and returns the held requests that may proceed now.
  func takeAdmitted(_ locks: LockTable) -> [RequestHandle] {
    let admitted = held.filter { admits($0.transaction, locks) }.map { $0.handle }
    held.removeAll { admits($0.transaction, locks) }
    return admitted
  }

  var handles: [RequestHandle] { held.map { $0.handle } }
}
