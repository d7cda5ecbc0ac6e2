import FSPrimitives
import Testing

@testable import FSSchema
@testable import FSTables

/// The commands and reads of transactions in one shard.
@Suite struct TransactionTests {
  private let shard: TransactionShard
  private let a: [UInt8]

  init() throws {
    let shard = try TransactionShard()
    self.shard = shard
    a = shard.key("a")
  }

  @Test func aCommitInOneShardTakesEffectOnceAndChecksVersions() throws {
    let old = try shard.put("a")
    let (first, second, third) = (shard.begin(), shard.begin(), shard.begin())
    let commit = ShardRequest.Action.commit([try shard.write("a", over: old)], [])
    let status = try shard.status(first, commit)
    let committed = shard.now
    #expect(status == .committed(committed, isResolving: false))
    #expect(try shard.status(first, commit) == status)

    let conflict = ShardResponse.conflict(Conflict(.changed, key: a, committedAt: committed))
    #expect(try shard.send(second, commit) == conflict)
    let afterStaleRead = ShardRequest.Action.commit(
      [try shard.write("b")], [RowCheck(key: a, version: old, mode: nil)])
    #expect(try shard.send(third, afterStaleRead) == conflict)
    #expect(try shard.get("a") == .row(committed))
    #expect(try shard.get("b") == .rowNotFound)
    shard.audit()
  }

  @Test func aConflictOnALaterRowLeavesTheEarlierRowsAndTheHistoryUnchanged() throws {
    let oldA = try shard.put("a")
    let oldB = try shard.put("b")
    let oldC = try shard.put("c")
    let totals = shard.machine.totals
    let deletion = RowWrite(key: shard.key("b"), version: oldB, row: nil, generation: 0)
    let writes = [try shard.write("a", over: oldA), deletion, try shard.write("c")]
    let conflict = Conflict(.changed, key: shard.key("c"), committedAt: oldC)
    #expect(try shard.send(shard.begin(), .commit(writes, [])) == .conflict(conflict))
    #expect(shard.machine.totals == totals)
    shard.audit()
  }

  @Test func aPreparedWriteBlocksWritersAndOnlyTheReadsThatItMayAffect() throws {
    let old = try shard.put("a")
    let (id, other) = (shard.begin(), shard.begin())
    let prepared = try shard.prepare(id, [shard.write("a", over: old)], anchor: TransactionShard.elsewhere)
    #expect(try shard.get("a", at: other.begin) == .row(old))
    #expect(try shard.get("a") == .blocked(by: id.begin))
    #expect(try shard.get("b") == .rowNotFound)
    #expect(try shard.send(other, .get([a], at: prepared)) == .blocked(by: id, key: a))
    #expect(try shard.tryPut("a") == .row(.locked(by: id.begin)))
    shard.audit()
  }

  @Test func lateVersionsAreReadAtTheirCommitTimestampAndCollected() throws {
    let (oldA, oldB) = (try shard.put("a"), try shard.put("b"))
    let id = shard.begin()
    let deletion = RowWrite(key: shard.key("b"), version: oldB, row: nil, generation: 0)
    let rows = [try shard.write("a", over: oldA), deletion, try shard.write("c")]
    let before = try shard.prepare(id, rows, anchor: TransactionShard.elsewhere)
    // Another shard prepared later, and this one learns of the commit later still.
    let committed = before + 1
    shard.now = before + 5
    try shard.send(id, .resolve(a, committedAt: committed))
    #expect(shard.totals == TransactionTotals())
    try shard.put("a")

    let earlier = try ["a", "b", "c"].map { try shard.get($0, at: before) }
    let later = try ["a", "b", "c"].map { try shard.get($0, at: committed) }
    #expect(earlier == [.row(oldA), .row(oldB), .rowNotFound])
    #expect(later == [.row(committed), .rowNotFound, .row(committed)])
    #expect(try shard.scan(at: before) == #"{"rows":[{"k":"a"},{"k":"b"}]}"#)
    #expect(try shard.scan(at: committed) == #"{"rows":[{"k":"a"},{"k":"c"}]}"#)
    shard.audit()

    shard.collectHistory()
    #expect(shard.entries.map { $0.key } == [a, shard.key("c")])
    #expect(try shard.get("a", at: before) == .snapshotTooOld(horizon: shard.machine.totals.history.horizon))
    shard.audit()
  }

  @Test func theAnchorKeepsItsParticipantUntilTheOthersKnowOfTheCommit() throws {
    let id = shard.begin()
    let committed = try shard.prepare(id, [shard.write("a")], anchor: a)
    let status = try shard.decide(id, anchor: a, at: committed, others: [TransactionShard.elsewhere])
    #expect(status == .committed(committed, isResolving: true))
    #expect(try shard.get("a") == .row(committed))
    #expect(try shard.status(id, .abort(a)) == status)
    shard.audit()
    try shard.send(id, .forget(a))
    #expect(shard.totals.participants == 0)
    #expect(try shard.status(id, .abort(a)) == .committed(committed, isResolving: false))
  }

