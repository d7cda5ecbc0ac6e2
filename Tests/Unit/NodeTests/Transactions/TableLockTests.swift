import FSEncoding
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// A session on the first node locks table `t`, as a conversion does. Table `c` stands for SQL's catalog.
@Suite struct TableLockTests {
  private final class World {
    let shards: ShardTests.World
    let table: Table
    private let anchor: (key: [UInt8], row: [UInt8])
    private let session = SessionID(1)
    var harness: Harness { shards.harness }

    /// Rows 1 and 20 are in different shards, unless the table is colocated.
    init(colocated: Bool = false) throws {
      let more = colocated ? #","colocation":"g""# : ""
      shards = try ShardTests.World(retention: .seconds(10), more: more)
      try shards.fill(30)
      if !colocated { try shards.split(at: 10) }
      let json = #"{"name":"c","columns":[{"name":"k","type":"int64"}],"primary_key":["k"]\#(more)}"#
      try shards.execute(.createTable(body: Array(json.utf8)))
      shards.harness.pass(.milliseconds(300))
      table = try #require(shards.catalog.table(named: "t"))
      let other = try #require(shards.catalog.table(named: "c"))
      anchor = (StateKey.rowPrefix(other.id) + other.key([.int64(1)]), other.row([]))
    }

    var lock: [SessionCall] {
      [
        .lock([anchor.key], SessionLock(.update)), .write([(anchor.key, anchor.row)]), .storeWrites,
        .lockTable(table.id),
      ]
    }

    func start(_ calls: [SessionCall]) {
      harness.machines[0].sessionReplies = []
      harness.start(calls, in: session, on: harness.machines[0])
    }

    var reply: SessionReply? { harness.machines[0].sessionReplies.first }

    @discardableResult func run(_ calls: [SessionCall]) throws -> [SessionResult] {
      start(calls)
      for _ in 0..<2_000 where reply == nil { harness.pass(.milliseconds(5)) }
      let reply = try #require(reply)
      try #require(reply.failure == nil)
      return reply.results
    }

    func beginAndLock() throws { try run([.begin(.readCommitted, user: "ada")] + lock) }
    func rollBack() { harness.rollBack(in: session, on: harness.machines[0]) }

    func moveLeaders(to index: Int) throws {
      for shard in shards.catalog.shards(of: table.id) {
        let node = harness.machines[index].identity.node
        #expect(try shards.execute(.transferLeadership(shard.id, to: node)).problem == nil)
      }
    }

