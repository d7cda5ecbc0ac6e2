import FSEncoding
import FSPrimitives
import FSSchema
import FSTables
import Testing

@testable import FSAPI
@testable import FSControl
@testable import FSLane
@testable import FSNode
@testable import FSStreams

/// Sessions on the first node load table `t` with runs. Rows 0 to 2 exist, and the table is split at 100.
@Suite struct RunTests {
  private final class World {
    let shards: ShardTests.World
    let table: Table
    var harness: Harness { shards.harness }

    var text = "loaded"

    init(nodes: Int = 3, pagesMax: UInt32 = 8192) throws {
      shards = try ShardTests.World(nodes: nodes, retention: .seconds(10)) { $0.pagesMax = { _ in pagesMax } }
      shards.harness.finalize()
      try shards.fill(3)
      try shards.split(at: 100)
      table = try #require(shards.catalog.table(named: "t"))
    }

    func key(_ number: Int) -> [UInt8] { StateKey.rowPrefix(table.id) + table.key([.int64(Int64(number))]) }
    var row: [UInt8] { table.row([.string(text)]) }

    func stage(_ runs: [Int]...) -> SessionCall {
      let sorted = runs.map { numbers in
        var run = SortedRun()
        for number in numbers { withBytes(key(number), row) { run.append(.insert, key: $0, row: $1) } }
        return run
      }
      return .stage(sorted, firstNumber: 0)
    }

    /// Starts a request. Returns nil if it is still waiting after `time`.
    @discardableResult func run(
      _ calls: [SessionCall], by session: UInt64, lockTimeout: Nanoseconds? = nil,
      within time: Nanoseconds = .seconds(20)
    ) -> SessionReply? {
      let machine = harness.machines[0]
      machine.sessionReplies = []
      var request = SessionRequest(.main, calls)
      request.lockTimeout = lockTimeout
      let local = machine.node.localSession(SessionID(session))
      var reply: SessionReply?
      machine.node.runLocalSessions(at: harness.now, into: &machine.effects) { reply = local.start(request) }
      let end = harness.now + time
      while reply == nil, machine.sessionReplies.isEmpty, harness.now < end { harness.pass(.milliseconds(5)) }
      return reply ?? machine.sessionReplies.first
    }

    /// Rolls back a session, and returns the reply that another one then gets.
    func rollBack(_ session: UInt64) -> SessionReply? {
      harness.machines[0].sessionReplies = []
      harness.rollBack(in: SessionID(session), on: harness.machines[0])
      harness.pass(.milliseconds(500))
      return harness.machines[0].sessionReplies.first
    }

    /// The rows of the first node's replicas, once no shard has intents.
    func settledRows() -> UInt64 {
      harness.pass(.seconds(1))
      let replicas = harness.machines.flatMap { $0.node.replicaSet.replicas }
      #expect(replicas.allSatisfy { $0.totals.transactions.participants == 0 })
      return harness.machines[0].node.replicaSet.replicas.filter { $0.shard != .system }.reduce(0) {
        $0 + $1.totals.rows
      }
    }
  }

  private let begin = SessionCall.begin(.readCommitted, user: "ada")
  private let awaitRuns = SessionCall.awaitRuns(all: true)

  private func duplicates(_ reply: SessionReply?) -> [RunDuplicate]? {
    if case .runs(let progress)? = reply?.results.last { progress.duplicates } else { nil }
  }

  private func problem(_ reply: SessionReply?) -> Problem? {
    if case .problem(let problem)? = reply?.failure { problem } else { nil }
  }

  @Test func overlappingRunsAreAppliedInOrderAcrossShards() throws {
    let world = try World()
    let reply = world.run([begin, world.stage(Array(2..<1_200), [7, 1_199, 1_200], [1_200]), awaitRuns], by: 1)
    let expected = [(0, 0), (1, 0), (1, 1), (2, 0)].map { RunDuplicate(run: $0, position: $1) }
    #expect(duplicates(reply) == expected)
    #expect(try #require(world.run([.commit], by: 1)).failure == nil)
    #expect(world.settledRows() == 1_201)
  }

  @Test func aLargeLoadIsResolvedInSmallerCommandsWhileAnotherTransactionHasLocks() throws {
    /// Returns the number of log entries from the commit until all intents are resolved.
    func entries(besideLock: Bool) throws -> UInt64 {
      let world = try World()
      let shard = world.shards.catalog.shard(of: world.table.id, .at(world.table.key([.int64(100)])))
      let replica = try #require(world.harness.machines[0].node.replicaSet.replica(shard))
      if besideLock { world.run([begin, .lock([world.key(100)], SessionLock(.update))], by: 2) }
      world.run([begin], by: 1)
      for start in stride(from: 1_000, to: 21_000, by: 2_000) {
        world.run([world.stage(Array(start..<start + 2_000)), awaitRuns], by: 1)
      }
      let first = replica.appliedIndex
      #expect(try #require(world.run([.commit], by: 1)).failure == nil)
      #expect(world.settledRows() == 20_003)
      return replica.appliedIndex.rawValue - first.rawValue
    }
    let (alone, besideLock) = (try entries(besideLock: false), try entries(besideLock: true))
    #expect(besideLock > alone + 5 && besideLock < 3 * alone)
  }

