import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Serves the row API for the tables of SQL, with their indexes, defaults and constraints (Docs/Decisions/0055).
///
/// It must be called by one fiber with a stack of `SQLLimits.stackBytes`. It keeps what it has derived from a table's definition
/// and from a user's privileges for later calls (Docs/Decisions/0096).
package final class TableService {
  /// The database to which a user has last been allowed to connect without an audit record, and the user's settings there.
  private struct Admission {
    let database: DatabaseDescriptor
    let defaults: CallerSettings.Defaults
  }

  private let session: SessionState
  private let tables = RowTables()
  private let settings: CallerSettings
  private let admissions = UserCache<Admission>()

  /// Parsing this many bytes of a request is one unit of work (`WorkCounter`).
  private static let bytesPerWork = 2
  private static let registrationPause = Nanoseconds.milliseconds(20)

  package init(engine: SQLEngine, host: any SessionHost) {
    session = SessionState(engine: engine, host: host, authority: .system)
    session.nested.host = .withoutClient
    settings = CallerSettings(session.access, session.settings, session.notices, session.node)
  }

  /// Returns the final reply. Errors are replies too.
  package func serve(_ request: SQLTableRequest) -> Reply {
    var leaderLane: LaneID?
    var result = session.memory.payingForTransients { reply(to: request, leaderLane: &leaderLane) }
    result.servingLane = leaderLane
    return result
  }

  /// Returns nil if the call names no user, and is not the node's own.
  private static func authority(of request: SQLTableRequest) -> Authority? {
    if let user = request.scope.user { return .client(user) }
    guard case .clientLease(let call) = request.operation, case .delete = call.action else { return nil }
    return .system
  }

  private func reply(to request: SQLTableRequest, leaderLane: inout LaneID?) -> Reply {
    guard let authority = Self.authority(of: request) else { return Reply(.unknownCaller) }
    session.identity.begin(authority)
    // A column's default may have changed the settings during another user's call, and tables may have been compiled with them.
    if settings.reset() { tables.removeAll() }
    session.sequences.forgetLatest()
    session.seededRandom = nil
    session.node.startStatementTimer(timeout: request.timeout)
    defer {
      session.timer.stop()
      if !session.notices.pending.isEmpty { session.notices.pending = [] }
    }
    var startedCall: RowCall?
    do {
      let bytes = request.operation.byteCount
      session.charge(work: bytes / Self.bytesPerWork)
      // The values are at most about as large as their JSON.
      try SQLLimits.checkMemory(bytes)
      session.node.updateDirectory()
      if session.node.directory.generation == 0 { try session.node.perform(.refreshDirectory) }
      let call = try RowCall(request, session, tables)
      startedCall = call
      session.identity.database = call.database
      let defaults = try admit(call)
      let usesDefaults = defaults === settings.standard || Self.usesCallerSettings(request.operation)
      if settings.install(usesDefaults ? defaults : settings.standard) { tables.removeAll() }
      settings.limitCall(within: request.timeout)
      if request.wasRejected { call.noteRejection() }
      if request.isDirect { leaderLane = try CallRouter(call).check() }
      do { return try reply(to: call) } catch is NoSQLTable {}
      guard bytes <= PeerLimits.bodyBytesMax else {
        throw Problem(.tooLarge, "A row of this table has at most \(TableLimits.rowBytesMax) bytes.")
      }
      return try passToNode(call)
    } catch {
      error.sqlError.map(session.access.audit)
      let problem = Problem(error, of: request.operation)
      let isUnexecuted = problem.code == .deadlineExceeded && problem.retry != .unknown
      return Reply(isUnexecuted && startedCall?.hasLackedQuorum == true ? .noQuorum : problem)
    }
  }

  /// Has the node serve a call, and takes the call back if a table turns out to be locked, altered or rewritten.
  private func passToNode(_ call: RowCall) throws -> Reply {
    while true {
      let passed = try call.passToNode(call.request.operation)
      guard passed.problem?.mayNeedSession == true else { return passed }
      call.noteRejection()
      try session.node.perform(.refreshDirectory)
      do { return try reply(to: call) } catch is NoSQLTable {}
      // An implicit table has no descriptor whose lock would wait for the transaction that registers it.
      try session.timer.sleep(Self.registrationPause)
    }
  }

  /// The statements for a table's definition are the server's own text, and the calls about leases run no code for the caller.
  private static func usesCallerSettings(_ operation: Operation) -> Bool {
    switch operation {
    case .listTables, .describeTable, .createTable, .alterTable, .dropTable, .clientLease: false
    default: true
    }
  }

  /// Returns the user's settings. A call may learn nothing about the database that it names without CONNECT, not even which tables
  /// exist.
  private func admit(_ call: RowCall) throws -> CallerSettings.Defaults {
    let user = session.identity.loginUser
    if let known = admissions.value(for: user, at: call.policy.version), known.database == call.database {
      return known.defaults
    }
    let connection = TableGate.connection(to: call.database)
    guard session.access.unauditedPrivileges(on: connection.object, in: call.policy).contains(.connect) else {
      try session.access.authorize([connection])
      return try settings.defaults(under: call.policy)
    }
    let defaults = try settings.defaults(under: call.policy)
    admissions.set(Admission(database: call.database, defaults: defaults), for: user, in: call.policy)
    return defaults
  }

  private func reply(to call: RowCall) throws -> Reply {
    switch call.request.operation {
    case .listTables, .describeTable, .createTable, .alterTable, .dropTable:
      return try TableDefinitions(call).run()
    case .clientLease(let request): return try LeaseCalls(call: call).run(request)
    case .feed(let feed): return try FeedTranslator(call).run(feed)
    case .idempotent(let key, let write): return try reply(to: call, writing: write, once: key)
    case let operation where operation.isRowWrite: return try reply(to: call, writing: operation, once: nil)
    default: return try RowReads.run(call)
    }
  }

  private func reply(to call: RowCall, writing operation: Operation, once key: IdempotencyKey?) throws -> Reply {
    let writes: RowWrites
    do { writes = try RowWrites(call, operation) } catch let error as Rejection {
      guard try call.parseAsComputedBatch() else { throw error }
      return try reply(to: call)
    }
    return try writes.run(once: key)
  }
}
