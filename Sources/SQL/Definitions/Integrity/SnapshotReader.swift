import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Runs read-only transactions at a pinned snapshot. They take no locks.
struct SnapshotReader {
  private let session: CheckSession
  private let snapshot: Timestamp
  var node: NodeClient { session.node }

  init(_ session: CheckSession, at snapshot: Timestamp) {
    self.session = session
    self.snapshot = snapshot
  }

  /// Runs `body` with the database's catalog at the snapshot. It is repeated after a transient failure. The session must have no
  /// transaction. Throws 72000 if the snapshot is no longer retained.
  func read<Result>(_ database: DatabaseDescriptor, _ body: (SQLTransaction) throws -> Result) throws -> Result {
    try session.read(database, at: snapshot, body)
  }

  /// Returns the databases at the snapshot, in the order of their OIDs.
  func databases() throws -> [DatabaseDescriptor] { try read(.standard) { $0.stored.databases } }
}

extension SQLError {
  /// Whether the error is about the cluster or the request, and says nothing about the data or the definitions.
  var interruptsCheck: Bool {
    guard !isRaised, !isShardLost else { return false }
    return cause != nil || isTransient || state == .adminShutdown
  }
}
