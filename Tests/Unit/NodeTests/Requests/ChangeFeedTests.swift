import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Change feeds of table `t`, which has integer keys and the text column `v`.
@Suite struct ChangeFeedTests {
  /// A consumer. It describes a change as `table op key before>after`.
  private final class Feed {
    let world: ShardTests.World
    let node: Int
    private var next: FeedCall?
    private(set) var checkpoint = Timestamp.zero
    private(set) var problem: Problem?
    private(set) var times: [DateTime] = []
    var hasEnded: Bool { next == nil }

    init(_ world: ShardTests.World, _ options: FeedOptions, at node: Int = 1) {
      var options = options
      options.user = "ada"
      (self.world, self.node, next) = (world, node, .open(options))
    }

    /// Returns the events of the next page, without checkpoints.
    func page() throws -> [String] {
      guard let call = next.take() else { return [] }
      let reply = try world.execute(.feed(call), at: node)
      (problem, next) = (reply.problem, reply.page?.next.map(FeedCall.next))
      return (reply.page?.events ?? []).compactMap(describe)
    }

    /// Returns the events up to the present.
    @discardableResult func read() throws -> [String] {
      let now = try #require(try world.execute(.takeTimestamps(1)).snapshot)
      var events: [String] = []
      while !hasEnded, checkpoint < now { events += try page() }
      return events
    }

    private func describe(_ event: FeedEvent) -> String? {
      switch event {
      case .created(let table, _): return "create \(table.name)"
      case .dropped(let table, _): return "drop \(table.name)"
      case .checkpoint(let mark): checkpoint = mark.timestamp
      case .sql(let change): return "sql \(change.table)"
      case .change(let change, let table, let time), .row(let change, let table, let time):
        times.append(time)
        var key: [UInt8] = []
        change.key.withBytes { table.appendJSON(key: $0, to: &key) }
        let (before, after) = (Self.value(change.before, table), Self.value(change.after, table))
        return "\(table.name) \(String(decoding: key, as: UTF8.self)) \(before)>\(after)"
      }
      return nil
    }

    private static func value(_ row: [UInt8]?, _ table: Table) -> String {
      guard case .text(let text)? = row?.withBytes({ table.values(row: $0) }).first else { return "" }
      return String(decoding: text.prefix(8), as: UTF8.self)
    }
  }