  @Test func intentsThatWereRolledBackToASavepointAreNotCommitted() throws {
    let id = shard.begin()
    let rows = [try shard.write("a", generation: 0), try shard.write("b", generation: 1)]
    try shard.send(id, .write(WriteRequest(key: a, rows: rows, anchor: a, prepares: false)))
    #expect(try shard.get("a") == .rowNotFound, "an intent that is not prepared blocks no reader")
    try shard.send(id, .write(WriteRequest(key: a, rows: [], anchor: a, prepares: true)), discarded: [1..<2])
    let committed = shard.now
    #expect(try shard.decide(id, anchor: a, at: committed) == .committed(committed, isResolving: false))
    #expect(try shard.get("a") == .row(committed))
    #expect(try shard.get("b") == .rowNotFound)
    shard.audit()
  }

  @Test func aRangeCheckFindsARowThatWasInsertedAndDeleted() throws {
    let id = shard.begin()
    let range = KeyRange(lower: a, upper: shard.key("c"))
    func check() throws -> ShardResponse { try shard.send(id, .checkRange(range, since: id.begin, through: shard.now)) }
    try shard.put("c")
    #expect(try check() == .page([], covered: range))
    let inserted = Conflict(.changed, key: shard.key("b"), committedAt: try shard.put("b"))
    #expect(try check() == .conflict(inserted))
    try shard.delete("b")
    let deleted = Conflict(.changed, key: shard.key("b"), committedAt: shard.now)
    #expect(try check() == .conflict(deleted))
  }

  @Test func aTableCheckFailsAfterEveryKindOfWrite() throws {
    let range = KeyRange(lower: a, upper: shard.key("z"))
    func isUnchanged(since: Timestamp) throws -> Bool {
      try shard.send(shard.begin(), .checkTable(range, since: since, through: shard.now)) == .page([], covered: range)
    }
    #expect(try !isUnchanged(since: shard.now))
    shard.machine.trackChanges(after: shard.now)
    let (committed, prepared) = (shard.begin(), shard.begin())
    let writes: [() throws -> Void] = [
      { try shard.put("b") }, { try shard.put("b") }, { try shard.delete("b") },
      { try shard.send(committed, .commit([shard.write("c")], [])) },
    ]
    for write in writes {
      let before = shard.now
      #expect(try isUnchanged(since: before))
      try write()
      #expect(try !isUnchanged(since: before))
    }
    let before = shard.now
    let timestamp = try shard.prepare(prepared, [shard.write("a")], anchor: a)
    #expect(try !isUnchanged(since: before))
    _ = try shard.decide(prepared, anchor: a, at: timestamp)
    #expect(try !isUnchanged(since: before))
    #expect(try isUnchanged(since: shard.now))
  }

  // MARK: Aborts and records

  @Test func anAbortFencesAllLaterWrites() throws {
    let id = shard.begin()
    let write = try shard.write("a")
    #expect(try shard.status(id, .abort(a)) == .aborted)
    #expect(try shard.status(id, .commit([write], [])) == .aborted)
    let response = try shard.send(id, .write(WriteRequest(key: a, rows: [write], anchor: a, prepares: true)))
    #expect(response == .conflict(Conflict(.aborted, key: a)))
    #expect(try shard.get("a") == .rowNotFound)
  }

  @Test func anAbortAtTheAnchorPreventsTheDecision() throws {
    let id = shard.begin()
    let prepared = try shard.prepare(id, [shard.write("a")], anchor: a)
    #expect(try shard.status(id, .abort(a)) == .aborted)
    #expect(try shard.decide(id, anchor: a, at: prepared) == .aborted)
    #expect(try shard.get("a") == .rowNotFound)
    shard.audit()
  }

  @Test func anAbortElsewhereKeepsPreparedIntents() throws {
    let id = shard.begin()
    let prepared = try shard.prepare(id, [shard.write("a")], anchor: TransactionShard.elsewhere)
    try shard.send(id, .abort(a))
    try shard.send(id, .resolve(a, committedAt: prepared))
    #expect(try shard.get("a") == .row(prepared))
  }

  @Test func theHorizonRejectsATransactionWhoseRecordHasExpired() throws {
    let (old, young) = (shard.begin(), shard.begin())
    let lateCommit = ShardRequest.Action.commit([try shard.write("a")], [])
    try shard.send(old, .abort(a))
    try shard.send(young, .abort(a))
    var remaining: [UInt64] = []
    for elapsed: UInt32 in [999, 1] {
      shard.advance(elapsed)
      shard.apply { $0.expireRecords(retention: 1000, oldestActive: young.begin) }
      remaining.append(shard.totals.records)
    }
    #expect(remaining == [2, 1])
    #expect(try shard.status(old, lateCommit) == .forgotten)
    #expect(try shard.status(young, lateCommit) == .aborted)
    #expect(try shard.get("a") == .rowNotFound)
    shard.audit()
  }

