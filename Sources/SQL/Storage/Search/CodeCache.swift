import FSAPI
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables
import FSVectors

/// The codes of a node's approximate indexes, ready for the kernels (Docs/Decisions/0236).
///
/// Nothing invalidates an entry. A search asks the shards whether the index is the same at the entry's snapshot and at its own, as the
/// result cache does. Collecting the codes costs more than one search, so it is done only for an index that has shown itself unchanged:
///
///     no entry, or changed ─► read, and note the snapshot ─► unchanged: read and copy ─► unchanged: use the copy
///
/// The codes count against the pool of statements. They are dropped as soon as a statement lacks memory.
package final class CodeCache: Sendable {
  enum Contents: Sendable {
    case unchanged
    case tooLarge
    case codes(CachedCodes)
  }

  private struct Entry: Sendable {
    let index: TableID
    let snapshot: Timestamp
    let contents: Contents

    var byteCount: Int { if case .codes(let codes) = contents { codes.byteCount } else { 0 } }
  }

  /// In bytes.
  let capacity: Int
  private let pool: MemoryPool
  /// The most recently used one is last.
  private let entries = SessionMutex([Entry]())

  private static var entriesMax: Int { 1_024 }

  /// The cache takes up to a quarter of the pool.
  package init(in pool: MemoryPool) {
    self.pool = pool
    capacity = pool.limit / 4
    pool.addCache { [weak self] in self?.removeAll() ?? false }
  }

  /// Returns whether that has released memory.
  private func removeAll() -> Bool { entries.withLock { exchange(&$0, with: []) }.contains { $0.byteCount > 0 } }

  /// A serializable transaction has to make its reads in order to validate them.
  private static func applies(to index: TableID, _ storage: StorageTransaction) -> Bool {
    !index.isTemporary && storage.isolation != .serializable && !storage.hasWritten(to: index)
  }

  /// Returns what is known about an index at the statement's snapshot. Nil if it may have changed.
  func find(_ layout: TableLayout, _ environment: any StorageEnvironment) throws -> Contents? {
    let index = layout.stored.id
    let storage = environment.storage
    guard Self.applies(to: index, storage), let entry = entries.withLock({ $0.last { $0.index == index } }) else {
      return nil
    }
    #if PLANTED_BUGS
      if PlantedBug.rankedScanTrustsCache.isPlanted { return entry.contents }
    #endif
    guard try storage.isUnchanged(ReadExtent(whole: index, at: entry.snapshot)) else {
      // A reader with an old snapshot leaves the entry to the others.
      if storage.statementSnapshot ?? .zero > entry.snapshot { note(.unchanged, of: layout, environment) }
      return nil
    }
    note(entry.contents, of: layout, environment)
    return entry.contents
  }

  /// Notes that the statement has read an index, unless the cache knows the index already.
  func noteRead(of layout: TableLayout, _ environment: any StorageEnvironment) {
    let index = layout.stored.id
    let isKnown = entries.withLock { $0.contains { $0.index == index } }
    if !isKnown { note(.unchanged, of: layout, environment) }
  }

  func add(_ builder: CachedCodes.Builder, of layout: TableLayout, _ environment: any StorageEnvironment) {
    note(.codes(CachedCodes(builder, in: pool)), of: layout, environment)
  }

  /// Records the contents of an index at the statement's snapshot, unless those at a later one are known.
  func note(_ contents: Contents, of layout: TableLayout, _ environment: any StorageEnvironment) {
    let index = layout.stored.id
    guard Self.applies(to: index, environment.storage), let snapshot = environment.storage.statementSnapshot else {
      return
    }
    let new = Entry(index: index, snapshot: snapshot, contents: contents)
    // What is removed is freed outside the lock.
    _ = entries.withLock { (entries: inout [Entry]) -> [Entry] in
      var removed: [Entry] = []
      if let position = entries.lastIndex(where: { $0.index == index }) {
        guard entries[position].snapshot <= snapshot else { return [] }
        removed.append(entries.remove(at: position))
      }
      var bytes = entries.reduce(new.byteCount) { $0 + $1.byteCount }
      while !entries.isEmpty, bytes > capacity || entries.count >= Self.entriesMax {
        bytes -= entries[0].byteCount
        removed.append(entries.removeFirst())
      }
      entries.append(new)
      return removed
    }
  }
}

/// All codes of an index, and the keys of their rows. The pool pays for them until the last search has released them.
final class CachedCodes: Sendable {
  struct Segment: Sendable {
    let codes: CodeBlock
    fileprivate var keys: [UInt8] = []
    fileprivate var keyEnds: [UInt32] = []

    func key(at position: Int) -> RowKey {
      let start = position == 0 ? 0 : Int(keyEnds[position - 1])
      return keys.withUnsafeBytes { RowKey(UnsafeRawBufferPointer(rebasing: $0[start..<Int(keyEnds[position])])) }
    }
  }

  /// The session pays for the codes while it collects them.
  final class Builder {
    fileprivate var segments: [Segment] = []
    fileprivate let memory: MemoryReservation
    private let bytesMax: Int

    init(bytesMax: Int, _ account: MemoryAccount) {
      self.bytesMax = min(bytesMax, account.availableBytes / 2)
      memory = MemoryReservation(account)
    }

    /// Returns false if the codes take too much memory.
    func append(_ codes: CodeBlock, of entries: CellColumn, in index: TableLayout) throws -> Bool {
      var segment = Segment(codes: codes)
      segment.keyEnds.reserveCapacity(entries.count)
      for position in 0..<entries.count {
        guard case .value(let entry) = entries[position] else { preconditionFailure("each cell is an entry") }
        try index.rowKey(ofCode: entry).append(to: &segment.keys)
        segment.keyEnds.append(UInt32(segment.keys.count))
      }
      // An array grows by doubling.
      let bytes = codes.byteCount + 2 * segment.keys.count + 4 * entries.count
      guard memory.bytes + bytes <= bytesMax, (try? memory.add(bytes)) != nil else { return false }
      segments.append(segment)
      return true
    }
  }

  let segments: [Segment]
  let byteCount: Int
  private let pool: MemoryPool

  fileprivate init(_ builder: Builder, in pool: MemoryPool) {
    segments = builder.segments
    byteCount = builder.memory.bytes
    self.pool = pool
    builder.memory.releaseAll()
    pool.overdraw(byteCount)
  }

  deinit { pool.overdraw(-byteCount) }
}
