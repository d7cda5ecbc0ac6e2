import FSEncoding
import FSPrimitives
import FSStore

/// A shard's rows as of `version`.
///
/// The garbage collection horizon is at or below `version`, so every chain link above `version` is still retained.
///
/// Any method that returns a value can throw `PageMissing.yield`. See `VersionSearches`.
struct Snapshot {
  let applied: ShardView
  let version: Timestamp

  /// The links that a read follows before it starts a search. Most snapshots are recent, and need no more.
  private static var directStepsMax: Int { 4 }

  @inline(__always) var shard: ShardID { applied.shard }
  @inline(__always) var store: Store { applied.store }

  /// Returns a row's stored value, which is valid until the next call to the store.
  func value(_ stateKey: UnsafeRawBufferPointer) throws(PageMissing) -> UnsafeRawBufferPointer? {
    try value(stateKey, newest: try store.get(shard, stateKey))
  }

  /// Returns the stored value of a row whose latest version the caller has already read.
  func value(
    _ stateKey: UnsafeRawBufferPointer, newest: UnsafeRawBufferPointer?
  ) throws(PageMissing) -> UnsafeRawBufferPointer? {
    if let newest, StoredValue.version(newest) <= version { return newest }
    return try older(stateKey, from: newest.map { VersionLink(from: $0) })
  }

  /// Follows a row's version chains back to the value that is visible in this snapshot. `first` is the link of the latest version.
  private func older(_ stateKey: UnsafeRawBufferPointer, from first: VersionLink?)
    throws(PageMissing) -> UnsafeRawBufferPointer?
  {
    var stepsMax: Int {
      #if PLANTED_BUGS
        if PlantedBug.versionSearchRestarts.isPlanted { return .max }
      #endif
      return Self.directStepsMax
    }
    var link = first ?? VersionLink(supersededAt: version, ordinal: StoredValue.noPrevious)
    var isInLatestChain = true
    var steps = 0
    while true {
      if link.isEnd {
        guard isInLatestChain, let tombstone = try nextTombstone(stateKey) else { return nil }
        link = tombstone.link
        isInLatestChain = false
      }
      guard steps < stepsMax else { return try applied.state.versionSearches().value(stateKey, in: self, from: link) }
      let retained = try link.withKey { (key) throws(PageMissing) in try store.get(shard, key) }
      guard let retained else { preconditionFailure("a version chain must be complete above the horizon") }
      if StoredValue.version(retained) <= version { return retained }
      link = VersionLink(from: retained)
      // A search reads only the headers of large values.
      steps += retained.count > StoreLimits.inlineValueCountMax ? Self.directStepsMax : 1
    }
  }

  /// Returns the first end of one of the row's chains after this snapshot, and the link to the last version of that chain. A
  /// deletion, a late write and a cut each end a chain.
  func nextTombstone(_ stateKey: UnsafeRawBufferPointer) throws(PageMissing) -> (version: Timestamp, link: VersionLink)?
  {
    guard version.rawValue < .max else { return nil }
    var from: [UInt8] = []
    HistoryKey.appendDeleted(stateKey, Timestamp(version.rawValue + 1), to: &from)
    let cursor = try store.cursor(shard)
    guard try from.withBytes({ (from) throws(PageMissing) in try cursor.seek(atOrAfter: from) }) else { return nil }
    let key = try cursor.key()
    guard key.count == from.count, from.withBytes({ key.part(0, key.count - 8).equals($0.part(0, key.count - 8)) })
    else { return nil }
    let ended = Timestamp(key.bigEndian(key.count - 8))
    let value = try cursor.value()
    let supersededAt = value.count > 2 ? Timestamp(value.littleEndian(2)) : ended
    return (ended, VersionLink(supersededAt: supersededAt, ordinal: value.littleEndian(0)))
  }

  /// Calls `visit` with the state key and the stored value of the first rows of the snapshot. Returns the part of the range
  /// that it has covered. It replaces the contents of `block`, which must keep keys.
  func visitRows(
    in range: KeyRange, limit: Int, bytesMax: Int, with block: RowBlock = RowBlock(keepsKeys: true),
    readsAhead: Bool = true, _ visit: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Void
  ) throws(PageMissing) -> KeyRange {
    block.begin(RowBlock.Limits(rows: max(1, limit), bytes: max(1, bytesMax), lookups: BlockScanner.requestLookupsMax))
    let covered = try read(range, into: block, keepsHeaders: true, readsAhead: readsAhead)
    for index in 0..<block.count { visit(block.key(at: index), block.row(at: index)) }
    return covered
  }

