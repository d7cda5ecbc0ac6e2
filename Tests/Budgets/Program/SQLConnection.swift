import FSAPI
import FSFiber
import FSNode
import FSPrimitives
import FSSQL
import FSSQLCatalog
import FSSQLDecoding
import FSSQLDefinitions
import FSSQLPlanner
import FSSQLProcedural
import FSSQLSession
import FSSQLSystemCatalog
import FSSQLTypes

/// An SQL session on the leader of a `Trio`. As in the server, it runs on a fiber and calls its node directly.
final class SQLConnection {
  private let host: TrioHost
  private let client = FormattingClient()
  private let session: Session
  /// It uses the same session of the node, so it must not be called within a transaction block.
  private let tables: TableService
  private let direct: DirectTableService

  /// Neither the result cache nor automatic ANALYZE is on, so that every run of a statement does the same work.
  init() {
    let host = TrioHost()
    let client = client
    let engine = SQLEngine(
      version: "0", builtIns: SystemCatalog(), definitions: Definitions(), decoding: LogicalDecoding(),
      plpgsql: PLpgSQL(), budget: StatementBudget(bytes: 64 << 20), resultCacheBytes: 0, nonce: 1,
      autoAnalyze: false)
    self.host = host
    tables = TableService(engine: engine, host: host)
    direct = DirectTableService(engine: engine, host: host)
    session = mustSucceed("a session opens") {
      var opened: Session?
      try host.run {
        opened = try Session(
          engine: engine, host: host, client: client, authority: .client(Role.administratorName), database: nil,
          parameters: [],
          processID: 1)
      }
      guard let opened else { preconditionFailure("the session exists") }
      return opened
    }
  }

  /// The command tag of the last statement, such as `SELECT 1`.
  var tag: String? { client.tag.map { $0.name + ($0.count.map { " \($0)" } ?? "") } }

  /// Runs a simple query.
  func query(_ text: [UInt8]) {
    run("a query runs") {
      try session.query(text)
      try session.sync()
    }
  }

  func query(_ text: String) { query(Array(text.utf8)) }

  func prepare(_ text: String, as name: String) {
    run("a statement is prepared") {
      try session.parse(name: name, text: Array(text.utf8), parameterTypes: [])
      try session.sync()
    }
  }

  /// Runs a prepared statement as the messages Bind, Execute and Sync do. The values are in the text format.
  func execute(_ name: String, _ values: [[UInt8]?]) {
    run("a prepared statement runs") {
      try session.bind(statement: name, texts: values)
      _ = try session.execute(portal: "", rowsMax: .max, commits: true)
      try session.sync()
    }
  }

  /// Runs COPY FROM STDIN, whose data arrives in one message.
  func copy(_ text: String, from data: UnsafeRawBufferPointer) {
    client.copyData = data
    query(text)
  }

  /// Serves a call of the row API.
  func call(_ operation: Operation) -> Reply {
    var reply = Reply(outcome: .failed)
    run("a call is served") {
      reply = tables.serve(
        SQLTableRequest(operation, in: TableScope(user: Role.administratorName), timeout: .seconds(10)))
    }
    return reply
  }

  var trio: Trio { host.trio }

  /// Offers a read to the direct path, which may wait for the list of tables on first use.
  func prepareDirectCalls(with read: Operation) {
    run("a call is offered") {
      _ = direct.serve(read, in: TableScope(user: Role.administratorName), responseBytesMax: .max)
    }
  }

  /// Offers a call to the direct path, at the start of a turn that the caller must complete.
  func offer(_ operation: Operation) -> DirectTableService.Outcome {
    var outcome = DirectTableService.Outcome.declined
    host.runSlice {
      outcome = direct.serve(operation, in: TableScope(user: Role.administratorName), responseBytesMax: .max)
    }
    return outcome
  }

  private func run(_ expectation: String, _ body: () throws -> Void) { mustSucceed(expectation) { try host.run(body) } }

  /// Lets the nodes finish the work that follows a reply.
  func settle() { host.trio.settle() }
}

