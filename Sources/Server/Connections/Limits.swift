import Primitives
import Transport

/// Budgets of the edge of one node. Full means a typed refusal, never growth.
package struct EdgeLimits: Sendable {
  package var connectionsMax = 1024
  /// What they hold of memory together; beyond, further ones are refused.
  package var connectionBytesMax = 128 << 20
  package var admission = AdmissionLimits()
  /// Streams of `GET /v1/shards?watch=true`.
  package var watchesMax = 1024
  /// Bodies that are being received.
  package var bodyBytesMax = 64 << 20
  /// Additional memory that only small bodies may use, so that large uploads cannot lock them out.
  package var smallBodyReserveBytes = 4 << 20
  /// From accepting a connection until its protocol is known.
  package var handshakeTime = Nanoseconds.seconds(10)
  /// From a request's head to its end.
  package var uploadTime = Nanoseconds.seconds(60)
  /// Output that does not move.
  package var stalledTime = Nanoseconds.seconds(60)
  /// A connection without a request.
  package var idleTime = Nanoseconds.seconds(600)
  /// After the last HTTP/1.x response of a connection: how long the client may stay silent before the socket is closed.
  package var lingerTime = Nanoseconds.seconds(2)
  /// Failed signature checks of tokens, about 0.1 ms each. A connection that exceeds this rate is throttled.
  package var failedTokenChecksPerSecond = 500
  /// Bytes on their way to another node; beyond, payloads are dropped.
  package var linkBytesMax = 32 << 20
  package var http = HTTPLimits()

  package init() { http.streamsMax = 128 }
}