  /// Appends the first rows of a range to a block that is not full, on behalf of a request. Returns the part of the range that it
  /// has covered. With `keepsHeaders`, the block gets stored values instead of rows. With `readsAhead`, a miss also asks for the
  /// following leaves, so the caller must pass it on.
  func read(_ range: KeyRange, into block: RowBlock, keepsHeaders: Bool = false, readsAhead: Bool = true)
    throws(PageMissing) -> KeyRange
  {
    let cursor = try store.cursor(shard)
    return try withBytes(range.lower, range.upper) { (lower, upper) throws(PageMissing) -> KeyRange in
      let borrowed = BorrowedRange(lower: lower, upper: upper, isDescending: range.isDescending)
      var scanner = BlockScanner(self, borrowed, into: block, with: cursor)
      scanner.keepsHeaders = keepsHeaders
      scanner.mayHaveChanges = version.rawValue < .max
      do throws(PageMissing) {
        guard try !scanner.scan() else { return range }
      } catch {
        guard scanner.hasProgress else {
          if readsAhead { scanner.noteReadAhead(after: error) }
          throw error
        }
      }
      return range.through(scanner.lastKey)
    }
  }
}

/// A cursor for scans, over either the latest versions or a snapshot.
protocol RowCursor {
  func seek(atOrAfter key: UnsafeRawBufferPointer) throws(PageMissing) -> Bool
  func seek(before key: UnsafeRawBufferPointer) throws(PageMissing) -> Bool
  func next() throws(PageMissing) -> Bool
  func previous() throws(PageMissing) -> Bool
  func key() throws(PageMissing) -> UnsafeRawBufferPointer
  func value() throws(PageMissing) -> UnsafeRawBufferPointer
  /// The last key that was skipped, for lack of a visible row, since the previous row or the seek position. Empty if
  /// none was skipped.
  var lastSkipped: [UInt8] { get }
  /// Whether the cursor stopped because it reached its limit on skipped keys.
  var isExhausted: Bool { get }
}

/// Iterates over a snapshot's rows in key order, including rows that have since been deleted. After a page miss, create
/// a new cursor and seek again.
///
/// Any number of keys may have no row in the snapshot. The cursor skips at most `keysMax` of them, and examines no key
/// outside the scanned range.
final class SnapshotCursor: RowCursor {
  private let snapshot: Snapshot
  private let lower: [UInt8]
  private let upper: [UInt8]
  private var keysLeft: Int
  @exclusivity(unchecked) private(set) var lastSkipped: [UInt8] = []
  private(set) var isExhausted = false
  private let rows: Cursor
  private let deletions: Cursor
  @exclusivity(unchecked) private var rowsAreLeft = false
  /// The row's key in the tombstone at `deletions`. Nil if no tombstone is left.
  @exclusivity(unchecked) private var deleted: [UInt8]?
  @exclusivity(unchecked) private var isForward = true
  private let keyCopy = CopiedBytes()
  private let valueCopy = CopiedBytes()

  init(_ snapshot: Snapshot, from lower: [UInt8], to upper: [UInt8], keysMax: Int) throws(PageMissing) {
    self.snapshot = snapshot
    self.lower = lower
    self.upper = upper
    keysLeft = keysMax
    rows = try snapshot.store.cursor(snapshot.shard)
    deletions = try snapshot.store.cursor(snapshot.shard)
  }

  func key() -> UnsafeRawBufferPointer { keyCopy.bytes }
  func value() -> UnsafeRawBufferPointer { valueCopy.bytes }

  func seek(atOrAfter key: UnsafeRawBufferPointer) throws(PageMissing) -> Bool {
    isForward = true
    rowsAreLeft = try rows.seek(atOrAfter: key)
    try seekDeletions(Array(key.rest(1)))
    // Tombstone keys extend the row's key, so the seek can land on a tombstone of an earlier row whose key is a prefix
    // of `key`.
    if let deleted, deleted.lexicographicallyPrecedes(key) { try seekDeletions(seekKeyPast(deleted)) }
    return try settle()
  }

