import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Serves a `RestoreCall`. It must be called on one fiber or thread with a stack of `SQLLimits.stackBytes`.
package final class RestoreService {
  private let session: SessionState

  package init(engine: SQLEngine, host: any SessionHost, user: String, timeout: Nanoseconds) {
    session = SessionState(engine: engine, host: host, authority: .client(user))
    session.node.startStatementTimer(timeout: timeout)
    session.nested.host = .withoutClient
  }

  /// Returns the final reply. Errors are replies too, and a name that is taken gives `table-exists`.
  package func serve(_ call: RestoreCall) -> Reply {
    do { return Reply(outcome: .result, body: try respond(to: call)) } catch {
      let error = SQLError(error)
      session.access.audit(error)
      return Reply(error.cause ?? Problem(error))
    }
  }

  private func respond(to call: RestoreCall) throws -> [UInt8] {
    try session.node.perform(.refreshDirectory)
    try session.access.require("must be superuser to restore a backup") { $0.isSuperuser }
    switch (call.step, call.past) {
    case (.hold, let past?):
      return try HistorySource(session.node).hold(snapshot(at: past.point), for: session.identity.user).json
    case (.read, let past?): return try HistorySource(session.node).read(past)
    case (.hold, nil), (.read, nil): throw SQLError.invalidParameter("this step of a restore needs a past time")
    default: return try run(call).json
    }
  }

  /// Throws the errors of `PastTime` and `PastResolver`.
  private func snapshot(at text: String) throws -> Timestamp {
    session.leaveLane()
    let point = try session.inOwnTransaction(on: .standard) { try PastTime(text, now: session.node.clockTime, session) }
    return try PastResolver(session).snapshot(at: point)
  }

  private func run(_ call: RestoreCall) throws -> RestoreCall.Response {
    // A new database is listed in the catalog of the default one.
    let home =
      call.target.schema == nil
      ? .standard : try session.node.catalogOfDatabases().database(named: call.target.database)
    guard let home else {
      if call.step == .end { return RestoreCall.Response() }
      throw SQLError(
        .invalidCatalogName, "database \"\(call.target.database)\" does not exist",
        hint: "Create it, or choose another one with --into-database.")
    }
    session.identity.database = home
    if call.step != .end { try check(call) }
    return try ObjectRestore(session, id: call.id, in: home).run(call)
  }

  private func check(_ call: RestoreCall) throws {
    let isWellFormed = [call.source, call.target].allSatisfy { $0.table == nil || $0.schema != nil }
    guard isWellFormed, call.source.kind == call.target.kind else {
      throw SQLError.invalidParameter("the source and the target of a restore must be of the same kind")
    }
    for name in call.target.names where !(1...63).contains(name.utf8.count) || name.utf8.contains(0) {
      throw SQLError(.invalidName, "a name must have 1 to 63 bytes")
    }
  }
}
