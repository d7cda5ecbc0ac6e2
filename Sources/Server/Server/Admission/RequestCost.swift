import FSPrimitives

/// An estimate of the time that a request takes on the event loop, from its kind, rows and bytes.
///
/// The constants describe a release build on a fast processor, and are not calibrated at run time. A slow or busy
/// machine therefore makes requests wait longer, but never makes them look more expensive.
package struct RequestCost: Equatable {
  /// The time to receive, execute and answer the request.
  let serving: Nanoseconds
  /// The time that is wasted if the request is rejected.
  let rejecting: Nanoseconds

  /// The cost of any request, and the whole cost of a get.
  static let base = Nanoseconds.microseconds(4)
  private static let nanosecondsPerRowRead = 250
  private static let nanosecondsPerRowWritten = 2000
  /// An SQL statement over HTTP or gRPC starts a session and makes several requests.
  private static let nanosecondsPerStatement = 100_000

  static var get: Self { Self(nanoseconds: 0, bytes: 0) }
  static func read(rows: Int, bytes: Int) -> Self { Self(nanoseconds: rows * nanosecondsPerRowRead, bytes: bytes) }
  static func write(rows: Int, bytes: Int) -> Self { Self(nanoseconds: rows * nanosecondsPerRowWritten, bytes: bytes) }
  package static func statement(bytes: Int) -> Self { Self(nanoseconds: nanosecondsPerStatement, bytes: bytes) }

  /// Returns the time to receive or copy this many bytes.
  static func time(ofBytes bytes: Int) -> Nanoseconds { Nanoseconds(UInt64(bytes)) }

  private init(nanoseconds: Int, bytes: Int) {
    rejecting = Self.base + Self.time(ofBytes: bytes)
    serving = rejecting + Nanoseconds(UInt64(nanoseconds))
  }
}
