import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Table `a` stands for a catalog. The first node leads its shard, and a session on the second one checks its version.
@Suite struct CatalogLeaseTests {
  private final class World {
    let reads: DirectReadTests.World
    let key: [UInt8]
    var harness: Harness { reads.harness }

    private let changer = SessionID(3)

    init() throws {
      reads = try DirectReadTests.World()
      key = StateKey.rowPrefix(reads.a) + reads.tables[0].key([.bytes(Array("version".utf8))])
      reads.harness.finalize()
      try reads.write([(key, [1])])
      reads.harness.pass(.seconds(1))
    }

    /// Checks the version, which also requests a lease.
    @discardableResult func isLeased(_ version: UInt8, at snapshot: Timestamp? = nil) -> Bool {
      reads.direct(at: 1) { $0.hasRow(key, equalTo: KeyValueTable.row([version]), at: snapshot) }
    }

    /// Returns whether a lease is obtained soon.
    func obtainsLease(_ version: UInt8) -> Bool {
      for _ in 0..<20 {
        if isLeased(version) { return true }
        harness.pass(.milliseconds(10))
      }
      return false
    }

    /// Locks the version and revokes the leases. Returns how long that took.
    @discardableResult func beginChange(at node: Int = 0) throws -> Nanoseconds {
      let start = harness.now
      let lock = SessionCall.lock([key], SessionLock(.update))
      try reads.run([.begin(.readCommitted, user: "ada"), lock, .revokeLeases(key)], at: node, in: changer)
      return harness.now - start
    }

    /// Returns whether the revocation needs no request.
    func revokesDirectly() -> Bool { reads.direct(in: changer) { $0.apply(.revokeLeases(key), in: .main) } }

    func continueChange(_ calls: [SessionCall]) throws { try reads.run(calls, in: changer) }
    func write(_ version: UInt8) -> SessionCall { .write([(key: key, row: KeyValueTable.row([version]))]) }
  }

  @Test func aLeaseConfirmsOnlyItsVersionAndExpires() throws {
    let world = try World()
    #expect(!world.isLeased(1))
    #expect(world.obtainsLease(1))
    #expect(!world.isLeased(2))
    world.harness.pass(RevocableLease.duration)
    #expect(!world.isLeased(1))
  }

  @Test func aRevocationIsDirectOnlyUnderTheLockAndWithoutLeases() throws {
    let world = try World()
    try world.continueChange([.begin(.readCommitted, user: "ada")])
    #expect(!world.revokesDirectly())
    #expect(world.obtainsLease(1))
    try world.continueChange([.lock([world.key], SessionLock(.update))])
    #expect(!world.revokesDirectly())
    try world.continueChange([.revokeLeases(world.key)])
    #expect(world.revokesDirectly())
  }

  @Test func onlyTheLeaderOfTheSystemShardKnowsItsDirectoryToBeTheLatest() throws {
    let world = try World()
    try world.continueChange([.refreshDirectory])
    for (position, machine) in world.harness.machines.enumerated() {
      let isLatest = world.reads.direct(at: position) { $0.hasLatestDirectory() }
      #expect(isLatest == machine.node.isLeader)
    }
  }

  @Test func aLeaseIsNotUsedForAnOlderSnapshot() throws {
    let world = try World()
    let old = try #require(world.reads.snapshot(of: [world.reads.a]))
    try world.beginChange()
    try world.continueChange([world.write(2), .commit])
    let new = try #require(world.reads.snapshot(of: [world.reads.a]))
    #expect(world.obtainsLease(2))
    #expect(world.isLeased(2, at: new))
    #expect(!world.isLeased(2, at: old))
  }

  @Test func noLeaseExistsFromTheRevocationUntilTheCommit() throws {
    let world = try World()
    #expect(world.obtainsLease(1))
    #expect(try world.beginChange() < .milliseconds(100))
    #expect(!world.obtainsLease(1))
    try world.continueChange([world.write(2), .storeWrites])
    #expect(!world.obtainsLease(1))
    try world.continueChange([.commit])
    #expect(world.obtainsLease(2))
  }

  @Test func aHolderThatDoesNotReplyIsWaitedOut() throws {
    let world = try World()
    #expect(world.obtainsLease(1))
    world.harness.isolated = [world.harness.machines[1].identity.node.rawValue]
    try world.beginChange()
    #expect(!world.isLeased(1))
  }

  @Test func aNewLeaderWaitsOutTheLeasesOfItsPredecessor() throws {
    let world = try World()
    #expect(world.obtainsLease(1))
    let shard = world.reads.shards.catalog.firstShard(of: world.reads.a)
    try world.reads.shards.execute(.transferLeadership(shard, to: world.harness.machines[2].identity.node))
    try world.beginChange(at: 2)
    #expect(!world.isLeased(1))
  }

}
