import FSNode
import FSPrimitives

/// The CPU time of a lane's turns (Docs/Decisions/0288).
struct TurnTimes {
  /// The goal for the latency of small work. Work that arrives during a turn waits for its end.
  static let goal = Nanoseconds.milliseconds(1)

  private(set) var histogram = DecimalHistogram()
  /// The CPU time of the turns of over `goal`, by the activity that took the most time in each.
  private(set) var overGoal: [(activity: LoopActivity, cpuTime: Nanoseconds)] = []

  @inline(__always) mutating func record(_ cpuTime: Nanoseconds, mostlyIn activity: LoopActivity) {
    histogram.record(cpuTime)
    if cpuTime > Self.goal { recordOverGoal(cpuTime, activity) }
  }

  private mutating func recordOverGoal(_ cpuTime: Nanoseconds, _ activity: LoopActivity) {
    guard let index = overGoal.firstIndex(where: { $0.activity == activity }) else {
      return overGoal.append((activity, cpuTime))
    }
    overGoal[index].cpuTime = overGoal[index].cpuTime + cpuTime
  }

  func addMetrics(to page: inout Exposition, lane: LaneID) {
    let label = "lane=\"\(lane.index)\""
    page.histogram("loop_turn_cpu_seconds", "CPU time of a turn of the event loop.", labels: label, histogram)
    page.seconds(
      "loop_turns_over_1ms_cpu_seconds_total", "CPU time of the turns that used over 1 ms, by their main activity.",
      by: overGoal.map { ("\(label),activity=\"\($0.activity.name)\"", $0.cpuTime.rawValue) })
  }
}
