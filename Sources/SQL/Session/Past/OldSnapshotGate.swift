import FSAPI
import FSEncoding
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

  /// Throws 42501 for a snapshot that is older than 10 s and that the role has not pinned, unless the role is a member of `fs_history`,
  /// or all that the tables had at the snapshot was still there 10 s ago. Neither exception applies under row-level security.
  ///
  /// The snapshot must have been issued.
  package func check(_ snapshot: Timestamp, of tables: [TableDescriptor]) throws {
    let user = access.principal(in: try access.policy())
    let restricted: TableDescriptor? = tables.first { table in
      user.policies(of: transaction.stored.logicalTable(of: table), in: transaction.database.oid) != nil
    }
    guard restricted != nil || !user.has(.history), try node.isFinalized(at: .fourth) else { return }
    let limit = node.clockTime - Self.recentPast
    guard let next = try TimeMarks(after: snapshot, through: snapshot, node).marks.first, next.time <= limit,
      try node.readRetention().owner(ofPin: snapshot) != user.name
    else { return }
    // The policies would be evaluated with the tables and the code of that time, which can admit a role that has lost its access since.
    if let restricted {
      throw SQLError(
        .insufficientPrivilege,
        "cannot read table \"\(restricted.name)\" under row-level security at a snapshot that is older than 10 s",
        hint: "Use a new snapshot.")
    }
    // A quiet shard reports the timestamp of its last command as the snapshot of a response, however old that is.
    if try hasNothingHidden(at: snapshot, in: tables, before: limit) { return }
    try access.require(.history, to: "read at a snapshot that is older than 10 s")
  }

  /// Whether the snapshot has no row or definition of the tables that was replaced before a time.
  private func hasNothingHidden(at snapshot: Timestamp, in tables: [TableDescriptor], before time: Int64) throws -> Bool
  {
    // A partitioned table has no storage to compare.
    guard !tables.isEmpty, !tables.contains(where: \.isPartitioned) else { return false }
    let present = try node.takeTimestamp()
    // The storage of a table that was truncated or dropped never changes again, so the definitions count too.
    let hasSameDefinitions = try areDefinitionsCurrent(of: tables, at: present)
    if hasSameDefinitions, try areUnchanged(tables, from: snapshot, to: present) { return true }
    guard let recent = try TimeMarks(after: snapshot, through: present, node).last(by: time)?.timestamp,
      try hasSameDefinitions || areDefinitionsCurrent(of: tables, at: recent)
    else { return false }
    return try tables.allSatisfy { try !hasOverwrites(inShardsOf: $0, after: snapshot, through: recent) }
  }

  /// Whether the tables have the same descriptors at a timestamp as in the transaction.
  private func areDefinitionsCurrent(of tables: [TableDescriptor], at timestamp: Timestamp) throws -> Bool {
    guard let catalog = try transaction.existingCatalogTable() else { return true }
    let rows = try node.reading(at: timestamp) { storage in try storage.get(tables.map { catalog.key(.object($0.oid)) })
    }
    return rows == tables.map { transaction.stored.row(of: $0.oid) }
  }

  /// It tells the tables of a shard apart, but only a leader that has served the whole period can confirm it.
  private func areUnchanged(_ tables: [TableDescriptor], from start: Timestamp, to end: Timestamp) throws -> Bool {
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

  /// It asks about whole shards. Asking only about the keys that are read would let a role search for the keys of deleted rows.
  ///
  /// Throws 72000 if a shard no longer has the versions at `start`.
  private func hasOverwrites(inShardsOf table: TableDescriptor, after start: Timestamp, through end: Timestamp) throws
    -> Bool
  {
    var spans = [ChangeSpan([try transaction.layout(of: table).stored.id])]
    while let span = spans.popLast() {
      try node.checkInterrupt()
      let reply = try node.passToNode(.changes(ChangeRequest(span, .findOverwrite(after: start, through: end))))
      if let problem = reply.problem {
        guard problem.code == .cursorTooOld else { throw node.error(for: .problem(problem)) }
        throw SQLError(.snapshotTooOld, "the rows of table \"\(table.name)\" at that snapshot are no longer retained")
      }
      let page = try FSEncoding.decode(reply.body) { (reader) throws(DecodeError) in try ChangeResponse(from: &reader) }
      guard page.first == nil else { return true }
      spans += span.subtracting(page.covered)
    }
    return false
  }
}
