import FSAPI
import FSEncoding
import FSPrimitives
import FSRing
import Glibc
import Logging
import Testing

import struct FSTables.ClusterVersion
import struct FSTables.VersionRange

@testable import FSServer

@Suite struct LinkFrameTests {
  /// The size of a hello without addresses, after its kind.
  private static let fixedBytes = 56

  private var hello: Hello {
    var hello = Hello(
      cluster: Array(0..<16), node: NodeID(1), to: NodeID(2), incarnation: Incarnation(3), boot: 4, nonce: 5)
    (hello.address, hello.receiverAddress) = ("a:1", "b:22")
    hello.versions.supported = VersionRange(ClusterVersion.first...ClusterVersion.first)
    return hello
  }

  @Test func aHelloHasItsGoldenBytes() {
    let expected: [UInt8] =
      [1, 13, 0] + Array(0..<16) + [1, 0, 0, 0, 2, 0, 0, 0]
      + [3, 0, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0]
    let versions: [UInt8] = [1, 0, 1, 0, 1, 0]
    let addresses: [UInt8] = [3, 0x61, 0x3A, 0x31, 4, 0x62, 0x3A, 0x32, 0x32]
    #expect(hello.encoded(to: NodeID(2)) == expected + versions + addresses)
  }

  @Test func aHelloMayEndBeforeTheAddresses() throws {
    let bytes = Array(hello.encoded(to: NodeID(2)).dropFirst().prefix(Self.fixedBytes))
    let read = try bytes.withUnsafeBytes { raw throws(DecodeError) in try Hello(decoding: raw) }
    #expect(read.nonce == 5 && read.address.isEmpty && read.receiverAddress.isEmpty)
  }

  @Test func aHelloRoundTripsAndIgnoresTrailingBytes() throws {
    var hello = hello
    hello.laneCount = 4
    for extra in [[], [UInt8](repeating: 9, count: 8)] {
      let bytes = Array(hello.encoded(to: NodeID(2)).dropFirst()) + extra
      let read = try bytes.withUnsafeBytes { raw throws(DecodeError) in try Hello(decoding: raw) }
      #expect(read == hello)
    }
  }

  @Test func aTruncatedHelloAndAnotherVersionAreRejected() {
    let bytes = Array(hello.encoded(to: NodeID(2)).dropFirst())
    for count in 0..<bytes.count where count != Self.fixedBytes {
      #expect(throws: DecodeError.self) {
        try Array(bytes[..<count]).withUnsafeBytes { raw in try Hello(decoding: raw) }
      }
    }
    let other = [8, 0] + bytes.dropFirst(2)
    #expect(throws: DecodeError.self) { try other.withUnsafeBytes { raw in try Hello(decoding: raw) } }
  }

  @Test func partsBecomeOnePayload() throws {
    var reader = LinkReader()
    func take(_ kind: LinkFrame.Kind, _ bytes: [UInt8]) throws -> [UInt8]? {
      try bytes.withUnsafeBytes { try reader.take(kind, $0) }
    }
    #expect(try take(.payload, [1, 2]) == [1, 2])
    #expect(try take(.part, [1]) == nil)
    #expect(try take(.part, [2]) == nil)
    #expect(try take(.lastPart, [3]) == [1, 2, 3])
    #expect(try take(.lastPart, []) == [])
    _ = try take(.part, [1])
    #expect(throws: DecodeError.self) { try take(.payload, [2]) }
  }
}

@Suite struct HistogramTests {
  @Test func aDurationFallsUnderItsBound() {
    for nanoseconds: UInt64 in [0, 1, 1000, 1001, 1500, 1501, 2000, 2001, 3000, 3001, 4000, 999_999, 1_000_000_000] {
      let bucket = Histogram.bucket(nanoseconds)
      #expect(nanoseconds <= Histogram.upperBound(bucket))
      if bucket > 0 { #expect(nanoseconds > Histogram.upperBound(bucket - 1)) }
    }
    #expect(Histogram.bucket(.max) == Histogram.bucketCount)
  }

  @Test func everythingIsCountedOnce() {
    var histogram = Histogram()
    for value: UInt64 in [500, 1200, 1200, 80_000_000_000_000] { histogram.record(Nanoseconds(value)) }
    var counts: [UInt64] = []
    histogram.forEachCumulative { _, count in counts.append(count) }
    #expect(counts[0] == 1 && counts[1] == 3 && counts.last == 3 && histogram.count == 4)
  }

  @Test func theExpositionIsPrometheusText() {
    var page = Exposition()
    page.counter("x_total", "Xs.", 3)
    page.seconds("t_seconds_total", "Time.", nanoseconds: 1_500_000_000)
    #expect(
      String(decoding: page.bytes, as: UTF8.self) == """
        # HELP filestore_x_total Xs.
        # TYPE filestore_x_total counter
        filestore_x_total 3
        # HELP filestore_t_seconds_total Time.
        # TYPE filestore_t_seconds_total counter
        filestore_t_seconds_total 1.5

        """)
    #expect(Exposition.seconds(1000) == "0.000001" && Exposition.seconds(0) == "0")
  }
}

@Suite struct LogTests {
  @Test func anEventIsOneLine() {
    let time = timespec(tv_sec: 1_767_225_600, tv_nsec: 5_000_000)
    let line = lineOf(.info, "leads\nnow", ["term": "7", "reason": "a \"b\"\n", "empty": ""], wallClock: time)
    #expect(line == #"2026-01-01T00:00:00.005Z info    leads now empty="" reason="a \"b\"\n" term=7"#)
  }
}

@Suite struct SlotTableTests {
  @Test func slotsAreReused() {
    var table = SlotTable<String>()
    let (a, b) = (table.insert("a"), table.insert("b"))
    #expect(table.nextIndex == 2)
    table.remove(a)
    #expect(table.nextIndex == a)
    #expect(table[a] == nil && table[b] == "b" && table.insert("c") == a && table.count == 2)
  }

  @Test func aStaleRequestIDDoesNotMatchAReusedSlot() {
    var table = PendingTable()
    let request = PendingRequest(
      connection: 1, slot: 0, kind: .read, isStream: false, stream: .init(rawValue: 1), startedAt: .zero)
    let first = table.insert(request)
    #expect(table.remove(first) != nil && table.remove(first) == nil)
    let second = table.insert(request)
    #expect(second != first && table.remove(first) == nil && table.count == 1)
  }
}
