import FSNode
import FSPrimitives
import FSTransport

/// The resource limits of a node's network edge. Reaching a limit produces a typed error, never unbounded growth.
package struct EdgeLimits: Sendable {
  /// The lanes of the node. The limits on the number and the memory of connections apply to all of them together, and the
  /// others to each.
  package var laneCount = 1
  package var connectionsMax = 1024
  /// Whether `connectionsMax` was lowered to fit the open file limit.
  package var isLimitedByDescriptors = false
  /// The additional connections for probes, peers and operators (`ConnectionReserve`).
  package var reserveConnections = 64
  /// The total memory of all client connections. Above it, new connections go to the reserve.
  package var connectionBytesMax = 128 << 20
  package var admission = AdmissionLimits()
  /// The number of open `GET /v1/shards?watch=true` streams.
  package var watches = PoolLimit("watches", unit: "watches of shards in this lane", shared: 1024)
  /// The number of open change feeds.
  package var feeds = PoolLimit("feeds", unit: "change feeds in this lane", shared: 128)
  package var keyWatches = WatchLimits()
  /// The total size of request bodies being received.
  package var bodyBytesMax = 64 << 20
  /// Additional memory that only small bodies may use, so that large uploads cannot lock them out.
  package var smallBodyReserveBytes = 4 << 20
  /// The time allowed from accepting a connection until its protocol is known.
  package var handshakeTime = Nanoseconds.seconds(10)
  /// The time allowed from a request's headers to the end of its body.
  package var uploadTime = Nanoseconds.seconds(60)
  /// How long output may make no progress.
  package var stalledTime = Nanoseconds.seconds(60)
  /// How long a connection may stay open without a request.
  package var idleTime = Nanoseconds.seconds(600)
  /// After the last HTTP/1.x response of a connection: how long the client may stay silent before the socket is closed.
  package var lingerTime = Nanoseconds.seconds(2)
  /// Failed signature checks of tokens, about 0.1 ms each. A connection that exceeds this rate is throttled.
  package var failedTokenChecksPerSecond = 500
  /// The bytes buffered for one peer. Above it, payloads are dropped.
  package var linkBytesMax = 32 << 20
  /// The memory that all SQL statements may hold together.
  package var sqlBytesMax = 256 << 20
  /// The SQL statements from HTTP and gRPC that may run at once. Each has a fiber.
  package var statements = PoolLimit(
    "sql-requests", unit: "SQL statements over HTTP and gRPC in this lane", shared: 256)
  /// The calls of the row API that may run in sessions at once.
  package var rowSessions = PoolLimit("row-sessions", unit: "sessions of the row API in this lane", shared: 256)
  /// Where SQL statements keep the rows that do not fit in memory. If nil, such statements fail.
  package var spillDirectory: String?
  package var http = HTTPLimits()

  package init() {
    http.streamsMax = 128
    http.largeBodyBytesMax = 128 << 20
  }
}
