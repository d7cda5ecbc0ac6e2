import FSEncoding
import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSStore
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Sample messages of every kind. Each field is used in at least one of them.
enum PeerSamples {
  static let a = Member(node: NodeID(1), incarnation: Incarnation(0x1111))
  static let b = Member(node: NodeID(2), incarnation: Incarnation(0x2222_3333_4444_5555))

  static func raft(_ body: RaftMessage.Body) -> PeerMessage {
    .raft(RaftMessage(shard: ShardID(1), from: a, to: b, term: Term(300), body: body))
  }

  static let raftBodies: [RaftMessage.Body] = [
    .preVote(VoteRequest(lastIndex: LogIndex(9), lastTerm: Term(2), transfer: false, configurationIndex: LogIndex(3))),
    .preVoteReply(granted: true),
    .vote(
      VoteRequest(lastIndex: LogIndex(900), lastTerm: Term(299), transfer: true, configurationIndex: LogIndex(800))),
    .voteReply(granted: false),
    .append(
      Append(
        previousIndex: LogIndex(7), previousTerm: Term(3),
        entries: [
          Entry(index: LogIndex(8), term: Term(3), kind: .noop, payload: []),
          Entry(index: LogIndex(9), term: Term(300), kind: .command, payload: [1, 2, 3]),
        ], commit: LogIndex(6), heldByAll: LogIndex(5), sentAt: Instant(nanoseconds: 77), readRound: 4)),
    .appendReply(
      AppendReply(
        outcome: .accepted(match: LogIndex(8), received: LogIndex(9)), sentAt: Instant(nanoseconds: 77), readRound: 4,
        quiesces: true)),
    .appendReply(
      AppendReply(
        outcome: .rejected(previousIndex: LogIndex(7), hintIndex: LogIndex(3), hintTerm: Term(2)), sentAt: .zero,
        readRound: 0, capacity: .exhausted)),
    .timeoutNow(target: b), .removed(LogIndex(77), by: Configuration(voters: [a, b])),
    .wanted(from: LogIndex(5), through: LogPosition(index: LogIndex(9), term: Term(3))),
    .found(
      Append(
        previousIndex: LogIndex(8), previousTerm: .zero,
        entries: [Entry(index: LogIndex(9), term: Term(3), kind: .noop, payload: [])], commit: .zero, heldByAll: .zero,
        sentAt: .zero, readRound: 0), through: LogPosition(index: LogIndex(9), term: Term(3))),
  ]

  static let path = RowPath(table: "t", key: Array("a%2Fb".utf8))

  static var scan: ScanQuery {
    var query = ScanQuery(table: "t")
    query.start = [1]
    query.end = []
    query.limit = Array("10".utf8)
    query.cursor = [9, 9]
    query.lines = true
    query.hasTextBounds = true
    return query
  }

  static let operations: [Operation] = [
    .get(path, columns: nil), .get(path, columns: Array("a,b".utf8)),
    .put(path, body: Array("{}".utf8), .none), .put(path, body: [], .ifMatch(Timestamp(5))),
    .patch(path, body: [1], .ifNoneMatch), .delete(path, .none), .scan(scan), .lookup(body: [1, 2]),
    .snapshot(Timestamp(7), .scan(scan)), .snapshot(Timestamp(1 << 40), .get(path, columns: nil)), .batch(body: []),
    .createTable(body: [3]), .listTables, .describeTable("t"), .dropTable("ü"), .revoke(kind: .token, serial: "ab"),
    .transferLeadership(ShardID(1), to: NodeID(3)), .removeNode(NodeID(300)), .changeMembers(.cancel),
    .changeMembers(.nodes(add: [NodeID(4), NodeID(500)], remove: [NodeID(3)])),
    .setNode(NodeRecord(node: NodeID(4), incarnation: Incarnation(.max), address: "n4:1")),
    .setNode(NodeRecord(node: NodeID(0), incarnation: Incarnation(0), address: "", isRemoved: true)),
    .renewSnapshot(Timestamp(7), milliseconds: .max), .replicaRule(ReplicaRuleCommand(.database("sql.a"), count: 5)),
    .pinSnapshot(owner: "ada", milliseconds: .max), .releaseSnapshot(Timestamp(.max)), .listSnapshots, .latestVersion,
    .listSubscriptions(name: "s"), .subscription(.drop(name: "s")),
    .shardAdmin(ShardID(100), .capture(CaptureCommand(isCapturing: true, catalogVersion: Timestamp(3)))),
    .changes(ChangeRequest(ChangeSpan([]), .resolve(after: Timestamp(1), through: Timestamp(2)))),
    .changes(ChangeRequest(ChangeSpan([TableID(100), TableID(101)]), .start(Timestamp(1)))),
    .changes(ChangeRequest(ChangeSpan([TableID(100)], start: [1], end: [2]), .scan(at: Timestamp(1)))),
    .changes(ChangeRequest(ChangeSpan([TableID(100)]), .read(after: Timestamp(1), through: Timestamp(2), from: [3]))),
  ]

