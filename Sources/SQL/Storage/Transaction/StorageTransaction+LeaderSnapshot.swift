import FSAPI
import FSSQLCatalog
import FSSchema
import FSTables

// A statement whose tables are in one shard on another lane gets its local snapshot from that shard's leader. The request also
// makes the statement's first read, and follows the entries of an index to their rows (Docs/Internals/Transactions.md).

extension StorageTransaction {
  /// A longer list of keys is read by a request of its own.
  private static var firstKeysMax: Int { 64 }

  /// Returns the results of calls that need no further request, because they are the statement's first read or it has
  /// anticipated them. Otherwise it returns nil, and may have taken the snapshot.
  func readAtLeader(_ calls: [SessionCall]) throws -> [SessionResult]? {
    guard calls.contains(where: \.usesSnapshot) else { return nil }
    if let rows = indexedRows(for: calls) { return [.rows(rows)] }
    guard let scope = takeLeaderScope() else { return nil }
    var read = SnapshotRead(tables: scope.tables, target: .nothing)
    if calls.count == 1, let (target, table) = firstRead(calls[0]), scope.tables.contains(table) {
      read.target = target
      read.indexedTable = scope.table(indexedBy: table)
    }
    guard let result = try takeLeaderSnapshot(read) else { return nil }
    // Validating a cached result would take as long as this one request.
    if read.indexedTable == nil, let localSnapshot { footprint?.add(localSnapshot) }
    return [result]
  }

  /// Like `isUnchanged`, if that is the statement's first read and the leader provides the snapshot. Otherwise it returns nil.
  func isUnchangedAtLeader(_ extent: ReadExtent) throws -> Bool? {
    guard let scope = takeLeaderScope() else { return nil }
    let read = SnapshotRead(tables: scope.tables, target: .changes(since: extent.snapshot))
    guard case .unchanged(let isUnchanged)? = try takeLeaderSnapshot(read) else { return nil }
    return isUnchanged && extent.tables.allSatisfy { scope.tables.contains($0) }
  }

  /// Only the first read can try the leader.
  private func takeLeaderScope() -> ReadScope? {
    guard let scope = leaderScope.take(), state.needsSnapshot else { return nil }
    return scope
  }

  /// Returns nil unless the committed rows alone determine the call's result.
  private func firstRead(_ call: SessionCall) -> (target: SnapshotRead.Target, table: TableID)? {
    switch call {
    case .get(let keys) where keys.count <= Self.firstKeysMax:
      let table = StateKey.table(of: keys[0])
      guard !hasWritten(to: table), keys.allSatisfy({ StateKey.table(of: $0) == table }) else { return nil }
      return (.rows(keys), table)
    case .scan(let range, let limit, let validation) where validation != .always:
      let table = StateKey.table(of: range.lower)
      return hasWritten(to: table) ? nil : (.range(range, limit: limit), table)
    case .evaluate(let ranges, let program, let limit) where ranges.count == 1:
      return (.program(ranges[0], program, limit: min(limit, ScanResult.countMax)), StateKey.table(of: ranges[0].lower))
    default: return nil
    }
  }

  /// Returns the result of the read's target, if there is one. The leader may also decline the snapshot.
  private func takeLeaderSnapshot(_ read: SnapshotRead) throws -> SessionResult? {
    let reply = session.send(SessionRequest(slot, [.takeLeaderSnapshot(read)]))
    if let failure = reply.failure { throw session.error(for: failure) }
    guard case .leaderSnapshot(let timestamp, let result, let rows) = reply.results[0] else { return nil }
    install(LocalSnapshot(timestamp: timestamp, tables: read.tables))
    for row in rows { indexedRows[row.key] = row.row }
    try checkPreconditionsAtLatest()
    return result
  }

  /// Returns the rows of a get if the first read has brought all of them.
  private func indexedRows(for calls: [SessionCall]) -> [[UInt8]?]? {
    guard !indexedRows.isEmpty, calls.count == 1, case .get(let keys) = calls[0],
      keys.allSatisfy({ indexedRows[$0] != nil && !hasWritten(to: StateKey.table(of: $0)) })
    else { return nil }
    return keys.map { indexedRows[$0] }
  }
}
