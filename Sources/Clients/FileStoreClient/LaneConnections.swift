import FSPrimitives

/// The connections that have asked for a lane of their node (Docs/Decisions/0121).
///
/// They only save the node some work, so no request waits for one. Until it is open, and for a while after it has ended, its
/// requests use the endpoint's main connection.
struct LaneConnections {
  private struct Key: Hashable {
    let endpoint: Int
    let lane: LaneID
  }

  private var connections: [Key: Connection] = [:]
  private var nextAttempts: [Key: Instant] = [:]

  private static let attemptInterval = Nanoseconds.seconds(1)

  /// Returns the connection to a lane if it takes requests.
  func open(to lane: LaneID?, of endpoint: Int) -> Connection? {
    guard let lane, let connection = connections[Key(endpoint: endpoint, lane: lane)] else { return nil }
    return connection.state == .open ? connection : nil
  }

  /// Returns true if a connection to the lane should be started now, and records the attempt.
  mutating func beginAttempt(to lane: LaneID, of endpoint: Int, _ now: Instant) -> Bool {
    let key = Key(endpoint: endpoint, lane: lane)
    guard connections[key] == nil, now >= nextAttempts[key] ?? .zero else { return false }
    nextAttempts[key] = now + Self.attemptInterval
    return true
  }

  mutating func add(_ connection: Connection, to lane: LaneID) {
    connections[Key(endpoint: connection.endpoint, lane: lane)] = connection
  }

  mutating func remove(_ connection: Connection, to lane: LaneID) {
    let key = Key(endpoint: connection.endpoint, lane: lane)
    if connections[key] === connection { connections[key] = nil }
  }
}