  @Test func runsAndBufferedWritesTakeEffectInTheOrderOfTheirCalls() throws {
    let world = try World()
    let update = SessionLock(.update)
    let before: [SessionCall] = [
      .lock([world.key(1), world.key(5)], update), .write([(world.key(1), nil), (world.key(5), world.row)]),
    ]
    let after: [SessionCall] = [.lock([world.key(6)], update), .write([(world.key(6), nil)])]
    let reply = try #require(world.run([begin] + before + [world.stage([1, 5, 6])] + after + [awaitRuns], by: 1))
    #expect(duplicates(reply) == [RunDuplicate(run: 0, position: 1)])
    guard case .rows(let locked) = reply.results[4] else { throw Problem.unexpectedResponse }
    #expect(locked == [world.row], "the lock has waited for the run")
    #expect(try #require(world.run([.commit], by: 1)).failure == nil)
    #expect(world.settledRows() == 4)
  }

  @Test(arguments: [false, true]) func aRunWaitsForALockOrAnIntent(isIntent: Bool) throws {
    let world = try World()
    let holding = isIntent ? [world.stage([6]), awaitRuns] : [.lock([world.key(6)], SessionLock(.share))]
    world.run([begin] + holding, by: 1)
    #expect(world.run([begin, world.stage([5, 6, 7]), awaitRuns], by: 2, within: .milliseconds(300)) == nil)
    #expect(duplicates(world.rollBack(1)) == [])
    #expect(try #require(world.run([.commit], by: 2)).failure == nil)
    #expect(world.settledRows() == 6)
  }

  /// The intents take a quarter of the page file, but a split does not copy them.
  @Test func aSplitWaitsForALargeLoadAndIsNotCancelled() throws {
    let world = try World(nodes: 1, pagesMax: 2048)
    world.text = String(repeating: "x", count: 3_000)
    world.run([begin], by: 1)
    for first in stride(from: 100, to: 2_600, by: 500) {
      #expect(duplicates(world.run([world.stage(Array(first..<first + 500)), awaitRuns], by: 1)) == [])
    }
    #expect(try world.shards.execute(.job(.split(world.shards.shards[1], at: "1000"))).problem == nil)
    world.harness.pass(.seconds(4))
    #expect(world.shards.catalog.jobs.last?.state == .running)
    #expect(try #require(world.run([.commit], by: 1)).failure == nil)
    world.harness.pass(.seconds(3))
    #expect(world.shards.catalog.jobs.last?.state == .done && world.settledRows() == 2_503)
  }

  @Test func aLockDoesNotOvertakeARunInTheLog() throws {
    let world = try World()
    let shard = world.shards.catalog.firstShard(of: world.table.id)
    try world.shards.execute(.transferLeadership(shard, to: world.harness.machines[0].identity.node))
    world.harness.pass(.milliseconds(300))
    for session: UInt64 in [1, 2] { world.run([begin], by: session) }
    world.run([world.stage([6])], by: 1)
    let reply = world.run([.lock([world.key(6)], SessionLock(.update, waits: false))], by: 2)
    #expect(reply?.failure == .locked)
  }

  @Test func aRollbackToASavepointAbandonsARunThatHasTimedOut() throws {
    let world = try World()
    world.run([begin, .lock([world.key(6)], SessionLock(.update))], by: 1)
    let calls = [begin, .savepoint("s"), world.stage([6, 7], [200]), awaitRuns]
    #expect(world.run(calls, by: 2, lockTimeout: .milliseconds(200))?.failure == .locked)
    // The anchor's shard gets no intent.
    let reply = world.run([.rollBackTo(savepoint: "s"), world.stage([201]), awaitRuns, .commit], by: 2)
    #expect(try #require(reply).failure == nil)
    #expect(world.settledRows() == 4)
  }

  @Test func loadsThatWaitForEachOtherAreADeadlock() throws {
    let world = try World()
    world.run([begin, world.stage([5]), awaitRuns], by: 1)
    world.run([begin, world.stage([205]), awaitRuns], by: 2)
    world.run([world.stage([205])], by: 1)
    #expect(problem(world.run([.savepoint("s"), world.stage([5]), awaitRuns], by: 2))?.code == .deadlock)
    // The victim has lost only its wait.
    #expect(try #require(world.run([.rollBackTo(savepoint: "s"), awaitRuns], by: 2)).failure == nil)
    _ = world.rollBack(2)
    #expect(try #require(world.run([awaitRuns, .commit], by: 1)).failure == nil)
    #expect(world.settledRows() == 5)
  }

  @Test func aLoadSurvivesAChangeOfLeader() throws {
    let world = try World()
    let shard = world.shards.catalog.shard(of: world.table.id, .at(world.table.key([.int64(100)])))
    world.run([begin], by: 1)
    for node in [1, 2] {
      world.run([world.stage(Array(1_000 * node..<1_000 * node + 600))], by: 1)
      try world.shards.execute(.transferLeadership(shard, to: world.harness.machines[node].identity.node))
    }
    #expect(duplicates(world.run([awaitRuns], by: 1)) == [])
    #expect(try #require(world.run([.commit], by: 1)).failure == nil)
    #expect(world.settledRows() == 1_203)
  }

  @Test func aCommitThatHasNotAwaitedItsRunsFails() throws {
    let world = try World()
    #expect(problem(world.run([begin, world.stage([2, 3]), .commit], by: 1))?.code == .internalError)
    #expect(world.settledRows() == 3)
  }

  @Test func onlyASuccessionOfLoadsHoldsBackNewOnes() {
    var drain = RunDrain()
    var now = Instant.zero + .seconds(100)
    var held: [Int] = []
    // A job is attempted every 200 ms. The oldest load changes after 2 s, and again after 8 s.
    for step in 0..<60 {
      drain.request(oldestLoad: Timestamp(step < 10 ? 1 : step < 40 ? 2 : 3), at: now)
      if drain.holdsRuns(at: now) { held.append(step) }
      now = now + .milliseconds(200)
    }
    #expect(held == Array(10..<15) + Array(40..<50))
  }
}
