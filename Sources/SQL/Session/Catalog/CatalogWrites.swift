import FSSQLCatalog

/// One write to a catalog.
struct WrittenEntry {
  let key: CatalogKey
  /// Nil for a deletion.
  let row: [UInt8]?
  /// What the row was encoded from, if that is known.
  let source: CatalogEntry?
}

/// The keys that a transaction has written in its catalog.
struct CatalogWrites {
  /// In order, without those that were rolled back to a savepoint.
  private(set) var keys: [CatalogKey] = []
  /// The keys that have been written or rolled back since the transaction last loaded its catalog.
  private(set) var unloaded: [CatalogKey] = []
  /// The last write of each entry among `unloaded`. Nil if they have to be read from the node: after a rollback, or if they are many or
  /// large.
  private(set) var unloadedEntries: [WrittenEntry]? = []
  /// The rows of the version that the commit replaces, and of the one that it writes.
  var versions: (replaced: [UInt8]?, written: [UInt8])?
  /// The keys that may stand for unused storage even if the transaction commits.
  private var released: [CatalogKey] = []
  var copies = StorageCopies()
  var resets = FeedResets()
  /// Nil until the first write of an object or of statistics.
  var growth: CatalogGrowth?

  private static let unloadedEntriesMax = 32

  mutating func add(_ write: WrittenEntry) {
    let key = write.key
    keys.append(key)
    unloaded.append(key)
    if key.isEntry {
      unloadedEntries?.removeAll { $0.key == key }
      unloadedEntries?.append(write)
      let isLarge = write.row?.count ?? 0 >= CatalogRow.largeBytes
      if isLarge || unloadedEntries?.count ?? 0 > Self.unloadedEntriesMax { unloadedEntries = nil }
    }
    switch key {
    case .claim where write.row == nil, .droppedDatabase: released.append(key)
    default: break
    }
  }

  mutating func noteLoaded() {
    unloaded = []
    unloadedEntries = []
    growth?.noteLoaded()
  }

  /// `count` is the number of `keys` at the savepoint.
  mutating func rollBack(toCount count: Int) {
    precondition(count <= keys.count, "the writes before a savepoint last as long as the savepoint")
    unloaded += keys[count...]
    unloadedEntries = nil
    released += keys[count...].filter { if case .claim = $0 { true } else { false } }
    keys.removeSubrange(count...)
    growth?.rollBack(toPosition: count)
    resets.rollBack(toPosition: count)
  }

  /// Forgets all writes, and returns the keys that the sweeper has to examine.
  mutating func finish(hasCommitted: Bool) -> [CatalogKey] {
    if !hasCommitted { rollBack(toCount: 0) }
    return exchange(&self, with: CatalogWrites()).released
  }
}
