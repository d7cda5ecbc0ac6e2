import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// The LSNs of one database.
///
/// Transactions take consecutive ranges in the order of their commit timestamps. One with `n` changes in the `SlotFeed` that follows
/// the position `p` has:
///
///     p + 1      p + 2 … p + 2n + 1      p + 2n + 2      p + 2n + 3
///     begin      rows                    commit          end, which is the next position
///
/// A change has two LSNs because an update may be decoded as a deletion and an insertion. Each `ChangeRecord` counts as a change. Any position thus determines all later
/// LSNs, and readers need not agree on anything else. They store the highest position as the *head* before they announce it.
struct LogNumbering {
  let database: DatabaseDescriptor
  let store: SlotStore

  private var group: String { database.colocationGroup }

  private static let lsnsPerMicrosecond: UInt64 = 8

  static func lsnCount(transactions: Int, changes: Int) -> UInt64 { UInt64(3 * transactions + 2 * changes) }

  /// Moves the head to a position unless it is further already, and returns it. Throws `SlotLoss` if the slot's epoch has ended.
  @discardableResult func raiseHead(to position: LogPosition, for slot: SlotRecord) throws -> LogPosition {
    try store.updateHead(of: group) { head in
      guard head.epoch == slot.epoch else { throw SlotLoss() }
      let known = head.position
      guard position.timestamp > known.timestamp || position.lsn <= known.lsn,
        position.timestamp < known.timestamp || position.lsn >= known.lsn
      else {
        throw SQLError(.dataCorrupted, "replication slot \"\(slot.name)\" disagrees with the LSNs of its database")
      }
      if position.timestamp > known.timestamp { head.position = position }
    }.position
  }

  /// Returns the position at a timestamp, or by default at the present. Its LSN is durable. Throws `SlotLoss`.
  func count(from start: LogPosition, through end: Timestamp? = nil, for slot: SlotRecord) throws -> LogPosition {
    let end = try end ?? store.node.takeTimestamp()
    var feed = SlotFeed(slot, of: database, after: start.timestamp, store.node)
    var position = start
    var commits: Set<Timestamp> = []
    var changes = 0
    while position.timestamp < end {
      let checkpoint = try feed.readPage { change, _, _ in
        guard change.timestamp <= end else { return }
        commits.insert(change.timestamp)
        changes += try change.countedChanges()
      }
      guard let checkpoint else { continue }
      let count = Self.lsnCount(transactions: commits.count, changes: changes)
      position = LogPosition(min(checkpoint, end), position.lsn + count)
      if count > 0 { try raiseHead(to: position, for: slot) }
      commits = []
      changes = 0
    }
    return position
  }

  /// Returns the epoch and the position at the present. Returns nil if no slot retains the changes since the head.
  func catchUp() throws -> LogHead? {
    while true {
      // In this order, each slot had its subscription before they were listed, and restarts no later than the head.
      let slots = try store.slots().filter { $0.group == group }
      let subscriptions = try slots.isEmpty ? [] : store.subscriptions()
      let head = try store.head(of: group)
      let valid = slots.filter { $0.epoch == head.epoch && subscriptions.contains($0.subscription) }
      guard let oldest = valid.min(by: { $0.restart.timestamp < $1.restart.timestamp }) else { return nil }
      do {
        return LogHead(epoch: head.epoch, position: try count(from: head.position, for: oldest))
      } catch is SlotLoss {
        // Otherwise the slot may only have overtaken this reader.
        if try store.head(of: group) == head { try store.unsubscribe(oldest.subscription) }
      }
    }
  }

  /// Gives a new slot the present position, and stores it. Its shards must be capturing.
  func join(_ slot: inout SlotRecord) throws {
    // Two first slots must not start an epoch each. No slot has this name, because it contains a period.
    let lock = SlotLock(group, in: store)
    _ = try lock.acquire(waits: true)
    defer { lock.release() }
    let head = try catchUp() ?? startEpoch()
    slot.epoch = head.epoch
    try start(&slot, at: head.position)
  }

  /// Stores a new slot with this consistent point.
  func start(_ slot: inout SlotRecord, at position: LogPosition) throws {
    slot.restart = position
    slot.confirmed = position.lsn
    try raiseHead(to: position, for: slot)
    try store.update(slot)
  }

  /// A promotion or a restore may have lost the latest heads. The clock keeps the new LSNs above those too, so that a consumer that
  /// has kept its old position skips nothing in a new slot.
  private func startEpoch() throws -> LogHead {
    let now = try store.node.takeTimestamp()
    let floor = LogSequenceNumber(position: UInt64(clamping: store.node.clockTime) &* Self.lsnsPerMicrosecond)
    return try store.updateHead(of: group) { head in
      head.epoch += 1
      head.position = LogPosition(now, max(floor, head.position.lsn + 1))
    }
  }

  /// Returns whether the shards still have a slot's changes, and invalidates it if they do not.
  func checkRetention(of slot: SlotRecord) throws -> Bool {
    guard slot.epoch != nil else { return true }
    guard try store.subscriptions().contains(slot.subscription) else { return false }
    do {
      guard try store.head(of: group).epoch == slot.epoch else { throw SlotLoss() }
      var feed = SlotFeed(slot, of: database, after: slot.restart.timestamp, store.node)
      _ = try feed.readPage { _, _, _ in }
      return true
    } catch is SlotLoss {
      // Its consumer may have released those changes meanwhile.
      guard try store.slot(named: slot.name)?.restart == slot.restart else { return true }
      try store.unsubscribe(slot.subscription)
      return false
    }
  }
}
