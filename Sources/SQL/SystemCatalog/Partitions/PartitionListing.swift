import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// What the system tables say about partitioned tables and their partitions.
enum PartitionListing {
  /// The value of `pg_class.relpartbound`. `pg_get_expr` replaces it with the bound of the table that it is given.
  static let boundNode = "{PARTITIONBOUNDSPEC}"

  static let tables: [SystemTable] = [
    SystemTable("pg_inherits", keys: ["inhrelid": .source, "inhparent": .partitioned]) { view in
      view.sources.userRelations.flatMap { (relation: Relation) -> [SystemTable.Row] in
        if case .table(let table) = relation, table.usesInheritance { return InheritanceListing.parentRows(of: table) }
        guard let parent = relation.partitionParent else { return [] }
        return [["inhrelid": .integer(relation.identity.oid), "inhparent": .integer(parent), "inhseqno": .int(1)]]
      }
    },
    SystemTable("pg_partitioned_table", keys: ["partrelid": .source]) { view in
      try view.sources.tables.filter { $0.isPartitioned }.map {
        try keyRow($0.oid, view.catalog.stored.partitionMap(of: $0.oid))
      }
    },
  ]

  private static func keyRow(_ oid: OID, _ map: PartitionMap) -> SystemTable.Row {
    let key = map.key
    func vector(of type: SQLType, _ value: (PartitionKey.Column) -> OID) -> Datum {
      .array(SQLArray(key.columns.map { Datum.integer(value($0)) }, of: type, lowerBound: 0))
    }
    let expressions: [String] = key.expressions.map { $0.text }
    var row: SystemTable.Row = ["partrelid": .integer(oid), "partnatts": .integer(key.columns.count)]
    row["partstrat"] = .text(String(key.strategy.rawValue.prefix(1)))
    row["partdefid"] = map.defaultPosition.map { Datum.integer(map.partitions[$0].oid) }
    row["partattrs"] = vector(of: .int2) { OID($0.id) }
    row["partclass"] = vector(of: .oid) {
      OperatorClass.oid(named: nil, for: $0.type, key.strategy == .hash ? .hash : .btree)
    }
    row["partcollation"] = vector(of: .oid) { ($0.collation ?? Collation(of: $0.type))?.oid ?? 0 }
    if !expressions.isEmpty { row["partexprs"] = .text("ROW(\(expressions.joined(separator: ", ")))") }
    return row
  }

  /// Completes a row of `pg_class`.
  static func describe(_ relation: Relation, in row: inout SystemTable.Row, _ catalog: CatalogSnapshot) {
    let isTable = relation.kind == .table
    if relation.partitionParent != nil {
      row["relispartition"] = .bool(true)
      if isTable { row["relpartbound"] = .text(boundNode) }
    }
    guard relation.hasPartitionKey else { return }
    row["relkind"] = .text(isTable ? "p" : "I")
    row["relfilenode"] = .int(0)
    row["relhassubclass"] = .bool(!catalog.partitions(of: relation).isEmpty)
    if isTable { row["relam"] = .int(0) }
  }

  /// Completes the rows that a table has in `pg_constraint`.
  static func describeConstraints(_ rows: [SystemTable.Row], of table: TableDescriptor, _ catalog: CatalogSnapshot)
    -> [SystemTable.Row]
  {
    guard table.isPartitioned || table.partitionOf != nil else { return rows }
    let parent: TableDescriptor? = table.partitionOf.flatMap { catalog.table($0.parent) }
    return rows.map { (given: SystemTable.Row) -> SystemTable.Row in
      var row = given
      let name: String = row["conname"]?.string ?? ""
      let key: ForeignKeyDescriptor? = table.foreignKeys.first { $0.name === name }
      if key != nil, table.isPartitioned { row["connoinherit"] = .bool(false) }
      guard table.inheritsConstraint(named: name, from: parent) else { return row }
      if let index = table.allIndexes.first(where: { $0.name === name && $0.constraint != nil }) {
        // The parent's index need not have a constraint.
        guard let above = parent?.allIndexes.first(where: { $0.oid == index.inheritedFrom })?.constraint else {
          return row
        }
        row["conparentid"] = .integer(above)
      }
      if let above = key?.inheritedFrom { row["conparentid"] = .integer(above) }
      row["conislocal"] = .bool(false)
      row["coninhcount"] = .int(1)
      row["connoinherit"] = .bool(false)
      return row
    }
  }
}

extension Relation {
  /// The table or the index of which this one is a partition.
  var partitionParent: OID? {
    switch self {
    case .table(let table): table.partitionOf?.parent
    case .index(let index, _): index.inheritedFrom
    default: nil
    }
  }

  /// Whether this is a partitioned table, or an index of one.
  var hasPartitionKey: Bool {
    switch self {
    case .table(let table), .index(_, let table): table.isPartitioned
    default: false
    }
  }
}

extension CatalogSnapshot {
  /// Returns the direct partitions of a table or an index, sorted by OID.
  func partitions(of relation: Relation) -> [Relation] {
    guard case .index(let index, let table) = relation else {
      return stored.partitions(of: relation.identity.oid).map { .table($0) }
    }
    let attached = stored.partitions(of: table.oid).compactMap { (partition: TableDescriptor) -> Relation? in
      partition.allIndexes.first { $0.inheritedFrom == index.oid }.map { Relation.index($0, of: partition) }
    }
    return attached.sorted { $0.identity.oid < $1.identity.oid }
  }
}
