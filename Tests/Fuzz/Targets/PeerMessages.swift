import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

@testable import FSAPI
@testable import FSLane
@testable import FSNode

extension FuzzTarget {
  /// A payload from a peer: an envelope and messages.
  static let peerMessage = FuzzTarget(
    "peer-message", memory: MemoryBound(base: 64 << 10, perInputByte: 128), seeds: { peerMessageSeeds() }
  ) { input in
    let messages: [PeerMessage]
    do throws(DecodeError) {
      let envelope = try PayloadEnvelope(input.bytes)
      require(
        Array(input.bytes.prefix(PayloadEnvelope.byteCount)) == envelope.encoded(), "an envelope survives a round trip")
      messages = try PeerMessage.decodeAll(input.bytes, from: PayloadEnvelope.byteCount)
    } catch { return }
    var writer = ByteWriter()
    for message in messages { message.encode(into: &writer) }
    do throws(DecodeError) {
      require(try PeerMessage.decodeAll(writer.bytes) == messages, "messages survive a round trip")
    } catch { fatalError("cannot decode encoded messages: \(error.message)") }
  }

  private static func peerMessageSeeds() -> [[UInt8]] {
    let envelope = PayloadEnvelope(incarnation: Incarnation(2), session: 1 << 24 | 1, sequence: 1).encoded()
    return peerMessages.map { message in
      var writer = ByteWriter()
      message.encode(into: &writer)
      return envelope + writer.bytes
    }
  }

  /// One message of each kind. Computed, because LeakSanitizer does not follow the tagged pointers of a stored enum.
  static var peerMessages: [PeerMessage] {
    raftBodies.map { .raft(raftMessage($0)) } + requests + [
      .statusRequest(id: 4), .statusReply(id: 5, status),
      .diagnosticRequest(id: 6, .metrics, argument: [7]), .diagnosticReply(id: 6, Reply(outcome: .text, body: [8])),
      .stateHash(Node.systemShard, StateHash(index: LogIndex(256), hash: 7)), .checkpointing(.seconds(5)), .alive,
      .wallClock(microseconds: 1_800_000_000_000_000),
      .changeReport(
        .report(id: 8, ChangeReport(incarnation: Incarnation(1), start: .init(), entries: [.init(shard: ShardID(100))]))
      ),
      .storage(StorageClaim(incarnation: Incarnation(1), boot: 2, protection: .encrypted)),
      .linkWork(LinkWorkMessage(page: 9, body: .fetch(LinkRequest(clusterID: "c", record: LinkRecord())))),
      .trace(.forward(id: 7, parent: SpanContext(traceHigh: 1, traceLow: 2, span: 3))),
      .forward(Node.systemShard, id: 1, remaining: .seconds(1), .job(.split(ShardID(100), at: "m"))),
      .forward(
        Node.systemShard, id: 3, remaining: .seconds(1),
        .join(token: "t", .enrol(name: NodeID(4), incarnation: Incarnation(1), address: "h:1", publicKey: "k"))),
      .forward(
        ShardID(100), id: 2, remaining: .seconds(1), .shardAdmin(ShardID(100), .splitOrMerge(.init(.freeze, epoch: 1)))),
    ] + otherMessages
  }

  private static var otherMessages: [PeerMessage] {
    let id = TransactionID(begin: Timestamp(7), coordinator: NodeID(2), user: "ada")
    let wait = TransactionReport.Wait(waiter: Timestamp(7), holder: Timestamp(5))
    let rows = KeyRange(lower: StateKey.rowPrefix(TableID(100)), upper: StateKey.rowsEnd(of: TableID(100)))
    let rate = RowSampleRate(hitsPerLeaf: 1 << 24, recordsPerHit: 3, seed: 7)
    let operations: [Operation] = [
      .transaction(TransactionCall(user: "ada", .on(id, .commit))),
      .shard(ShardRequest(id, .abort(StateKey.systemShardKey))),
      .shard(ShardRequest(id, .survey(rows, rate, at: Timestamp(7)))),
      .shard(ShardRequest(id, .listChanges(rows, since: Timestamp(5), through: Timestamp(7)))),
      .linkCommand(.set(LinkRecord()), Term(2)), .replicaRule(ReplicaRuleCommand(.table("t"), count: 5)),
      .settingCommand(SettingCommand(.replicas, 5)),
      .upgradeCommand(.finalize(.first, promises: [.init(node: NodeID(1), incarnation: Incarnation(2))], linkEpoch: 3)),
      .subscription(.renew(table: nil, position: nil, period: 5)),
      .changes(ChangeRequest(ChangeSpan([]), .resolve(after: Timestamp(1), through: Timestamp(2)))),
      .changes(ChangeRequest(ChangeSpan([TableID(100)]), .read(after: Timestamp(1), through: Timestamp(2), from: []))),
    ]
    var messages: [PeerMessage] = snapshots.map { .snapshot(Node.systemShard, $0) }
    for operation in operations {
      messages.append(.forward(Node.systemShard, id: 1, remaining: .seconds(1), operation))
    }
    messages.append(.transactions(.report(TransactionReport(active: [Timestamp(7)], waits: [wait]))))
    messages.append(.transactions(.unlock(Node.systemShard, id, generations: 1..<2)))
    let revocation = LeaseRevocation(shard: Node.systemShard, table: TableID(100), term: Term(3), number: 9)
    messages += [.transactions(.revokeLease(revocation)), .transactions(.leaseRevoked(revocation))]
    return messages
  }

