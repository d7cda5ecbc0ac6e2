import FSPrimitives
import FSSchema
import FSStore

// The entry points of reads. Each one passes a view of the shard to the component that executes it. Those that take a
// store throw if a page has to be loaded first.

extension ShardMachine {
  @inline(__always) private func view(_ store: Store) -> ShardView { ShardView(state: state, store: store) }

  /// Executes a get, a lookup or a scan, and appends its rows to `out`. See `RowReader.read`.
  package func read(
    _ request: UnsafeRawBufferPointer, latestVersion: Timestamp, store: Store, progress: inout ReadProgress,
    bytesMax: Int = TableLimits.pageBytesMax, rowBytesMax: Int = .max, stepBytes: Int = .max, into out: inout [UInt8]
  ) throws(PageMissing) -> ReadOutcome {
    try RowReader(applied: view(store)).read(
      request, latestVersion: latestVersion, progress: &progress, bytesMax: bytesMax, rowBytesMax: rowBytesMax,
      stepBytes: stepBytes, into: &out)
  }

  /// Executes a transaction's request that is not a write. See `TransactionReader.read`.
  package func read(_ request: ShardRequest, store: Store) throws(PageMissing) -> ShardResponse {
    try TransactionReader(applied: view(store), changeTimes: changeTimes).read(request)
  }

  /// Returns the reader for direct calls. `latestVersion` is the timestamp of the last applied command.
  package func directReader(store: Store, latestVersion: Timestamp) -> DirectReader {
    DirectReader(applied: view(store), changeTimes: changeTimes, latestVersion: latestVersion)
  }

  /// Takes a local snapshot at `latest`, the newest timestamp at which the state is complete. See `SnapshotReader.read`.
  package func read(
    _ read: SnapshotRead, for id: TransactionID, at latest: Timestamp, latestVersion: Timestamp, store: Store
  ) throws(PageMissing) -> ShardResponse {
    try SnapshotReader(direct: directReader(store: store, latestVersion: latestVersion), latest: latest, id: id).read(
      read)
  }

  /// Executes a change feed's request that is not a write. See `ChangeIndexReader.read`.
  package func read(_ request: ChangeRequest, store: Store) throws(PageMissing) -> ChangeOutcome {
    try ChangeIndexReader(applied: view(store)).read(request)
  }

  /// Reads the next entries of a frozen shard. See `MergeChunkReader.mergeChunk`.
  package func mergeChunk(from start: [UInt8], count: Int, latestVersion: Timestamp, store: Store) throws(PageMissing)
    -> (bytes: [UInt8], next: [UInt8]?)
  {
    try MergeChunkReader(applied: view(store)).mergeChunk(from: start, count: count, latestVersion: latestVersion)
  }

  /// Returns the latest version of a row. Returns nil if this shard has no such row, or if a transaction has an intent on it.
  package func settledVersion(of key: [UInt8], store: Store) throws(PageMissing) -> Timestamp? {
    let applied = view(store)
    guard state.owns(key), try TransactionLookup(applied: applied).writer(of: key) == nil else { return nil }
    return try applied.get(key).map(StoredValue.version)
  }

  /// Returns this shard's part in a transaction, or nil if it has none.
  package func participant(_ id: TransactionID, _ store: Store) throws(PageMissing) -> Participant? {
    try TransactionLookup(applied: view(store)).participant(id)
  }

  /// Whether a transaction has an intent on the row, or the lock on its table.
  package func hasIntent(on key: [UInt8], _ store: Store) throws(PageMissing) -> Bool {
    try TransactionLookup(applied: view(store)).writer(of: key) != nil
  }

  /// Returns all participants, oldest first.
  package func participants(_ store: Store) throws(PageMissing) -> [Participant] {
    try TransactionLookup(applied: view(store)).participants()
  }

  /// Returns the locks of the tables that are not closed.
  package func tableLocks(_ store: Store) throws(PageMissing) -> [TableLock] {
    try TableLockLookup(applied: view(store)).tableLocks()
  }

  /// Starts to keep `changeTimes`, unless it already does. No row may be newer than `timestamp`.
  package func trackChanges(after timestamp: Timestamp) {
    if changeTimes?.isOverfull ?? true { changeTimes = ChangeTimes(since: timestamp, log: changedKeyLog) }
  }

  // MARK: Routing

  /// Whether the row with this state key belongs to this shard.
  package func owns(_ key: [UInt8]) -> Bool { state.owns(key) }
  package func owns(_ key: UnsafeRawBufferPointer) -> Bool { state.owns(key) }

  /// Whether all rows of the table belong to this shard.
  package func ownsWhole(_ table: TableID) -> Bool { state.ownsWhole(table) }

  /// Returns the response to a request that this shard cannot serve, or nil if it can.
  package func misrouting(of request: ShardRequest) -> ShardResponse? { state.misrouting(of: request) }

  /// Whether this shared shard has or once had the table.
  package func hasDefined(_ table: TableID) -> Bool { state.hasDefined(table) }

  /// Returns the first part of `wanted` if its changes are in this shard. See `AppliedState.covering`.
  package func covering(_ wanted: ChangeSpan, isClosedHere: (TableID) -> Bool) -> ChangeSpan? {
    state.covering(wanted, isClosedHere: isClosedHere)
  }

  /// A cheap test of whether `fence(of:)` is other than `open` for any table.
  package var hasRaisedFences: Bool { state.hasRaisedFences }

  package func fence(of table: TableID) -> FenceLevel { state.fences[table].level }

  /// A cheap test of whether `cachedAt(of:)` is set for any table.
  package var hasCachedTables: Bool { state.fences.cachedCount > 0 }

  /// See `TableFence.cachedAt`.
  package func cachedAt(of table: TableID) -> Timestamp? { state.fences[table].cachedAt }

  /// Whether a fence covers a read or a lock that the node makes for a call of the row API.
  @inline(never) package func fenceCovers(_ action: ShardRequest.Action) -> Bool {
    switch action {
    case .get(let keys, _): keys.contains { fence(of: StateKey.table(of: $0)) == .all }
    case .scan(let range, _, _): fence(of: StateKey.table(of: range.lower)) == .all
    case .scanRanges(let ranges, _, _): fence(of: StateKey.table(of: ranges[0].lower)) == .all
    case .lock(let lock): lock.rows.contains { fence(of: StateKey.table(of: $0.key)) != .open }
    default: false
    }
  }
}
