import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Evaluates single-row operations and batches: checks the table, locks and the condition, and stages the new row. The
/// operations of a batch see each other's changes, and a failure discards all of them.
struct RowOperations {
  let area: StagingArea

  private var versions: VersionWriter { VersionWriter(area: area) }
  private var locks: TableLockLookup { TableLockLookup(applied: area.applied) }
  private var changeIndex: ChangeCapture { ChangeCapture(area: area) }
  private var transactions: TransactionLookup { TransactionLookup(applied: area.applied) }

  func operation(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let view = try? OperationView(from: &reader), reader.isAtEnd else { return .malformed }
    return .row(try stage(view, version))
  }

  func batch(_ reader: inout ByteReader, _ version: Timestamp) throws(PrepareFailure) -> CommandResult {
    guard let count = try? reader.read(UInt16.self) else { return .malformed }
    if count >= SortedBatch.operationsMin,
      try SortedBatch(area: area, operations: reader, count: Int(count)).stage(at: version)
    {
      return .batch(Array(repeating: .created(version), count: Int(count)))
    }
    var outcomes: [RowOutcome] = []
    outcomes.reserveCapacity(Int(count))
    area.buffers.staging.isBatch = true
    for index in 0..<Int(count) {
      guard let view = try? OperationView(from: &reader) else { return abandoned(.malformed) }
      let outcome = try stageInBatch(view, version)
      guard outcome.isSuccess else { return abandoned(.batchFailed(operation: index, outcome)) }
      outcomes.append(outcome)
    }
    guard reader.isAtEnd else { return abandoned(.malformed) }
    return .batch(outcomes)
  }

  func stageInBatch(_ view: OperationView, _ version: Timestamp) throws(PrepareFailure) -> RowOutcome {
    area.span.isPristine && !area.state.isShared || area.state.owns(view) ? try stage(view, version) : .otherShard
  }

  private func abandoned(_ reply: CommandResult) -> CommandResult {
    area.abandon()
    return reply
  }

  // MARK: One operation

  /// Evaluates one operation and stages its changes.
  private func stage(_ view: OperationView, _ version: Timestamp) throws(PrepareFailure) -> RowOutcome {
    guard let table = area.catalog.table(view.table), !area.state.fencesWrites(to: view.table) else {
      return .tableNotFound
    }
    guard !table.id.isSystem else { return .reserved }
    guard table.schema == view.schema else { return .schemaChanged }
    guard table.isValidKey(view.key) else { return .malformed }
    if area.state.isReplaying, let outcome = try outcomeIfAhead(view, version) { return outcome }
    if area.totals.transactions.participants > 0, let outcome = try outcomeIfLocked(view) { return outcome }
    if area.buffers.staging.isBatch, try !isWithinBatch(view) { return .batchTooLarge }
    let found = try area.find(view.stateKey)
    switch view.condition {
    case .none: break
    case .ifMatch(let wanted): if found?.etag != wanted { return .conditionFailed(current: found?.etag) }
    case .ifNoneMatch: if let found { return .conditionFailed(current: found.etag) }
    case .ifInline: if let found, hasPointers(found) { return .conditionFailed(current: found.etag) }
    }
    switch view.kind {
    case .put: return try put(view, table, found, version)
    case .patch: return try patch(view, table, found, version)
    case .delete:
      guard let found else { return .rowNotFound }
      try versions.delete(view.stateKey, found, version)
      return .deleted(version)
    case .check:
      if found == nil, view.condition == .none { return .rowNotFound }
      return .checked(found?.etag)
    }
  }

  private func hasPointers(_ found: FoundRow) -> Bool {
    switch found.stored {
    case .tree(let stored): PointerRow.isFormat(ofRow: StoredValue.row(stored))
    case .staged(let range):
      area.buffers.staging.bytes[range].withUnsafeBytes { PointerRow.isFormat(ofRow: StoredValue.row($0)) }
    }
  }

