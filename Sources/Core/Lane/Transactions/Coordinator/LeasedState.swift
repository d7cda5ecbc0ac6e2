import FSPrimitives
import FSSchema
import FSTables

/// What a transaction relies on without holding row locks (Docs/Internals/Commits.md). Few transactions have one.
final class LeasedState {
  /// The lease under which a session holds its advisory locks.
  struct AdvisoryLease {
    /// The catalog that has the locks' queues.
    let catalog: TableID
    let isValid: () -> Bool
  }

  /// Set when the commit begins.
  var advisory: AdvisoryLease?
  /// One for each cached table.
  var references: [ReferencedRows] = []

  @inline(never) func kind(_ cached: CachedReferences) -> CommitShape.Leases {
    guard references.allSatisfy(cached.isLeased) else { return .ended }
    return advisory == nil ? .cachedTables : .advisoryLocks
  }

  /// Returns a commit in one phase with its `CommitDeadline`. The caller has just found the leases on cached tables valid.
  ///
  /// - Parameter issued: A recent timestamp of the oracle.
  func addingDeadline(to commit: ShardRequest, after issued: Timestamp, _ client: ShardClient) throws(CommitRefusal)
    -> ShardRequest
  {
    guard case .commit(let writes, var checks) = commit.action else { preconditionFailure("the request is a commit") }
    if let advisory {
      // The next holder sees this commit only if it precedes the removal of the session's tickets in the same log.
      let key = SchemaEpoch.schemaKey(of: advisory.catalog)
      guard advisory.isValid() else { throw .leaseEnded }
      guard client.shard(of: key) == client.shard(of: commit.key) else { throw .advisoryLocksElsewhere }
      // No higher timestamp can be encoded, so this only makes the shard confirm that it has the catalog.
      checks.append(RowCheck(key: key, version: Timestamp(UInt64(Int64.max)), mode: nil))
    }
    checks.append(CommitDeadline.check(after: issued))
    guard checks.count <= TransactionLimits.writtenRowsMax else { throw .tooManyRows }
    #if PLANTED_BUGS
      if PlantedBug.commitAfterRevocation.isPlanted, advisory == nil { return commit }
      if PlantedBug.advisoryCommitWithoutDeadline.isPlanted, advisory != nil { return commit }
    #endif
    var limited = commit
    limited.action = .commit(writes, checks)
    return limited
  }
}
