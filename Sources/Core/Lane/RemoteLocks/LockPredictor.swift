import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Takes a table's lock with the request of the statement before the insert that will probably need it.
///
/// An insert with `DeferredLocks` still needs a request if it is the transaction's first write to its table. The lane remembers which
/// table's row was locked just before. Once that has happened repeatedly, the requests for rows of that table also ask for the other
/// table's schema key:
///
///     UPDATE orders ─► lock the row, and `audit` if that is free ─► INSERT INTO audit uses that lock ─► COMMIT
///                                                                └► no insert follows ─► the lock is released
///
/// The lock is an ordinary one in a generation of its own, so the message that undoes a savepoint releases it. It enters the buffer only
/// when it is used. Until then it is neither reclaimed nor validated.
///
/// Invariants:
/// - A lock that is not used is released within two `releaseInterval`s of its grant.
/// - The timer runs while a prediction is watched.
final class LockPredictor {
  /// A table into which transactions have inserted after locking a row of another one.
  fileprivate final class Successor {
    let table: TableID
    /// Rises with each insert that has needed a request, and falls if a lock was taken in vain.
    var confidence = 0

    init(_ table: TableID) { self.table = table }
  }

  /// One lock that has been requested ahead of its statement.
  final class Prediction {
    fileprivate enum State {
      /// The leader has not replied yet, or has not granted it.
      case requested
      case granted(RowState, in: ShardID, reclaimCount: Int)
      case used
      /// A statement has needed the lock, but has requested it again.
      case repeated
      case released
    }

    fileprivate let successor: Successor
    fileprivate let transaction: TransactionID
    fileprivate let generation: UInt32
    fileprivate var state = State.requested

    fileprivate init(_ successor: Successor, for transaction: TransactionID, generation: UInt32) {
      self.successor = successor
      self.transaction = transaction
      self.generation = generation
    }

    var table: TableID { successor.table }

    fileprivate func isGranted(_ wanted: TableID) -> Bool {
      if case .granted = state { table == wanted } else { false }
    }

    func noteGrant(_ epoch: RowState, in shard: ShardID, to transaction: Transaction) {
      state = .granted(epoch, in: shard, reclaimCount: transaction.reclaimCount)
    }
  }

  private let lane: Lane
  private let coordinator: TransactionCoordinator
  /// By the table of the row that was locked before. Never iterated.
  private var successors: [TableID: Successor] = [:]
  /// Those whose requests have ended in this interval, and in the one before. The rate of transactions limits their number.
  private var recent: [Prediction] = []
  private var older: [Prediction] = []

  private static let successorsMax = 4_096
  private static let confidenceMin = 2
  /// The confidence after a lock was taken in vain.
  private static let confidenceAfterMiss = -8
  /// Two of them are less than `TransactionMonitor.interval`, so a wait for an unused lock ends before it can count as a deadlock.
  private static let releaseInterval = Nanoseconds.milliseconds(40)

  init(lane: Lane, coordinator: TransactionCoordinator) {
    self.lane = lane
    self.coordinator = coordinator
  }

  /// Returns the lock to request together with a group. It reserves the request's generation and the next one for that.
  func predict(after group: ShortLockGroup) -> Prediction? {
    let transaction = group.transaction
    var previous: TableID?
    for position in group.rows.indices where previous == nil {
      let table = StateKey.table(of: group.rows[position].key)
      if !SchemaEpoch.isSchemaKey(group.rows[position].key) {
        previous = table
      } else if let earlier = transaction.prediction, earlier.isGranted(table) {
        earlier.state = .repeated
      }
    }
    // A session that has yet to learn a table's epoch locks the schema key alone.
    guard let previous else { return nil }
    transaction.lastLockedTable = previous
    guard !successors.isEmpty, let successor = successors[previous], successor.confidence >= Self.confidenceMin,
      transaction.isolation == .readCommitted, transaction.lockedShards.count == 1,
      transaction.prediction?.isGranted(successor.table) != true,
      case let key = SchemaEpoch.schemaKey(of: successor.table), transaction.buffer[key] == nil,
      group.position(of: key) == nil, let generations = transaction.buffer.reserveGenerations(2)
    else { return nil }
    let prediction = Prediction(successor, for: transaction.id, generation: generations.lowerBound + 1)
    transaction.prediction = prediction
    return prediction
  }

  /// Enters the lock `share` on a schema key in the buffer, if it was taken ahead and the key has this row. Otherwise it learns that the
  /// lock was wanted, and returns false.
  func use(_ key: [UInt8], expecting row: [UInt8]?, in shard: ShardID, for transaction: Transaction) -> Bool {
    guard SchemaEpoch.isSchemaKey(key), transaction.buffer[key] == nil else { return false }
    let table = StateKey.table(of: key)
    // After a savepoint, a rollback would not release the lock. After a reclaim, the new leader lacks it.
    guard let prediction = transaction.prediction, prediction.table == table,
      case .granted(let epoch, let grantor, let reclaimCount) = prediction.state, epoch.row == row, grantor == shard,
      reclaimCount == transaction.reclaimCount, transaction.buffer.generation == prediction.generation + 1
    else {
      if let previous = transaction.lastLockedTable, transaction.lockedShards.count == 1 {
        note(table, after: previous)
      }
      return false
    }
    prediction.state = .used
    transaction.buffer.noteLocked(key, .share, epoch, in: shard)
    lane.statistics.predictedLocks += 1
    return true
  }

  private func note(_ table: TableID, after previous: TableID) {
    var successor = successors[previous]
    if successor?.table != table {
      if successors.count == Self.successorsMax { successors = [:] }
      successor = Successor(table)
      successors[previous] = successor
    }
    guard let successor else { return }
    successor.confidence = min(successor.confidence + 1, Self.confidenceMin)
  }

  // MARK: - Releasing

  /// Called when the request has ended. Even one that has failed may have taken the lock.
  func watch(_ prediction: Prediction) {
    if recent.isEmpty, older.isEmpty { startTimer() }
    recent.append(prediction)
  }

  private func startTimer() {
    lane.tasks.at(lane.now + Self.releaseInterval) { [self] in
      let due = exchange(&older, with: exchange(&recent, with: []))
      if !older.isEmpty { startTimer() }
      for prediction in due { release(prediction) }
    }
  }

  private func release(_ prediction: Prediction) {
    if case .used = prediction.state { return }
    if case .granted = prediction.state { prediction.successor.confidence = Self.confidenceAfterMiss }
    prediction.state = .released
    guard let transaction = coordinator.transaction(prediction.transaction) else { return }
    coordinator.unlock(transaction, generations: prediction.generation..<prediction.generation + 1)
  }
}
