import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// The result of the staging pass: the tree changes in order, their keys and values, and the catalog changes. One
/// instance is reused for every command, so that its arrays keep their capacity.
struct Staging {
  /// One change to the tree. The ranges index into `bytes`.
  struct Step {
    var key: Range<Int>
    /// The value to put; nil to delete.
    var value: Range<Int>?
    /// The history key under which the old value is retained.
    var retained: Range<Int>?
    /// Whether the entry is a row, as opposed to history or other metadata.
    var isRow: Bool
    /// The entry's contribution to the state hash before and after the step; nil if the entry does not exist.
    var oldHash: UInt64?
    var newHash: UInt64?
    /// The index of the previous step in the same bucket, or -1. It is set when the step is indexed.
    var previous: Int
  }

  /// A key range that is deleted as a whole, after all steps.
  struct DroppedRange {
    var from: Range<Int>
    var to: Range<Int>
    var rows: UInt64
    var bytes: UInt64
    /// The range's contribution to the state hash.
    var hash: UInt64
    /// Whether the entries are rows, as opposed to history.
    var isRows: Bool
  }

  enum CatalogChange {
    case added(Table, InitialPlacement)
    indirect case stateSet(InitialPlacement)
    case removed(TableID)
    case revoked(Revocation)
    case nodeSet(NodeRecord)
    indirect case joined(JoinRecord)
    case pinned(SnapshotPin)
    case released(Timestamp)
    indirect case shardSet(ShardRecord)
    case shardRemoved(ShardID)
    indirect case jobSet(Job)
    indirect case jobTimesSet(UInt64, JobTimes)
    case jobRemoved(UInt64)
    indirect case replicaRuleChanged(ReplicaRuleCommand)
    case firstTableSet(TableID, Generation)
    indirect case subscriptionSet(Subscription)
    case subscriptionRemoved(String)
    indirect case backupResultSet(BackupResult)
    case changeHorizonSet(Timestamp)
    case laneLeaseSet(LaneLease)
    case laneLeaseExpired(Timestamp)
    case clusterVersionSet(ClusterVersion)
    case settingChanged(SettingCommand)
    indirect case linkSet(LinkRecord)
    case changeTotalsSet(ChangeTotals)
    // These occur only in user shards.
    case spanSet(ShardSpan)
    case defined(Table)
    case fenceSet(TableID, TableFence)
    case closed(TableID)
    case tableTotalsSet(TableTotals)
  }

  private(set) var steps: [Step] = []
  private(set) var ranges: [DroppedRange] = []
  /// They are applied after the steps, and share no key with them.
  private(set) var sorted: [SortedChanges] = []
  private(set) var bytes: [UInt8] = []
  var catalogChanges: [CatalogChange] = []
  /// The MVCC history totals after the command.
  var history = HistoryTotals()
  var idempotency = IdempotencyTotals()
  var transactions = TransactionTotals()
  /// The growth of the change index, in bytes.
  var changeBytes = 0
  /// Whether more history is due for garbage collection.
  var isHistoryUnfinished = false
  /// The ordinal of the next version that this command retains, and the state hash contribution of the earlier ones.
  var retainedCount: UInt16 = 0
  private(set) var retainedHash: UInt64 = 0
  /// Whether the store has prepared anything, even if the step was abandoned later.
  private(set) var isStoreTouched = false
  /// Whether to expect many steps that look each other up. If true, repeated lookups use `latest`.
  var isBatch = false
  /// The total size of the rows that a batch has read and written.
  var rowBytes = 0
  /// A chained hash table of the first `indexedCount` steps. Each bucket has the index of its last step, or -1. Their number is zero
  /// or a power of two.
  private var latest: [Int] = []
  private var indexedCount = 0
  private var lookupCount = 0
  var builder = RowBuilder()

  /// This many lookups go through all steps, which is cheaper than indexing them.
  private static let unindexedLookupsMax = 8

  /// Whether the arrays have allocated no memory.
  var isNew: Bool { steps.capacity + bytes.capacity + catalogChanges.capacity == 0 }

