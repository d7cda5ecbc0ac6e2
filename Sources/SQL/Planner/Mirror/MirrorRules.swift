import FSSQLCatalog
import FSSQLTypes

/// The bound expressions of a table's `RewriteTarget` (Docs/Internals/Mirrored-writes.md). They are not part of any plan: each writer of
/// the table binds them when it first needs them.
package struct MirrorRules {
  /// How a column of the destinations gets its value.
  package struct Column {
    /// The position of the source's column with the same name.
    package let sourcePosition: Int
    /// Reads `sourceColumns`. Nil if the column keeps its value.
    package let conversion: Expression?
  }

  package struct Destination {
    /// The table and its indexes.
    package let rules: TableRules
    /// Only those NOT NULL and CHECK constraints that a row can violate although its source satisfies its own.
    package let changedConstraints: TableRules
    /// The indexes of such exclusion constraints and deferrable keys.
    package let changedConflictIndexes: [OID]
  }

  /// The rows for which the rules are meant.
  package enum Rows {
    case new
    /// These need not satisfy a constraint that is NOT VALID.
    case existing
  }

  package let source: TableDescriptor
  package let sourceColumns: [ColumnID]
  package let columns: [Column]
  package let destinations: [Destination]
  /// See `RewriteTarget.partitionMap`.
  package let map: PartitionMap?
  /// A table whose only purpose is to name the storage of `RewriteTarget.sources`.
  package let sources: TableDescriptor?

  /// Returns nil if the table has no target.
  package init?(_ source: TableDescriptor, for rows: Rows, _ context: any PlanningContext) throws {
    guard let target = source.rewrite?.target else { return nil }
    let binder = Binder(context, names: context.cachedNames)
    let tables = target.tables(standingFor: source)
    let first = tables[0]
    let sourceIDs = binder.newColumns(of: source, alias: source.name, depth: 0)
    var columns: [Column] = []
    var changed: Set<UInt16> = []
    for (column, position) in zip(first.columns, try source.positions(ofColumnsOf: first)) {
      var conversion: Expression?
      if let stored = target.conversions.first(where: { $0.column === column.name })?.value {
        conversion = try binder.assign(stored: binder.bind(stored, in: source, columns: sourceIDs), to: column)
      }
      if conversion != nil || column.collation != source.columns[position].collation { changed.insert(column.id) }
      columns.append(Column(sourcePosition: position, conversion: conversion))
    }
    let ids = binder.newColumns(of: first, alias: source.name, depth: 0)
    self.source = source
    self.columns = columns
    sourceColumns = sourceIDs
    destinations = try tables.map { try Destination($0, columns: ids, changed: changed, of: source, for: rows, binder) }
    map = try target.partitionMap()
    try map?.checkCollators()
    sources = target.sources.map { storage in
      TableDescriptor(
        oid: source.oid, schema: source.schema, name: source.name, owner: source.owner, columns: [], lastColumn: 0,
        storage: storage)
    }
  }

  /// Returns the rules for a `ConflictFinder` in each destination that has to check this index.
  package func conflictRules(ofIndex oid: OID) -> [TableRules] {
    destinations.filter { $0.changedConflictIndexes.contains(oid) }.map { destination in
      var rules = destination.rules
      rules.indexes.removeAll { $0.index.oid != oid }
      return rules
    }
  }
}

extension MirrorRules.Destination {
  /// `changed` has the ids of the columns whose values or comparisons differ from those in the source.
  fileprivate init(
    _ table: TableDescriptor, columns ids: [ColumnID], changed: Set<UInt16>, of source: TableDescriptor,
    for rows: MirrorRules.Rows, _ binder: Binder
  ) throws {
    let indexes = try table.indexes.map { try binder.rule(for: $0, of: table, columns: ids) }
    rules = TableRules(table: table, columns: ids, checks: [], indexes: indexes)

    var checked = table
    checked.checks.removeAll { changed.isDisjoint(with: $0.expression.columns) || rows == .existing && !$0.isValidated }
    for (position, own) in try source.positions(ofColumnsOf: table).enumerated()
    where source.columns[own].isNotNull && !changed.contains(table.columns[position].id) {
      checked.columns[position].isNotNull = false
    }
    let checks = try checked.checks.map { try binder.condition($0.expression, in: table, columns: ids) }
    changedConstraints = TableRules(table: checked, columns: ids, checks: checks, indexes: [])

    // A destination's index has the current regular expressions, under which other rows can conflict.
    let alike = try source.indexes.filter { index in
      try index.conflicts != nil && !index.expressions.contains { try binder.usesPCRE2($0, in: source) }
    }
    let enforced: [[String]] = alike.map { index in
      index.usedColumns.map { source.column($0).name }
    }
    changedConflictIndexes = table.indexes.compactMap { (index: IndexDescriptor) -> OID? in
      guard index.conflicts != nil else { return nil }
      let names: [String] = index.usedColumns.map { table.column($0).name }
      return enforced.contains(where: { $0 === names }) && changed.isDisjoint(with: index.usedColumns) ? nil : index.oid
    }
  }
}
