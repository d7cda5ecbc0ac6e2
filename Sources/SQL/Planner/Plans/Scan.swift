import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

package struct Scan {
  private struct Fields {
    var table: TableDescriptor
    var alias: String
    var columns: [ColumnID]
    var positions: [Int]
    var keyColumn: ColumnID
    var rowColumn: ColumnID
    var versionColumn: ColumnID
    var returnsStoredRow = true
    var returnsVersion = true
    var indexes: [IndexRule] = []
    var statistics: TableStatistics?
    var measuredExpressions: [MeasuredExpression] = []
    var access = Access()
    var isIndexOnly = false
    var rowLock: RowLock.Strength?
    var locksForClause = false
    var pushdown: Pushdown?
    var partitions: PartitionTree?
    var pruning: PartitionPruning?
    var pinnedValues: [Projection] = []
    var constraint: ScanConstraint?
  }

  private var fields: CopyOnWrite<Fields>

  /// Creates a scan of the primary key that reads all columns.
  init(table: TableDescriptor, alias: String, columns: [ColumnID], hidden: HiddenColumns) {
    fields = CopyOnWrite(
      Fields(
        table: table, alias: alias, columns: columns, positions: Array(columns.indices), keyColumn: hidden.key,
        rowColumn: hidden.row, versionColumn: hidden.version))
  }

  package var table: TableDescriptor {
    get { fields.value.table }
    set { fields.value.table = newValue }
  }
  package var alias: String {
    get { fields.value.alias }
    set { fields.value.alias = newValue }
  }
  /// One column for each of the table's. Only those at `positions` are read.
  package var columns: [ColumnID] {
    get { fields.value.columns }
    set { fields.value.columns = newValue }
  }
  package var positions: [Int] {
    get { fields.value.positions }
    _modify { yield &fields.value.positions }
  }
  /// The stored key and the stored row, which are read if `returnsStoredRow`.
  package var keyColumn: ColumnID {
    get { fields.value.keyColumn }
    set { fields.value.keyColumn = newValue }
  }
  package var rowColumn: ColumnID {
    get { fields.value.rowColumn }
    set { fields.value.rowColumn = newValue }
  }
  /// The row's `RowVersion`, which is read if `returnsVersion`. That implies `returnsStoredRow`.
  package var versionColumn: ColumnID {
    get { fields.value.versionColumn }
    set { fields.value.versionColumn = newValue }
  }
  package var returnsStoredRow: Bool {
    get { fields.value.returnsStoredRow }
    set { fields.value.returnsStoredRow = newValue }
  }
  package var returnsVersion: Bool {
    get { fields.value.returnsVersion }
    set { fields.value.returnsVersion = newValue }
  }
  /// The indexes that can be read, starting with the primary key.
  package var indexes: [IndexRule] {
    get { fields.value.indexes }
    _modify { yield &fields.value.indexes }
  }
  package var statistics: TableStatistics? {
    get { fields.value.statistics }
    _modify { yield &fields.value.statistics }
  }
  /// The expressions of the table's statistics objects.
  package var measuredExpressions: [MeasuredExpression] {
    get { fields.value.measuredExpressions }
    set { fields.value.measuredExpressions = newValue }
  }
  package var access: Access {
    get { fields.value.access }
    _modify { yield &fields.value.access }
  }
  /// Whether the entries of the index have all the columns that are read.
  package var isIndexOnly: Bool {
    get { fields.value.isIndexOnly }
    set { fields.value.isIndexOnly = newValue }
  }
  /// Set if the one row that is read is certain to be changed or locked, so that it can be locked instead of read.
  package var rowLock: RowLock.Strength? {
    get { fields.value.rowLock }
    set { fields.value.rowLock = newValue }
  }
  /// Whether `rowLock` is that of a locking clause.
  package var locksForClause: Bool {
    get { fields.value.locksForClause }
    set { fields.value.locksForClause = newValue }
  }
  /// Set by the optimizer if the shards can do more than return stored rows.
  package var pushdown: Pushdown? {
    get { fields.value.pushdown }
    set { fields.value.pushdown = newValue }
  }
  /// Set for a partitioned table, and for a table that is read with its inheritors. The optimizer adds the pruning.
  package var partitions: PartitionTree? {
    get { fields.value.partitions }
    _modify { yield &fields.value.partitions }
  }
  package var pruning: PartitionPruning? {
    get { fields.value.pruning }
    set { fields.value.pruning = newValue }
  }
  /// Values in the conditions of policies that are computed once, before the first row, so that their errors do not depend on which
  /// rows the scan finds (`SecurityBarrier`). Each has a column of its own, which no node returns.
  package var pinnedValues: [Projection] {
    get { fields.value.pinnedValues }
    set { fields.value.pinnedValues = newValue }
  }
  /// Set by the optimizer if the statement has hints for the alias.
  package var constraint: ScanConstraint? {
    get { fields.value.constraint }
    set { fields.value.constraint = newValue }
  }

  package var hiddenColumns: HiddenColumns { HiddenColumns(key: keyColumn, row: rowColumn, version: versionColumn) }

  /// Whether the column at a position is NOT NULL in all tables that are read. Unless the column is a key of a readable index,
  /// an older snapshot can still have nulls in it (`DefinitionAdoption`).
  package func isNeverNull(at position: Int) -> Bool {
    table.columns[position].isNotNull && partitions?.nullablePositions.contains(position) != true
  }

  /// Returns an expression that reads the columns of `pinnedValues` instead of computing those values.
  package func replacingPinnedValues(in expression: Expression) -> Expression {
    expression.replacing { node in
      pinnedValues.first { $0.value.hasSameLiterals(as: node) }.map {
        Expression(.column($0.column), type: node.type, modifier: node.modifier)
      }
    }
  }

  package var outputColumns: [ColumnID] {
    var read = positions.map { columns[$0] }
    if returnsStoredRow { read += returnsVersion ? [keyColumn, rowColumn, versionColumn] : [keyColumn, rowColumn] }
    return partitions.map { read + [$0.tableOID] } ?? read
  }
}