  mutating func begin(_ totals: ShardTotals) {
    (history, idempotency, transactions) = (totals.history, totals.idempotency, totals.transactions)
    isHistoryUnfinished = false
    retainedCount = 0
    (retainedHash, changeBytes) = (0, 0)
    steps.removeAll(keepingCapacity: true)
    if !ranges.isEmpty { ranges.removeAll(keepingCapacity: true) }
    if !sorted.isEmpty { sorted.removeAll() }
    bytes.removeAll(keepingCapacity: true)
    clearIndex()
    if !catalogChanges.isEmpty { catalogChanges.removeAll(keepingCapacity: true) }
    isStoreTouched = false
    isBatch = false
    rowBytes = 0
  }

  /// Discards all steps after a batch has failed.
  mutating func abandon(_ history: HistoryTotals) {
    self.history = history
    (retainedHash, changeBytes) = (0, 0)
    steps.removeAll(keepingCapacity: true)
    clearIndex()
    ranges.removeAll(keepingCapacity: true)
    sorted.removeAll()
    catalogChanges.removeAll(keepingCapacity: true)
  }

  @inline(__always) private mutating func clearIndex() {
    if indexedCount > 0 { latest.removeAll(keepingCapacity: true) }
    indexedCount = 0
    lookupCount = 0
  }

  private func bucket(of hash: UInt64) -> Int { Int(hash & UInt64(latest.count - 1)) }

  private mutating func indexNewSteps() {
    if steps.count > latest.count {
      var count = 64
      while count < 4 * steps.count { count *= 2 }
      latest.removeAll(keepingCapacity: true)
      latest.append(contentsOf: repeatElement(-1, count: count))
      indexedCount = 0
    }
    while indexedCount < steps.count {
      let key = steps[indexedCount].key
      let position = bucket(of: bytes.withBytes { stableHash($0.part(key.lowerBound, key.count)) })
      steps[indexedCount].previous = latest[position]
      latest[position] = indexedCount
      indexedCount += 1
    }
  }

  /// Returns the latest step for a key. It is `mutating` for the same reason as `applyChanges`.
  mutating func step(_ key: UnsafeRawBufferPointer) -> Step? {
    guard !steps.isEmpty else { return nil }
    lookupCount += 1
    let usesIndex = isBatch && lookupCount > Self.unindexedLookupsMax
    if usesIndex { indexNewSteps() }
    var index = usesIndex ? latest[bucket(of: stableHash(key))] : steps.count - 1
    while index >= 0 {
      let range = steps[index].key
      if range.count == key.count, bytes.withBytes({ $0.part(range.lowerBound, range.count).equals(key) }) {
        return steps[index]
      }
      index = usesIndex ? steps[index].previous : index - 1
    }
    return nil
  }

  /// Appends the header of a stored value and returns its offset.
  mutating func beginValue(_ version: Timestamp, previous: UInt16) -> Int {
    let start = bytes.count
    bytes.appendFields(bytesMax: StoredValue.headerBytes) { fields in
      fields.write(version.rawValue)
      fields.write(previous)
    }
    return start
  }

  /// Appends a value without adding a header and returns its offset.
  mutating func appendRawValue(_ append: (inout [UInt8]) -> Void) -> Int {
    let start = bytes.count
    append(&bytes)
    return start
  }

  mutating func appendValue(_ part: UnsafeRawBufferPointer) { bytes.appendBytes(part) }

  /// Appends the row in `builder` and returns its length.
  mutating func appendBuiltRow(input: UnsafeRawBufferPointer, base: UnsafeRawBufferPointer) -> Int {
    builder.append(input: input, scratch: UnsafeRawBufferPointer(start: nil, count: 0), base: base, to: &bytes)
  }

  /// Prepares and stages a put of the bytes appended since `valueStart`. A non-row entry may be part of a deletion, so
  /// it can use the space reserved for deletions. So can a row with `mayUseReserve`.
  mutating func put(
    _ key: UnsafeRawBufferPointer, valueStart: Int, old: UInt64?, retaining retained: RetainedVersion? = nil,
    isRow: Bool = true, mayUseReserve: Bool = false, shard: ShardID, store: Store
  ) throws(PrepareFailure) {
    let value = valueStart..<bytes.count
    isStoreTouched = true
    try store.prepareWrite(shard, key, valueCount: value.count, forDelete: !isRow || mayUseReserve)
    let retainedKey = try prepare(retained, forDelete: mayUseReserve, shard, store)
    let hash = bytes.withBytes { entryHash(key: key, value: $0.part(value.lowerBound, value.count)) }
    add(
      key,
      Step(key: 0..<0, value: value, retained: retainedKey, isRow: isRow, oldHash: old, newHash: hash, previous: -1))
  }

