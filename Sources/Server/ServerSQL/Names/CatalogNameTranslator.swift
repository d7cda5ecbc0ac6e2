import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSServer
import FSTables

/// Translates names and keys with SQL's catalog, which it reads in a fiber (Docs/Decisions/0120).
final class CatalogNameTranslator: NameTranslator {
  private static let fibersMax = 64

  private let node: Node
  private let sql: SQLSessions
  private var fiberCount = 0

  init(node: Node, sql: SQLSessions) {
    self.node = node
    self.sql = sql
  }

  /// Runs `work` in a session of its own, and then `done` on the lane. Returns false, and does neither, at the limit.
  private func run(_ work: @escaping @Sendable (SessionState) -> Reply, then done: @escaping (Reply) -> Void) -> Bool {
    guard fiberCount < Self.fibersMax else { return false }
    let hasStarted = sql.call(for: .task("table names")) { fiber, engine in
      work(SessionState(engine: engine, host: fiber, user: Role.administratorName, processID: 0))
    } then: { [self] reply in
      fiberCount -= 1
      done(reply)
    }
    if hasStarted { fiberCount += 1 }
    return hasStarted
  }

  func resolve(_ argument: TableArgument, timeout: Nanoseconds, then done: @escaping (Reply) -> Void) -> Bool {
    run { session in
      do throws(Problem) {
        return Reply(outcome: .result, body: Array(try argument.resolve(session, timeout: timeout).utf8))
      } catch { return Reply(error) }
    } then: {
      done($0)
    }
  }

  func mentionsStorage(_ report: [UInt8]) -> Bool { ReportTranslator.mentionsStorage(report) }

  func translate(_ report: [UInt8], then done: @escaping ([UInt8]) -> Void) {
    let hasStarted = run { [hasQuorum = node.knowsSystemLeader] session in
      session.leaveLane()
      let names = hasQuorum ? StorageNames(refreshingIn: session) : StorageNames(cachedIn: session.node.engine)
      return Reply(outcome: .result, body: ReportTranslator(names: names).translate(report))
    } then: {
      // After a trap, the stored names are better than no report.
      done($0.problem == nil ? $0.body : report)
    }
    if !hasStarted { done(ReportTranslator(names: StorageNames(cachedIn: sql.engine)).translate(report)) }
  }

  func translate(_ problem: Problem) -> Problem { StorageNames(cachedIn: sql.engine).translate(problem) }

  func translate(_ spans: inout [TraceSpan]) {
    let names = StorageNames(cachedIn: sql.engine)
    for index in spans.indices {
      guard case .text(let table)? = spans[index].attributes.first(where: { $0.key == .table })?.value,
        case let name = names.name(of: table), name != table
      else { continue }
      spans[index].set(.table, .text(name))
    }
  }
}

extension TableArgument {
  private static let unavailable = Problem(
    .notReady, "The catalog of SQL could not be read. Retry, and see `fscluster status`.")

  /// Returns the text to pass to the node.
  fileprivate func resolve(_ session: SessionState, timeout: Nanoseconds) throws(Problem) -> String {
    let names = StorageNames(refreshingIn: session, timeout: timeout)
    switch self {
    case .table(let name, let scope):
      let storage = names.storage(named: name, in: scope ?? TableScope())
      guard names.isCurrent else { throw Self.unavailable }
      // In the default scope, it may be a table of the row API that this node does not know yet.
      guard storage == nil, scope != nil else { return storage ?? name }
      throw Problem(.tableNotFound, "There is no table \(name) in this schema. GET /v1/tables lists the tables.")
    case .key(let path, let shard):
      session.node.startStatementTimer(timeout: timeout)
      guard let catalog = try? session.node.readRetention() else { throw Self.unavailable }
      guard let storage = catalog.tableName(of: shard), StorageName.isStored(storage) else { return path }
      let relation = names.relation(storedIn: storage)
      guard names.isCurrent else { throw Self.unavailable }
      guard let relation else {
        throw Problem(.invalidArgument, "The shards of \(names.name(of: storage)) are only split automatically.")
      }
      return String(utf8: Base64.url.encode(try relation.key(path: path, session)))
    }
  }
}
