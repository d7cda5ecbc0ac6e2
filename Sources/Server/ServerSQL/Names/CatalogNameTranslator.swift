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
  /// Carries a result from a fiber to the lane.
  private final class Resolution: Sendable {
    let value = SessionMutex(ResolvedArgument.text(""))
  }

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
      work(SQLSessions.systemSession(on: fiber, engine))
    } then: { [self] reply in
      fiberCount -= 1
      done(reply)
    }
    if hasStarted { fiberCount += 1 }
    return hasStarted
  }

  func resolve(
    _ argument: TableArgument, timeout: Nanoseconds, then done: @escaping (Result<ResolvedArgument, Problem>) -> Void
  ) -> Bool {
    // Any role can make such a request, and must leave fibers for the operators.
    if case .restrictedTable = argument, fiberCount >= Self.fibersMax * 3 / 4 { return false }
    let resolution = Resolution()
    return run { session in
      do throws(Problem) {
        let resolved = try argument.resolve(session, timeout: timeout)
        resolution.value.withLock { $0 = resolved }
        return Reply(outcome: .done)
      } catch { return Reply(error) }
    } then: { reply in
      if let problem = reply.problem { return done(.failure(problem)) }
      done(.success(resolution.value.withLock { $0 }))
    }
  }

  /// Named storage can belong to a renamed table only behind a fence against all calls.
  func mentionsStorage(_ report: [UInt8]) -> Bool {
    report.withBytes { $0.contains(text: "sql.", rareByteAt: 1) }
      || TableDirectory(generation: 0, of: node.catalog).allFenceMarkers.contains { $0.level == .all }
  }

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

  private static func storage(named name: String, in scope: TableScope?, _ names: StorageNames) throws(Problem)
    -> String?
  {
    let storage = names.storage(named: name, in: scope ?? TableScope())
    guard names.isCurrent else { throw unavailable }
    // An implicit table has no descriptor.
    return storage ?? (scope == nil && names.relation(storedIn: name) == nil ? name : nil)
  }

  /// Describes the partitions that a role may know, or all of them without a `principal`. Returns nil if it may know none.
  private static func partitions(
    of table: TableDescriptor, in database: DatabaseDescriptor, for principal: Principal?, _ names: StorageNames,
    _ session: SessionState
  ) -> ResolvedArgument? {
    session.leaveLane()
    let locator = ShardLocator(session.node)
    var description = PartitionDescription(names.catalog(of: database))
    if let principal, !locator.showsKeys(of: table, in: database, to: principal) {
      guard locator.mayUse(table, in: database, as: principal) else { return nil }
      description.restrict(toLeavesWhere: locator.hasNoKeyAsBound)
    }
    let partitioning = description.describe(table)
    guard principal == nil || !description.leaves.isEmpty else { return nil }
    return .partitions(leaves: description.leaves, partitioning: partitioning)
  }

  fileprivate func resolve(_ session: SessionState, timeout: Nanoseconds) throws(Problem) -> ResolvedArgument {
    let names = StorageNames(refreshingIn: session, timeout: timeout)
    switch self {
    case .table(let name, let scope):
      let storage = try Self.storage(named: name, in: scope, names)
      if let (table, database) = names.partitionedTable(named: name, in: scope ?? TableScope()) {
        // The partitions may just have been created through another node.
        session.node.startStatementTimer(timeout: timeout)
        guard (try? session.node.perform(.refreshDirectory)) != nil else { throw Self.unavailable }
        if let found = Self.partitions(of: table, in: database, for: nil, names, session) { return found }
      }
      if let storage { return .text(storage) }
      throw Problem(.tableNotFound, "There is no table \(name) in this schema. GET /v1/tables lists the tables.")
    case .restrictedTable(let name, let scope, let user):
      let storage = try Self.storage(named: name, in: scope, names)
      let relation = storage.flatMap(names.relation(storedIn:))
      let partitioned = names.partitionedTable(named: name, in: scope ?? TableScope())
      session.node.startStatementTimer(timeout: timeout)
      session.identity.begin(.system(as: user))
      guard (try? session.node.perform(.refreshDirectory)) != nil, let policy = try? session.access.currentPolicy()
      else {
        throw Self.unavailable
      }
      let principal = Principal(user, in: policy)
      let locator = ShardLocator(session.node)
      if let (table, database) = partitioned {
        if let found = Self.partitions(of: table, in: database, for: principal, names, session) { return found }
      } else if let storage {
        let isShown = relation.map {
          $0.table.storage == storage && locator.showsShards(of: $0.table, in: $0.database, to: principal)
        }
        if isShown ?? locator.showsShards(ofTypedStorage: storage, to: principal) { return .text(storage) }
      }
      session.access.audit(SQLError(.insufficientPrivilege, "permission denied for the shards of table \(name)"))
      throw Problem(
        .forbidden,
        "This request requires the role pg_monitor or fs_backup, or a privilege on table \(name). If the table is split "
          + "by key, the role must be able to read all its rows and columns.")
    case .key(let path, let shard):
      session.node.startStatementTimer(timeout: timeout)
      guard let catalog = try? session.node.readRetention() else { throw Self.unavailable }
      guard let storage = catalog.tableName(of: shard), StorageName.isStored(storage) else { return .text(path) }
      let relation = names.relation(storedIn: storage)
      guard names.isCurrent else { throw Self.unavailable }
      guard let relation else {
        throw Problem(.invalidArgument, "The shards of \(names.name(of: storage)) are only split automatically.")
      }
      guard relation.table.typedStorage == nil || relation.table.storage != storage else { return .text(path) }
      return .text(String(utf8: Base64.url.encode(try relation.key(path: path, session))))
    }
  }
}