  private func world(colocated: Bool = false, _ adjust: (inout ChangeSettings) -> Void = { _ in }) throws
    -> ShardTests.World
  {
    try ShardTests.World(retention: .seconds(10), more: colocated ? #","colocation":"g""# : "") { adjust(&$0.changes) }
  }

  private func path(_ key: Int, _ table: String = "t") -> RowPath { RowPath(table: table, key: Array("\(key)".utf8)) }
  private func put(_ key: Int, _ value: String, in table: String = "t") -> Operation {
    .put(path(key, table), body: Array(#"{"v":"\#(value)"}"#.utf8), .none)
  }

  private func create(_ name: String, colocated: Bool = false) -> Operation {
    let columns = #"[{"name":"k","type":"int64"},{"name":"v","type":"text"}]"#
    let more = colocated ? #","colocation":"g""# : ""
    return .createTable(body: Array(#"{"name":"\#(name)","columns":\#(columns),"primary_key":["k"]\#(more)}"#.utf8))
  }

  /// Each operation is a key and a value; nil deletes the row.
  private func batch(_ operations: [(Int, String?)]) -> Operation {
    let list = operations.map { key, value in
      let change = value.map { #""op":"put","row":{"v":"\#($0)"}"# } ?? #""op":"delete""#
      return #"{\#(change),"table":"t","key":\#(key)}"#
    }
    return .batch(body: Array(#"{"operations":[\#(list.joined(separator: ","))]}"#.utf8))
  }

  private func subscribe(_ world: ShardTests.World, to table: String? = nil) throws {
    try #require(try world.execute(.feed(.subscribe(name: "s", table: table, owner: "ada")), at: 2).status == 201)
  }

  private func retainedBytes(_ world: ShardTests.World) -> UInt64 {
    world.harness.machines.flatMap { $0.node.replicaSet.replicas.dropFirst() }.reduce(0) {
      $0 + $1.machine.totals.changes.bytes
    }
  }

  /// The system shard commits every second while a feed runs, and its followers used to learn of that with the next heartbeat.
  @Test func aRoundOnAFollowerDoesNotWaitForAHeartbeatOfTheSystemShard() throws {
    let world = try world()
    let harness = world.harness
    let follower = try #require(harness.machines.firstIndex { !$0.node.isLeader })
    var cursor = try #require(try world.execute(.feed(.open(FeedOptions(table: "t"))), at: follower).page?.next)
    var waits = 0
    for round in 0..<20 {
      harness.pass(.milliseconds(5))
      try world.execute(put(round, "a"))
      // Any command of the system shard advances the catalog's version.
      #expect(try world.execute(.pinSnapshot(owner: "ada", milliseconds: 100)).status == 201)
      cursor.pollAt = .zero
      cursor.checkpointAt = .zero
      let id = harness.request(harness.machines[follower], .feed(.next(cursor)))
      var ticks = 0
      while harness.reply(id) == nil {
        harness.pass(.milliseconds(5))
        ticks += 1
      }
      if ticks > 2 { waits += 1 }
      cursor = try #require(harness.reply(id)?.page?.next)
    }
    #expect(waits == 0)
  }

  @Test func everyKindOfWriteAppearsWithItsNetEffect() throws {
    let world = try world()
    try world.execute(put(1, "old"))
    let feed = Feed(world, FeedOptions(table: "t"))
    #expect(try feed.page() == [] && feed.checkpoint > .zero)
    try world.execute(put(1, "a"))
    try world.execute(.patch(path(1), body: Array(#"{"v":"b"}"#.utf8), .none))
    try world.execute(.put(path(1), body: Array(#"{"v":"no"}"#.utf8), .ifNoneMatch))
    try world.execute(batch([(1, nil), (1, "c"), (2, "gone"), (2, nil), (3, "x"), (3, "d")]))
    #expect(try world.execute(batch([(4, "no"), (5, nil)])).status == 404)
    try world.execute(batch([(1, "e"), (1, nil)]))
    #expect(try feed.read() == ["t 1 old>a", "t 1 a>b", "t 1 b>c", "t 3 >d", "t 1 c>"])
    try world.audit()
  }

  @Test func aSnapshotIsFollowedByTheLaterChanges() throws {
    let world = try world { $0.pageBytes = 100 }
    try world.fill(30)
    try world.split(at: 15)
    let feed = Feed(world, FeedOptions(snapshot: true))
    var events = try feed.page() + feed.page()
    try world.execute(batch([(0, nil), (29, "y"), (30, "z")]))
    try world.split(at: 20)
    events += try feed.read()
    #expect(events.dropLast(3) == ["create t"] + (0..<30).map { "t \($0) >x" })
    #expect(events.suffix(3).sorted() == ["t 0 x>", "t 29 x>y", "t 30 >z"])
    world.harness.pass(.milliseconds(100))
    #expect(world.catalog.pins.isEmpty)
  }

  @Test(arguments: [false, true]) func aSubscriptionKeepsChangesThroughReshardingAndRestarts(colocated: Bool) throws {
    let world = try world(colocated: colocated) { ($0.roundEntries, $0.pageBytes) = (16, 200) }
    try subscribe(world, to: "t")
    try world.fill(40)
    if colocated { #expect(try world.run(.detach(world.shards[0], table: "t")) == .done) }
    let feed = Feed(world, FeedOptions(subscription: "s"))
    var events = try feed.page()
    try world.split(at: 20)
    try world.audit()
    try world.execute(batch([(1, "a"), (39, "b")]))
    events += try feed.page()
    world.harness.pass(.seconds(1))
    #expect(try world.run(.merge(world.catalog.shards(of: world.catalog.userTables[0].id)[0].id)) == .done)
    try world.audit()
    events += try feed.read()
    let all = ((0..<40).map { "t \($0) >x" } + ["t 1 x>a", "t 39 x>b"]).sorted()
    #expect(events.sorted() == all)
    try world.crashAll()
    #expect(try Feed(world, FeedOptions(subscription: "s"), at: 2).read().sorted() == all)
  }

  @Test func acknowledgedChangesAreRemovedAndCapturingEndsWithTheSubscription() throws {
    let world = try world { $0.retention = .seconds(2) }
    try subscribe(world)
    try world.fill(100, bytes: 5000)
    world.harness.pass(.seconds(8))
    let feed = Feed(world, FeedOptions(subscription: "s"))
    #expect(try feed.read().count == 100 && retainedBytes(world) > 1_500_000)
    #expect(try world.execute(.subscription(.acknowledge(name: "s", feed.checkpoint))).status == 200)
    world.harness.pass(.seconds(2))
    #expect(retainedBytes(world) == 0)
    try world.audit()
    let early = Feed(world, FeedOptions(subscription: "s", after: Timestamp(feed.checkpoint.rawValue - 1)))
    #expect(try early.page() == [] && early.problem?.code == .cursorTooOld)
    #expect(try world.execute(.subscription(.acknowledge(name: "s", Timestamp(1 << 62)))).status == 400)
    #expect(try world.execute(.subscription(.drop(name: "s"))).status == 204)
    #expect(try feed.read() == [] && feed.problem?.code == .subscriptionNotFound)
    world.harness.pass(.seconds(2))
    try world.execute(put(1, "a"))
    let userShards = world.harness.machines[0].node.replicaSet.replicas.dropFirst()
    #expect(userShards.allSatisfy { !$0.machine.totals.changes.isActive })
  }

  @Test func aFeedWithoutASubscriptionCanResumeOnlyWithinTheRetentionTime() throws {
    let world = try world { $0.retention = .seconds(8) }
    let feed = Feed(world, FeedOptions(table: "t"))
    for _ in 0..<25 { _ = try feed.page() }
    let resume = FeedOptions(table: "t", after: feed.checkpoint)
    try world.execute(put(1, "a"))
    world.harness.pass(.seconds(7))
    #expect(try Feed(world, resume, at: 2).read() == ["t 1 >a"])
    world.harness.pass(.seconds(16))
    #expect(world.catalog.subscriptions.isEmpty && retainedBytes(world) == 0)
    let late = Feed(world, resume)
    #expect(try late.page() == [] && late.problem?.code == .cursorTooOld)
  }

  @Test func aConsumerBehindTheSizeLimitGetsAnError() throws {
    let world = try world { $0.retainedBytesMax = 50_000 }
    try subscribe(world)
    try world.fill(100, bytes: 1000)
    world.harness.pass(.seconds(2))
    #expect(retainedBytes(world) <= 3 * 50_000)
    let feed = Feed(world, FeedOptions(subscription: "s"))
    #expect(try feed.read() == [] && feed.problem?.code == .cursorTooOld)
    #expect(try Feed(world, FeedOptions(subscription: "s", snapshot: true)).read().count == 101)
  }

  @Test(arguments: [false, true]) func aDroppedTableKeepsItsChangesUntilTheyAreAcknowledged(colocated: Bool) throws {
    let world = try world(colocated: colocated) { $0.retention = .seconds(1) }
    try subscribe(world)
    let start = try #require(world.catalog.subscription(named: "s")).cursor
    try world.execute(put(1, "a"))
    #expect(try world.execute(.dropTable("t"), at: 1).status == 204)
    for node in 0..<3 { #expect(try world.execute(batch([(2, "no")]), at: node).status == 404) }
    #expect(try world.execute(create("t", colocated: colocated), at: 2).status == 201)
    #expect(try world.execute(put(1, "b"), at: 1).status == 201)
    try world.crashAll()
    let (all, one) = (Feed(world, FeedOptions(subscription: "s")), Feed(world, FeedOptions(table: "t", after: start)))
    #expect(try all.read() == ["t 1 >a", "drop t", "create t", "t 1 >b"])
    #expect(try one.read() == ["t 1 >a", "drop t"] && one.hasEnded && one.problem == nil)
    try world.execute(.subscription(.acknowledge(name: "s", all.checkpoint)))
    world.harness.pass(.seconds(6))
    #expect(world.catalog.retained.isEmpty && world.shards.count == 1)
    for table in ["t", nil] {
      let late = Feed(world, FeedOptions(table: table, after: start))
      #expect(try late.page() == [] && late.problem?.code == .cursorTooOld)
    }
  }

  @Test func aSubscriptionCoversATableThatJoinsAGroupWhoseLastTableIsBeingDropped() throws {
    let world = try world(colocated: true)
    let harness = world.harness
    let shard = try #require(world.shards.first)
    // The shard commits nothing, so the drop cannot finish.
    harness.interceptor = { _, payload in try Harness.dropping(from: payload) { $0.shard == shard } }
    let subscription = Operation.feed(.subscribe(name: "s", table: nil, owner: "ada"))
    var requests: [UInt64] = []
    for operation in [Operation.dropTable("t"), subscription, create("u", colocated: true)] {
      requests.append(harness.request(harness.machines[0], operation, timeout: .seconds(30)))
      harness.pass(.milliseconds(50))
    }
    harness.interceptor = nil
    while requests.contains(where: { harness.reply($0) == nil }) { harness.pass(.milliseconds(50)) }
    #expect(world.shards == [shard])
    #expect(try world.execute(put(1, "a", in: "u")).status == 201)
    let feed = Feed(world, FeedOptions(subscription: "s"))
    #expect(try feed.read().last == "u 1 >a")
    #expect(feed.problem == nil)
  }

  @Test func aFurtherSlotNeedsNoCommandInTheShardsAndOutlivesTheFirst() throws {
    let world = try world(colocated: true)
    let shard = try #require(world.shards.first)
    let replica = try #require(world.harness.machines[0].node.replicaSet.replica(shard))
    let names: [String] = [1, 2].map { Subscription.slotName(id: $0, group: KeyValueTable.defaultDatabase) }
    var versions: [Timestamp] = []
    for name in names {
      #expect(try world.execute(.feed(.subscribe(name: name, table: nil, owner: "ada"))).problem == nil)
      world.harness.pass(.milliseconds(200))
      versions.append(replica.machine.totals.changes.catalogVersion)
    }
    #expect(versions[0] > .zero && versions[0] == versions[1])
    try world.execute(.subscription(.drop(name: names[0])))
    world.harness.pass(.seconds(3))
    try world.execute(put(1, "a"))
    #expect(try Feed(world, FeedOptions(subscription: names[1])).read() == ["t 1 >a"])
  }

  @Test func aDropFreesAFullDiskDespiteASubscription() throws {
    let world = try ShardTests.World(retention: .seconds(10)) { $0.pagesMax = { _ in 1024 } }
    try subscribe(world)
    // Trimming the change index frees space, so the disk stays full only after several rounds.
    var key = 0
    for _ in 0..<20 {
      let first = key
      while try world.execute(ShardTests.World.batch([key], bytes: 100_000)).problem == nil { key += 1 }
      world.harness.pass(.seconds(3))
      if key == first { break }
    }
    #expect(try world.execute(put(1, "a")).problem?.code == .diskFull)
    #expect(try world.execute(.dropTable("t")).status == 204)
    world.harness.pass(.seconds(8))
    #expect(world.shards.isEmpty)
    #expect(try world.execute(create("t")).status == 201 && world.execute(put(1, "a")).status == 201)
  }

  @Test func changesThatAreReadLateHaveTheTimeOfTheirCommit() throws {
    let world = try world()
    for machine in world.harness.machines { world.harness.deliver(machine, .wallClockRead(DateTime(microseconds: 0))) }
    let start = world.harness.now
    try subscribe(world)
    var committed: [Int64] = []
    for key in 0..<4 {
      try world.execute(put(key, "a"))
      committed.append(Int64((world.harness.now - start).rawValue / 1000))
      world.harness.pass(.milliseconds(2700))
    }
    let feed = Feed(world, FeedOptions(subscription: "s"))
    #expect(try feed.read().count == 4)
    for (time, commit) in zip(feed.times, committed) {
      #expect((-50_000...1_200_000).contains(time.microseconds - commit))
    }
  }

  @Test func anIdleFeedAddsNothingToTheLogsOfItsShards() throws {
    let world = try world()
    let feed = Feed(world, FeedOptions())
    _ = try feed.page()
    let replica = world.harness.machines[0].node.replicaSet.replicas[1]
    world.harness.pass(.seconds(1))
    let (index, checkpoint) = (replica.raft.lastIndex, feed.checkpoint)
    for _ in 0..<5 { #expect(try feed.page() == []) }
    #expect(replica.raft.lastIndex == index && feed.checkpoint > checkpoint)
  }

  @Test func badOptionsAreRejected() throws {
    let world = try world()
    let cases: [(FeedOptions, ErrorCode)] = [
      (FeedOptions(table: "absent"), .tableNotFound), (FeedOptions(table: "fs_tables"), .invalidArgument),
      (FeedOptions(subscription: "absent"), .subscriptionNotFound), (FeedOptions(after: Timestamp(1)), .cursorTooOld),
      (FeedOptions(after: Timestamp(1 << 62)), .invalidArgument),
    ]
    for (options, code) in cases { #expect(try world.execute(.feed(.open(options))).problem?.code == code) }
    try subscribe(world)
    #expect(try world.execute(.feed(.subscribe(name: "s", table: "t", owner: ""))).problem?.code == .subscriptionExists)
  }
}
