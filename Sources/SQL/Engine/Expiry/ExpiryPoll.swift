import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Finds the tables that have expired rows (Docs/Decisions/0220). It reads at most one index entry for each, and runs no code of users.
package struct ExpiryPoll {
  package struct Result: Sendable {
    /// The progress of all targets that exist, except the busy ones. Iterated only where the order does not matter.
    package var progress: [ExpiryTarget: ExpiryProgress] = [:]
    package var due: [ExpiryTarget] = []
    /// The time of the reads that have succeeded.
    package var workTime = Nanoseconds.zero

    fileprivate mutating func report(
      _ table: TableDescriptor, named name: String, in database: DatabaseDescriptor, as stop: ExpiryProgress.Stop
    ) {
      // No column has the id 0.
      let target = ExpiryTarget(database: database, table: table.oid, column: 0)
      progress[target] = ExpiryProgress(stoppedTable: name, stop)
    }
  }

  private let session: SessionState
  private var node: NodeClient { session.node }

  /// An unavailable shard delays the other tables by this much.
  private static let readTime = Nanoseconds.seconds(2)
  /// Loading a large catalog takes longer.
  private static let catalogTime = Nanoseconds.seconds(15)

  package init(engine: SQLEngine, host: any SessionHost) {
    session = SessionState(engine: engine, host: host, authority: .system)
  }

  /// Continues from the `known` progress, and skips the `busy` targets. Nothing is due while the cluster's time is unknown.
  /// Throws if the list of databases cannot be read.
  package func run(from known: [ExpiryTarget: ExpiryProgress], skipping busy: Set<ExpiryTarget>) throws -> Result {
    var result = Result()
    guard let time = node.host.clusterTime else {
      result.progress = known.filter { !busy.contains($0.key) }
      return result
    }
    let databases = try limited(to: Self.catalogTime) { () -> [DatabaseDescriptor] in
      if ExpiryRegistry(node) == nil { try node.perform(.refreshDirectory) }
      return try node.isStandby ? [] : ExpiryRegistry(node)?.databases() ?? []
    }
    var policy: AccessPolicy?
    for database in databases {
      let start = node.host.now
      let catalog: StoredCatalog
      do { catalog = try limited(to: Self.catalogTime) { try self.catalog(of: database) } } catch {
        for (target, progress) in known where target.database == database && !busy.contains(target) {
          result.progress[target] = progress
          result.progress[target]?.pause(after: SQLError(error), at: node.host.now)
        }
        continue
      }
      result.workTime = result.workTime + (node.host.now - start)
      for table in catalog.tablesWithExpiry where table.isExpiryRevoked {
        result.report(table, named: name(of: table, in: catalog, database), in: database, as: .revoked)
      }
      for table in catalog.expiringLeaves where !catalog.expiryColumns(of: table).isEmpty {
        if let paused = catalog.tablePausingExpiry(of: table) {
          let stop: ExpiryProgress.Stop = paused.isExpiryRevoked ? .revoked : .paused
          result.report(paused, named: name(of: paused, in: catalog, database), in: database, as: stop)
          continue
        }
        let name = self.name(of: catalog.logicalTable(of: table), in: catalog, database)
        let role = deletingRole(of: table, in: catalog, &policy)
        for rule in catalog.expiryRules(of: table) {
          let target = ExpiryTarget(database: database, table: table.oid, column: rule.column)
          guard !busy.contains(target), let index = table.expiryIndex(on: rule.column), let storage = index.storage
          else { continue }
          var progress = ExpiryProgress(name: name, role: role, rule: rule, indexStorage: storage)
          if let earlier = known[target], earlier.rule == rule, earlier.indexStorage === storage {
            progress = earlier
          } else if let wait = rule.wait, wait.isRecent(at: time.microseconds) {
            progress.begin(wait, at: node.host.now)
          }
          progress.name = name
          progress.role = role
          if progress.wake(at: node.host.now),
            isDue(table, index, through: rule.lastDueValue(at: time.microseconds), &progress, time: &result.workTime)
          {
            result.due.append(target)
          }
          result.progress[target] = progress
        }
      }
    }
    return result
  }

  private func name(of table: TableDescriptor, in catalog: StoredCatalog, _ database: DatabaseDescriptor) -> String {
    RelationName(table.name, schema: catalog.schemaName(table.schema) ?? "", in: database).text
  }

  private func limited<Value>(to time: Nanoseconds, _ body: () throws -> Value) rethrows -> Value {
    node.startStatementTimer(timeout: time)
    defer { node.timer.stop() }
    return try body()
  }

  private func catalog(of database: DatabaseDescriptor) throws -> StoredCatalog {
    if CatalogTable(database, in: node.directory) == nil { try node.perform(.refreshDirectory) }
    return try session.inOwnTransaction(on: database) {
      let transaction = session.transaction
      if transaction.stored.tablesWithExpiry.isEmpty { try ExpiryRegistry(node)?.removeIfUnused(in: transaction) }
      return transaction.stored
    }
  }

  /// The worker checks this choice, and reports a table that has no such role. `policy` is read when it is first needed.
  private func deletingRole(of table: TableDescriptor, in catalog: StoredCatalog, _ policy: inout AccessPolicy?)
    -> String
  {
    func readPolicy() -> AccessPolicy {
      let current = policy ?? (try? limited(to: Self.readTime, session.access.read)) ?? AccessPolicy()
      policy = current
      return current
    }
    return (TableOwners(of: table, in: catalog).actingTable(under: readPolicy()) ?? table).owner
  }

  private func isDue(
    _ table: TableDescriptor, _ index: IndexDescriptor, through value: Int64, _ progress: inout ExpiryProgress,
    time: inout Nanoseconds
  ) -> Bool {
    let start = node.host.now
    do {
      let isDue = try limited(to: Self.readTime) { try hasUnreadEntry(in: index, of: table, through: value, progress) }
      time = time + (node.host.now - start)
      // Until garbage collection, the first read of a pass crosses the versions of the deleted entries.
      if progress.isAtStart { progress.noteWaste(node.host.now - start) }
      if !isDue { progress.noteCaughtUp(at: node.host.now) }
      return isDue
    } catch {
      progress.pause(after: SQLError(error), at: node.host.now)
      return false
    }
  }

  private func hasUnreadEntry(
    in index: IndexDescriptor, of table: TableDescriptor, through value: Int64, _ progress: ExpiryProgress
  ) throws
    -> Bool
  {
    if table.storedTable(of: index, in: node.directory) == nil { try node.perform(.refreshDirectory) }
    guard let stored = table.storedTable(of: index, in: node.directory),
      let range = progress.unread(of: KeyRange(of: TableLayout(table, index: index, in: stored), through: value))
    else { return false }
    let page = try node.autonomously { try $0.execute([.scan(range, limit: 1, .never)])[0].page }
    return !page.rows.isEmpty || page.rest != nil
  }
}
