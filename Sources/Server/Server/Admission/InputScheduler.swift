import FSPrimitives

/// Why a request was rejected before it reached the node. The raw value is the label of the metric
/// `requests_shed_total`.
package enum ShedReason: String, CaseIterable {
  case deadline
  case standingQueue = "standing-queue"
}

/// Decides in which order the input of clients is processed, and which requests are shed (Docs/Decisions/0070).
///
///     scheduler.add(slot: slot, byteCount: count, at: now)   // a receive has completed
///     if let input = scheduler.begin(at: now) {              // while the turn has time
///       … scheduler.admit(cost, timeout: timeout) …          // for each request in the input
///       scheduler.end(input, requests: count)
///     }
///
/// A connection is not read while its input waits, so the queue needs no memory of its own, and flow control slows the
/// client down. That is the main defense, because rejecting a small request costs about as much as serving it. Only the
/// time in this queue counts as delay, so a slow disk or a lost quorum causes no shedding.
///
/// A request is shed if its delay and its cost leave it no chance to meet its deadline. It is also shed if there is a
/// *standing queue*, in the sense of CoDel (Nichols and Jacobson, 2012), and its connection has exceeded its share.
///
/// **Invariants.** Essential requests are never shed. The first request of an input is shed only for its deadline.
/// Shedding for a standing queue takes a bounded share of the time, so that clients which retry at once cannot destroy
/// the throughput.
package final class InputScheduler {
  package enum Verdict: Equatable {
    /// The request has this much time left.
    case admitted(Nanoseconds)
    case shed(ShedReason)
  }

  /// A little more than two turns. A shorter delay is ignored, and a request with less time left cannot be answered in time.
  static let delayMin = Nanoseconds.milliseconds(5)
  /// A queue is standing once its backlog has exceeded `backlogMax` for `interval`. The backlog equals 8 192 gets.
  static let backlogMax = Nanoseconds(8192 * RequestCost.base.rawValue)
  static let interval = Nanoseconds.milliseconds(500)
  /// Input that has waited less than this is not affected by a standing queue.
  static let targetDelay = Nanoseconds.milliseconds(100)
  /// Shedding for a standing queue gets one part of the time for this many parts of admitted work.
  private static let shedShareDivisor: UInt64 = 32
  private static let shedCreditMax = Nanoseconds.milliseconds(1)

  private var queue: InputQueue
  /// Since when the backlog has exceeded `backlogMax`.
  private var backloggedSince = Instant.never
  private var shedCredit = Nanoseconds.zero

  // The input that is being processed. Between inputs, `delay` is zero.
  private var delay = Nanoseconds.zero
  /// The cost that the input may have, or nil if there is no standing queue.
  private var share: Nanoseconds?
  private var admittedCost = Nanoseconds.zero
  private var longestTimeout = Nanoseconds.zero

  /// The time that each input has waited.
  private(set) var delays = Histogram()
  private var shedForDeadline: UInt64 = 0
  private var shedForStandingQueue: UInt64 = 0

  /// `defaultTimeout` is the timeout of a request that gives none.
  init(defaultTimeout: Nanoseconds) { queue = InputQueue(defaultTimeout: defaultTimeout) }

  /// The number of connections whose input waits.
  var queuedCount: Int { queue.count }

  func shedCount(_ reason: ShedReason) -> UInt64 { reason == .deadline ? shedForDeadline : shedForStandingQueue }

  /// Starts accounting for a new connection.
  func open(slot: Int) { queue.open(slot: slot) }

  /// Queues the input of a connection that has none queued.
  func add(slot: Int, byteCount: Int, at now: Instant) {
    queue.append(InputQueue.Input(slot: slot, byteCount: byteCount, arrivedAt: now))
  }

  /// Returns the input to process next, or nil if there is none.
  func begin(at now: Instant) -> InputQueue.Input? {
    guard let input = queue.popFirst(at: now) else { return nil }
    backloggedSince = queue.backlog > Self.backlogMax ? min(backloggedSince, now) : .never
    (delay, admittedCost, longestTimeout) = (now - input.arrivedAt, .zero, .zero)
    delays.record(delay)
    if delay > Self.targetDelay, now - backloggedSince >= Self.interval {
      share = Nanoseconds(Self.backlogMax.rawValue / UInt64(queue.count + 1))
    }
    return input
  }

  /// Decides about a request. `furtherDelay` is the time that it will spend in another queue of the event loop.
  ///
  /// A request that is resumed outside `begin` and `end`, such as one that has waited for the access policy, has no
  /// delay.
  @inline(__always)
  package func admit(
    _ cost: RequestCost, timeout: Nanoseconds, isEssential: Bool = false, furtherDelay: Nanoseconds = .zero
  )
    -> Verdict
  {
    longestTimeout = max(longestTimeout, timeout)
    guard isEssential || delay + furtherDelay < Self.delayMin else {
      return admitDelayed(cost, timeout: timeout, furtherDelay: furtherDelay)
    }
    admittedCost = admittedCost + cost.serving
    return .admitted(timeout)
  }

  @inline(never)
  private func admitDelayed(_ cost: RequestCost, timeout: Nanoseconds, furtherDelay: Nanoseconds) -> Verdict {
    guard delay + furtherDelay + cost.serving + Self.delayMin <= timeout else {
      shedForDeadline += 1
      return .shed(.deadline)
    }
    if let share, admittedCost > .zero, admittedCost + cost.serving > share, shedCredit >= cost.rejecting {
      shedCredit.rawValue -= cost.rejecting.rawValue
      shedForStandingQueue += 1
      return .shed(.standingQueue)
    }
    admittedCost = admittedCost + cost.serving
    return .admitted(Nanoseconds(timeout.rawValue - delay.rawValue))
  }

  /// Charges the connection for its input. `requests` includes those that were rejected, or never reached `admit`.
  func end(_ input: InputQueue.Input, requests: UInt64) {
    let work = max(admittedCost, Nanoseconds(max(1, requests) * RequestCost.base.rawValue))
    let cost = work + RequestCost.time(ofBytes: input.byteCount)
    queue.charge(slot: input.slot, cost: cost, timeout: longestTimeout)
    shedCredit = min(Self.shedCreditMax, shedCredit + Nanoseconds(admittedCost.rawValue / Self.shedShareDivisor))
    (delay, share) = (.zero, nil)
  }

  func addMetrics(to page: inout Exposition, sessionDelays: Histogram) {
    page.gauge("input_queued_connections", "Connections whose input waits for the event loop.", UInt64(queuedCount))
    page.histogram(
      "input_wait_seconds", "Time that the input of clients waited for the event loop.", by: "source",
      [("connection", delays), ("sql-session", sessionDelays)])
    page.counter(
      "requests_shed_total", "Requests rejected because the event loop was overloaded.", by: "reason",
      ShedReason.allCases.map { ($0.rawValue, shedCount($0)) })
  }
}
