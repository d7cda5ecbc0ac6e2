import FSSQLCatalog

/// The keys that a transaction has written in its catalog.
struct CatalogWrites {
  /// In order, without those that were rolled back to a savepoint.
  private(set) var keys: [CatalogKey] = []
  /// The keys that have been written or rolled back since the transaction last loaded its catalog.
  private(set) var unloaded: [CatalogKey] = []
  /// The keys that may stand for unused storage even if the transaction commits.
  private var released: [CatalogKey] = []
  var copies = StorageCopies()
  /// Nil until the first write of an object or of statistics.
  var growth: CatalogGrowth?

  mutating func add(_ key: CatalogKey, isDeletion: Bool) {
    keys.append(key)
    unloaded.append(key)
    switch key {
    case .claim where isDeletion, .droppedDatabase: released.append(key)
    default: break
    }
  }

  mutating func noteLoaded() {
    unloaded = []
    growth?.noteLoaded()
  }

  /// `count` is the number of `keys` at the savepoint.
  mutating func rollBack(toCount count: Int) {
    precondition(count <= keys.count, "the writes before a savepoint last as long as the savepoint")
    unloaded += keys[count...]
    released += keys[count...].filter { if case .claim = $0 { true } else { false } }
    keys.removeSubrange(count...)
    growth?.rollBack(toPosition: count)
  }

  /// Forgets all writes, and returns the keys that the sweeper has to examine.
  mutating func finish(hasCommitted: Bool) -> [CatalogKey] {
    if !hasCommitted { rollBack(toCount: 0) }
    return exchange(&self, with: CatalogWrites()).released
  }
}
