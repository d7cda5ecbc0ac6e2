import FSEncoding
import FSPrimitives
import FSRaft
import Testing

import enum FSTables.ClusterSetting
import struct FSTables.ClusterVersion
import struct FSTables.NodeRecord
import struct FSTables.SettingCommand
import struct FSTables.VersionRange

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

@Suite struct ClusterSettingsTests {
  private typealias Machine = Harness.Machine

  private func makeWorld(
    limits: NodeLimits = NodeLimits(),
    _ configure: (inout Harness.Resources) -> Void = { _ in }
  ) throws -> Harness {
    var resources = Harness.Resources(segmentBytes: 64 << 10, logBytesMax: 2 << 20, cacheBytesMax: 0)
    resources.versions = { _ in VersionRange(ClusterVersion.second...VersionRange.release.newest) }
    configure(&resources)
    let world = try Harness(3, limits: limits, resources: resources)
    _ = try world.elect()
    world.pass(.milliseconds(200))
    world.finalize()
    return world
  }

  private func execute(_ operation: Operation, on machine: Machine, _ world: Harness) throws -> Reply {
    let id = world.request(machine, operation)
    for _ in 0..<1000 where world.reply(id) == nil { world.pass(.milliseconds(10)) }
    return try #require(world.reply(id))
  }

