import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Serves the calls of `fscluster check` (Docs/Decisions/0290). It must be used for one call, on one fiber or thread with a stack of
/// `SQLLimits.stackBytes`.
///
/// The client pins a snapshot, starts the check, and then asks for steps until a response has no cursor:
///
///     start ─► step ─► step ─► … ─► step
///               └── each returns the problems that it has completed, the progress, and the next cursor
///
/// The cursor has the whole state, so any node can run the next step, and a step can be repeated.
package final class IntegrityService {
  /// The body of `POST /v1/check`. Without a database and a table, the whole cluster is checked.
  package struct Start: Codable {
    /// A pinned snapshot, in decimal.
    var snapshot: String
    var database: String?
    var schema: String?
    var table: String?

    package init(snapshot: Timestamp) { self.snapshot = String(snapshot.rawValue) }
  }

  /// The response to both calls. With only its cursor, it is also the body of `POST /v1/check/steps`.
  package struct Step: Codable {
    package var cursor: String?
    package var problems: [IntegrityProblem]?
    package var notes: [IntegrityNote]?
    package var totals: CheckTotals?
    /// The estimated part of the work that is done, from 0 to 1.
    var share: Double?
    /// See `CheckStep.unfinishedTable`.
    var unfinished: String?
    /// Whether `GET /v1/check` now returns the result.
    var stored: Bool?

    package init(cursor: String?) { self.cursor = cursor }
  }

  private let session: CheckSession
  private let user: String
  private let timeout: Nanoseconds

  /// `timeout` is that of the request.
  package init(engine: SQLEngine, host: any SessionHost, user: String, timeout: Nanoseconds) {
    session = CheckSession(engine: engine, host: host, user: user)
    session.node.startStatementTimer(timeout: timeout)
    self.user = user
    self.timeout = timeout
  }

  // Each call returns the final reply. Errors are replies too.

  /// Resolves the scope of a `Start`, and returns a `Step` with the first cursor.
  package func start(_ body: [UInt8]) -> Reply {
    reply {
      try requireSuperuser()
      guard let request = try? Start(json: body), let snapshot = UInt64(request.snapshot) else { throw Self.malformed }
      let reader = SnapshotReader(session, at: Timestamp(snapshot))
      let scope = try CheckScope(request, reader)
      return Step(cursor: Self.text(of: CheckCursor(snapshot: snapshot, scope: scope))).json
    }
  }

  /// Continues from the cursor of a `Step`, and returns the next `Step`.
  package func step(_ body: [UInt8]) -> Reply {
    reply {
      try requireSuperuser()
      guard let text = (try? Step(json: body))?.cursor, let json = Array(text.utf8).withUnsafeBytes(Base64.url.decode),
        let cursor = try? CheckCursor(json: json)
      else { throw Self.malformed }
      // A function that never returns must leave time for the response.
      let step = CheckStep(from: cursor, session, user: user, timeout: Nanoseconds(timeout.rawValue / 2))
      try session.memory.payingForTransients(step.run)
      var response = Step(cursor: nil)
      response.problems = step.report.problems
      response.notes = step.report.notes
      response.totals = step.cursor.currentTotals
      response.share = step.cursor.share
      response.unfinished = step.unfinishedTable
      if case .finished = step.cursor.stage {
        response.stored = store(step.cursor)
      } else {
        response.cursor = Self.text(of: step.cursor)
      }
      return response.json
    }
  }

  /// Returns the `CheckRecord`. The server has authorized the caller.
  package func lastResult() -> Reply { reply { try CheckRecord.read(session.node).json } }

  /// Drops a stored table, but only if a check would report now that nothing owns it.
  package func dropStorage(named name: String) -> Reply {
    reply {
      try requireSuperuser()
      guard try isUnowned(name) else {
        throw SQLError(.undefinedTable, "there is no stored table \"\(name)\" that nothing owns")
      }
      try session.node.perform(.dropTable(name))
      return Array("{}".utf8)
    }
  }

  private func isUnowned(_ name: String) throws -> Bool {
    guard let token = StorageName.parse(name)?.token else { return false }
    let survey = StorageSurvey(session.node)
    let database = try session.node.databases().first { $0.token == token } ?? .standard
    let reports = [
      try session.readLatest(database, survey.ofDatabase), try survey.ofCluster(),
    ]
    return reports.contains { $0.problems.contains { $0.object === name } }
  }

  private func reply(_ body: () throws -> [UInt8]) -> Reply {
    defer { session.close() }
    do { return Reply(outcome: .result, body: try body()) } catch {
      let error = SQLError(error)
      session.access.audit(error)
      return Reply(error.cause ?? Problem(error, codes: [("3D000", .notFound), ("3F000", .notFound)]))
    }
  }

  private func requireSuperuser() throws {
    try session.node.perform(.refreshDirectory)
    try session.access.require("must be superuser to check the data") { $0.isSuperuser }
  }

  /// Returns false if the cluster cannot store the result. The client has it anyway.
  private func store(_ cursor: CheckCursor) -> Bool {
    guard session.node.directory.clusterVersion >= .fourth, !session.node.isStandby else { return false }
    session.node.startStatementTimer(timeout: Nanoseconds(timeout.rawValue / 4))
    return (try? CheckRecord.update(with: cursor, session.node)) != nil
  }

  private static func text(of cursor: CheckCursor) -> String { String(utf8: Base64.url.encode(cursor.json)) }

  static let malformed = SQLError.invalidParameter(
    "the request is malformed; use `fscluster check` of the cluster's release")
}
