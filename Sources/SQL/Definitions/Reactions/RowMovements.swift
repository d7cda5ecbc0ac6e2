import FSSQLCatalog
import FSSQLTypes
import FSSchema

/// Interprets one `CatalogChange` for change feeds: which tables an online rewrite has given its copy, and below which tables the changed
/// ones were before.
struct RowMovements {
  /// What `TableDescriptor.lastCopy` has to be, for each table that has got other storage in an exchange. Sorted as the change is.
  private(set) var copies: [(table: OID, storage: CopiedStorage)] = []

  private let catalog: StoredCatalog
  /// The changed tables as they were. None of these four is ever iterated.
  private var before: [OID: TableDescriptor] = [:]
  /// The tables with rows that have been copied with the same columns, values and keys, and are still in the table or in its partitions.
  private var kept: Set<OID> = []
  /// The tables with rows that have been converted, or have left the table. A table can be in both.
  private var disturbed: Set<OID> = []
  /// By the OID of a dropped partitioned table.
  private var droppedLeaves: [OID: [OID]] = [:]

  /// `catalog` has the change.
  init(_ change: CatalogChange, in catalog: StoredCatalog) {
    self.catalog = catalog
    for versions in change.tables { before[versions.oid] = versions.old }
    for versions in change.tables where versions.new == nil {
      guard let old = versions.old, !old.isPartitioned else { continue }
      for ancestor in formerAncestors(of: old) { droppedLeaves[ancestor.oid, default: []].append(old.storageID ?? 0) }
    }
    findCopies(in: change)
  }

  /// Whether the change is the exchange of an online rewrite.
  var isExchange: Bool { !copies.isEmpty }

  /// Whether the exchange has left a table with the rows that it had, so that its feeds can follow them.
  func keepsRows(of table: OID) -> Bool { kept.contains(table) && !disturbed.contains(table) }

  /// Returns the ids of the stored tables that were dropped with a partitioned table. Named storage has the id 0.
  func leaves(ofDropped table: OID) -> [OID] { droppedLeaves[table] ?? [] }

  /// Returns the parent that a table had before the change, the parent's parent, and so on.
  func formerAncestors(of table: TableDescriptor) -> [TableDescriptor] {
    var found: [TableDescriptor] = []
    while found.count < PartitionLink.depthMax, let link = (found.last ?? table).partitionOf,
      let parent = before[link.parent] ?? catalog.table(link.parent)
    {
      found.append(parent)
    }
    return found
  }

  private mutating func findCopies(in change: CatalogChange) {
    // By the name of the destination's storage. Never iterated.
    var sources: [Name: [TableDescriptor]] = [:]
    for old in change.tables.compactMap({ $0.old }) {
      for destination in old.rewrite?.target?.destinations ?? [] {
        sources[Name(destination.table.storage), default: []].append(old)
      }
    }
    guard !sources.isEmpty else { return }
    // See `CopiedStorage.isRegrouped`. Never iterated.
    var regrouped: Set<OID> = []
    for new in change.tables.compactMap({ $0.new }) {
      guard let origins = sources[Name(new.storage)] else { continue }
      let keepsRows = origins.allSatisfy { Self.keepsRows(of: $0, in: new) }
      let receivers: [OID] = [new.oid] + catalog.ancestors(of: new).map { $0.oid }
      let shown = catalog.logicalTable(of: new).oid
      for origin in origins {
        let former: [TableDescriptor] = [origin] + formerAncestors(of: origin)
        for table in former {
          if keepsRows, receivers.contains(table.oid) { kept.insert(table.oid) } else { disturbed.insert(table.oid) }
        }
        if let formerlyShown = former.first(where: { !$0.isGeneratedPartition }), formerlyShown.oid != shown {
          regrouped.formUnion([formerlyShown.oid, shown])
        }
      }
      let ids = origins.compactMap { $0.storageID }
      copies.append((new.oid, CopiedStorage(name: new.storage, sources: ids, keepsRows: keepsRows)))
    }
    guard isExchange else { return }
    // The storage of a partitioned table has no rows, but its name identifies the table to feeds and bookmarks.
    for versions in change.tables {
      guard let old = versions.old, let new = versions.new, new.isPartitioned, new.storage !== old.storage else {
        continue
      }
      let ids = [old.storageID].compactMap { $0 }
      copies.append((new.oid, CopiedStorage(name: new.storage, sources: ids, keepsRows: keepsRows(of: new.oid))))
    }
    for position in copies.indices where regrouped.contains(copies[position].table) {
      copies[position].storage.isRegrouped = true
    }
  }

  /// The rows of typed storage have another form in feeds, and its name ends with the exchange.
  private static func keepsRows(of source: TableDescriptor, in destination: TableDescriptor) -> Bool {
    func keyNames(of table: TableDescriptor) -> [String]? {
      table.primaryKey?.columns.map { table.column($0.id).name }
    }
    return source.typedStorage == nil && source.rewrite?.target?.conversions.isEmpty == true
      && source.hasSameColumns(as: destination) && keyNames(of: source) === keyNames(of: destination)
  }
}
