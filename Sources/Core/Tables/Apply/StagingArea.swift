import FSPrimitives
import FSSchema
import FSStore

/// What a component works with during the staging pass of one command: the applied state, which it can only read, and the
/// list of changes that `ShardMachine` commits afterwards.
///
/// A method that throws has changed neither the tree nor the applied state. The area and the components that hold it are
/// values that live for one command, and creating them allocates nothing.
struct StagingArea {
  let state: AppliedState
  let store: Store
  let buffers: StagingBuffers

  /// The shard before this command.
  @inline(__always) var applied: ShardView { ShardView(state: state, store: store) }
  @inline(__always) var shard: ShardID { state.shard }
  @inline(__always) var catalog: Catalog { state.catalog }
  @inline(__always) var totals: ShardTotals { state.totals }
  @inline(__always) var span: ShardSpan { state.span }

  /// The MVCC history totals after this command.
  @inline(__always) var history: HistoryTotals {
    get { buffers.staging.history }
    nonmutating set { buffers.staging.history = newValue }
  }

  // MARK: Lookups

  /// Returns a row as the current command sees it, including staged changes.
  func find(_ stateKey: UnsafeRawBufferPointer) throws(PrepareFailure) -> FoundRow? {
    if let step = buffers.staging.step(stateKey) { return staged(step) }
    return try findApplied(stateKey)
  }

  /// Like `find`, for a row that the command has not changed.
  @inline(__always) func findApplied(_ stateKey: UnsafeRawBufferPointer) throws(PrepareFailure) -> FoundRow? {
    guard let value = try appliedValue(stateKey) else { return nil }
    return FoundRow(
      version: StoredValue.version(value), etag: StoredValue.etag(value), previous: StoredValue.previous(value),
      hash: entryHash(key: stateKey, value: value), stored: .tree(value))
  }

  /// Returns the value of an entry that the command has not changed. It is valid until the next call to the store.
  @inline(__always) func appliedValue(_ key: UnsafeRawBufferPointer) throws(PrepareFailure) -> UnsafeRawBufferPointer? {
    do throws(PageMissing) { return try store.getToWrite(shard, key) } catch { throw .missing(error) }
  }

  private func staged(_ step: Staging.Step) -> FoundRow? {
    guard let range = step.value, let hash = step.newHash else { return nil }
    return buffers.staging.bytes.withBytes {
      let value = $0.part(range.lowerBound, range.count)
      return FoundRow(
        version: StoredValue.version(value), etag: StoredValue.etag(value), previous: StoredValue.previous(value),
        hash: hash, stored: .staged(range))
    }
  }

  /// Returns an entry as the current command sees it, including staged changes.
  func entry(_ key: [UInt8]) throws(PrepareFailure) -> TreeEntry? {
    let value = try key.withBytes { (key) throws(PrepareFailure) -> [UInt8]? in
      if let step = buffers.staging.step(key) { return step.value.map { Array(buffers.staging.bytes[$0]) } }
      do throws(PageMissing) { return try store.getToWrite(shard, key).map { Array($0) } } catch {
        throw .missing(error)
      }
    }
    return value.map { TreeEntry(key: key, value: $0) }
  }

  /// Returns the oldest entries, through `end`, of a kind whose keys begin with a version. Their total size is limited
  /// to about one maximum-size row.
  func entries(
    _ kind: UInt8, through end: Timestamp, max count: Int
  ) throws(PrepareFailure) -> (entries: EntryCopies, isAll: Bool) {
    var result = EntryCopies()
    do throws(PageMissing) {
      let cursor = try applied.cursor()
      var isOn = try [kind].withBytes { (key) throws(PageMissing) in try cursor.seek(atOrAfter: key) }
      while isOn {
        let key = try cursor.key()
        guard let version = HistoryKey.version(key, of: kind), version <= end else { break }
        guard result.count < count, result.byteCount <= TableLimits.rowBytesMax else { return (result, false) }
        try result.append(at: cursor)
        isOn = try cursor.next()
      }
    } catch { throw .missing(error) }
    return (result, true)
  }

