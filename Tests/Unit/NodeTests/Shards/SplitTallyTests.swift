import FSEncoding
import FSPrimitives
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Splits and detaches that count their rows while the shard keeps serving. Table `t` is colocated, and has 100 bytes in
/// each row.
@Suite struct SplitTallyTests {
  private typealias World = ShardTests.World
  private let shared = ShardID(100)

  private func world(rows: Int) throws -> World {
    var limits = NodeLimits()
    limits.tallyStepBytes = 2000
    let world = try World(more: #","colocation":"g""#, limits: limits)
    world.harness.finalize()
    try world.fill(rows, bytes: 100)
    return world
  }

  private func rowsReadWhileBlocked(_ world: World) -> [UInt64] {
    world.harness.machines.map(\.node.lane.statistics.splitRowsRead)
  }

  private func tallies(_ world: World) -> [SplitTally?] {
    world.harness.machines.map { $0.node.replicaSet.replica(shared)?.machine.tally }
  }

  /// Applies one tally command for all of `t`, without a job.
  private func tally(_ world: World, goal: Int64) throws {
    let start = StateKey.rowPrefix(try #require(world.catalog.table(named: "t")).id)
    let command = SplitMergeCommand(.tally(from: start, goal: goal), epoch: 1)
    #expect(try world.execute(.shardAdmin(shared, .splitOrMerge(command))).problem == nil)
    world.harness.pass(.milliseconds(300))
  }

  private func expectExactTotals(_ world: World, sourceLocation: SourceLocation = #_sourceLocation) {
    for machine in world.harness.machines {
      for shard in world.shards {
        #expect(machine.node.differencesFromTotals(of: shard) ?? [] == [], sourceLocation: sourceLocation)
      }
    }
  }

  @Test(arguments: [50, 500]) func aDetachAndASplitReadNoRowsWhileTheShardIsBlocked(rows: Int) throws {
    let world = try world(rows: rows)
    #expect(try world.run(.detach(shared, table: "t")) == .done)
    try world.split(at: rows / 2)
    #expect(rowsReadWhileBlocked(world) == [0, 0, 0])
    #expect(try world.keys() == Array(0..<rows))
    expectExactTotals(world)
  }

  @Test func aTallyFollowsWritesAndSurvivesACrash() throws {
    let world = try world(rows: 100)
    try tally(world, goal: 6000)
    let before = try #require(tallies(world)[0])
    #expect(!before.isComplete)
    // New, larger, smaller and repeated rows, on both sides of the tally's position.
    #expect(try world.execute(World.batch([-1, 3, 3, 90, 200], bytes: 300)).status == 200)
    #expect(try world.execute(World.batch([4, 91])).status == 200)
    for key in ["5", "92"] {
      let path = RowPath(table: "t", key: Array(key.utf8))
      #expect(try world.execute(.put(path, body: Array(#"{"v":"in place"}"#.utf8), .none)).problem == nil)
    }
    for key in ["6", "93"] { try world.execute(.delete(RowPath(table: "t", key: Array(key.utf8)), .none)) }
    for machine in world.harness.machines { machine.node.checkpointer.requestCheckpoints(2) }
    world.harness.pass(.seconds(2))
    let written = tallies(world)
    #expect(written[0] != before && written.allSatisfy { $0 == written[0] })
    try world.crashAll()
    #expect(tallies(world) == written)
    #expect(try world.run(.detach(shared, table: "t")) == .done && rowsReadWhileBlocked(world) == [0, 0, 0])
    #expect(try world.keys().count == 100)
    expectExactTotals(world)
  }

  @Test func aCommandAlsoReadsAsMuchAsWritesHaveAdded() throws {
    let world = try world(rows: 20)
    try tally(world, goal: 1000)
    #expect(try world.execute(World.batch(20..<60, bytes: 100)).status == 200)
    try tally(world, goal: 4000)
    #expect(tallies(world).allSatisfy { $0?.isComplete == true })
  }

  @Test func aFenceDiscardsTheTallyAndALateCommandStartsNone() throws {
    let world = try world(rows: 50)
    try tally(world, goal: 1000)
    try world.execute(.shardAdmin(shared, .splitOrMerge(SplitMergeCommand(.fence, epoch: 1))))
    try tally(world, goal: 2000)
    #expect(tallies(world) == [nil, nil, nil])
  }

  @Test func theCommandAndTheStoredTallyHaveTheirGoldenBytes() throws {
    var writer = ByteWriter()
    SplitMergeCommand(.tally(from: [0x20, 0, 0, 0, 101], goal: -2), epoch: 3).encode(into: &writer)
    let start: [UInt8] = [5, 0x20, 0, 0, 0, 101]
    let header: [UInt8] = [3, 0, 0, 0, 0, 0, 0, 0, 6, 254, 255, 255, 255, 255, 255, 255, 255]
    #expect(writer.bytes == header + start)

    var record = ReplicaRecord(
      appliedIndex: .zero, appliedTerm: .zero, totals: ShardTotals(), configurationIndex: .zero,
      configuration: Harness.initialVoters(1), hardState: .init())
    var expected = record.encoded()
    // The high byte of the flags precedes the term and the vote.
    expected[expected.count - 10] = 2
    var stored: [UInt8] = start + [6, 0x20, 0, 0, 0, 101, 7]
    for number: UInt8 in 1...4 { stored += [number, 0, 0, 0, 0, 0, 0, 0] }
    record.tally = try decode(stored) { (reader) throws(DecodeError) in try SplitTally(from: &reader, hasParts: false) }
    expected += stored
    #expect(try record.encoded() == expected && ReplicaRecord(decoding: expected) == record)
  }

  @Test func aTallyWithPartsHasItsGoldenBytes() throws {
    func number(_ value: UInt8) -> [UInt8] { [value, 0, 0, 0, 0, 0, 0, 0] }
    func numbers(_ values: UInt8...) -> [UInt8] { values.flatMap(number) }
    let start: [UInt8] = [5, 0x20, 0, 0, 0, 101]
    let command = SplitMergeCommand(.tally(from: [0x20, 0, 0, 0, 101], goal: 2, partBytes: 9), epoch: 3)
    var writer = ByteWriter()
    command.encode(into: &writer)
    #expect(writer.bytes == Array([number(3), [7], number(2), start, number(9)].joined()))
    #expect(
      try decode(writer.bytes) { (reader) throws(DecodeError) in try SplitMergeCommand(from: &reader) } == command)

    var record = ReplicaRecord(
      appliedIndex: .zero, appliedTerm: .zero, totals: ShardTotals(), configurationIndex: .zero,
      configuration: Harness.initialVoters(1), hardState: .init())
    var expected = record.encoded()
    expected[expected.count - 10] = 6
    // A complete tally of five rows, of which two are at or after the key 7. It follows 8 more commands.
    let fields: [[UInt8]] = [
      start, [5, 0x20, 0, 0, 0, 102], numbers(5, 50, 6, 0), number(9), [1], [1, 7], numbers(2, 20, 4), [8, 0, 0, 0],
    ]
    let stored = Array(fields.joined())
    record.tally = try decode(stored) { (reader) throws(DecodeError) in try SplitTally(from: &reader, hasParts: true) }
    #expect(record.tally?.middleKey == [7] && record.tally?.countedBytes == 50)
    expected += stored
    #expect(try record.encoded() == expected && ReplicaRecord(decoding: expected) == record)
  }
}
