import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

package struct Scan {
  package var table: TableDescriptor
  package var alias: String
  /// One column for each of the table's. Only those at `positions` are read.
  package var columns: [ColumnID]
  package var positions: [Int]
  /// The stored key and the stored row, which are read if `returnsStoredRow`.
  package var keyColumn: ColumnID
  package var rowColumn: ColumnID
  /// The row's `RowVersion`, which is read if `returnsVersion`. That implies `returnsStoredRow`.
  package var versionColumn: ColumnID
  package var returnsStoredRow = true
  package var returnsVersion = true
  /// The indexes that can be read, starting with the primary key.
  package var indexes: [IndexRule] = []
  package var statistics: TableStatistics?
  /// The expressions of the table's statistics objects.
  package var measuredExpressions: [MeasuredExpression] = []
  package var access = Access()
  /// Whether the entries of the index have all the columns that are read.
  package var isIndexOnly = false
  /// Set if the one row that is read is certain to be changed or locked, so that it can be locked instead of read.
  package var rowLock: RowLock.Strength?
  /// Whether `rowLock` is that of a locking clause.
  package var locksForClause = false
  /// Set by the optimizer if the shards can do more than return stored rows.
  package var pushdown: Pushdown?
  /// Set for a partitioned table, and for a table that is read with its inheritors. The optimizer adds the pruning.
  package var partitions: PartitionTree?
  package var pruning: PartitionPruning?
  /// Values in the conditions of policies that are computed once, before the first row, so that their errors do not depend on which
  /// rows the scan finds (`SecurityBarrier`). Each has a column of its own, which no node returns.
  package var pinnedValues: [Projection] = []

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
