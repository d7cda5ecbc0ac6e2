import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Copies a snapshot's rows from the start of a range into a block, a leaf at a time.
///
/// Most rows have not changed since the snapshot, and only need a comparison of their version. There are two exceptions:
///
/// - A row that is newer than the snapshot is looked up in the history.
/// - A row that was deleted after the snapshot is missing from the leaves. A second cursor runs ahead over the tombstones, and
///   stops at the next *candidate* for such a row. The leaves are read up to the candidate, and it is looked up unless it is in them.
///
/// The head of a queue has the tombstones of the whole retention, and a recent snapshot needs hardly any of them. A scan that meets
/// many such tombstones therefore takes its candidates from the tombstones by time instead, if few of those follow the snapshot.
///
/// The scanner knows nothing of intents. Its caller has checked that none can affect the range.
struct BlockScanner {
  /// Whether the block gets stored values instead of rows.
  var keepsHeaders = false
  /// False if it is certain that no row of the range has changed since the snapshot.
  var mayHaveChanges = true
  /// The scan stops before a larger row.
  var rowBytesMax = Int.max

  private let snapshot: Snapshot
  private let range: BorrowedRange
  private let block: RowBlock
  private let rows: Cursor
  private var tombstones: Cursor?
  /// The last key that has been dealt with is in a leaf, or else it is a candidate.
  private var lastInLeaf: UnsafeRawBufferPointer?
  private var lastCandidate: [UInt8]?
  /// The remaining candidates from the tombstones by time, the nearest one last. Nil while the tombstones by key are used.
  private var recentCandidates: [[UInt8]]?
  private var hasSearchedByTime = false

  /// The limit on the lookups of one request.
  static var requestLookupsMax: Int { 2_000 }
  /// A row becomes a candidate after this many tombstones that the snapshot does not need, which bounds the work of one search.
  private static var skippedTombstonesMax: Int { 128 }
  /// The limit on the tombstones by time that a scan reads.
  private static var recentTombstonesMax: Int { 256 }
  private static var readAheadLeavesMax: Int { 32 }

  /// The block must not be full.
  init(_ snapshot: Snapshot, _ range: BorrowedRange, into block: RowBlock, with cursor: Cursor) {
    self.snapshot = snapshot
    self.range = range
    self.block = block
    rows = cursor
  }

  private var isForward: Bool { !range.isDescending }
  private var end: UnsafeRawBufferPointer { isForward ? range.upper : range.lower }

  /// Whether any key has been dealt with. This also holds after `scan` has thrown.
  var hasProgress: Bool { lastInLeaf != nil || lastCandidate != nil }

  /// The last key that has been dealt with. Requires `hasProgress`, and that no page has been loaded since.
  var lastKey: [UInt8] {
    if let lastInLeaf { return Array(lastInLeaf) }
    guard let lastCandidate else { preconditionFailure("the scan has made progress") }
    return lastCandidate
  }

  /// Returns true if the whole range has been read. A full block stops the scan only when another row exists.
  mutating func scan() throws(PageMissing) -> Bool {
    block.lookups += 1
    var isOnRow = try isForward ? rows.seek(atOrAfter: range.lower) : rows.seek(before: range.upper)
    var candidate = mayHaveChanges ? try nextCandidate(after: nil) : nil
    while let key = candidate {
      let isReached = try key.withBytes { (key) throws(PageMissing) -> Bool in
        guard try copyRows(to: key, &isOnRow) else { return false }
        return try visitCandidate(key, isOnRow: isOnRow)
      }
      guard isReached else { return false }
      candidate = try nextCandidate(after: key)
    }
    return try copyRows(to: end, &isOnRow)
  }

  /// Saves the leaves that the scan will need after the one that it has missed.
  func noteReadAhead(after missing: PageMissing) {
    let leaves = min(Self.readAheadLeavesMax, block.limits.rows / 32)
    rows.noteReadAhead(after: missing, forward: isForward, bound: end, leavesMax: leaves)
  }

  // MARK: Rows in leaves

  /// Copies the rows up to a bound, which is exclusive for a forward scan. Returns false if it has stopped before.
  private mutating func copyRows(to bound: UnsafeRawBufferPointer, _ isOnRow: inout Bool) throws(PageMissing) -> Bool {
    while isOnRow {
      if !keepsHeaders, block.screen == nil, let run = try rows.shortRun(forward: isForward, bound: bound) {
        let copied = block.appendShortRecords(of: run, visibleAt: visibleVersion)
        if copied > 0 {
          rows.move(to: copied - 1, in: run)
          lastInLeaf = try rows.lastingKey()
          isOnRow = try isForward ? rows.next() : rows.previous()
        }
        if copied == run.count, run.reachesBound { break }
        if copied == run.count { continue }
      }
      let run = try rows.run(forward: isForward, bound: bound)
      guard try copy(run) else { return false }
      isOnRow = try rows.skip(run)
      if run.reachesBound { break }
    }
    return true
  }

