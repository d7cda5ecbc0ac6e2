import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSTables

/// Removes the temporary slots of sessions that have ended and the slots of dropped databases, and invalidates the slots whose changes
/// are gone. Clients see these states at once; a sweep only stops the shards from retaining changes for them.
final class SlotSweeper {
  private let session: SessionState
  private var nextRetentionCheck = Instant.zero

  private static let retentionInterval = Nanoseconds.seconds(60)
  /// An unavailable shard delays the node's other maintenance by this much.
  private static let timeout = Nanoseconds.seconds(10)

  init(engine: SQLEngine, host: any SessionHost) {
    session = SessionState(engine: engine, host: host, authority: .system)
  }

  /// After an error, the sweep should be repeated.
  func sweep() throws {
    session.node.startStatementTimer(timeout: Self.timeout)
    defer { session.timer.stop() }
    // A slot is stored before it subscribes, so a subscription that is read first and has no slot is left over from a drop.
    let subscriptions = try session.node.readRetention().subscriptions.filter { $0.isForSlot }
    guard !subscriptions.isEmpty, !session.node.isStandby,
      let store = try SlotStore(session.node, session.advisoryLocks)
    else { return }
    let slots = try store.slots()
    for subscription in subscriptions where !slots.contains(where: { $0.subscription == subscription.name }) {
      try store.unsubscribe(subscription.name)
    }
    let checksRetention = session.node.host.now >= nextRetentionCheck
    if checksRetention { nextRetentionCheck = session.node.host.now + Self.retentionInterval }
    for slot in slots {
      guard let database = try store.database(of: slot) else {
        // Its name is already free, so taking the lock would make the creation of another slot with that name fail.
        try store.remove(slot)
        continue
      }
      let lock = SlotLock(slot.name, in: store)
      // It may have been listed during its creation. Locking it after that would make its consumer fail to connect.
      if slot.isTemporary, try !lock.isTaken(), try store.slot(named: slot.name)?.isTemporary == true,
        try lock.acquire(waits: false)
      {
        defer { lock.release() }
        _ = try Self.removingIfAbandoned(slot.name, in: store)
      } else if checksRetention {
        _ = try LogNumbering(database: database, store: store).checkRetention(of: slot)
      }
    }
  }

  /// Returns a slot unless it is missing or abandoned. The caller has just got its lock, so a temporary slot has lost its session.
  static func removingIfAbandoned(_ name: String, in store: SlotStore) throws -> SlotRecord? {
    guard let slot = try store.slot(named: name) else { return nil }
    guard try slot.isTemporary || store.database(of: slot) == nil else { return slot }
    try store.remove(slot)
    return nil
  }
}
