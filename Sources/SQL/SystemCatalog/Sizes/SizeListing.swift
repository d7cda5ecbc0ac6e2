import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// `fs_sizes`: the size of each table and secondary index with all its partitions, and what a rebuild would save
/// (Docs/Operating/Sizes.md).
///
/// Any role sees the sizes, as with `pg_relation_size`. A saving depends on the contents, so it is only estimated for a role that may
/// maintain the table.
enum SizeListing {
  /// The storage of a relation in one table that has rows.
  private struct Part {
    let table: TableDescriptor
    let index: IndexDescriptor?
  }

  /// A table that is no partition, or an index that is no part of another one.
  private struct Item {
    let root: TableDescriptor
    let index: IndexDescriptor?
    /// The table on which the relation is defined. It differs from the root for an index that only a partition has.
    let table: TableDescriptor
    let parts: [Part]
  }

  /// A smaller saving is not worth a rebuild, and could be an error of the estimate.
  private static let savedBytesMin: Int64 = 64 << 10
  private static let savedPercentMin: Int64 = 10

  static let tables: [SystemTable] = [
    SystemTable(
      12_262, "fs_sizes",
      "relid:oid table_relid:oid schema_name:name table_name:name name:name kind:text partitions:int4 bytes:int8 saving:int8 "
        + "rebuild:text",
      keys: ["table_relid": .parent, "table_name": .relationName]
    ) { view in try rows(view) }
  ]

  private static func rows(_ view: SystemView) throws -> [SystemTable.Row] {
    let roots = view.sources.tables.filter { $0.partitionOf == nil && !$0.oid.isTemporary }
    let items: [Item] = roots.flatMap { self.items(of: $0, in: view.catalog.stored) }
    let wantsSavings = view.wantedColumns.contains("saving") || view.wantedColumns.contains("rebuild")
    guard wantsSavings || view.wantedColumns.contains("bytes") else { return items.map { row(of: $0, view) } }

    let names: [String] = items.flatMap { $0.parts }.map { $0.index?.storage ?? $0.table.storage }
    var measured = try StoredSizes(view.session).sizes(ofStorage: names)[...]
    let estimates = try wantsSavings && view.node.isFinalized(at: .fourth)
    var rows: [SystemTable.Row] = []
    for item in items {
      let sizes = Array(measured.prefix(item.parts.count))
      measured = measured.dropFirst(item.parts.count)
      let bytes: Int64 = sizes.reduce(0, +)
      var row = row(of: item, view)
      row["bytes"] = .int(bytes)
      if estimates, let saving = try saving(of: item, sizes: sizes, view) {
        row["saving"] = .int(saving)
        if saving > 0 { row["rebuild"] = .text(statement(rebuilding: item, view)) }
      } else {
        row["saving"] = .null
      }
      rows.append(row)
    }
    return rows
  }

  /// Returns the table, and then the indexes of the table and those that only a partition has.
  private static func items(of root: TableDescriptor, in catalog: StoredCatalog) -> [Item] {
    let leaves = catalog.leaves(of: root)
    let rows = leaves.map { Part(table: $0, index: nil) }
    var items = [Item(root: root, index: nil, table: root, parts: rows)]
    for table in [root] + catalog.descendants(of: root.oid) {
      for index in table.indexes where index.inheritedFrom == nil {
        let parts: [Part] = catalog.leaves(of: table).compactMap { leaf in
          let own: IndexDescriptor? = leaf.oid == table.oid ? index : copy(of: index, in: leaf, catalog)
          return own.map { Part(table: leaf, index: $0) }
        }
        items.append(Item(root: root, index: index, table: table, parts: parts))
      }
    }
    return items
  }

  /// The primary key of a partition can be the copy of a unique index. It has no storage of its own.
  private static func copy(of index: IndexDescriptor, in leaf: TableDescriptor, _ catalog: StoredCatalog)
    -> IndexDescriptor?
  {
    catalog.index(of: leaf, inheriting: index.oid).flatMap { $0.storage == nil ? nil : $0 }
  }

  private static func row(of item: Item, _ view: SystemView) -> SystemTable.Row {
    let root = item.root
    let kind = item.index != nil ? "index" : root.materialized != nil ? "materialized view" : "table"
    let oid: OID = item.index?.oid ?? root.oid
    let name: String = item.index?.name ?? root.name
    let partitions: Int = item.table.isPartitioned ? item.parts.count : 0
    return [
      "relid": .integer(oid), "table_relid": .integer(root.oid), "schema_name": view.schemaName(root.schema),
      "table_name": .text(root.name), "name": .text(name), "kind": .text(kind), "partitions": .integer(partitions),
    ]
  }

  /// Returns nil if the role may not know the saving, and 0 if that is small. `sizes` has the bytes of each part.
  private static func saving(of item: Item, sizes: [Int64], _ view: SystemView) throws -> Int64? {
    let tables: [Securable] = ([item.root] + item.parts.map { $0.table }).map {
      view.access.securable(guarding: .table($0), view.catalog)
    }
    guard try view.access.allows({ tables.allSatisfy($0.maintains) }) else { return nil }
    let bytes: Int64 = sizes.reduce(0, +)
    guard bytes > savedBytesMin, item.index?.isValid ?? true else { return 0 }
    var saved = 0.0
    for (part, size) in zip(item.parts, sizes) where size > 0 {
      let estimate = try RebuildEstimate(of: part.table, index: part.index, view)
      saved += Double(size) * (try estimate.savedShare(weight: Double(size) / Double(bytes)))
    }
    let saving = Int64(saved)
    return saving >= savedBytesMin && saving >= bytes / 100 * savedPercentMin ? saving : 0
  }

  private static func statement(rebuilding item: Item, _ view: SystemView) -> String {
    let schema = view.catalog.schema(item.table.schema)?.name ?? ""
    let name = [schema, item.index?.name ?? item.root.name].map(Quoting.identifier).joined(separator: ".")
    if let index = item.index {
      // A concurrent build cannot enforce an exclusion constraint or a deferrable key.
      return index.conflicts == nil ? "REINDEX INDEX CONCURRENTLY \(name)" : "REINDEX INDEX \(name)"
    }
    return item.root.materialized == nil
      ? "CALL fs_rewrite(\(Quoting.literal(name)), '')" : "REFRESH MATERIALIZED VIEW \(name)"
  }
}
