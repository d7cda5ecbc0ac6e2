import FSEncoding
import FSPrimitives
import Testing

@testable import FSSchema
@testable import FSTables

/// Runs in one shard: how they are merged with its rows and intents, read, and resolved.
@Suite struct RunTests {
  private let shard: TransactionShard
  private let row: [UInt8]

  init() throws {
    shard = try TransactionShard()
    row = try #require(try shard.write("a").row)
  }

  private var anchor: [UInt8] { shard.key("a") }
  private var wholeTable: KeyRange {
    KeyRange(lower: Array(anchor.prefix(5)), upper: prefixEnd(Array(anchor.prefix(5))))
  }
  private func names(_ numbers: Range<Int>) -> [String] { numbers.map { "k\(10_000 + $0)" } }

  private func run(_ kind: SortedRun.Kind, _ names: [String]) -> SortedRun {
    var run = SortedRun()
    for name in names { withBytes(shard.key(name), kind == .delete ? [] : row) { run.append(kind, key: $0, row: $1) } }
    return run
  }

  @discardableResult private func stage(
    _ kind: SortedRun.Kind, _ names: [String], in id: TransactionID, generation: UInt32 = 0, attempt: UInt32 = 0,
    discarded: [Range<UInt32>] = []
  ) throws -> RunResponse? {
    let request = RunRequest(run(kind, names), generation: generation, attempt: attempt, anchor: anchor)
    guard case .staged(let response) = try shard.send(id, .stage(request), discarded: discarded) else { return nil }
    return response
  }

  private func store(_ write: RowWrite, in id: TransactionID) throws {
    try shard.send(id, .write(WriteRequest(key: write.key, rows: [write], anchor: anchor, prepares: false)))
  }

  private func prepare(_ id: TransactionID, discarded: [Range<UInt32>] = []) throws -> Timestamp {
    try shard.send(
      id, .write(WriteRequest(key: anchor, rows: [], anchor: anchor, prepares: true)), discarded: discarded)
    return shard.now
  }

  /// Applies a request that may resolve a few rows at most.
  private func step(_ id: TransactionID, _ action: ShardRequest.Action, intentsMax: Int = 1) {
    var request = ShardRequest(id, action)
    request.intentsMax = intentsMax
    shard.apply { $0.transaction(request) }
  }

  private func decide(_ id: TransactionID, at timestamp: Timestamp) {
    step(id, .decide(CommitDecision(anchor: anchor, timestamp: timestamp, participants: [], result: nil)))
  }

  /// Resolves until `remaining` participants are left. Returns the number of commands.
  @discardableResult
  private func resolve(_ id: TransactionID, at timestamp: Timestamp?, intentsMax: Int = 1, remaining: UInt64 = 0) -> Int
  {
    var count = 0
    while shard.totals.participants > remaining, count < 1_000 {
      step(id, .resolve(anchor, committedAt: timestamp), intentsMax: intentsMax)
      count += 1
    }
    #expect(shard.totals.participants == remaining)
    shard.audit()
    return count
  }

  private func commit(_ id: TransactionID, discarded: [Range<UInt32>] = [], remaining: UInt64 = 0) throws {
    let timestamp = try prepare(id, discarded: discarded)
    decide(id, at: timestamp)
    resolve(id, at: timestamp, remaining: remaining)
  }

  private func keys(ofKind kind: UInt8) -> [[UInt8]] { shard.entries.map { $0.key }.filter { $0[0] == kind } }
  private var rowKeys: [[UInt8]] { keys(ofKind: StateKey.rowKind) }

  private func scannedKeys(_ range: KeyRange, by id: TransactionID, at timestamp: Timestamp) throws -> [[UInt8]]? {
    guard case .page(let rows, _) = try shard.send(id, .scan(range, limit: 100, at: timestamp)) else { return nil }
    return rows.map { $0.key }
  }

  // MARK: Staging

  @Test func anInsertIsADuplicateExactlyIfItsTransactionSeesARow() throws {
    try shard.put("b")
    let deleted = try shard.put("c")
    let id = shard.begin()
    try store(RowWrite(key: shard.key("c"), version: deleted, row: nil, generation: 0), in: id)
    try stage(.insert, ["d"], in: id, generation: 1)
    try stage(.insert, ["e"], in: id, generation: 2)
    let response = try stage(.insert, ["a", "b", "c", "d", "e"], in: id, generation: 4, discarded: [2..<3])
    #expect(response == RunResponse(shardID, count: 5, duplicates: [1, 3]))
    try commit(id, discarded: [2..<3])
    #expect(rowKeys == ["a", "b", "c", "d", "e"].map { shard.key($0) })
  }

