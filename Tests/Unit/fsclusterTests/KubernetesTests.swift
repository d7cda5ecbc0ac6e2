import FSPrimitives
import FSRaft
import Foundation
import Testing

@testable import FSAdmin
@testable import fscluster

private func makePod(_ ordinal: Int, _ more: [String: String] = [:]) throws -> Pod {
  try Pod(
    environment: ["POD_NAME": "db-\(ordinal)", "POD_NAMESPACE": "shop", "POD_IP": "10.0.0.1"].merging(more) { $1 })
}

@Suite struct PodTests {
  @Test func onlyAddressesInTheStatefulSetHaveAnOrdinal() throws {
    let addresses = ["db-12.db-peers.shop.svc:7101", "db-1.db-peers.other.svc:7101", "10.0.0.4:7101", ""]
    let pod = try makePod(0)
    let ordinals: [Int?] = addresses.map { pod.ordinal(at: $0) }
    #expect(ordinals == [12, nil, nil, nil])
  }

  @Test func podsNeverChooseTheSameName() throws {
    let used = [1, 2, 3, 4, 101].map { NodeID($0) }
    let chosen: [UInt32] = try [0, 3, 4, 99].map { try makePod($0).nextNode(after: used).rawValue }
    #expect(chosen == [201, 104, 5, 100])
  }

  @Test func aZoneLabelBecomesAValidSetting() throws {
    #expect(try makePod(0, ["POD_ZONE": "eu.west_1"]).zone == "eu-west-1")
    #expect(try makePod(0, ["POD_ZONE": ""]).zone == nil)
  }

  @Test(arguments: [["POD_NAME": "db"], ["FS_CERTIFICATE_LIFETIME": "5s"], ["FS_CERTIFICATE_HOSTS": "a,b/c"]])
  func invalidVariablesAreRejected(_ variables: [String: String]) {
    #expect(throws: CommandError.self) { try makePod(0, variables) }
  }
}

@Suite struct BootstrapClaimsTests {
  /// Decides for a volume with incarnation 7. `claims` are the incarnations in the ConfigMap, by ordinal.
  private func decide(_ ordinal: Int, _ claims: [Int: UInt64], isFormed: Bool = false) -> BootstrapClaims.Decision {
    var entries = isFormed ? [BootstrapClaims.formedKey: "true"] : [:]
    for (ordinal, claim) in claims { entries[BootstrapClaims.key(of: ordinal)] = Incarnation(claim).digits }
    return BootstrapClaims(entries: entries).decide(ordinal: ordinal, incarnation: Incarnation(7))
  }

  @Test func aVolumeIsFormattedOnlyWhenAllThreeClaimsExist() {
    #expect(decide(0, [:]) == .claim)
    #expect(decide(0, [0: 7, 2: 9]) == .wait(for: [1]))
    let claims: [(UInt32, UInt64)] = [(1, 7), (2, 8), (3, 9)]
    let voters = claims.map { Member(node: NodeID($0.0), incarnation: Incarnation($0.1)) }
    #expect(decide(0, [0: 7, 1: 8, 2: 9], isFormed: true) == .format(initialVoters: voters))
  }

  @Test func anotherVolumesClaimIsReplacedOnlyWhileTheSetIsIncomplete() {
    #expect(decide(0, [0: 6, 1: 8]) == .claim)
    #expect(decide(0, [0: 6, 1: 8, 2: 9]) == .join)
  }

  @Test func laterPodsAndPodsOfAFormedClusterNeverClaim() {
    #expect(decide(3, [:]) == .join)
    #expect(decide(0, [:], isFormed: true) == .join)
  }
}

