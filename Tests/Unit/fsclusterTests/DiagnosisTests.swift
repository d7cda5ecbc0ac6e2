import Foundation
import Testing

@testable import fscluster

/// Tests/api/operations/test_doctor.py provokes each finding on real nodes. These tests cover what must not be reported, and the
/// states that are hard to provoke.
@Suite struct DiagnosisTests {
  private static func interval(logWriteUs: UInt64 = 500, lockWaiters: UInt64 = 0) -> NodeDiagnostics.Interval {
    let idle = NodeDiagnostics.Latency(count: 0, medianUs: 0, p99Us: 0)
    return .init(
      durationMs: 5000, requests: 0, commits: 0, aborts: 0, cpuMs: 0, lockWaitersMin: lockWaiters, reads: idle,
      writes: idle, logWrites: .init(count: 20, medianUs: logWriteUs, p99Us: logWriteUs))
  }

  private static var healthy: Survey {
    let names = ["n1", "n2", "n3"]
    return Survey(
      reports: names.map { node in
        NodeDiagnostics(
          node: node, uptimeMs: 60_000, residentBytes: 0, state: "up", leader: "n1", problems: [],
          disk: .init(dataBytes: 100, availableBytes: 900, pendingWriteMs: 0),
          certificates: ["node", "node-ca"].map { .init(kind: $0, state: "valid", expiry: "expires in 9 days") },
          members: names.map { .init(node: $0, address: "", heardMsAgo: $0 == node ? nil : 50) }, shards: [],
          load: .init(requestsPerSecond: 0, tables: [], rows: []),
          history: [interval(), interval(), interval()])
      })
  }

  /// Returns the findings as `kind nodes`, for a change that is in both surveys or only in the second.
  private func findings(isLasting: Bool = true, _ change: (inout Survey) -> Void) -> [String] {
    var survey = Self.healthy
    change(&survey)
    return Diagnosis(before: isLasting ? survey : Self.healthy, after: survey).report.findings.map {
      ([$0.kind.rawValue] + $0.nodes).joined(separator: " ")
    }
  }

  @Test func passingStatesCountOnlyIfBothSurveysShowThem() {
    #expect(findings { _ in } == [])
    let changes: [(String, (inout Survey) -> Void)] = [
      ("no-quorum", { for index in 0..<3 { $0.reports[index].leader = nil } }),
      ("partition n1 n3", { $0.reports[0].members[2].heardMsAgo = 4000 }),
      ("full-disk n2", { $0.reports[1].disk.shortage = "log" }),
      ("standby-lag n1", { $0.reports[0].standby = .init(state: "following", failing: true) }),
    ]
    for (expected, change) in changes {
      #expect(findings(change) == [expected])
      #expect(findings(isLasting: false, change) == [])
    }
  }

  @Test func aNodeThatHasFailedOrJustStartedIsNotPartitioned() {
    func silence(_ survey: inout Survey) { for index in 0..<2 { survey.reports[index].members[2].heardMsAgo = nil } }
    #expect(findings(silence) == ["partition n3 n1 n2"])
    #expect(
      findings {
        silence(&$0)
        $0.reports[2].uptimeMs = 500
      } == [])
    #expect(
      findings {
        silence(&$0)
        ($0.reports[2].state, $0.reports[2].failure) = ("failed", "EIO")
      } == ["node-failed n3"])
  }

  @Test(arguments: [(50, false, "unreachable n3"), (2100, false, "node-down n3"), (9000, true, "unreachable n3")])
  func aSilentNodeIsDownOnlyIfNothingHearsIt(heardMsAgo: UInt64, isListening: Bool, expected: String) {
    let found = findings { survey in
      survey.reports.removeLast()
      survey.silent = [.init(node: "n3", address: "", reason: "", isListening: isListening)]
      for index in 0..<2 { survey.reports[index].members[2].heardMsAgo = heardMsAgo }
    }
    #expect(found == [expected])
  }

  @Test func disksAreJudgedByLastingSlownessAndBySpace() {
    let slow = Self.interval(logWriteUs: 65_536)
    #expect(findings { $0.reports[0].history += [slow, slow] } == [])
    #expect(findings { $0.reports[0].history += [slow, slow, slow] } == ["slow-disk n1"])
    #expect(findings { $0.reports[0].disk.shortage = "disk-limit" } == ["full-disk n1"])
  }

  @Test func stallsAreReportedOnceTheyAddUp() {
    let stall = NodeDiagnostics.Stall(activity: "timers", cause: "cpu", durationMs: 1000)
    #expect(findings { $0.reports[1].stalls = [stall, stall] } == [])
    #expect(findings { $0.reports[1].stalls = [stall, stall, stall] } == ["stall n2"])
  }

  @Test(arguments: [(999, 999, false), (1000, 20_000, false), (1000, 10_000, true)])
  func aHotKeyNeedsBothARateAndAShare(rate: UInt64, total: UInt64, isHot: Bool) {
    let load = NodeDiagnostics.Load(
      requestsPerSecond: total, tables: [], rows: [.init(table: "t", requestsPerSecond: rate)])
    #expect(findings { $0.reports[1].load = load } == (isHot ? ["hot-key n2"] : []))
  }

  @Test func anExpiringAuthorityIsReportedOnceAndAfterCriticalFindings() {
    let found = findings { survey in
      for index in 0..<3 { survey.reports[index].certificates[1].state = "expiring" }
      survey.reports[0].problems = ["it is low on memory"]
      survey.reports[2].certificates[0].state = "expired"
    }
    #expect(found == ["certificate n3", "node-problem n1", "certificate n1 n2 n3"])
  }

  @Test func aFlameGraphMergesStacksAndEscapesNames() {
    let profile = Profile(
      node: "n1", seconds: 1, droppedSamples: 0, functions: ["main", "a<b>&;", "c"],
      stacks: [.init(samples: 3, frames: [0, 1]), .init(samples: 1, frames: [0, 2])])
    #expect(profile.folded == "main;a<b>&, 3\nmain;c 1\n")
    let svg = FlameGraph(profile).svg
    #expect(svg.contains("<title>main (4 samples, 100.0 %)</title>"))
    #expect(svg.contains(#"<title>a&lt;b&gt;&amp;; (3 samples, 75.0 %)</title><rect x="10.0" y="40" width="1185.0""#))
    #expect(svg.contains(#"<title>c (1 sample, 25.0 %)</title><rect x="1195.0" y="40" width="395.0""#))
  }

  @Test func topParsesStatementsAndPrintsEachOnOneLine() {
    let response = #"{"rows":[["n2","7","bob","12:00","select\n 1 \u001b[2J"]]}"#
    let lines = TopView(Self.healthy, statements: TopView.Statement.all(in: Array(response.utf8))).lines
    #expect(lines.contains(#"n2    7    bob   12:00    select 1 \x1B[2J"#))
  }
}
