import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema

/// Keeps a database from being dropped while sessions are connected to it.
///
/// Sessions are listed only in the memory of their nodes, so connecting and dropping meet at the lock on the database's name:
///
///     connect:  lock the name (shared) ─► find the database ─► list the session ─► unlock
///     drop:     lock the name (exclusive) ─► ask all nodes for their sessions ─► remove the database ─► commit
///
/// A session that got the lock first is listed before the nodes are asked. One that gets it later finds no database.
///
/// A node that does not reply cannot prevent the drop, because it has usually failed. In case it has not, the drop also *seals*
/// the database's own catalog: it waits for the writers of all tables, and sets the catalog's version to a value that ends
/// every session that reads it.
package struct DatabaseOccupancy {
  private let node: NodeClient
  private let access: SessionAccess
  private let notices: Notices

  /// The version of a sealed catalog.
  static let sealedVersion = KeyValueTable.row(Array("dropped".utf8))
  /// How long a drop waits for sessions that are about to end, as in PostgreSQL.
  private static let exitTime = Nanoseconds.seconds(5)
  private static let nameBytesMax = 63
  private static let pollInterval = Nanoseconds.milliseconds(100)

  package init(_ node: NodeClient, _ access: SessionAccess, _ notices: Notices) {
    self.node = node
    self.access = access
    self.notices = notices
  }

  /// Finds a database for a new session, and calls `register` with it before it can be dropped. Returns false if there is none.
  package func enter(_ name: String, register: (DatabaseDescriptor) -> Void) throws -> Bool {
    // Other names cannot exist, and would not be valid keys.
    guard name.utf8.count <= Self.nameBytesMax, !name.utf8.contains(0) else { return false }
    guard let table = CatalogTable(.standard, in: node.engine.directory) else { return false }
    return try node.autonomously { storage in
      if !node.isStandby {
        _ = try storage.lock([table.key(.databaseName(name))], SessionLock(.share))
        storage.beginStatement()
      }
      let database = try CatalogReader(table, in: storage, node).loadCommitted(.standard).database(named: name)
      database.map(register)
      storage.abandonLocks()
      return database != nil
    }
  }

  /// Returns once the database has no other sessions. The transaction must have locked its name.
  ///
  /// Throws 55006 if sessions remain. With `terminates`, they are ended first, or 42501 is thrown if the user may not end one.
  package func requireNoSessions(of database: DatabaseDescriptor, terminates: Bool) throws {
    let deadline = node.host.now + Self.exitTime
    let earlierNotices = notices.pending
    while true {
      // Only the last survey's warnings about unreachable nodes are sent.
      notices.pending = earlierNotices
      let sessions = try ClusterActivity(node, notices).sessions.filter {
        $0.text("datname") === database.name && $0.integer("pid") != Int64(access.identity.processID)
      }
      guard !sessions.isEmpty else { return }
      guard node.host.now < deadline else { throw Self.inUse(database, sessionCount: sessions.count) }
      if terminates { try terminate(sessions) }
      try node.timer.sleep(Self.pollInterval)
    }
  }

  private func terminate(_ sessions: [ClusterReport.Record]) throws {
    for target in sessions where try !access.canSignal(target.text("usename") ?? "") {
      throw SQLError(
        .insufficientPrivilege, "permission denied to terminate process",
        detail: "A session in the database belongs to another user.")
    }
    for target in sessions {
      let argument = Array("\(target.integer("pid") ?? 0)".utf8)
      _ = try ClusterReport.send(DiagnosticRequest(.terminateSession, of: target.node, argument: argument), node)
    }
  }

  private static func inUse(_ database: DatabaseDescriptor, sessionCount: Int) -> SQLError {
    let subject = sessionCount == 1 ? "There is 1 other session" : "There are \(sessionCount) other sessions"
    return SQLError(
      .objectInUse, "database \"\(database.name)\" is being accessed by other users",
      detail: "\(subject) using the database.", hint: "Close them. DROP DATABASE … WITH (FORCE) does so itself.")
  }

  /// Seals a database's catalog as part of the session's transaction, unless a quorum recovery has lost it.
  package func seal(_ database: DatabaseDescriptor, in transaction: SQLTransaction) throws {
    try node.perform(.refreshDirectory)
    guard let table = CatalogTable(database, in: node.engine.directory), try !isLost(table) else { return }
    let storage = transaction.storage
    storage.beginStatement()
    // Descriptors are locked before the version, as in every schema change.
    try storage.scan(table.objects, .never) { rows in
      try transaction.lockCatalogRows(rows.map(\.key), SessionLock(.update))
    }
    _ = try CatalogCommit(table, in: transaction).lockVersion()
    try storage.write([(table.key(.version), Self.sealedVersion)])
  }

  /// No session can confirm the version of a lost catalog. The test has its own transaction, because the failure may abort that.
  private func isLost(_ table: CatalogTable) throws -> Bool {
    do {
      _ = try node.autonomously { try $0.inspect([table.key(.version)], .snapshot) }
      return false
    } catch let error as SQLError where error.isShardLost { return true }
  }
}

extension CatalogKey {
  /// Databases share the namespace of schema 1, which does not exist.
  package static func databaseName(_ name: String) -> CatalogKey { .name(schema: 1, name) }
}

extension SQLError {
  package static func dropped(_ database: DatabaseDescriptor) -> SQLError {
    SQLError(.invalidCatalogName, "database \"\(database.name)\" was dropped").with(severity: .fatal)
  }
}