@Suite struct MembershipPlannerTests {
  /// Returns the step of the agent of node `own`. `nodes` lists `NUMBER`, `NUMBER:MEMBER` or `NUMBER:MEMBER:STATE`,
  /// where a member of `-` is none. `leader` leads the system shard.
  private func step(
    of own: UInt32, _ nodes: String, replicas: Int?, change: String? = nil, leader: String = "n2",
    isRunning: Bool = true
  ) throws -> MembershipPlanner.Step? {
    let pod = try makePod(Int(own % 100) - 1)
    let listed = try nodes.split(separator: " ").map { (text) throws -> NodeList.Node in
      let parts = text.split(separator: ":").map(String.init)
      let number = try #require(Int(parts[0]))
      let member = parts.count > 1 ? parts[1] : "voter"
      let address = number == 50 ? "10.0.0.9:7101" : pod.address(of: number % 100 - 1)
      let leading = NodeList.Replica(shard: 1, role: "leader", term: 1, commitIndex: 9, appliedIndex: 9)
      return NodeList.Node(
        id: "n\(number)", address: "https://" + address,
        state: parts.count > 2 ? parts[2] : "up", member: member == "-" ? nil : member,
        replicas: "n\(number)" == leader ? [leading] : [])
    }
    let view = MembershipView(nodes: listed, change: change.map { NodeList.Change(state: $0, voters: []) }, index: nil)
    let node = PodNode(cluster: "", number: own, peers: ["n1": "", "n2": "", "n3": ""])
    return MembershipPlanner(pod: pod, node: node, view: view, replicas: replicas, isRunning: isRunning).nextStep()
  }

  @Test func aNewNodeReplacesItsPredecessorOnceItRuns() throws {
    let replace = MembershipRequest(add: "n101", remove: "n1")
    #expect(try step(of: 101, "1:voter:down 2 3 101:-", replicas: 3) == .change(replace))
    #expect(try step(of: 101, "1:voter:down 2 3 101:-:down", replicas: 3) == .change(replace))
    #expect(
      try step(of: 101, "1:voter:down 2 3 101:-:down", replicas: 3, isRunning: false)
        == .wait(reason: "waiting for n101 to start"))
    #expect(try step(of: 2, "1:voter:down 2 3 101:-", replicas: 3) == nil)
    #expect(try step(of: 2, "1:-:down 2 3 101", replicas: 3) == .deregister("n1"))
  }

  @Test func surplusPodsAreRemovedTogetherButNodesOutsideTheStatefulSetStay() throws {
    #expect(try step(of: 1, "1 2 3 4 5 50", replicas: 3) == .change(MembershipRequest(remove: "n4,n5")))
  }

  @Test(arguments: [nil, 0, 1, 2, 5] as [Int?])
  func nothingIsRemovedWithoutAValidLowerCount(_ replicas: Int?) throws {
    #expect(try step(of: 1, "1 2 3 4 5", replicas: replicas) == nil)
  }

  @Test func aLeavingNodeDoesNotRejoinWhileTheAPIServerIsDown() throws {
    #expect(try step(of: 4, "1 2 3 4:-", replicas: nil, change: "tables") == .wait(reason: "n4 is not a member"))
  }

  @Test func threeVotersAlwaysRemain() throws {
    #expect(try step(of: 1, "1 2 4", replicas: 3) == nil)
  }

  @Test func aJoinThatCannotFinishIsCancelled() throws {
    #expect(try step(of: 1, "1 2 3 4:joining:down", replicas: 3, change: "learning") == .cancel)
    #expect(try step(of: 5, "1 2 3 4:joining:down 5:-", replicas: 5, change: "learning") == .cancel)
    #expect(try step(of: 1, "1 2 3 4:joining:down", replicas: 5, change: "learning") != .cancel)
  }

  @Test func aJoiningNodeRequestsALeaderThatItKnows() throws {
    let next = try step(of: 4, "1 2 3 4:joining 5", replicas: 5, change: "learning", leader: "n5")
    #expect(next == .transferLeadership(to: "n1"))
  }
}

@Test func aVolumesClaimSurvivesARestartButNotItsNode() throws {
  let volume = PodVolume(path: FileManager.default.temporaryDirectory.path + "/pod-volume-\(UUID())")
  try makePodDirectory(volume.path)
  defer { try? FileManager.default.removeItem(atPath: volume.path) }
  let claim = try volume.claim()
  #expect(try volume.claim() == claim)

  let cluster = ClusterFile(name: "shop", id: String(repeating: "ab", count: 16), nodes: [:])
  let node = PodNode(cluster: cluster.id, number: 1, peers: ["n1": "db-0:7101"])
  try volume.format(node, claim, of: cluster, initialVoters: .unknown)
  try volume.deleteScaledAwayNode()
  #expect(try volume.node() == node)

  try volume.markScaledAway()
  try volume.deleteScaledAwayNode()
  #expect(try volume.node() == nil)
  #expect(try volume.claim() != claim)
}
