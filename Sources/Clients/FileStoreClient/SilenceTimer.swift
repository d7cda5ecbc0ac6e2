import FSPrimitives

/// Decides when a silent node gets a ping, and when it counts as failed. A time in which the client has not run does not count.
struct SilenceTimer {
  enum Step {
    case wait, ping, disconnect
  }

  private var silence = Nanoseconds.zero

  private static let pingAfter = Nanoseconds.seconds(2)
  private static let disconnectAfter = Nanoseconds.seconds(5)
  /// A longer time between two calls is a pause of the client.
  private static let intervalMax = Nanoseconds.milliseconds(100)

  /// Adds the time in which nothing has arrived since the last call.
  mutating func advance(by interval: Nanoseconds) -> Step {
    let wasPinged = silence >= Self.pingAfter
    silence = silence + min(interval, Self.intervalMax)
    if silence >= Self.disconnectAfter { return .disconnect }
    return silence >= Self.pingAfter && !wasPinged ? .ping : .wait
  }
}
