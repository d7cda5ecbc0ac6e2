import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// A partitioned table as one statement uses it (Docs/Decisions/0138).
///
/// The plan has a single node for the table. The executor asks this object for the plan of a partition when it first reaches that
/// partition, so no cost grows with the partitions that are pruned. A partition's plan has the same `ColumnID`s as the table's, in
/// the partition's own order, so all expressions of the statement apply to it unchanged.
///
/// A table with inheritors has a tree too (Docs/Decisions/0230). Its *leaves* are then the table itself and all its inheritors. They
/// can have further columns, and no row is routed.
///
/// Only the binder changes a tree. Afterwards, sessions share it.
package final class PartitionTree {
  /// The table that the statement names.
  package struct Root {
    package let table: TableDescriptor
    /// Nil unless the table is partitioned.
    package let level: PartitionLevel?
  }

  package let root: Root
  /// One column for each of the root's.
  package let columns: [ColumnID]
  /// The column with the OID of each row's partition.
  package let tableOID: ColumnID
  /// Set by ONLY, unless the table is distributed. A scan then finds no rows.
  package private(set) var excludesPartitions = false
  /// For a modification: whether a partition has a BEFORE trigger for its rows, the ids of the root's columns in SET, and whether
  /// ON CONFLICT names its arbiters.
  private(set) var interceptsRows = false
  private var assigned: [UInt16] = []
  var hasConflictTarget = false
  package let catalog: StoredCatalog
  /// The statement's columns, at least up to `tableOID`.
  private let statementColumns: [ColumnInfo]
  /// For each inheritor, one column for each of its own. Never iterated.
  private var inheritorColumns: [OID: [ColumnID]] = [:]
  /// The positions of the root's columns that an inheritor lets be null. Never iterated.
  private(set) var nullablePositions: Set<Int> = []

  package init(_ table: TableDescriptor, columns: [ColumnID], alias: String, depth: Int, _ binder: Binder) throws {
    let catalog = binder.names.catalog.stored
    self.catalog = catalog
    self.columns = columns
    root = Root(
      table: table, level: table.isPartitioned ? try PartitionLevel(table, columns: columns, in: catalog, binder) : nil)
    tableOID = binder.newColumn("tableoid", of: alias, type: .oid, depth: depth)
    for inheritor in catalog.inheritors(of: table) {
      binder.context.charge(work: 8 * inheritor.columns.count)
      var ids = [ColumnID?](repeating: nil, count: inheritor.columns.count)
      for (position, own) in try inheritor.positions(ofColumnsOf: table).enumerated() {
        ids[own] = columns[position]
        if !inheritor.columns[own].isNotNull { nullablePositions.insert(position) }
      }
      inheritorColumns[inheritor.oid] = zip(ids, inheritor.columns).map {
        $0 ?? binder.newColumn($1, of: inheritor, alias: alias, depth: depth)
      }
    }
    statementColumns = binder.columns
  }

  /// Leaves out the partitions if the name by which the statement reaches the table says so.
  func applyOnly(of name: Syntax.Name) {
    if catalog.excludesChildren(of: root.table, named: name) { excludesPartitions = true }
  }

  /// All tables that can have rows, before any pruning.
  package var leaves: [TableDescriptor] {
    root.level == nil ? [root.table] + catalog.inheritors(of: root.table) : catalog.leaves(of: root.table)
  }

  /// Returns one column for each of a leaf's. Those that the root has too are among `columns`.
  package func columns(of leaf: TableDescriptor) throws -> [ColumnID] {
    try inheritorColumns[leaf.oid] ?? arranged(columns, for: leaf)
  }

  /// Returns a table of the tree, as of the plan's catalog. Throws XX001.
  package func table(_ oid: OID) throws -> TableDescriptor {
    guard case .table(let table)? = catalog.relation(oid) else { throw SQLError.invalidCatalog }
    return table
  }

  /// Binds the key of a partition that is itself partitioned.
  package func level(of table: TableDescriptor, _ context: any PlanningContext) throws -> PartitionLevel {
    try PartitionLevel(table, columns: arranged(columns, for: table), in: catalog, binder(context))
  }

  /// Puts one element for each of the root's columns into the order of a partition's.
  package func arranged<Element>(_ elements: [Element], for table: TableDescriptor) throws -> [Element] {
    try root.table.positions(ofColumnsOf: table).map { elements[$0] }
  }

  package func binder(_ context: any PlanningContext) -> Binder {
    let binder = Binder(context, names: context.cachedNames)
    binder.continueStatement(with: statementColumns)
    return binder
  }

  // MARK: - Writing

  /// Tells the binder about the functions that writing to any partition can call, because they decide how the whole statement runs.
  func prepareToWrite(_ events: [TriggerEvent], assigning assigned: [UInt16], _ binder: Binder) throws {
    self.assigned = assigned
    // An update can move a row, which deletes and inserts it.
    let possible: [TriggerEvent] = events.contains(.update) && root.level != nil ? [.insert, .update, .delete] : events
    let snapshot = binder.names.catalog
    for table in root.level == nil ? leaves : catalog.descendants(of: root.table.oid) {
      binder.context.charge(work: 16)
      for trigger in table.triggers where trigger.isForEachRow && trigger.events.contains(where: possible.contains) {
        binder.noteRoutine(isVolatile: trigger.timing == .before)
        if trigger.timing == .before { interceptsRows = true }
      }
      for expression in table.storedExpressions + table.triggers.compactMap({ $0.condition }) {
        for routine in expression.objects.compactMap({ snapshot.routine($0) }) {
          binder.noteRoutine(routine.volatility)
        }
      }
    }
  }

  /// Returns the constraints, the indexes and the row triggers of one leaf.
  package func rules(of leaf: TableDescriptor, _ context: any PlanningContext) throws -> (TableRules, TriggerRules?) {
    let binder = binder(context)
    var rules = try binder.rules(for: leaf, columns: columns(of: leaf))
    rules.partition = try PartitionConstraint(rules, in: catalog, binder)
    rules.routedFrom = root.table.oid
    var table = leaf
    table.triggers.removeAll { !$0.isForEachRow }
    let updated = try leaf.columnIDs(assigned, of: root.table)
    rules.noteUpdate(assigning: updated)
    return (rules, try binder.triggers(of: table, for: [.insert, .update, .delete], assigned: updated))
  }

  /// Returns a modification of one leaf that has the root's order of columns. Each new row must belong to that leaf.
  package func modification(of leaf: TableDescriptor, for whole: Modification, _ context: any PlanningContext) throws
    -> Modification
  {
    var change = whole
    if let conflict = whole.onConflict {
      change = try upsert(into: leaf, for: whole, conflict, values: whole.values, context)
      change.buffersInput = whole.buffersInput
      return change
    }
    (change.rules, change.triggers) = try rules(of: leaf, context)
    // An UPDATE keeps the key with which its row was routed.
    if change.source != nil { change.rules.partition = nil }
    change.partitions = nil
    change.source?.table = leaf
    change.source?.partitions = nil
    if !change.rules.generated.isEmpty { change.addGeneratedValues() }
    return change
  }

  /// Returns an INSERT with ON CONFLICT for one leaf. Without `values`, it reads its new rows from the columns `conflict.excluded`.
  package func upsert(
    into leaf: TableDescriptor, for whole: Modification, _ conflict: Modification.OnConflict,
    values: [Expression]? = nil, _ context: any PlanningContext
  ) throws -> Modification {
    var own = conflict
    own.excluded = try arranged(conflict.excluded, for: leaf)
    own.values = try conflict.values.map { try arranged($0, for: leaf) }
    own.usedPositions = nil
    if hasConflictTarget {
      own.arbiters = conflict.arbiters.compactMap { catalog.index(of: leaf, inheriting: $0)?.oid }
    } else {
      let indexes = leaf.allIndexes.filter { ($0.isUnique || $0.conflicts != nil) && $0.isValid }
      guard !indexes.contains(where: { $0.isDeferrable }) else {
        throw SQLError(
          .objectNotInPrerequisiteState, "ON CONFLICT cannot use a deferrable constraint of \"\(leaf.name)\"")
      }
      own.arbiters = indexes.map { $0.oid }
    }
    let (rules, triggers) = try rules(of: leaf, context)
    var change = whole
    change.rules = rules
    change.triggers = triggers
    change.onConflict = own
    let excluded: [Expression] = zip(own.excluded, leaf.columns).map {
      Expression(.column($0), type: $1.type, modifier: $1.modifier)
    }
    change.values = values ?? excluded
    change.partitions = nil
    change.buffersInput = false
    change.addGeneratedValues()
    return change
  }
}

