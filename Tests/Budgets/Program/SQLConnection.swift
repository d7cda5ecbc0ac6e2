import FSAPI
import FSNode
import FSPrimitives
import FSSQL
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSystemCatalog
import FSSQLTypes

/// An SQL session on the leader of a `Trio`. The nodes run on the session's thread while it waits for a reply.
final class SQLConnection {
  private let host: TrioHost
  private let client = FormattingClient()
  private let session: Session

  /// Neither the result cache nor automatic ANALYZE is on, so that every run of a statement does the same work.
  init() {
    let host = TrioHost()
    let client = client
    let engine = SQLEngine(
      version: "0", builtIns: SystemCatalog(), budget: StatementBudget(bytes: 64 << 20), resultCacheBytes: 0, nonce: 1,
      autoAnalyze: false)
    self.host = host
    session = mustSucceed("a session opens") {
      try Session(
        engine: engine, host: host, client: client, user: Role.administratorName, database: nil, parameters: [],
        processID: 1)
    }
  }

  /// The command tag of the last statement, such as `SELECT 1`.
  var tag: String? { client.tag }

  /// Runs a simple query.
  func query(_ text: [UInt8]) {
    mustSucceed("a query runs") {
      try session.query(text)
      try session.sync()
    }
  }

  func query(_ text: String) { query(Array(text.utf8)) }

  func prepare(_ text: String, as name: String) {
    mustSucceed("a statement is prepared") {
      try session.parse(name: name, text: Array(text.utf8), parameterTypes: [])
      try session.sync()
    }
  }

  /// Runs a prepared statement as the messages Bind, Execute and Sync do. The values are in the text format.
  func execute(_ name: String, _ values: [[UInt8]?]) {
    mustSucceed("a prepared statement runs") {
      try session.bind(portal: "", statement: name, formats: [], values: values, resultFormats: [])
      _ = try session.execute(portal: "", rowsMax: .max, commits: true)
      try session.sync()
    }
  }

  /// Lets the nodes finish the work that follows a reply.
  func settle() { host.trio.settle() }
}

private final class TrioHost: SessionHost {
  let trio = Trio(retention: .seconds(60))
  private let machine: Machine
  private let id = SessionID(1)
  private var generator = SeededRandom(seed: 1)

  init() { machine = trio.leader }

  func execute(_ request: SessionRequest) -> SessionReply {
    machine.turn([.session(id, .requested(request))], trio.nextTime())
    let deadline = trio.now + .seconds(10)
    while machine.effects.sessionReplies.isEmpty {
      expect(trio.now < deadline, "the node replies to a session in ten seconds")
      trio.advance()
    }
    return machine.effects.sessionReplies.removeLast().reply
  }

  func rollBack(_ slot: SessionRequest.Slot) { machine.turn([.session(id, .rolledBack(slot))], trio.nextTime()) }

  func sleep(_ duration: Nanoseconds) {
    let end = trio.now + duration
    while trio.now < end { trio.advance() }
  }

  func random() -> UInt64 { generator.next() }
  func requestSweep() {}
  func charge(work: Int) {}
  func leaveLane() {}

  var now: Instant { trio.now }
  /// From 2026-01-15 12:00:00 UTC.
  var wallTime: Int64 { 1_768_478_400_000_000 + Int64(trio.now.nanoseconds / 1_000) }
  var interruption: Interruption? { nil }
  func clearCancellation() {}
}

/// Formats every value, as the wire protocol does, and keeps only the command tag.
private final class FormattingClient: SessionClient {
  private(set) var tag: String?
  private var output: [UInt8] = []

  func begin(_ columns: [ResultColumn]) {}

  func send(_ rows: ResultRows) throws {
    output.removeAll(keepingCapacity: true)
    for row in 0..<rows.count {
      for column in rows.columns.indices { try rows.append(row: row, column: column, to: &output) }
    }
  }

  func complete(tag: String?) { self.tag = tag }
  func notify(_ notice: SQLError) { fatalError("unexpected notice: \(notice)") }
  func beginCopy(isInput: Bool, isBinary: Bool, columnCount: Int) { fatalError("no path uses COPY") }
  func receiveCopyData() -> [UInt8]? { fatalError("no path uses COPY") }
  func sendCopyData(_ data: [UInt8]) { fatalError("no path uses COPY") }
  func endCopyOutput() { fatalError("no path uses COPY") }
}