  @Test func aRunStopsAtAnotherTransactionsIntent() throws {
    let first = shard.begin()
    let second = shard.begin()
    try stage(.insert, ["c"], in: first)
    #expect(try stage(.put, ["c", "d"], in: second) == RunResponse(shardID, count: 0, isBlocked: true))
    #expect(shard.totals.participants == 1)
    #expect(try stage(.put, ["a", "b", "c", "d"], in: second) == RunResponse(shardID, count: 2, isBlocked: true))
    #expect(try shard.tryPut("b") == .row(.locked(by: second.begin)))
    try commit(second, remaining: 1)
    #expect(rowKeys == [shard.key("a"), shard.key("b")])
  }

  @Test func aRepetitionChangesNothingAndFencesTheOriginal() throws {
    try shard.put("b")
    let id = shard.begin()
    let expected = RunResponse(shardID, count: 2, duplicates: [1])
    #expect(try stage(.insert, ["a", "b"], in: id) == expected)
    #expect(try stage(.insert, ["a", "b"], in: id, attempt: 1) == expected)
    try shard.delete("b")
    #expect(try stage(.insert, ["a", "b"], in: id) == RunResponse(shardID, count: 0))
    let timestamp = try prepare(id)
    #expect(try stage(.insert, ["z"], in: id, generation: 1, attempt: 1) == nil, "the transaction is prepared")
    decide(id, at: timestamp)
    resolve(id, at: timestamp)
    #expect(rowKeys == [shard.key("a")])
  }

  @Test func aRunWithAnInvalidRowIsMalformed() {
    var run = SortedRun()
    withBytes(anchor, [9]) { run.append(.put, key: $0, row: $1) }
    let request = ShardRequest(shard.begin(), .stage(RunRequest(run, generation: 0, attempt: 0, anchor: anchor)))
    #expect(shard.apply { $0.transaction(request) } == .malformed)
  }

  @Test func aSmallRunBesideALargeLoadIsListed() throws {
    let large = shard.begin()
    let small = shard.begin()
    try stage(.insert, names(0..<400), in: large)
    #expect(keys(ofKind: TransactionKey.listKind).isEmpty)
    try stage(.insert, ["k10200x"], in: small)
    #expect(keys(ofKind: TransactionKey.listKind).count == 1 && keys(ofKind: RunExtent.kind).count == 1)
    try commit(small, remaining: 1)
    #expect(rowKeys == [shard.key("k10200x")])
  }

  // MARK: Resolving

  @Test(arguments: [false, true]) func aLoadIsResolvedInBoundedSteps(commits: Bool) throws {
    let id = shard.begin()
    for part in 0..<3 { try stage(.insert, names(500 * part..<500 * part + 500), in: id, generation: UInt32(part)) }
    shard.audit()
    let timestamp = commits ? try prepare(id) : nil
    #expect(resolve(id, at: timestamp, intentsMax: 100) == (commits ? 4 : 3))
    #expect(rowKeys.count == (commits ? 1_500 : 0))
  }

  @Test func theLastWriteOfARowWinsWhetherItIsListedOrNot() throws {
    let old = try shard.put("d")
    let id = shard.begin()
    try stage(.insert, ["a", "b", "c"], in: id, generation: 0)
    try store(RowWrite(key: shard.key("a"), version: nil, row: nil, generation: 1), in: id)
    try store(RowWrite(key: shard.key("c"), version: nil, row: nil, generation: 2), in: id)
    try store(try shard.write("e", generation: 3), in: id)
    try stage(.delete, ["b", "d", "e"], in: id, generation: 4)
    try stage(.insert, ["b"], in: id, generation: 5)
    try commit(id, discarded: [2..<3])
    #expect(rowKeys == [shard.key("b"), shard.key("c")])
    #expect(try shard.get("d", at: old) == .row(old))
  }

