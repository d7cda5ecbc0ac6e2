import DequeModule
import FSEncoding
import FSPrimitives

/// The node's rates and latencies over the last 15 minutes, in intervals of 5 s. It is the baseline for `fscluster doctor`.
///
/// Invariant: there are at most `intervalsMax` intervals, oldest first.
struct ActivityHistory {
  /// Counters and histograms since the process started.
  struct Totals {
    var requests: UInt64 = 0
    var commits: UInt64 = 0
    var aborts: UInt64 = 0
    var cpuNanoseconds: UInt64 = 0
    var reads = Histogram()
    var writes = Histogram()
    var logWrites = Histogram()

    mutating func add(_ lane: Totals) {
      (requests, commits, aborts) = (requests + lane.requests, commits + lane.commits, aborts + lane.aborts)
      reads.add(lane.reads)
      writes.add(lane.writes)
      logWrites.add(lane.logWrites)
    }
  }

  static let interval = Nanoseconds.seconds(5)
  static let intervalsMax = 180

  /// Each is rendered once, when it ends.
  private(set) var intervals: Deque<[UInt8]> = []
  private var start: (time: Instant, totals: Totals)?
  private var lockWaitersMin = Int.max

  /// Call about once a second, with the number of requests that are waiting for a lock.
  mutating func observe(lockWaiters: Int, at now: Instant, totals: () -> Totals) {
    guard let (began, before) = start else { return start = (now, totals()) }
    lockWaitersMin = min(lockWaitersMin, lockWaiters)
    guard now - began >= Self.interval else { return }
    let after = totals()
    var json = JSONObjectWriter()
    json.add("duration_ms", (now - began).rawValue / 1_000_000)
    json.add("requests", after.requests - before.requests)
    json.add("commits", after.commits - before.commits)
    json.add("aborts", after.aborts - before.aborts)
    json.add("cpu_ms", (max(after.cpuNanoseconds, before.cpuNanoseconds) - before.cpuNanoseconds) / 1_000_000)
    json.add("lock_waiters_min", UInt64(lockWaitersMin))
    json.add("reads", json: Self.latency(after.reads, since: before.reads))
    json.add("writes", json: Self.latency(after.writes, since: before.writes))
    json.add("log_writes", json: Self.latency(after.logWrites, since: before.logWrites))
    if intervals.count == Self.intervalsMax { intervals.removeFirst() }
    intervals.append(json.finish())
    (start, lockWaitersMin) = ((now, after), .max)
  }

  /// A quantile is the upper bound of its bucket, or 0 without events.
  private static func latency(_ after: Histogram, since before: Histogram) -> [UInt8] {
    let durations = after.since(before)
    var json = JSONObjectWriter()
    json.add("count", durations.count)
    json.add("median_us", durations.microseconds(percentile: 50))
    json.add("p99_us", durations.microseconds(percentile: 99))
    return json.finish()
  }
}
