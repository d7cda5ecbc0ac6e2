import FSPrimitives
import FSRaft
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Disk fencing: peers ignore a node that runs on a stale copy of its data directory, and tell it why.
@Suite struct FencingTests {
  private let world: Harness
  private let leader: Harness.Machine
  private let follower: Int
  private let other: Int

  init() throws {
    let world = try Harness(3)
    world.request(try world.elect(), Harness.createTable)
    let leader = try world.elect()
    let followers = world.machines.indices.filter { world.machines[$0] !== leader }
    (self.world, self.leader, follower, other) = (world, leader, followers[0], followers[1])
  }

  private func put(_ value: Int) throws {
    let reply = try #require(world.reply(world.request(leader, Harness.put(value))))
    #expect(reply.problem == nil)
    world.pass(.seconds(2))
  }

  private func restore(_ backup: MemoryFiles) throws {
    world.machines[follower].files = backup
    try world.restart(follower)
    world.pass(.seconds(3))
  }

  private var isFenced: Bool { world.machines[follower].node.failure?.text.contains("an old copy") == true }

  @Test func aCopyOfARunningNodeIsFencedAndCannotRestart() throws {
    let backup = world.machines[follower].files.copied()
    try put(1)
    try restore(backup)
    #expect(isFenced)
    try put(2)
    #expect(throws: OpenError.self) { try world.restart(follower) }
  }

  @Test func aCloneIsFencedHoweverOftenItHasStarted() throws {
    let clone = world.machines[follower].files.copied()
    try world.restart(follower)
    world.pass(.seconds(1))
    world.isolated = [UInt32(follower + 1)]
    for _ in 0..<3 { try restore(clone) }
    world.isolated = []
    world.pass(.seconds(1))
    #expect(isFenced)
  }

  /// The copy first ran with copies of the other nodes, as in a restore drill, so it considers the real nodes stale.
  @Test func aStaleCopyCannotFenceOtherNodes() throws {
    let drill = try Harness(3)
    for index in drill.machines.indices { drill.machines[index].files = world.machines[index].files.copied() }
    drill.isolated = [1, 2, 3]
    for index in drill.machines.indices { try drill.restart(index) }
    drill.isolated = []
    drill.pass(.seconds(2))
    try put(1)
    try restore(drill.machines[follower].files)
    try put(2)
    #expect(leader.node.failure == nil && world.machines[other].node.failure == nil)
    #expect(leader.notices.contains(.peerOutdated(NodeID(UInt32(follower + 1)))))
  }

  /// The copy and the lagging follower would form a majority in which no node has the write.
  @Test func aStaleCopyCannotElectALeaderThatLacksAnAcknowledgedWrite() throws {
    let backup = world.machines[follower].files.copied()
    world.machines[other].holdsLog = true
    try put(1)
    world.isolated = [leader.identity.node.rawValue, UInt32(follower + 1)]
    world.machines[other].holdsLog = false
    try world.restart(other)
    world.isolated = [leader.identity.node.rawValue]
    try restore(backup)
    #expect(isFenced && !world.machines[other].node.rows.isLeader)
    world.isolated = []
    let reply = world.reply(world.request(try world.elect(), Harness.get))
    #expect(reply?.status == 200)
  }

  /// Starts a process of the follower that opens its own links. Those of the other nodes stay as they are.
  private func startUnnoticed(on files: MemoryFiles) throws -> Harness.Machine {
    let identity = world.machines[follower].identity
    let node = try Harness.open(files, identity, of: 3, nonce: 1000, now: world.now)
    let machine = Harness.Machine(identity: identity, files: files, node: node)
    world.machines.append(machine)
    world.settle()
    for peer in [leader, world.machines[other]] { world.deliver(machine, .linkOpened(peer.identity.node)) }
    return machine
  }

  @Test(arguments: [false, true]) func aCloneDoesNotDisplaceItsRunningOriginal(hasMissedAWrite: Bool) throws {
    try put(1)
    let original = world.machines[follower]
    let copy = original.files.copied()
    if hasMissedAWrite { try put(2) }
    let clone = try startUnnoticed(on: copy)
    world.pass(.seconds(1))
    #expect(clone.node.isRejected && original.node.failure == nil)
    #expect(leader.node.clonedPeers + world.machines[other].node.clonedPeers != [])
    try put(3)
    #expect(original.node.rows.appliedIndex == leader.node.rows.appliedIndex)
  }

