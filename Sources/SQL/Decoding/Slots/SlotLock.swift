import FSAPI
import FSSQLSession
import FSSQLTypes
import FSTables

/// A session's exclusive use of a slot, across all nodes. It is the ticket of an advisory lock that no client can name, so it survives
/// failovers, and ends with its session or its node's lease (Docs/Decisions/0116).
///
/// `AdvisoryLocks.lockedSlots` has a name once for each acquisition. A temporary slot keeps that of its creation.
struct SlotLock {
  private let name: String
  private let lock: AdvisoryLock
  private let node: NodeClient
  private let advisoryLocks: AdvisoryLocks

  init(_ name: String, in store: SlotStore) {
    self.name = name
    lock = AdvisoryLock(key: store.table.key("advisory/slot/" + name), isExclusive: true)
    node = store.node
    advisoryLocks = store.advisoryLocks
  }

  var isHeld: Bool { advisoryLocks.lockedSlots.contains(name) }

  /// Returns false if another session has the lock and `waits` is not set.
  func acquire(waits: Bool) throws -> Bool {
    if !isHeld {
      let request = AdvisoryRequest(lock, user: node.identity.loginUser, waits: waits, hasRowLock: false)
      do { _ = try node.retrying { try node.perform(.advisory(.acquire(request))) } } catch let error as SQLError
        where !waits && error.state == .lockNotAvailable
      {
        return false
      }
    }
    advisoryLocks.lockedSlots.append(name)
    return true
  }

  func release() {
    guard let position = advisoryLocks.lockedSlots.lastIndex(of: name) else { return }
    advisoryLocks.lockedSlots.remove(at: position)
    // The call fails only if the node has stopped. Its lease then expires.
    if !isHeld { _ = try? node.perform(.advisory(.release([lock]))) }
  }

  /// Returns whether any session has the lock. The ticket of a failed node still counts, but this call starts its removal.
  func isTaken() throws -> Bool {
    guard !node.isStandby, let queue = try node.perform(.getLatest([lock.queueKey])).rows[0] else { return false }
    try node.perform(.advisory(.prune([KeyedRow(key: lock.queueKey, row: queue)])))
    return true
  }
}
