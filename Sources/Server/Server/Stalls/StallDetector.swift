import FSPrimitives

/// A period in which the event loop could not react to anything.
struct Stall: Equatable {
  enum Cause: String {
    /// The thread was running for at least half of the time.
    case cpu
    /// The thread was mostly blocked in the kernel, or was waiting for a processor.
    case offCPU = "off-cpu"
  }

  var began: Instant
  var duration: Nanoseconds
  /// The activity that took the most time, and that time.
  var activity: LoopActivity
  var activityTime: Nanoseconds
  /// May be too high by up to `StallDetector.cpuSampleInterval`.
  var cpuTime: Nanoseconds

  var cause: Cause { cpuTime.rawValue >= duration.rawValue / 2 ? .cpu : .offCPU }
}

/// Finds the turns that take longer than `threshold`, and the waits that end that much too late. It also measures the CPU time of
/// every turn. Time is an input.
///
///     beginTurn ─► enter ─► enter ─► … ─► endTurn ─► (wait) ─► beginTurn
///
/// A turn that lasts for `cpuSampleInterval` always ends with a sample of the thread's CPU time. It is charged with the CPU time
/// since the previous sample, less the earlier turns and the polling since then, and at most with its elapsed time. A turn that
/// ends without a sample is short, and is charged with its elapsed time.
struct StallDetector {
  static let threshold = Nanoseconds.milliseconds(10)
  /// Reading the thread's CPU time is a system call, so it is done at most this often.
  static let cpuSampleInterval = Nanoseconds.milliseconds(1)

  /// The time of each activity, by its index. An entry is valid only in the turn that it names, so none has to be
  /// cleared.
  private var totals = ContiguousArray<(turn: UInt64, time: Nanoseconds)>(
    repeating: (0, .zero), count: LoopActivity.indexCount)
  private var turn: UInt64 = 0
  private var turnBegan = Instant.zero
  private var activity = LoopActivity.phase(.wait)
  private var activityBegan = Instant.zero
  private var longest = (activity: LoopActivity.phase(.wait), time: Nanoseconds.zero)
  private var cpuSample = (takenAt: Instant.zero, time: Nanoseconds.zero)
  /// The time since `cpuSample` that earlier turns and polling have used.
  private var usedSinceSample = Nanoseconds.zero
  private var polled = Nanoseconds.zero
  private(set) var turnTimes = TurnTimes()

  /// Begins a turn after a wait that should have ended by `due`. `polled` is the total time for which the thread has polled, and
  /// `cpuTime` returns its total CPU time.
  mutating func beginTurn(at now: Instant, due: Instant, polled: Nanoseconds = .zero, cpuTime: () -> Nanoseconds)
    -> Stall?
  {
    usedSinceSample = usedSinceSample + Nanoseconds(polled.rawValue - self.polled.rawValue)
    self.polled = polled
    let expected = max(due, activityBegan)
    longest = (.phase(.wait), now - expected)
    let stall = sample(at: now, cpuTime).flatMap { self.stall(since: expected, at: now, cpuTime: $0) }
    turn += 1
    (turnBegan, activity, activityBegan, longest.time) = (now, .phase(.housekeeping), now, .zero)
    return stall
  }

  /// Ends the current activity and begins the next.
  mutating func enter(_ next: LoopActivity, at now: Instant) {
    let index = activity.index
    let time = (totals[index].turn == turn ? totals[index].time : .zero) + (now - activityBegan)
    totals[index] = (turn, time)
    if time > longest.time { longest = (activity, time) }
    (activity, activityBegan) = (next, now)
  }

  mutating func endTurn(at now: Instant, cpuTime: () -> Nanoseconds) -> Stall? {
    enter(.phase(.wait), at: now)
    let (elapsed, usedBefore) = (now - turnBegan, usedSinceSample)
    guard let used = sample(at: now, cpuTime) else {
      usedSinceSample = usedBefore + elapsed
      turnTimes.record(elapsed, mostlyIn: longest.activity)
      return nil
    }
    let own = Nanoseconds(used.rawValue - min(used, usedBefore).rawValue)
    turnTimes.record(min(elapsed, own), mostlyIn: longest.activity)
    return stall(since: turnBegan, at: now, cpuTime: used)
  }

  /// Takes a sample if one is due, and returns the CPU time since the previous one.
  private mutating func sample(at now: Instant, _ cpuTime: () -> Nanoseconds) -> Nanoseconds? {
    guard now - cpuSample.takenAt >= Self.cpuSampleInterval else { return nil }
    let before = cpuSample.time
    cpuSample = (now, cpuTime())
    usedSinceSample = .zero
    return Nanoseconds(max(before, cpuSample.time).rawValue - before.rawValue)
  }

  private func stall(since began: Instant, at now: Instant, cpuTime: Nanoseconds) -> Stall? {
    let duration = now - began
    guard duration > Self.threshold else { return nil }
    return Stall(
      began: began, duration: duration, activity: longest.activity, activityTime: longest.time,
      cpuTime: min(duration, cpuTime))
  }
}