  private mutating func copy(_ run: LeafRun) throws(PageMissing) -> Bool {
    if let screen = block.screen, screen.cutoff != nil { return try copy(run, through: screen) }
    var next = 0
    // The first row stands for the others in its leaf, so that the loop for narrow rows needs no further test.
    if run.count > 0, run[0].value?.count ?? 0 >= RowNarrower.rowBytesMin, block.narrower != nil {
      for index in 0..<run.count {
        guard try copyOther(at: index, in: run) else { return false }
        lastInLeaf = run[index].key
      }
      return true
    }
    while true {
      let unchanged = Self.copyUnchanged(run, from: next, at: visibleVersion, keepsHeaders: keepsHeaders, to: block)
      if unchanged > next { lastInLeaf = run[unchanged - 1].key }
      guard unchanged < run.count else { return true }
      guard try copyOther(at: unchanged, in: run) else { return false }
      lastInLeaf = run[unchanged].key
      next = unchanged + 1
    }
  }

  /// Copies the rows that a nearest-neighbour search may still need.
  ///
  /// The search is limited by memory, which delivers consecutive lines fastest. Records lie in no useful order, so each row prefetches
  /// an equal share of the next leaf, by ascending address.
  @inline(never) private mutating func copy(_ run: LeafRun, through screen: DistanceScreen) throws(PageMissing) -> Bool
  {
    let block = block
    let version = snapshot.version
    let nextLeaf = try rows.recordsOfLeaf(after: run)
    let shareBytes = nextLeaf.count / max(1, run.count)
    let rows = rows
    for first in stride(from: 0, to: run.count, by: DistanceScreen.rowsMax) {
      guard !block.isFull || !hasProgress else { return false }
      let count = min(DistanceScreen.rowsMax, run.count - first)
      let upcoming = nextLeaf.part(first * shareBytes, count * shareBytes)
      let skipped = screen.skippedRows(among: count, prefetching: upcoming, in: block) { row in
        // If an overflow page is missing, `copyOther` will report that.
        let value = run[first + row].value ?? (try? rows.lazyValue(at: first + row, in: run).piece(at: 0))
        return value.flatMap { StoredValue.version($0) <= version ? $0 : nil }
      }
      for row in 0..<count where skipped &>> row & 1 == 0 {
        if row > 0 { lastInLeaf = run[first + row - 1].key }
        guard try copyOther(at: first + row, in: run) else { return false }
      }
      lastInLeaf = run[first + count - 1].key
    }
    return true
  }

  private var visibleVersion: Timestamp {
    #if PLANTED_BUGS
      if PlantedBug.leafScanIgnoresVersions.isPlanted { return Timestamp(.max) }
    #endif
    return snapshot.version
  }

  /// Copies rows for as long as they lie in the leaf, are visible and fit. Returns the index of the first other one.
  @inline(never) private static func copyUnchanged(
    _ run: LeafRun, from first: Int, at version: Timestamp, keepsHeaders: Bool, to block: RowBlock
  ) -> Int {
    let run = run
    let newest = version.rawValue
    var index = first
    while index < run.count, block.hasSpace {
      if !keepsHeaders {
        index = block.appendPlainRows(of: run, from: index, visibleAt: version)
        guard index < run.count, block.hasSpace else { break }
      }
      let (key, value) = run[index]
      guard let value, StoredValue.version(value).rawValue <= newest else { break }
      run.prefetchRecord(after: index)
      block.append(keyInLeaf: key, row: keepsHeaders ? value : StoredValue.row(value))
      index &+= 1
    }
    return index
  }

  /// Handles a record that `copyUnchanged` has left. Returns false if the scan has to stop before it.
  private func copyOther(at index: Int, in run: LeafRun) throws(PageMissing) -> Bool {
    let (key, inline) = run[index]
    // A full block stops the scan without reading overflow pages.
    guard inline != nil || block.hasSpace else { return false }
    if block.hasSpace, inline?.count ?? .max >= RowNarrower.rowBytesMin, let narrower = block.narrower {
      guard !block.isFull || !hasProgress else { return false }
      if let inline {
        run.prefetchHeader(at: index + 1)
        if narrower.append(key: key, inLeaf: inline, visibleAt: snapshot.version, to: block) { return true }
      } else if try narrower.append(
        key: key, rows.lazyValue(at: index, in: run), visibleAt: snapshot.version, to: block)
      {
        return true
      }
    }
    let newest = try rows.value(at: index, in: run)
    guard StoredValue.version(newest) > snapshot.version else { return append(key: key, value: newest) }
    guard spendLookup() else { return false }
    guard let value = try snapshot.value(key, newest: newest) else { return true }
    return append(key: key, value: value)
  }

  /// Returns false if the row does not fit.
  private func append(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) -> Bool {
    guard block.hasSpace, value.count <= rowBytesMax else { return false }
    block.append(key: key, row: keepsHeaders ? value : StoredValue.row(value))
    return true
  }

