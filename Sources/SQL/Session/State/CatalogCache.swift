import FSSQLCatalog
import FSSQLTypes
import FSTables

/// Holds what a session has derived from objects of the catalog, for as long as the catalog and the directory stay the same.
struct CatalogCache<Value> {
  /// It usually has a few entries, and searching those costs less than hashing a key.
  private var values = SortedMap<OID, Value>()
  private var catalog: StoredCatalog?
  private var directory: TableDirectory?

  private static var countMax: Int { 1_000 }

  /// Empties the cache unless it was filled from the current transaction's catalog, or if it is full. It must precede each
  /// lookup.
  mutating func validate(for transaction: SQLTransaction) {
    let stored = transaction.stored
    let current = transaction.node.directory
    guard catalog !== stored || directory !== current || values.count >= Self.countMax else { return }
    if !values.isEmpty { values = SortedMap() }
    catalog = stored
    directory = current
  }

  subscript(oid: OID) -> Value? {
    get { values[oid] }
    set { values[oid] = newValue }
  }
}