  @inline(never)
  func outcomeIfLocked(_ view: OperationView) throws(PrepareFailure) -> RowOutcome? {
    try staging { () throws(PageMissing) -> RowOutcome? in
      #if PLANTED_BUGS
        if PlantedBug.tableLockIgnored.isPlanted, try locks.lockHolder(of: view.table) != nil { return nil }
      #endif
      if try locks.isSealed(view.table) { return .tableNotFound }
      if let writer = try transactions.writer(of: view.stateKey) { return .locked(by: writer.id.begin) }
      let holder = try StoredLockLookup(area.applied)?.holder(of: view.stateKey, conflictingWith: .update)
      return holder.map { .locked(by: $0.begin) }
    }
  }

  /// Checks the batch's size limit before the old row is loaded, using the length stored in the leaf.
  private func isWithinBatch(_ view: OperationView) throws(PrepareFailure) -> Bool {
    if area.buffers.staging.step(view.stateKey) == nil {
      do throws(PageMissing) {
        area.buffers.staging.rowBytes += try area.store.valueCountToWrite(area.shard, view.stateKey)
      } catch {
        throw .missing(error)
      }
    }
    return area.buffers.staging.rowBytes <= TableLimits.partRowBytesMax
  }

  private func put(
    _ view: OperationView, _ table: Table, _ found: FoundRow?, _ version: Timestamp
  ) throws(PrepareFailure) -> RowOutcome {
    guard RowView(view.body, table).isValid() else { return .malformed }
    let new = versions.beginPut(replacing: found, version)
    area.buffers.staging.appendValue(view.body)
    area.buffers.staging.rowBytes += view.body.count
    try versions.finishPut(new, at: view.stateKey, version)
    try changeIndex.capture(view.stateKey, at: version)
    return found == nil ? .created(version) : .replaced(version)
  }

  private func patch(
    _ view: OperationView, _ table: Table, _ found: FoundRow?, _ version: Timestamp
  ) throws(PrepareFailure) -> RowOutcome {
    guard let found else { return .rowNotFound }
    let new = versions.beginPut(replacing: found, version)
    let count: Int?
    switch found.stored {
    case .tree(let stored): count = appendPatched(view.body, table, StoredValue.row(stored))
    case .staged(let range):
      let copy = Array(area.buffers.staging.bytes[range])
      count = copy.withBytes { appendPatched(view.body, table, StoredValue.row($0)) }
    }
    guard let count else { return .malformed }
    guard count <= TableLimits.rowBytesMax else { return .rowTooLarge(UInt64(count)) }
    area.buffers.staging.rowBytes += count
    try versions.finishPut(new, at: view.stateKey, version)
    try changeIndex.capture(view.stateKey, at: version)
    return .patched(version)
  }

  /// Appends `row` with `patch` applied. Returns the new length, or nil if the patch is malformed.
  private func appendPatched(_ patch: UnsafeRawBufferPointer, _ table: Table, _ row: UnsafeRawBufferPointer) -> Int? {
    area.buffers.staging.builder.begin(RowView(row, table))
    let isPatch = area.buffers.staging.builder.apply(patch: patch, table)
    return isPatch ? area.buffers.staging.appendBuiltRow(input: patch, base: row) : nil
  }

  // MARK: Replay

  /// Infers the outcome for a row that is ahead, without changing the row. The operation counts as successful unless
  /// the row's last write is older than the operation.
  @inline(never) private func outcomeIfAhead(
    _ view: OperationView, _ version: Timestamp
  ) throws(PrepareFailure) -> RowOutcome? {
    guard let replay = area.state.replay, replay.isAhead(view.stateKey) else { return nil }
    guard !replay.isAheadWithinEntry, let found = try area.find(view.stateKey), found.version < version else {
      return .checked(nil)
    }
    return view.kind == .check ? nil : .conditionFailed(current: found.version)
  }
}
