import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// The stored tables that a plan can read at its snapshot. If they are in one shard, a local snapshot is enough
/// (Docs/Decisions/0089).
package final class ScannedTables: Sendable {
  /// The names of the stored tables of an index and of its table.
  private struct Lookup {
    let index: String
    let table: String
  }

  /// The names of the stored tables with the rows and the indexes.
  private let names: [String]
  /// The indexes whose entries the plan follows to their rows.
  private let lookups: [Lookup]
  private let resolved = SessionMutex<ReadScope?>(nil)

  /// `plans` are all parts of a statement, and `written` the tables that it changes or locks. Returns nil if the statement
  /// reads no stored table, or reads something else too.
  package init?(_ plans: [Plan], written: [TableDescriptor]) {
    var names: [Name] = []
    var lookups: [Lookup] = []
    func add(_ table: TableDescriptor, indexes: [IndexDescriptor]) {
      names.append(Name(table.storage))
      for index in indexes { if let storage = index.storage { names.append(Name(storage)) } }
    }
    var pending = plans
    while let plan = pending.popLast() {
      switch plan.operation {
      case .catalogScan: return nil
      case .scan(let scan):
        guard scan.partitions == nil else { return nil }
        add(scan.table, indexes: scan.access.indexes)
        if let index = scan.access.index?.storage, !scan.isIndexOnly, !scan.access.findsRowKeys {
          lookups.append(Lookup(index: index, table: scan.table.storage))
        }
      default: break
      }
      pending += plan.inputs
    }
    // ON CONFLICT reads unique indexes without a scan.
    for table in written {
      guard !table.isPartitioned else { return nil }
      add(table, indexes: table.indexes)
    }
    guard !names.isEmpty else { return nil }
    self.names = (names.count == 1 ? names : Set(names).sorted()).map(\.text)
    self.lookups = lookups
  }

  /// Returns nil if the directory lacks one of the tables.
  package func scope(in directory: TableDirectory) -> ReadScope? {
    let generation = directory.generation
    let known = resolved.withLock { $0 }
    if let known, known.directoryGeneration == generation { return known }
    let ids = names.compactMap { directory.table(named: $0)?.id }
    guard ids.count == names.count else { return nil }
    var indexedTables: [(index: TableID, table: TableID)] = []
    for lookup in lookups {
      guard let index = directory.table(named: lookup.index), let table = directory.table(named: lookup.table) else {
        return nil
      }
      indexedTables.append((index.id, table.id))
    }
    let scope = ReadScope(tables: ids, indexedTables: indexedTables, directoryGeneration: generation)
    resolved.withLock { $0 = scope }
    return scope
  }
}
