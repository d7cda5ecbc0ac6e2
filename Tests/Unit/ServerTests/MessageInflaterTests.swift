import FSAPI
import FSNode
import FSPrimitives
import Testing

@testable import FSServer

@Suite struct MessageInflaterTests {
  /// 100 000 times the letter a.
  private let gzip: [UInt8] = [
    31, 139, 8, 0, 0, 0, 0, 0, 2, 3, 237, 193, 49, 1, 0, 0, 0, 194, 160, 172, 235, 95, 194, 26, 30, 64, 1, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 175, 6, 135, 250, 226, 27, 160, 134, 1, 0,
  ]
  private let turn = Instant(nanoseconds: 1)

  /// Returns the size of the message, or the name of the error.
  private func inflate(
    _ bytes: [UInt8], with inflater: inout MessageInflater, encoding: String = "gzip", bytesMax: Int = 100_000,
    at now: Instant
  ) -> String {
    bytes.withUnsafeBytes { bytes in
      Array(encoding.utf8).withUnsafeBytes { encoding in
        do throws(Problem) {
          let message = try inflater.inflate(
            .init(bytes: bytes, isCompressed: true), encoding: encoding, bytesMax: bytesMax, at: now)
          return "\(message.count)"
        } catch { return "\(error.code.name)" }
      }
    }
  }

  @Test func onlyCompleteGzipWithinTheLimitIsAccepted() {
    var inflater = MessageInflater()
    #expect(inflate(gzip, with: &inflater, at: turn) == "100000")
    #expect(inflate(gzip, with: &inflater, bytesMax: 99_999, at: turn) == "too-large")
    #expect(inflate(gzip, with: &inflater, encoding: "snappy", at: turn) == "not-supported")
    #expect(inflate(gzip, with: &inflater, encoding: "identity", at: turn) == "invalid-argument")
    for bytes in [[], Array(gzip.dropLast()), gzip + [0], Array(gzip.dropFirst())] {
      #expect(inflate(bytes, with: &inflater, at: turn) == "invalid-argument")
    }
  }

  @Test func theWorkOfOneTurnIsBounded() {
    var inflater = MessageInflater()
    for _ in 0...(MessageInflater.turnBytesMax / 100_000) {
      #expect(inflate(gzip, with: &inflater, at: turn) == "100000")
    }
    #expect(inflate(gzip, with: &inflater, at: turn) == "overloaded")
    #expect(inflate(gzip, with: &inflater, at: turn + .milliseconds(1)) == "100000")
  }
}
