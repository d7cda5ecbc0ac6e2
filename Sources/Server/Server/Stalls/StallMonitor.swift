import FSCProfiler
import FSEncoding
import FSPrimitives
import FSRing
import Glibc
import Logging

/// Watches one event loop for stalls, and reports them in the log, the metrics and the diagnostics
/// (Docs/Decisions/0070).
///
/// Only the loop's thread may call it. It reads the clock once for each activity, and has no thread of its own.
final class StallMonitor {
  /// The thread is interrupted after this much CPU time. Its stack is recorded if its activity began at least half as
  /// long ago.
  private static let samplePeriod = Nanoseconds.milliseconds(40)
  private static let framesMax = 12

  private let ring: Ring
  private let log: Logger
  private var detector = StallDetector()
  private var history = StallHistory()

  init(ring: Ring, log: Logger) {
    self.ring = ring
    self.log = log
  }

  /// Starts to sample the calling thread's stack. If a system call filter forbids that, stalls are reported without a
  /// stack.
  func start() { _ = fs_stack_watch_start(Self.samplePeriod.rawValue) }

  func stop() { fs_stack_watch_stop() }

  /// Begins a turn after a wait that should have ended by `due`.
  func beginTurn(at now: Instant, due: Instant) {
    if let stall = detector.beginTurn(at: now, due: due, polled: ring.polled, cpuTime: threadCPUTime) { report(stall) }
  }

  /// Begins an activity, and returns the current time.
  @discardableResult func enter(_ activity: LoopActivity) -> Instant {
    let now = bootTime()
    detector.enter(activity, at: now)
    fs_stack_watch_mark(now.nanoseconds)
    return now
  }

  func endTurn() {
    fs_stack_watch_mark(0)
    if let stall = detector.endTurn(at: bootTime(), cpuTime: threadCPUTime) { report(stall) }
  }

  // MARK: - Reports

  @inline(never) private func report(_ stall: Stall) {
    guard let unlogged = history.record(stall) else { return }
    let stack = stall.cpuTime >= StallHistory.longTime ? sampledStack(since: stall.began) : []
    guard !stack.isEmpty else { return Self.write(stall, unlogged: unlogged, to: log) }
    // Finding the names reads the program's file, which would be another stall.
    do throws(SystemError) {
      try DetachedThread.start(name: "stall-report", niceness: 10) { [log] in
        let names = Symbolizer.names(of: Set(stack))
        Self.write(
          stall, unlogged: unlogged, stack: stack.prefix { names[$0] != nil }.compactMap { names[$0] }, to: log)
      }
    } catch { Self.write(stall, unlogged: unlogged, to: log) }
  }

  /// Returns code addresses, innermost first, or none if no sample was taken since then.
  private func sampledStack(since began: Instant) -> [UInt] {
    [UInt](unsafeUninitializedCapacity: Self.framesMax) { frames, count in
      count = fs_stack_watch_take(began.nanoseconds, frames.baseAddress, Self.framesMax)
    }
  }

  private static func write(_ stall: Stall, unlogged: Int, stack: [String] = [], to log: Logger) {
    var fields: Logger.Metadata = [
      "activity": "\(stall.activity.name)", "activity_ms": "\(stall.activityTime.wholeMilliseconds)",
      "cause": "\(stall.cause.rawValue)", "cpu_ms": "\(stall.cpuTime.wholeMilliseconds)",
      "duration_ms": "\(stall.duration.wholeMilliseconds)",
    ]
    if !stack.isEmpty { fields["stack"] = "\(stack.joined(separator: " < "))" }
    if stall.cause == .offCPU { fields["hint"] = "the thread was not running; look for other load on this machine" }
    if unlogged > 0 { fields["suppressed_lines"] = "\(unlogged)" }
    log.log(
      level: StallHistory.isWarning(stall) ? .warning : .info, "the event loop stalled", metadata: fields)
  }

  /// Returns the member `stalls` of `GET /v1/diagnostics`, as JSON objects.
  func recentStalls(at now: Instant, lane: LaneID) -> [[UInt8]] {
    history.recent(at: now).map { stall in
      var json = JSONObjectWriter()
      json.add("lane", UInt64(lane.index))
      json.add("activity", stall.activity.name)
      json.add("cause", stall.cause.rawValue)
      json.add("duration_ms", UInt64(stall.duration.wholeMilliseconds))
      json.add("cpu_ms", UInt64(stall.cpuTime.wholeMilliseconds))
      return json.finish()
    }
  }

  func addMetrics(to page: inout Exposition, lane: LaneID) {
    detector.turnTimes.addMetrics(to: &page, lane: lane)
    page.counter(
      "loop_stalls_total", "Times that the event loop was held for over 10 ms.",
      by: history.totals.map { ("activity=\"\($0.activity.name)\",cause=\"\($0.cause.rawValue)\"", $0.count) })
    page.seconds("loop_stall_seconds_total", "Duration of those stalls.", nanoseconds: history.totalTime.rawValue)
    page.counter("loop_long_turns_total", "Stalls that used over 50 ms of CPU time.", history.longTurnCount)
    page.seconds(
      "loop_stall_cpu_max_seconds", "The most CPU time that one stall has used.", kind: "gauge",
      nanoseconds: history.cpuTimeMax.rawValue, across: .max)
  }
}

/// Returns the CPU time that the calling thread has used.
func threadCPUTime() -> Nanoseconds {
  var time = timespec()
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
  return Nanoseconds(UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec))
}
