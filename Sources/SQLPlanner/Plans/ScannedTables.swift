import FSAPI
import FSSQLCatalog
import FSSchema
import Synchronization

/// The stored tables that a plan can read at its snapshot. If they are in one shard, a local snapshot is enough
/// (Docs/Decisions/0089).
package final class ScannedTables: Sendable {
  private struct Resolved {
    let directoryGeneration: UInt64
    let ids: [TableID]
  }

  /// The tables of the row API, and the names of the tables that store the rows and indexes of SQL.
  private let nativeIDs: [TableID]
  private let names: [String]
  private let resolved = Mutex<Resolved?>(nil)

  /// `plans` are all parts of a statement, and `written` the tables that it changes or locks. Returns nil if the statement
  /// reads no stored table, or reads something else too.
  init?(_ plans: [Plan], written: [TableDescriptor]) {
    var nativeIDs: Set<TableID> = []
    var names: Set<String> = []
    func add(_ table: TableDescriptor, indexes: [IndexDescriptor]) {
      if let native = table.native {
        nativeIDs.insert(native.id)
      } else {
        names.insert(table.storage)
        names.formUnion(indexes.compactMap(\.storage))
      }
    }
    var pending = plans
    while let plan = pending.popLast() {
      switch plan.operation {
      case .catalogScan: return nil
      case .scan(let scan): add(scan.table, indexes: scan.access.index.map { [$0] } ?? [])
      default: break
      }
      pending += plan.inputs
    }
    // ON CONFLICT reads unique indexes without a scan.
    for table in written { add(table, indexes: table.indexes) }
    guard !nativeIDs.isEmpty || !names.isEmpty else { return nil }
    self.nativeIDs = nativeIDs.sorted()
    self.names = names.sorted()
  }

  /// Returns the IDs of the tables, or none if the directory lacks one of them.
  package func ids(in directory: TableDirectory) -> [TableID] {
    let generation = directory.generation
    if let known = resolved.withLock({ $0 }), known.directoryGeneration == generation { return known.ids }
    let found = names.compactMap { directory.table(named: $0)?.id }
    let ids = found.count == names.count ? nativeIDs + found : []
    resolved.withLock { $0 = Resolved(directoryGeneration: generation, ids: ids) }
    return ids
  }
}
