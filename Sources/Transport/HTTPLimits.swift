import Primitives

/// What one HTTP connection may cost. HTTP/1.1 uses the limits on headers, bodies and output.
package struct HTTPLimits: Sendable, Equatable {
  /// Requests at once (SETTINGS_MAX_CONCURRENT_STREAMS).
  package var streamsMax = 256
  /// Names and values of a request's headers, path included; beyond: `.headersTooLarge`.
  package var headerBytesMax = 16 << 10
  /// A request's body; beyond: `.bodyTooLarge`.
  package var bodyBytesMax = 16 << 20
  /// So much of a refused body is thrown away while its client may still be reading the answer; then the stream is reset.
  package var discardBytesMax = 32 << 20
  /// Flow control: what the other side may send unasked, for a stream and in all.
  package var streamWindowBytes = 256 << 10
  package var connectionWindowBytes = 1 << 20
  /// `produce` stops after this many bytes; the rest waits for the next turn.
  package var turnOutputBytes = 256 << 10
  /// Frames that wait to be sent, answers and refusals; beyond, the other side does not read: GOAWAY.
  package var framesWaitingMax = 4000
  /// Streaming answers: `.drained` comes when less than this waits.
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
    precondition(streamWindowBytes >= 65535 && streamWindowBytes < 1 << 31, "a window of HTTP/2")
    precondition(connectionWindowBytes >= streamWindowBytes, "the connection's window holds a stream's")
  }
}

/// Memory for bodies that are being received, shared by all connections of a thread.
package final class BodyBudget {
  package let limitBytes: Int
  @exclusivity(unchecked) package private(set) var usedBytes = 0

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

  func give(_ bytes: Int) {
    precondition(bytes <= usedBytes, "no more is given back than was taken")
    usedBytes -= bytes
  }
}