  static var replies: [ForwardOutcome] {
    var full = Reply(outcome: .created, etag: Timestamp(1 << 20), body: [4])
    full.resource = .row(RowPath(table: "t", key: [1]))
    full.cursor = [2]
    var problem = Problem(.conditionFailed, "It changed.")
    problem.leader = "n1"
    problem.table = "t"
    problem.key = "k"
    problem.operation = 0
    problem.currentETag = Timestamp(7)
    // A literal, so that rewording the real message does not change the golden checksum.
    let overloaded = Problem(
      .overloaded, "Wait as long as retry-after says, then repeat, with fewer requests in flight.")
    return [
      .replied(full), .replied(Reply(problem)), .replied(Reply(overloaded)), .notLeader(nil),
      .notLeader(NodeID(2)),
    ]
  }

  static let status = NodeStatus(
    node: NodeID(2), version: "0.1", state: "ready", limits: ["one", "two"],
    replicas: [
      ReplicaStatus(
        shard: ShardID(1), role: "leader", term: Term(4), leader: NodeID(2), commitIndex: LogIndex(10),
        appliedIndex: LogIndex(9), lastIndex: LogIndex(11), heldByAll: LogIndex(8), stateHash: 0xABCD, rows: 3,
        logBytes: 4096, logBytesMax: 1 << 30),
      ReplicaStatus(
        shard: ShardID(2), role: "follower", term: Term(4), leader: nil, commitIndex: LogIndex(10),
        appliedIndex: LogIndex(9), lastIndex: LogIndex(11), heldByAll: LogIndex(8), stateHash: nil, rows: 0,
        logBytes: 0, logBytesMax: 0),
    ], disk: disk, scrub: scrub, memory: MemoryStatus(resident: 6, budget: 129))

  private static var scrub: ScrubStatus {
    var scrub = ScrubStatus()
    (scrub.state, scrub.percent, scrub.passes, scrub.damage, scrub.rewritten) = (.running, 42, 300, 2, 1)
    scrub.timeSinceLastPass = .seconds(9)
    return scrub
  }

  private static var disk: DiskStatus {
    var disk = DiskStatus()
    (disk.data, disk.garbage, disk.free, disk.log, disk.limit) = (1, 2, 3, 128, 5)
    return disk
  }

  static var all: [PeerMessage] {
    raftBodies.map(raft)
      + operations.map { .forward(ShardID(3), id: 42, remaining: .milliseconds(5), $0) }
      + (replies + [.replied(Reply(responseBytesNeeded: 5000))]).map { .forwardReply(id: 42, $0) }
      + [
        .statusRequest(id: 1), .statusReply(id: 1, status),
        .diagnosticRequest(id: 1, .metrics, argument: [7]), .diagnosticReply(id: 1, Reply(outcome: .text, body: [8])),
        .stateHash(ShardID(1), StateHash(index: LogIndex(512), hash: 0xABCD)), .checkpointing(.seconds(5)), .alive,
        .recovery(survivors: Configuration(voters: [a])),
        .staleDisks(.starts([Boots.Boot(number: 3, nonce: 4)])), .staleDisks(.startsWanted),
        .staleDisks(.outdated(nonce: 4)),
      ] + snapshots.map { .snapshot(ShardID(1), $0) }
  }

