import FSEncoding
import FSPrimitives
import FSVectors
import Testing

@testable import FSSchema
@testable import FSTables

/// The binary forms of the requests, responses and tree entries of transactions.
@Suite struct TransactionFormatTests {
  private let id: TransactionID
  private let a: [UInt8] = [0x20, 0, 0, 0, 0x64, 0x61]
  private let b: [UInt8] = [0x20, 0, 0, 0, 0x64, 0x62]
  private let seven = Timestamp(7)

  private enum Golden {
    static let id = "0000000000000102" + "00000003" + "0a0b0c0d"
    static let a = "06200000006461"
    static let b = "06200000006462"
    static let seven = "0700000000000000"
    static let zero = "0000000000000000"
    static let shard = "6400000000000000"
  }

  init() throws { id = try #require(TransactionID(text: Golden.id.utf8)) }

  /// Checks the bytes, that they decode to the value, and that no prefix of them decodes.
  private func check<Value: Equatable>(
    _ value: Value, _ encoded: [UInt8], _ golden: [String], _ read: (inout ByteReader) throws(DecodeError) -> Value
  ) throws {
    #expect(hex(encoded) == golden.joined())
    let decoded = try decode(encoded, read)
    #expect(decoded == value)
    for end in encoded.indices {
      let truncated = try? decode(Array(encoded[..<end]), read)
      #expect(truncated == nil, "\(value), \(end) bytes")
    }
  }

  @Test func theCommitOfALastAgentHasItsGoldenBytes() throws {
    var request = ShardRequest(id, .commit([RowWrite(key: a, version: seven, row: nil, generation: 4)], []))
    request.preparedParts = PreparedParts(keys: [b], timestamp: seven)
    var writer = ByteWriter()
    request.encode(into: &writer)
    let golden = [
      Golden.id, "00c801", "8e01", Golden.b, Golden.seven, "0801", Golden.a, Golden.seven, "00", "04000000", "00", "00",
    ]
    try check(request, writer.bytes, golden) { (reader) throws(DecodeError) in try ShardRequest(from: &reader) }
  }

  @Test func shardRequestsHaveTheirGoldenBytes() throws {
    let write = RowWrite(key: a, version: seven, row: [0xAA], generation: 4)
    let writeBytes = [Golden.a, Golden.seven, "0101aa", "04000000", "00"].joined()
    let row = RowCheck(key: b, version: nil, mode: .share)
    let rowBytes = [Golden.b, Golden.zero, "01"].joined()
    let lock = LockRequest(
      rows: [LockRequest.Row(key: a, isHeld: true)], mode: .update, generation: 4, since: seven, returnsRows: false)
    func expect(_ action: ShardRequest.Action, _ golden: String...) throws {
      let request = ShardRequest(id, action, discarded: [1..<2])
      var writer = ByteWriter()
      request.encode(into: &writer)
      try check(request, writer.bytes, [Golden.id, "010100000002000000", "c801"] + golden) {
        (reader) throws(DecodeError) in try ShardRequest(from: &reader)
      }
    }
    try expect(.get([a, b], at: seven), "01", "02", Golden.a, Golden.b, Golden.seven)
    let descending = KeyRange(lower: a, upper: b, isDescending: true)
    try expect(.scan(descending, limit: 5, at: seven), "02", Golden.a, Golden.b, "01", "05", Golden.seven)
    try expect(.lock(lock), "03", "01", Golden.a, "01", "02", "04000000", Golden.seven, "00")
    try expect(.check([row], since: nil, through: seven), "04", "01", rowBytes, Golden.zero, Golden.seven)
    try expect(
      .checkRange(KeyRange(lower: a, upper: b), since: Timestamp(100), through: seven), "05", Golden.a, Golden.b, "00",
      "6400000000000000", Golden.seven)
    try expect(.checkActive(a), "06", Golden.a)
    let reclaim = ReclaimRequest(
      ShardID(100), grantedIn: LockTerm(term: Term(7), spanEpoch: 0),
      claims: [LockClaim(key: a, mode: .update, generation: 4)])
    try expect(.reclaim(reclaim), "78", Golden.shard, Golden.seven, Golden.zero, "01", Golden.a, "02", "04000000")
    try expect(
      .write(WriteRequest(key: a, rows: [write], anchor: b, prepares: true)), "07", Golden.a, "01", writeBytes,
      Golden.b, "01")
    var run = SortedRun()
    withBytes(a, [0xAA]) { run.append(.insert, key: $0, row: $1) }
    withBytes(b, []) { run.append(.delete, key: $0, row: $1) }
    try expect(
      .stage(RunRequest(run, generation: 4, attempt: 1, anchor: b)), "66", "04000000", "01000000", Golden.b, "1b",
      "02060001000000200000006461aa", "00060000000000200000006462")
    var puts = SortedRun()
    withBytes(a, [0xAA, 0xBB]) { puts.append(.put, key: $0, row: $1) }
    withBytes(b, [0xAA]) { puts.append(.put, key: $0, row: $1) }
    var fill = RunRequest(puts, generation: 4, attempt: 1, anchor: b)
    fill.isFill = true
    try expect(
      .stage(fill), "a5", "04000000", "01000000", Golden.b, "1d", "00", Golden.a, "00", "02aabb", "05", "0162", "01",
      "00")
    try expect(.commit([write], [row]), "08", "01", writeBytes, "01", rowBytes)
    try expect(
      .decide(.init(anchor: a, timestamp: seven, participants: [b], result: nil)), "09", Golden.a, Golden.seven, "01",
      Golden.b, "00")
    try expect(.abort(a), "0a", Golden.a)
    try expect(.preventPrepare(a, part: 2), "8c", Golden.a, "02")
    try expect(.forceAbort(a), "8d", Golden.a)
    var part = CommitPart(number: 0)
    part.otherKeys = [b]
    part.locks = [RowWrite(key: b, version: seven, row: nil, generation: 0)]
    part.epochs = [CommitPart.Epoch(table: TableID(100), seen: seven)]
    var parallel = WriteRequest(key: a, rows: [write], anchor: a, prepares: true)
    parallel.part = part
    let partBytes = [
      "00", "01", Golden.b, "01", Golden.b, Golden.seven, "00", "00000000", "00", "01", "64000000", Golden.seven,
    ]
    try expect(.write(parallel), "07", Golden.a, "01", writeBytes, Golden.a, "09", partBytes.joined())
    try expect(.resolve(a, committedAt: seven), "0b", Golden.a, Golden.seven)
    try expect(.forget(a), "0c", Golden.a)
    try expect(.forgetAll(a, [id]), "8f", Golden.a, "01", Golden.id)
    try expect(.raiseSchemaEpoch(a, to: seven), "5c", Golden.a, Golden.seven)
    try expect(.changeFence(a, .raise(to: .all)), "6e", Golden.a, "02", "0000000000000000")
    try expect(.changeFence(a, .lower(to: .writes, unlessRaisedSince: seven)), "6e", Golden.a, "01", Golden.seven)
    try expect(.changeFence(a, .beginCaching), "6e", Golden.a, "03", "0000000000000000")
    try expect(.changeFence(a, .endCaching(seven)), "6e", Golden.a, "04", Golden.seven)
    try expect(.leaseTable(a), "96", Golden.a)
    var yielding = lock
    yielding.queueing = .briefly(milliseconds: 10)
    try expect(.lock(yielding), "03", "01", Golden.a, "01", "02", "04000000", Golden.seven, "04", "0a00")
    yielding.queueing = .outsideQueue
    try expect(.lock(yielding), "03", "01", Golden.a, "01", "02", "04000000", Golden.seven, "08")
    yielding.queueing = .never
    try expect(.lock(yielding), "03", "01", Golden.a, "01", "02", "04000000", Golden.seven, "10")
    var predicting = lock
    predicting.ahead = TableID(100)
    try expect(.lock(predicting), "03", "01", Golden.a, "01", "02", "04000000", Golden.seven, "20", "64000000")
    var deferred = write
    deferred.takesLock = true
    try expect(.commit([deferred], []), "08", "01", Golden.a, Golden.seven, "0101aa", "04000000", "40", "00")
    var group = lock
    group.rows = [
      LockRequest.Row(key: b, isHeld: true, options: [.skipsExisting, .ignoresSnapshot], mode: .keyShare),
      LockRequest.Row(key: a, isHeld: false, options: .onlyReads),
    ]
    try expect(.lock(group), "03", "02", Golden.b, "170300", Golden.a, "08", "02", "04000000", Golden.seven, "00")
    let rule = try #require(SequenceRule(first: 7, increment: -1, minimum: 0, maximum: 100, cycles: true))
    try expect(
      .sequence(a, .take(rule, count: 5)), "5f", Golden.a, "01", Golden.seven, "ffffffffffffffff", Golden.zero,
      "6400000000000000", "01", "05")
    try expect(.sequence(a, .read), "5f", Golden.a, "02")
    try expect(.sequence(a, .release), "5f", Golden.a, "03")
    let unused = UnusedValues(batch: 7, count: 3)
    try expect(
      .sequence(a, .takeBatch(rule, count: 5, id: 100, returning: unused)), "5f", Golden.a, "04", Golden.seven,
      "ffffffffffffffff", Golden.zero, "6400000000000000", "01", "05", "6400000000000000", "01", Golden.seven, "03")
    try expect(.sequence(a, .giveBack(unused)), "5f", Golden.a, "05", Golden.seven, "03")
    try expect(
      .scanRanges([descending, KeyRange(lower: a, upper: b)], limit: 5, at: seven), "82", "02", Golden.a, Golden.b,
      "01",
      Golden.a, Golden.b, "00", "05", Golden.seven)
    try expect(
      .survey(KeyRange(lower: a, upper: b), nil, at: seven), "af", Golden.a, Golden.b, "00", "00", Golden.seven)
    try expect(
      .survey(KeyRange(lower: a, upper: b), RowSampleRate(hitsPerLeaf: 5, recordsPerHit: 3, seed: 7), at: seven), "af",
      Golden.a,
      Golden.b, "00", "01", "05", "03", Golden.seven, Golden.seven)
    try expect(
      .listChanges(KeyRange(lower: a, upper: b), since: Timestamp(100), through: seven), "b0", Golden.a, Golden.b, "00",
      "6400000000000000", Golden.seven)
    try expect(.leaseVersion(a), "5a", Golden.a)
    try expect(.revokeLeases(a), "5b", Golden.a)
    func snapshotRead(_ target: SnapshotRead.Target, indexing table: TableID? = nil) -> ShardRequest.Action {
      .takeSnapshot(SnapshotRead(tables: [TableID(100)], target: target, indexedTable: table))
    }
    try expect(snapshotRead(.nothing), "59", "0164000000", "00", "00")
    try expect(snapshotRead(.rows([a]), indexing: TableID(101)), "59", "0164000000", "0165000000", "01", "01", Golden.a)
    try expect(
      snapshotRead(.range(descending, limit: 5)), "59", "0164000000", "00", "02", Golden.a, Golden.b, "01", "05")
    try expect(snapshotRead(.changes(since: seven)), "59", "0164000000", "00", "04", Golden.seven)
    var program = ScanProgram(.indexEntries, columns: [.init(id: 3, missing: .init(.decimal, cell: nil))])
    (program.constants, program.instructions) = ([.init(.integer, cell: [5])], [.init(.less, 0, 1)])
    program.grouping = ScanProgram.Grouping(keys: [0], aggregates: [.init(.max, of: 2)])
    try expect(
      .evaluate(descending, program, limit: 5, at: seven), "0d", Golden.a, Golden.b, "01", "01", "0103000200",
      "0101010105", "01020001",
      "01", "0100", "010302", "05", Golden.seven)
    var compact = ScanProgram(
      .compactEntries, columns: program.columns + [.init(id: 4, missing: .init(.bytes, cell: nil))])
    compact.columns[1].keyPlace = ComponentPlace(
      .init(.string, isDescending: true), after: [.init(.bucket)], isInRowKey: true)
    try expect(
      .evaluate(descending, compact, limit: 5, at: seven), "0d", Golden.a, Golden.b, "01", "04", "02", "0300020000",
      "0400040001", "01", "010800", "0201", "00", "00", "00", "05", Golden.seven)
    var matching = ScanProgram(.typedRows, columns: [.init(id: 3, missing: .init(.bytes, cell: nil))])
    matching.constants = [.init(.bytes, cell: [0x25])]
    matching.instructions = [.init(.like, 0, 1)]
    try expect(
      .evaluate(descending, matching, limit: 5, at: seven), "0d", Golden.a, Golden.b, "01", "02", "0103000400",
      "0104010125", "01100001", "00", "05", Golden.seven)
    for (opcode, golden) in [(ScanProgram.Opcode.keepLeast, "110002"), (.keepGreatest, "120002")] {
      let narrowed = try #require(matching.keeping(10, opcode, of: 0))
      try expect(
        .evaluate(descending, narrowed, limit: 5, at: seven), "0d", Golden.a, Golden.b, "01", "02", "0103000400",
        "0204010125", "0101080a00000000000000", "02100001", golden, "00", "05", Golden.seven)
    }
    let nearest = try #require(matching.keeping(10, .keepLeast, of: 0, by: .cosine, from: [2, 0, 0x3C]))
    try expect(
      .evaluate(descending, nearest, limit: 5, at: seven), "0d", Golden.a, Golden.b, "01", "02", "0103000400",
      "0304010125", "06010302003c", "0101080a00000000000000", "03100001", "150002", "110503", "00", "05", Golden.seven)
    try expect(
      snapshotRead(.program(descending, program, limit: 5)), "59", "0164000000", "00", "03", Golden.a, Golden.b, "01",
      "01", "0103000200", "0101010105", "01020001", "01", "0100", "010302", "05")
    try expect(
      .checkTable(KeyRange(lower: a, upper: b), since: Timestamp(100), through: seven), "0e", Golden.a, Golden.b, "00",
      "6400000000000000", Golden.seven)
  }

  @Test func fencesHaveTheirGoldenBytes() throws {
    let fences: [(TableFence, String)] = [
      (TableFence(level: .writes, raisedAt: seven, cachedAt: nil), "01\(Golden.seven)"),
      (TableFence(level: .all, raisedAt: seven, cachedAt: nil), "02\(Golden.seven)"),
      (TableFence(level: .open, raisedAt: .zero, cachedAt: seven), "00\(Golden.zero)\(Golden.seven)"),
    ]
    for (fence, golden) in fences {
      var writer = ByteWriter()
      fence.encode(into: &writer)
      #expect(hex(writer.bytes) == golden)
      let decoded = try decode(writer.bytes) { (reader) throws(DecodeError) in try TableFence(from: &reader) }
      #expect(decoded == fence)
    }

    func expectPassing(_ action: ShardRequest.Action, _ golden: String...) throws {
      let request = ShardRequest(id, action.passingFences(of: [TableID(100)]))
      var writer = ByteWriter()
      request.encode(into: &writer)
      try check(request, writer.bytes, [Golden.id, "00", "c801"] + golden) {
        (reader) throws(DecodeError) in try ShardRequest(from: &reader)
      }
    }
    let write = RowWrite(key: a, version: seven, row: nil, generation: 4)
    try expectPassing(.commit([write], []), "08", "01", Golden.a, Golden.seven, "00", "04000000", "80", "00")
    var run = SortedRun()
    withBytes(b, []) { run.append(.delete, key: $0, row: $1) }
    try expectPassing(
      .stage(RunRequest(run, generation: 4, attempt: 1, anchor: b)), "66", "04000000", "01000080", Golden.b, "0d",
      "00060000000000200000006462")
  }

  @Test func programsForEmbeddingsHaveTheirGoldenBytes() throws {
    let opcodes: [ScanProgram.Opcode] = [
      .euclidean, .negativeInnerProduct, .cosine, .taxicab, .hamming, .jaccard, .innerProduct, .squaredEuclidean,
      .hasBoundWithin,
    ]
    #expect(hex(opcodes.map { $0.rawValue }) == "131415161718191a1b")

    // The Hamming distance from 64 bits, between 1 and 2.
    let query = CodeQuery(bytes: [Metric.hamming.rawValue, 5, 0, 0, 0, 0, 0, 0, 0])
    let program = ScanProgram(selectingCodesOf: query, within: 1...2)
    var writer = ByteWriter()
    ShardRequest(id, .evaluate(KeyRange(lower: a, upper: b), program, limit: 5, at: seven)).encode(into: &writer)
    let golden: [String] = [
      Golden.id, "00", "c801", "0d", Golden.a, Golden.b, "00",
      "03", "0101000400",  // source, column
      "01", "06", "01", "11", "0000803f", "00000040", "04", "0500000000000000",  // constant
      "02", "1b0001", "0f0202", "00", "05", Golden.seven,
    ]
    #expect(hex(writer.bytes) == golden.joined())
  }

  @Test func programsForDocumentsHaveTheirGoldenBytes() throws {
    let opcodes: [ScanProgram.Opcode] = [
      .member, .element, .step, .text, .literal, .hasKey, .contains, .parseInteger, .parseDecimal, .parseBoolean,
    ]
    #expect(hex(opcodes.map { $0.rawValue }) == "1c1d1e1f202122232425")

    // column -> 'a' @> '{}'
    var program = ScanProgram(.rows, columns: [.init(id: 3, missing: .init(.opaque, cell: nil))])
    program.constants = [.init(.bytes, cell: [0x61]), .init(.opaque, cell: [2, 5, 0])]
    program.instructions = [.init(.member, 0, 1), .init(.contains, 3, 2), .init(.require, 4, 4)]
    var writer = ByteWriter()
    program.encode(into: &writer)
    let golden: [String] = [
      "00", "0103000000",  // source, column
      "02", "04010161", "000103020500",  // constants
      "03", "1c0001", "220302", "0f0404", "00",
    ]
    try check(program, writer.bytes, golden) { (reader) throws(DecodeError) in try ScanProgram(from: &reader) }
  }

  @Test func returnedValuesHaveTheirGoldenBytes() throws {
    let reply = CommandResult.returned([.created(seven)], ReturnedValues([[0x37], []]))
    let golden: [String] = ["017c", "01", "01", Golden.seven, "02", "0137", "00"]
    try check(reply, reply.encoded(), golden) { (reader) throws(DecodeError) in try CommandResult(from: &reader) }
  }

  @Test func shardResponsesHaveTheirGoldenBytes() throws {
    func expect(_ response: ShardResponse, _ golden: String...) throws {
      var writer = ByteWriter()
      response.encode(into: &writer)
      try check(response, writer.bytes, golden) { (reader) throws(DecodeError) in try ShardResponse(from: &reader) }
    }
    let state = RowState(version: seven, storedBytes: 11, row: [0xAA], isOwn: true)
    try expect(.rows([state], ShardID(100)), "01", "01", Golden.seven, "0b", "0101aa", "01", Golden.zero, Golden.shard)
    try expect(
      .page([KeyedRow(key: a, row: [0xAA])], covered: KeyRange(lower: a, upper: b)), "02", "01", Golden.a, "01aa",
      Golden.a, Golden.b, "00")
    try expect(
      .pages([[], [KeyedRow(key: a, row: [0xAA])]], covered: KeyRange(lower: a, upper: b)), "82", "02", "00", "01",
      Golden.a, "01aa", Golden.a, Golden.b, "00")
    try expect(.checked(2), "03", "02")
    let undecided = UndecidedCommit(anchor: a, preparedAt: seven, otherKeys: [b])
    try expect(.undecided(undecided), "8c", Golden.a, Golden.seven, "01", Golden.b)
    try expect(.reclaimed(LockTerm(term: Term(7), spanEpoch: 0)), "78", Golden.seven, Golden.zero)
    try expect(.conflict(Conflict(.reclaimTooLate, key: a)), "08", Golden.a, "0b", "00", Golden.zero)
    try expect(.written(2, ShardID(100), at: seven), "04", "02", Golden.shard, Golden.seven)
    try expect(.status(.committed(seven, isResolving: false), spanEnd: []), "05", "00", "01", Golden.seven)
    try expect(.status(.committed(seven, isResolving: true), spanEnd: [0x6D]), "05", "016d", "02", Golden.seven)
    try expect(.status(.aborted, spanEnd: []), "05", "00", "03")
    try expect(.status(.forgotten, spanEnd: []), "05", "00", "04")
    try expect(.notExecuted(.row(.rowNotFound)), "06", "010106")
    try expect(.done, "07")
    try expect(
      .staged(RunResponse(ShardID(100), count: 3, isBlocked: true, duplicates: [0, 2])), "66", Golden.shard, "03", "01",
      "020002")
    try expect(.declined, "5a")
    let taken = SnapshotResponse(snapshot: seven, response: .done, indexedRows: [KeyedRow(key: a, row: [0xAA])])
    try expect(.snapshot(taken), "59", Golden.seven, "01", Golden.a, "01aa", "07")
    try expect(.schemaEpochRaised(spanEnd: [0x6D]), "5c", "016d")
    try expect(.fenceChanged(spanEnd: [0x6D]), "6e", "016d")
    let period = TableLease.Period(shard: ShardID(2), spanEpoch: 1, cachedAt: Timestamp(7))
    try expect(
      .tableLeased(TableLease(period, floor: Timestamp(9))), "96", "0200000000000000", "0100000000000000", Golden.seven,
      "0900000000000000")
    try expect(.sequence(SequenceValues(after: nil, count: 5)), "5f", "00", "05")
    let counter = SequenceCounter(value: 7, isUsed: true)
    try expect(.sequence(SequenceValues(after: counter, count: 0)), "5f", "01", Golden.seven, "01", "00")
    let conflict = Conflict(.deadlock, key: a, other: id, committedAt: seven)
    try expect(.conflict(conflict), "08", Golden.a, "04", "01", Golden.id, Golden.seven)
    try expect(.commitDeclined(.unreported), "09")
    try expect(.tableDropped, "0a")
    try expect(.shardLost, "0b")
    try expect(.wrongShard, "0c")
    try expect(.blocked(by: id, key: a), "0d", Golden.a, Golden.id)
    var size = RangeSize()
    (size.rows, size.bytes, size.leaves, size.overflowPages, size.leafRowsMax, size.intents) = (1, 2, 3, 4, 5, 6)
    try expect(
      .surveyed(.size(size), covered: KeyRange(lower: a, upper: b)), "af", "00", "010203040506", Golden.a, Golden.b,
      "00")
    var sample = RowSample()
    (sample.keys, sample.leaves, sample.hits, sample.hitRecords) = ([a], 1, 2, 3)
    try expect(
      .surveyed(.sample(sample), covered: KeyRange(lower: a, upper: b)), "af", "01", "010203", "01", Golden.a, Golden.a,
      Golden.b, "00")
    var result = ScanResult()
    (result.rows, result.rowCount, result.groups, result.groupCount) = ([2, 7], 1, [9], 1)
    try expect(
      .evaluatedPages([result, result], covered: KeyRange(lower: a, upper: b)), "83", "02", "01020207", "010109", "00",
      "01020207", "010109", "00", Golden.a, Golden.b, "00")
    try expect(
      .evaluated(result, covered: KeyRange(lower: a, upper: b)), "0f", "01020207", "010109", "00", Golden.a, Golden.b,
      "00")
  }

  @Test func transactionCommandsAndRepliesHaveTheirGoldenBytes() throws {
    var writer = CommandWriter()
    writer.transaction(ShardRequest(id, .abort(a)))
    #expect(hex(writer.bytes) == "0117\(Golden.id)00c8010a\(Golden.a)")
    writer.expireRecords(retention: 256, oldestActive: seven)
    #expect(hex(writer.bytes) == "011800010000\(Golden.seven)e803")
    func expect(_ reply: CommandResult, _ golden: String...) throws {
      try check(reply, reply.encoded(), golden) { (reader) throws(DecodeError) in try CommandResult(from: &reader) }
    }
    try expect(.row(.locked(by: seven)), "0101", "0f", Golden.seven)
    try expect(.transaction(id, .done), "0126", Golden.id, "07")
    try expect(.transactionsPending, "0127")
    try expect(.recordsExpired(isFinished: true), "0128")
    try expect(.recordsExpired(isFinished: false), "0129")
    try expect(.unknownCommand, "012a")
  }

  @Test func transactionEntriesHaveTheirGoldenBytes() throws {
    let shard = try TransactionShard(version: 0x1FF)
    func entries() -> [String] { shard.entries.map { "\(hex($0.key)) \(hex($0.value))" } }
    let (row, begin, prepared) = ("00000064610001", "0000000000000102", "0102000000000000")
    let (key, sized) = (shard.key("a"), "0820\(row)")
    try shard.prepare(id, [RowWrite(key: key, version: nil, row: nil, generation: 4)], anchor: key)
    let participant = [Golden.id, sized, sized, sized, "0100000000000000", prepared, "00", Golden.zero, "00", "00"]
    let expected: [String] = [
      "34\(row)\(begin)00000004 00", "35\(begin)0000000420\(row) ", "36\(begin) \(participant.joined())",
    ]
    #expect(entries() == expected)
    _ = try shard.decide(id, anchor: key, at: Timestamp(0x201))
    #expect(entries() == ["2c\(Golden.id) \(prepared)\(Golden.zero)"])
  }

  @Test func theEntriesOfARunHaveTheirGoldenBytes() throws {
    let shard = try TransactionShard(version: 0x1FF)
    let (row, begin) = ("00000064610001", "0000000000000102")
    let (key, sized) = (shard.key("a"), "0820\(row)")
    var run = SortedRun()
    withBytes(key, []) { run.append(.delete, key: $0, row: $1) }
    try shard.send(id, .stage(RunRequest(run, generation: 4, attempt: 3, anchor: key)))
    let participant = [
      Golden.id, sized, sized, sized, "0200000000000000", Golden.zero, "00", Golden.zero, "00", "00", "00", "03000000",
    ]
    let expected: [String] = [
      "34\(row)\(begin)00000004 00", "36\(begin) \(participant.joined())", "38\(begin)00000064 \(sized)\(sized)",
    ]
    #expect(shard.entries.map { "\(hex($0.key)) \(hex($0.value))" } == expected)
  }

  @Test func theEntriesOfAFillHaveTheirGoldenBytes() throws {
    let shard = try TransactionShard(version: 0x1FF)
    let key = shard.key("a")
    let sized = "082000000064610001"
    let row = try #require(try shard.write("a").row)
    var run = SortedRun()
    withBytes(key, row) { run.append(.put, key: $0, row: $1) }
    var fill = RunRequest(run, generation: 4, attempt: 3, anchor: key)
    fill.isFill = true
    try shard.send(id, .stage(fill))
    let participant = [
      Golden.id, sized, sized, sized, Golden.zero, Golden.zero, "08", Golden.zero, "00", "00", "00", "03000000",
    ]
    let expected: [String] = [
      "\(hex(key)) 0201000000000000ffff\(hex(row))", "360000000000000102 \(participant.joined())",
    ]
    #expect(shard.entries.map { "\(hex($0.key)) \(hex($0.value))" } == expected)
  }

  @Test func lockModesHaveTheirGoldenBytes() throws {
    let modes: [LockMode] = [
      .share, .update, .keyShare, .noKeyUpdate, .accessShare, .shareUpdateExclusive, .tableShare, .exclusive,
    ]
    #expect(modes == LockMode.allCases)
    let codes: [UInt8] = modes.map { $0.rawValue }
    let tags: [UInt8] = modes.map { IntentTag.put($0) }
    #expect(hex(codes) == "0102030405060708")
    #expect(hex(tags) == "1101131415161718")
    for (index, mode) in modes.enumerated() {
      let decoded = try LockMode.decode(codes[index])
      #expect(decoded == mode)
      #expect(IntentTag.mode(of: tags[index]) == mode)
    }
  }

  @Test func aRequestToStoreLocksHasItsGoldenBytes() throws {
    var row = RowWrite(key: a, version: seven, row: nil, generation: 4)
    row.mode = .keyShare
    row.releasesLock = true
    var write = WriteRequest(key: a, rows: [row], anchor: b, prepares: false)
    write.storesLocks = true
    let request = ShardRequest(id, .write(write))
    var writer = ByteWriter()
    request.encode(into: &writer)
    let golden: [String] = [
      Golden.id, "00", "c801", "07", Golden.a,  // header, kind, key
      "01", Golden.a, Golden.seven, "00", "04000000", "07",  // one write, which ends with its mode and flag
      Golden.b, "04",  // anchor, flags
    ]
    try check(request, writer.bytes, golden) { (reader) throws(DecodeError) in try ShardRequest(from: &reader) }
  }

  /// Returns the key and the value of each entry in hexadecimal.
  private func hexEntries(of shard: TransactionShard) -> [String] {
    shard.entries.map { "\(hex($0.key)) \(hex($0.value))" }
  }

  @Test func storedLocksAndWeakIntentsHaveTheirGoldenBytes() throws {
    let shard = try TransactionShard(version: 0x1FF)
    var lock = RowWrite(key: shard.key("a"), version: nil, row: nil, generation: 4)
    lock.mode = .keyShare
    var request = WriteRequest(key: lock.key, rows: [lock], anchor: lock.key, prepares: false)
    request.storesLocks = true
    try shard.send(id, .write(request))
    let row = "0001000100000000000000010078"
    var intent = RowWrite(key: shard.key("b"), version: nil, row: Hex.decode(row.utf8), generation: 4)
    intent.mode = .noKeyUpdate
    try shard.send(id, .write(WriteRequest(key: intent.key, rows: [intent], anchor: lock.key, prepares: false)))

    let locked = "00000064610001"
    let written = "00000064620001"
    let begin = "0000000000000102"
    let participant: [String] = [
      Golden.id, "0820", locked, "0820", locked, "0820", written,  // anchor, lowest and highest key
      "0200000000000000", Golden.zero,  // intents and locks, not prepared
      "02", "0100000000000000",  // flags, stored locks
      Golden.zero, "00", "00",
    ]
    let expected: [String] = [
      "34\(written)\(begin)00000004 14\(row)",
      "35\(begin)0000000420\(written) ",
      "36\(begin) \(participant.joined())",
      "39\(locked)\(begin) 03",
      "3a\(begin)20\(locked) ",
    ]
    #expect(hexEntries(of: shard) == expected)
    shard.audit()

    let stored: [UInt8] = try #require(Hex.decode(participant.joined().utf8))
    let decoded: Participant? = stored.withUnsafeBytes { Participant($0) }
    #expect(decoded?.intents == 2)
    #expect(decoded?.storedLocks == 1)
  }

  @Test func aParticipantWithAPartHasItsGoldenBytes() throws {
    var participant = Participant(id, anchor: b, key: a)
    participant.preparedAt = seven
    participant.part = CommitPart(number: 1)
    let golden: [String] = [
      Golden.id, Golden.b, Golden.a, Golden.a, Golden.zero, Golden.seven,  // anchor, range, intents, prepared at
      "04", "01", "00", "00", "00",  // flags, part
      Golden.zero, "00", "00",
    ]
    #expect(hex(participant.encoded) == golden.joined())
    let decoded: Participant? = participant.encoded.withUnsafeBytes { Participant($0) }
    #expect(decoded == participant)
  }

  @Test func theSchemaEpochHasItsGoldenBytes() throws {
    let shard = try TransactionShard(version: 0x1FF)
    let expected: [String] = ["2c00 0700000000000000"]
    // The second command decodes the stored epoch, and keeps it because it is higher.
    for epoch in [seven, Timestamp(6)] {
      try shard.send(id, .raiseSchemaEpoch(shard.key("a"), to: epoch))
      #expect(hexEntries(of: shard) == expected)
    }
    shard.audit()
  }

  @Test func anUnknownFormatOrKindIsNotTakenForAMalformedCommand() {
    var shard = Shard()
    let replies: [CommandResult] = [
      shard.apply([1, 200]), shard.apply([9, 1]), shard.apply([1]), shard.apply([1, 23]),
    ]
    #expect(replies == [.unknownCommand, .unknownCommand, .malformed, .malformed])
    #expect(shard.machine.totals == ShardTotals())
  }
}
