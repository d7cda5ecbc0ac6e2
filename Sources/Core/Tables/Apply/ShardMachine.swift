import FSEncoding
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
///
/// The machine dispatches and commits. Each feature is a component in its own folder, which stages a command through a
/// `StagingArea` or executes a read through a `ShardView`. Tables.swift lists them.
@usableFromInline package final class ShardMachine {
  package let shard: ShardID
  @usableFromInline let state: AppliedState
  /// Whether the oracle has marked the entry of the next command. The caller sets it for each entry.
  @exclusivity(unchecked) package var rejectsClientWrites = false
  /// The newest cluster version that the system shard's machine supports. Later commands are unknown to it.
  @exclusivity(unchecked) package private(set) var newestVersion = VersionRange.release.newest
  let buffers: StagingBuffers
  let changedKeyLog: ChangedKeyLog
  @exclusivity(unchecked) var cached: CachedTable?
  @exclusivity(unchecked) var changeTimes: ChangeTimes?
  /// The copy that follows this shard's commands. It ends with the tally, without which some writes are not staged.
  @exclusivity(unchecked) package private(set) var splitCopy: SplitCopy?

  /// The shard's tables as of the last applied command.
  @inlinable package var catalog: Catalog { state.catalog }
  @inlinable package var totals: ShardTotals { state.totals }
  package var span: ShardSpan { state.span }
  /// Non-nil while a split or a detach is being prepared, and while the shard has counted parts from an earlier one.
  package var tally: SplitTally? { state.tally }
  /// A cheap form of `span.epoch`.
  package var spanEpoch: UInt64 { state.span.epoch }
  /// Whether this is the shard of a colocation group. A table that it lacks may be in another shard.
  @inlinable package var isShared: Bool { state.isShared }
  /// Whether this is a user shard that no longer accepts commands.
  package var isClosed: Bool { state.isClosed }
  /// Incremented by every command that changes the tree.
  package var changes: UInt64 { state.changes }
  /// The changes to the tree that the last staged command has made, plus one for each KiB of their keys and values.
  package var stagedWork: Int {
    let work = buffers.staging.steps.count + buffers.staging.bytes.count >> 10
    return buffers.staging.sorted.isEmpty
      ? work : buffers.staging.sorted.reduce(work) { $0 + $1.count + $1.byteCount >> 10 }
  }
  /// The searches for old versions, or nil if no read has needed one lately.
  package var versionSearches: VersionSearches? { state.searches }
  /// The bytes of rows that the last `SplitMergeCommand` has read. Valid until any machine of the lane applies another.
  package var talliedBytes: Int { buffers.talliedBytes }
  /// Non-nil while parts of the tree may be ahead of the commands being applied.
  package var replay: Replay? {
    get { state.replay }
    set { state.replay = newValue }
  }

  /// Creates the system shard's machine. `totals` are those saved with the applied index. Call `restore` before any
  /// other method.
  package init(
    shard: ShardID, totals: ShardTotals = ShardTotals(), newestVersion: ClusterVersion = VersionRange.release.newest
  ) {
    self.newestVersion = newestVersion
    self.shard = shard
    state = AppliedState(shard: shard, catalog: Catalog(), totals: totals, span: ShardSpan(), isShared: false)
    buffers = StagingBuffers()
    changedKeyLog = ChangedKeyLog()
  }

  /// Creates a user shard's machine; a nil `table` means that the shard is closed. Unless the tree is new, call `restore`
  /// next. The machine shares its staging buffers and its `ChangedKeyLog` with `neighbour`, so the two must never be used
  /// at the same time.
  package init(
    _ table: Table?, shard: ShardID, totals: ShardTotals = ShardTotals(), span: ShardSpan = ShardSpan(),
    tally: SplitTally? = nil, beside neighbour: ShardMachine? = nil
  ) {
    self.shard = shard
    state = AppliedState(
      shard: shard, catalog: Catalog(only: table), totals: totals, span: span,
      isShared: table?.description.isParent ?? (totals.tables.lastDefined != nil))
    state.tally = tally
    buffers = neighbour?.buffers ?? StagingBuffers()
    changedKeyLog = neighbour?.changedKeyLog ?? ChangedKeyLog()
  }

  /// Frees the staging buffers, which the next command would otherwise reuse.
  package func releaseBuffers() { if !buffers.staging.isNew { buffers.staging = Staging() } }

  /// Prefetches the applied state into the CPU cache.
  package func prefetchState() { prefetch(object: state, bytes: 256) }

  /// Prefetches the table of the last command into the CPU cache. It reads the applied state.
  package func prefetchTable() {
    state.catalog.prefetchParts()
    // The table may have been freed, so use only its address.
    if let cached { prefetch(cached.table.toOpaque(), bytes: 192) }
  }

  /// Loads a small catalog from the tree. Throws if a page is missing; load the page and retry, which starts again.
  package func restore(_ store: Store) throws(PageMissing) {
    let loader = makeCatalogLoader(from: shard)
    try loader.load(store)
    restore(from: loader)
  }

  /// Returns a loader for the catalog in the tree of `source`, which is this shard's tree or is about to replace it.
  package func makeCatalogLoader(from source: ShardID) -> CatalogLoader { CatalogLoader(state, from: source) }

  /// Takes the catalog of a loader that has finished.
  package func restore(from loader: CatalogLoader) {
    precondition(loader.isFinished, "only a complete catalog is used")
    changeTimes = nil
    state.searches = nil
    state.catalog = loader.catalog
    state.fences = loader.fences
    cached = nil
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
    if state.isShared || !state.span.isPristine, belongsToAnotherShard(command) { return .wrongShard }
    if rejectsClientWrites, LinkCommands.writesRows(command) { return .fenced }
    if !state.isReplaying, let reply = try putInPlace(command, version, store, ahead) { return reply }
    return try staged(store) { (area) throws(PrepareFailure) in
      let result = try decide(command, version, area)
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
    return OperationView(first: IdempotentWriteView(command)?.write ?? command).map { !state.owns($0) } ?? false
  }

  /// Completes a command to which `apply` replied `.definitionPending`. Throws like `apply`.
  package func define(_ command: UnsafeRawBufferPointer, store: Store) throws(PrepareFailure) {
    var reader = ByteReader(command, offset: 2)
    guard case .define(let description)? = try? SharedTableCommand(from: &reader) else {
      preconditionFailure("only a define command leaves a definition pending")
    }
    guard !state.hasDefined(description.id) else { return }
    try staged(store) { (area) throws(PrepareFailure) in try SharedTableCommands(area: area).define(description) }
  }

  /// The first state key of the idempotency entries.
  package static let firstRecordKey = [IdempotencyRecord.rowRecordKind]

  /// Sets a row or an idempotency entry to the value that another replica has; nil deletes it. Other kinds of entry are
  /// ignored.
  package func install(key: [UInt8], value: [UInt8]?, store: Store) throws(PrepareFailure) {
    guard !key.isEmpty else { return }
    changeTimes = nil
    try staged(store) { (area) throws(PrepareFailure) in
      let old = try area.entry(key)
      guard old?.value != value, let bytes = value ?? old?.value else { return }
      if key[0] == StateKey.rowKind { return try installRow(key, value, old: old?.hash, area) }
      guard key.withBytes({ key in bytes.withBytes { IdempotencyRecord.isEntry(key, $0) } }) else { return }
      let entry = TreeEntry(key: key, value: bytes)
      let idempotency = IdempotentWrites(area: area)
      if value == nil { try idempotency.forget(entry) } else { try idempotency.remember(entry, inPlaceOf: old) }
    }
  }

  private func installRow(_ key: [UInt8], _ value: [UInt8]?, old: UInt64?, _ area: StagingArea) throws(PrepareFailure) {
    try key.withBytes { (key) throws(PrepareFailure) in
      if let value {
        let start = buffers.staging.appendRawValue { $0.append(contentsOf: value) }
        try area.put(key, valueStart: start, old: old)
      } else if let old {
        try area.delete(key, old: old)
      }
    }
  }

  // MARK: Splits

  /// Whether the shard is counting the rows from this state key on, or has counted them.
  package func isPreparingSplit(from start: [UInt8]) -> Bool {
    !state.isReplaying && state.tally?.covers(start) == true
  }

  /// Starts the copy for the split or detach of the rows from `start` on. The tree of `child` must be empty. The copy follows
  /// later commands only if the shard `isPreparingSplit`.
  package func beginSplitCopy(from start: [UInt8], into child: ShardID) -> SplitCopy {
    let copy = SplitCopy(from: start, of: state, into: child)
    splitCopy = isPreparingSplit(from: start) ? copy : nil
    return copy
  }

  package func endSplitCopy() { splitCopy = nil }

  /// Returns pages that the command is going to miss. The caller loads them, and calls again until there are none.
  package func missingPages(for command: SplitMergeCommand, store: Store) -> [PageMissing] {
    SpanPrefetch.missingPages(for: command, in: ShardView(state: state, store: store))
  }

  /// Returns the missing pages that the next few tally commands will need. They are known before those commands arrive.
  package func missingPagesAheadOfTally(_ store: Store) -> [PageMissing] {
    state.tally?.missingPagesAhead(in: ShardView(state: state, store: store)) ?? []
  }

  /// Returns the splitter for a command to which `apply` replied `.splitPending`.
  package func splitter(for command: UnsafeRawBufferPointer) -> ShardSplitter { ShardSplitter(command, of: state) }

  /// Does a bounded amount of a split's work and returns true once the split is applied. Throws like `apply`, in which
  /// case the caller retries.
  package func step(_ splitter: ShardSplitter, store: Store) throws(PrepareFailure) -> Bool {
    guard let rest = try splitter.step(store) else { return false }
    state.span = rest.span
    state.tally = rest.tally
    splitCopy = nil
    state.totals = rest.totals
    state.changes += 1
    changeTimes = nil
    #if PLANTED_BUGS
      if PlantedBug.detachedTableServed.isPlanted { return true }
    #endif
    if let table = rest.detachedTable {
      state.catalog.remove(table)
      state.fences[table] = TableFence()
    }
    return true
  }

  /// Creates the machine of the shard that a split has filled. Returns nil before the split is applied, or if the rows
  /// were discarded.
  package func makeChild(of splitter: ShardSplitter) -> ShardMachine? {
    guard let child = splitter.filledChild else { return nil }
    let machine = ShardMachine(
      child.table, shard: splitter.child, totals: child.totals, span: child.span, tally: child.tally, beside: self)
    machine.state.fences[child.table.id] = child.fence
    return machine
  }

  // MARK: Staging

  /// Runs both passes, with `body` as the staging pass.
  @inline(__always) private func staged<T>(_ store: Store, _ body: (StagingArea) throws(PrepareFailure) -> T)
    throws(PrepareFailure) -> T
  {
    buffers.staging.begin(state.totals)
    do throws(PrepareFailure) {
      let reply = try body(StagingArea(state: state, store: store, buffers: buffers))
      if state.isTallying { try updateTally(store) }
      commit(store)
      return reply
    } catch {
      store.endWrite()
      throw error
    }
  }

  /// Applies the staged changes to the tally and to the copy. It is the last step that can fail.
  @inline(never) private func updateTally(_ store: Store) throws(PrepareFailure) {
    let area = StagingArea(state: state, store: store, buffers: buffers)
    state.tally = try state.tally?.following(area)
    if state.isTallying { splitCopy?.follow(area) } else { splitCopy = nil }
  }

  /// Has the component that owns the command stage it.
  private func decide(
    _ command: UnsafeRawBufferPointer, _ version: Timestamp, _ area: StagingArea
  ) throws(PrepareFailure) -> CommandResult {
    var reader = ByteReader(command)
    guard let kind = commandKind(&reader) else { return command.count < 2 ? .malformed : .unknownCommand }
    switch kind {
    case .operation: return try RowOperations(area: area).operation(&reader, version)
    case .batch: return try RowOperations(area: area).batch(&reader, version)
    case .stagePart: return try StagedBatchCommands(area: area).stagePart(&reader, version)
    case .checkPart: return try StagedBatchCommands(area: area).checkPart(&reader, version)
    case .concludeBatch: return try StagedBatchCommands(area: area).concludeBatch(version)
    case .writePart: return try StagedBatchCommands(area: area).writePart(&reader, version)
    case .createTable: return try TableCommands(area: area).createTable(&reader, version)
    case .dropTable: return try TableCommands(area: area).dropTable(&reader, version)
    case .removeTable: return try TableCommands(area: area).removeTable(&reader, version)
    case .idempotent:
      guard let view = IdempotentWriteView(command) else { return .malformed }
      return try IdempotentWrites(area: area).idempotent(view, version) { () throws(PrepareFailure) in
        try decide(view.write, version, area)
      }
    case .expire: return try IdempotentWrites(area: area).expire(&reader)
    case .job: return try JobCommands(area: area).setJob(&reader, version)
    case .splitOrMerge: return try splitOrMerge(&reader, area)
    case .close: return try TableCommands(area: area).close(reader)
    case .hold: return PinCommands(area: area).hold(&reader, version)
    case .revoke: return try MembershipCommands(area: area).revoke(&reader, version)
    case .advance:
      if let searches = state.searches, searches.newestSnapshot < state.totals.history.horizon { state.searches = nil }
      return try HistoryCollector(area: area).advance(&reader, version)
    case .setNode: return try MembershipCommands(area: area).setNode(&reader, version)
    case .join: return try MembershipCommands(area: area).join(&reader, version)
    case .pin: return try PinCommands(area: area).pin(&reader, version)
    case .renew: return try PinCommands(area: area).renew(&reader, version)
    case .release: return try PinCommands(area: area).release(&reader, version)
    case .transaction:
      return try TransactionCommands(area: area, rejectsClientWrites: rejectsClientWrites).transaction(&reader, version)
    case .expireRecords: return try TransactionEntryWriter(area: area).expireRecords(&reader)
    case .sharedTable: return try SharedTableCommands(area: area).sharedTable(&reader)
    case .capture: return try ChangeCapture(area: area).setCapture(&reader, version)
    case .subscription: return try SubscriptionCommands(area: area).subscription(&reader, version)
    case .upgrade: return try UpgradeCommands(area: area, newestVersion: newestVersion).upgrade(&reader, version)
    case .laneLease: return try LaneLeaseCommands(area: area).laneLease(&reader, version)
    case .setting: return try SettingCommands(area: area).setting(&reader, version)
    case .replicaRule: return try ReplicaRuleCommands(area: area).replicaRule(&reader, version)
    case .markTime: return try ChangeCapture(area: area).markTime(&reader, version)
    case .link: return try LinkCommands(area: area).link(&reader, version)
    }
  }

  private func splitOrMerge(_ reader: inout ByteReader, _ area: StagingArea) throws(PrepareFailure) -> CommandResult {
    buffers.talliedBytes = 0
    return try SpanCommands(area: area).splitOrMerge(&reader) { tally, bytesRead in
      state.tally = tally
      buffers.talliedBytes = bytesRead
    }
  }

  private func commandKind(_ reader: inout ByteReader) -> CommandKind? {
    do throws(DecodeError) {
      let format: UInt8 = try reader.read()
      guard format == CommandFormat.version else { return nil }
      return CommandKind(rawValue: try reader.read())
    } catch { return nil }
  }

  @inline(never) private func noteStagedChanges(in times: ChangeTimes, at version: Timestamp) {
    if buffers.staging.ranges.contains(where: \.isRows) { changeTimes = nil }
    times.noteStagedRows(in: buffers, at: version)
    guard !buffers.staging.sorted.isEmpty else { return }
    for changes in buffers.staging.sorted { times.note(changes, at: version) }
  }

  // MARK: Commit

  /// Updates the totals after a put. `old` is nil for a new row.
  func count(old: UInt64?, new: UInt64) {
    state.totals.stateHash &+= new
    if let old { state.totals.stateHash &-= old } else { state.totals.rows += 1 }
    state.changes += 1
  }

  /// Updates the totals after a version was added to the history.
  func countRetained(_ hash: UInt64, bytes: Int) {
    state.totals.stateHash &+= hash
    state.totals.history.count(hash, bytes: bytes)
  }

  private func commit(_ store: Store) {
    buffers.staging.applyChanges(shard, store, &state.totals)
    if !buffers.staging.steps.isEmpty || !buffers.staging.ranges.isEmpty || !buffers.staging.sorted.isEmpty {
      state.changes += 1
    }
    if buffers.staging.isStoreTouched { store.endWrite() }
    for change in buffers.staging.catalogChanges {
      switch change {
      case .spanSet(let next):
        state.span = next
        state.tally = nil
        splitCopy = nil
        changeTimes = nil
      case .fenceSet(let table, let fence):
        state.fences[table] = fence
        cached = nil
      case .tableTotalsSet(let next): state.totals.tables = next
      case .changeTotalsSet(let next): state.totals.changes = next
      default: state.catalog.take(change)
      }
    }
    state.totals.changes.bytes &+= UInt64(truncatingIfNeeded: buffers.staging.changeBytes)
  }
}

/// The part of a shard's replicated state that is kept in memory, as of the last applied command. Components read it, and
/// only `ShardMachine` changes it.
@usableFromInline final class AppliedState {
  let shard: ShardID
  /// Whether this is the shard of a colocation group.
  @usableFromInline let isShared: Bool
  @usableFromInline @exclusivity(unchecked) fileprivate(set) var catalog: Catalog
  @usableFromInline @exclusivity(unchecked) fileprivate(set) var totals: ShardTotals
  @exclusivity(unchecked) fileprivate(set) var span: ShardSpan
  @exclusivity(unchecked) fileprivate(set) var fences = TableFences()
  /// Incremented by every command that changes the tree.
  @exclusivity(unchecked) fileprivate(set) var changes: UInt64 = 0
  /// Non-nil while parts of the tree may be ahead of the commands being applied.
  @exclusivity(unchecked) fileprivate(set) var replay: Replay?
  /// Non-nil from the first tally command of an epoch to the end of that epoch, or from a split that has left several parts. Every
  /// change of a row must then be staged.
  @exclusivity(unchecked) fileprivate(set) var tally: SplitTally?
  /// The last result of `TransactionLookup.mayHaveObstacles`. It is only a cache, and not a part of the replicated state.
  @exclusivity(unchecked) var obstacles: (stateHash: UInt64, mayExist: Bool)?
  /// Nil until a read needs a search. It is only a cache too.
  @exclusivity(unchecked) fileprivate var searches: VersionSearches?

  func versionSearches() -> VersionSearches {
    if let searches { return searches }
    let first = VersionSearches()
    searches = first
    return first
  }

  var isReplaying: Bool { replay != nil }
  @inline(__always) var isTallying: Bool { if case .some = tally { true } else { false } }

  fileprivate init(shard: ShardID, catalog: Catalog, totals: ShardTotals, span: ShardSpan, isShared: Bool) {
    self.shard = shard
    self.catalog = catalog
    self.totals = totals
    self.span = span
    self.isShared = isShared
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
    if !sorted.isEmpty { for changes in sorted { changes.apply(shard, store, &totals) } }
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
    case .replicaRuleChanged(let command): apply(command)
    case .jobTimesSet(let id, let times): directory.set(times, ofJob: id)
    case .jobRemoved(let id): directory.removeJob(id)
    case .firstTableSet(let id, let generation): setFirstTable(id, of: generation)
    case .defined(let table): define(table)
    case .closed(let id): close(id)
    case .subscriptionSet(let subscription): set(subscription)
    case .subscriptionRemoved(let name): removeSubscription(named: name)
    case .backupResultSet(let result): set(result)
    case .laneLeaseSet(let lease): set(lease)
    case .laneLeaseExpired(let id): removeLaneLease(id)
    case .clusterVersionSet(let version): clusterVersion = version
    case .settingChanged(let command): set(command)
    case .changeHorizonSet(let timestamp): changeHorizon = timestamp
    case .linkSet(let record): link = record
    case .spanSet, .fenceSet, .tableTotalsSet, .changeTotalsSet: break
    }
  }
}