  static let snapshots: [SnapshotMessage] = [
    .offer(SnapshotOffer(id: 1 << 24 | 7, record: record, entries: 300, bytes: 5000)),
    .request(id: 1 << 24 | 7, after: nil, bytesMax: 1 << 20), .request(id: 9, after: [], bytesMax: 1),
    .rangeWanted(id: 9, [1], before: [2]), .range(id: 9, [1], nil, of: StatePoint(index: .zero, ordinal: 0, hash: 0)),
    .range(
      id: 9, [1], SalvagedRange(rows: [1, 1, 0], end: nil), of: StatePoint(index: LogIndex(5), ordinal: 6, hash: 7)),
    .rows(
      id: 1 << 24 | 7,
      SnapshotRows(
        after: [1, 2], payload: [1, 9, 1, 5], checksum: crc32c([1, 9, 1, 5]), endsRequest: true, isLast: false)),
    .gone(id: 3),
  ]

  private static let record = ReplicaRecord(
    appliedIndex: LogIndex(300), appliedTerm: Term(4), totals: ShardTotals(), configurationIndex: LogIndex(1),
    configuration: Configuration(voters: [a, b]), hardState: HardState())
}

private func encoded(_ messages: [PeerMessage]) -> [UInt8] {
  var writer = ByteWriter()
  for message in messages { message.encode(into: &writer) }
  return writer.bytes
}

@Suite struct PeerMessageTests {
  @Test func everyKindOfMessageRoundTrips() throws {
    for message in PeerSamples.all {
      #expect(try PeerMessage.decodeAll(encoded([message])) == [message])
    }
    #expect(try PeerMessage.decodeAll(encoded(PeerSamples.all)) == PeerSamples.all)
  }

