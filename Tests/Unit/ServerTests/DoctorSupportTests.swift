import FSAPI
import FSCProfiler
import FSEncoding
import FSPrimitives
import FSRing
import FSSchema
import Glibc
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSServer
@testable import FSStreams

private func time(_ seconds: UInt64) -> Instant { Instant.zero + .seconds(seconds) }

@Suite struct KeySamplerTests {
  private func access(_ key: Int) -> KeySampler.Access {
    KeySampler.Access(table: TableID(100), key: Array("\(key)".utf8))
  }

  @Test func findsAKeyThatIsHotOnlyLateInTheWindowAndParsesFewRequests() throws {
    var (sampler, parsed) = (KeySampler(), 0)
    _ = sampler.measure(at: time(10))
    for request in 0..<100_000 {
      sampler.count(at: time(11)) {
        parsed += 1
        return access(request >= 50_000 && request % 2 == 0 ? -1 : request)
      }
    }
    let measured = sampler.measure(at: time(12))
    #expect(measured.requestsPerSecond == 50_000 && measured.tables.map(\.requestsPerSecond) == [50_000])
    #expect(measured.rows.map(\.key) == [Array("-1".utf8)])
    #expect((10_000...15_000).contains(try #require(measured.rows.first).requestsPerSecond))
    #expect(parsed < 4000)
  }

  @Test func samplingEndsWhenNobodyReadsIt() {
    var sampler = KeySampler()
    #expect(!sampler.isOn)
    _ = sampler.measure(at: time(10))
    sampler.count(at: time(69)) { access(1) }
    #expect(sampler.isOn)
    sampler.count(at: time(70)) { access(1) }
    #expect(!sampler.isOn)
    #expect(sampler.measure(at: time(71)).tables.isEmpty)
  }
}

@Suite struct ActivityHistoryTests {
  @Test func anIntervalHasOnlyItsOwnEventsAndTheHistoryIsBounded() throws {
    var (history, totals) = (ActivityHistory(), ActivityHistory.Totals())
    for second in 0...UInt64(1000) {
      let isLast = second > 995
      for _ in 0..<19 { totals.writes.record(isLast ? .milliseconds(60) : .milliseconds(1)) }
      totals.writes.record(.seconds(1))
      history.observe(lockWaiters: isLast ? Int(second) : 0, at: time(second)) { totals }
    }
    #expect(history.intervals.count == ActivityHistory.intervalsMax)
    let last = String(decoding: try #require(history.intervals.last), as: UTF8.self)
    #expect(last.contains(#""writes":{"count":100,"median_us":65536,"p99_us":1048576}"#))
    #expect(last.contains(#""lock_waiters_min":996,"reads":{"count":0,"median_us":0,"p99_us":0}"#))
  }
}

@Suite struct RecentLogTests {
  @Test func onlyListedFieldsKeepTheirValues() {
    let log = RecentLog()
    log.add(.warning, "the link to the other datacenter failed", ["reason": "CANARY", "shard": "7"])
    log.add(.error, "request failed with an internal error", ["detail": "CANARY", "unheard_of": "CANARY"])
    log.add(.error, "checkpoint failed", ["reason": "EIO", "statement": "CANARY"])
    #expect(!log.lines.joined().contains("CANARY"))
    #expect(log.lines[0].hasSuffix("reason=[redacted] shard=7") && log.lines[2].contains("reason=EIO"))
  }

  @Test func theOldestLinesAreDropped() {
    let log = RecentLog()
    for number in 0...RecentLog.linesMax { log.add(.info, "line \(number) " + String(repeating: "x", count: 600), [:]) }
    #expect(log.lines.count == RecentLog.linesMax && log.lines[0].contains("line 1 "))
    #expect(log.lines.allSatisfy { $0.utf8.count == RecentLog.lineBytesMax })
  }
}

/// The profiler belongs to the whole process.
@Suite(.serialized) struct CPUProfileTests {
  /// Uses CPU time in libc, which keeps other values than a frame pointer in that register.
  private static func burn() {
    func used() -> Int {
      var time = timespec()
      clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
      return time.tv_sec * 1000 + time.tv_nsec / 1_000_000
    }
    let end = used() + 300
    while used() < end {
      var numbers = (0..<1000).map { Int32($0 * 7919 % 1009) }
      qsort(&numbers, numbers.count, 4) { memcmp($0!, $1!, 4) }
    }
  }

  @Test func stacksHaveDemangledNames() throws {
    let profile = try CPUProfile(eventLoop: fs_thread_id(), during: Self.burn)
    let own = profile.stacks.filter { $0.frames[0] == 0 }.flatMap(\.frames).map { profile.functions[$0] }
    #expect(own.contains { $0.hasSuffix("CPUProfileTests.burn()") })
  }

  @Test func aFullBufferDropsSamplesAndASecondProfileIsRejected() throws {
    let profile = try CPUProfile(eventLoop: 0, wordsMax: 16) {
      #expect(throws: SystemError.self) { try CPUProfile(eventLoop: 0) {} }
      Self.burn()
    }
    #expect(profile.dropped > 0)
    #expect(profile.stacks.reduce(0) { $0 + $1.samples * $1.frames.count } <= 16)
  }

  @Test func aValueThatIsNotAnAddressHasNoName() {
    #expect(Symbolizer.names(of: [1, 0x4341_4E41_5259]).isEmpty)
  }
}
