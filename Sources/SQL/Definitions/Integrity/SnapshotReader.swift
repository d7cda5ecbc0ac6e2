import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// Runs read-only transactions at a pinned snapshot. They take no locks.
struct SnapshotReader {
  let session: SessionState
  private let snapshot: Timestamp

  init(_ session: SessionState, at snapshot: Timestamp) {
    self.session = session
    self.snapshot = snapshot
  }

  /// Runs `body` with the database's catalog at the snapshot. It is repeated after a transient failure. The session must have no
  /// transaction. Throws 72000 if the snapshot is no longer retained.
  func read<Result>(_ database: DatabaseDescriptor, _ body: (SQLTransaction) throws -> Result) throws -> Result {
    session.identity.database = database
    return try session.node.retrying {
      let transaction = SQLTransaction(session, database: database, isolation: .repeatableRead)
      session.currentTransaction = transaction
      defer {
        transaction.rollBack()
        session.currentTransaction = nil
      }
      transaction.storage.fixedSnapshot = snapshot
      try session.set("transaction_read_only", to: "on", isLocal: true)
      try transaction.beginStatement(isCounted: true)
      guard snapshot <= transaction.storage.beginTimestamp ?? .zero else {
        throw SQLError.invalidParameter("the snapshot is in the future")
      }
      try transaction.confirmCatalog()
      return try body(transaction)
    }
  }

  /// Returns the databases at the snapshot, in the order of their OIDs.
  func databases() throws -> [DatabaseDescriptor] { try read(.standard) { $0.stored.databases } }
}

extension SQLTransaction {
  /// Whether the rows or an index of a table can no longer be read at the snapshot, because of a later schema change.
  ///
  /// A pinned snapshot retains other storage, but not typed storage with a user's name, and nothing on a standby.
  func hasLostStorage(of table: TableDescriptor) throws -> Bool {
    let names = table.storageNames
    guard table.hasNamedStorage || names.contains(where: { node.directory.table(named: $0) == nil }) else {
      return false
    }
    let key = try catalogTable().key(.object(table.oid))
    guard let row = try node.perform(.getLatest([key])).rows[0],
      case .table(let latest) = try stored.decode(row, of: table.oid)
    else { return true }
    let current = latest.storageNames
    return latest.storage != table.storage
      || names.contains { !current.contains($0) && node.directory.table(named: $0) == nil }
  }
}

extension TableDescriptor {
  /// The stored tables with the rows and with the entries of the indexes.
  var storageNames: [String] { [storage] + indexes.compactMap { $0.storage } }
}

extension SQLError {
  /// Whether the error is about the cluster or the request, and says nothing about the data or the definitions.
  var interruptsCheck: Bool {
    guard !isRaised, !isShardLost else { return false }
    return cause != nil || isTransient || state == .adminShutdown
  }
}