/// A partitioned table with its key bound.
package struct PartitionLevel {
  package let table: TableDescriptor
  package let map: PartitionMap
  /// One for each column of the key.
  package let keys: [Expression]

  /// `columns` has one element for each of the table's.
  init(_ table: TableDescriptor, columns: [ColumnID], in catalog: StoredCatalog, _ binder: Binder) throws {
    let map = try catalog.partitionMap(of: table.oid)
    self.table = table
    self.map = map
    keys = try map.key.columns.map { (key: PartitionKey.Column) -> Expression in
      guard let stored = key.expression else { return binder.reference(columns[table.position(ofColumn: key.id)]) }
      let folder = ConstantFolder(binder.context, charging: MemoryReservation(binder.context.memory))
      return try folder.fold(binder.resolvingUnknown(binder.bind(stored, in: table, columns: columns)))
    }
    try map.checkCollators()
  }
}

/// The condition that the rows of a partition satisfy: each ancestor routes them toward it.
package final class PartitionConstraint {
  /// From the parent upward. Their keys use the columns of the partition's rules.
  package let ancestors: [PartitionLevel]

  /// Returns nil unless the table is a partition.
  package init?(_ rules: TableRules, in catalog: StoredCatalog, _ binder: Binder) throws {
    guard rules.table.partitionOf != nil else { return nil }
    ancestors = try catalog.ancestors(of: rules.table).map { (ancestor: TableDescriptor) -> PartitionLevel in
      let columns = try rules.table.positions(ofColumnsOf: ancestor).map { rules.columns[$0] }
      return try PartitionLevel(ancestor, columns: columns, in: catalog, binder)
    }
  }
}
