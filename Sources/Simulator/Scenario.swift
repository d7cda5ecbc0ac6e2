import Primitives

/// One failure mode by name (`simulate --scenario NAME`): a world in which that goes wrong again and again, and nothing else. The seed
/// still chooses victims, moments and all that the scenario leaves open, and everything is checked as in any run.
package struct Scenario: Sendable {
  /// Its row among the failure modes of Docs/Testing.md.
  package let mode: Int
  package let name: String
  /// What has to occur within `seeds`: otherwise the scenario does not test what it is named for.
  let shows: [InterestingState]
  package let seeds: UInt64
  /// So long at most no write is acknowledged; nil where a majority is gone at times.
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

  /// The faults of a scenario, as they are written down.
  struct Script {
    var random: SeededRandom
    /// Of the load.
    let duration: Nanoseconds
    var faults: [(time: Instant, fault: Fault)] = []

    /// Within half a second from this one on.
    mutating func at(_ second: UInt64, _ fault: Fault) {
      faults.append((.zero + .seconds(second) + .microseconds(random.below(500_000)), fault))
    }

    /// These in turn, from the fifth second until the end is near.
    mutating func every(_ seconds: Int, _ faults: Fault...) {
      let moments = stride(from: 5, to: Int(duration.rawValue / 1_000_000_000) - 5, by: seconds)
      for (number, second) in moments.enumerated() { at(UInt64(second), faults[number % faults.count]) }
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
