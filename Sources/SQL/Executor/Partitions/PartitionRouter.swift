import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Finds the leaf of a partitioned table to which a row belongs. Rows have the table's columns.
package final class PartitionRouter {
  private let tree: PartitionTree
  private let root: PartitionSelector
  /// Set if the table is itself a partition.
  private let checker: PartitionChecker?
  private let levels: PartitionCache<PartitionSelector>
  private let context: ExecutionContext

  package init(_ tree: PartitionTree, _ rules: TableRules, _ context: ExecutionContext) throws {
    guard let level = tree.root.level else { preconditionFailure("only a partitioned table routes rows") }
    self.tree = tree
    self.context = context
    root = PartitionSelector(level, columns: tree.columns, context)
    checker = PartitionChecker(rules, context)
    levels = PartitionCache(context)
  }

  /// Throws 23514 if there is no such leaf.
  package func leaf(for row: [Datum]) throws -> TableDescriptor {
    try checker?.check(row)
    var selector = root
    while true {
      guard let oid = try selector.partition(for: row) else { throw try selector.missingPartition(for: row) }
      let table = try tree.table(oid)
      guard table.isPartitioned else { return table }
      selector = try levels.value(for: oid) {
        PartitionSelector(try tree.level(of: table, context.environment.planning), columns: tree.columns, context)
      }
    }
  }
}

/// Checks that rows belong to a partition. Rows have the partition's columns.
final class PartitionChecker {
  private let rules: TableRules
  private let ancestors: [PartitionSelector]
  private let context: ExecutionContext
  /// The ids of the columns that the check reads.
  let usedColumns: [UInt16]

  /// Returns nil if the rules have no partition constraint.
  init?(_ rules: TableRules, _ context: ExecutionContext) {
    guard let levels = rules.partition?.ancestors else { return nil }
    let keys: [Expression] = levels.flatMap { $0.keys }
    self.rules = rules
    ancestors = levels.map { PartitionSelector($0, columns: rules.columns, context) }
    usedColumns = zip(rules.table.columns, rules.columns).compactMap { column, id in
      keys.contains { $0.freeColumns.contains(id) } ? column.id : nil
    }
    self.context = context
  }

  func contains(_ row: [Datum]) throws -> Bool {
    // From the top down, because a key's expression may fail for the rows that a higher level excludes.
    for position in ancestors.indices.reversed() {
      // As in PostgreSQL, a default partition without siblings has no constraint, so the action of a foreign key evaluates no key.
      if ancestors[position].level.map.defaultPosition == 0 { continue }
      let child = position == 0 ? rules.table.oid : ancestors[position - 1].level.table.oid
      guard try ancestors[position].partition(for: row) == child else { return false }
    }
    return true
  }

  /// Throws 23514.
  func check(_ row: [Datum]) throws {
    guard try !contains(row) else { return }
    let message = "new row for relation \"\(rules.table.name)\" violates partition constraint"
    throw try rules.violation(.checkViolation, message, by: row, context.environment)
  }
}

/// Computes the key that a row has at one level, and finds its partition there.
private final class PartitionSelector {
  let level: PartitionLevel
  private let columns: [ColumnID]
  /// The positions in a row of those parts of the key that are columns.
  private let positions: [Int]
  /// For a key with expressions. Set by the first use.
  private var compiled: (row: VectorSet, keys: ExpressionList)?
  private let context: ExecutionContext

  init(_ level: PartitionLevel, columns: [ColumnID], _ context: ExecutionContext) {
    self.level = level
    self.columns = columns
    self.context = context
    positions = level.keys.compactMap { key in key.column.flatMap { columns.firstIndex(of: $0) } }
  }

  func partition(for row: [Datum]) throws -> OID? {
    context.environment.charge(work: 16)
    return level.map.position(of: try key(of: row)).map { level.map.partitions[$0].oid }
  }

  private func key(of row: [Datum]) throws -> [Datum] {
    guard positions.count < level.keys.count else { return positions.map { row[$0] } }
    let input = compiled?.row ?? VectorSet(columns)
    let keys = try compiled?.keys ?? ExpressionList(level.keys, ExpressionCompiler(for: input, context))
    compiled = (input, keys)
    defer {
      input.vectors.removeValues()
      keys.reset()
    }
    input.append(row: row)
    try keys.evaluate(count: 1)
    return keys.vectors.row(0)
  }

  func missingPartition(for row: [Datum]) throws -> SQLError {
    let key = try level.table.describeKey(key(of: row), in: level.map.key.asIndex, context.environment)
    let error = SQLError(
      .checkViolation, "no partition of relation \"\(level.table.name)\" found for row",
      detail: "\(key) is outside the bounds of all partitions.",
      hint: "Create a partition for it, or a default partition.")
    return error.naming(level.table, context.environment)
  }
}

/// Converts rows between a table and one of its partitions, whose columns can be in another order. An inheritor also has further ones.
package struct PartitionColumns {
  /// For each of the table's columns, its position in the partition. Nil if both have the same columns in the same order.
  private let inPartition: [Int]?

  package init(_ partition: TableDescriptor, of table: TableDescriptor) throws {
    let positions = try partition.positions(ofColumnsOf: table)
    inPartition = positions.elementsEqual(partition.columns.indices) ? nil : positions
  }

  /// The partition must have no further columns.
  package func forPartition(_ row: [Datum]) -> [Datum] { replacing(row, with: row) }
  package func forTable(_ row: [Datum]) -> [Datum] { inPartition?.map { row[$0] } ?? row }

  /// Returns a row of the partition with the values from a row of the table.
  func replacing(_ old: [Datum], with row: [Datum]) -> [Datum] {
    guard let inPartition else { return row }
    var new = old
    for (position, value) in zip(inPartition, row) { new[position] = value }
    return new
  }
}
