import FSPrimitives
import FSSchema
import FSStore

/// A shard's deterministic state machine, which applies the commands in the log to the tree.
///
/// A command is applied in two passes. The first pass (*staging*) decodes the command, finds the rows, evaluates
/// conditions, builds the new values and has the store prepare every change. It throws if a page is missing or the
/// store is out of space. Nothing has changed at that point, and the caller retries the command. The second pass
/// (*commit*) updates the tree, the totals and the catalog, and cannot fail. A rejected command stages nothing.
///
/// The operations of a batch are staged in order, and each sees the changes of those before it. Most single-row puts
/// skip staging and preparation (`putInPlace`).
package final class ShardMachine {
  package let shard: ShardID
  /// The shard's tables as of the last applied command.
  @exclusivity(unchecked) package private(set) var catalog: Catalog
  @exclusivity(unchecked) package private(set) var totals: ShardTotals
  @exclusivity(unchecked) package private(set) var span = ShardSpan()
  /// Whether this is the shard of a colocation group. A table that it lacks may be in another shard.
  package let isShared: Bool
  /// Incremented by every command that changes the tree.
  @exclusivity(unchecked) package private(set) var changes: UInt64 = 0
  /// Non-nil while parts of the tree may be ahead of the commands being applied.
  @exclusivity(unchecked) package var replay: Replay?
  /// Whether the oracle has marked the entry of the next command. The caller sets it for each entry.
  @exclusivity(unchecked) package var isFenced = false
  /// The newest cluster version that the system shard's machine supports. Later commands are unknown to it.
  @exclusivity(unchecked) package private(set) var newestVersion = VersionRange.release.newest
  var isReplaying: Bool { replay != nil }
  let buffers: StagingBuffers
  @exclusivity(unchecked) var cached: CachedTable?
  @exclusivity(unchecked) var changeTimes: ChangeTimes?

  /// Creates the system shard's machine. `totals` are those saved with the applied index. Call `restore` before any
  /// other method.
  package init(
    shard: ShardID, totals: ShardTotals = ShardTotals(), newestVersion: ClusterVersion = VersionRange.release.newest
  ) {
    self.newestVersion = newestVersion
    self.shard = shard
    self.totals = totals
    (catalog, isShared) = (Catalog(), false)
    buffers = StagingBuffers()
  }

  /// Creates a user shard's machine; a nil `table` means that the shard is closed. Unless the tree is new, call `restore`
  /// next. The machine shares its staging buffers with `neighbour`, so the two must never apply commands at the same
  /// time.
  package init(
    _ table: Table?, shard: ShardID, totals: ShardTotals = ShardTotals(), span: ShardSpan = ShardSpan(),
    beside neighbour: ShardMachine? = nil
  ) {
    self.span = span
    self.shard = shard
    self.totals = totals
    catalog = Catalog(only: table)
    isShared = table?.description.isParent ?? (totals.tables.lastDefined != nil)
    buffers = neighbour?.buffers ?? StagingBuffers()
  }

  /// Frees the staging buffers, which the next command would otherwise reuse.
  package func releaseBuffers() { if !buffers.staging.isNew { buffers.staging = Staging() } }

  /// Prefetches the table of the last command into the CPU cache.
  package func prefetchTable() {
    catalog.prefetchParts()
    // The table may have been freed, so use only its address.
    if let cached { prefetch(cached.table.toOpaque(), bytes: 192) }
  }

  /// Whether this is a user shard that no longer accepts commands.
  package var isClosed: Bool { catalog.hasNoTables }

  /// Loads the catalog from the tree. Throws if a page is missing; load the page and retry.
  package func restore(_ store: Store) throws(PageMissing) { try restore(store, from: shard) }

  /// Loads the catalog from the tree of `source`, which is about to replace this shard's tree.
  package func restore(_ store: Store, from source: ShardID) throws(PageMissing) {
    changeTimes = nil
    if catalog.isSystemCatalog {
      catalog = try loadCatalog(source, store)
    } else if totals.tables.entries > 0, !isClosed {
      try catalog.loadDefinitions(source, store)
    }
  }

  /// Applies one command. `version` is the command's timestamp and must exceed all earlier ones. `ahead` is where
  /// prefetching found the row's leaf.
  ///
  /// Throws if a page is missing or the store is out of space. In that case nothing has changed, no page is pinned, and
  /// the caller retries later.
  package func apply(
    _ command: UnsafeRawBufferPointer, version: Timestamp, store: Store, ahead: LeafHint = .none
  ) throws(PrepareFailure) -> CommandResult {
    precondition(version > .zero, "version 0 is reserved for a missing row")
    if isShared || !span.isPristine, belongsToAnotherShard(command) { return .wrongShard }
    if isFenced, writesRows(command) { return .fenced }
    if !isReplaying, let reply = try putInPlace(command, version, store, ahead) { return reply }
    return try staged(store) { () throws(PrepareFailure) in
      let result = try decide(command, version, store)
      if let changeTimes { noteStagedChanges(in: changeTimes, at: version) }
      return result
    }
  }

  /// Whether the command's first row lies outside this shard. The first row decides, because the idempotency record is
  /// stored with it.
  package func belongsToAnotherShard(_ command: UnsafeRawBufferPointer) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.spanIgnored.isPlanted { return false }
    #endif
    return OperationView(first: IdempotentWriteView(command)?.write ?? command).map { !owns($0) } ?? false
  }

  func owns(_ view: OperationView) -> Bool { span.holds(view.key) && (!isShared || catalog.table(view.table) != nil) }

  /// Updates the state after a split or a detach has moved rows out of the tree.
  func shrink(to rest: ShardSpan, _ totals: ShardTotals, without table: TableID?) {
    (span, self.totals, changeTimes) = (rest, totals, nil)
    changes += 1
    #if PLANTED_BUGS
      if PlantedBug.detachedTableServed.isPlanted { return }
    #endif
    if let table { catalog.remove(table) }
  }

  /// Runs both passes, with `body` as the staging pass.
  @inline(__always) func staged<T>(_ store: Store, _ body: () throws(PrepareFailure) -> T) throws(PrepareFailure) -> T {
    buffers.staging.begin(totals)
    do throws(PrepareFailure) {
      let reply = try body()
      commit(store)
      return reply
    } catch {
      store.endWrite()
      throw error
    }
  }

  func decide(
    _ command: UnsafeRawBufferPointer, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> CommandResult {
    var reader = ByteReader(command)
    guard let kind = commandKind(&reader) else { return command.count < 2 ? .malformed : .unknownCommand }
    switch kind {
    case .operation: return try operation(&reader, version, store)
    case .batch: return try batch(&reader, version, store)
    case .stagePart: return try stagePart(&reader, version, store)
    case .checkPart: return try checkPart(&reader, version, store)
    case .concludeBatch: return try concludeBatch(version, store)
    case .writePart: return try writePart(&reader, version, store)
    case .createTable: return try createTable(&reader, version, store)
    case .dropTable: return try dropTable(&reader, version, store)
    case .removeTable: return try removeTable(&reader, version, store)
    case .idempotent:
      guard let view = IdempotentWriteView(command) else { return .malformed }
      return try idempotent(view, version, store)
    case .expire: return try expire(&reader, store)
    case .job: return try setJob(&reader, version, store)
    case .splitOrMerge: return try splitOrMerge(&reader, store)
    case .close: return try close(reader, store)
    case .hold: return hold(&reader, version)
    case .revoke: return try revoke(&reader, version, store)
    case .advance: return try advance(&reader, version, store)
    case .setNode: return try setNode(&reader, version, store)
    case .join: return try join(&reader, version, store)
    case .pin: return try pin(&reader, version, store)
    case .renew: return try renew(&reader, version, store)
    case .release: return try release(&reader, version, store)
    case .transaction: return try transaction(&reader, version, store)
    case .expireRecords: return try expireRecords(&reader, store)
    case .sharedTable: return try sharedTable(&reader, store)
    case .capture: return try setCapture(&reader, version, store)
    case .subscription: return try subscription(&reader, version, store)
    case .upgrade: return try upgrade(&reader, version, store)
    case .markTime: return try markTime(&reader, version, store)
    case .link: return try link(&reader, version, store)
    }
  }

  private func commandKind(_ reader: inout ByteReader) -> CommandKind? {
    do throws(DecodeError) {
      let format: UInt8 = try reader.read()
      guard format == CommandFormat.version else { return nil }
      return CommandKind(rawValue: try reader.read())
    } catch { return nil }
  }

  /// Updates the totals after a put. `old` is nil for a new row.
  func count(old: UInt64?, new: UInt64) {
    totals.stateHash &+= new
    if let old { totals.stateHash &-= old } else { totals.rows += 1 }
    changes += 1
  }

  /// Updates the totals after a version was added to the history.
  func countRetained(_ hash: UInt64, bytes: Int) {
    totals.stateHash &+= hash
    totals.history.count(hash, bytes: bytes)
  }

  // MARK: Commit

  private func commit(_ store: Store) {
    buffers.staging.applyChanges(shard, store, &totals)
    if !buffers.staging.steps.isEmpty || !buffers.staging.ranges.isEmpty { changes += 1 }
    if buffers.staging.isStoreTouched { store.endWrite() }
    for change in buffers.staging.catalogChanges {
      switch change {
      case .spanSet(let next): (span, changeTimes) = (next, nil)
      case .tableTotalsSet(let next): totals.tables = next
      case .changeTotalsSet(let next): totals.changes = next
      default: catalog.take(change)
      }
    }
    totals.changes.bytes &+= UInt64(truncatingIfNeeded: buffers.staging.changeBytes)
  }
}

