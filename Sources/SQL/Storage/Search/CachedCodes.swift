import FSPrimitives
import FSSQLTypes
import FSTables
import FSVectors

/// All codes of an approximate index as one reader sees them, and the keys of their rows (Docs/Decisions/0236).
///
/// The keys are divided into ranges. The *part* for a range has a segment that was read from the index, and a delta with the changes
/// since then. Both are immutable, so a copy shares all that it does not replace.
///
/// Invariants:
/// - The range of a part starts at its segment's first key, and ends where the next part starts. The first part has no lower bound.
/// - Only a part that is alone can have an empty segment.
struct CachedCodes: Sendable {
  struct Part: Sendable {
    let segment: CodeSegment
    fileprivate(set) var delta: CodeDelta?
    /// Each is nil while a session pays for the memory.
    fileprivate var segmentCharge: PoolCharge?
    fileprivate var deltaCharge: PoolCharge?
  }

  private(set) var parts: [Part] = []

  /// A part is due for compaction once it has more than one change for this many codes of its segment.
  static var codesPerChange: Int { 32 }

  var byteCount: Int { parts.reduce(0) { $0 + $1.segment.byteCount + ($1.delta?.byteCount ?? 0) } }

  /// Makes the pool pay for all segments and deltas, until the last copy has released them.
  mutating func charge(to pool: MemoryPool) {
    for position in parts.indices {
      if parts[position].segmentCharge == nil {
        parts[position].segmentCharge = PoolCharge(parts[position].segment.byteCount, to: pool)
      }
      if parts[position].deltaCharge == nil, let delta = parts[position].delta {
        parts[position].deltaCharge = PoolCharge(delta.byteCount, to: pool)
      }
    }
  }

  // MARK: - Changes

  /// Applies the leading changes that belong to one part. The keys must be ascending and distinct, and there must be at least one.
  ///
  /// - Returns: The number of those changes, and the part's new delta.
  mutating func applyFirst(of changes: ArraySlice<CodeChange>, for query: CodeQuery) -> (count: Int, delta: CodeDelta) {
    if parts.isEmpty { parts = [Part(segment: CodeSegment(rowKeys: [], entries: [], for: query))] }
    let first = changes[changes.startIndex].key
    let position = max(0, parts.partition { $0.segment.count > 0 && first < $0.segment.key(at: 0) } - 1)
    let end = bounds(of: position..<position + 1).upper
    let count = 1 + changes.dropFirst().prefix { change in end.map { change.key < $0 } ?? true }.count
    let delta = CodeDelta(changes.prefix(count), after: parts[position].delta, to: parts[position].segment, for: query)
    parts[position].delta = delta
    parts[position].deltaCharge = nil
    return (count, delta)
  }

  // MARK: - Compaction

  /// Returns the first part from a position on that is due for compaction, with the neighbours that are less than half as large. Those
  /// remain when a full segment grows or many rows are deleted, and would otherwise accumulate.
  func partsToCompact(from start: Int) -> Range<Int>? {
    let due = parts[start...].firstIndex { ($0.delta?.changeCount ?? 0) * Self.codesPerChange > $0.segment.count }
    guard let due else { return nil }
    func isSmall(_ position: Int) -> Bool {
      parts.indices.contains(position) && 2 * parts[position].segment.count < parts[due].segment.count
    }
    return (isSmall(due - 1) ? due - 1 : due)..<(isSmall(due + 1) ? due + 2 : due + 1)
  }

  /// Returns the range of keys of some adjacent parts. The upper bound is exclusive, and nil stands for no bound.
  func bounds(of positions: Range<Int>) -> (lower: RowKey?, upper: RowKey?) {
    (
      positions.lowerBound > 0 ? parts[positions.lowerBound].segment.key(at: 0) : nil,
      positions.upperBound < parts.count ? parts[positions.upperBound].segment.key(at: 0) : nil
    )
  }

  /// Replaces parts with segments that have all codes of their range, in order. None may be empty.
  mutating func replace(_ positions: Range<Int>, with segments: [CodeSegment]) {
    assert(segments.allSatisfy { $0.count > 0 }, "a segment's first key is the bound of its part")
    parts.replaceSubrange(positions, with: segments.map { Part(segment: $0) })
  }
}

