import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// What the definitions of partitions and of partitioned tables must satisfy.
enum PartitionRequirements {
  /// Throws unless the tables still form a tree if `table` becomes a partition of `parent`.
  static func checkPlace(of table: TableDescriptor, below parent: TableDescriptor, in catalog: StoredCatalog) throws {
    guard table.partitionOf == nil else { throw SQLError(.wrongObjectType, "\"\(table.name)\" is already a partition") }
    guard !table.usesInheritance else {
      throw SQLError(
        .wrongObjectType, "cannot attach \"\(table.name)\" as a partition, because it has a parent or a child")
    }
    let above: [TableDescriptor] = [parent] + catalog.ancestors(of: parent)
    guard !above.contains(where: { $0.oid == table.oid }) else {
      throw SQLError(.duplicateTable, "table \"\(table.name)\" cannot be a partition of itself")
    }
    guard table.oid.isTemporary == parent.oid.isTemporary else {
      throw SQLError(.wrongObjectType, "a table and its partitions must all be temporary, or all be permanent")
    }
    let height: Int = catalog.descendants(of: table.oid).last.map { catalog.ancestors(of: $0).count } ?? 0
    guard above.count + height <= PartitionLink.depthMax else {
      throw SQLError(.statementTooComplex, "partitions can be nested at most \(PartitionLink.depthMax) levels deep")
    }
  }

  /// Throws unless an existing table has the parent's columns and checks.
  static func checkDefinition(of table: TableDescriptor, against parent: TableDescriptor, _ editor: SchemaEditor) throws
  {
    for column in table.columns where !parent.columns.contains(where: { $0.name === column.name }) {
      throw SQLError(
        .datatypeMismatch,
        "table \"\(table.name)\" contains column \"\(column.name)\" not found in parent \"\(parent.name)\"")
    }
    for column in parent.columns { try check(column, existsIn: table) }
    let copier = try DefinitionCopier(fromParent: parent, to: table, editor)
    for (column, position) in zip(parent.columns, copier.positions) {
      guard try copier.isSame(column.generation, as: table.columns[position].generation) else {
        throw SQLError(
          .datatypeMismatch, "column \"\(column.name)\" must be generated in the same way as in the parent")
      }
    }
    for check in parent.checks {
      guard let own = table.checks.first(where: { $0.name === check.name }),
        try copier.isSame(check.expression, as: own.expression)
      else {
        throw SQLError(
          .datatypeMismatch, "table \"\(table.name)\" must have the parent's check constraint \"\(check.name)\"")
      }
    }
    for trigger in table.triggers { try checkHasNoTransitionTables(trigger) }
    let tree: [OID] = [table.oid] + editor.names.catalog.stored.descendants(of: table.oid).map { $0.oid }
    for key in parent.foreignKeys where tree.contains(key.parent) {
      throw SQLError(
        .featureNotSupported,
        "cannot attach table \"\(table.name)\" as a partition because it is referenced by foreign key \"\(key.name)\"")
    }
  }

  /// Throws 42804 or 42P21 unless a table has a parent's column.
  static func check(_ column: ColumnDescriptor, existsIn table: TableDescriptor) throws {
    func difference(_ property: String) -> String {
      "child table \"\(table.name)\" has different \(property) for column \"\(column.name)\""
    }
    guard let own = table.columns.first(where: { $0.name === column.name }) else {
      throw SQLError(.datatypeMismatch, "child table is missing column \"\(column.name)\"")
    }
    guard own.type.oid == column.type.oid, own.modifier == column.modifier else {
      throw SQLError(.datatypeMismatch, difference("type"))
    }
    guard own.collation == column.collation else { throw SQLError(SQLState("42P21"), difference("collation")) }
    guard own.isNotNull || !column.isNotNull else {
      throw SQLError(.datatypeMismatch, "column \"\(column.name)\" in child table must be marked NOT NULL")
    }
  }

