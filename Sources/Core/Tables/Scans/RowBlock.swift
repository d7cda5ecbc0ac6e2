import FSPrimitives
import FSStore
import FSVectors

/// Copies of some stored rows, in one buffer (Docs/Decisions/0099).
///
/// Filling a block is all that a scan has to do on the lane. The block refers to no page, so any thread can decode it afterwards.
/// Keys, rows and the cells within rows are all `ByteSpan` words in the same arena, so locating a string copies nothing.
package final class RowBlock {
  /// A reader stops once the block has reached one of these.
  package struct Limits: Sendable {
    package var rows: Int
    package var bytes: Int
    /// Searches from the root of the tree: for the start of a range, for a key, or for an old version.
    package var lookups: Int

    package init(rows: Int, bytes: Int, lookups: Int) {
      self.rows = rows
      self.bytes = bytes
      self.lookups = lookups
    }
  }

  package let keepsKeys: Bool
  package private(set) var limits = Limits(rows: .max, bytes: .max, lookups: .max)
  package private(set) var count = 0
  /// The used part of the arena.
  package private(set) var byteCount = 0
  package internal(set) var lookups = 0
  /// If set, a reader may omit the fields that this does not locate.
  private let locator: CellLocator?
  /// Nil if rows have to be whole. It is created for the first wide row.
  private(set) lazy var narrower: RowNarrower? = locator?.makeNarrower()
  /// If set, a reader of a range may omit the rows that this skips.
  var screen: DistanceScreen?
  /// Whether the last row that was looked up by its key was wide.
  var expectsWideRow = false

  /// The words of the rows, followed by those of the keys. Each part has `capacity` words.
  private var words: UnsafeMutablePointer<Int64>
  private var capacity = RowBlock.retainedRows
  private var base: UnsafeMutableRawPointer
  private var arenaCapacity = RowBlock.retainedBytes

  /// The sizes of the buffers of an idle block, which suffice for a short statement.
  private static var retainedRows: Int { 8 }
  private static var retainedBytes: Int { 480 }

  /// Pass a locator if nothing else reads the rows.
  package init(keepsKeys: Bool, onlyFor locator: CellLocator? = nil) {
    self.locator = locator
    self.keepsKeys = keepsKeys
    words = .allocate(capacity: 2 * Self.retainedRows)
    base = Self.allocateArena(Self.retainedBytes)
  }

  deinit {
    words.deallocate()
    base.deallocate()
  }

  private static func allocateArena(_ bytes: Int) -> UnsafeMutableRawPointer {
    .allocate(byteCount: bytes + max(LeafRun.slackBytes, ByteSpan.slackBytes), alignment: 16)
  }

  // MARK: Reading

  /// Whether a reader may add another row.
  var hasSpace: Bool { count < limits.rows && byteCount < limits.bytes }
  /// Whether a reader may not start on another range or key.
  package var isFull: Bool { !hasSpace || lookups >= limits.lookups }

  // The results of these members are valid until something is added.

  var arena: UnsafeRawPointer { UnsafeRawPointer(base) }
  package var rows: CellColumn { CellColumn(words: words, count: count, arena: base) }

  package var keys: CellColumn {
    precondition(keepsKeys, "the block has keys")
    return CellColumn(words: words + capacity, count: count, arena: base)
  }

  package func row(at index: Int) -> UnsafeRawBufferPointer { rows.bytes(at: index) }
  package func key(at index: Int) -> UnsafeRawBufferPointer { keys.bytes(at: index) }

  // MARK: Filling

  /// Removes all rows. The buffers are kept.
  package func begin(_ limits: Limits = Limits(rows: .max, bytes: .max, lookups: .max)) {
    self.limits = limits
    count = 0
    byteCount = 0
    lookups = 0
  }

  /// Removes all rows, frees large buffers, and removes the screen.
  package func reset() {
    begin()
    if case .some = screen { screen = nil }
    if capacity > Self.retainedRows { reallocateWords(capacity: Self.retainedRows) }
    if arenaCapacity > Self.retainedBytes { reallocateArena(capacity: Self.retainedBytes) }
  }

  /// Prepares the buffers for as many rows as the limits allow.
  package func reserveForLimits() {
    if capacity < limits.rows { reallocateWords(capacity: limits.rows) }
    // The row that reaches the limit usually lies in a leaf.
    let bytes = limits.bytes + StoreLimits.keyCountMax + StoreLimits.inlineValueCountMax
    if arenaCapacity < bytes { reallocateArena(capacity: bytes) }
  }

  /// Adds a row, whatever the limits. Its bytes must not lie in this block.
  package func append(key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer) {
    if count == capacity { growWords() }
    if keepsKeys { words[capacity + count] = store(key) }
    words[count] = store(row)
    count += 1
  }

  /// Like `append`, for the result of `extendArena`.
  func append(key: UnsafeRawBufferPointer, rowInArena word: Int64) {
    if count == capacity { growWords() }
    if keepsKeys { words[capacity + count] = store(key) }
    words[count] = word
    count += 1
  }

  /// Like `append`, for a record of a `LeafRun`.
  @inline(__always) func append(keyInLeaf key: UnsafeRawBufferPointer, row: UnsafeRawBufferPointer) {
    if count == capacity { growWords() }
    if keepsKeys { words[capacity &+ count] = store(fromLeaf: key) }
    words[count] = store(fromLeaf: row)
    count &+= 1
  }

  /// Adds the rows of a run, and returns the index of the first one that it has not added. It stops at anything unusual: a row that is
  /// newer than `version`, is not in the leaf, has an origin, or reaches a limit or the end of a buffer. The loop therefore makes no
  /// call, and keeps the block's state in registers.
  @inline(never) func appendPlainRows(of run: LeafRun, from first: Int, visibleAt version: Timestamp) -> Int {
    keepsKeys
      ? appendPlainRows(of: run, from: first, visibleAt: version, withKeys: true)
      : appendPlainRows(of: run, from: first, visibleAt: version, withKeys: false)
  }

  @inline(__always) private func appendPlainRows(
    of run: LeafRun, from first: Int, visibleAt version: Timestamp, withKeys: Bool
  ) -> Int {
    let run = run
    let newest = version.rawValue
    let base = base
    let bytesMax = min(arenaCapacity, limits.bytes)
    let end = first + min(run.count - first, min(capacity, limits.rows) - count)
    let keyDistance = capacity
    var target = words + count
    var used = byteCount
    var index = first
    while index < end {
      let (key, inline) = run[index]
      guard let value = inline, value.count >= StoredValue.headerBytes, let start = value.baseAddress,
        StoredValue.version(value).rawValue <= newest, StoredValue.rowOffset(value) == StoredValue.headerBytes
      else { break }
      let length = value.count &- StoredValue.headerBytes
      guard used &+ length &+ (withKeys ? key.count : 0) < bytesMax else { break }
      run.prefetchRecord(after: index)
      if withKeys {
        if let source = key.baseAddress { Self.copy(fromLeaf: source, to: base + used, count: key.count) }
        target[keyDistance] = ByteSpan.word(offset: used, length: key.count)
        used &+= key.count
      }
      Self.copy(fromLeaf: start + StoredValue.headerBytes, to: base + used, count: length)
      target.pointee = ByteSpan.word(offset: used, length: length)
      target += 1
      used &+= length
      index &+= 1
    }
    count += index - first
    byteCount = used
    return index
  }

  /// Assembles the first rows of a run in the arena, and returns their number. It stops at a full record, and at a row that is newer
  /// than `version`, has an origin, exceeds a limit, or has only a part of its header in its template.
  func appendShortRecords(of run: ShortRun, visibleAt version: Timestamp) -> Int {
    var index = 0
    while index < run.count, hasSpace, let record = run[index] {
      if count == capacity { growWords() }
      let bytes = (keepsKeys ? record.keyCount : 0) + record.valueCount + ShortRun.slackBytes
      if bytes > arenaCapacity - byteCount { growArena(by: bytes) }
      let next = fillBuffers(with: run, from: index, visibleAt: version)
      guard next > index else { break }
      index = next
    }
    return index
  }

  /// The loop of `appendShortRecords`, which also stops at the end of a buffer. Returns the index of the first row that it has not added.
  @inline(never) private func fillBuffers(with run: ShortRun, from first: Int, visibleAt version: Timestamp) -> Int {
    keepsKeys
      ? fillBuffers(with: run, from: first, visibleAt: version, withKeys: true)
      : fillBuffers(with: run, from: first, visibleAt: version, withKeys: false)
  }

  @inline(__always) private func fillBuffers(
    with run: ShortRun, from first: Int, visibleAt version: Timestamp, withKeys: Bool
  ) -> Int {
    let run = run
    let newest = version.rawValue
    let base = base
    let bytesMax = min(arenaCapacity - ShortRun.slackBytes, limits.bytes)
    let end = first + min(run.count - first, min(capacity, limits.rows) - count)
    let keyDistance = capacity
    var target = words + count
    var used = byteCount
    var index = first
    while index < end, let record = run[index] {
      let header = record.valueStart
      guard header.count >= StoredValue.headerBytes, StoredValue.version(header).rawValue <= newest,
        StoredValue.rowOffset(header) == StoredValue.headerBytes
      else { break }
      let length = record.valueCount &- StoredValue.headerBytes
      let offset = used &+ (withKeys ? record.keyCount : 0)
      guard offset &+ length < bytesMax else { break }
      if withKeys {
        record.copyKey(to: base + used)
        target[keyDistance] = ByteSpan.word(offset: used, length: record.keyCount)
      }
      record.copyValue(skipping: StoredValue.headerBytes, to: base + offset)
      target.pointee = ByteSpan.word(offset: offset, length: length)
      target += 1
      used = offset &+ length
      index &+= 1
    }
    count += index - first
    byteCount = used
    return index
  }

  /// Copies bytes that do not lie in this block into the arena, and returns their word.
  func store(_ bytes: UnsafeRawBufferPointer) -> Int64 {
    let (target, word) = extendArena(by: bytes.count)
    if let source = bytes.baseAddress { ByteSpan.copy(from: source, to: target, count: bytes.count) }
    return word
  }

  @inline(__always) private func store(fromLeaf bytes: UnsafeRawBufferPointer) -> Int64 {
    let (target, word) = extendArena(by: bytes.count)
    if let source = bytes.baseAddress { Self.copy(fromLeaf: source, to: target, count: bytes.count) }
    return word
  }

  /// Both the page and the arena have slack, so neither the first step of the copy nor the last needs a special case.
  @inline(__always) private static func copy(
    fromLeaf source: UnsafeRawPointer, to target: UnsafeMutableRawPointer, count: Int
  ) {
    var offset = 0
    repeat {
      let first = source.loadUnaligned(fromByteOffset: offset, as: SIMD2<UInt64>.self)
      let second = source.loadUnaligned(fromByteOffset: offset &+ 16, as: SIMD2<UInt64>.self)
      target.storeBytes(of: first, toByteOffset: offset, as: SIMD2<UInt64>.self)
      target.storeBytes(of: second, toByteOffset: offset &+ 16, as: SIMD2<UInt64>.self)
      offset &+= 32
    } while offset < count
  }

  /// Adds bytes to the arena, which the caller must set.
  @inline(__always) func extendArena(by bytes: Int) -> (start: UnsafeMutableRawPointer, word: Int64) {
    if bytes > arenaCapacity &- byteCount { growArena(by: bytes) }
    let offset = byteCount
    byteCount = offset &+ bytes
    return (base + offset, ByteSpan.word(offset: offset, length: bytes))
  }

  /// Returns the last bytes of the latest `extendArena`.
  func shrinkArena(by bytes: Int) { byteCount -= bytes }

  @inline(never) private func growWords() { reallocateWords(capacity: capacity * (capacity < 1_000 ? 16 : 2)) }

  @inline(never) private func growArena(by bytes: Int) {
    precondition(bytes <= ByteSpan.lengthMax, "the length fits in a word")
    reallocateArena(capacity: max(byteCount + bytes, arenaCapacity * (arenaCapacity < 64 << 10 ? 16 : 2)))
  }

  private func reallocateWords(capacity newCapacity: Int) {
    let new = UnsafeMutablePointer<Int64>.allocate(capacity: 2 * newCapacity)
    let bytes = count * MemoryLayout<Int64>.stride
    ByteSpan.copy(from: words, to: new, count: bytes)
    if keepsKeys { ByteSpan.copy(from: words + capacity, to: new + newCapacity, count: bytes) }
    words.deallocate()
    words = new
    capacity = newCapacity
  }

  private func reallocateArena(capacity newCapacity: Int) {
    let new = Self.allocateArena(newCapacity)
    ByteSpan.copy(from: base, to: new, count: byteCount)
    base.deallocate()
    base = new
    arenaCapacity = newCapacity
  }
}
