import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Finds the leaves of one partitioned table for one call, in the catalog that its transaction has now.
///
/// A primary key includes the columns of the partition keys of all levels, so the key of a row selects its leaf, and no write of the row
/// API moves a row.
final class RowRoutes {
  let table: RowTable
  let catalog: StoredCatalog
  private let statement: StatementContext
  private let cache: RowPartitionCache
  /// Set in a client's serializable transaction, whose commit must fail if a table on a route has changed.
  private let definitionReads: DefinitionReads?
  /// The partitions that have been returned, by their stored tables. Never iterated.
  private var reached: [TableID: RowPartition] = [:]

  /// The work of choosing among the partitions of one level (`WorkCounter`).
  private static let levelWork = 16

  /// Throws 55000 before cluster version 4, because a node of release 1.2 could neither continue a scan nor end a lease.
  init(_ table: RowTable, _ transaction: SQLTransaction, _ statement: StatementContext, isInClientTransaction: Bool)
    throws
  {
    precondition(table.isPartitioned, "only a partitioned table has routes")
    try transaction.node.require(.fourth, for: "the row API on a partitioned table")
    self.table = table
    self.statement = statement
    catalog = transaction.stored
    cache = table.partitionCache ?? RowPartitionCache()
    definitionReads = isInClientTransaction ? transaction.definitionReads : nil
  }

  /// Returns the partition for the values of the primary key.
  func partition(for key: [Datum]) throws -> RowPartition { try partition { number, _ in key[number] } }

  /// Like `partition(for:)`, for a row that the call reads or writes. It counts for the busiest tenants.
  func accessedPartition(for key: [Datum]) throws -> RowPartition {
    let partition = try partition(for: key)
    try countAccess(to: key, in: partition)
    return partition
  }

  /// Counts a row for the busiest tenants. `partition` is the one for its key.
  func countAccess(to key: [Datum], in partition: RowPartition) throws {
    let root = table.descriptor
    guard let sampler = TenantSampler(ifDueIn: statement), partition.isLeaf, root.partitionOf == nil else { return }
    let partitionKey = try catalog.partitionMap(of: root.oid).key
    let numbers = partitionKey.columns.compactMap { number(of: $0, in: root, among: root.primaryKey) }
    sampler.add(numbers.map { key[$0] }, of: partitionKey, in: partition.descriptor)
  }

  /// Descends the tree with those values of the primary key that each level needs.
  ///
  /// - Parameter value: Gets the number of a column within the primary key, and the partitioned table that needs it. Nil ends the search.
  /// - Returns: `root()` if there is no leaf, or the partitioned table for which a value is missing.
  func partition(by value: (Int, TableDescriptor) throws -> Datum?) throws -> RowPartition {
    var level = table.descriptor
    while level.isPartitioned {
      let map = try map(of: level)
      var values: [Datum] = []
      for column in map.key.columns {
        guard let number = number(of: column, in: level, among: table.descriptor.primaryKey) else {
          throw SQLError.lacksPrimaryKey(level, of: table.descriptor)
        }
        guard let known = try value(number, level) else { return try partition(level) }
        values.append(known)
      }
      guard let position = map.position(of: values) else { return try root() }
      level = try descriptor(map.partitions[position].oid)
    }
    return try partition(level)
  }

  /// Returns the named table in place of a leaf.
  func root() throws -> RowPartition { try partition(table.descriptor) }

  func partition(_ leaf: TableDescriptor) throws -> RowPartition {
    try definitionReads?.validateAtCommit(leaf)
    let partition = try cache.partition(leaf, of: table.descriptor, statement)
    reached[partition.layout.stored.id] = partition
    return partition
  }

  /// The partition of a state key that was made with the layout of an earlier result.
  subscript(key: [UInt8]) -> RowPartition {
    guard let partition = reached[StateKey.table(of: key)] else {
      preconditionFailure("a row's key comes from a partition that the call has reached")
    }
    return partition
  }

  // MARK: - The tree

  func map(of level: TableDescriptor) throws -> PartitionMap {
    statement.charge(work: Self.levelWork)
    try definitionReads?.validateAtCommit(level)
    let map = try catalog.partitionMap(of: level.oid)
    try map.checkCollators()
    return map
  }

  func descriptor(_ oid: OID) throws -> TableDescriptor {
    guard let descriptor = catalog.table(oid) else { throw SQLError.invalidCatalog }
    return descriptor
  }

  /// Returns the number of a column of a level's partition key among the columns of an index of the named table. Returns nil for an
  /// expression, and if the index lacks the column.
  func number(of column: PartitionKey.Column, in level: TableDescriptor, among index: IndexDescriptor?) -> Int? {
    guard column.expression == nil else { return nil }
    let name = level.column(column.id).name
    return index?.columns.firstIndex { $0.id != 0 && table.descriptor.column($0.id).name === name }
  }
}
