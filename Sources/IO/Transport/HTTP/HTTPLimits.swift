/// The resource limits of one HTTP connection. HTTP/1.1 uses the limits on headers, bodies and output.
package struct HTTPLimits: Sendable, Equatable {
  /// The maximum number of concurrent requests (SETTINGS_MAX_CONCURRENT_STREAMS).
  package var streamsMax = 256
  /// The maximum size of a request's header names and values, including the path. Exceeding it gives
  /// `.headersTooLarge`.
  package var headerBytesMax = 16 << 10
  /// The maximum size of a request body. Exceeding it gives `.bodyTooLarge`.
  package var bodyBytesMax = 16 << 20
  /// A larger body up to this size gives `.announcesLargeBody` instead, if the request states its length.
  package var largeBodyBytesMax = 0
  /// The number of bytes of a rejected body that are discarded, while the client reads the response, before the stream
  /// is reset.
  package var discardBytesMax = 32 << 20
  /// The flow-control windows for one stream and for the whole connection.
  package var streamWindowBytes = 256 << 10
  package var connectionWindowBytes = 1 << 20
  /// `produce` stops after this many bytes; the rest waits for the next turn.
  package var turnOutputBytes = 256 << 10
  /// The maximum number of queued outgoing frames. Exceeding it means that the peer is not reading, and causes a
  /// GOAWAY.
  package var framesWaitingMax = 4000
  /// The low-water mark of a streamed response. `.drained` is reported when fewer bytes are buffered.
  package var streamLowBytes = 64 << 10
  /// Sustained rates of frames that cause work without a request: stream resets, control frames (PING, SETTINGS, PRIORITY, empty
  /// DATA) and window updates. A connection that exceeds them is throttled (`WorkThrottle`).
  package var resetsPerSecond = 2000
  package var controlFramesPerSecond = 2000
  package var windowUpdatesPerSecond = 200_000

  package init() {}

  func check() {
    precondition(streamsMax > 0 && streamsMax <= 4096, "between 1 and 4096 streams")
    precondition(headerBytesMax >= 1024 && headerBytesMax <= 1 << 20, "between 1 KiB and 1 MiB of headers")
    precondition(streamWindowBytes >= 65535 && streamWindowBytes < 1 << 31, "the stream window is valid for HTTP/2")
    precondition(connectionWindowBytes >= streamWindowBytes, "the connection's window holds a stream's")
  }
}

/// Memory for bodies that are being received, shared by all connections of a thread.
package final class BodyBudget {
  package let limitBytes: Int
  @exclusivity(unchecked) package private(set) var usedBytes = 0

  /// Called with the size of each `LargeBody` when it begins, and with the negated size when it ends. These bodies do not
  /// count against `limitBytes`.
  package var chargeLargeBody: (Int) -> Void = { _ in }

  private let reserveBytes: Int
  private static let smallBodyBytes = 64 << 10

  /// All bodies share `limitBytes`. Bodies of at most 64 KiB may use `reserveBytes` more.
  package init(limitBytes: Int, reserveBytes: Int = 0) {
    self.limitBytes = limitBytes
    self.reserveBytes = reserveBytes
  }

  /// Returns whether `bytes` more bytes of a body whose total length is at least `bodyBytes` fit.
  func fits(_ bytes: Int, bodyBytes: Int) -> Bool {
    usedBytes + bytes <= limitBytes + (bodyBytes <= Self.smallBodyBytes ? reserveBytes : 0)
  }

  func take(_ bytes: Int, bodyBytes: Int) -> Bool {
    guard fits(bytes, bodyBytes: bodyBytes) else { return false }
    usedBytes += bytes
    return true
  }

  /// The bytes are already in memory, so `other` takes them even beyond its limit.
  func transfer(_ bytes: Int, to other: BodyBudget) {
    give(bytes)
    other.usedBytes += bytes
  }

  func give(_ bytes: Int) {
    precondition(bytes <= usedBytes, "no more bytes are returned than were taken")
    usedBytes -= bytes
  }
}