  /// Returns at most `count` entries with a prefix, from `start` on. It does not see staged changes.
  func firstEntries(from start: [UInt8], withPrefix prefix: [UInt8], max count: Int)
    throws(PrepareFailure) -> EntryCopies
  {
    try staging { () throws(PageMissing) in
      var found = EntryCopies()
      let cursor = try applied.cursor()
      var isOn = try cursor.seek(atOrAfter: start)
      while isOn, found.count < count, case let key = try cursor.key(), key.count >= prefix.count,
        prefix.withBytes({ key.part(0, $0.count).equals($0) })
      {
        try found.append(at: cursor)
        isOn = try cursor.next()
      }
      return found
    }
  }

  // MARK: Changes

  /// Stages a put of an entry that is not a row. `old` is the hash of the entry that it replaces.
  func stageMetadata(_ key: [UInt8], old: UInt64? = nil, _ append: (inout [UInt8]) -> Void) throws(PrepareFailure) {
    try key.withBytes { (key) throws(PrepareFailure) in try stageMetadata(key, old: old, append) }
  }

  func stageMetadata(_ key: UnsafeRawBufferPointer, old: UInt64? = nil, _ append: (inout [UInt8]) -> Void)
    throws(PrepareFailure)
  {
    let start = buffers.staging.appendRawValue(append)
    try put(key, valueStart: start, old: old, isRow: false)
  }

  /// Stages the deletion of an entry that is not a row.
  func remove(_ entry: TreeEntry) throws(PrepareFailure) {
    try entry.key.withBytes { (key) throws(PrepareFailure) in
      try delete(key, old: entry.hash, isRow: false)
    }
  }

  /// Stages a put of the bytes appended to the buffers since `valueStart`. See `Staging.put`.
  @inline(__always) func put(
    _ key: UnsafeRawBufferPointer, valueStart: Int, old: UInt64?, retaining retained: RetainedVersion? = nil,
    isRow: Bool = true, mayUseReserve: Bool = false
  ) throws(PrepareFailure) {
    try buffers.staging.put(
      key, valueStart: valueStart, old: old, retaining: retained, isRow: isRow, mayUseReserve: mayUseReserve,
      shard: shard, store: store)
  }

  /// Stages the deletion of an entry whose hash is `old`.
  @inline(__always) func delete(
    _ key: UnsafeRawBufferPointer, old: UInt64, retaining retained: RetainedVersion? = nil, isRow: Bool = true
  ) throws(PrepareFailure) {
    try buffers.staging.delete(key, old: old, retaining: retained, isRow: isRow, shard: shard, store: store)
  }

  /// Stages a row exactly as another shard or replica stores it, without history or change capture.
  func setRow(_ row: TreeEntry) throws(PrepareFailure) {
    try row.key.withBytes { (key) throws(PrepareFailure) in
      let old = try find(key)?.hash
      let start = buffers.staging.appendRawValue { $0.append(contentsOf: row.value) }
      try put(key, valueStart: start, old: old)
    }
  }

  /// Stages the deletion of all entries in `from..<to`, which have one kind. The caller gives their totals.
  func dropRange(from: [UInt8], to: [UInt8], _ sums: (count: UInt64, bytes: UInt64, hash: UInt64))
    throws(PrepareFailure)
  {
    try buffers.staging.dropRange(from: from, to: to, sums, shard: shard, store: store)
  }

  /// Stages sorted changes. The caller updates the totals of their kind.
  func stage(_ changes: SortedChanges, mayUseReserve: Bool) throws(PrepareFailure) {
    try buffers.staging.add(changes, mayUseReserve: mayUseReserve, shard: shard, store: store)
  }

  /// Stages a change to the applied state.
  func stage(_ change: Staging.CatalogChange) { buffers.staging.catalogChanges.append(change) }

  func stage(contentsOf changes: [Staging.CatalogChange]) { buffers.staging.catalogChanges += changes }

  /// Discards the staged steps after a batch has failed.
  func abandon() { buffers.staging.abandon(totals.history) }
}

/// A row as the current command sees it.
struct FoundRow {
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

/// A copy of a key and its value in the tree.
struct TreeEntry {
  var key: [UInt8]
  var value: [UInt8]

  var byteCount: Int { key.count + value.count }
  var hash: UInt64 { key.withBytes { key in value.withBytes { entryHash(key: key, value: $0) } } }
}

/// Runs a read as part of a command's staging pass.
func staging<T>(_ read: () throws(PageMissing) -> T) throws(PrepareFailure) -> T {
  do throws(PageMissing) { return try read() } catch { throw .missing(error) }
}
