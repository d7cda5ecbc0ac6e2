import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// Reads the rows of locked partitions, to check that a change of the tree keeps them valid.
struct PartitionValidator {
  private let editor: SchemaEditor
  private var catalog: StoredCatalog { editor.names.catalog.stored }

  /// One ancestor, which must send every row to `child`.
  private struct Level {
    let keys: [Expression]
    let map: PartitionMap
    let child: OID
  }

  init(_ editor: SchemaEditor) { self.editor = editor }

  /// Throws 23514 unless the ancestors of a partition route all of its rows to it. `constraint` starts the message.
  func checkPlacement(ofRowsBelow oid: OID, constraint: String) throws {
    guard let partition = editor.names.catalog.table(oid) else { throw SQLError.droppedConcurrently }
    for leaf in catalog.leaves(of: partition) {
      let binder = Binder(editor.statement, names: editor.names)
      let ids = binder.scope(for: leaf).columns
      var levels: [Level] = []
      var read: [UInt16] = []
      var child = oid
      for ancestor in catalog.ancestors(of: partition) {
        let map = try catalog.partitionMap(of: ancestor.oid)
        let columns: [ColumnID] = try leaf.positions(ofColumnsOf: ancestor).map { ids[$0] }
        levels.append(
          Level(
            keys: try binder.rule(for: map.key.asIndex, of: ancestor, columns: columns).keys, map: map, child: child))
        read += try leaf.columnIDs(map.key.usedColumns, of: ancestor)
        child = ancestor.oid
      }
      let positions: [Int] = read.map { leaf.position(ofColumn: $0) }
      try editor.rebuilder.copier(from: leaf).forEachBatch(positions: positions, skipsRepeats: false) { rows in
        let batch = Batch(columns: ids, rows: rows)
        guard try levels.reversed().allSatisfy({ try accepts(batch, $0) }) else {
          throw SQLError(.checkViolation, "\(constraint) \"\(leaf.name)\" is violated by some row").naming(
            leaf, editor.statement)
        }
      }
    }
  }

  /// Throws 23514 unless another form of a table's key leaves each row in its partition. The key runs as the table's owner.
  func checkPlacement(in table: TableDescriptor, by key: PartitionKey) throws {
    let map = try catalog.partitionMap(of: table.oid)
    for partition in catalog.partitions(of: table.oid) {
      for leaf in catalog.leaves(of: partition) {
        let binder = Binder(editor.statement, names: editor.names)
        let ids = binder.scope(for: leaf).columns
        let columns: [ColumnID] = try leaf.positions(ofColumnsOf: table).map { ids[$0] }
        let keys = try binder.rule(for: key.asIndex, of: table, columns: columns).keys
        let level = Level(keys: keys, map: map, child: partition.oid)
        let positions: [Int] = try leaf.columnIDs(key.usedColumns, of: table).map { leaf.position(ofColumn: $0) }
        try editor.rebuilder.copier(from: leaf).forEachBatch(positions: positions, skipsRepeats: false) { rows in
          let batch = Batch(columns: ids, rows: rows)
          if try editor.session.authority.building([key.asIndex], of: table, { try accepts(batch, level) }) { return }
          throw SQLError(
            .checkViolation,
            "with the current regular expressions, some row of \"\(leaf.name)\" belongs to another partition of \"\(table.name)\"",
            hint: "Move such rows to another table, run the command again, and insert them again."
          ).naming(leaf, editor.statement)
        }
      }
    }
  }

  private func accepts(_ batch: Batch, _ level: Level) throws -> Bool {
    editor.node.charge(work: 32 * batch.count)
    let keys = try Evaluator(ExecutionContext(editor.statement, parameters: [])).vectors(level.keys, batch)
    return (0..<batch.count).allSatisfy { (row: Int) -> Bool in
      level.map.position(of: keys.map { $0[row] }).map { level.map.partitions[$0].oid } == level.child
    }
  }

  /// Throws 23503 if a foreign key to an ancestor refers to one of a partition's rows.
  func checkIsNotReferenced(_ partition: TableDescriptor) throws {
    for ancestor in catalog.ancestors(of: partition) {
      for (child, key) in editor.names.catalog.references(to: ancestor) {
        guard let index = catalog.index(of: partition, inheriting: key.parentIndex) else {
          throw SQLError.invalidCatalog
        }
        var narrowed = key
        narrowed.parent = partition.oid
        narrowed.parentColumns = try partition.columnIDs(key.parentColumns, of: ancestor)
        narrowed.parentIndex = index.oid
        let referencing = try editor.locking(.againstWriters).lockTable(child.oid)
        try editor.locking(.againstWriters).hierarchy.lockPartitions(below: child.oid)
        try editor.rebuilder.lookUpParents(by: narrowed, of: referencing) { found, _ in
          guard found.missing.count < found.values.count else { return }
          var error = SQLError(
            .foreignKeyViolation,
            "removing partition \"\(partition.name)\" violates foreign key constraint \"\(key.name)\"",
            detail: "A row is still referenced from table \"\(child.name)\".")
          error.constraint = key.name
          throw error
        }
      }
    }
  }
}
