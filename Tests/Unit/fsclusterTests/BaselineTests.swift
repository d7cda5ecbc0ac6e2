import Testing

@testable import fscluster

/// The series are write latencies in microseconds, in intervals of 5 s. They were recorded on a debug build that shared
/// two cores with compilers. After the 19th interval, the leader's followers got `network_delay: 80ms`.
@Suite struct BaselineTests {
  private static let medians: [UInt64?] = [
    16384, 16384, 12288, 12288, 16384, 8192, 12288, 12288, 12288, 12288, 12288, 16384, 16384, 12288, 16384, 16384,
    16384, 32768, 24576, 196608, 196608, 196608, 196608, 196608,
  ]
  private static let tails: [UInt64?] = [
    32768, 131072, 24576, 24576, 49152, 32768, 16384, 24576, 32768, 32768, 32768, 32768, 49152, 131072, 49152, 49152,
    32768, 65536, 65536, 196608, 196608, 196608, 196608, 196608,
  ]
  private static let healthy = Array(medians[..<19])

  /// Replays a series, and returns the lengths at which it deviates.
  private func alarms(_ series: [UInt64?], increaseMin: UInt64 = 25_000) -> [Int] {
    (0...series.count).filter { Baseline.deviation(in: Array(series[..<$0]), increaseMin: increaseMin) != nil }
  }

  @Test func aRecordedFaultIsReportedFromItsThirdIntervalAndNoiseIsNot() {
    #expect(alarms(Self.medians) == [22, 23, 24])
    #expect(alarms(Array(Self.tails[..<19]), increaseMin: 0) == [])
    #expect(Baseline.deviation(in: Self.medians, increaseMin: 25_000) == .init(recent: 196608, usual: 16384))
  }

  @Test func stallsAreNotReportedAndDoNotHideALaterFault() {
    let stalled = Self.healthy + [8_000_000, 8_000_000] + Self.healthy
    #expect(alarms(stalled) == [])
    #expect(alarms(stalled + Self.medians.suffix(3)) == [stalled.count + 3])
  }

  @Test func aSeriesThatOftenVariesThatMuchIsNotReported() {
    let varying = (0..<5).flatMap { _ -> [UInt64?] in [1024, 4096, 16384, 65536, 196608] }
    #expect(alarms(varying + Self.medians.suffix(3)) == [])
  }

  @Test func smallIncreasesShortHistoriesAndIdleIntervalsAreNotReported() {
    #expect(alarms(Self.medians.map { $0.map { $0 / 100 } }) == [])
    #expect(alarms(Array(Self.medians[8..<22])) == [])
    #expect(alarms(Self.healthy + [196608, nil, 196608]) == [])
  }
}
