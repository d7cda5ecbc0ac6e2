import FSRing
import Foundation
import TestNodes
import Testing

@testable import FSAdmin
@testable import fscluster

@Suite struct StatusReportTests {
  private func info(_ health: String = "ok", problems: [String] = []) -> ClusterInfo {
    ClusterInfo(
      name: "demo", id: "00", version: "0.1", health: health, failuresTolerated: health == "ok" ? 1 : 0,
      limits: problems)
  }

  /// Returns a node with a replica of each of the first `shards` shards. Node 1 leads them all.
  private func node(_ number: Int, state: String = "up", shards: Int = 1) -> NodeList.Node {
    var replicas: [NodeList.Replica] = []
    for index in 0..<(state == "down" ? 0 : shards) {
      replicas.append(
        NodeList.Replica(
          shard: UInt64(index + 1), role: number == 1 ? "leader" : "follower", term: 4, commitIndex: 9,
          appliedIndex: 9, stateHash: "00ff", rows: 12, logBytes: 2048))
    }
    return NodeList.Node(
      id: "n\(number)", address: "https://h:\(number)", state: state, member: "voter", replicas: replicas)
  }

  private func hasLine(_ lines: [String], _ parts: String...) -> Bool {
    lines.contains { line in parts.allSatisfy { line.contains($0) } }
  }

  @Test func aRunningNodeThatWasNotCheckedForWarningsIsNamed() {
    var report = StatusReport(cluster: info(), nodes: [node(1), node(2), node(3, state: "down")])
    report.warnings = WarningList(missing: ["n2", "n3"])
    #expect(hasLine(report.lines(), "were not checked on n2. Run"))
  }

  @Test func theMostVulnerableDatabasesAreNamed() {
    var report = StatusReport(cluster: info(), nodes: [node(1)])
    report.cluster.databases = ["a", "b", "c", "d"].enumerated().map {
      ClusterInfo.Database(name: $1, replicas: 5, available: $0 > 0, failuresTolerated: min($0, 2))
    }
    let line = "Node failures tolerated: a 0 (unavailable: quorum lost), b 1, c 2, no other database fewer"
    #expect(report.lines().contains(line))
    #expect(report.lines(verbose: true).contains { $0.split(separator: " ") == ["d", "5", "2"] })
  }

  @Test func aHealthyClusterHasNoProblems() {
    let lines = StatusReport(cluster: info(), nodes: [node(1), node(2), node(3)]).lines()
    #expect(lines[0] == "No problems detected.")
    #expect(lines[2] == "cluster demo  ok, tolerates 1 node failure  version 0.1")
    #expect(lines[3] == "1 shard, 3 replicas online")
    #expect(hasLine(lines, "n1", "1 of 1", "2.0 KiB"))
    #expect(!hasLine(lines, "00ff"))
  }

  @Test func aDownNodeIsListedFirstWithItsDiagnosis() {
    let problems = ["shard 1 lags", "n3 at h:3 is not responding; 2 replicas will be rebuilt"]
    var report = StatusReport(cluster: info("degraded", problems: problems), nodes: [node(1), node(3, state: "down")])
    report.liveness["n3"] = Liveness(state: .stopped, reason: "connection refused")
    let lines = report.lines()
    #expect(lines[0] == "Problems:")
    #expect(lines[1] == "- n3 at h:3 is stopped (connection refused); 2 replicas will be rebuilt")
    #expect(lines[2] == "- shard 1 lags")
    #expect(hasLine(lines, "https://h:3", "stopped"))
    #expect(hasLine(lines, "degraded, cannot tolerate a node failure"))
  }

  @Test func anUnhealthyClusterAlwaysShowsAProblem() {
    let degraded = StatusReport(cluster: info("degraded"), nodes: [node(1), node(2)])
    #expect(degraded.problems == ["the cluster reported its health as degraded"])
    let lines = StatusReport(cluster: info("down"), nodes: [node(2)]).lines()
    #expect(lines[0] == "Problems:")
    #expect(hasLine(lines, "unavailable"))
    #expect(hasLine(lines, "1 shard without a leader"))
  }

