import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Decides whether a call of the row API may read at the snapshot that it names (Docs/Decisions/0311).
package struct OldSnapshotGate {
  private let session: SessionState
  private var node: NodeClient { session.node }

  /// How far back every role may read, in microseconds.
  private static let recentPast: Int64 = 10_000_000

  package init(_ session: SessionState) { self.session = session }

  /// Throws 42501 unless the role is a member of `fs_history`, has pinned the snapshot, or sees only rows that were still current
  /// 10 s ago. The snapshot must have been issued.
  package func check(_ snapshot: Timestamp, of tables: [TableDescriptor]) throws {
    let user = session.access.principal(in: try session.access.policy())
    guard !user.has(.history), try node.isFinalized(at: .fourth) else { return }
    let limit = node.clockTime - Self.recentPast
    guard let next = try TimeMarks(after: snapshot, through: snapshot, node).marks.first, next.time <= limit,
      try node.readRetention().owner(ofPin: snapshot) != user.name
    else { return }
    // A quiet shard reports the timestamp of its last command as the snapshot of a response, however old that is.
    let recent = try TimeMarks(after: snapshot, through: node.takeTimestamp(), node).last(by: limit) ?? next
    if try !tables.isEmpty && areUnchanged(tables, from: snapshot, to: recent.timestamp) { return }
    try session.access.require(.history, to: "read at a snapshot that is older than 10 s")
  }

  private func areUnchanged(_ tables: [TableDescriptor], from start: Timestamp, to end: Timestamp) throws -> Bool {
    let ranges = try tables.map { try session.transaction.layout(of: $0).wholeRange }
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
