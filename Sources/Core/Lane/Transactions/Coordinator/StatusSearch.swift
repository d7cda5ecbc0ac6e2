import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Finds the outcome of a transaction without its coordinator, which alone knew the anchor.
///
/// Every shard is asked to abort the transaction. One that has committed it says so, and the others record that it
/// cannot commit there any more. The answer is therefore final, even if the coordinator is still running. The anchor of a
/// parallel commit may first need its recovery.
///
/// It has no state of its own.
final class StatusSearch {
  private let lane: Lane
  private let client: ShardClient

  init(lane: Lane, client: ShardClient) {
    self.lane = lane
    self.client = client
  }

  private final class Findings {
    var committed: TransactionStatus?
    var isForgotten = false
    var failure: Problem?
    /// The tables that own shared shards. Dropping one loses no record that the search would not notice otherwise.
    var parents: [TableID] = []
  }

  func find(
    _ id: TransactionID, until deadline: Instant, then done: @escaping (Result<TransactionStatus, Problem>) -> Void
  ) {
    // The other datacenter may have committed it, and no record of that is replicated.
    if lane.catalog.link?.isForeign(id.begin) == true { return done(.success(.forgotten)) }
    let findings = Findings()
    // The record in the system shard covers tables that are created after the catalog was read.
    abort(id, from: StateKey.systemShardKey, before: [], findings, until: deadline) { [self] in
      client.refreshCatalog(until: deadline) { [self] problem in
        findings.failure = findings.failure ?? problem
        let catalog = lane.catalog
        // A dropped table may be kept for its changes.
        let shards = catalog.shards.filter {
          !$0.isPending && catalog.placement($0.table)?.droppedAt ?? id.begin >= id.begin
            && !(catalog.isShared($0.id) && catalog.firstTable(sharing: $0.id) == nil)
        }
        findings.parents = catalog.shards.filter { catalog.isShared($0.id) }.map(\.table)
        abort(id, in: shards.map { ($0.table, $0.span) }, findings, until: deadline) { [self] in
          followDetached(id, since: catalog, findings, until: deadline) { [self] in
            if let committed = findings.committed { return done(.success(committed)) }
            // A table may have been removed between the first request and the reading of the catalog.
            abort(id, from: StateKey.systemShardKey, before: [], findings, until: deadline) {
              done(findings.failure.map { .failure($0) } ?? .success(findings.isForgotten ? .forgotten : .aborted))
            }
          }
        }
      }
    }
  }

  /// Asks about the colocated tables of an `earlier` catalog that may have left their shared shard before it was asked.
  /// A table that leaves later takes a copy of the shard's record with it.
  private func followDetached(
    _ id: TransactionID, since earlier: Catalog, _ findings: Findings, until deadline: Instant,
    then done: @escaping () -> Void
  ) {
    let shared = earlier.sharedShards
    let wasColocated = { (table: TableID) in earlier.sharedShard(of: table) != nil && !earlier.isRetained(table) }
    guard findings.committed == nil,
      shared.contains(where: { earlier.firstTable(sharing: $0, where: wasColocated) != nil })
    else { return done() }
    client.refreshCatalog(until: deadline) { [self] problem in
      findings.failure = findings.failure ?? problem
      let catalog = lane.catalog
      // Counting shows whether any table was removed, which is rare. Only then are all tables compared.
      let created = catalog.tableIndex.tables(from: earlier.nextTable).count
      if catalog.capacity.stored - created < earlier.capacity.stored,
        shared.flatMap({ earlier.tables(sharing: $0) }).contains(where: { !catalog.hasTable($0) && wasColocated($0) })
      {
        findings.isForgotten = true
      }
      let detached = catalog.shardOwners.filter(wasColocated)
      abort(id, in: detached.map { ($0, ShardSpan()) }, findings, until: deadline, then: done)
    }
  }

  /// Asks the shards that now cover the spans, until one reports a commit.
  private func abort(
    _ id: TransactionID, in spans: [(table: TableID, span: ShardSpan)], _ findings: Findings, until deadline: Instant,
    then done: @escaping () -> Void
  ) {
    client.forEach(spans) { [self] part, next in
      let start = StateKey.rowPrefix(part.table) + part.span.start
      abort(id, from: start, before: part.span.end, findings, until: deadline) {
        // Any problem stops the search.
        next(findings.committed == nil ? nil : .unexpectedResponse)
      }
    } then: { _ in
      done()
    }
  }

  /// Asks the shards that now cover a range of one table. An empty `end` is unbounded.
  private func abort(
    _ id: TransactionID, from start: [UInt8], before end: [UInt8], _ findings: Findings, until deadline: Instant,
    then done: @escaping () -> Void
  ) {
    let request = ShardRequest(id, .abort(start))
    CommitRecovery(lane: lane, client: client).abort(id, at: start, until: deadline) { [self] result in
      switch result {
      case .success(.status(let status, let next)):
        if case .committed = status { findings.committed = status }
        if status == .forgotten { findings.isForgotten = true }
        guard findings.committed == nil, !next.isEmpty, end.isEmpty || next.lexicographicallyPrecedes(end) else {
          break
        }
        return abort(
          id, from: StateKey.rowPrefix(request.table) + next, before: end, findings, until: deadline, then: done)
      case .success(.tableDropped) where findings.parents.contains(request.table): break
      case .success(.tableDropped), .success(.shardLost): findings.isForgotten = true
      case .failure(let problem) where problem.code == .outcomeUnknown && lane.now < deadline:
        return abort(id, from: start, before: end, findings, until: deadline, then: done)
      default:
        let cause = client.problem(result, for: request)
        findings.failure = Problem(
          .notReady, "A shard could not be asked about the transaction (\(cause.code.name)). Retry.")
      }
      done()
    }
  }
}