/// Some codes in the order of their keys, ready for the kernels.
final class CodeSegment: Sendable {
  let codes: CodeBlock
  private let keys: [UInt8]
  private let keyEnds: [UInt32]

  /// Copies entries of an index. Throws XX001.
  convenience init(_ entries: CellColumn, of index: TableLayout, for query: CodeQuery) throws {
    try self.init(entries.codes(for: query)) { try index.rowKey(ofCodeAt: $0, in: entries) }
  }

  fileprivate convenience init(rowKeys: [RowKey], entries: [[UInt8]], for query: CodeQuery) {
    let block = RowBlock(keepsKeys: false)
    for entry in entries {
      entry.withUnsafeBytes { block.append(key: UnsafeRawBufferPointer(start: nil, count: 0), row: $0) }
    }
    let codes = withExtendedLifetime(block) { block.rows.codes(for: query) }
    self.init(codes) { rowKeys[$0] }
  }

  private init(_ codes: CodeBlock, key: (_ position: Int) throws -> RowKey) rethrows {
    var keys: [UInt8] = []
    var keyEnds: [UInt32] = []
    keyEnds.reserveCapacity(codes.count)
    for position in 0..<codes.count {
      try key(position).append(to: &keys)
      keyEnds.append(UInt32(keys.count))
    }
    self.codes = codes
    self.keys = keys
    self.keyEnds = keyEnds
  }

  var count: Int { keyEnds.count }
  /// The array of keys has grown by doubling.
  var byteCount: Int { 256 + codes.byteCount + 2 * keys.count + 4 * count }

  func key(at position: Int) -> RowKey {
    let start = position == 0 ? 0 : Int(keyEnds[position - 1])
    return keys.withUnsafeBytes { RowKey(UnsafeRawBufferPointer(rebasing: $0[start..<Int(keyEnds[position])])) }
  }

  fileprivate func position(of wanted: RowKey) -> Int? {
    var low = 0
    var high = count
    while low < high {
      let middle = (low + high) / 2
      if key(at: middle) < wanted { low = middle + 1 } else { high = middle }
    }
    return low < count && key(at: low) == wanted ? low : nil
  }
}

/// The entry that a row has now. It is nil if there is none.
struct CodeChange: Sendable {
  let key: RowKey
  let entry: [UInt8]?

  var byteCount: Int { key.byteCount + (entry.map { 32 + $0.count } ?? 0) }
}

/// How the entries of a range differ from its segment.
final class CodeDelta: Sendable {
  /// A change, and the position of its key in the segment.
  private typealias Placed = (change: CodeChange, position: Int?)

  /// The positions in the segment whose codes are no longer valid.
  let replaced: [Int]
  /// The codes of the new and the updated entries.
  let added: CodeSegment
  let byteCount: Int
  /// In the order of their keys. A `CodeBlock` cannot be changed, so the next delta needs the entries again.
  private let changes: [Placed]

  var changeCount: Int { changes.count }

  /// Merges an earlier delta with newer changes, whose keys are ascending and distinct.
  fileprivate init(
    _ newer: ArraySlice<CodeChange>, after earlier: CodeDelta?, to segment: CodeSegment, for query: CodeQuery
  ) {
    var older = (earlier?.changes ?? [])[...]
    var merged: [Placed] = []
    merged.reserveCapacity(older.count + newer.count)
    for change in newer {
      while let first = older.first, first.change.key < change.key { merged.append(older.removeFirst()) }
      if older.first?.change.key == change.key { older.removeFirst() }
      let position = segment.position(of: change.key)
      if change.entry != nil || position != nil { merged.append((change, position)) }
    }
    merged += older
    changes = merged
    replaced = merged.compactMap { $0.position }
    added = CodeSegment(
      rowKeys: merged.compactMap { $0.change.entry == nil ? nil : $0.change.key },
      entries: merged.compactMap { $0.change.entry }, for: query)
    byteCount = merged.reduce(added.byteCount) { $0 + 16 + $1.change.byteCount }
  }
}

/// Memory without an owner, which counts against a pool until this object is released.
private final class PoolCharge: Sendable {
  private let bytes: Int
  private let pool: MemoryPool

  init(_ bytes: Int, to pool: MemoryPool) {
    self.bytes = bytes
    self.pool = pool
    pool.overdraw(bytes)
  }

  deinit { pool.overdraw(-bytes) }
}
