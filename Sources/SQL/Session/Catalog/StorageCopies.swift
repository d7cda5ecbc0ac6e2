import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// The stored tables that a transaction has filled by rewriting or converting a table.
///
/// In the change feed, a rewrite looks like a truncation that insertions follow. The commit therefore lists its copies in one row of
/// the catalog, whose change tells a slot that those rows are not new. A table whose rows the transaction has also changed is left out.
///
/// The row also has the options of TRUNCATE: their negated flags stand for the source of the empty storage.
package struct StorageCopies {
  /// The id of each copy's source, by the copy's id. Never iterated.
  package typealias Sources = [Int: Int]

  /// It includes the copies that were rolled back to a savepoint, because no table refers to their ids.
  private var copies: [(table: OID?, source: Int, target: Int)] = []
  /// The copied rows of each table, which the transaction counts among its changed ones. Never iterated.
  private var copiedRows: [OID: Int] = [:]

  package static let key = "copies"
  /// The id that stands for named storage.
  package static let namedStorageID = 0

  package static func id(of table: TableDescriptor) -> Int {
    StorageName.parse(table.storage)?.id.map { Int($0) } ?? namedStorageID
  }

  mutating func add(_ rewrite: StorageEvents.Rewrite) {
    let table = rewrite.new.oid
    guard !table.isTemporary else { return }
    copies.append((table, Self.id(of: rewrite.old), Self.id(of: rewrite.new)))
    copiedRows[table, default: 0] += rewrite.rowCount
  }

  mutating func add(truncated table: TableDescriptor, _ options: TruncateOptions) {
    guard !options.isEmpty, !table.oid.isTemporary else { return }
    copies.append((nil, -Int(options.rawValue), Self.id(of: table)))
  }

  /// The transaction has locked the catalog's version, so no other one holds the row.
  func write(in transaction: SQLTransaction) throws {
    guard !copies.isEmpty else { return }
    var changed = Set(transaction.changedRows.tables.filter { $0.rows > copiedRows[$0.oid, default: 0] }.map { $0.oid })
    try addSiblings(to: &changed, in: transaction.stored)
    var sources = Sources()
    for copy in copies where copy.table.map(changed.contains) != true { sources[copy.target] = copy.source }
    let catalog = ServiceTable(transaction.database.catalogName, transaction.node)
    try catalog?.write([(Self.key, sources.json)], in: transaction.storage)
  }

  /// A consumer cannot truncate one partition of a distributed table. If one is left out, all are, and the whole table is sent again.
  /// Throws 0A000 if the others have not been copied.
  private func addSiblings(to changed: inout Set<OID>, in catalog: StoredCatalog) throws {
    var seen: Set<OID> = []
    for oid in copies.compactMap({ $0.table }) where changed.contains(oid) {
      guard let partition = catalog.table(oid), partition.isGeneratedPartition else { continue }
      let table = catalog.logicalTable(of: partition)
      guard seen.insert(table.oid).inserted else { continue }
      let leaves: [OID] = catalog.leaves(of: table).map { $0.oid }
      guard leaves.allSatisfy({ copiedRows[$0] != nil }) else {
        throw SQLError.unsupported(
          "changing rows of distributed table \"\(table.name)\" and rewriting only some of its partitions in one transaction",
          hint: "Use separate transactions.")
      }
      changed.formUnion(leaves)
    }
  }

  /// Returns the id of the stored table from which a table's rows come, through any number of copies.
  package static func origin(of table: TableDescriptor, in sources: Sources) -> Int {
    var origin = id(of: table)
    for _ in 0..<sources.count {
      guard let source = sources[origin] else { break }
      origin = source
    }
    return origin
  }
}

extension TruncateOptions {
  /// `origin` is a result of `StorageCopies.origin`.
  package init(origin: Int) { self.init(rawValue: UInt8(clamping: -origin)) }
}
