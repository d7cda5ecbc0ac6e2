import FSPrimitives
import FSSchema
import FSStore

// The fast path for the most common command, a single-row put. It skips staging and copies the row from the command
// into its leaf.

extension ShardMachine {
  /// An unretained reference to the table of the last put, whose fence is open. The catalog of that generation keeps the table alive.
  struct CachedTable {
    let generation: UInt64
    let id: TableID
    let schema: UInt32
    let table: Unmanaged<Table>
  }

  /// Applies a single-row put if it is valid, its condition holds, and its leaf and the history's last leaf can be
  /// written in place. Otherwise returns nil and changes nothing.
  func putInPlace(
    _ command: UnsafeRawBufferPointer, _ version: Timestamp, _ store: Store, _ ahead: LeafHint
  ) throws(PrepareFailure) -> CommandResult? {
    guard let view = OperationView(single: command), view.kind == .put, isValid(view),
      state.totals.transactions.participants == 0, !state.totals.changes.isCapturing, !state.isTallying
    else { return nil }
    let place: LeafPosition?
    do throws(PageMissing) { place = try store.fastPathPosition(shard, view.stateKey, ahead: ahead) } catch {
      throw .missing(error)
    }
    guard let place, case let value = place.value, admits(view.condition, value),
      case let old = value.map({ entryHash(key: view.stateKey, value: $0) }),
      let target = store.open(place, view.stateKey, valueCount: StoredValue.headerBytes + view.body.count)
    else { return nil }
    let isRetained = old != nil && state.totals.history.isRetained
    // Opening an existing row has not changed it, so the slow path can still take over.
    if isRetained, !retainInPlace(UnsafeRawBufferPointer(target), hash: old ?? 0, until: version, store) { return nil }
    StoredValue.write(version, previous: isRetained ? 0 : StoredValue.noPrevious, view.body, to: target)
    count(old: old, new: entryHash(key: view.stateKey, value: UnsafeRawBufferPointer(target)))
    changeTimes?.note(view.stateKey, changedAt: version)
    return .row(old == nil ? .created(version) : .replaced(version))
  }

  /// Copies a value into the history, as the only one that the command `version` supersedes. Returns false, and changes
  /// nothing, if the write cuts the row's chain, or unless the history's leaf is dirty and has space. An insertion moves no
  /// record, so `value` stays valid.
  private func retainInPlace(_ value: UnsafeRawBufferPointer, hash: UInt64, until version: Timestamp, _ store: Store)
    -> Bool
  {
    guard
      !state.totals.history.cutsChain(
        after: StoredValue.version(value), previous: StoredValue.previous(value), hash: hash)
    else { return false }
    return withUnsafeTemporaryAllocation(byteCount: 11, alignment: 1) { bytes in
      bytes[0] = HistoryKey.retainedKind
      bytes.storeBytes(of: version.rawValue.bigEndian, toByteOffset: 1, as: UInt64.self)
      bytes.storeBytes(of: 0, toByteOffset: 9, as: UInt16.self)
      let key = UnsafeRawBufferPointer(bytes)
      guard let place = try? store.fastPathPosition(shard, key, ahead: .none), place.value == nil,
        let copy = store.open(place, key, valueCount: value.count)
      else { return false }
      copy.copyMemory(from: value)
      countRetained(entryHash(key: key, value: value), bytes: key.count + value.count)
      return true
    }
  }

  private func isValid(_ view: OperationView) -> Bool {
    guard let cached = cachedTable(view.table), cached.schema == view.schema else { return false }
    return cached.table._withUnsafeGuaranteedRef { $0.isValidKey(view.key) && $0.isValidRow(view.body) }
  }

  private func cachedTable(_ id: TableID) -> CachedTable? {
    if let cached, cached.id == id, cached.generation == state.catalog.generation { return cached }
    guard let table = state.catalog.table(id), !table.id.isSystem, !state.fencesWrites(to: id) else { return nil }
    cached = CachedTable(
      generation: state.catalog.generation, id: id, schema: table.schema, table: Unmanaged.passUnretained(table))
    return cached
  }

  private func admits(_ condition: Condition, _ value: UnsafeRawBufferPointer?) -> Bool {
    switch condition {
    case .none: true
    case .ifMatch(let wanted): value.map { StoredValue.etag($0) == wanted } ?? false
    case .ifNoneMatch: value == nil
    case .ifInline: value.map { !PointerRow.isFormat(ofRow: StoredValue.row($0)) } ?? true
    }
  }
}
