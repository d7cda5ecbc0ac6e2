import FSSQLCatalog
import Synchronization

/// Adds one client's session and its times to the counters of its database. All times are in microseconds.
///
/// The counters are shared between lanes, so the times are added only about once a second, and when the session ends.
struct SessionTimes {
  private let usage: UsageCounters
  private var flushedUntil: Int64
  /// The end of the last statement, and whether it has left a transaction block open.
  private var idleSince: Int64
  private var isInBlock = false
  private var active: Int64 = 0
  private var idleInTransaction: Int64 = 0

  private static var flushInterval: Int64 { 1_000_000 }

  init(countingIn usage: UsageCounters, from start: Int64) {
    self.usage = usage
    flushedUntil = start
    idleSince = start
    usage.sessions.wrappingAdd(1, ordering: .relaxed)
  }

  @inline(__always) mutating func addStatement(from start: Int64, to end: Int64, endsInBlock: Bool) {
    if isInBlock { idleInTransaction &+= max(0, start &- idleSince) }
    active &+= end &- start
    idleSince = end
    isInBlock = endsInBlock
    if end &- flushedUntil >= Self.flushInterval { flush() }
  }

  /// Counts the time up to the end of the last statement.
  mutating func flush() {
    usage.sessionTime.wrappingAdd(Int(max(0, idleSince - flushedUntil)), ordering: .relaxed)
    usage.activeTime.wrappingAdd(Int(active), ordering: .relaxed)
    usage.idleInTransactionTime.wrappingAdd(Int(idleInTransaction), ordering: .relaxed)
    flushedUntil = idleSince
    active = 0
    idleInTransaction = 0
  }
}
