import FSPrimitives

/// Connections that have work to do at a certain time although no I/O completes for them.
struct WakeUps {
  private var connections: [Connection] = []
  /// When the earliest one is due.
  private(set) var next = Instant.never

  /// Schedules a wake-up, unless the connection already has one that is no later.
  mutating func add(_ connection: Connection, at time: Instant) {
    if connection.wakesAt == .never { connections.append(connection) }
    connection.wakesAt = min(connection.wakesAt, time)
    next = min(next, time)
  }

  /// Removes and returns the connections that are due.
  mutating func takeDue(at now: Instant) -> [Connection] {
    let due = connections.filter { $0.wakesAt <= now }
    connections.removeAll { $0.wakesAt <= now }
    for connection in due { connection.wakesAt = .never }
    next = connections.lazy.map(\.wakesAt).min() ?? .never
    return due
  }
}