  private static let snapshots: [SnapshotMessage] = {
    let record = ReplicaRecord(
      appliedIndex: LogIndex(9), appliedTerm: Term(3), totals: ShardTotals(), configurationIndex: LogIndex(1),
      configuration: Configuration(voters: (1...3).map { SoloNode.member($0) }), hardState: HardState())
    let rows = SnapshotRows(
      after: nil, payload: [1, 9, 1, 5], checksum: crc32c([1, 9, 1, 5]), endsRequest: true, isLast: true)
    return [
      .offer(SnapshotOffer(id: 7, record: record, entries: 1, bytes: 2)),
      .request(id: 7, after: utf8("k"), bytesMax: 1 << 20), .rows(id: 7, rows), .gone(id: 7),
      .offer(SnapshotOffer(id: 8, record: record, entries: 1, bytes: 2, round: SnapshotRound(base: 7, isFinal: true))),
      .patchRequest(
        id: 8, PatchRequest(token: 1, start: [], basis: .digests([RangeDigest(end: [9], bytes: 2, hash: 3)]))),
      .patch(id: 8, SnapshotPatch(token: 1, edits: [1, 1, 9, 1, 5], end: nil)), .finished(id: 8),
    ]
  }()

  private static func raftMessage(_ body: RaftMessage.Body) -> RaftMessage {
    RaftMessage(
      shard: Node.systemShard, from: SoloNode.member(2), to: SoloNode.member(1), term: Term(3), body: body)
  }

  private static let raftBodies: [RaftMessage.Body] = [
    .preVote(VoteRequest(lastIndex: LogIndex(9), lastTerm: Term(2), transfer: false, configurationIndex: LogIndex(1))),
    .preVoteReply(granted: true),
    .vote(VoteRequest(lastIndex: LogIndex(9), lastTerm: Term(2), transfer: true, configurationIndex: LogIndex(1))),
    .voteReply(granted: false),
    .append(
      Append(
        previousIndex: LogIndex(0), previousTerm: .zero,
        entries: [
          Entry(index: LogIndex(1), term: Term(1), kind: .noop, payload: []),
          Entry(index: LogIndex(2), term: Term(3), kind: .command, payload: [1, 1, 0, 0, 0, 2, 0, 0, 0, 1, 9]),
        ], commit: LogIndex(1), heldByAll: .zero, sentAt: Instant(nanoseconds: 5), readRound: 1)),
    .appendReply(
      AppendReply(
        outcome: .accepted(match: LogIndex(1), received: LogIndex(2)), sentAt: Instant(nanoseconds: 5), readRound: 1)),
    .appendReply(
      AppendReply(
        outcome: .rejected(previousIndex: LogIndex(4), hintIndex: LogIndex(2), hintTerm: Term(1)), sentAt: .zero,
        readRound: 0)),
    .timeoutNow(target: SoloNode.member(1)), .removed(LogIndex(9), by: Configuration(voters: [SoloNode.member(1)])),
    .wanted(from: LogIndex(2), through: LogPosition(index: LogIndex(4), term: Term(1))),
  ]

  private static let requests: [PeerMessage] = {
    let path = RowPath(table: "pairs", key: utf8("k1"))
    var scan = ScanQuery(table: "pairs")
    scan.limit = utf8("3")
    let operations: [Operation] = [
      .get(path, columns: utf8("v")), .snapshot(Timestamp(7), .scan(scan)),
      .put(path, body: utf8(#"{"v":1}"#), .ifNoneMatch),
      .patch(path, body: utf8(#"{"v":2}"#), .ifMatch(Timestamp(7))), .delete(path, .none), .scan(scan),
      .lookup(body: utf8(#"{"table":"pairs","keys":["k"]}"#)),
      .batch(body: utf8(#"{"operations":[{"op":"delete","table":"pairs","key":"k2"}]}"#)),
      .createTable(body: utf8(#"{"name":"x","columns":[{"name":"k","type":"int64"}],"primary_key":["k"]}"#)),
      .listTables, .describeTable("pairs"), .dropTable("pairs"), .revoke(kind: .certificate, serial: "ab"),
      .renewSnapshot(Timestamp(7), milliseconds: 9),
      .pinSnapshot(owner: "ada", milliseconds: 9), .releaseSnapshot(Timestamp(7)), .listSnapshots,
      .setNode(NodeRecord(node: NodeID(4), incarnation: Incarnation(68), address: "n4:7100")),
      .transferLeadership(ShardID(1), to: NodeID(2)), .removeNode(NodeID(2)),
      .changeMembers(.nodes(add: [NodeID(4)], remove: [NodeID(2)])), .changeMembers(.cancel),
    ]
    var problem = Problem(.conditionFailed, "no")
    (problem.table, problem.operation, problem.currentETag) = ("pairs", 3, Timestamp(9))
    return operations.map { .forward(ShardID(1), id: 1, remaining: .seconds(1), $0) } + [
      .forwardReply(id: 2, .replied(Reply(outcome: .result, etag: Timestamp(3), body: utf8("{}")))),
      .forwardReply(id: 2, .replied(Reply(problem))), .forwardReply(id: 3, .notLeader(NodeID(2))),
    ]
  }()

  private static let status = NodeStatus(
    node: NodeID(2), version: "1", state: "up", limits: ["none"],
    replicas: [
      ReplicaStatus(
        shard: Node.systemShard, role: "leader", term: Term(3), leader: NodeID(2), commitIndex: LogIndex(1),
        appliedIndex: LogIndex(1), lastIndex: LogIndex(2), heldByAll: .zero, stateHash: 5, rows: 6, logBytes: 7,
        logBytesMax: 8)
    ])
}