extension Staging {
  /// Applies the staged changes. This method is `mutating` only for speed: a non-mutating call on a struct stored in a
  /// class copies the struct, array by array.
  fileprivate mutating func applyChanges(_ shard: ShardID, _ store: Store, _ totals: inout ShardTotals) {
    steps.withUnsafeBufferPointer { steps in
      bytes.withBytes { bytes in
        for step in steps {
          Staging.applyChanges(step, bytes, shard, store)
          totals.count(step)
        }
      }
    }
    bytes.withBytes { bytes in
      for range in ranges {
        store.deleteRange(
          shard, from: bytes.part(range.from.lowerBound, range.from.count),
          to: bytes.part(range.to.lowerBound, range.to.count), rows: range.rows, bytes: range.bytes)
        totals.stateHash &-= range.hash
        if range.isRows { totals.rows -= range.rows }
      }
    }
    totals.stateHash &+= retainedHash
    (totals.history, totals.idempotency, totals.transactions) = (history, idempotency, transactions)
  }

  private static func applyChanges(_ step: Step, _ bytes: UnsafeRawBufferPointer, _ shard: ShardID, _ store: Store) {
    let key = bytes.part(step.key.lowerBound, step.key.count)
    let value = step.value.map { bytes.part($0.lowerBound, $0.count) }
    let retained = step.retained.map { bytes.part($0.lowerBound, $0.count) }
    switch (value, retained) {
    case (.some(let value), nil): store.put(shard, key, value)
    case (.some(let value), .some(let retained)): store.put(shard, key, value, retainingOldAs: retained)
    case (nil, .some(let retained)): store.delete(shard, key, retainingOldAs: retained)
    case (nil, nil):
      let existed = store.delete(shard, key)
      precondition(existed, "only rows that exist are deleted")
    }
  }
}

