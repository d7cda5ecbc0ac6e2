import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// Grants another lane's lock request as it arrives, without entering it in the request table.
///
/// The conditions are those of a session's direct lock (`DirectWrites`). All rows are read before the first one is locked. If a lock
/// is then not free, the earlier ones stay granted, as they would while the request waits for it.
///
/// It has no state of its own.
package final class ImmediateLocks {
  private let lane: Lane
  private let reads: DirectReads
  private let participant: TransactionParticipant

  init(lane: Lane, reads: DirectReads, participant: TransactionParticipant) {
    self.lane = lane
    self.reads = reads
    self.participant = participant
  }

  /// Returns nil if the request has to take the general path.
  package func reply(to request: ShardRequest, at replica: Replica) -> Reply? {
    guard case .lock(let lock) = request.action, lock.rows.count <= ShortLockGroup.keysMax, lock.returnsRows,
      lock.queueing != .outsideQueue, !request.obeysFences, !lane.catalog.wasLinked,
      lock.rows[0].key.withBytes({ reads.leader(of: $0, at: nil) }) === replica,
      participant.canLockDirectly(in: replica)
    else { return nil }
    let id = request.transaction
    var states: [RowState] = []
    states.reserveCapacity(lock.rows.count + 1)
    for row in lock.rows {
      let since = row.options.contains(.ignoresSnapshot) ? nil : lock.since
      guard row.options.isSubset(of: .ignoresSnapshot), !row.isHeld || replica.locks?.isHeld(row.key, by: id) == true,
        let state = read(row.key, row.mode ?? lock.mode, since: since, at: replica)
      else { return nil }
      states.append(state)
    }
    for row in lock.rows
    where !participant.acquireDirectly(row, row.mode ?? lock.mode, for: id, generation: lock.generation, in: replica) {
      return nil
    }
    if let table = lock.ahead, let state = lockAhead(table, for: id, generation: lock.generation &+ 1, in: replica) {
      states.append(state)
    }
    lane.budget.spend(rows: states.count)
    lane.statistics.reads += 1
    return Reply(.rows(states, replica.shard), grantedIn: replica.locks?.lockTerm(of: id))
  }

  private func read(_ key: [UInt8], _ mode: LockMode, since: Timestamp?, at replica: Replica) -> RowState? {
    key.withBytes { bytes -> RowState? in
      guard replica.machine.owns(bytes), let found = reads.reader(replica).rowToLock(bytes, mode, since: since) else {
        return nil
      }
      var state = found.state
      state.row = found.bytes.map { Array($0) }
      return state
    }
  }

  /// See `LockRequest.ahead`. A lock that the transaction already has would move to this generation, and be released with it.
  private func lockAhead(_ table: TableID, for id: TransactionID, generation: UInt32, in replica: Replica) -> RowState?
  {
    let key = SchemaEpoch.schemaKey(of: table)
    guard replica.locks?.isHeld(key, by: id) == false, let state = read(key, .share, since: nil, at: replica),
      participant.acquireDirectly(
        LockRequest.Row(key: key, isHeld: false), .share, for: id, generation: generation, in: replica)
    else { return nil }
    return state
  }
}
