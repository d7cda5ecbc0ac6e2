import FSSchema
import FSTables

/// Chooses which of three paths serves a call of the row API. Docs/Internals/Leases.md describes them.
///
///     the server    refusalOfDirect              nil ─► the direct path (DirectTableService), which may still decline
///     the node      refusalOfNode(for:in:)       nil ─► the node's own path (RequestRouter)
///                   refusalOfNode(after:to:)     the same question, once a shard has replied
///     a session     refusalOfNode(behind:…)      nil ─► back to the node; otherwise the session's path (TableService)
///
/// A path that refuses a call has had no effect. A session can serve every call.
package enum CallPath {
  package enum DirectRefusal: Sendable {
    /// The call is in another database, is attached to a lease, or means stored tables.
    case otherScope
    /// The call has no user whose privileges could be checked.
    case lacksUser
    /// The operation is not a simple one, or is too large.
    case operation
    case isServedByNode
    case isTraced
  }

  package enum NodeRefusal: Sendable {
    case behindFence
    /// The call names a database, a schema, a lease, or a user whose privileges have to be checked.
    case scope
    /// The operation computes a value, or scans an index.
    case operation
    /// The call changes or shows definitions, which are in SQL's catalog.
    case definitions
    /// The name is not that of typed storage.
    case unknownTable
    /// The tables of a feed may have other names than their storage.
    case feedNeedsDescriptors
  }

  // MARK: - At the server

  /// - Parameter firstTable: Returns the first table of an operation that the direct path can serve, and otherwise nil.
  package static func refusalOfDirect(
    for request: Request, isAdministrator: Bool, firstTable: (Operation) -> String?, isServedByNode: (String) -> Bool
  ) -> DirectRefusal? {
    if case .scoped(let scope, let operation) = request.operation {
      guard scope.database == nil, scope.lease == nil, scope != .storage else { return .otherScope }
      guard scope.user != nil || isAdministrator else { return .lacksUser }
      guard firstTable(operation) != nil else { return .operation }
    } else {
      guard isAdministrator else { return .lacksUser }
      guard let name = firstTable(request.operation) else { return .operation }
      guard !isServedByNode(name) else { return .isServedByNode }
    }
    return request.trace == nil ? nil : .isTraced
  }

  // MARK: - At the node

  /// A batch can also turn out to need a session for a later table.
  package static func refusalOfNode(for operation: Operation, in catalog: Catalog) -> NodeRefusal? {
    func refusal(ofTable name: String) -> NodeRefusal? {
      catalog.table(named: name) == nil && catalog.hasSQLTables ? .unknownTable : nil
    }
    // No shard checks a fence for a feed, and this node may not have the marker yet.
    func refusal(ofFeedOn name: String) -> NodeRefusal? {
      let mayBeRenamed = catalog.hasDescriptors && catalog.table(named: name)?.id.isSystem != true
      return refusal(ofTable: name) ?? (mayBeRenamed ? .feedNeedsDescriptors : nil)
    }
    if catalog.hasFenceMarkers, catalog.fenceCovers(operation) { return .behindFence }
    switch operation {
    case .scoped(let scope, let inner): return scope != .storage && !inner.isTransactionCall ? .scope : nil
    case .alterTable: return .definitions
    case .compute, .idempotent(_, .compute): return .operation
    case .clientLease: return catalog.table(named: ClientLeaseTable.name) == nil ? .definitions : nil
    case _ where operation.scansIndex: return .operation
    case .snapshot(_, let read), .follower(let read): return refusalOfNode(for: read, in: catalog)
    case .listTables: return catalog.hasSQLTables ? .definitions : nil
    case .createTable:
      let needsSession = operation.createdTable == nil || catalog.hasSQLTables || catalog.clusterVersion >= .third
      return needsSession ? .definitions : nil
    // The leader would drop the storage and leave the descriptor, and this lane's catalog may be too old to show that there is one.
    case .dropTable(let name): return catalog.table(named: name)?.id.isSystem == true ? nil : .definitions
    case .describeTable(let name):
      return refusal(ofTable: name) ?? (catalog.hasOtherReplicas(name) ? .definitions : nil)
    case .feed(.subscribe(_, let name?, _, _)): return refusal(ofFeedOn: name)
    case .feed(.open(let options)):
      // A table of SQL may have had the name at the cursor. A feed of all tables may meet the first one at any time.
      guard options.after == nil || !catalog.hasSQLTables, let name = options.table, !isKeyValueName(name) else {
        return .feedNeedsDescriptors
      }
      return refusal(ofFeedOn: name)
    case .feed(.next(let cursor)):
      // A dropped table's name is unknown.
      guard let table = cursor.table.flatMap(catalog.table) else { return .feedNeedsDescriptors }
      return catalog.needsDescriptor(cursor) || isKeyValueName(table.name) ? .feedNeedsDescriptors : nil
    case .lookups(let lookups):
      for lookup in lookups { if let refusal = refusalOfNode(for: lookup, in: catalog) { return refusal } }
      return nil
    default:
      return operation.namesTables && catalog.hasSQLTables && catalog.table(of: operation) == nil ? .unknownTable : nil
    }
  }

  /// Returns why a call that the node has tried may succeed in a session, or nil if the reply is final.
  package static func refusalOfNode(after reply: Reply, to operation: Operation) -> NodeRefusal? {
    guard let problem = reply.problem else { return nil }
    if problem.mayNeedSession { return reply.isReplayed ? nil : .unknownTable }
    return problem.code == .invalidArgument && operation.isComputedBatch ? .operation : nil
  }

  // MARK: - In a session

  /// For a table whose typed storage has the table's name.
  ///
  /// - Parameter marked: The fence that the lane's markers show.
  /// - Parameter required: The fence that the table's descriptor requires.
  /// - Parameter wasRefused: Whether a shard has already refused the call.
  package static func refusalOfNode(behind marked: FenceLevel, required: FenceLevel, onlyReads: Bool, wasRefused: Bool)
    -> NodeRefusal?
  {
    let isCovered = required == .all || required == .writes && !onlyReads
    return wasRefused || marked == .all || isCovered ? .behindFence : nil
  }

  fileprivate static func isKeyValueName(_ name: String) -> Bool {
    name.utf8.starts(with: KeyValueTable.namePrefix.utf8)
  }
}

