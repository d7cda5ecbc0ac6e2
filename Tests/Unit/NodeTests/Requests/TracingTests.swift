import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// The spans of requests on three nodes. Rows 1 and 20 exist, and are in different shards.
@Suite struct TracingTests {
  private static let client = SpanContext(traceHigh: 1, traceLow: 2, span: 3)

  private let world: ShardTests.World
  private var harness: Harness { world.harness }
  private var spans: [TraceSpan] { harness.machines.flatMap(\.spans) }

  init() throws {
    // Frequent checkpoints make all pages evictable.
    var limits = NodeLimits()
    limits.checkpointLogBytes = 1
    world = try ShardTests.World(retention: .seconds(10), limits: limits)
    try world.fill(30, bytes: 1000)
    try world.split(at: 10)
  }

  private func path(_ key: Int) -> RowPath { RowPath(table: "t", key: Array("\(key)".utf8)) }
  private func put(_ key: Int) -> Operation { .put(path(key), body: Array(#"{"v":"new"}"#.utf8), .none) }

  private func startTraced(_ operation: Operation, at machine: Harness.Machine) -> UInt64 {
    defer { harness.settle() }
    return harness.begin(machine, operation, trace: Self.client)
  }

  private func leader(of key: Int) throws -> Harness.Machine {
    let table = try #require(world.catalog.table(named: "t"))
    let shard = world.catalog.shard(of: table.id, .at(table.key([.int64(Int64(key))])))
    return try #require(harness.machines.first { $0.node.replicaSet.replica(shard)?.isLeader == true })
  }

  private func other(than machine: Harness.Machine) throws -> Harness.Machine {
    try #require(harness.machines.first { $0 !== machine })
  }

  /// Returns the names from the client's span down to `span`. A missing parent shows as `?`.
  private func ancestry(_ span: TraceSpan) -> [String] {
    guard span.parent != Self.client.span else { return [span.name] }
    return (spans.first { $0.context.span == span.parent }.map(ancestry) ?? ["?"]) + [span.name]
  }

  private var paths: [String] { spans.map { ancestry($0).joined(separator: " > ") }.sorted() }

  private func durations(of name: String) -> [Nanoseconds] {
    spans.filter { $0.name == name }.map { $0.end - $0.start }
  }

  @Test func aForwardedWriteShowsTheLogWriteOfEveryReplica() throws {
    let id = startTraced(put(1), at: try other(than: leader(of: 1)))
    #expect(harness.reply(id)?.status == 200)
    let replicate = "put > forward > put > raft replicate"
    #expect(
      paths == ["put", "put > forward", "put > forward > put", replicate]
        + repeatElement("\(replicate) > log write", count: 3))
    #expect(harness.machines.allSatisfy { $0.spans.contains { $0.name == "log write" } })
    #expect(Set(spans.map(\.context)).count == spans.count)
  }

  @Test func aLogWriteEndsOnlyWhenItIsDurable() throws {
    let slow = try other(than: leader(of: 1))
    slow.holdsLog = true
    let id = startTraced(put(1), at: try leader(of: 1))
    harness.pass(.milliseconds(50))
    #expect(harness.reply(id)?.status == 200)
    #expect(durations(of: "log write").count == 2 && slow.spans.isEmpty)
  }

  @Test func aCommitAcrossShardsIsOneTree() throws {
    let id = try world.beginTransaction()
    try world.execute(.execute(.get(path(5), columns: nil), lock: nil), in: id)
    for key in [1, 20] { try world.execute(.execute(put(key), lock: nil), in: id) }
    let commit = startTraced(.transaction(TransactionCall(user: "ada", .on(id, .commit))), at: harness.machines[1])
    harness.pass(.seconds(1))
    #expect(harness.reply(commit)?.status == 200)
    let calls = spans.map(ancestry).filter { $0.count == 4 && $0.starts(with: ["commit", "forward", "commit"]) }
    #expect(calls.map { $0[3] } == ["shard prepare", "shard prepare", "shard validate", "shard decide"])
    #expect(durations(of: "raft replicate").count == 3 && durations(of: "log write").count == 9)
    #expect(paths.allSatisfy { $0.hasPrefix("commit") })
  }

  @Test func aLockWaitLastsUntilTheHolderEnds() throws {
    let holder = try world.beginTransaction()
    try world.execute(.execute(put(20), lock: nil), in: holder)
    let id = startTraced(ShardTests.World.batch([1, 20]), at: harness.machines[1])
    harness.pass(.milliseconds(300))
    try world.execute(.rollback, in: holder)
    #expect(harness.reply(id)?.status == 200)
    #expect(durations(of: "lock wait") == [.milliseconds(300)])
    #expect(paths.contains { $0.hasSuffix("shard lock > lock wait") } && paths.allSatisfy { $0.hasPrefix("batch") })
  }

  @Test func untracedRequestsAndBackgroundWorkLeaveNoSpans() throws {
    let holder = try world.beginTransaction()
    try world.execute(.execute(put(20), lock: nil), in: holder)
    _ = startTraced(ShardTests.World.batch([1, 20]), at: harness.machines[1])
    let before = spans
    for node in 0..<3 { #expect(try world.execute(ShardTests.World.batch([2, 21]), at: node).status == 200) }
    harness.pass(.seconds(1))
    #expect(spans == before)
  }

  @Test(arguments: [false, true]) func aPageReadIsShownUntilTheRequestTimesOut(isWrite: Bool) throws {
    harness.pass(.seconds(2))
    let machine = try leader(of: 20)
    machine.node.lane.store.evictAll()
    machine.losesPageReads = true
    let operation = isWrite ? put(20) : .get(path(20), columns: nil)
    _ = harness.begin(machine, operation, timeout: .milliseconds(50), trace: Self.client)
    harness.pass(.milliseconds(100))
    #expect(paths.contains("\(isWrite ? "put" : "get") > page read"))
    #expect(spans.first { $0.parent == Self.client.span }?.isError == true)
  }

  @Test func traceMessagesHaveTheDocumentedLayout() throws {
    let parent: [UInt8] = [1, 2, 3].flatMap { [$0, 0, 0, 0, 0, 0, 0, 0] }
    let (seven, nine): ([UInt8], [UInt8]) = ([7, 0, 0, 0, 0, 0, 0, 0], [9, 0, 0, 0, 0, 0, 0, 0])
    let parts: [[UInt8]] = [[67, 33, 0, 0, 0, 1], seven, parent, [67, 41, 0, 0, 0, 2], seven, nine, parent]
    #expect(
      try PeerMessage.decodeAll(Array(parts.joined())) == [
        .trace(.forward(id: 7, parent: Self.client)), .trace(.entry(ShardID(7), LogIndex(9), parent: Self.client)),
      ])
  }

  @Test func theNameOfAnUnknownTableIsNotRecorded() throws {
    _ = startTraced(.get(RowPath(table: "secret", key: [0x31]), columns: nil), at: harness.machines[0])
    let attributes = spans.flatMap(\.attributes)
    #expect(attributes.contains { $0.value == .text("table-not-found") } && !attributes.contains { $0.key == .table })
  }

  @Test func theNumberOfTracedRequestsIsLimited() throws {
    let machine = try leader(of: 1)
    for _ in 0..<Tracer.openMax + 5 { _ = harness.begin(machine, put(1), trace: Self.client) }
    harness.pass(.milliseconds(100))
    #expect(durations(of: "put").count == Tracer.openMax && machine.node.droppedSpans == 5)
    #expect(harness.machines.allSatisfy { !$0.node.lane.tracer.isActive && !$0.node.lane.tracer.watchesLog })
  }
}