  @Test func recordsExpireInBoundedStepsAcrossLeaves() throws {
    let count = TransactionLimits.expiredRecordsMax + 2
    for _ in 0..<count { try shard.send(shard.begin(), .abort(a)) }
    shard.advance(1000)
    let young = shard.begin()
    try shard.send(young, .abort(a))
    let first = shard.apply { $0.expireRecords(retention: 1000, oldestActive: nil) }
    #expect(first == .recordsExpired(isFinished: false) && shard.totals.records == 3)
    let second = shard.apply { $0.expireRecords(retention: 1000, oldestActive: nil) }
    #expect(second == .recordsExpired(isFinished: true) && shard.totals.records == 1)
    #expect(try shard.status(young, .abort(a)) == .aborted)
    shard.audit()
  }

  // MARK: Splits and merges

  @Test func aShardWithParticipantsIsNotSplitFrozenOrClosed() throws {
    let id = shard.begin()
    try shard.prepare(id, [shard.write("a")], anchor: a)
    let split = SplitMergeCommand(.split(at: bytes("m"), into: ShardID(101)), epoch: 1)
    let replies: [CommandResult] = [
      shard.apply { $0.splitOrMerge(split) }, shard.apply { $0.splitOrMerge(SplitMergeCommand(.freeze, epoch: 1)) },
      shard.apply { $0.close() },
    ]
    #expect(replies == [.transactionsPending, .transactionsPending, .transactionsPending])
    #expect(shard.machine.span == ShardSpan() && !shard.machine.isClosed)
    try shard.send(id, .resolve(a, committedAt: nil))
    let reply = shard.apply { $0.splitOrMerge(split) }
    #expect(reply == .splitPending)
  }

  @Test func anAbortSaysNothingAboutAMergedShardThatHasForgottenTheCommit() throws {
    let spans = ShardSpan().split(at: bytes("m"))
    let (left, right) = (try TransactionShard(span: spans.left), try TransactionShard(span: spans.right, version: 1))
    let id = right.begin()
    try right.send(id, .commit([right.write("x")], []))
    right.advance(1000)
    let active = right.begin()
    right.apply { $0.expireRecords(retention: 1000, oldestActive: active.begin) }
    right.apply { $0.splitOrMerge(SplitMergeCommand(.freeze, epoch: 2)) }
    left.now = right.now
    #expect(try left.status(id, .abort(a)) == .aborted)

    var next: [UInt8]? = [UInt8]()
    while let start = next {
      let chunk = right.mergeChunk(from: start)
      left.apply { $0.splitOrMerge(SplitMergeCommand(.absorb(chunk.bytes), epoch: 2)) }
      next = chunk.next
    }
    #expect(try left.status(id, .abort(right.key("x"))) == .forgotten)
  }

  @Test func aMergeCarriesHistoryAndRecords() throws {
    let spans = ShardSpan().split(at: bytes("m"))
    let (left, right) = (try TransactionShard(span: spans.left), try TransactionShard(span: spans.right, version: 1))
    let x = right.key("x")
    let (firstX, onlyY) = (try right.put("x"), try right.put("y"))
    let secondX = try right.put("x")
    try right.delete("y")
    let id = right.begin()
    let committed = try right.prepare(id, [right.write("x", over: secondX)], anchor: x)
    _ = try right.decide(id, anchor: x, at: committed)

    // The versions so far fall into a closed chunk of the left shard, and the next one into its open chunk.
    left.now = right.now
    for _ in 0..<2 { try left.put("a") }
    left.advance(0)
    // A search for the status leaves an abort in the shards that did not decide.
    try left.send(id, .abort(a))
    right.now = left.now
    let lastX = try right.put("x")
    right.apply { $0.splitOrMerge(SplitMergeCommand(.freeze, epoch: 2)) }

    left.now = right.now
    var next: [UInt8]? = [UInt8]()
    while let start = next {
      let chunk = right.mergeChunk(from: start)
      // A chunk may be delivered twice.
      for _ in 0..<2 {
        let reply = left.apply { $0.splitOrMerge(SplitMergeCommand(.absorb(chunk.bytes), epoch: 2)) }
        #expect(reply == .splitMergeApplied)
      }
      next = chunk.next
    }
    for version in [firstX, secondX, committed, lastX] { #expect(try left.get("x", at: version) == .row(version)) }
    #expect(try left.get("y", at: secondX) == .row(onlyY))
    #expect(try left.get("y", at: committed) == .rowNotFound)
    #expect(try left.status(id, .abort(x)) == .committed(committed, isResolving: false))
    left.audit()

    left.collectHistory()
    #expect(left.entries.map { $0.key } == [a, x, TransactionKey.record(id)])
    left.audit()
  }
}