  func seek(before key: UnsafeRawBufferPointer) throws(PageMissing) -> Bool {
    isForward = false
    rowsAreLeft = try rows.seek(before: key)
    try seekDeletions(Array(key.rest(1)))
    return try settle()
  }

  func next() throws(PageMissing) -> Bool {
    precondition(isForward, "a cursor cannot change direction")
    return try settle()
  }

  func previous() throws(PageMissing) -> Bool {
    precondition(!isForward, "a cursor cannot change direction")
    return try settle()
  }

  private func seekDeletions(_ rest: [UInt8]) throws(PageMissing) {
    let isOn = try ([HistoryKey.deletedKind] + rest).withBytes { (key) throws(PageMissing) in
      isForward ? try deletions.seek(atOrAfter: key) : try deletions.seek(before: key)
    }
    deleted = isOn ? HistoryKey.deleted(try deletions.key())?.stateKey : nil
  }

  /// Handles the common case without allocating: the next key is a row whose latest version is in the snapshot.
  private func takeUnchangedRow() throws(PageMissing) -> Bool {
    guard rowsAreLeft, keysLeft > 0, case let key = try rows.key(), key.first == StateKey.rowKind else { return false }
    func order(_ bound: [UInt8]) -> Int { bound.withBytes { key.order($0) } }
    guard
      isForward ? order(upper) < 0 && deleted.map(order) ?? -1 < 0 : order(lower) >= 0 && deleted.map(order) ?? 1 > 0
    else { return false }
    keyCopy.set(key)
    let value = try rows.value()
    guard StoredValue.version(value) <= snapshot.version else { return false }
    valueCopy.set(value)
    rowsAreLeft = isForward ? try rows.next() : try rows.previous()
    return true
  }

  /// Moves to the next key that has a visible row, leaving both underlying cursors past it.
  private func settle() throws(PageMissing) -> Bool {
    if !lastSkipped.isEmpty { lastSkipped = [] }
    while try !takeUnchangedRow() {
      let row = try rowKey()
      guard let key = nearer(row, deleted), isInRange(key) else { return false }
      guard keysLeft > 0 else {
        isExhausted = true
        return false
      }
      let value = try key.withBytes { (bytes) throws(PageMissing) in
        try snapshot.value(bytes, newest: key == row ? try rows.value() : nil)
      }
      if let value { valueCopy.set(value) }
      let isThere = value != nil
      if key == row { rowsAreLeft = isForward ? try rows.next() : try rows.previous() }
      if key == deleted { try seekDeletions(seekKeyPast(key)) }
      guard isThere else {
        lastSkipped = key
        keysLeft = keysLeft - 1
        continue
      }
      key.withBytes { keyCopy.set($0) }
      break
    }
    return true
  }

  private func isInRange(_ key: [UInt8]) -> Bool {
    isForward ? key.lexicographicallyPrecedes(upper) : !key.lexicographicallyPrecedes(lower)
  }

  private func rowKey() throws(PageMissing) -> [UInt8]? {
    guard rowsAreLeft else { return nil }
    let key = try rows.key()
    return key.count > 0 && key[0] == StateKey.rowKind ? Array(key) : nil
  }

  private func nearer(_ a: [UInt8]?, _ b: [UInt8]?) -> [UInt8]? {
    guard let a, let b else { return a ?? b }
    return a.lexicographicallyPrecedes(b) == isForward ? a : b
  }

  /// Returns the seek key, without its kind byte, that lies past all of the row's tombstones in the scan direction.
  private func seekKeyPast(_ stateKey: [UInt8]) -> [UInt8] {
    let rest = Array(stateKey.dropFirst())
    return isForward ? rest + [UInt8](repeating: 0xFF, count: 9) : rest
  }
}

/// An owned buffer whose address is stable until the next `set`.
private final class CopiedBytes {
  @exclusivity(unchecked) private var buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 256, alignment: 8)
  @exclusivity(unchecked) private var count = 0

  deinit { buffer.deallocate() }

  var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: buffer[..<count]) }

  func set(_ bytes: UnsafeRawBufferPointer) {
    if buffer.count < bytes.count {
      buffer.deallocate()
      buffer = .allocate(byteCount: bytes.count * 2, alignment: 8)
    }
    buffer.copyMemory(from: bytes)
    count = bytes.count
  }
}
