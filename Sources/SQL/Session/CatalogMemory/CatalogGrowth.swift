import FSSQLCatalog
import FSSQLTypes

/// Keeps what a transaction adds to its database's catalog within the `CatalogBudget`. All sizes are estimates of memory, in bytes.
///
/// Each write is checked against the transaction's version of the catalog. Concurrent transactions do not see each other's writes, so the
/// commit checks again against the latest version. Until then, the session pays for the entries that it has written.
final class CatalogGrowth {
  private let budget: CatalogBudget
  private let database: DatabaseMemory
  private let memory: MemoryReservation
  /// The size of the last write of each entry. Iterated only where the order does not matter.
  private var written: [CatalogKey: Int] = [:]
  private var undoLog: [(position: Int, key: CatalogKey, bytes: Int?)] = []
  /// The entries that have been written since the transaction last loaded its catalog, and what they add to it.
  private var unloaded: [CatalogKey: Int] = [:]
  private var unloadedGrowth = CatalogSize()
  /// The lowest limit of the writes that have added something, and the version against which the first was checked.
  private var checked: (limit: Int, version: [UInt8]?)?

  /// A rename, a new owner, TRUNCATE and even some drops can enlarge an object by this much.
  private static let smallChangeBytes = 512

  init(of database: DatabaseDescriptor, _ node: NodeClient) {
    budget = node.engine.catalogBudget
    self.database = budget.memory(of: database)
    memory = MemoryReservation(node.memory)
  }

  /// Precedes the write of an object or of statistics. `position` is the number of the transaction's earlier writes. Throws 53200.
  func noteWrite(
    of key: CatalogKey, _ json: [UInt8]?, position: Int, to catalog: StoredCatalog, _ node: NodeClient,
    _ statement: StatementContext
  ) throws {
    let bytes = json.map(CatalogRow.byteCount(ofJSON:)) ?? 0
    let growth = bytes - (unloaded[key] ?? catalog.byteCount(of: key))
    if json != nil, case .object(let oid) = key {
      if let limit = limit(forGrowing: oid, by: growth, in: catalog, statement) {
        try check(catalog.size.definitions + unloadedGrowth.definitions + growth, against: limit)
        checked = checked.map { (min($0.limit, limit), $0.version) } ?? (limit, catalog.version)
      }
      // A replacement of the same size needs memory too, for as long as any session retains the old version.
      let isRemoval = statement.freesSpace && growth < 0
      if !isRemoval { try budget.admit(.definition, of: database, in: node) }
    }
    try memory.resize(to: memory.bytes + bytes - (written[key] ?? 0))
    undoLog.append((position, key, written.updateValue(bytes, forKey: key)))
    unloaded[key] = bytes
    unloadedGrowth.add(growth, for: key)
  }

  /// Returns the size that all definitions may have after this write, or nil if the write is always allowed.
  ///
  /// Small changes can use a reserve, also in a database that was already over its limit when the node first loaded it. Any user can
  /// use that reserve up, so it does not limit drops, TRUNCATE or a superuser.
  private func limit(forGrowing oid: OID, by growth: Int, in catalog: StoredCatalog, _ statement: StatementContext)
    -> Int?
  {
    guard growth > 0 else { return nil }
    let isSmall =
      catalog.hasObject(oid) && (growth <= Self.smallChangeBytes || catalog.byteCount(of: .object(oid)) == 0)
    guard isSmall else { return budget.definitionBytesMax }
    guard !statement.freesSpace, !statement.memory.isSuperuser() else { return nil }
    return max(budget.definitionBytesMax, database.firstDefinitionBytes) + budget.definitionBytesMax / 16
  }

  private func check(_ bytes: Int, against limit: Int) throws {
    guard bytes > limit else { return }
    throw SQLError.catalogMemory(
      "The definitions in this database would take \(bytes >> 10) KiB, and the limit is \(budget.definitionBytesMax >> 10) KiB.",
      remedy: "Drop unused objects or comments")
  }

  /// Returns whether the statistics stay within their limit if this entry is written.
  func hasSpace(forStatistics json: [UInt8], of table: OID, in catalog: StoredCatalog) -> Bool {
    let key = CatalogKey.statistics(table)
    let growth = CatalogRow.byteCount(ofJSON: json) - (unloaded[key] ?? catalog.byteCount(of: key))
    return catalog.size.statistics + unloadedGrowth.statistics + growth <= budget.statisticsBytesMax
  }

  func noteLoaded() {
    unloaded = [:]
    unloadedGrowth = CatalogSize()
  }

  /// Forgets the writes from this position on. The catalog must be loaded before the next write.
  func rollBack(toPosition position: Int) {
    while let last = undoLog.last, last.position >= position {
      // A replaced entry can have been larger, and memory that has been released cannot always be reserved again.
      let released = (written[last.key] ?? 0) - (last.bytes ?? 0)
      memory.shrink(to: max(0, memory.bytes - released))
      written[last.key] = last.bytes
      undoLog.removeLast()
    }
  }

  /// Throws 53200 if the transaction would take the latest committed version over the limit.
  func checkCommit(onto version: [UInt8]?, load latest: () throws -> StoredCatalog) throws {
    guard let checked, checked.version != version else { return }
    let catalog = try latest()
    var growth = CatalogSize()
    for (key, bytes) in written { growth.add(bytes - catalog.byteCount(of: key), for: key) }
    if growth.definitions > 0 { try check(catalog.size.definitions + growth.definitions, against: checked.limit) }
  }
}
