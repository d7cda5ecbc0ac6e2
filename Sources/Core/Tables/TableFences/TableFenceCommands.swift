import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Changes the fences of a shard's tables, and holds the commands of transactions to them.
///
/// Invariant: while a table's fence is raised, every intent in the table belongs to a transaction that has passed or raised it.
struct TableFenceCommands {
  let area: StagingArea

  /// The shard must have the request's table.
  func change(_ change: TableFence.Change, _ request: ShardRequest, _ version: Timestamp) throws(PrepareFailure)
    -> ShardResponse
  {
    guard let table = area.catalog.table(request.table) else { preconditionFailure("the request was routed here") }
    let old = area.state.fences[table.id]
    guard let new = old.applying(change, at: version) else { return .declined }
    if old.level == .open, new.level != .open, let other = try writer(of: table.id, besides: request.transaction) {
      return .blocked(by: other, key: request.key)
    }
    if new != old { try store(new, of: table) }
    return .fenceChanged(spanEnd: area.span.end)
  }

  /// Returns a transaction that can still commit its intents in the table.
  private func writer(of table: TableID, besides own: TransactionID) throws(PrepareFailure) -> TransactionID? {
    let all = try staging { () throws(PageMissing) in try TransactionLookup(applied: area.applied).participants() }
    return all.first { $0.id != own && $0.uses(table) && ($0.intents > 0 || !$0.isDecided) }?.id
  }

  private func store(_ fence: TableFence, of table: Table) throws(PrepareFailure) {
    var writer = ByteWriter()
    table.description.encode(into: &writer)
    fence.encode(into: &writer)
    let key = TableKey.definition(table.id)
    let old = try area.entry(key)
    try area.stageMetadata(key, old: old?.hash) { $0.append(contentsOf: writer.bytes) }
    var totals = area.totals.tables
    if old == nil { totals.entries += 1 }
    area.stage(contentsOf: [.fenceSet(table.id, fence), .tableTotalsSet(totals)])
  }

  /// Returns a conflict if the action stores an intent behind a fence that it does not pass. `OnePhaseCommit` checks its own rows.
  @inline(never) func obstacle(to action: ShardRequest.Action) -> ShardResponse? {
    let keys: [[UInt8]] =
      switch action {
      case .write(let write) where !write.isReplicated && !write.storesLocks:
        write.rows.filter { !$0.passesFence }.map { $0.key }
      case .stage(let run) where !run.passesFence: [run.entries.firstKey]
      default: []
      }
    let fenced = keys.first { area.state.fencesWrites(to: StateKey.table(of: $0)) }
    return fenced.map { .conflict(Conflict(.tableChanged, key: $0)) }
  }
}

extension ShardRequest.Action {
  /// Returns the action with its writes to `tables` marked as passing their fences.
  package func passingFences(of tables: [TableID]) -> Self {
    func marked(_ write: RowWrite) -> RowWrite {
      var marked = write
      marked.passesFence = tables.contains(StateKey.table(of: write.key))
      return marked
    }
    switch self {
    case .commit(let writes, let checks): return .commit(writes.map(marked), checks)
    case .write(var write):
      write.rows = write.rows.map(marked)
      return .write(write)
    case .stage(var run):
      run.passesFence = tables.contains(StateKey.table(of: run.entries.firstKey))
      return .stage(run)
    default: return self
    }
  }
}