  /// After a loss of power, no packet closes the links to the old process.
  @Test func aRestartIsAcceptedEvenIfNoLinkHasClosed() throws {
    try put(1)
    let restarted = try startUnnoticed(on: world.machines[follower].files.copied())
    world.machines.removeLast()
    world.machines[follower] = restarted
    world.pass(.seconds(5))
    try put(2)
    #expect(restarted.node.failure == nil && restarted.node.rows.appliedIndex == leader.node.rows.appliedIndex)
    #expect(!leader.node.ownStatus().limits.contains { $0.contains("rejected") })
  }

  @Test func aLatePayloadOfAnUnobservedStartIsNoSignOfAClone() throws {
    try put(1)
    let machine = world.machines[follower]
    world.isolated = [machine.identity.node.rawValue]
    try world.restart(follower)
    world.pass(.seconds(1))
    // The first payload on a link has the boot history.
    world.deliver(machine, .linkClosed(leader.identity.node))
    world.deliver(machine, .linkOpened(leader.identity.node))
    world.deliver(machine, .turnEnded)
    let late = machine.effects.sends.filter { $0.to == leader.identity.node }
    #expect(!late.isEmpty)
    world.isolated = []
    try world.restart(follower)
    world.pass(.seconds(1))
    for send in late { world.deliver(leader, .received(from: machine.identity.node, payload: send.payload)) }
    world.pass(.seconds(1))
    #expect(leader.node.clonedPeers.isEmpty && machine.node.failure == nil)
  }

  @Test func thePeersReportAnOldCopyUntilTheOriginalReturns() throws {
    let original = world.machines[follower].files
    let backup = original.copied()
    try put(1)
    try restore(backup)
    func reportCount() -> Int {
      [leader, world.machines[other]].flatMap { $0.node.ownStatus().limits }.count {
        $0.contains("runs on an old copy")
      }
    }
    #expect(reportCount() > 0)
    try restore(original)
    #expect(reportCount() == 0)
  }

  @Test func aMovedDirectoryAndUnobservedRestartsAreNotFenced() throws {
    try put(1)
    world.isolated = [UInt32(follower + 1)]
    for _ in 0..<3 { try restore(world.machines[follower].files.copied()) }
    world.isolated = []
    try put(2)
    #expect(!isFenced && world.machines[follower].node.rows.appliedIndex == leader.node.rows.appliedIndex)
  }
}

@Suite struct PeerMemoryTests {
  private let member = Member(node: NodeID(2), incarnation: Incarnation(3))

  @Test func theListOfPeersHasItsGoldenBytes() {
    var memory = PeerMemory()
    memory.rejectedBy = NodeID(7)
    memory.noteStart(DirectoryMark(boot: 4, nonce: 5, sequence: 6), of: member)
    memory.versions.promise(.init(9))
    var body = Array("FSpeers2".utf8) + [1, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 1, 0, 0, 0, 1, 0, 9, 0, 2, 0, 0, 0]
    for number: UInt8 in 3...6 { body += [number, 0, 0, 0, 0, 0, 0, 0] }
    body += withUnsafeBytes(of: crc32c(body).littleEndian) { Array($0) }
    #expect(memory.nextWrite == PeerMemory.Write(offset: 16384, bytes: body))
  }

  @Test func aCorruptNewerSlotFallsBackToTheOlderSlot() {
    var (memory, file) = (PeerMemory(), [UInt8](repeating: 0, count: PeerMemory.fileBytes))
    for boot: UInt64 in 1...2 {
      memory.noteStart(DirectoryMark(boot: boot, nonce: 5, sequence: 6), of: member)
      let write = memory.nextWrite
      file.replaceSubrange(Int(write.offset)..<Int(write.offset) + write.bytes.count, with: write.bytes)
      memory.generation += 1
    }
    #expect(PeerMemory(file: file) == memory)
    for place in memory.nextWrite.bytes.indices {
      var torn = file
      torn[place] ^= 1
      #expect(PeerMemory(file: torn).mark(of: member)?.boot == 1)
    }
  }

  @Test func theLongestListFitsItsSlot() {
    var memory = PeerMemory()
    for number: UInt64 in 0..<500 {
      memory.noteStart(
        DirectoryMark(boot: 1, nonce: 1, sequence: 1), of: Member(node: NodeID(2), incarnation: Incarnation(number)))
    }
    #expect(memory.mark(of: member) == nil && memory.nextWrite.bytes.count <= PeerMemory.fileBytes / 2)
  }
}
