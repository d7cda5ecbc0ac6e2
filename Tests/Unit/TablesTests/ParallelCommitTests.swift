import FSPrimitives
import FSSchema
import Testing

@testable import FSTables

/// One shard's side of a parallel commit.
@Suite struct CommitPartTests {
  private let shard: TransactionShard
  private let id: TransactionID
  private let a: [UInt8]
  private let elsewhere = TransactionShard.elsewhere

  init() throws {
    shard = try TransactionShard()
    id = shard.begin()
    a = shard.key("a")
  }

  /// A part that writes row `a`.
  private func part(_ number: Int, _ adjust: (inout CommitPart) -> Void = { _ in }) throws -> ShardRequest.Action {
    var part = CommitPart(number: number)
    if number == 0 { part.otherKeys = [elsewhere] }
    adjust(&part)
    var write = WriteRequest(key: a, rows: [try shard.write("a")], anchor: number == 0 ? a : elsewhere, prepares: true)
    write.part = part
    return .write(write)
  }

  private func timestamp(of response: ShardResponse) -> Timestamp? {
    if case .written(_, _, let timestamp) = response { timestamp } else { nil }
  }

  private func prepare(_ action: ShardRequest.Action) throws -> Timestamp {
    let response = try shard.send(id, action)
    return try #require(timestamp(of: response))
  }

  @Test func everyCopyOfAPartAndItsRecoveryGetTheSameTimestamp() throws {
    let first = try prepare(part(1))
    // A search for the status asks every shard.
    #expect(try shard.status(id, .abort(a)) == .aborted)
    #expect(try prepare(part(1)) == first)
    #expect(try prepare(.preventPrepare(a, part: 1)) == first)
    shard.audit()
  }

  @Test func aPreventedPartIsNeverPrepared() throws {
    #expect(try shard.status(id, .preventPrepare(a, part: 1)) == .aborted)
    #expect(try shard.send(id, part(1)) == .conflict(Conflict(.aborted, key: a)))
  }

  @Test func aShardPreparesOnlyOnePart() throws {
    _ = try prepare(part(1))
    #expect(try shard.send(id, part(2)) == .commitDeclined(.hasOtherPart))
    #expect(try shard.status(id, .preventPrepare(a, part: 2)) == .aborted)
  }

  @Test func aPrepareOfTwoPhasesIsNotAPart() throws {
    try shard.prepare(id, [shard.write("a")], anchor: elsewhere)
    #expect(try shard.status(id, .preventPrepare(a, part: 1)) == .aborted)
  }

  @Test func theAnchorDoesNotAbortAlone() throws {
    let prepared = try prepare(part(0))
    let expected = UndecidedCommit(anchor: a, preparedAt: prepared, otherKeys: [elsewhere])
    #expect(try shard.send(id, .abort(a)) == .undecided(expected))
    let committed = TransactionStatus.committed(prepared, isResolving: true)
    #expect(try shard.decide(id, anchor: a, at: prepared, others: [elsewhere]) == committed)
    #expect(try shard.status(id, .forceAbort(a)) == committed)
  }

  @Test func aForcedAbortPreventsTheDecision() throws {
    let prepared = try prepare(part(0))
    #expect(try shard.status(id, .forceAbort(a)) == .aborted)
    #expect(try shard.decide(id, anchor: a, at: prepared, others: [elsewhere]) == .aborted)
    #expect(shard.totals.participants == 0)
  }

  @Test func theHorizonDoesNotUndoACommit() throws {
    let prepared = try prepare(part(0))
    let younger = shard.begin()
    try shard.send(younger, .abort(a))
    shard.apply { $0.expireRecords(retention: 0, oldestActive: nil) }
    #expect(try shard.send(id, .checkActive(a)) != .done)
    #expect(try shard.decide(id, anchor: a, at: prepared) == .committed(prepared, isResolving: false))
  }

  @Test func lockedRowsAreProtectedUntilOneCommandResolvesThePart() throws {
    var lock = RowWrite(key: shard.key("b"), version: nil, row: nil, generation: 0)
    lock.mode = .share
    let prepared = try prepare(part(1) { $0.locks = [lock] })
    let other = shard.begin()
    let rows = [LockRequest.Row(key: lock.key, isHeld: false)]
    let request = LockRequest(rows: rows, mode: .update, generation: 0, since: nil, returnsRows: false)
    #expect(try shard.send(other, .lock(request)) == .blocked(by: id, key: lock.key))
    shard.audit()
    try shard.send(id, .resolve(a, committedAt: prepared))
    #expect(shard.totals.participants == 0)
    shard.audit()
  }

  @Test func aSchemaChangeWaitsForEarlierPartsAndDeclinesLaterOnes() throws {
    let table = StateKey.table(of: a)
    let key = SchemaEpoch.schemaKey(of: table)
    let write = try part(1) { $0.epochs = [CommitPart.Epoch(table: table, seen: nil)] }
    let prepared = try prepare(write)
    let changer = shard.begin()
    let raise = ShardRequest.Action.raiseSchemaEpoch(key, to: Timestamp(1))
    #expect(try shard.send(changer, raise) == .blocked(by: id, key: key))
    let late = shard.begin()
    #expect(try shard.send(late, write) == .commitDeclined(.epochRaised))
    try shard.send(id, .resolve(a, committedAt: prepared))
    #expect(try shard.send(changer, raise) == .schemaEpochRaised(spanEnd: []))
  }
}
