import FSSQLCatalog
import FSSQLTypes

/// The most recently loaded catalog of each database on one lane.
final class LaneCatalogs: Sendable {
  /// A catalog is not evicted while a session holds this.
  final class Pin: Sendable {}

  private struct Entry {
    var catalog = StoredCatalog.empty
    weak var pin: Pin?
    /// A value of `State.clock`.
    var lastUse = 0
  }

  private struct State {
    /// Iterated only if followed by a sort, or where the order does not matter.
    var entries: [DatabaseDescriptor: Entry] = [:]
    var clock = 0
    /// The databases of whose catalogs a session is reading a large part.
    var loading: Set<OID> = []
  }

  private let budget: CatalogBudget
  /// Plans refer to their catalogs, and so are removed with them.
  private let plans: PlanCache
  private let state = SessionMutex(State())

  init(_ budget: CatalogBudget, plans: PlanCache) {
    self.budget = budget
    self.plans = plans
    budget.add(self)
  }

  subscript(database: DatabaseDescriptor) -> StoredCatalog {
    state.withLock { $0.entries[database]?.catalog } ?? .empty
  }

  /// The size of the definitions of the largest catalog, in bytes.
  var largestDefinitionBytes: Int {
    state.withLock { state in state.entries.values.reduce(0) { max($0, $1.catalog.size.definitions) } }
  }

  func pin(_ database: DatabaseDescriptor) -> (catalog: StoredCatalog, pin: Pin) {
    state.withLock { state in
      state.clock += 1
      var entry = state.entries[database] ?? Entry()
      let pin = entry.pin ?? Pin()
      entry.pin = pin
      entry.lastUse = state.clock
      state.entries[database] = entry
      return (entry.catalog, pin)
    }
  }

  /// Returns the cached catalog instead if it has the same version. Otherwise calls `noteChange` under the lock.
  func publish(_ catalog: StoredCatalog, of database: DatabaseDescriptor, noteChange: () -> Void) -> StoredCatalog {
    // Releasing a catalog can take long, so the previous one outlives the lock.
    let (previous, isReplaced) = state.withLock { state -> (StoredCatalog, Bool) in
      let cached = state.entries[database]?.catalog ?? .empty
      if cached !== StoredCatalog.empty, cached.version == catalog.version,
        !cached.isProvisional || catalog.isProvisional
      {
        return (cached, false)
      }
      state.entries[database, default: Entry()].catalog = catalog
      noteChange()
      return (cached, true)
    }
    guard isReplaced else { return previous }
    plans.removePlans(of: database.oid, notMadeWith: catalog)
    if database == .standard, !catalog.isProvisional { removeDatabases(missingFrom: catalog) }
    return catalog
  }

  /// Evicts the catalogs that no session uses, from the least recently used on. That of the default database always stays.
  func evictUnused(while isNeeded: () -> Bool) {
    let unused = state.withLock { state in
      state.entries.compactMap { $0.value.pin == nil ? (database: $0.key, lastUse: $0.value.lastUse) : nil }
    }
    for (database, _) in unused.sorted(by: { $0.lastUse < $1.lastUse }) where isNeeded() { evict(database) }
  }

  private func removeDatabases(missingFrom list: StoredCatalog) {
    for database in state.withLock({ Array($0.entries.keys) })
    where list.database(named: database.name)?.oid != database.oid {
      if evict(database), !list.hasObject(database.oid) { budget.forget(dropped: database) }
    }
  }

  @discardableResult private func evict(_ database: DatabaseDescriptor) -> Bool {
    guard database != .standard else { return false }
    let removed = state.withLock { state in
      state.entries[database]?.pin == nil ? state.entries.removeValue(forKey: database)?.catalog : nil
    }
    guard removed != nil else { return false }
    plans.removePlans(of: database.oid, notMadeWith: .empty)
    return true
  }

  // MARK: - Large loads

  /// Returns false if another session is reading a large part of this catalog. Otherwise `endLoad` must follow.
  func beginLoad(of database: OID) -> Bool { state.withLock { $0.loading.insert(database).inserted } }

  func endLoad(of database: OID) { state.withLock { _ = $0.loading.remove(database) } }

  /// Called after a session has trapped, which may have had a turn. At worst, two sessions then load one catalog.
  func endAllLoads() { state.withLock { $0.loading = [] } }
}
