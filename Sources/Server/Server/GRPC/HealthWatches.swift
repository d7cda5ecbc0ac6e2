import FSTransport

/// The values of `grpc.health.v1.HealthCheckResponse.ServingStatus`.
enum ServingStatus: UInt64 {
  case serving = 1
  case notServing = 2
  case serviceUnknown = 3

  var message: ProtoWriter { ProtoWriter { $0.add(1, unsigned: rawValue) } }
}

/// The open `grpc.health.v1.Health/Watch` streams of one connection.
///
/// They need no identity, so they share no limit between connections that an anonymous client could exhaust. The connection's limit
/// on streams bounds them.
struct HealthWatches {
  /// The status that each stream was sent last.
  private var sent: [StreamHandle: ServingStatus] = [:]

  var isEmpty: Bool { sent.isEmpty }

  mutating func add(_ handle: StreamHandle, sent status: ServingStatus) { sent[handle] = status }

  mutating func remove(_ handle: StreamHandle) { sent[handle] = nil }

  /// Records the node's status and returns the streams to notify. A watch of an unknown service never changes.
  mutating func update(to status: ServingStatus) -> [StreamHandle] {
    let stale = sent.filter { $0.value != status && $0.value != .serviceUnknown }.map(\.key)
    for handle in stale { sent[handle] = status }
    return stale
  }

  /// Removes and returns all streams.
  mutating func removeAll() -> [StreamHandle] {
    defer { sent = [:] }
    return Array(sent.keys)
  }
}
