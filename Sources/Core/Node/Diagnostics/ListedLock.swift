import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// A lock that is held or awaited, for `pg_locks`. As in PostgreSQL, a row lock is listed only while it is awaited.
package struct ListedLock {
  package enum Owner {
    case transaction(TransactionID)
    /// A session of this lane, for its advisory locks.
    case session(SessionID)
    /// A request outside a transaction.
    case request
  }

  package let owner: Owner
  /// A state key.
  package let key: [UInt8]
  /// Nil for a wait for an intent or a stored lock.
  package let mode: LockMode?
  /// Nil if the lock is held.
  package let wait: (time: Nanoseconds, blockers: [TransactionID])?

  /// Returns the waits in a lane, followed by the locks that are held if `includesHeld` is set. That takes time in proportion to
  /// all locks in the lane's memory.
  static func all(in source: Transactions, includesHeld: Bool, _ lane: Lane) -> [ListedLock] {
    let waits = source.participant.waits.map {
      ListedLock(
        owner: $0.transaction.map(Owner.transaction) ?? .request, key: $0.key, mode: $0.mode,
        wait: (lane.now - $0.since, $0.holders))
    }
    let granted = includesHeld ? source.advisoryLocks.tickets.filter(\.isGranted) : []
    let tickets = (source.advisoryLocks.waitingTickets + granted).map {
      ListedLock(
        owner: .session($0.session), key: $0.request.lock.key, mode: $0.request.lock.mode,
        wait: $0.isGranted ? nil : (lane.now - $0.since, $0.blockers))
    }
    guard includesHeld else { return waits + tickets }
    var last: (table: TableID, isMetadata: Bool)?
    let held = source.participant.grants { key in
      let table = StateKey.table(of: key)
      if last?.table != table { last = (table, KeyValueTable.isMetadata(lane.catalog.table(table)?.name ?? "")) }
      return SchemaEpoch.isSchemaKey(key) || last?.isMetadata == true
    }.map { ListedLock(owner: .transaction($0.transaction), key: $0.key, mode: $0.mode, wait: nil) }
    return waits + tickets.filter { $0.wait != nil } + held + tickets.filter { $0.wait == nil }
  }
}
