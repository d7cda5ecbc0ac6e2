import FSEncoding
import FSPrimitives
import FSRaft
import Testing

import struct FSTables.ClusterVersion
import struct FSTables.NodeRecord
import struct FSTables.VersionRange

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Rolling upgrades, in which `VersionRange.nextRelease` plays the new binary.
@Suite struct UpgradeTests {
  private typealias Machine = Harness.Machine
  private let next = ClusterVersion.testNote

  /// Returns three nodes with a table, of which those in `upgraded` run the new binary.
  private func makeWorld(upgraded: [UInt32] = [1, 2, 3], limits: NodeLimits = NodeLimits()) throws -> Harness {
    var resources = Harness.Resources(segmentBytes: 64 << 10, logBytesMax: 2 << 20, cacheBytesMax: 0)
    resources.versions = { upgraded.contains($0) ? .nextRelease : .release }
    let world = try Harness(3, limits: limits, resources: resources)
    world.request(try world.elect(), Harness.createTable)
    world.pass(.milliseconds(200))
    return world
  }

  private func restart(_ machine: Machine, with range: VersionRange, _ world: Harness) throws {
    world.resources.versions = { _ in range }
    try world.restart(try #require(world.machines.firstIndex { $0 === machine }))
  }

  private func wait(for id: UInt64, _ world: Harness) throws -> Reply {
    for _ in 0..<1000 where world.reply(id) == nil { world.pass(.milliseconds(10)) }
    return try #require(world.reply(id))
  }

  private func execute(_ operation: Operation, on machine: Machine, _ world: Harness) throws -> Reply {
    try wait(for: world.request(machine, operation), world)
  }

  private func leaderAndFollower(_ world: Harness) throws -> (Machine, Machine) {
    (try #require(world.machines.first { $0.node.isLeader }), try #require(world.machines.first { !$0.node.isLeader }))
  }

  private func versions(_ world: Harness) -> [ClusterVersion] { world.machines.map(\.node.catalog.clusterVersion) }

  private func startupError(_ machine: Machine, with range: VersionRange, _ world: Harness) -> String {
    do { try restart(machine, with: range, world) } catch { return "\(error)" }
    return "it started"
  }

  /// Passes every message to `isLost`, and drops those for which it returns true.
  private func filter(_ world: Harness, _ isLost: @escaping (NodeID, PeerMessage) -> Bool) {
    world.interceptor = { to, payload in
      var writer = ByteWriter(continuing: Array(payload[..<PayloadEnvelope.byteCount]))
      for message in try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount) where !isLost(to, message) {
        message.encode(into: &writer)
      }
      return writer.bytes
    }
  }

  @Test func aGatedCommandWorksOnlyAfterFinalizing() throws {
    let world = try makeWorld()
    let (leader, follower) = try leaderAndFollower(world)
    #expect(try execute(.upgrade(.setTestNote("a")), on: follower, world).problem?.code == .notSupported)
    #expect(try execute(.upgradeCommand(.setTestNote("a")), on: leader, world).problem?.code == .notSupported)
    for _ in 0..<2 { #expect(try execute(.upgrade(.finalize), on: follower, world).problem == nil) }
    #expect(try execute(.upgrade(.setTestNote("a")), on: follower, world).problem == nil)
    world.pass(.milliseconds(300))
    #expect(versions(world) == [next, next, next] && Set(world.machines.map(\.node.stateHash)).count == 1)
  }

  @Test func anOldNodeBlocksFinalizingAndTheOthersCanStillRollBack() throws {
    let world = try makeWorld(upgraded: [1, 2])
    let problem = try execute(.upgrade(.finalize), on: world.machines[2], world).problem
    #expect(problem?.detail.contains("n3 supports versions 3 to 4") == true)
    try restart(world.machines[0], with: .release, world)
    #expect(versions(world) == [.third, .third, .third])
  }

  @Test func aNodeThatIsDownOrHasYetToJoinBlocksFinalizing() throws {
    let world = try makeWorld()
    let (leader, follower) = try leaderAndFollower(world)
    _ = try execute(
      .setNode(NodeRecord(node: NodeID(4), incarnation: Incarnation(68), address: "n4")), on: leader, world)
    world.isolated = [follower.identity.node.rawValue]
    let detail = try #require(try execute(.upgrade(.finalize), on: leader, world).problem?.detail)
    #expect(detail.contains("\(follower.identity.node) is not responding") && detail.contains("n4 is not responding"))
  }

  @Test func aNodeThatIsRolledBackAfterTheSurveyPreventsTheCommit() throws {
    let world = try makeWorld()
    let (leader, follower) = try leaderAndFollower(world)
    var isPromising = false
    filter(world) { to, message in
      guard case .version(.poll(_, next)) = message, to == follower.identity.node else { return false }
      isPromising = true
      return true
    }
    let request = world.request(leader, .upgrade(.finalize))
    for _ in 0..<100 where !isPromising { world.pass(.milliseconds(10)) }
    try restart(follower, with: .release, world)
    world.interceptor = nil
    #expect(try wait(for: request, world).problem?.detail.contains("\(follower.identity.node) did not record") == true)
    #expect(versions(world) == [.third, .third, .third] && follower.node.failure == nil)
    #expect(startupError(leader, with: .release, world).contains("is being finalized at version 5"))
    try restart(follower, with: .nextRelease, world)
    _ = try world.elect()
    #expect(try execute(.upgrade(.finalize), on: follower, world).problem == nil)
  }

  @Test func aPromiseCountsOnlyOnceItIsDurable() throws {
    let world = try makeWorld()
    let machine = world.machines[0]
    #expect(machine.node.versionGuard.report(promising: next).promised == .third)
    world.deliver(machine, .turnEnded)
    machine.effects.peerMemory = nil
    world.deliver(machine, .peerMemoryWritten(isDurable: false))
    #expect(machine.node.versionGuard.report(promising: next).promised == .third)
    world.pass(.milliseconds(1200))
    #expect(machine.node.versionGuard.report(promising: next).promised == next)
  }

  @Test func aNodeThatMissedTheCommitCannotRollBackAndLearnsTheVersionFromASnapshot() throws {
    var limits = NodeLimits()
    (limits.checkpointLogBytes, limits.logRetainedBytesMax) = (20_000, 0)
    let world = try makeWorld(limits: limits)
    let (leader, away) = try leaderAndFollower(world)
    filter(world) { to, message in if case .raft = message { to == away.identity.node } else { false } }
    #expect(try execute(.upgrade(.finalize), on: leader, world).problem == nil)
    (world.isolated, world.interceptor) = ([away.identity.node.rawValue], nil)
    #expect(startupError(away, with: .release, world).contains("but this binary supports versions 3 to 4"))
    for number in 0..<100 { world.request(leader, .upgradeCommand(.setTestNote("\(number)"))) }
    world.pass(.seconds(1))
    #expect(away.node.catalog.clusterVersion == .third)
    world.isolated = []
    try restart(away, with: .nextRelease, world)
    for _ in 0..<100 where away.node.catalog.clusterVersion < next { world.pass(.milliseconds(100)) }
    #expect(away.notices.contains { if case .snapshotInstalled(.system, _) = $0 { true } else { false } })
    #expect(try execute(.upgrade(.setTestNote("last")), on: away, world).problem == nil)
    world.pass(.milliseconds(300))
    #expect(away.node.failure == nil && PeerMemory(file: away.files.peers).versions.finalized == next)
  }

  @Test func theCatalogStopsAnOldBinaryIfThePeersFileIsLost() throws {
    let world = try makeWorld()
    let (leader, follower) = try leaderAndFollower(world)
    #expect(try execute(.upgrade(.finalize), on: leader, world).problem == nil)
    follower.node.checkpointer.requestCheckpoints(2)
    world.pass(.seconds(2))
    follower.files.peers = [UInt8](repeating: 0, count: PeerMemory.fileBytes)
    #expect(startupError(follower, with: .release, world).contains("was finalized at version 5"))
  }

  /// Returns three nodes at an old cluster version, whose binary also supports the next one.
  private func makeUnfinalizedWorld(at version: ClusterVersion = .second) throws -> Harness {
    var resources = Harness.Resources()
    resources.versions = { _ in VersionRange(version...ClusterVersion(version.rawValue + 1)) }
    let world = try Harness(3, resources: resources)
    world.request(try world.elect(), Harness.createTable)
    world.pass(.milliseconds(200))
    return world
  }

  @Test(arguments: [ClusterVersion.first, .second])
  func aBinaryThatHasDroppedTheClusterVersionDoesNotStart(version: ClusterVersion) throws {
    let world = try makeUnfinalizedWorld(at: version)
    let error = startupError(world.machines[0], with: .release, world)
    #expect(error.contains("is at version \(version), but this binary supports versions 3 to 4. First run release 1.2"))
  }

  @Test(arguments: [true, false]) func aClusterThatWasFinalizedAtTheOldestVersionStarts(hasPeersFile: Bool) throws {
    let world = try makeUnfinalizedWorld()
    let (leader, follower) = try leaderAndFollower(world)
    #expect(try execute(.upgrade(.finalize), on: leader, world).problem == nil)
    world.pass(.milliseconds(300))
    if !hasPeersFile {
      follower.node.checkpointer.requestCheckpoints(2)
      world.pass(.seconds(2))
      follower.files.peers = [UInt8](repeating: 0, count: PeerMemory.fileBytes)
    }
    try restart(follower, with: .release, world)
    #expect(follower.node.versionClaim.finalized == .third)
  }

  @Test func aJoiningNodeStartsBeforeItKnowsTheVersion() throws {
    let world = try makeWorld(upgraded: [])
    let machine = try world.join(4)
    try restart(machine, with: .release, world)
    #expect(machine.node.versionClaim.finalized == .first)
    #expect(machine.node.versionClaim.conflict(withPeer: VersionClaim()) == nil)
    #expect(machine.node.versionClaim.conflict(withPeer: world.machines[0].node.versionClaim) == nil)
  }

  @Test func aConflictWithADroppedVersionAdvisesFinalizing() {
    var previous = VersionClaim(
      supported: VersionRange(ClusterVersion.second...ClusterVersion.third), finalized: .second)
    let current = VersionClaim(finalized: .third)
    let conflicts = [
      VersionClaim().conflict(withPeer: previous), current.conflict(withPrimaryAt: .second),
      previous.conflict(withPrimaryAt: .third),
    ]
    for conflict in conflicts { #expect(conflict?.contains("First run release 1.2") == true) }
    previous.finalized = .third
    #expect(VersionClaim().conflict(withPeer: previous) == nil && previous.conflict(withPrimaryAt: .third) == nil)
  }

  @Test func anOldNodeStopsWhenAPeerTellsItTheVersion() throws {
    let world = try makeWorld(upgraded: [])
    let machine = try world.join(4)
    world.deliver(machine, .clusterVersionHeard(next))
    world.settle()
    #expect(machine.node.failure?.text.contains("was finalized at version 5") == true)
    #expect(startupError(machine, with: .release, world).contains("was finalized at version 5"))
  }

  @Test func aNewClusterStartsAtItsVersionEvenWithoutAllNodes() throws {
    let world = try Harness(3)
    world.isolated = [1, 2, 3]
    for machine in world.machines {
      machine.files = MemoryFiles(
        pages: formatLane(identity: machine.identity, initialVoters: Harness.initialVoters(3)))
      machine.files.peers = PeerMemory.initialFile(at: next)
      try restart(machine, with: .nextRelease, world)
    }
    world.isolated = [3]
    _ = try world.elect()
    world.pass(.milliseconds(300))
    #expect(versions(world) == [next, next, .first])
  }

  @Test func quorumRecoveryKeepsAVersionThatASurvivorKnows() throws {
    let world = try makeWorld()
    let (leader, survivor) = try leaderAndFollower(world)
    filter(world) { to, message in if case .raft = message { to == survivor.identity.node } else { false } }
    #expect(try execute(.upgrade(.finalize), on: leader, world).problem == nil)
    world.deliver(survivor, .clusterVersionHeard(next))
    let lost = world.machines.filter { $0 !== survivor }.map(\.identity.node)
    (world.isolated, world.interceptor) = (Set(lost.map(\.rawValue)), nil)
    world.pass(.seconds(2))
    #expect(survivor.node.catalog.clusterVersion == .third)
    #expect(try execute(.recover(lost: lost), on: survivor, world).problem == nil)
    world.pass(.seconds(3))
    #expect(survivor.node.catalog.clusterVersion == next)
  }

  @Test func peersNeedRangesThatContainTheHigherVersion() {
    let (old, new) = (VersionClaim(finalized: .third), VersionClaim(supported: .nextRelease, finalized: .third))
    let finalized = VersionClaim(supported: .nextRelease, finalized: next)
    let later = VersionClaim(supported: VersionRange(next...ClusterVersion(9)), finalized: next)
    for (a, b, isCompatible) in [(old, new, true), (new, finalized, true), (new, later, true), (old, finalized, false)]
    {
      #expect((a.conflict(withPeer: b) == nil) == isCompatible && (b.conflict(withPeer: a) == nil) == isCompatible)
    }
    #expect(new.conflict(withPrimaryAt: next) != nil && later.conflict(withPrimaryAt: .third) != nil)
    #expect(finalized.conflict(withPrimaryAt: .third) == nil && finalized.conflict(withPrimaryAt: next) == nil)
  }

  @Test func versionMessagesHaveTheirGoldenBytes() throws {
    let report = VersionReport(
      incarnation: Incarnation(4), supported: VersionRange(ClusterVersion(1)...ClusterVersion(3)),
      promised: ClusterVersion(2), release: "r")
    let messages: [PeerMessage] = [
      .version(.poll(id: 7, promise: ClusterVersion(2))), .version(.report(id: 7, report)),
    ]
    var writer = ByteWriter()
    for message in messages { message.encode(into: &writer) }
    let expected = ["490b000000", "0107000000000000000200", "4919000000", "020700000000000000", "0400000000000000"]
    #expect(Hex.encode(writer.bytes) == expected.joined() + "0100030002000172")
    #expect(try PeerMessage.decodeAll(writer.bytes) == messages)
  }
}