  mutating func delete(
    _ key: UnsafeRawBufferPointer, old: UInt64, retaining retained: RetainedVersion? = nil, isRow: Bool = true,
    shard: ShardID,
    store: Store
  ) throws(PrepareFailure) {
    isStoreTouched = true
    try store.prepareDelete(shard, key)
    let retainedKey = try prepare(retained, forDelete: true, shard, store)
    add(
      key, Step(key: 0..<0, value: nil, retained: retainedKey, isRow: isRow, oldHash: old, newHash: nil, previous: -1))
  }

  /// Stages the deletion of all entries in `from..<to`, which have one kind. The caller gives their totals.
  mutating func dropRange(
    from: [UInt8], to: [UInt8], _ sums: (count: UInt64, bytes: UInt64, hash: UInt64), shard: ShardID, store: Store
  ) throws(PrepareFailure) {
    isStoreTouched = true
    try from.withBytes { (from) throws(PrepareFailure) in
      try to.withBytes { (to) throws(PrepareFailure) in try store.prepareDeleteRange(shard, from: from, to: to) }
    }
    let start = bytes.count
    bytes.append(contentsOf: from + to)
    let middle = start + from.count
    ranges.append(
      DroppedRange(
        from: start..<middle, to: middle..<bytes.count, rows: sums.count, bytes: sums.bytes, hash: sums.hash,
        isRows: from[0] == StateKey.rowKind))
  }

  /// Prepares and stages sorted changes. See `put` for `mayUseReserve`.
  mutating func add(_ changes: SortedChanges, mayUseReserve: Bool, shard: ShardID, store: Store) throws(PrepareFailure)
  {
    guard !changes.isEmpty else { return }
    isStoreTouched = true
    try changes.prepare(shard, store, mayUseReserve: mayUseReserve)
    sorted.append(changes)
  }

  private mutating func add(_ key: UnsafeRawBufferPointer, _ new: Step) {
    var step = new
    let start = bytes.count
    bytes.appendBytes(key)
    step.key = start..<bytes.count
    steps.append(step)
  }

  // MARK: Retaining versions

  /// Allocates the history key for a value that `version` replaces or deletes, and computes its share of the totals.
  mutating func retain(_ stored: UnsafeRawBufferPointer, until version: Timestamp) -> RetainedVersion {
    let ordinal = retainedCount
    precondition(ordinal < StoredValue.hasOrigin, "a command has fewer operations than there are ordinals")
    retainedCount += 1
    let start = bytes.count
    HistoryKey.appendRetained(version, ordinal, to: &bytes)
    let key = start..<bytes.count
    let hash = bytes.withBytes { entryHash(key: $0.part(key.lowerBound, key.count), value: stored) }
    return RetainedVersion(ordinal: ordinal, key: key, hash: hash, bytes: key.count + stored.count)
  }

  private mutating func prepare(
    _ retained: RetainedVersion?, forDelete: Bool, _ shard: ShardID, _ store: Store
  ) throws(PrepareFailure) -> Range<Int>? {
    guard let retained else { return nil }
    try bytes.withBytes { (all) throws(PrepareFailure) in
      let key = all.part(retained.key.lowerBound, retained.key.count)
      try store.prepareRetain(shard, as: key, valueCount: retained.bytes - key.count, forDelete: forDelete)
    }
    history.count(retained.hash, bytes: retained.bytes)
    retainedHash &+= retained.hash
    return retained.key
  }
}

/// The staging buffers shared by all machines on one thread, so that thousands of shards do not each need their own.
/// Callers write `buffers.staging` directly: a yielding accessor would copy the value, and Swift 6.3.1 reads that copy
/// after freeing it.
final class StagingBuffers {
  @exclusivity(unchecked) var staging = Staging()
  /// See `ShardMachine.talliedBytes`.
  @exclusivity(unchecked) var talliedBytes = 0
}

/// A row version that is being moved into the MVCC history.
struct RetainedVersion {
  var ordinal: UInt16
  /// A range of `Staging.bytes`.
  var key: Range<Int>
  var hash: UInt64
  var bytes: Int
}
