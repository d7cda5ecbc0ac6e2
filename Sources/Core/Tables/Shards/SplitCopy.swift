import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Copies the entries that are not rows into the tree of a split's new shard, while the parent keeps serving
/// (Docs/Decisions/0190).
///
/// Old versions and records are not ordered by row key, so both shards get all of them and they expire normally. The child also
/// gets the changes of its rows. Intents stay, because none of them is on a departing row.
///
///     end of the rows        next                  first intent
///           ├──── copied ─────┼────── unread ──────────┤
///
/// A step appends some unread entries to the child. The parent's commands keep changing both parts. A change to an unread entry
/// is seen when the entry is read. A change to a copied entry joins the *backlog*, which each step works off first.
///
/// The copy is local to one replica and is not durable. Its result depends only on the parent's state at the split, so a replica
/// that starts late, or only when it applies the split, gets the same tree.
///
/// Invariant: once the backlog is empty, the child's tree holds exactly its share of the parent's entries before `next`, and
/// `totals` are those of that tree.
package final class SplitCopy {
  /// The reason why a step has stopped, and the shard whose tree it needed.
  package struct Stall: Error {
    package let failure: PrepareFailure
    package let shard: ShardID

    package init(failure: PrepareFailure, shard: ShardID) {
      self.failure = failure
      self.shard = shard
    }
  }

  /// Sums over the child's tree.
  struct Totals {
    var entries: UInt64 = 0
    var bytes: UInt64 = 0
    var hash: UInt64 = 0
    var changeBytes: UInt64 = 0
    var transactions = TransactionTotals()

    mutating func count(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, isRemoved: Bool = false) {
      let size = UInt64(key.count + value.count)
      let share = entryHash(key: key, value: value)
      entries = isRemoved ? entries - 1 : entries + 1
      bytes = isRemoved ? bytes - size : bytes + size
      hash = isRemoved ? hash &- share : hash &+ share
      if key[0] == ChangeKey.kind { changeBytes = isRemoved ? changeBytes - size : changeBytes + size }
      guard key[0] == TransactionKey.recordKind else { return }
      transactions.count(key: key, valueBytes: value.count, isRemoved: isRemoved)
    }
  }

  private enum Change {
    /// The entry was written or deleted.
    case entry([UInt8])
    /// The range was deleted. The child's entries have to be read for their totals.
    case range(from: [UInt8], to: [UInt8])
    /// A chunk of old versions, which can have any size, was deleted. The child has the same entries, so their totals are known.
    case versions(to: [UInt8], count: UInt64, bytes: UInt64, hash: UInt64)
    /// The deleted chunk included everything that has been copied.
    case all
  }

  private static let end = [TransactionKey.intentKind]
  /// The size of one batch of the store.
  private static let batchBytesMax = 128 << 10
  /// The most that a step spends on the backlog, and on `credit`. Each exceeds what a turn can apply.
  private static let catchUpBytesMax = 2 << 20
  /// The fixed cost of a change in the backlog, in bytes.
  private static let changeCost = 256
  private static let prefetchedMax = 64
  private static let pagesAhead = 48

  package let child: ShardID
  /// The state key of the first departing row, or a prefix of it.
  package let from: [UInt8]
  private let parent: AppliedState
  private let table: TableID
  private let childSpan: ShardSpan
  /// The state key at which reading resumes.
  private var next = StateKey.rowsEnd
  /// In the order of the commands. The first `replayedCount` have reached the child.
  private var backlog: [Change] = []
  private var replayedCount = 0
  /// An upper bound on the bytes that commands have added to the unread part. Steps read that much more, so that the copy ends
  /// under any load.
  private var credit = 0
  private(set) var totals = Totals()
  /// The number of entries that all steps have read.
  private(set) var entriesRead = 0

  /// Creates a copy that has read nothing. The tree of `child` must be empty.
  init(from: [UInt8], of parent: AppliedState, into child: ShardID) {
    self.from = from
    self.parent = parent
    self.child = child
    table = StateKey.table(of: from)
    let key = Array(from.dropFirst(StateKey.rowPrefixBytes))
    childSpan = parent.isShared ? ShardSpan() : parent.span.split(at: key).right
  }

  /// Whether only the backlog is left.
  package var hasReadAll: Bool { next == Self.end }
  package var backlogCount: Int { backlog.count - replayedCount }
  package var copiedBytes: UInt64 { totals.bytes }

  /// Returns the approximate size of a complete copy of a shard with these totals, in bytes. It lacks the tombstones.
  package static func estimatedBytes(of totals: ShardTotals) -> UInt64 {
    totals.history.bytes + totals.idempotency.bytes + totals.changes.bytes + totals.transactions.recordBytes
  }

  private func isWanted(_ key: UnsafeRawBufferPointer) -> Bool {
    guard key[0] == ChangeKey.kind else { return true }
    #if PLANTED_BUGS
      if PlantedBug.changesLostInSplit.isPlanted { return false }
    #endif
    let row = ChangeKey.row(of: key)
    return row.table == table && childSpan.holds(row.key)
  }

  // MARK: Following commands

  /// Notes the changes of a command that is about to be committed.
  func follow(_ area: StagingArea) {
    #if PLANTED_BUGS
      if PlantedBug.splitCopyIgnoresWrites.isPlanted { return }
    #endif
    let staged = area.buffers.staging
    staged.bytes.withBytes { bytes in
      for step in staged.steps {
        if !step.isRow { noteChange(of: bytes.part(step.key.lowerBound, step.key.count)) }
        if let retained = step.retained { noteChange(of: bytes.part(retained.lowerBound, retained.count)) }
      }
    }
    for changes in staged.sorted where changes.table == nil { changes.forEach { key, _ in noteChange(of: key) } }
    for range in staged.ranges where !range.isRows {
      noteDeletion(from: Array(staged.bytes[range.from]), to: Array(staged.bytes[range.to]), range)
    }
    guard !hasReadAll else { return }
    let retainedBytes = max(staged.history.bytes, parent.totals.history.bytes) - parent.totals.history.bytes
    credit += staged.sorted.reduce(staged.bytes.count + Int(retainedBytes)) { $0 + $1.byteCount }
  }

  private func noteChange(of key: UnsafeRawBufferPointer) {
    guard key[0] > StateKey.rowKind, next.withBytes({ key.order($0) < 0 }), isWanted(key) else { return }
    backlog.append(.entry(Array(key)))
  }

  private func noteDeletion(from: [UInt8], to: [UInt8], _ range: Staging.DroppedRange) {
    guard from[0] > StateKey.rowKind, from.lexicographicallyPrecedes(next) else { return }
    if from == [HistoryKey.retainedKind], next.lexicographicallyPrecedes(to) {
      backlog = [.all]
    } else if next.lexicographicallyPrecedes(to) {
      backlog.append(.range(from: from, to: next))
    } else if from == [HistoryKey.retainedKind], !hasChangedVersion(before: to) {
      backlog.append(.versions(to: to, count: range.rows, bytes: range.bytes, hash: range.hash))
    } else {
      backlog.append(.range(from: from, to: to))
    }
  }

  /// Whether the child may still lack an old version that sorts before `end`.
  private func hasChangedVersion(before end: [UInt8]) -> Bool {
    backlog[replayedCount...].contains { change in
      guard case .entry(let key) = change else { return false }
      return key.lexicographicallyPrecedes(end)
    }
  }

  // MARK: Steps

  /// Works off the backlog, and then copies about `bytesMax` unread bytes. Returns false if a part of the backlog is left, and
  /// nothing was read. After an error, the work so far is kept and the caller retries.
  package func step(_ store: Store, bytesMax: Int) throws(Stall) -> Bool {
    defer { store.endWrite() }
    guard try replayBacklog(store) else { return false }
    var budget = min(credit, Self.catchUpBytesMax) + bytesMax
    while budget > 0, !hasReadAll {
      let bytes = try copyUnread(store, bytesMax: min(budget, Self.batchBytesMax))
      budget -= bytes
      credit = max(0, credit - bytes)
    }
    credit = 0
    return true
  }

  /// Returns the pages of the child that the next changes of the backlog lack, so that they can be read together.
  package func missingPages(_ store: Store) -> [PageMissing] {
    var pages: [PageMissing] = []
    for change in backlog[replayedCount...].prefix(Self.prefetchedMax) where pages.count < Self.prefetchedMax {
      switch change {
      case .entry(let key):
        do throws(PageMissing) { _ = try entry(key, in: child, store) } catch { pages.append(error) }
      case .range(let from, let to):
        pages += withBytes(from, to) { store.missingPages(child, scanning: $0, to: $1, count: Self.pagesAhead) }
      case .versions, .all: break
      }
    }
    return pages
  }

  /// Returns the pages of the parent that the next few steps lack.
  package func missingPagesAhead(_ store: Store) -> [PageMissing] {
    withBytes(next, Self.end) { store.missingPages(parent.shard, scanning: $0, to: $1, count: Self.pagesAhead) }
  }

  private func replayBacklog(_ store: Store) throws(Stall) -> Bool {
    defer {
      backlog.removeFirst(replayedCount)
      replayedCount = 0
    }
    var spent = 0
    while replayedCount < backlog.count {
      guard spent < Self.catchUpBytesMax else { return false }
      spent += Self.changeCost
      switch backlog[replayedCount] {
      case .entry(let key): spent += try copyEntry(key, store)
      case .range(let from, let to):
        let deleted = try deleteFirstEntries(from: from, to: to, store)
        spent += deleted
        if deleted > 0 { continue }
      case .versions(let to, let count, let bytes, let hash):
        try deleteRange(from: [HistoryKey.retainedKind], to: to, count: count, bytes: bytes, store)
        totals.entries -= count
        totals.bytes -= bytes
        totals.hash &-= hash
      case .all:
        try deleteRange(from: [HistoryKey.retainedKind], to: next, count: totals.entries, bytes: totals.bytes, store)
        totals = Totals()
      }
      replayedCount += 1
    }
    return true
  }

  /// Gives the child the parent's current value of an entry. Returns the size of that value.
  private func copyEntry(_ key: [UInt8], _ store: Store) throws(Stall) -> Int {
    let new = try reading(parent.shard) { () throws(PageMissing) in try entry(key, in: parent.shard, store) }
    let old = try reading(child) { () throws(PageMissing) in try entry(key, in: child, store) }
    entriesRead += 1
    guard new != old else { return 0 }
    try writing(store) { () throws(PrepareFailure) in
      try withBytes(key, new ?? []) { (key, value) throws(PrepareFailure) in
        if new == nil {
          try store.prepareDelete(child, key)
          store.delete(child, key)
        } else {
          try store.prepareWrite(child, key, valueCount: value.count)
          store.put(child, key, value)
          totals.count(key: key, value: value)
        }
        old?.withBytes { totals.count(key: key, value: $0, isRemoved: true) }
      }
    }
    return new?.count ?? 0
  }

  /// Deletes one batch of the child's entries in `from..<to`. Returns their size, which is zero if none was left.
  private func deleteFirstEntries(from: [UInt8], to: [UInt8], _ store: Store) throws(Stall) -> Int {
    var remaining = totals
    var count: UInt64 = 0
    var end = to
    try reading(child) { () throws(PageMissing) in
      let cursor = try TreeCursor(child, store)
      var isOn = try cursor.seek(atOrAfter: from)
      while isOn, case let key = try cursor.key(), to.withBytes({ key.order($0) < 0 }) {
        guard totals.bytes - remaining.bytes < UInt64(Self.batchBytesMax) else {
          end = Array(key)
          return
        }
        let row = try cursor.row()
        remaining.count(key: row.key, value: row.value, isRemoved: true)
        count += 1
        isOn = try cursor.next()
      }
    }
    let bytes = totals.bytes - remaining.bytes
    try deleteRange(from: from, to: end, count: count, bytes: bytes, store)
    totals = remaining
    entriesRead += Int(count)
    return Int(bytes)
  }

  private func deleteRange(from: [UInt8], to: [UInt8], count: UInt64, bytes: UInt64, _ store: Store) throws(Stall) {
    guard count > 0 else { return }
    try writing(store) { () throws(PrepareFailure) in
      try withBytes(from, to) { (from, to) throws(PrepareFailure) in
        try store.prepareDeleteRange(child, from: from, to: to)
        store.deleteRange(child, from: from, to: to, rows: count, bytes: bytes)
      }
    }
  }

  /// Appends the next unread entries to the child, and returns the bytes that it has read. If a page is missing, the entries
  /// before it are copied.
  private func copyUnread(_ store: Store, bytesMax: Int) throws(Stall) -> Int {
    var copies = EntryCopies()
    var position = next
    var bytes = 0
    let cursor = try reading(parent.shard) { () throws(PageMissing) in try store.cursor(parent.shard) }
    do throws(PageMissing) {
      var isOn = try next.withBytes { (key) throws(PageMissing) in try cursor.seek(atOrAfter: key) }
      while isOn, bytes < bytesMax, try cursor.key()[0] < TransactionKey.intentKind {
        let (key, value) = try cursor.row()
        bytes += key.count + value.count
        position.removeAll(keepingCapacity: true)
        position.append(contentsOf: key)
        position.append(0)
        if isWanted(key) { copies.append(key: key, value: value) }
        entriesRead += 1
        isOn = try cursor.next()
      }
      if bytes < bytesMax { position = Self.end }
    } catch {
      guard bytes > 0 else { throw Stall(failure: .missing(error), shard: parent.shard) }
    }
    try append(copies, store)
    next = position
    return bytes
  }

  private func append(_ copies: EntryCopies, _ store: Store) throws(Stall) {
    guard copies.count > 0 else { return }
    try writing(store) { () throws(PrepareFailure) in
      try copies.withRows { (rows) throws(PrepareFailure) in
        do throws(AppendFailure) { try store.prepareAppend(child, rows) } catch {
          guard case .notPrepared(let failure) = error else { preconditionFailure("entries of a tree are in order") }
          throw failure
        }
        store.append(child, rows)
        for row in rows { totals.count(key: row.key, value: row.value) }
      }
    }
  }

  private func entry(_ key: [UInt8], in shard: ShardID, _ store: Store) throws(PageMissing) -> [UInt8]? {
    try key.withBytes { (key) throws(PageMissing) in try store.get(shard, key).map { Array($0) } }
  }

  private func reading<T>(_ shard: ShardID, _ body: () throws(PageMissing) -> T) throws(Stall) -> T {
    do throws(PageMissing) { return try body() } catch { throw Stall(failure: .missing(error), shard: shard) }
  }

  /// Runs one batch of changes to the child's tree.
  private func writing(_ store: Store, _ body: () throws(PrepareFailure) -> Void) throws(Stall) {
    defer { store.endWrite() }
    do throws(PrepareFailure) { try body() } catch { throw Stall(failure: error, shard: child) }
  }
}
