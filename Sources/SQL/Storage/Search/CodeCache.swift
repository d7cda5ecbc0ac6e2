import FSPrimitives
import FSSQLTypes
import FSSchema

/// The codes of a node's approximate indexes, each as of one snapshot (Docs/Decisions/0236).
///
/// Nothing invalidates an entry. `CodeLoader` brings it to the snapshot of each search, and records the result.
///
/// The codes count against the pool of statements. They are dropped as soon as a statement lacks memory.
package final class CodeCache: Sendable {
  package struct Statistics: Sendable {
    /// The searches that have read a whole index, although they could have used its cached codes.
    package var misses = 0
    /// The entries that were read in order to bring cached codes to another snapshot, or to compact them.
    package var refreshedEntries = 0
  }

  enum Contents: Sendable {
    /// The codes are collected once the changes since the entry's snapshot are known.
    case wanted
    /// The codes did not fit. They are wanted again after some searches.
    case tooLarge(searchesLeft: Int)
    /// They have only committed rows.
    case codes(CachedCodes)
  }

  struct Entry: Sendable {
    let index: TableID
    let snapshot: Timestamp
    let contents: Contents
    fileprivate let byteCount: Int

    init(_ contents: Contents, of index: TableID, at snapshot: Timestamp) {
      self.index = index
      self.snapshot = snapshot
      self.contents = contents
      byteCount = if case .codes(let codes) = contents { codes.byteCount } else { 0 }
    }

    var hasCodes: Bool { if case .codes = contents { true } else { false } }

    /// Collecting codes takes long, so other searches may have recorded later snapshots meanwhile.
    fileprivate func supersedes(_ old: Entry) -> Bool { snapshot >= old.snapshot || hasCodes && !old.hasCodes }
  }

  /// In bytes.
  let capacity: Int
  let pool: MemoryPool
  /// The most recently used one is last.
  private let entries = SessionMutex([Entry]())
  private let counts = SessionMutex(Statistics())

  private static var entriesMax: Int { 1_024 }

  /// The cache takes up to a quarter of the pool.
  package init(in pool: MemoryPool) {
    self.pool = pool
    capacity = pool.limit / 4
    pool.addCache { [weak self] in self?.removeAll() ?? false }
  }

  package var statistics: Statistics { counts.withLock { $0 } }

  func countMiss() { counts.withLock { $0.misses += 1 } }
  func countRefreshed(entries count: Int) { counts.withLock { $0.refreshedEntries += count } }

  /// Returns whether that has released memory.
  private func removeAll() -> Bool { entries.withLock { exchange(&$0, with: []) }.contains { $0.byteCount > 0 } }

  func entry(of index: TableID) -> Entry? { entries.withLock { $0.last { $0.index == index } } }

  /// Replaces the entry of an index, unless that one is better.
  func record(_ new: Entry) {
    // What is removed is freed outside the lock.
    _ = entries.withLock { (entries: inout [Entry]) -> [Entry] in
      var removed: [Entry] = []
      if let position = entries.lastIndex(where: { $0.index == new.index }) {
        guard new.supersedes(entries[position]) else { return [] }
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
