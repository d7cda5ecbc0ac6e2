import FSPrimitives
import FileStoreClient
import Foundation
import TestNodes
import TestScale
import Testing

@testable import fsbench

private func at(_ milliseconds: UInt64) -> Instant { .zero + .milliseconds(milliseconds) }

@Suite struct WaitsTests {
  private typealias Span = CheckpointTimeline.Span

  private func waits(_ all: [(UInt64, UInt64)]) -> Waits {
    var waits = Waits(start: at(1000))
    for (arrived, respondedAt) in all { waits.add(.init(arrived: at(arrived), respondedAt: at(respondedAt))) }
    return waits
  }

  @Test func aWaitThatOverlapsACheckpointCountsAsDuringIt() {
    let span = Span(begun: at(2000), finished: at(2100))
    for (arrived, respondedAt) in [(1990, 2001), (2050, 2060), (2099, 2200), (1900, 2300)] as [(UInt64, UInt64)] {
      let found = waits([(arrived, respondedAt)]).compared([span])
      #expect(found.during.maximum == Double(respondedAt - arrived) / 1e3 && found.outside.count == 0)
    }
    for (arrived, respondedAt) in [(1990, 1999), (2101, 2200)] as [(UInt64, UInt64)] {
      let found = waits([(arrived, respondedAt)]).compared([span])
      #expect(found.during.count == 0 && found.outside.maximum == Double(respondedAt - arrived) / 1e3)
    }
  }

  @Test func theLongestOfEachMillisecondCounts() {
    let spans = [Span(begun: at(2000), finished: at(2100)), Span(begun: at(3000), finished: .never)]
    let found = waits([
      (1000, 1004), (1000, 1007), (1000, 1002), (1500, 1503), (2010, 2015), (2020, 2029), (3500, 3511), (2500, 2506),
    ]).compared(spans)
    #expect(found.during.maximum == 0.011 && found.during.count == 3)
    #expect(found.outside.maximum == 0.007 && found.outside.count == 3)
    let nothing = waits([]).compared(spans)
    #expect(nothing.during.count == 0 && nothing.outside.count == 0)
  }
}

@Suite struct CheckpointTimelineTests {
  private func page(up: Double, begun: Double, finished: Double) -> MetricsPage {
    MetricsPage(
      """
      filestore_uptime_seconds \(up)
      filestore_checkpoint_begun_uptime_seconds \(begun)
      filestore_checkpoint_finished_uptime_seconds \(finished)
      """)
  }

  /// The node was started at 100 s of our clock.
  @Test func checkpointTimesAreConvertedToTheLocalClock() {
    var timeline = CheckpointTimeline()
    timeline.add(page(up: 1, begun: 0, finished: 0), requestedAt: at(100_990), respondedAt: at(101_010))
    #expect(timeline.spans == [])
    timeline.add(page(up: 2, begun: 1.5, finished: 0), requestedAt: at(101_999), respondedAt: at(102_001))
    #expect(timeline.spans == [.init(begun: at(101_500), finished: .never)])
    timeline.add(page(up: 3, begun: 1.5, finished: 2.25), requestedAt: at(102_990), respondedAt: at(103_010))
    #expect(timeline.spans == [.init(begun: at(101_500), finished: at(102_250))])
    #expect(abs(timeline.uncertainty - 0.002) < 1e-9)
  }

  /// A slow response may have been generated at any point of its round trip.
  @Test func theFastestResponseSetsTheClockOffset() {
    for order in [[0, 1], [1, 0]] {
      var timeline = CheckpointTimeline()
      for slow in order {
        let begun = at(slow == 1 ? 101_200 : 101_999)
        timeline.add(
          page(up: 2, begun: 1, finished: 1.5), requestedAt: begun, respondedAt: at(slow == 1 ? 102_000 : 102_001))
      }
      #expect(timeline.spans == [.init(begun: at(101_000), finished: at(101_500))])
    }
  }

  @Test func aCheckpointThatEndsBetweenSamplesEndsBeforeTheNextBegins() {
    var timeline = CheckpointTimeline()
    timeline.add(page(up: 1, begun: 0.5, finished: 0), requestedAt: at(101_000), respondedAt: at(101_000))
    timeline.add(page(up: 2, begun: 1.25, finished: 1), requestedAt: at(102_000), respondedAt: at(102_000))
    #expect(
      timeline.spans == [
        .init(begun: at(100_500), finished: at(101_000)), .init(begun: at(101_250), finished: .never),
      ])
  }
}

@Suite struct CheckpointResultTests {
  private func counters(_ checkpoints: Int, pages: Int, log: Int, beginning: Double) -> CheckpointCounters {
    CheckpointCounters(
      MetricsPage(
        """
        filestore_checkpoints_total \(checkpoints)
        filestore_pages_written_total \(pages)
        filestore_journal_bytes_written_total \(log)
        filestore_checkpoint_begin_seconds_sum{lane="0"} \(beginning)
        """))
  }

  private func result(_ checkpoints: Int, _ waits: [(UInt64, UInt64)]) throws(BenchError) -> CheckpointResult {
    var timeline = CheckpointTimeline()
    let page = "filestore_checkpoint_begun_uptime_seconds 2\nfilestore_checkpoint_finished_uptime_seconds 3"
    timeline.add(MetricsPage(page), requestedAt: at(0), respondedAt: at(0))
    var measured = CheckpointMeasurement(
      load: LoadResult(), waits: Waits(start: at(0)),
      before: counters(3, pages: 10, log: 5_000, beginning: 0.5),
      after: counters(3 + checkpoints, pages: 20, log: 57_960, beginning: 0.5 + 0.003 * Double(checkpoints)))
    measured.load.seconds = 0.5
    for (arrived, respondedAt) in waits {
      measured.load.add(at(respondedAt) - at(arrived))
      measured.waits.add(.init(arrived: at(arrived), respondedAt: at(respondedAt)))
    }
    return try CheckpointResult(measured, timeline)
  }

