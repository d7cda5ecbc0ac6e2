import FSPrimitives

/// Detects whether clients have recently sent small requests to this lane.
///
/// A large statement also begins with small requests, and would otherwise make the lane protect the statement from itself. So the
/// latest client is kept apart from all earlier ones, and is forgotten if it turns to large work.
struct ClientActivity {
  /// Identifies a session or a transaction. A collision only makes the lane miss one request.
  typealias Client = UInt64

  /// How long a small request counts.
  static var window: Nanoseconds { .milliseconds(100) }

  private var latest: Client = 0
  // Each is the end of a window: `never` during the turn of the request, whose time is not known yet, and zero once it has passed.
  private var latestUntil = Instant.zero
  private var othersUntil = Instant.zero

  var isActive: Bool { latestUntil != .zero || othersUntil != .zero }

  mutating func noteSmallRequest() { othersUntil = .never }

  mutating func noteSmallRequest(of client: Client) {
    if client != latest {
      othersUntil = max(othersUntil, latestUntil)
      latest = client
    }
    latestUntil = .never
  }

  mutating func noteLargeRequest(of client: Client) { if client == latest { latestUntil = .zero } }

  /// Called between two turns.
  mutating func advance(to now: Instant) {
    latestUntil = Self.end(of: latestUntil, at: now)
    othersUntil = Self.end(of: othersUntil, at: now)
  }

  private static func end(of until: Instant, at now: Instant) -> Instant {
    until == .never ? now + window : until > now ? until : .zero
  }
}
