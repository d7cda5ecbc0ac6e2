import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// The stored table that lists the online rewrites of all databases, so that no other catalog has to be read (Docs/Decisions/0334).
/// It exists once a job has been started.
///
/// | Key                      | Value            | Exists                                                 |
/// |--------------------------|------------------|--------------------------------------------------------|
/// | `active/DATABASE/JOB`    | The job's role   | Until the job has finished                             |
/// | `database/DATABASE`      | Empty            | Once the database has a job's record                   |
/// | `failed/DATABASE`        | A `FailedJob`    | After a failure, until the database's next job starts  |
///
/// Invariant: only `RewriteStore` writes these rows, in the transaction that writes the job's record. Those of a dropped database are
/// removed when they are read.
package struct RewriteRegistry {
  package struct ActiveJob: Hashable, Sendable {
    package let database: DatabaseDescriptor
    package let id: OID
    package let role: String
  }

  /// It has no message, which could quote a row.
  package struct FailedJob: Codable, Sendable {
    package let id: OID
    package let table: String
    package let code: String
    /// In microseconds since 1970.
    package let time: Int64
  }

  package static let tableName = KeyValueTable.namePrefix + "rewrites"

  let table: ServiceTable
  private let node: NodeClient

  /// Returns nil if the cluster has no such table.
  package init?(_ node: NodeClient) throws {
    if ServiceTable(Self.tableName, node) == nil { try node.refreshDirectory() }
    guard let table = ServiceTable(Self.tableName, node) else { return nil }
    self.table = table
    self.node = node
  }

  init(creating node: NodeClient) throws {
    table = try ServiceTable(creating: Self.tableName, node)
    self.node = node
  }

  static func activeKey(_ id: OID, in database: DatabaseDescriptor) -> String { "active/\(database.oid)/\(id)" }
  static func databaseKey(_ database: DatabaseDescriptor) -> String { "database/\(database.oid)" }
  static func failureKey(_ database: DatabaseDescriptor) -> String { "failed/\(database.oid)" }

  package func activeJobs() throws -> [ActiveJob] {
    try rows(of: "active/").compactMap { row in
      row.job.map { ActiveJob(database: row.database, id: $0, role: String(verbatim: row.value)) }
    }
  }

  /// Returns the databases that have records of jobs.
  package func databases() throws -> [DatabaseDescriptor] { try rows(of: "database/").map { $0.database } }

  /// Returns the latest failure in each database, unless another job has started there since.
  package func failedJobs() throws -> [(database: DatabaseDescriptor, job: FailedJob)] {
    try rows(of: "failed/").map { ($0.database, try FailedJob(json: $0.value)) }
  }

  private func rows(of prefix: String) throws -> [(database: DatabaseDescriptor, job: OID?, value: [UInt8])] {
    let stored = try node.autonomously { storage in
      var stored: [(key: String, value: [UInt8])] = []
      try storage.scan(table.range(prefix), .never) { stored += $0.map(table.decode) }
      return stored
    }
    guard !stored.isEmpty else { return [] }
    // This snapshot is the later one, so it lacks a listed database only after its drop.
    let existing = try node.databases()
    var rows: [(database: DatabaseDescriptor, job: OID?, value: [UInt8])] = []
    for (key, value) in stored {
      let numbers: [OID] = key.split(separator: "/").compactMap { OID($0) }
      if let database = existing.first(where: { $0.oid == numbers.first }) {
        rows.append((database, numbers.dropFirst().first, value))
      } else if !node.isStandby {
        try node.autonomously { try table.write([(key, nil)], in: $0) }
      }
    }
    return rows
  }
}