  @Test func measurementsCompareWaitsDuringCheckpointsWithThoseOutside() throws {
    let measurements = try result(4, [(1000, 1004), (2500, 2522), (2600, 2601), (4000, 4007)]).measurements
    func measurement(_ name: String) throws -> BenchMeasurement {
      try #require(measurements.first { $0.name == "checkpoint/" + name })
    }
    #expect(try measurement("rate").value == 8)
    #expect(try measurement("wait/during").value == 0.022)
    #expect(try measurement("wait/outside").value == 0.007)
    #expect(abs(try measurement("stall").value - 0.015) < 1e-9)
    #expect(abs((try measurement("stall").ratio ?? 0) - 1.5) < 1e-6)
    #expect(abs(try measurement("wait/during/p99").value - 0.022) < 0.0002)
    #expect(abs(try measurement("wait/outside/p99").value - 0.007) < 0.0001)
    #expect(try measurement("count").value == 4)
    #expect(try measurement("count").ratio == 0.2)
    #expect(abs(try measurement("begin").value - 0.003) < 1e-9)
    // 10 pages and 52 960 bytes of log for 4 rows of 116 bytes.
    let written: Double = 10 * 16_384 + 52_960
    #expect(try measurement("write-amplification").value == written / Double(4 * 116))
  }

  @Test func aShorterWaitDuringCheckpointsIsNotAStall() throws {
    let measurements = try result(1, [(1000, 1004), (2500, 2503)]).measurements
    #expect(measurements.first { $0.name == "checkpoint/stall" }?.value == 0)
  }

  @Test func aRunWithNothingToCompareFails() {
    #expect(failure { _ = try result(0, [(1000, 1004), (2500, 2503)]) }?.contains("no checkpoint") == true)
    #expect(failure { _ = try result(1, [(1000, 1004)]) }?.contains("no checkpoint") == true)
    #expect(failure { _ = try result(1, [(2500, 2504)]) }?.contains("no time between") == true)
  }
}

/// Runs the command against a real node, at the smallest size.
@Suite(.serialized) struct CheckpointCommandTests {
  private func withNode(_ body: (TestCluster, [String]) throws -> Void) throws {
    let cluster = try TestCluster(nodes: 1)
    defer { cluster.destroy() }
    try cluster.start(1, changes: [(.memory, "192MiB")])
    try #require(try cluster.client().waitUntilReady(1), "\(cluster.node(1).lines)")
    let file = cluster.directory + "/token"
    try cluster.token().write(toFile: file, atomically: true, encoding: .utf8)
    let place = ["--filestore", "\(cluster.endpoints[0])", "--token-file", file]
    try body(cluster, ["checkpoint", "--ca", cluster.directory + "/ca/nodes.pem", "--shape", "2x8"] + place)
  }

  @Test func aRunWithoutCheckpointsHasNoMeasurements() throws {
    try withNode { cluster, command in
      let small = command + ["--rows", "1000", "--rate", "200", "--seconds", "0.3"]
      let result = try run(small)
      #expect(result.exitCode == 1 && result.lines.isEmpty)
      #expect(try MetricsPage(cluster.client().send(.get, "/metrics").text).total("filestore_rows") >= 1000)
      #expect(try run(command + ["--rows", "2000", "--filled"]).exitCode == 1, "they are not all there")
    }
  }

  /// The rows fill two thirds of the node's pages. About 2 000 random writes trigger a checkpoint, which takes at most
  /// 10 s.
  @Test(.enabled(if: isLongRun, "half a minute of load")) func checkpointsAreFoundAndWritesCounted() throws {
    try withNode { cluster, command in
      #expect(try run(command + ["--rows", "1000", "--rate", "100", "--seconds", "0.1"]).exitCode == 1)
      let found = try measurements(command + ["--rows", "300000", "--rate", "1000", "--seconds", "14"])
      try #require(
        found.map(\.name)
          == [
            "rate", "count", "wait/during", "wait/outside", "stall", "wait/during/p99", "wait/outside/p99",
            "wait/p99.9", "begin", "write-amplification",
          ].map { "checkpoint/" + $0 })
      #expect(found[0].value > 500 && found[1].value >= 1 && found[9].value > 1)
      #expect(found.prefix(4).allSatisfy { $0.value > 0 })
    }
  }

  @Test(arguments: [
    ["--rate", "0"], ["--seconds", "0"], ["--seconds", "4000"], ["--rows", "0"], ["--shape", "1"],
    ["--fill-seconds", "0"],
  ])
  func invalidOptionsAreRejected(arguments: [String]) {
    #expect(throws: (any Error).self) { try Fsbench.parseAsRoot(["checkpoint"] + arguments) }
  }

  @Test func defaultOptionsDetermineTheSettings() throws {
    let plain = try #require(try Fsbench.parseAsRoot(["checkpoint"]) as? CheckpointCommand).settings
    #expect(plain.perSecond == 20_000 && plain.seconds == 300 && plain.rows == 2_000_000)
    #expect(plain.shape.description == "64x100")
  }
}
