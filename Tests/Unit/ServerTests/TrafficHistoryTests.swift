import FSEncoding
import FSPrimitives
import Testing

@testable import FSServer

@Suite struct TrafficHistoryTests {
  private static let seconds = TrafficHistory.standardIntervalSeconds
  private var history = TrafficHistory(intervalSeconds: seconds)
  /// The monotonic clock, which does not follow the wall clock's jumps.
  private var now = Instant.zero

  /// A node that has run so many statements of 1 ms, of which half were writes.
  private func reading(_ statements: UInt64, process: UInt64 = 1) -> TrafficReading {
    var totals = TrafficTotals(writeStatements: statements / 2)
    for _ in 0..<statements { totals.statements.record(.milliseconds(1)) }
    return TrafficReading(process: process, totals: totals)
  }

  @discardableResult
  private mutating func add(_ interval: UInt64, after elapsed: UInt64 = 300, _ readings: TrafficReading?...) -> Bool {
    now = now + .seconds(elapsed)
    let byNode = readings.enumerated().map { (node: NodeID(UInt32($0.offset + 1)), reading: $0.element) }
    return history.add(TrafficHistory.Round(interval: interval, time: now, readings: byNode))
  }

  private func intervals(before interval: UInt64) -> [UInt64] {
    history.samples(before: interval * Self.seconds).map { $0.start / Self.seconds }
  }

  @Test mutating func aSampleSumsWhatAllNodesHaveDoneInItsInterval() throws {
    add(10, reading(100), reading(0))
    var slow = reading(20).totals
    for _ in 0..<2 { slow.statements.record(.seconds(1)) }
    add(11, reading(110), TrafficReading(process: 1, totals: slow))
    let sample = try #require(history.samples(before: 11 * Self.seconds).first)
    #expect(sample.start == 3000 && sample.milliseconds == 300_000)
    #expect(sample.nodes == 2 && sample.missingNodes == 0)
    #expect(sample.statements == TrafficSample.Requests(count: 32, p99Microseconds: 1_048_576))
    #expect(sample.writeStatements == 15)
  }

  @Test mutating func aNodeThatWasDownOrHasRestartedIsReportedAsMissing() {
    add(10, reading(0), reading(50), reading(50))
    add(11, reading(2), nil, reading(90, process: 2))
    add(12, reading(4), reading(60), reading(92, process: 2))
    add(13, reading(6), reading(62), reading(94, process: 2))
    let samples = history.samples(before: 13 * Self.seconds)
    #expect(samples.map(\.missingNodes) == [2, 1, 0])
    #expect(samples.map(\.statements.count) == [2, 4, 6])
  }

  @Test mutating func intervalsThatWereNotObservedHaveNoSample() {
    for interval: UInt64 in [10, 11, 14, 15] { add(interval, reading(interval)) }
    add(16, nil)
    #expect(intervals(before: 16) == [10, 14])
  }

  @Test mutating func theHistoryHasOneDayInBoundedSpace() {
    for interval: UInt64 in 0...1000 { add(interval, reading(0)) }
    #expect(intervals(before: 1000) == Array(712..<1000))
    #expect(intervals(before: 1280) == Array(992..<1000))
    #expect(history.encoded.count <= TrafficHistory.fileBytesMax)
    #expect(TrafficHistory.fileBytesMax < 32 << 10)
  }

  @Test mutating func aWrongClockDoesNotEraseTheHistory() {
    for interval: UInt64 in [10, 11, 12, 100_000, 100_001, 13, 14] { add(interval, reading(0)) }
    #expect(intervals(before: 14) == [10, 11, 13])
    add(13, after: 1, reading(0))
    let hasReplaced = add(14, after: 1, reading(0))
    #expect(!hasReplaced)
  }

  @Test mutating func theTrafficFileHasItsGoldenBytesAndDamageIsDetected() throws {
    add(1, reading(0), nil)
    add(2, after: 1, reading(6), nil)
    let body = Array("FStraff1".utf8) + [0xAC, 2, 0xE8, 7, 1, 1, 3, 6, 0x80, 8, 0, 0, 0, 0]
    let file = history.encoded
    #expect(Array(file.dropLast(4)) == body)
    var loaded = TrafficHistory(intervalSeconds: Self.seconds)
    for offset in file.indices {
      var damaged = file
      damaged[offset] ^= 1
      #expect(throws: DecodeError.self) { try loaded.load(damaged) }
      #expect(throws: DecodeError.self) { try loaded.load(Array(file[..<offset])) }
    }
    #expect(loaded.samples(before: 600).isEmpty)
    try loaded.load(file)
    #expect(loaded.samples(before: 600) == history.samples(before: 600))
  }

  @Test func aTrafficReadingHasItsGoldenBytes() throws {
    var totals = TrafficTotals(writeStatements: 3)
    totals.rowReads.record(Nanoseconds(5))
    let empty = [UInt8](repeating: 0, count: 55)
    var golden: [UInt8] = [7, 0, 0, 0, 0, 0, 0, 0, 3]
    for part in [empty, [1, 5, 1], Array(empty[3...]), empty] { golden += part }
    #expect(TrafficReading(process: 7, totals: totals).encoded == golden)
    #expect(try TrafficReading(decoding: golden).encoded == golden)
  }
}
