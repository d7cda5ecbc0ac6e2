import FSPrimitives
import FSSchema
import FSStore

// Single-row operations and batches.

extension ShardMachine {
  func operation(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> CommandResult {
    guard let view = operationView(&reader), reader.isAtEnd else { return .malformed }
    return .row(try stage(view, version, store))
  }

  func batch(
    _ reader: inout ByteReader, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> CommandResult {
    guard let count = number(&reader, as: UInt16.self) else { return .malformed }
    var outcomes: [RowOutcome] = []
    outcomes.reserveCapacity(Int(count))
    buffers.staging.isBatch = true
    for index in 0..<Int(count) {
      guard let view = operationView(&reader) else { return abandoned(.malformed) }
      let outcome = try stageInBatch(view, version, store)
      guard outcome.isSuccess else { return abandoned(.batchFailed(operation: index, outcome)) }
      outcomes.append(outcome)
    }
    guard reader.isAtEnd else { return abandoned(.malformed) }
    return .batch(outcomes)
  }

  func stageInBatch(_ view: OperationView, _ version: Timestamp, _ store: Store) throws(PrepareFailure) -> RowOutcome {
    span.isPristine && !isShared || owns(view) ? try stage(view, version, store) : .otherShard
  }

  private func abandoned(_ reply: CommandResult) -> CommandResult {
    buffers.staging.abandon(totals.history)
    return reply
  }

  func operationView(_ reader: inout ByteReader) -> OperationView? {
    do throws(DecodeError) { return try OperationView(from: &reader) } catch { return nil }
  }

  func number<T: FixedWidthInteger>(_ reader: inout ByteReader, as: T.Type) -> T? {
    do throws(DecodeError) { return try reader.read() } catch { return nil }
  }

  // MARK: One operation

  /// Evaluates one operation and stages its changes.
  private func stage(
    _ view: OperationView, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> RowOutcome {
    guard let table = catalog.table(view.table) else { return .tableNotFound }
    guard !table.id.isSystem else { return .reserved }
    guard table.schema == view.schema else { return .schemaChanged }
    guard table.isValidKey(view.key) else { return .malformed }
    if isReplaying, let outcome = try outcomeIfAhead(view, version, store) { return outcome }
    if totals.transactions.participants > 0, let outcome = try outcomeIfLocked(view, store) { return outcome }
    if buffers.staging.isBatch, try !isWithinBatch(view, store) { return .batchTooLarge }
    let found = try find(view.stateKey, store)
    switch view.condition {
    case .none: break
    case .ifMatch(let wanted): if found?.etag != wanted { return .conditionFailed(current: found?.etag) }
    case .ifNoneMatch: if let found { return .conditionFailed(current: found.etag) }
    }
    switch view.kind {
    case .put: return try put(view, table, found, version, store)
    case .patch: return try patch(view, table, found, version, store)
    case .delete:
      guard let found else { return .rowNotFound }
      try delete(view.stateKey, found, version, store)
      return .deleted(version)
    case .check:
      if found == nil, view.condition == .none { return .rowNotFound }
      return .checked(found?.etag)
    }
  }

  @inline(never)
  private func outcomeIfLocked(_ view: OperationView, _ store: Store) throws(PrepareFailure) -> RowOutcome? {
    try staging { () throws(PageMissing) -> RowOutcome? in
      #if PLANTED_BUGS
        if PlantedBug.tableLockIgnored.isPlanted, try lockHolder(of: view.table, store) != nil { return nil }
      #endif
      if try isSealed(view.table, store) { return .tableNotFound }
      return try writer(of: view.stateKey, store).map { .locked(by: $0.id.begin) }
    }
  }

  /// Checks the batch's size limit before the old row is loaded, using the length stored in the leaf.
  private func isWithinBatch(_ view: OperationView, _ store: Store) throws(PrepareFailure) -> Bool {
    if buffers.staging.step(view.stateKey) == nil {
      do throws(PageMissing) { buffers.staging.rowBytes += try store.valueCountToWrite(shard, view.stateKey) } catch {
        throw .missing(error)
      }
    }
    return buffers.staging.rowBytes <= TableLimits.partRowBytesMax
  }

  private func put(
    _ view: OperationView, _ table: Table, _ found: Found?, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> RowOutcome {
    guard RowView(view.body, table).isValid() else { return .malformed }
    let (previous, retained) = displace(found, version)
    let start = buffers.staging.beginValue(version, previous: previous)
    buffers.staging.appendValue(view.body)
    buffers.staging.rowBytes += view.body.count
    try buffers.staging.put(
      view.stateKey, valueStart: start, old: found?.hash, retaining: retained, shard: shard, store: store)
    try capture(view.stateKey, at: version, store)
    return found == nil ? .created(version) : .replaced(version)
  }

  private func patch(
    _ view: OperationView, _ table: Table, _ found: Found?, _ version: Timestamp, _ store: Store
  ) throws(PrepareFailure) -> RowOutcome {
    guard let found else { return .rowNotFound }
    let (previous, retained) = displace(found, version)
    let start = buffers.staging.beginValue(version, previous: previous)
    let count: Int?
    switch found.stored {
    case .tree(let stored): count = appendPatched(view.body, table, StoredValue.row(stored))
    case .staged(let range):
      let copy = Array(buffers.staging.bytes[range])
      count = copy.withBytes { appendPatched(view.body, table, StoredValue.row($0)) }
    }
    guard let count else { return .malformed }
    guard count <= TableLimits.rowBytesMax else { return .rowTooLarge(UInt64(count)) }
    buffers.staging.rowBytes += count
    try buffers.staging.put(
      view.stateKey, valueStart: start, old: found.hash, retaining: retained, shard: shard, store: store)
    try capture(view.stateKey, at: version, store)
    return .patched(version)
  }

  /// Appends `row` with `patch` applied. Returns the new length, or nil if the patch is malformed.
  private func appendPatched(
    _ patch: UnsafeRawBufferPointer, _ table: Table, _ row: UnsafeRawBufferPointer
  ) -> Int? {
    buffers.staging.builder.begin(RowView(row, table))
    let isPatch = buffers.staging.builder.apply(patch: patch, table)
    return isPatch ? buffers.staging.appendBuiltRow(input: patch, base: row) : nil
  }

  // MARK: Row lookup

  /// A row as the current command sees it.
  struct Found {
    enum Place {
      /// Valid until the next call to the store.
      case tree(UnsafeRawBufferPointer)
      /// A range of `staging.bytes`, written earlier by the same command.
      case staged(Range<Int>)
    }

    var version: Timestamp
    var etag: Timestamp
    /// The link to the previous version.
    var previous: UInt16
    /// The entry's contribution to the state hash.
    var hash: UInt64
    var stored: Place
  }

  func find(_ stateKey: UnsafeRawBufferPointer, _ store: Store) throws(PrepareFailure) -> Found? {
    if let step = buffers.staging.step(stateKey) { return staged(step) }
    let value: UnsafeRawBufferPointer?
    do throws(PageMissing) { value = try store.getToWrite(shard, stateKey) } catch { throw .missing(error) }
    guard let value else { return nil }
    return Found(
      version: StoredValue.version(value), etag: StoredValue.etag(value), previous: StoredValue.previous(value),
      hash: entryHash(key: stateKey, value: value), stored: .tree(value))
  }

  private func staged(_ step: Staging.Step) -> Found? {
    guard let range = step.value, let hash = step.newHash else { return nil }
    return buffers.staging.bytes.withBytes {
      let value = $0.part(range.lowerBound, range.count)
      return Found(
        version: StoredValue.version(value), etag: StoredValue.etag(value), previous: StoredValue.previous(value),
        hash: hash, stored: .staged(range))
    }
  }
}