extension ShardTotals {
  fileprivate mutating func count(_ step: Staging.Step) {
    if let old = step.oldHash { stateHash &-= old }
    if let new = step.newHash { stateHash &+= new }
    guard step.isRow else { return }
    if step.oldHash != nil { rows -= 1 }
    if step.newHash != nil { rows += 1 }
  }
}

extension Catalog {
  fileprivate mutating func take(_ change: Staging.CatalogChange) {
    switch change {
    case .added(let table, let placement): add(table, placement)
    case .stateSet(let placement): setState(placement)
    case .removed(let id): remove(id)
    case .revoked(let revocation): add(revocation)
    case .nodeSet(let record): set(record)
    case .joined(let join): add(join)
    case .pinned(let pin): add(pin)
    case .released(let version): release(version)
    case .shardSet(let record): set(record)
    case .shardRemoved(let shard): remove(shard)
    case .jobSet(let job): directory.set(job)
    case .jobRemoved(let id): directory.removeJob(id)
    case .firstTableSet(let id, let generation): setFirstTable(id, of: generation)
    case .defined(let table): define(table)
    case .closed(let id): close(id)
    case .subscriptionSet(let subscription): set(subscription)
    case .subscriptionRemoved(let name): removeSubscription(named: name)
    case .clusterVersionSet(let version): clusterVersion = version
    case .changeHorizonSet(let timestamp): changeHorizon = timestamp
    case .linkSet(let record): link = record
    case .spanSet, .tableTotalsSet, .changeTotalsSet: break
    }
  }
}