  /// Returns false if the scan has to stop instead.
  private func spendLookup() -> Bool {
    guard block.lookups < block.limits.lookups || !hasProgress else { return false }
    block.lookups += 1
    return true
  }

  // MARK: Deleted rows

  /// The rows have been copied up to the candidate. Returns false if the scan has to stop before it.
  private mutating func visitCandidate(_ key: UnsafeRawBufferPointer, isOnRow: Bool) throws(PageMissing) -> Bool {
    guard spendLookup() else { return false }
    let neighbour = !isForward ? lastInLeaf : isOnRow ? try rows.key() : nil
    if let neighbour, neighbour.equals(key) { return true }
    if let value = try snapshot.value(key, newest: nil), !append(key: key, value: value) { return false }
    lastInLeaf = nil
    lastCandidate = Array(key)
    return true
  }

  /// Returns the next key of the range that may belong to a row that was deleted after the snapshot.
  private mutating func nextCandidate(after previous: [UInt8]?) throws(PageMissing) -> [UInt8]? {
    guard recentCandidates == nil else { return recentCandidates?.popLast() }
    let cursor: Cursor
    if let tombstones { cursor = tombstones } else { cursor = try snapshot.store.cursor(snapshot.shard) }
    tombstones = cursor
    // The key of a tombstone is that of its row with another kind, followed by a version.
    var start = previous ?? Array(isForward ? range.lower : range.upper)
    start[0] = HistoryKey.deletedKind
    if previous != nil, isForward { start += repeatElement(0xFF, count: 9) }
    var isOn = try start.withBytes { (start) throws(PageMissing) in
      try isForward ? cursor.seek(atOrAfter: start) : cursor.seek(before: start)
    }
    var skipped = 0
    leaves: while isOn {
      let run = try cursor.run(forward: isForward, bound: nil)
      for index in 0..<run.count {
        let tombstone = run[index].key
        guard tombstone[0] == HistoryKey.deletedKind else { return nil }
        let isNeeded = Timestamp(tombstone.bigEndian(tombstone.count - 8)) > snapshot.version
        skipped += 1
        // The first one is examined too, so that a short range does not walk over the tombstones of other rows.
        guard isNeeded || skipped == 1 || skipped > Self.skippedTombstonesMax else { continue }
        let row = tombstone.part(1, tombstone.count - 9)
        let isBelow = row.order(range.lower.rest(1)) < 0
        let isAbove = row.order(range.upper.rest(1)) >= 0
        if isForward ? isAbove : isBelow { return nil }
        // A seek can land on the tombstones of a row whose key is a prefix of the bound, and that row can have any number.
        if isBelow {
          isOn = try prefixEnd([HistoryKey.deletedKind] + row).withBytes { (past) throws(PageMissing) in
            try cursor.seek(atOrAfter: past)
          }
          skipped = 0
          continue leaves
        }
        if isAbove || !isNeeded && skipped == 1 { continue }
        let candidate: [UInt8] = [StateKey.rowKind] + row
        guard !isNeeded, !hasSearchedByTime else { return candidate }
        hasSearchedByTime = true
        guard var recent = try candidatesByTime(after: previous, with: cursor) else { return candidate }
        let nearest = recent.popLast()
        recentCandidates = recent
        return nearest
      }
      isOn = try cursor.skip(run)
    }
    return nil
  }

  /// Returns all further candidates, the nearest one last, or nil if the shard has too many tombstones after the snapshot. A tombstone
  /// by time is never older than its tombstone by key. It moves `cursor`.
  @inline(never) private func candidatesByTime(after previous: [UInt8]?, with cursor: Cursor)
    throws(PageMissing) -> [[UInt8]]?
  {
    guard snapshot.version.rawValue < .max else { return [] }
    var start: [UInt8] = [HistoryKey.deletionKind]
    start.appendBigEndian(snapshot.version.rawValue + 1)
    var isOn = try start.withBytes { (start) throws(PageMissing) in try cursor.seek(atOrAfter: start) }
    var found: Set<[UInt8]> = []
    var visited = 0
    while isOn {
      let kind = try cursor.key()[0]
      guard kind == HistoryKey.deletionKind else { break }
      visited += 1
      guard visited <= Self.recentTombstonesMax else { return nil }
      let value = try cursor.value()
      // That of a late write has the key of the other tombstone instead of the row's.
      let key: [UInt8] = HistoryKey.deleted(value)?.stateKey ?? Array(value)
      if !key.lexicographicallyPrecedes(range.lower), key.lexicographicallyPrecedes(range.upper) { found.insert(key) }
      isOn = try cursor.next()
    }
    let isAscending = isForward
    func isNearer(_ one: [UInt8], than other: [UInt8]) -> Bool {
      isAscending ? one.lexicographicallyPrecedes(other) : other.lexicographicallyPrecedes(one)
    }
    var further: [[UInt8]] = Array(found)
    if let previous { further.removeAll { !isNearer(previous, than: $0) } }
    further.sort { isNearer($1, than: $0) }
    return further
  }
}
