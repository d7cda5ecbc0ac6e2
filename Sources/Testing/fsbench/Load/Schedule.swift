import FSPrimitives

/// The shape, size and rate of a load.
struct LoadPlan {
  enum Amount: Equatable {
    case requests(Int)
    case seconds(Double)
  }

  var shape: Shape
  var amount: Amount
  /// The arrival rate of an open-loop load. If nil, a stream sends its next request as soon as it gets a response.
  var perSecond: Double?
  /// The batching window of an open-loop load. Requests that arrive within it are sent together on one connection,
  /// which saves most system calls. Latency is still measured from each request's own arrival.
  var batchWindow = Nanoseconds.zero
  /// If set, an open-loop load drops a request that could not be sent within this time of its arrival.
  var sendTimeout: Nanoseconds?
  /// The time limits for the whole load and for a period without responses.
  var secondsMax = 120.0
  var silenceSecondsMax = 15.0
}

/// Decides when the next request is sent. The type is pure: time is an input.
///
/// Without a rate, a request is sent whenever a stream is free, until the count or the time limit is reached. Its
/// latency is measured from when it is sent. With a rate, request i is due i / rate seconds after the start, regardless
/// of earlier responses. A request that finds no free stream is sent later, but its latency is measured from when it
/// was due. A server that stalls for a second is thus charged for all requests of that second, which avoids coordinated
/// omission.
struct Schedule {
  private let start: Instant
  private let end: Instant
  private let count: Int
  /// Nanoseconds between two arrivals.
  private let interval: Double?
  private let sendTimeout: Nanoseconds?
  /// Includes the requests that were dropped.
  private(set) var begun = 0

  init(_ plan: LoadPlan, start: Instant) {
    self.start = start
    sendTimeout = plan.sendTimeout
    interval = plan.perSecond.map { 1e9 / $0 }
    switch (plan.amount, plan.perSecond) {
    case (.requests(let count), _): (self.count, end) = (count, .never)
    case (.seconds(let seconds), let rate?): (count, end) = (max(1, Int(seconds * rate)), .never)
    case (.seconds(let seconds), nil): (count, end) = (.max, start + Nanoseconds(seconds: seconds))
    }
  }

  /// The arrival time of the next request, or nil if the load has no rate.
  var nextArrival: Instant? { interval.map { start + Nanoseconds(UInt64(Double(begun) * $0)) } }

  /// Returns whether all requests have been sent.
  func isOver(at now: Instant) -> Bool { begun >= count || now >= end }

  /// Starts the next request if one is due, and returns the time from which its latency is measured.
  mutating func begin(at now: Instant) -> Instant? {
    if let sendTimeout, let interval {
      begun = max(begun, Int((Double((now - (start + sendTimeout)).rawValue) / interval).rounded(.up)))
    }
    let arrival = nextArrival ?? now
    guard arrival <= now, !isOver(at: now) else { return nil }
    begun += 1
    return arrival
  }
}

extension Nanoseconds {
  init(seconds: Double) { self.init(UInt64(seconds * 1e9)) }
}
