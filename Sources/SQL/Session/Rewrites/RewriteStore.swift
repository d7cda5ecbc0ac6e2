import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Reads and writes the records of one database's online rewrites, and keeps the `RewriteRegistry` consistent with them.
package struct RewriteStore {
  private let database: DatabaseDescriptor
  private let node: NodeClient

  /// The unfinished jobs of one role in the whole cluster.
  package static let jobsPerRoleMax = 8
  /// The records of finished jobs that a new job leaves in its database.
  package static let finishedJobsMax = 50

  /// Never written. Its lock orders the creation of jobs.
  private static let admissionKey = "admission"

  package init(_ database: DatabaseDescriptor, _ node: NodeClient) {
    self.database = database
    self.node = node
  }

  private func catalogTable() throws -> CatalogTable? {
    if CatalogTable(database, in: node.directory) == nil { try node.refreshDirectory() }
    return CatalogTable(database, in: node.directory)
  }

  // MARK: - Committed records

  /// Returns all records, oldest first. They are not read at the snapshot of the session's transaction.
  package func jobs() throws -> [RewriteJob] {
    guard let table = try catalogTable() else { return [] }
    let jobs = try node.autonomously { storage in
      var jobs: [RewriteJob] = []
      try storage.scan(table.rewrites, .never) { rows in jobs += try rows.map { try Self.decode($0.row) } }
      return jobs
    }
    return jobs.sorted { ($0.startedAt, $0.id) < ($1.startedAt, $1.id) }
  }

  package func job(_ id: OID) throws -> RewriteJob? {
    guard let table = try catalogTable() else { return nil }
    return try node.retrying { try node.latestRow(table.key(.rewrite(id))) }.map { try Self.decode($0.row) }
  }

  private static func decode(_ row: [UInt8]) throws -> RewriteJob {
    try RewriteJob(json: Array(KeyValueTable.value(in: row)))
  }

  // MARK: - Changes

  /// Records a new job. Throws 55006 if another job has one of its tables, and 53400 if its role has too many jobs.
  package func add(_ job: RewriteJob, in transaction: SQLTransaction) throws {
    let registry = try RewriteRegistry(creating: node)
    try registry.table.lock([Self.admissionKey], in: transaction.storage)
    let existing = try jobs()
    let tables = Set(job.order.tables)
    if let other = existing.first(where: { !$0.isFinished && !tables.isDisjoint(with: $0.order.tables) }) {
      throw SQLError(
        .objectInUse, "rewrite job \(other.id) is using one of the tables",
        hint: "Wait for it to finish, or cancel it with fs_cancel_rewrite.")
    }
    guard try registry.activeJobs().count(where: { $0.role == job.order.role }) < Self.jobsPerRoleMax else {
      throw SQLError(
        .configurationLimitExceeded,
        "role \"\(job.order.role)\" already has \(Self.jobsPerRoleMax) unfinished rewrite jobs",
        hint: "Wait for one of them to finish, or cancel it. fs_all_rewrites lists them.")
    }
    let outdated = existing.filter { $0.isFinished }.dropLast(Self.finishedJobsMax)
    try write([(job.id, job)] + outdated.map { ($0.id, nil) }, in: transaction)
    let rows: [(key: String, value: [UInt8]?)] = [
      (RewriteRegistry.activeKey(job.id, in: database), Array(job.order.role.utf8)),
      (RewriteRegistry.databaseKey(database), []), (RewriteRegistry.failureKey(database), nil),
    ]
    try registry.table.write(rows, in: transaction.storage)
  }

  /// Locks a record for update, and returns its latest version.
  package func lock(_ id: OID, in transaction: SQLTransaction) throws -> RewriteJob? {
    let key = try transaction.catalogTable().key(.rewrite(id))
    return try transaction.storage.lock([key], SessionLock(.update, ignoresSnapshot: true))[0].map(Self.decode)
  }

  /// Writes the next revision of a record that the transaction has locked, and returns it.
  @discardableResult package func save(_ changed: RewriteJob, in transaction: SQLTransaction) throws -> RewriteJob {
    var job = changed
    job.revision += 1
    job.updatedAt = node.bestKnownTime
    let key = try transaction.catalogTable().key(.rewrite(job.id))
    try transaction.storage.write([(key, KeyValueTable.row(job.json))])
    guard let time = job.finishedAt else { return job }
    var rows: [(key: String, value: [UInt8]?)] = [(RewriteRegistry.activeKey(job.id, in: database), nil)]
    if case .failed(let failure)? = job.ending {
      let failed = RewriteRegistry.FailedJob(id: job.id, table: job.order.tableNames[0], code: failure.code, time: time)
      rows.append((RewriteRegistry.failureKey(database), failed.json))
    }
    try RewriteRegistry(creating: node).table.write(rows, in: transaction.storage)
    return job
  }

  private func write(_ records: [(id: OID, job: RewriteJob?)], in transaction: SQLTransaction) throws {
    let table = try transaction.catalogTable()
    let rows: [(key: [UInt8], row: [UInt8]?)] = records.map { record in
      (table.key(.rewrite(record.id)), record.job.map { KeyValueTable.row($0.json) })
    }
    _ = try transaction.storage.lock(rows.map { $0.key }, SessionLock(.update, ignoresSnapshot: true))
    try transaction.storage.write(rows)
  }
}