private final class TrioHost: SessionHost {
  let trio = Trio(retention: .seconds(60))
  private let machine: Machine
  private let id = SessionID(1)
  private var generator = SeededRandom(seed: 1)
  let local: (any LocalSession)?
  private var fiber: Fiber?
  /// The work that the fiber has not finished, and the error of the last one.
  private var job: (() throws -> Void)?
  private var failure: (any Error)?
  /// While the fiber sleeps: until when. Otherwise a suspended job waits for a reply.
  private var wakesAt: Instant?
  private var reply: SessionReply?

  init() {
    trio.finalize()
    machine = trio.leader
    local = machine.node.localSession(id)
    fiber = mustSucceed("a fiber starts") {
      try Fiber(stacks: StackPool(stackBytes: SQLLimits.stackBytes)) { [unowned self] in
        while true {
          do { try job?() } catch { failure = error }
          job = nil
          fiber?.suspend()
        }
      }
    }
  }

  /// Runs `body` on the fiber, with one turn of the leader for each slice. The cluster runs while the session waits.
  func run(_ body: () throws -> Void) throws {
    try withoutActuallyEscaping(body) { body in
      job = body
      while job != nil {
        let time = trio.nextTime()
        machine.node.runLocalSessions(at: time, into: &machine.effects) { fiber?.resume() }
        machine.turn([], time)
        if job != nil { advanceUntilReady() }
      }
      if let failure = failure.take() { throw failure }
    }
  }

  /// Runs `body`, which must not wait, on the fiber.
  func runSlice(_ body: () -> Void) {
    withoutActuallyEscaping(body) { body in
      job = body
      machine.node.runLocalSessions(at: trio.nextTime(), into: &machine.effects) { fiber?.resume() }
      expect(job == nil, "the session does not wait")
    }
  }

  private func advanceUntilReady() {
    if let end = wakesAt.take() {
      while trio.now < end { trio.advance() }
      return
    }
    let deadline = trio.now + .seconds(10)
    while machine.effects.sessionReplies.isEmpty {
      expect(trio.now < deadline, "the node replies to a session in ten seconds")
      trio.advance()
    }
    reply = machine.effects.sessionReplies.removeLast().reply
  }

  func execute(_ request: SessionRequest) -> SessionReply {
    if let reply = local?.start(request) { return reply }
    fiber?.suspend()
    guard let reply = reply.take() else { preconditionFailure("the fiber is resumed with its reply") }
    return reply
  }

  func rollBack(_ slot: SessionRequest.Slot) { local?.rollBack(slot) }

  func sleep(_ duration: Nanoseconds) {
    wakesAt = trio.now + duration
    fiber?.suspend()
  }

  func random() -> UInt64 { generator.next() }
  func requestSweep() {}
  func charge(work: Int) {}
  func leaveLane() {}

  var now: Instant { trio.now }
  /// From 2026-01-15 12:00:00 UTC.
  var wallTime: Int64 { 1_768_478_400_000_000 + Int64(trio.now.nanoseconds / 1_000) }
  var clusterTime: ClusterTime? {
    ClusterTimeEstimate(agreed: ClockReading(microseconds: wallTime, readAt: now)).time(at: now)
  }
  var interruption: Interruption? { nil }
  func clearCancellation() {}
}

/// Formats every value, as the wire protocol does, and keeps only the command tag.
private final class FormattingClient: SessionClient {
  private(set) var tag: CommandTag?
  private var output: [UInt8] = []
  /// The input of the next COPY.
  var copyData: UnsafeRawBufferPointer?

  func begin(_ columns: [ResultColumn]) {}

  func send(_ rows: ResultRows) throws {
    output.removeAll(keepingCapacity: true)
    for row in 0..<rows.count {
      for column in rows.columns.indices { try rows.append(row: row, column: column, to: &output) }
    }
  }

  func complete(tag: CommandTag?) { self.tag = tag }
  func notify(_ notice: SQLError) { fatalError("unexpected notice: \(notice)") }
  func beginCopy(isInput: Bool, isBinary: Bool, columnCount: Int) {}
  func receiveCopyData() -> UnsafeRawBufferPointer? { copyData.take() }
  var hasCopyData: Bool { false }
  func sendCopyData(_ data: [UInt8]) { fatalError("no path uses COPY TO") }
  func endCopyOutput() { fatalError("no path uses COPY TO") }
}
