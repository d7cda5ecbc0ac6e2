import FSPrimitives
import FSSchema
import Testing

@testable import FSTables

/// The anchor's side of a commit that a last agent decides.
@Suite struct LastAgentTests {
  private let shard: TransactionShard
  private let elsewhere = TransactionShard.elsewhere

  init() throws { shard = try TransactionShard() }

  private func commit(_ id: TransactionID, writing name: String, preparedAt: Timestamp? = nil) throws -> ShardResponse {
    var request = ShardRequest(id, .commit([try shard.write(name)], []))
    request.preparedParts = PreparedParts(keys: [elsewhere], timestamp: preparedAt ?? id.begin)
    let reply = shard.apply { $0.transaction(request) }
    guard case .transaction(_, let response) = reply else { throw Rejection(.internal, "unexpected reply: \(reply)") }
    return response
  }

  @Test func itAnswersForTheOtherShardsUntilTheyHaveTheOutcome() throws {
    let id = shard.begin()
    let response = try commit(id, writing: "a")
    let timestamp = shard.now
    #expect(response == .status(.committed(timestamp, isResolving: true), spanEnd: []))
    #expect(try commit(id, writing: "a") == .status(.committed(timestamp, isResolving: false), spanEnd: []))
    #expect(try shard.status(id, .abort(shard.key("a"))) == .committed(timestamp, isResolving: true))
    // The row has no intent.
    try shard.put("a")
    shard.audit()
    try shard.send(id, .forget(shard.key("a")))
    #expect(try shard.status(id, .abort(shard.key("a"))) == .committed(timestamp, isResolving: false))
  }

  @Test func anEarlierAbortPreventsTheCommit() throws {
    let id = shard.begin()
    #expect(try shard.status(id, .abort(shard.key("a"))) == .aborted)
    #expect(try commit(id, writing: "a") == .status(.aborted, spanEnd: []))
    #expect(shard.totals.participants == 0)
  }

  @Test func aShardThatHasAPartDeclines() throws {
    let id = shard.begin()
    try shard.prepare(id, [shard.write("b")], anchor: shard.key("a"))
    #expect(try commit(id, writing: "a") == .commitDeclined(.hasOtherPart))
    shard.audit()
  }

  @Test func aCommitBelowThePreparesIsDeclined() throws {
    let id = shard.begin()
    #expect(try commit(id, writing: "a", preparedAt: shard.now + 100) == .commitDeclined(.timestampTooLow))
    #expect(try shard.status(id, .abort(shard.key("a"))) == .aborted)
  }

  @Test func oneCommandForgetsSeveralCommits() throws {
    let ids = [shard.begin(), shard.begin(), shard.begin()]
    for (id, name) in zip(ids, ["a", "b", "c"]) { _ = try commit(id, writing: name) }
    #expect(shard.totals.participants == 3)
    try shard.send(ids[0], .forgetAll(shard.key("a"), [ids[0], ids[2], ids[0]]))
    #expect(shard.totals.participants == 1)
    shard.audit()
  }
}