  private func leader(_ world: Harness) throws -> Machine { try #require(world.machines.first { $0.node.isLeader }) }
  private func follower(_ world: Harness) throws -> Int {
    try #require(world.machines.firstIndex { !$0.node.isLeader })
  }

  private func set(_ setting: ClusterSetting, _ text: String?, _ world: Harness) throws {
    let command = SettingCommand(setting, try text.map { try setting.parse($0) })
    #expect(try execute(.settings(change: command), on: try leader(world), world).problem == nil)
    world.pass(.milliseconds(200))
  }

  private func lease(_ world: Harness) throws -> Nanoseconds {
    try #require(try leader(world).node.lane.system.raft.leaseExpiry) - world.now
  }

  @Test func everySettingChangesWhatTheNodesUseUntilItIsReset() throws {
    let world = try makeWorld { $0.placement.deadAfter = .seconds(77) }
    for setting in ClusterSetting.allCases {
      guard let own = world.machines[0].node.settings.value(of: setting) else { continue }
      let text = try #require(["off", "2s", "9s", "64MiB", "2MiB/s"].last { (try? setting.parse($0)) != nil })
      let value = try setting.parse(text)
      #expect(value != own)
      try set(setting, text, world)
      #expect(world.machines.allSatisfy { $0.node.settings.value(of: setting) == value }, "\(setting)")
      try set(setting, nil, world)
      #expect(world.machines.allSatisfy { $0.node.settings.value(of: setting) == own }, "\(setting)")
    }
    #expect(world.machines[1].node.settings.placement.deadAfter == .seconds(77))
  }

  @Test func aNodeThatWasAwayLearnsASettingFromASnapshot() throws {
    var limits = NodeLimits()
    limits.checkpointLogBytes = 20_000
    limits.logRetainedBytesMax = 0
    let world = try makeWorld(limits: limits)
    let away = world.machines[try follower(world)]
    world.isolated = [away.identity.node.rawValue]
    try set(.deadAfter, "9s", world)
    for number in 0..<100 {
      world.request(try leader(world), .settingCommand(SettingCommand(.transactionSize, UInt64(1_000_000 + number))))
    }
    world.pass(.seconds(1))
    world.isolated = []
    world.connect()
    for _ in 0..<100 where away.node.settings.placement.deadAfter != .seconds(9) { world.pass(.milliseconds(100)) }
    #expect(away.notices.contains { if case .snapshotInstalled(.system, _) = $0 { true } else { false } })
    #expect(away.node.settings.placement.deadAfter == .seconds(9))
  }

  @Test func followersPromiseNoMoreThanARestartWouldHonor() throws {
    let world = try makeWorld()
    for machine in world.machines { machine.holdsPeerMemory = !machine.node.isLeader }
    try set(.electionTimeout, "2s", world)
    #expect(world.machines.allSatisfy { $0.node.settings.raft.electionTimeoutMin == .seconds(2) })
    #expect(try lease(world) <= .milliseconds(270))
  }

  @Test func theQuarantineRisesAtOnceAndFallsAfterThePromisesHaveExpired() throws {
    let world = try makeWorld()
    let index = try follower(world)
    let machine = world.machines[index]
    try set(.electionTimeout, "2s", world)
    #expect(try lease(world) > .milliseconds(1600))
    try set(.electionTimeout, "100ms", world)
    #expect(try lease(world) <= .milliseconds(90))
    try world.restart(index)
    #expect(machine.node.lane.system.raft.votesWithheldUntil == world.now + .seconds(2))
    world.pass(.milliseconds(1900))
    #expect(PeerMemory(file: machine.files.peers).quarantine == .seconds(2))
    world.pass(.milliseconds(200))
    #expect(PeerMemory(file: machine.files.peers).quarantine == RaftSettings.standardElectionTimeout)
  }

  @Test(arguments: [(UInt64(100), "100ms"), (2000, "2s")])
  func aFailoverTakesAsLongAsTheSettingSays(milliseconds: UInt64, text: String) throws {
    let world = try makeWorld()
    let old = try leader(world)
    let term = old.node.lane.system.raft.term
    try set(.electionTimeout, text, world)
    world.pass(.seconds(1))
    #expect(old.node.isLeader && old.node.lane.system.raft.term == term)
    world.isolated = [old.identity.node.rawValue]
    let start = world.now
    for _ in 0..<1000 where !world.machines.contains(where: { $0 !== old && $0.node.isLeader }) {
      world.pass(.milliseconds(5))
    }
    let time = UInt64((world.now - start).wholeMilliseconds)
    #expect(time >= milliseconds / 2 && time <= 2 * milliseconds + 20)
  }

  private func timeouts(_ world: Harness) -> [Nanoseconds] {
    world.machines.map(\.node.settings.raft.electionTimeoutMin)
  }

  /// As on a slow network, every leader is deposed before it has a reply.
  @Test func failingElectionsLengthenTheTimeoutForAMinute() throws {
    let world = try makeWorld()
    try set(.electionTimeout, "100ms", world)
    world.interceptor = { _, payload in
      try Harness.dropping(from: payload) { if case .appendReply = $0.body { true } else { false } }
    }
    world.pass(.seconds(10))
    #expect(timeouts(world).allSatisfy { $0 == .seconds(2) })
    #expect(world.machines[0].node.ownStatus().limits.contains { $0.contains("elections kept failing") })
    world.interceptor = nil
    world.pass(.seconds(60))
    #expect(timeouts(world).allSatisfy { $0 == .milliseconds(100) })
  }

  @Test func aLostQuorumDoesNotLengthenTheTimeout() throws {
    let world = try makeWorld()
    world.isolated = [1, 2, 3]
    world.pass(.seconds(10))
    #expect(timeouts(world).allSatisfy { $0 == RaftSettings.standardElectionTimeout })
  }

  /// Returns the error with which the cluster rejects n4.
  private func join(_ protection: StorageProtection, _ world: Harness, restarting: StorageProtection? = nil) throws
    -> ErrorCode?
  {
    world.resources.storage = { _ in protection }
    let node = try world.join(4).identity
    let record = NodeRecord(node: node.node, incarnation: node.incarnation, address: "n4:1")
    #expect(try execute(.setNode(record), on: try leader(world), world).problem == nil)
    world.pass(.milliseconds(100))
    world.connect()
    world.pass(.milliseconds(1200))
    if let restarting {
      world.resources.storage = { _ in restarting }
      try world.restart(3)
      world.pass(.milliseconds(200))
    }
    return try execute(.changeMembers(.nodes(add: [node.node], remove: [])), on: try leader(world), world).problem?.code
  }

  @Test(arguments: [UInt32(1), 2]) func oneEncryptingVoterKeepsPlaintextOut(encrypting: UInt32) throws {
    func world() throws -> Harness { try makeWorld { $0.storage = { $0 == encrypting ? .encrypted : .plaintext } } }
    #expect(try join(.plaintext, try world()) == .forbidden)
    #expect(try join(.encrypted, try world(), restarting: .plaintext) == .forbidden)
    #expect(try join(.plaintext, try world(), restarting: .plaintextByChoice) == nil)
    #expect(try join(.encrypted, try world()) == nil)
  }

  @Test func requiredEncryptionCannotBeOverridden() throws {
    for protection in [StorageProtection.plaintextByChoice, .encrypted] {
      let world = try makeWorld()
      try set(.requireEncryption, "on", world)
      #expect(try join(protection, world) == (protection == .encrypted ? nil : .forbidden))
    }
  }

  @Test func promisesClaimsAndQuarantinesHaveTheirGoldenBytes() throws {
    let reply = AppendReply(
      outcome: .accepted(match: LogIndex(1), received: LogIndex(2)), sentAt: .zero, readRound: 3, quiesces: true,
      promiseMilliseconds: 2000)
    var writer = ByteWriter()
    reply.encode(into: &writer)
    #expect(writer.bytes == [1, 1, 2, 0, 0, 0, 0, 0, 0, 0, 0, 3, 0, 3, 0xD0, 7])
    #expect(try decode(writer.bytes) { (reader) throws(DecodeError) in try AppendReply(from: &reader) } == reply)

    let claim = PeerMessage.storage(StorageClaim(incarnation: Incarnation(1), boot: 2, protection: .encrypted))
    writer = ByteWriter()
    claim.encode(into: &writer)
    #expect(writer.bytes == [94, 17, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 2])
    #expect(try PeerMessage.decodeAll(writer.bytes) == [claim])

    var memory = PeerMemory()
    memory.quarantine = .seconds(2)
    let slot = memory.nextWrite.bytes
    #expect(
      slot[20] == 1 && slot[28..<56].allSatisfy { $0 == 0 } && slot[56..<64] == [0, 0x94, 0x35, 0x77, 0, 0, 0, 0])
    #expect(PeerMemory(file: slot).quarantine == .seconds(2) && PeerMemory(file: slot).records.isEmpty)
  }
}
