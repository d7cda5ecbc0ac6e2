import FSAPI
import FSEncoding
import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

@Suite struct LinkPipelineTests {
  /// A page of the round that ends at `through`, after which the spans of `left` tables remain.
  private func page(through: UInt64, left: UInt32 = 0, created: [TableID] = []) -> Result<LinkPage, Problem> {
    let mark = TimeMark(Timestamp(through), DateTime(microseconds: 0))
    var response = LinkResponse(record: LinkRecord(), endpoints: [])
    var cursor = FeedCursor()
    cursor.round = FeedCursor.Round(through: mark.timestamp, marks: [mark])
    cursor.round?.parts = (0..<left).map { .init(ChangeSpan([TableID(100 + $0)])) }
    cursor.round?.created = created
    cursor.round?.dropped = TableID(200)
    if left > 0 { response.next = cursor } else { response.checkpoint = mark }
    return .success(LinkPage(response: response, rowCount: 0))
  }

  private func fetches(_ queue: inout RoundQueue) -> [RoundQueue.Fetch] {
    var all: [RoundQueue.Fetch] = []
    while let fetch = queue.nextFetch(mayBeginRound: true) { all.append(fetch) }
    return all
  }

  /// Returns a queue that has received its first page, and the requests that follow.
  private func start(with first: Result<LinkPage, Problem>) -> (RoundQueue, [RoundQueue.Fetch]) {
    var queue = RoundQueue(after: Timestamp(1))
    let initial = fetches(&queue)
    #expect(initial.map(\.pull) == [.after(Timestamp(1))])
    queue.received(first, for: initial[0])
    let next = fetches(&queue)
    return (queue, next)
  }

  private func rounds(_ fetches: [RoundQueue.Fetch]) -> [FeedCursor.Round] {
    fetches.compactMap { if case .next(let cursor) = $0.pull { cursor.round } else { nil } }
  }

  @Test func roundsAreFetchedTogetherAndTakenInOrder() throws {
    var (queue, next) = start(with: page(through: 10, left: 2))
    try #require(next.map(\.round) == [0, 0, 1] && next[2].pull == .after(Timestamp(10)))
    queue.received(page(through: 20), for: next.removeLast())
    queue.received(page(through: 10), for: next[1])
    var taken = [try queue.take(), try queue.take()]
    queue.received(page(through: 10), for: next[0])
    taken += [try queue.take(), try queue.take()]
    #expect(taken.map { $0?.pages.count } == [2, nil, 1, 1])
    #expect(taken.map { $0?.endsRound } == [false, nil, true, true])
  }

  @Test func eachSpanAndTheDropGoToOneCursor() {
    let shares = rounds(start(with: page(through: 10, left: 9)).1)
    #expect(shares.count == RoundQueue.requestsMax && shares.compactMap(\.dropped).count == 1)
    #expect(shares.flatMap(\.parts).map { $0.span.tables[0].rawValue }.sorted() == Array(100..<109))
    #expect(rounds(start(with: page(through: 10, left: 9, created: [TableID(100)])).1).count == 1)
  }

  @Test func theOldestRoundProceedsWhenALaterOneHasFilledTheQueue() throws {
    var (queue, next) = start(with: page(through: 10, left: 1))
    let oldest = next.removeFirst()
    _ = try queue.take()
    var count = 0
    while let later = next.popLast(), count < 100 {
      queue.received(page(through: 20, left: 1), for: later)
      next += fetches(&queue)
      count += 1
    }
    #expect(count == RoundQueue.pagesMax - 1)
    queue.received(page(through: 10, left: 1), for: oldest)
    _ = try queue.take()
    let resumed = fetches(&queue)
    #expect(resumed.map(\.round) == [0])
  }

  @Test func theRoundsBeforeAFailureAreApplied() throws {
    var (queue, next) = start(with: page(through: 10))
    queue.received(.failure(.noQuorum), for: next.removeFirst())
    let first = try queue.take()
    #expect(first?.endsRound == true)
    #expect(throws: Problem.noQuorum) { _ = try queue.take() }
  }

