import FSNode
import FSPrimitives

// Failover measurement: a special run that kills the leader every two seconds under steady writes, with no other
// faults.

/// The times from the death of a leader to the next acknowledged write.
struct Failovers {
  private(set) var times: [Nanoseconds] = []
  private var killedAt: Instant?
  private var hasNewLeader = false

  mutating func leaderKilled(at now: Instant) {
    // No write succeeded since the previous kill, so record the time so far as a lower bound.
    if let killedAt { times.append(now - killedAt) }
    (killedAt, hasNewLeader) = (now, false)
  }

  /// Records an election. Earlier replies were sent by the dead leader and do not count.
  mutating func leaderElected() { hasNewLeader = true }

  mutating func writeAcknowledged(at now: Instant) {
    guard hasNewLeader, let start = killedAt else { return }
    times.append(now - start)
    killedAt = nil
  }
}

extension FaultPlan {
  /// Kills the leader every two seconds and restarts it before the next kill.
  init(killingLeadersFor duration: Nanoseconds, random: inout SeededRandom) {
    var faults: [(time: Instant, fault: Fault)] = []
    var at = Instant.zero + .seconds(3)
    while at + .seconds(3) < .zero + duration {
      faults.append((at, .crash(.leader, .atOnce, restartAfter: .milliseconds(200 + random.below(600)))))
      at = at + .milliseconds(1900 + random.below(200))
    }
    self.faults = faults
  }
}

extension SimulatorProgram {
  /// Kills `count` leaders and prints the failover times. Returns false if P99 exceeds one second or a checker fails.
  package static func runKills(_ count: Int, first: UInt64, starting: (UInt64) -> Void) -> Bool {
    var times: [Nanoseconds] = []
    var seed = first
    while times.count < count {
      starting(seed)
      var options = SimulationOptions(seed: seed)
      options.killsLeaders = true
      let result = Simulation.run(options)
      if let violation = result.violation {
        print("\(violation)")
        print("seed \(seed) failed: \(violation.rule); replay: simulate --kills 1 --seed \(seed)")
        return false
      }
      times += result.failovers
      seed += 1
    }
    times.sort()
    func text(_ time: Nanoseconds) -> String { "\(time.wholeMilliseconds) ms" }
    let late = times[times.count * 99 / 100]
    print(
      "\(times.count) leaders killed in \(seed - first) seeds: the next write was acknowledged after \(text(times[times.count / 2]))"
        + " (median), \(text(late)) (P99), \(text(times[times.count - 1])) (longest)")
    return late <= .seconds(1)
  }
}