extension Problem {
  /// A replica's refusal of a call that its fence covers. Nodes of all releases expect the code of a missing table for it.
  ///
  /// - Parameter action: `read` or `executed`.
  package static func behindFence(nothingWas action: String) -> Problem {
    Problem(.tableNotFound, "The table's definition has changed, and nothing was \(action): retry.")
  }

  /// Whether the node's path has not found a table, or has met its fence. A session then finds out whether the table exists.
  package var mayNeedSession: Bool { code == .tableNotFound }
}

extension Catalog {
  package var hasSQLTables: Bool { table(named: KeyValueTable.catalogName) != nil }
  fileprivate var hasDescriptors: Bool { clusterVersion >= .third && hasSQLTables }

  /// Whether the stored description of a table in named storage would not show its number of replicas.
  fileprivate func hasOtherReplicas(_ name: String) -> Bool {
    guard hasDescriptors, let table = table(named: name)?.description, !table.id.isSystem,
      !CallPath.isKeyValueName(name)
    else { return false }
    return ReplicaCounts(self).overrides(table)
  }

  /// Whether the table of a feed may have other names than its storage, or may have been rewritten.
  package func needsDescriptor(_ cursor: FeedCursor) -> Bool {
    guard let stored = cursor.table.flatMap(table), hasDescriptors else { return false }
    return table(named: stored.name)?.id != stored.id || fenceMarkers.level(of: stored.name) == .all
  }

  /// Whether the marked fence of any of the operation's tables covers it.
  @inline(never) package func fenceCovers(_ operation: Operation) -> Bool {
    let markers = fenceMarkers
    switch operation {
    case .idempotent(_, let inner), .snapshot(_, let inner), .follower(let inner): return fenceCovers(inner)
    case .lookups(let lookups): return lookups.contains(where: fenceCovers)
    // Only the descriptor has the indexes and the defaults.
    case .describeTable(let name): return markers.level(of: name) != .open
    case _ where operation.isRowWrite: return tablesWritten(by: operation).contains { markers.level(of: $0) != .open }
    default: return operation.namesTables && table(of: operation).map { markers.level(of: $0.name) } == .all
    }
  }

  /// Returns no names for a write that will be rejected in any case.
  private func tablesWritten(by operation: Operation) -> [String] {
    guard let first = table(of: operation) else { return [] }
    switch operation {
    case .batch(let body) where body.withBytes({ BatchReader.namesOnly(first, in: $0) }) != true:
      return (try? body.withBytes(BatchReader.operations))?.map { $0.table } ?? []
    case .write(let write) where write.packed == nil: return write.changes.map { $0.table.name }
    default: return [first.name]
    }
  }
}
