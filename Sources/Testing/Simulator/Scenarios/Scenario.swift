import FSPrimitives

/// A named failure mode (`simulate --scenario NAME`): a run in which only this failure occurs, repeatedly. The seed
/// still determines victims, timing and everything else that the scenario leaves open. All the usual checks apply.
package struct Scenario: Sendable {
  /// The row in the table of failure modes in Docs/Internals/Testing.md.
  package let mode: Int
  package let name: String
  /// The states that must occur within `seeds` runs. Otherwise the scenario does not test its failure mode.
  let shows: [InterestingState]
  package let seeds: UInt64
  /// The longest allowed time without an acknowledged write, or nil if the scenario loses the majority.
  let outageMax: Nanoseconds?
  let traits: @Sendable (inout Traits) -> Void
  let script: @Sendable (inout Script) -> Void

  init(
    _ mode: Int, _ name: String, shows: [InterestingState], seeds: UInt64 = 8, outageMax: Nanoseconds? = nil,
    traits: @escaping @Sendable (inout Traits) -> Void = { _ in }, script: @escaping @Sendable (inout Script) -> Void
  ) {
    (self.mode, self.name, self.shows, self.outageMax) = (mode, name, shows, outageMax)
    (self.seeds, self.traits, self.script) = (seeds, traits, script)
  }

  /// A builder for the faults of a scenario.
  struct Script {
    var random: SeededRandom
    /// The duration of the load.
    let duration: Nanoseconds
    var faults: [(time: Instant, fault: Fault)] = []

    /// Schedules a fault within half a second after `second`.
    mutating func at(_ second: UInt64, _ fault: Fault) {
      faults.append((.zero + .seconds(second) + .microseconds(random.below(500_000)), fault))
    }

    /// Schedules the faults round-robin, from the fifth second until shortly before the end.
    mutating func every(_ seconds: Int, _ faults: Fault...) {
      let times = stride(from: 5, to: Int(duration.rawValue / 1_000_000_000) - 5, by: seconds)
      for (number, second) in times.enumerated() { at(UInt64(second), faults[number % faults.count]) }
    }
  }
}

extension FaultPlan {
  init(_ scenario: Scenario, random: inout SeededRandom, duration: Nanoseconds) {
    var script = Scenario.Script(random: random.fork(), duration: duration)
    scenario.script(&script)
    faults = script.faults.sorted { $0.time < $1.time }
  }
}
