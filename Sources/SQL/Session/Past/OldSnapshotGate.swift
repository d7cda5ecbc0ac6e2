import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Decides whether a call of the row API may read at the snapshot that it names (Docs/Decisions/0311).
package struct OldSnapshotGate {
  private let access: SessionAccess
  private let transaction: SQLTransaction
  private var node: NodeClient { transaction.node }

  /// How far back every role may read, in microseconds.
  private static let recentPast: Int64 = 10_000_000

  package init(_ access: SessionAccess, _ transaction: SQLTransaction) {
    self.access = access
    self.transaction = transaction
  }

  /// Throws 42501 unless the role is a member of `fs_history`, has pinned the snapshot, or reads tables that have not changed since.
  /// A snapshot of the last 10 s is always allowed. It must have been issued.
  package func check(_ snapshot: Timestamp, of tables: [TableDescriptor]) throws {
    let user = access.principal(in: try access.policy())
    guard !user.has(.history), try node.isFinalized(at: .fourth) else { return }
    let limit = node.clockTime - Self.recentPast
    guard let next = try TimeMarks(after: snapshot, through: snapshot, node).marks.first, next.time <= limit,
      try node.readRetention().owner(ofPin: snapshot) != user.name
    else { return }
    // A quiet shard reports the timestamp of its last command as the snapshot of a response, however old that is.
    if try !tables.isEmpty && areUnchanged(tables, from: snapshot, to: node.takeTimestamp()) { return }
    try access.require(.history, to: "read at a snapshot that is older than 10 s")
  }

  private func areUnchanged(_ tables: [TableDescriptor], from start: Timestamp, to end: Timestamp) throws -> Bool {
    // A partitioned table has no storage to compare.
    guard !tables.contains(where: \.isPartitioned) else { return false }
    // The storage of a table that was truncated or dropped never changes again.
    if let catalog = try transaction.existingCatalogTable() {
      let latest = try node.perform(.getLatest(tables.map { catalog.key(.object($0.oid)) })).rows
      guard latest == tables.map({ transaction.stored.row(of: $0.oid) }) else { return false }
    }
    let ranges = try tables.map { try transaction.layout(of: $0).wholeRange }
    return try node.reading(at: end) { storage in
      try ranges.allSatisfy { range in
        guard case .unchanged(let isUnchanged) = try storage.execute([.checkUnchanged([range], since: start)])[0] else {
          preconditionFailure("the call returns whether the range is unchanged")
        }
        return isUnchanged
      }
    }
  }
}
