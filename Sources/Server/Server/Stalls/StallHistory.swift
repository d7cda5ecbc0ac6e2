import DequeModule
import FSPrimitives

/// Counts a thread's stalls, keeps the recent long ones, and decides which are logged.
struct StallHistory {
  /// The stalls of one activity with one cause.
  struct Total: Equatable {
    let activity: LoopActivity
    let cause: Stall.Cause
    var count: UInt64 = 0
  }

  /// A stall of this length uses up a third of the shortest election timeout.
  static let longTime = Nanoseconds.milliseconds(100)
  /// A busy machine delays every thread for shorter times, so only this is a warning if the thread was not running.
  static let longWaitTime = Nanoseconds.seconds(1)
  /// How long a long stall is kept, and how often a stall is logged.
  static let period = Nanoseconds.seconds(60)
  static let recentMax = 100
  /// No work of a client may keep the thread busy for longer than this.
  static let turnCPUTimeMax = Nanoseconds.milliseconds(50)

  private(set) var totals: [Total] = []
  private(set) var totalTime = Nanoseconds.zero
  /// The most CPU time of any stall, and the number of stalls that have exceeded `turnCPUTimeMax`.
  private(set) var cpuTimeMax = Nanoseconds.zero
  private(set) var longTurnCount: UInt64 = 0
  private var longStalls = Deque<Stall>()
  private var lastLogged: Stall?
  private var unloggedCount = 0

  /// Returns whether the log line of a stall is a warning.
  static func isWarning(_ stall: Stall) -> Bool { stall.duration >= (stall.cause == .cpu ? longTime : longWaitTime) }

  /// Records a stall. If it is to be logged, returns the number of stalls that were not logged before it.
  ///
  /// One stall is logged per `period`, and any that is twice as long as the last logged one.
  mutating func record(_ stall: Stall) -> Int? {
    if let index = totals.firstIndex(where: { $0.activity == stall.activity && $0.cause == stall.cause }) {
      totals[index].count += 1
    } else {
      totals.append(Total(activity: stall.activity, cause: stall.cause, count: 1))
    }
    totalTime = totalTime + stall.duration
    cpuTimeMax = max(cpuTimeMax, stall.cpuTime)
    if stall.cpuTime > Self.turnCPUTimeMax { longTurnCount += 1 }
    if stall.duration >= Self.longTime {
      if longStalls.count == Self.recentMax { longStalls.removeFirst() }
      longStalls.append(stall)
    }
    if let last = lastLogged, stall.began < last.began + Self.period, stall.duration < last.duration + last.duration {
      unloggedCount += 1
      return nil
    }
    lastLogged = stall
    return exchange(&unloggedCount, with: 0)
  }

  /// Returns the long stalls that ended within the last `period`, oldest first.
  func recent(at now: Instant) -> [Stall] { longStalls.filter { now - ($0.began + $0.duration) < Self.period } }
}
