import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSchema
import FSTables

/// One client of `WatchClients`. It keeps a copy of a range of rows, and checks that:
/// - every change is one of its keys, lies between the checkpoints around it, and follows from the previous state of its row;
/// - a watch ends with the last checkpoint that it has sent.
final class WatchClient: WatchOutput {
  /// The events that the hubs have encoded. The bytes of an event are its position here.
  final class EventLog {
    var events: [FeedEvent] = []
    /// The changes that any client has applied. Some are repeated.
    var changes: [Change] = []
  }

  struct Change: Hashable {
    /// The state key.
    let key: [UInt8]
    let timestamp: Timestamp
  }

  let range: KeyRange
  private(set) var checkpoint: Timestamp?
  /// Whether the copy has begun with a snapshot. Otherwise it has only the rows that have changed since.
  private(set) var hasAllRows = false
  /// As of `checkpoint`, by encoded key. A nil row has been deleted. Iterated only where the order does not matter.
  private var rows: [[UInt8]: (row: [UInt8]?, version: Timestamp)] = [:]
  /// The events since `checkpoint`.
  private var pending: [FeedEvent] = []
  /// The timestamps that its checkpoints have covered since each start, and the changes that it has got. Never iterated.
  private var covered: [(after: Timestamp, through: Timestamp)] = []
  private var received: Set<Change> = []
  private var readsAgainAt = Instant.zero
  private var reconnect: () -> Void = {}
  private let log: EventLog
  private unowned let world: Simulation
  private var random: SeededRandom

  init(of range: KeyRange, _ log: EventLog, _ world: Simulation, random: SeededRandom) {
    self.range = range
    self.log = log
    self.world = world
    self.random = random
  }

  /// Precedes each watch. `reconnect` is called if the hub ends it.
  func begin(withSnapshot: Bool, reconnect: @escaping () -> Void) {
    self.reconnect = reconnect
    pending = []
    guard checkpoint == nil else { return }
    rows = [:]
    hasAllRows = withSnapshot
  }

  func hasMissed(_ change: Change) -> Bool {
    range.contains(change.key) && !received.contains(change)
      && covered.contains { $0.after < change.timestamp && change.timestamp <= $0.through }
  }

  /// Returns the copy's rows as JSON.
  func lines(of table: Table) -> Set<[UInt8]> {
    Set(
      rows.compactMap { key, value -> [UInt8]? in
        guard let row = value.row else { return nil }
        var line: [UInt8] = []
        withBytes(key, row) { table.appendJSON(key: $0, row: $1, columns: nil, to: &line) }
        return line
      })
  }

  // MARK: - WatchOutput

  var takesMessages: Bool { false }
  func begin() {}
  func keepAlive() {}
  func isReady() -> Bool { world.isHealing || world.now >= readsAgainAt }

  func encode(_ event: FeedEvent) -> [UInt8] {
    log.events.append(event)
    return Array(String(log.events.count - 1).utf8)
  }

  func write(_ bytes: [UInt8]) -> Bool {
    guard let position = Int(String(decoding: bytes, as: UTF8.self)) else { preconditionFailure("`encode` made them") }
    if case .checkpoint(let mark) = log.events[position] {
      reach(mark.timestamp)
    } else {
      pending.append(log.events[position])
    }
    // The longest pauses get the watcher evicted.
    if random.chance(1, outOf: 20) {
      readsAgainAt = world.now + .milliseconds(random.below(random.chance(1, outOf: 8) ? 4000 : 500))
    }
    return isReady()
  }

  func end(_ problem: Problem?, checkpoint last: Timestamp?) {
    if problem == nil || last != checkpoint {
      world.fail("a watch ends with a problem and its last checkpoint", "\(last ?? .zero) after \(checkpoint ?? .zero)")
    }
    if problem?.code == .cursorTooOld { checkpoint = nil }
    reconnect()
  }

  // MARK: - The copy

  private func reach(_ timestamp: Timestamp) {
    if checkpoint == nil { covered.append((timestamp, timestamp)) }
    if timestamp < checkpoint ?? .zero { world.fail("checkpoints never go back", "\(timestamp)") }
    for event in exchange(&pending, with: []) { apply(event, through: timestamp) }
    checkpoint = timestamp
    covered[covered.count - 1].through = timestamp
  }

  private func apply(_ event: FeedEvent, through end: Timestamp) {
    switch event {
    case .row(let row, _, _): apply(row, through: end)
    case .change(let change, _, _):
      let identity = Change(key: StateKey.rowPrefix(change.table) + change.key, timestamp: change.timestamp)
      apply(change, through: end)
      received.insert(identity)
      log.changes.append(identity)
      world.counters.count(.watchedChange)
    case .created, .dropped, .sql, .checkpoint: world.fail("the watched table has only changes of rows", "\(event)")
    }
  }

  private func apply(_ change: RowChange, through end: Timestamp) {
    guard range.contains(StateKey.rowPrefix(change.table) + change.key) else {
      return world.fail("a watcher gets only its keys", "the change at \(change.timestamp)")
    }
    guard checkpoint ?? .zero < change.timestamp, change.timestamp <= end else {
      return world.fail("a change lies between its checkpoints", "\(change.timestamp) before \(end)")
    }
    let old = rows[change.key]
    if old != nil || hasAllRows, old?.row != change.before || old?.version ?? .zero >= change.timestamp {
      world.fail("a watcher misses nothing", "the change at \(change.timestamp) does not follow from its row")
    }
    rows[change.key] = (change.after, change.timestamp)
  }
}