  @Test func rowsOfASnapshotHaveTheirGoldenBytes() {
    #expect(
      encoded([.snapshot(ShardID(1), PeerSamples.snapshots[6])])
        == [
          6, 32, 0, 0, 0,  // kind, length
          1, 0, 0, 0, 0, 0, 0, 0,  // shard
          3, 7, 0, 0, 1, 0, 0, 0, 0,  // rows, snapshot ID
          1, 2, 1, 2,  // after this key
          0xAF, 0xC1, 0x61, 0x2E,  // checksum
          1, 0,  // ends the request, not the snapshot
          4, 1, 9, 1, 5,  // key and value
        ])
  }

  @Test func aReportAndAJoinHaveTheirGoldenBytes() throws {
    var writer = ByteWriter()
    NodeReport(labels: NodeLabels(datacenter: "d", zone: "z", prefersLeading: true), isDegraded: false, shards: [])
      .encode(into: &writer)
    #expect(writer.bytes == [1, 0x7A, 6, 1, 0x64])
    writer = ByteWriter()
    let disk = DiskUse(used: 30 << 20, free: 70 << 20)
    NodeReport(labels: NodeLabels(), isDegraded: true, disk: disk, shards: []).encode(into: &writer)
    #expect(writer.bytes == [0, 9, 30, 20])
    writer = ByteWriter()
    NodeReport(labels: NodeLabels(), isDegraded: false, shards: [], hasSpareCapacity: true).encode(into: &writer)
    #expect(writer.bytes == [0, 16])
    writer = ByteWriter()
    let withSpace = NodeReport(labels: NodeLabels(), isDegraded: false, shards: [], spaceBytes: 300)
    withSpace.encode(into: &writer)
    #expect(writer.bytes == [0, 32, 0xAC, 2])
    #expect(try decode(writer.bytes) { (reader) throws(DecodeError) in try NodeReport(from: &reader) } == withSpace)
    writer = ByteWriter()
    let loads = [ClientLoad(shard: ShardID(100), transactions: 300)]
    let withClients = NodeReport(labels: NodeLabels(), isDegraded: false, shards: [], clientLoads: loads)
    withClients.encode(into: &writer)
    #expect(writer.bytes == [0, 64, 1, 100, 0x2C, 1, 0, 0])
    #expect(try decode(writer.bytes) { (reader) throws(DecodeError) in try NodeReport(from: &reader) } == withClients)
    writer = ByteWriter()
    let lost = ShardReport(
      shard: ShardID(100), term: Term(2), configuration: Harness.initialVoters(1), configurationIndex: LogIndex(3),
      isCommitted: true, isLost: true)
    let withLost = NodeReport(labels: NodeLabels(), isDegraded: false, shards: [lost])
    withLost.encode(into: &writer)
    #expect(Array(writer.bytes.prefix(12)) == [0, 0, 100, 2, 3, 0, 0, 0, 1, 1, 4, 0])
    #expect(try decode(writer.bytes) { (reader) throws(DecodeError) in try NodeReport(from: &reader) } == withLost)
    writer = ByteWriter()
    Operation.join(token: "t", .enrol(name: NodeID(4), incarnation: Incarnation(5), address: "a", publicKey: "k"))
      .encode(into: &writer)
    #expect(writer.bytes == [28, 1, 0x74, 1, 4, 5, 0, 0, 0, 0, 0, 0, 0, 1, 0x61, 1, 0x6B])
  }

  @Test func rowsCorruptedInTransitAreRejected() {
    var bytes = encoded([.snapshot(ShardID(1), PeerSamples.snapshots[6])])
    bytes[bytes.count - 1] ^= 1
    #expect(throws: DecodeError.self) { try PeerMessage.decodeAll(bytes) }
  }

  @Test func aVoteHasItsGoldenBytes() {
    #expect(
      encoded([PeerSamples.raft(PeerSamples.raftBodies[2])])
        == [
          1, 30, 0, 0, 0,  // kind, length
          1, 1, 0x11, 0x11, 0, 0, 0, 0, 0, 0,  // shard, from
          2, 0x55, 0x55, 0x44, 0x44, 0x33, 0x33, 0x22, 0x22,  // to
          0xAC, 0x02,  // term 300
          3, 0x84, 0x07, 0xAB, 0x02, 1, 0xA0, 0x06,  // vote: index 900, term 299, transfer, configuration of 800
        ].withLength())
  }

  @Test func anAppendHasItsGoldenBytes() {
    #expect(
      encoded([PeerSamples.raft(PeerSamples.raftBodies[4])])
        == [
          1, 0, 0, 0, 0,
          1, 1, 0x11, 0x11, 0, 0, 0, 0, 0, 0, 2, 0x55, 0x55, 0x44, 0x44, 0x33, 0x33, 0x22, 0x22, 0xAC, 0x02,
          5, 7, 3, 6, 5, 77, 0, 0, 0, 0, 0, 0, 0, 4, 0,  // append: previous, commit, held, sent at, round, quiesces
          2, 3, 0, 0, 0xAC, 0x02, 1, 3, 1, 2, 3,  // two entries: term, kind, payload
        ].withLength())
  }

  @Test func aForwardAndItsReplyHaveTheirGoldenBytes() {
    let put = Operation.put(PeerSamples.path, body: Array("{}".utf8), .ifMatch(Timestamp(5)))
    #expect(
      encoded([.forward(ShardID(3), id: 42, remaining: Nanoseconds(1000), responseBytesMax: 4096, put)])
        == [
          2, 0, 0, 0, 0,
          3, 0, 0, 0, 0, 0, 0, 0, 42, 0, 0, 0, 0, 0, 0, 0, 0xE8, 0x03, 0, 0, 0, 0, 0, 0, 0, 0x10, 0, 0,
          2, 1, 0x74, 5, 0x61, 0x25, 0x32, 0x46, 0x62, 2, 0x7B, 0x7D, 1, 5, 0, 0, 0, 0, 0, 0, 0,
        ].withLength())
    #expect(
      encoded([.forwardReply(id: 42, .replied(Reply(outcome: .done)))])
        == [
          3, 0, 0, 0, 0,
          42, 0, 0, 0, 0, 0, 0, 0, 1, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
          0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0, 0,
        ].withLength())
  }

  @Test func appendRepliesHaveTheirGoldenBytes() {
    let head: [UInt8] = [
      1, 0, 0, 0, 0, 1, 1, 0x11, 0x11, 0, 0, 0, 0, 0, 0, 2, 0x55, 0x55, 0x44, 0x44, 0x33, 0x33, 0x22, 0x22, 0xAC, 0x02,
    ]
    // Kind, accepted, match, received, sent at, round, capacity, quiesces.
    let accepted = head + [6, 1, 8, 9, 77, 0, 0, 0, 0, 0, 0, 0, 4, 0, 1]
    #expect(encoded([PeerSamples.raft(PeerSamples.raftBodies[5])]) == accepted.withLength())
    // Kind, rejected, previous index, hint index, hint term, sent at, round, capacity, quiesces.
    let rejected = head + [6, 2, 7, 3, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0]
    #expect(encoded([PeerSamples.raft(PeerSamples.raftBodies[6])]) == rejected.withLength())
  }

  @Test func aStatusHasItsGoldenBytes() {
    let head: [UInt8] = [5, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0]
    let node = [2, 3] + Array("0.1".utf8) + [5] + Array("ready".utf8)
    let limits = [2, 3] + Array("one".utf8) + [3] + Array("two".utf8)
    let leader = [2, 1, 6] + Array("leader".utf8) + [4, 2, 10, 9, 11, 8]
    let state: [UInt8] = [1, 0xCD, 0xAB, 0, 0, 0, 0, 0, 0, 3, 0x80, 0x20, 0x80, 0x80, 0x80, 0x80, 4, 0]
    // No leader and no state hash.
    let follower = [2, 8] + Array("follower".utf8) + [4, 0, 10, 9, 11, 8, 0, 0, 0, 0, 0]
    let disk: [UInt8] = [1, 2, 3, 0x80, 1, 5]
    // Running, percent, passes, damage, rewritten, 9 s since the last pass.
    let scrub: [UInt8] = [2, 42, 0xAC, 2, 2, 1, 1, 0x80, 0xB4, 0xC4, 0xC3, 0x21]
    let memory: [UInt8] = [6, 0x81, 1]
    let expected = head + node + limits + leader + state + follower + disk + scrub + memory + [0, 0]
    #expect(encoded([.statusReply(id: 1, PeerSamples.status)]) == expected.withLength())
  }

  @Test func operationsOfClusterVersionTwoHaveTheirGoldenBytes() throws {
    func expect(_ operation: Operation, _ golden: String...) throws {
      var writer = ByteWriter()
      operation.encode(into: &writer)
      #expect(Hex.encode(writer.bytes) == golden.joined())
      let decoded = try decode(writer.bytes) { (reader) throws(DecodeError) in try Operation(from: &reader) }
      #expect(decoded == operation)
    }
    try expect(.lease(.share), "32", "01")
    try expect(.lease(.renew(term: 7, isEnforced: true)), "32", "02", "0700000000000000", "01")
    try expect(.lease(.status), "32", "03")
    try expect(.delete(PeerSamples.path, .ifInline), "04", "0174", "056125324662", "03")

    let idText = "0000000000000102000000030a0b0c0d"
    let id = try #require(TransactionID(text: idText.utf8))
    var request = ShardRequest(id, .abort([0x20, 0, 0, 0, 0x64, 0x61]))
    request.freesSpace = true
    try expect(.shard(request), "29", idText, "00", "c801", "0a", "06200000006461")

    let measure = ChangeRequest(ChangeSpan([TableID(100)]), .measure(after: Timestamp(7)), entriesMax: 2, bytesMax: 3)
    try expect(.changes(measure), "23", "01640000000000", "02000000", "03000000", "05", "0700000000000000")
  }

  @Test func aSearchForAnOverwriteHasItsGoldenBytes() throws {
    let action = ChangeRequest.Action.findOverwrite(after: Timestamp(7), through: Timestamp(9))
    let request = ChangeRequest(ChangeSpan([TableID(100)]), action, entriesMax: 2, bytesMax: 3)
    var writer = ByteWriter()
    request.encode(into: &writer)
    let golden: [String] = ["01640000000000", "02000000", "03000000", "06", "0700000000000000", "0900000000000000"]
    #expect(Hex.encode(writer.bytes) == golden.joined())
    let decoded = try decode(writer.bytes) { (reader) throws(DecodeError) in try ChangeRequest(from: &reader) }
    #expect(decoded == request)
  }

  @Test func theResponseToMeasureHasItsGoldenBytes() throws {
    var response = ChangeResponse(covered: ChangeSpan([TableID(100)]))
    response.bytes = 300
    let zero = "0000000000000000"
    let golden: [String] = ["01640000000000", zero, zero, zero, "00", "00", "00", "ac02"]
    #expect(Hex.encode(response.encoded) == golden.joined())
    let decoded = try decode(response.encoded) { (reader) throws(DecodeError) in try ChangeResponse(from: &reader) }
    #expect(decoded == response)
  }

  @Test func aChangeWithANoteHasItsGoldenBytes() throws {
    var response = ChangeResponse(covered: ChangeSpan([TableID(100)]))
    response.changes = [RowChange(table: TableID(100), key: [0x61], timestamp: Timestamp(7))]
    response.changes[0].note = [0xAA]
    let zero = "0000000000000000"
    let seven = "0700000000000000"
    let change: [String] = ["64000000", "0161", seven, "00", "00", "0201aa", zero, seven]
    let golden: [String] = ["01640000000000", zero, zero, zero, "00", "01", change.joined(), "00"]
    #expect(Hex.encode(response.encoded) == golden.joined())
    let decoded = try decode(response.encoded) { (reader) throws(DecodeError) in try ChangeResponse(from: &reader) }
    #expect(decoded == response)
  }

  /// Covers the kinds of message that have no golden test of their own.
  @Test func allSamplesHaveTheirGoldenChecksum() {
    #expect(crc32c(encoded(PeerSamples.all)) == 0xCC3C_7C44)
  }

  @Test func aTruncatedPayloadIsRejectedAtEveryLength() {
    for message in PeerSamples.all {
      let bytes = encoded([message])
      for count in 1..<bytes.count {
        #expect(throws: DecodeError.self) { try PeerMessage.decodeAll(Array(bytes[..<count])) }
      }
    }
  }

  @Test func unknownKindsAreSkippedAndTrailingBytesAreRejected() throws {
    let known = PeerMessage.statusRequest(id: 3)
    #expect(try PeerMessage.decodeAll([200, 2, 0, 0, 0, 9, 9] + encoded([known])) == [known])
    #expect(throws: DecodeError.self) {
      try PeerMessage.decodeAll([4, 9, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 0])
    }
  }

  /// Arbitrary bytes are either rejected or decode to messages that survive a round trip.
  @Test func corruptPayloadsNeverTrap() throws {
    var random = SeededRandom(seed: 11)
    let samples = PeerSamples.all.map { encoded([$0]) }
    var decoded = 0
    for _ in 0..<20_000 {
      var bytes = samples[Int(random.below(UInt64(samples.count)))]
      for _ in 0...random.below(3) {
        let place = Int(random.below(UInt64(bytes.count)))
        // Runs of 0xFF produce long varints.
        bytes[place] = random.chance(1, outOf: 3) ? 0xFF : UInt8(truncatingIfNeeded: random.next())
      }
      guard let messages = try? PeerMessage.decodeAll(bytes) else { continue }
      decoded += 1
      #expect(try PeerMessage.decodeAll(encoded(messages)) == messages)
    }
    #expect(decoded > 100)
  }

  /// Otherwise a short message could make its receiver allocate memory for many entries.
  @Test func anEntryCountThatExceedsTheMessageSizeIsRejected() throws {
    let none = Append(
      previousIndex: .zero, previousTerm: .zero, entries: [], commit: .zero, heldByAll: .zero, sentAt: .zero,
      readRound: 0)
    let short = (encoded([PeerSamples.raft(.append(none))]).dropLast() + [0xFF, 0xFF, 0x03]).withLength()
    #expect(throws: DecodeError.invalid("entry count exceeds the message size")) {
      try PeerMessage.decodeAll(short)
    }
    var full = none
    full.entries = (1...100).map { Entry(index: LogIndex($0), term: Term(1), kind: .noop, payload: []) }
    let message = PeerSamples.raft(.append(full))
    #expect(try PeerMessage.decodeAll(encoded([message])) == [message])
  }

  @Test func outOfRangeLogIndexesAreRejected() {
    let append = Append(
      previousIndex: LogIndex(.max), previousTerm: Term(1),
      entries: [Entry(index: LogIndex(1), term: Term(1), kind: .noop, payload: [])], commit: .zero, heldByAll: .zero,
      sentAt: .zero, readRound: 0)
    #expect(throws: DecodeError.self) { try PeerMessage.decodeAll(encoded([PeerSamples.raft(.append(append))])) }
  }

  @Test func theCapacityLevelsHaveTheirGoldenNumbers() {
    let levels: [CapacityLevel] = [.ample, .scarce, .exhausted, .busy, .restoring, .applying]
    #expect(levels.map { $0.rawValue } == [0, 1, 2, 3, 4, 5])
  }

  @Test func anUnknownCapacityLevelIsRejected() {
    var bytes = encoded([PeerSamples.raft(PeerSamples.raftBodies[5])])
    bytes[bytes.count - 1] = 4
    #expect(throws: DecodeError.self) { try PeerMessage.decodeAll(bytes) }
  }

  @Test func outOfRangeTermsAreRejected() {
    let last = Term(.max)
    let append = Append(
      previousIndex: .zero, previousTerm: last, entries: [], commit: .zero, heldByAll: .zero, sentAt: .zero,
      readRound: 0)
    var entry = append
    entry.previousTerm = .zero
    entry.entries = [Entry(index: LogIndex(1), term: last, kind: .noop, payload: [])]
    let rejected = AppendReply.Outcome.rejected(previousIndex: .zero, hintIndex: .zero, hintTerm: last)
    let bodies: [RaftMessage.Body] = [
      .vote(VoteRequest(lastIndex: .zero, lastTerm: last, transfer: false, configurationIndex: .zero)), .append(append),
      .append(entry),
      .appendReply(AppendReply(outcome: rejected, sentAt: .zero, readRound: 0)),
    ]
    for body in bodies {
      #expect(throws: DecodeError.self) { try PeerMessage.decodeAll(encoded([PeerSamples.raft(body)])) }
    }
    let vote = RaftMessage(
      shard: ShardID(1), from: PeerSamples.a, to: PeerSamples.b, term: last, body: .voteReply(granted: false))
    #expect(throws: DecodeError.self) { try PeerMessage.decodeAll(encoded([.raft(vote)])) }
  }
}

extension [UInt8] {
  /// Returns the message with its length field filled in, so that golden bytes need no manual counting.
  fileprivate func withLength() -> [UInt8] {
    var copy = self
    let length = UInt32(count - 5)
    for place in 0..<4 { copy[1 + place] = UInt8(truncatingIfNeeded: length >> (8 * UInt32(place))) }
    return copy
  }
}
