import FSPrimitives
import FSSQLCatalog
import FSSQLExecutor
import FSSQLStorage
import FSSQLTypes

/// The counters of a lane's result cache.
package struct ResultCacheStatistics: Sendable {
  /// The cacheable queries that were answered from the cache, and those that had to be executed.
  package var hits = 0
  package var misses = 0
  /// The approximate memory of all entries.
  package var bytes = 0
}

/// The recent results of a lane's queries (Docs/Decisions/0058). Nothing invalidates an entry; `CachedQuery` checks it before each
/// use.
final class ResultCache: Sendable {
  /// Everything that a result depends on, except the rows of tables.
  struct Key: Hashable, Sendable {
    /// A hash of everything below but the types.
    let digest: UInt64
    let text: [UInt8]
    /// The statement's position in the text.
    let position: Int
    let parameterTypes: [SQLType]?
    let parameters: OuterValues
    /// The database, the versions of its catalog and of the directory, the settings and the users.
    let scope: [UInt8]

    static func == (a: Key, b: Key) -> Bool {
      a.digest == b.digest && a.position == b.position && a.parameters == b.parameters
        && a.parameterTypes == b.parameterTypes && a.text.hasSameBytes(as: b.text) && a.scope.hasSameBytes(as: b.scope)
    }

    func hash(into hasher: inout Hasher) { hasher.combine(digest) }
  }

  struct Entry: Sendable {
    let rows: Batch
    let extent: ReadExtent
    /// Includes the key.
    let byteCount: Int
  }

  /// Entries are added to the young generation, and return to it when they are used. Once it has half of the capacity, it replaces
  /// the old one.
  private struct Generation {
    /// Never iterated.
    private(set) var entries: [Key: Entry] = [:]
    private(set) var bytes = 0

    @discardableResult mutating func replace(_ key: Key, with entry: Entry?) -> Entry? {
      let old = entry.map { entries.updateValue($0, forKey: key) } ?? entries.removeValue(forKey: key)
      bytes += (entry?.byteCount ?? 0) - (old?.byteCount ?? 0)
      return old
    }
  }

  private struct State {
    var young = Generation()
    var old = Generation()
    var statistics = ResultCacheStatistics()

    /// Returns the evicted entries, so that they can be freed outside the lock.
    mutating func add(_ entry: Entry, for key: Key, capacity: Int) -> Generation? {
      old.replace(key, with: nil)
      young.replace(key, with: nil)
      defer { young.replace(key, with: entry) }
      return young.bytes + entry.byteCount > capacity / 2
        ? exchange(&old, with: exchange(&young, with: Generation())) : nil
    }
  }

  /// In bytes.
  let capacity: Int
  private let state = SessionMutex(State())

  init(capacity: Int) { self.capacity = capacity }

  var entryBytesMax: Int { min(1 << 20, capacity / 8) }

  var statistics: ResultCacheStatistics {
    state.withLock { state in
      var statistics = state.statistics
      statistics.bytes = state.young.bytes + state.old.bytes
      return statistics
    }
  }

  func entry(for key: Key, _ counter: any WorkCounter) -> Entry? {
    let found = state.withLock { state -> (entry: Entry?, evicted: Generation?) in
      if let entry = state.young.entries[key] { return (entry, nil) }
      guard let entry = state.old.entries[key] else { return (nil, nil) }
      return (entry, state.add(entry, for: key, capacity: capacity))
    }
    release(found.evicted, counter)
    return found.entry
  }

  /// Keeps an existing entry with a later snapshot.
  func add(_ entry: Entry, for key: Key, _ counter: any WorkCounter) {
    let evicted = state.withLock { state in
      state.young.entries[key]?.extent.snapshot ?? .zero > entry.extent.snapshot
        ? nil : state.add(entry, for: key, capacity: capacity)
    }
    release(evicted, counter)
  }

  /// Freeing half of the cache takes too long for the lane.
  private func release(_ evicted: Generation?, _ counter: any WorkCounter) {
    if let evicted { withExtendedLifetime(evicted) { counter.leaveLane() } }
  }

  func count(isHit: Bool) { state.withLock { if isHit { $0.statistics.hits += 1 } else { $0.statistics.misses += 1 } } }
}
