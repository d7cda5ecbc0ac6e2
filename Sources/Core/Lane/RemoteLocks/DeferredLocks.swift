import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Executes `LocalWrites.deferLocks`: an insert sends no request if no other transaction can create its keys.
///
/// That is so for a generated row ID, and for a primary key that includes a foreign key to a row which this transaction has
/// created. The parent had no children when it was locked, and nobody else can commit one before the parent is visible. It is also so
/// for the key of a `ChangeNote`.
///
/// The buffer marks such a lock as *deferred*. The command that writes the row takes it (`RowWrite.takesLock`), and compares the
/// row's version like any other. If the assumption is wrong, as for an orphan that was loaded without the check, the commit thus fails.
///
/// It has no state of its own.
final class DeferredLocks {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let coordinator: TransactionCoordinator
  private let predictor: LockPredictor

  /// A larger transaction saves little, and a leader takes these locks without regard to its limit.
  private static let bufferedRowsMax = 400

  init(lane: Lane, replicaSet: ReplicaSet, coordinator: TransactionCoordinator, predictor: LockPredictor) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.coordinator = coordinator
    self.predictor = predictor
  }

  /// Returns false to decline. The transaction is then unchanged.
  func add(_ rows: NewRows, to transaction: Transaction) -> Bool {
    guard let shard = try? admit(rows, of: transaction) else { return false }
    for key in rows.keys { transaction.buffer.noteDeferredLock(key, in: shard) }
    coordinator.recount(transaction)
    lane.statistics.deferredLocks += UInt64(rows.keys.count)
    return true
  }

  /// Returns the shard of the rows. It has no effect on the transaction if it throws, and otherwise takes the predicted table lock.
  private func admit(_ rows: NewRows, of transaction: Transaction) throws(LockRefusal) -> ShardID {
    if let refusal = LockPath.deferred.refusal(for: LockerState(transaction, coordinator)) { throw refusal }
    guard transaction.isolation == .readCommitted || rows.neighbor != nil else { throw .hasSnapshot }
    guard transaction.buffer.count + rows.keys.count < min(Self.bufferedRowsMax, transaction.lockSpillThreshold) else {
      throw .tooManyLocks
    }
    guard let shard = shard(of: rows, transaction) else { throw .severalShards }
    guard transaction.hasGrant(in: shard) else { throw .noEarlierGrant }
    guard replicaSet.replica(shard)?.isLeader == false else { throw .notLedElsewhere }
    guard hasParents(of: rows, transaction) else { throw .keyMayBeTaken }
    guard rows.keys.allSatisfy({ transaction.buffer[$0] == nil }) else { throw .rowIsLocked }
    if let (key, row) = rows.tableLock, !predictor.use(key, expecting: row, in: shard, for: transaction) {
      throw .lacksTableLock
    }
    return shard
  }

  private func shard(of rows: NewRows, _ transaction: Transaction) -> ShardID? {
    guard let neighbor = rows.neighbor else { return onlyShard(of: rows.keys) }
    return transaction.buffer[neighbor]?.shard
  }

  private func onlyShard(of keys: [[UInt8]]) -> ShardID? {
    var shard: ShardID?
    for key in keys {
      let table = StateKey.table(of: key)
      let place = lane.catalog.firstShard(of: table)
      guard !lane.catalog.isSplit(table), place == shard ?? place else { return nil }
      shard = place
    }
    return shard
  }

  private func hasParents(of rows: NewRows, _ transaction: Transaction) -> Bool {
    for position in rows.parents.indices {
      guard let entry = transaction.buffer[rows.parents[position]], entry.write?.row != nil else { return false }
      #if PLANTED_BUGS
        if PlantedBug.deferredLockForOldParent.isPlanted { continue }
      #endif
      if entry.version != nil, rows.owners.contains(position) { return false }
    }
    return true
  }
}

extension ShardRequest {
  /// The locks that the leader takes before it proposes the command, or nil if there are none.
  @inline(__always) var deferredLocks: LockRequest? {
    switch action {
    case .commit(let writes, _): Self.deferredLocks(among: writes)
    case .write(let write): Self.deferredLocks(among: write.rows)
    default: nil
    }
  }

  private static func deferredLocks(among writes: [RowWrite]) -> LockRequest? {
    guard writes.indices.contains(where: { writes[$0].takesLock }) else { return nil }
    var lock = LockRequest(rows: [], mode: .update, generation: 0, since: nil, returnsRows: false)
    for write in writes where write.takesLock {
      // A repeated command may find the lock granted, and must leave its generation alone.
      lock.rows.append(LockRequest.Row(key: write.key, isHeld: true, mode: write.mode))
      lock.generation = max(lock.generation, write.generation)
    }
    return lock
  }
}
