import FSPrimitives
import FSRing

/// The time of the event loop's current turn. The clocks are read once per turn, and all handlers of a lane see the same values.
package final class TurnClock {
  package private(set) var now = Instant.zero
  /// The wall-clock time, in seconds since 1970.
  package private(set) var wallSeconds: UInt64 = 0
  private let faults: InjectedFaults?

  init(faults: InjectedFaults?) { self.faults = faults }

  func beginTurn(at now: Instant) {
    self.now = now
    wallSeconds = wallTime() / 1_000_000_000
    if let faults { wallSeconds = faults.wallSeconds(wallSeconds) }
  }
}