  @Test func resolvedRowsEnterTheChangeIndexAndTheTally() throws {
    try shard.put("k10003")
    try shard.put("z")
    shard.apply { $0.capture(CaptureCommand(isCapturing: true, catalogVersion: Timestamp(1))) }
    let start = Array(shard.key("k10002").dropLast(2))
    let command = SplitMergeCommand(.tally(from: start, goal: 1), epoch: shard.machine.span.epoch)
    shard.apply { $0.splitOrMerge(command) }
    let id = shard.begin()
    try stage(.put, names(0..<6), in: id)
    try commit(id)
    // Each row has its new version, and one also its old version.
    #expect(keys(ofKind: ChangeKey.kind).count == 7)
    let tally = try #require(shard.machine.tally)
    let counted = shard.entries.filter {
      !$0.key.lexicographicallyPrecedes(start) && $0.key.lexicographicallyPrecedes(tally.next)
    }
    #expect(counted.count == 2 && tally.totals.count == 2)
    #expect(tally.totals.hash == counted.reduce(0) { $0 &+ TreeEntry(key: $1.key, value: $1.value).hash })
  }

  // MARK: Fills

  /// The transaction's anchor is in another shard.
  @discardableResult
  private func fill(_ names: [String], in id: TransactionID, attempt: UInt32 = 0) throws -> ShardResponse {
    var request = RunRequest(run(.put, names), generation: 0, attempt: attempt, anchor: TransactionShard.elsewhere)
    request.isFill = true
    return try shard.send(id, .stage(request))
  }

  private func commitFills(of id: TransactionID) throws {
    try shard.send(id, .write(WriteRequest(key: anchor, rows: [], anchor: TransactionShard.elsewhere, prepares: true)))
    resolve(id, at: shard.now)
  }

  @Test func aFillStoresRowsThatItsTransactionSees() throws {
    let id = shard.begin()
    try fill(["c", "d"], in: id)
    #expect(try fill(["a", "b", "c"], in: id, attempt: 1) == .staged(RunResponse(shardID, count: 3)))
    let all = ["a", "b", "c", "d"].map { shard.key($0) }
    #expect(rowKeys == all)
    #expect(keys(ofKind: TransactionKey.intentKind).isEmpty)
    #expect(try scannedKeys(wholeTable, by: id, at: id.begin) == all)
    #expect(try stage(.insert, ["b", "e"], in: id, generation: 1, attempt: 1)?.duplicates == [0])
    try stage(.delete, ["a"], in: id, generation: 2, attempt: 1)
    try commitFills(of: id)
    #expect(rowKeys == ["b", "c", "d", "e"].map { shard.key($0) })
  }

  @Test func aLateFillDoesNotBringBackADeletedRow() throws {
    let id = shard.begin()
    try fill(["a", "b"], in: id)
    try commitFills(of: id)
    try shard.delete("a")
    #expect(try fill(["a", "b"], in: id) == .conflict(Conflict(.aborted, key: shard.key("a"))))
    #expect(rowKeys == [shard.key("b")])
  }

  @Test func aFillBecomesChangesAtTheCommitOnceTheShardCaptures() throws {
    let id = shard.begin()
    try fill(["a"], in: id)
    shard.apply { $0.capture(CaptureCommand(isCapturing: true, catalogVersion: Timestamp(1))) }
    let snapshot = shard.now
    try fill(["b", "c"], in: id)
    #expect(keys(ofKind: ChangeKey.kind).isEmpty)
    try commitFills(of: id)
    #expect(try scannedKeys(wholeTable, by: shard.begin(), at: snapshot) == [shard.key("a")])
    #expect(keys(ofKind: ChangeKey.kind).count == 2)
    #expect(rowKeys.count == 3)
  }

  // MARK: Reading

  @Test func readersWaitOnlyForTheDecision() throws {
    let loaded = names(0..<30)
    let last = shard.key(loaded[29])
    let id = shard.begin()
    let reader = shard.begin()
    try stage(.insert, loaded, in: id)
    let all = loaded.map { shard.key($0) }
    #expect(try scannedKeys(wholeTable, by: id, at: shard.now) == all)
    #expect(try scannedKeys(wholeTable, by: reader, at: shard.now) == [])
    let timestamp = try prepare(id)
    #expect(try shard.send(reader, .get([last], at: timestamp)) == .blocked(by: id, key: last))
    #expect(try scannedKeys(wholeTable, by: reader, at: timestamp) == nil)
    decide(id, at: timestamp)
    #expect(rowKeys.count > 0 && rowKeys.count < 30)
    let state = RowState(version: timestamp, storedBytes: StoredValue.headerBytes + row.count, row: row, isOwn: false)
    #expect(try shard.send(reader, .get([all[0], last], at: timestamp)) == .rows([state, state], shardID))
    #expect(try scannedKeys(wholeTable, by: reader, at: timestamp) == all)
    var descending = wholeTable
    descending.isDescending = true
    #expect(try scannedKeys(descending, by: reader, at: timestamp) == Array(all.reversed()))
    #expect(try scannedKeys(wholeTable, by: reader, at: reader.begin) == [])
    let lock = LockRequest(
      rows: [LockRequest.Row(key: last, isHeld: false)], mode: .update, generation: 0, since: nil, returnsRows: false)
    #expect(try shard.send(reader, .lock(lock)) == .blocked(by: id, key: last))
  }