  /// Throws if ALTER TABLE cannot make a change because the table is partitioned or a partition.
  static func check(_ change: Syntax.TableChange, of table: TableDescriptor, isOnly: Bool, in catalog: StoredCatalog)
    throws
  {
    switch change {
    case .addColumn where table.partitionOf != nil:
      throw SQLError(.wrongObjectType, "cannot add column to a partition")
    case .dropColumn(let name, _, _), .alterColumn(let name, .setType): try table.checkIsOutsidePartitionKey(name)
    case .addConstraint(let constraint) where table.isPartitioned:
      guard case .foreignKey = constraint.kind, isOnly || !constraint.checksExistingRows else { return }
      throw SQLError(
        .wrongObjectType, "cannot use ONLY or NOT VALID for a foreign key of partitioned table \"\(table.name)\"",
        hint: catalog.isDistributed(table)
          ? "The table is distributed. Omit NOT VALID. Writers then wait until the rows are checked." : nil)
    case .addIndexConstraint where table.isPartitioned:
      throw SQLError.unsupported(
        "ADD CONSTRAINT … USING INDEX on a partitioned table",
        hint: catalog.isDistributed(table)
          ? "The table is distributed. Keep the unique index, which enforces the same rule, or omit USING INDEX." : nil)
    case .alterColumn(let name, .setNotNull(false)):
      guard let parent = table.partitionOf.flatMap({ catalog.table($0.parent) }), parent.isNotNull(name) else { return }
      throw SQLError.inherited("drop NOT NULL of column \"\(name)\"", of: table)
    case .dropConstraint(let name, _, _):
      guard table.inheritsConstraint(named: name, from: table.partitionOf.flatMap { catalog.table($0.parent) }) else {
        return
      }
      throw SQLError.inherited("drop constraint \"\(name)\"", of: table)
    case .alterConstraint(let name, _, _)
    where table.foreignKeys.contains(where: { $0.name === name && $0.inheritedFrom != nil }):
      throw SQLError.inherited("alter constraint \"\(name)\"", of: table, .objectNotInPrerequisiteState)
    default: break
    }
  }

  /// Throws 0A000 for a trigger that no table of a partition tree can have.
  static func checkHasNoTransitionTables(_ trigger: TriggerDescriptor) throws {
    guard trigger.isForEachRow, trigger.oldTable != nil || trigger.newTable != nil else { return }
    throw SQLError.unsupported("a row trigger with transition tables on a partition or a partitioned table")
  }

  /// Throws unless the partitions can enforce the table's constraints. Each partition has only its own index entries, so equal
  /// values of a unique index must lead to the same partition.
  static func checkConstraints(of table: TableDescriptor) throws {
    guard let key = table.partitionKey else { return }
    if table.checks.contains(where: { $0.isNoInherit == true }) {
      throw SQLError(.invalidTableDefinition, "cannot add NO INHERIT constraint to partitioned table \"\(table.name)\"")
    }
    for index in table.allIndexes {
      if index.isExclusion { throw SQLError.unsupported("an exclusion constraint on a partitioned table") }
      for column in key.columns where index.isDeclaredUnique {
        let isCovered = index.columns.contains { (own: IndexDescriptor.Column) -> Bool in
          guard own.id == column.id, own.id != 0 else { return false }
          let collation: Collation? = own.collation ?? table.column(own.id).collation
          let usual: Collation? = Collation(of: column.type)
          return (collation ?? usual) == (column.collation ?? usual)
        }
        guard !isCovered else { continue }
        let lacked = column.id == 0 ? "an expression" : "column \"\(table.column(column.id).name)\""
        throw SQLError(
          .featureNotSupported, "unique constraint on partitioned table must include all partitioning columns",
          detail: "The partition key of table \"\(table.name)\" has \(lacked).")
      }
    }
  }
}

extension TableDescriptor {
  /// Throws 42P16 if the partition key uses the column.
  func checkIsOutsidePartitionKey(_ name: String) throws {
    guard partitionKey?.usedColumns.contains(where: { column($0).name === name }) == true else { return }
    throw SQLError(
      .invalidTableDefinition,
      "cannot change column \"\(name)\" because it is part of the partition key of relation \"\(self.name)\"")
  }
}