    func path(_ key: Int) -> RowPath { RowPath(table: "t", key: Array("\(key)".utf8)) }
    func put(_ key: Int) -> Operation { .put(path(key), body: Array(#"{"v":"new"}"#.utf8), .none) }

    /// Sends a write to each shard, and checks that both wait.
    func startBlockedWrites(sourceLocation: SourceLocation = #_sourceLocation) -> [UInt64] {
      let requests = [1, 20].map { harness.request(harness.machines[1], put($0)) }
      harness.pass(.milliseconds(500))
      #expect(requests.compactMap(harness.reply).isEmpty, sourceLocation: sourceLocation)
      return requests
    }

    func statuses(_ requests: [UInt64]) -> [Int?] {
      for _ in 0..<100 where requests.contains(where: { harness.reply($0) == nil }) { harness.pass(.milliseconds(50)) }
      return requests.map { harness.reply($0).map { Int($0.status) } }
    }

    func expectDropped(sourceLocation: SourceLocation = #_sourceLocation) throws {
      for _ in 0..<200 where shards.catalog.table(table.id) != nil { harness.pass(.milliseconds(50)) }
      #expect(shards.catalog.table(table.id) == nil, sourceLocation: sourceLocation)
      try expectNoLocks(sourceLocation: sourceLocation)
    }

    func expectNoLocks(sourceLocation: SourceLocation = #_sourceLocation) throws {
      harness.pass(.seconds(1))
      let replicas = harness.machines.flatMap { $0.node.replicaSet.replicas }
      #expect(replicas.map(\.totals.transactions.participants).max() == 0, sourceLocation: sourceLocation)
      try shards.audit(sourceLocation: sourceLocation)
    }
  }

  @Test(arguments: [false, true])
  func writersWaitAndReadersContinueUntilARollback(colocated: Bool) throws {
    let world = try World(colocated: colocated)
    try world.beginAndLock()
    let writes = world.startBlockedWrites()
    #expect(try world.shards.keys() == Array(0..<30))
    try world.shards.audit()
    world.rollBack()
    #expect(world.statuses(writes) == [200, 200])
    try world.expectNoLocks()
  }

  @Test(arguments: [false, true])
  func aCommitEndsReadsAndWritesAndDropsTheTable(colocated: Bool) throws {
    let world = try World(colocated: colocated)
    try world.beginAndLock()
    let writes = world.startBlockedWrites()
    try world.run([.commit])
    let reads = [1, 20].map { world.harness.request(world.harness.machines[2], .get(world.path($0), columns: nil)) }
    #expect(world.statuses(writes + reads) == [404, 404, 404, 404])
    try world.expectDropped()
  }

  @Test func aSealedTableIsNotServedWhileItsDropIsDelayed() throws {
    let world = try World()
    // The shards' leader then has to forward the drop, which is lost.
    try world.moveLeaders(to: try #require(world.harness.machines.firstIndex { !$0.node.isLeader }))
    world.harness.interceptor = { _, payload in
      var rest = ByteWriter(continuing: Array(payload[..<PayloadEnvelope.byteCount]))
      for message in try PeerMessage.decodeAll(payload, from: PayloadEnvelope.byteCount) {
        if case .forward(_, _, _, _, .subscription(.replace)) = message { continue }
        message.encode(into: &rest)
      }
      return rest.bytes
    }
    try world.beginAndLock()
    try world.run([.commit])
    for operation in [world.put(1), world.put(20), .get(world.path(1), columns: nil), .scan(ScanQuery(table: "t"))] {
      #expect(try world.shards.execute(operation).problem?.code == .tableNotFound)
    }
    #expect(world.shards.catalog.table(named: "t") != nil)
    world.harness.interceptor = nil
    try world.shards.crashAll()
    try world.expectDropped()
  }

  @Test func aRollbackToASavepointKeepsTheTable() throws {
    let world = try World()
    try world.run([.begin(.readCommitted, user: "ada"), .savepoint("s")] + world.lock + [.rollBackTo(savepoint: "s")])
    try world.run([.commit])
    try world.expectNoLocks()
    #expect(try world.shards.execute(world.put(20)).status == 200)
  }

  @Test func theLockEndsWithItsCoordinator() throws {
    let world = try World()
    try world.beginAndLock()
    try world.harness.restart(0)
    world.harness.pass(.seconds(4))
    for key in [1, 20] { #expect(try world.shards.execute(world.put(key), at: 1).status == 200) }
    try world.expectNoLocks()
  }

  @Test func theLockSurvivesChangesOfLeader() throws {
    let world = try World()
    try world.beginAndLock()
    for index in [1, 2] { try world.moveLeaders(to: index) }
    let writes = world.startBlockedWrites()
    try world.run([.commit])
    #expect(world.statuses(writes) == [404, 404])
    try world.expectDropped()
  }

  @Test(arguments: [false, true], [false, true])
  func aSplitOrADetachWaitsForTheLock(colocated: Bool, commits: Bool) throws {
    let world = try World(colocated: colocated)
    // With a subscription, the drop waits for the job.
    try world.shards.execute(.feed(.subscribe(name: "s", table: nil, owner: "ada")))
    try world.beginAndLock()
    let shard = world.shards.catalog.firstShard(of: world.table.id)
    try world.shards.execute(.job(colocated ? .detach(shard, table: "t") : .split(shard, at: "5")))
    let writes = world.startBlockedWrites()
    #expect(world.shards.catalog.jobs.last?.isOver == false)
    if commits { try world.run([.commit]) } else { world.rollBack() }
    #expect(world.statuses(writes) == (commits ? [404, 404] : [200, 200]))
    world.harness.pass(.seconds(4))
    #expect(world.shards.catalog.jobs.last?.state == (commits ? .cancelled : .done))
    #expect(world.shards.catalog.placement(world.table.id)?.state == (commits ? .retained : .ready))
    try world.expectNoLocks()
  }

  @Test func theLockWaitsForTheIntentsOfAnotherTransaction() throws {
    let world = try World()
    let other = try world.shards.beginTransaction(.readCommitted, at: 1)
    // The rows exceed the buffer, so they are stored as intents.
    try world.shards.execute(.execute(ShardTests.World.batch(40..<43, bytes: 400_000), lock: nil), in: other, at: 1)
    let buffered = try world.shards.beginTransaction(.readCommitted, at: 1)
    try world.shards.execute(.execute(world.put(20), lock: nil), in: buffered, at: 1)
    world.start([.begin(.readCommitted, user: "ada")] + world.lock)
    world.harness.pass(.seconds(1))
    #expect(world.reply == nil)
    #expect(try world.shards.execute(.commit, in: other, at: 1).status == 200)
    world.harness.pass(.seconds(1))
    #expect(world.reply?.results.count == 5)
    #expect(try world.shards.execute(.commit, in: buffered, at: 1).problem?.code == .serializationFailure)
  }

  @Test(arguments: [false, true])
  func aFeedShowsTheDropFirstAndAtTheCommit(colocated: Bool) throws {
    let world = try World(colocated: colocated)
    try world.shards.execute(.feed(.subscribe(name: "s", table: nil, owner: "ada")))
    try world.shards.execute(world.put(1))
    try world.beginAndLock()
    guard case .committed(let timestamp) = try world.run([.commit])[0] else { throw Problem.unexpectedResponse }
    // The first feed meets the sealed shards, and the second the closed ones.
    for _ in 0..<2 {
      var (options, events) = (FeedOptions(subscription: "s"), [String]())
      options.follows = false
      var next: FeedCall? = .open(options)
      while let call = next {
        let page = try #require(try world.shards.execute(.feed(call), at: 1).page)
        next = page.next.map(FeedCall.next)
        for event in page.events {
          if case .dropped(let table, let mark) = event { events.append("drop \(table.name) \(mark.timestamp)") }
          if case .change(_, let table, _) = event { events.append(table.name) }
        }
      }
      #expect(events == ["t", "drop t \(timestamp)", "c"])
      world.harness.pass(.seconds(2))
    }
  }

  @Test func theRecordsOfAllShardsAreRead() throws {
    let world = try World()
    for (key, sequence) in [(1, 0), (20, 0), (21, 7)] {
      let name = IdempotencyKey(user: "ada", key: Array("k\(key)".utf8), sequence: UInt64(sequence))
      try world.shards.execute(.idempotent(name, world.put(key)))
    }
    try world.shards.split(at: 5)
    try world.beginAndLock()
    var (next, found) = (RecordPosition?(RecordPosition(shardKey: StateKey.rowPrefix(world.table.id))), [[UInt8]?]())
    while let position = next, case .records(let page) = try world.run([.readRecords(position)])[0] {
      (next, found) = (page.next, found + page.records.map(\.firstRow))
    }
    #expect(found == [world.table.key([.int64(1)]), world.table.key([.int64(20)]), nil])
  }
}