  @Test(arguments: [1, 2, 5, 6, 20, 30]) func aScanFillsItsPageWhileALoadIsResolved(limit: Int) throws {
    let loaded = names(0..<30)
    let id = shard.begin()
    let reader = shard.begin()
    try stage(.insert, loaded, in: id)
    let timestamp = try prepare(id)
    decide(id, at: timestamp)
    let response = try shard.send(reader, .scan(wholeTable, limit: limit, at: timestamp))
    guard case .page(let rows, _) = response else {
      Issue.record("the scan has returned no page")
      return
    }
    let expected = loaded.prefix(max(limit, rows.count)).map { shard.key($0) }
    #expect(rows.map { $0.key } == expected)
  }

  // MARK: Formats

  @Test func aRunIsDividedAtItsLimits() {
    let whole = run(.put, ["a", "b", "c", "d"])
    let entryBytes = whole.byteCount / 4
    #expect(whole.part(from: 0, countMax: 3) == run(.put, ["a", "b", "c"]))
    #expect(whole.part(from: entryBytes, countMax: 9, bytesMax: 2 * entryBytes) == run(.put, ["b", "c"]))
    #expect(whole.part(from: 0, countMax: 9, bytesMax: 1) == run(.put, ["a"]))
    #expect(whole.part(from: 0, countMax: 9, before: shard.key("c")) == run(.put, ["a", "b"]))
    #expect(whole.dropFirst(3) == run(.put, ["d"]))
  }

  @Test func aCompressedRunIsRestoredExactly() throws {
    var random = SeededRandom(seed: 1)
    for _ in 0..<100 {
      func text() -> [UInt8] { (0..<random.below(200)).map { _ in random.chance(1, outOf: 50) ? 2 : 1 } }
      let keys: [[UInt8]] = (0..<20).map { _ in anchor + text() }
      var run = SortedRun()
      for key in Set(keys).sorted(by: { $0.lexicographicallyPrecedes($1) }) {
        withBytes(key, text()) { run.append(.put, key: $0, row: $1) }
      }
      var writer = ByteWriter()
      run.encodeCompressed(into: &writer)
      let decoded = try decode(writer.bytes) { (reader) throws(DecodeError) in try SortedRun(compressedIn: &reader) }
      #expect(decoded == run)
    }
  }

  @Test func aMalformedCompressedRunIsNotDecoded() {
    let first: [UInt8] = [0, 6, 0x20, 0, 0, 0, 0x64, 0x62, 0, 0]
    func decodes(size: UInt8, second: [UInt8]) -> Bool {
      let bytes: [UInt8] = [size] + first + second
      let run = try? decode(bytes) { (reader) throws(DecodeError) in try SortedRun(compressedIn: &reader) }
      return run != nil
    }
    #expect(decodes(size: 26, second: [5, 1, 0x63, 0, 0]))
    #expect(!decodes(size: 25, second: [5, 1, 0x63, 0, 0]), "the entries exceed the size")
    #expect(!decodes(size: 26, second: [5, 1, 0x61, 0, 0]), "the keys descend")
    #expect(!decodes(size: 28, second: [7, 1, 0x63, 0, 0]), "the previous key is shorter than the shared part")
    #expect(!decodes(size: 27, second: [5, 1, 0x63, 1, 0]), "the previous row is shorter than the shared part")
  }

  @Test func aRunThatIsOutOfOrderIsNotDecoded() {
    var writer = ByteWriter()
    writer.writeSized(run(.put, ["b"]).bytes + run(.put, ["a"]).bytes)
    let decoded = try? decode(writer.bytes) { (reader) throws(DecodeError) in try SortedRun(from: &reader) }
    #expect(decoded == nil)
  }
}