  @Test func theChangesOfARowCombineUnlessTheyAreTooLarge() {
    let record = [UInt8](repeating: 0, count: ReplicatedRow.bytesMax / 2)
    let put = ReplicatedRow(.put([1], etag: Timestamp(2)))
    let onlyRecord = ReplicatedRow(nil, records: [record])
    let rows: [LinkRow] = [
      ([2], put), ([1], put), ([1], onlyRecord), ([2], ReplicatedRow(.delete)), ([1], onlyRecord),
      ([1], ReplicatedRow(.delete)),
    ]
    func write(_ key: UInt8, _ change: ReplicatedRow.Change?, _ records: [[UInt8]], _ generation: UInt32) -> RowWrite {
      RowWrite(key: [key], version: nil, row: ReplicatedRow(change, records: records).encoded, generation: generation)
    }
    let expected = [[write(1, put.change, [record], 7), write(2, .delete, [], 7)], [write(1, .delete, [record], 8)]]
    #expect(IntentWriter.layers(of: rows[...], generation: 7) == expected)
  }

  @Test func theMessagesOfWorkersHaveTheirGoldenBytes() throws {
    func expect(_ body: LinkWorkMessage.Body, _ golden: String...) throws {
      let message = LinkWorkMessage(page: 9, body: body)
      var writer = ByteWriter()
      message.encode(into: &writer)
      let expected = "0900000000000000\(golden.joined())"
      #expect(Hex.encode(writer.bytes) == expected)
      let decoded = try decode(writer.bytes) { (reader) throws(DecodeError) in try LinkWorkMessage(from: &reader) }
      #expect(decoded == message)
    }
    let zero = "0000000000000000"
    let record: String = ["077072696d617279", "0000000000", "00000000"].joined()
    var request = LinkRequest(clusterID: "c", record: LinkRecord(), pull: .backlog)
    request.versions.supported = VersionRange(ClusterVersion.first...ClusterVersion.second)
    request.versions.finalized = .second
    try expect(.fetch(request), "01", "02", "0163", "010002000200", record, zero, zero, "04")

    var response = LinkResponse(record: LinkRecord(), endpoints: ["e"])
    response.clusterVersion = .second
    response.backlogBytes = 300
    try expect(
      .fetched(response, rowCount: 3), "02", "03000000", record, "010165", "0200", "00", zero, "000000", "ac02")

    let key = StateKey.rowPrefix(TableID(100))
    let idText = "0000000000000102000000030a0b0c0d"
    let id = try #require(TransactionID(text: idText.utf8))
    let target = IntentTarget(transaction: id, anchor: key, generation: 4)
    try expect(
      .store(target, catalogVersion: Timestamp(5)), "03", idText, "052000000064", "04000000", "0500000000000000")
    try expect(.stored([StoredIntents.Holder(shard: ShardID(300), key: key)]), "04", "01", "ac02", "052000000064")

    let problem = Problem(.noQuorum, "x", retry: .later)
    let reply: String = ["06", zero, "00", "00", "ffffffffffffffff", "00", "01"].joined()
    try expect(.failed(problem), "05", reply, "17", "01", "0178", "000000", "00", zero, "01000000")
  }

  @Test func theMessagesOfWorkersSurviveEncoding() throws {
    let key = StateKey.rowPrefix(TableID(100))
    let id = TransactionID(begin: Timestamp(3), coordinator: NodeID(1), user: "u")
    var response = LinkResponse(record: LinkRecord(), endpoints: ["e"])
    response.backlogBytes = 300
    let bodies: [LinkWorkMessage.Body] = [
      .fetch(LinkRequest(clusterID: "c", record: LinkRecord(), pull: .backlog)), .fetched(response, rowCount: 2),
      .store(IntentTarget(transaction: id, anchor: key, generation: 4), catalogVersion: Timestamp(5)),
      .stored([.init(shard: ShardID(100), key: key)]), .failed(.noQuorum),
    ]
    for (index, body) in bodies.enumerated() {
      let message = PeerMessage.linkWork(LinkWorkMessage(page: 9, body: body))
      var writer = ByteWriter()
      message.encode(into: &writer)
      let bytes = writer.bytes
      #expect(bytes[0] == 75 && Hex.encode(Array(bytes[5..<14])) == "09000000000000000\(index + 1)")
      #expect(try PeerMessage.decodeAll(bytes) == [message])
    }
  }
}