  @Test func aDatabaseWithoutAQuorumMakesTheClusterUnavailable() {
    var cluster = info("down")
    (cluster.leader, cluster.unavailable) = ("n1", ["database shop"])
    #expect(
      hasLine(StatusReport(cluster: cluster, nodes: [node(1)]).lines(), "unavailable: no quorum for database shop"))
  }

  @Test func theSummaryFitsOnOneScreenAndVerboseShowsEverything() {
    var nodes: [NodeList.Node] = []
    for number in 1...19 { nodes.append(node(number, shards: 50)) }
    nodes.append(node(20, state: "down"))
    nodes[0].scrub = NodeList.Scrub(state: "waiting", passes: 1, damageFound: 2, damageRewritten: 1)
    let problems: [String] = (1...99).map { "problem \($0)" }
    var report = StatusReport(cluster: info("degraded", problems: problems), nodes: nodes)
    report.change = NodeList.Change(state: "learning", voters: ["n1"])
    report.running = RunningJobs(jobs: [], balanced: false, passedOver: [])
    let summary = report.lines()
    #expect(summary.count <= 24)
    #expect(summary.contains("… and 95 more (--verbose shows all)"))
    #expect(summary.last == "… and 13 more (--verbose shows all)")
    #expect(hasLine(summary, "https://h:20", "down"))
    let verbose = report.lines(verbose: true)
    let replicaRows = verbose.filter { $0.contains("00ff") }
    #expect(replicaRows.count == 950)
    #expect(verbose.contains("- problem 99"))
    #expect(!hasLine(verbose, "--verbose"))
  }

  @Test func verboseShowsReplicasScrubsAndMemory() {
    var first = node(1)
    first.scrub = NodeList.Scrub(
      state: "running", percent: 42, passes: 3, finishedSecondsAgo: 75, damageFound: 7, damageRewritten: 6)
    first.memory = NodeList.Memory(resident: 1536, budget: 4 << 20)
    let lines = StatusReport(cluster: info(), nodes: [first]).lines(verbose: true)
    #expect(hasLine(lines, "leader", "00ff", "(system)"))
    #expect(hasLine(lines, "42 %", "1 min 15 s ago", "7          6"))
    #expect(hasLine(lines, "n1", "1.5 KiB", "4.0 MiB"))
  }

  @Test func rebalancingAndTheSchedulersViewAreShown() {
    let job = JobInfo(id: 7, kind: "move", state: "running", shards: [100], nodes: [], reason: "", waitsFor: "n3")
    let skipped: [RunningJobs.PassedOver] = [.init(node: "n1", state: "suspect"), .init(node: "n3", state: "suspect")]
    var report = StatusReport(cluster: info("degraded"), nodes: [node(1), node(3, state: "down")])
    report.running = RunningJobs(jobs: [job], balanced: false, passedOver: skipped)
    let lines = report.lines()
    #expect(hasLine(lines, "https://h:1", "suspect"))
    #expect(!hasLine(lines, "https://h:3", "suspect"))
    #expect(lines.contains("Not balanced yet: 1 move in progress, job 7 is waiting for n3."))
  }
}

@Suite struct LivenessTests {
  @Test func theProbeAndThePidFileDetermineTheState() {
    let timeout = PortProbe.failed(reason: "connection timed out")
    #expect(Liveness.classify(.refused, process: .unknown).text == "stopped (connection refused)")
    #expect(Liveness.classify(timeout, process: .unknown).text == "unreachable (connection timed out)")
    #expect(Liveness.classify(timeout, process: .exited).state == .stopped)
    #expect(Liveness.classify(.refused, process: .running).state == .unresponsive)
    #expect(Liveness.classify(.accepted, process: .exited).state == .unresponsive)
  }

  @Test func aProbeDistinguishesOpenAndClosedPorts() throws {
    let listener = try Listener(SocketAddress("127.0.0.1:0"))
    let closedPort = try freePorts(1)[0]
    let addresses = ["127.0.0.1:\(listener.address.port)", "127.0.0.1:\(closedPort)", "nonsense"]
    let probes = PortProbe.run(addresses, seconds: 60)
    // This later use keeps the listener open during the probe.
    let port = listener.address.port
    #expect(port > 0)
    #expect(probes == [.accepted, .refused, .failed(reason: "cannot resolve the address")])
  }
}
