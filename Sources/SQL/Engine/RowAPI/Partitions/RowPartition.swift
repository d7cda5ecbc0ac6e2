import FSSQLCatalog
import FSSQLExecutor
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// A leaf of a partitioned table, as the calls that name that table use it (Docs/Decisions/0338).
///
/// The *named table* parses requests, and has the defaults, the privileges, the policies and the statement triggers. The leaf has the
/// rows, with its own order of columns. Positions that are passed to this class are those of the named table.
///
/// For a key that no leaf accepts, the named table serves as the leaf. Its storage is empty, so such a row is missing like any other.
final class RowPartition {
  let descriptor: TableDescriptor
  let layout: TableLayout
  let columns: PartitionColumns
  /// For each column of the named table, its position in the leaf.
  let positions: [Int]
  private let statement: StatementContext
  private var knownTable: RowTable?
  private var knownWriter: RowTableWriter?

  /// The work of describing one column of a leaf (`WorkCounter`).
  private static let columnWork = 128

  /// Throws 0A000 if the leaf lacks the table's primary key.
  init(_ descriptor: TableDescriptor, of named: TableDescriptor, _ statement: StatementContext) throws {
    func keyNames(_ table: TableDescriptor) -> [String]? { table.primaryKey?.columns.map { table.column($0.id).name } }
    guard named.primaryKey == nil || keyNames(descriptor) === keyNames(named) else {
      throw SQLError.lacksPrimaryKey(descriptor, of: named)
    }
    self.descriptor = descriptor
    self.statement = statement
    layout = try statement.layout(of: descriptor, index: nil)
    columns = try PartitionColumns(descriptor, of: named)
    positions = try descriptor.positions(ofColumnsOf: named)
  }

  /// False for a partitioned table in place of a leaf.
  var isLeaf: Bool { !descriptor.isPartitioned }

  /// Throws 23514 unless a row can be stored here.
  func checkIsLeaf() throws {
    guard !isLeaf else { return }
    throw SQLError(
      .checkViolation, "no partition of relation \"\(descriptor.name)\" found for row",
      hint: "Create a partition for it, or a default partition.")
  }

  /// Returns the leaf as a call that named it would see it.
  func table() throws -> RowTable {
    if let knownTable { return knownTable }
    statement.charge(work: Self.columnWork * positions.count)
    let table = try RowTable(descriptor, statement)
    knownTable = table
    return table
  }

  /// Returns the leaf's writer, which is part of the statement that `named` is running. The leaf must be locked.
  func writer(within named: RowTableWriter) throws -> RowTableWriter {
    if let knownWriter, knownWriter.context === named.context {
      try knownWriter.writer.open()
      return knownWriter
    }
    statement.charge(work: Self.columnWork * positions.count)
    let writer = try RowTableWriter(self, within: named)
    knownWriter = writer
    return writer
  }

  // MARK: - Stored rows

  /// Like `RowTable.largeValues`. The result has the leaf's positions.
  func largeValues(of row: [UInt8], columns named: [Int]) throws -> RowTable.LargeValues {
    guard layout.hasPointers(row) else { return [] }
    return try table().largeValues(of: row, in: layout, columns: named.map { positions[$0] })
  }

  /// Like `RowTable.append`. The output is what the named table would print if it had the row itself.
  func append(
    _ row: KeyedRow, of named: RowTable, columns selected: [Int], as format: ResponsePrinter.Format,
    from source: LargeValueReader.Source, readAhead: ChunkReadAhead? = nil, to out: inout [UInt8]
  ) throws {
    let own = try table()
    // The type that clients see can depend on whether a column is in the key, and a leaf may have a key that its table lacks.
    let hasSameTypes =
      !named.keyPositions.isEmpty
      || selected.allSatisfy {
        own.facade.description.columns[positions[$0]].type == named.facade.description.columns[$0].type
      }
    guard !hasSameTypes else {
      return try own.append(
        row, in: layout, columns: selected.map { positions[$0] }, as: format, from: source, readAhead: readAhead,
        to: &out)
    }
    let reader = LargeValueReader(readAhead: readAhead)
    defer { reader.release() }
    let values = try reader.decode(key: row.key, row: row.row, in: layout, from: source, statement)
    try named.append(columns.forTable(values), columns: selected, as: format, to: &out)
  }
}

/// The partitions that one session has reached. It is valid for one catalog and directory.
final class RowPartitionCache {
  private struct Key: Hashable {
    let named: OID
    let leaf: OID
  }

  /// Never iterated.
  private var partitions: [Key: RowPartition] = [:]
  /// The columns of all entries, to which their memory is about proportional.
  private var columnCount = 0

  private static let columnsMax = 4_096

  func partition(_ leaf: TableDescriptor, of named: TableDescriptor, _ statement: StatementContext) throws
    -> RowPartition
  {
    let key = Key(named: named.oid, leaf: leaf.oid)
    if let known = partitions[key] { return known }
    let partition = try RowPartition(leaf, of: named, statement)
    if columnCount > Self.columnsMax {
      partitions = [:]
      columnCount = 0
    }
    partitions[key] = partition
    columnCount += 1 + leaf.columns.count
    return partition
  }
}

/// The place of a row of a named table.
struct RowLocation {
  let table: RowTable
  /// Nil unless the table is partitioned.
  let partition: RowPartition?
  /// The state key.
  let key: [UInt8]

  /// The table whose storage has the row.
  var holder: TableDescriptor { partition?.descriptor ?? table.descriptor }

  func layout() throws -> TableLayout { try partition?.layout ?? table.layout() }
}

extension SQLError {
  /// `ALTER TABLE ONLY` can give a partitioned table a primary key that its partitions do not have yet.
  static func lacksPrimaryKey(_ partition: TableDescriptor, of named: TableDescriptor) -> SQLError {
    SQLError(
      .featureNotSupported, "partition \"\(partition.name)\" does not have the primary key of table \"\(named.name)\"",
      hint: "Add that primary key to the partition, or use SQL.")
  }
}
