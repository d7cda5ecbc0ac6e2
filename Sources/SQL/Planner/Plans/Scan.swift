import FSSQLCatalog
import FSSQLFunctions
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
  package var returnsStoredRow = true
  /// The indexes that can be read, starting with the primary key.
  package var indexes: [IndexRule] = []
  package var statistics: TableStatistics?
  package var access = Access()
  /// Whether the entries of the index have all the columns that are read.
  package var isIndexOnly = false
  /// Set if the one row that is read is certain to be changed, so that it can be locked instead of read.
  package var rowLock: RowLock.Strength?
  /// Set by the optimizer if the shards can do more than return stored rows.
  package var pushdown: Pushdown?
  /// Set for a partitioned table. The optimizer adds the pruning.
  package var partitions: PartitionTree?
  package var pruning: PartitionPruning?

  package var outputColumns: [ColumnID] {
    let read = positions.map { columns[$0] } + (returnsStoredRow ? [keyColumn, rowColumn] : [])
    return partitions.map { read + [$0.tableOID] } ?? read
  }
}

/// The part of an index that a scan reads. It can include rows that do not match, so the filter above the scan still has all
/// conditions.
package struct Access {
  package struct Bound {
    package var value: Expression
    package var isInclusive: Bool

    package init(value: Expression, isInclusive: Bool) {
      self.value = value
      self.isInclusive = isInclusive
    }
  }

  /// Nil for the primary key.
  package var index: IndexDescriptor?
  /// The values of the leading columns. A list is an array of alternatives. Several lists have the same length, and their elements
  /// at one position belong together.
  package var prefix: [(value: Expression, isList: Bool)] = []
  /// The bounds on the next column.
  package var lower: Bound?
  package var upper: Bound?
  /// For an inverted index: its columns with their types, each with an operator and its right operand.
  package var search: [(column: Int, type: SQLType, symbol: String, operand: Expression)]?
  /// For WHERE CURRENT OF: the stored key of the only row.
  package var storedKey: Expression?
  package var isBackward = false
  /// Whether the plan relies on the order of the rows.
  package var providesOrder = false
  /// Whether the prefix covers all columns of a unique index.
  package var isPoint = false
  package var isOnePrimaryKey: Bool { isPoint && index == nil && !prefix.contains { $0.isList } }
  /// The conditions from which the above were derived.
  package var conditions: [Expression] = []
  /// Those of `conditions` that hold for every row that is read.
  package var impliedConditions: [Expression] = []
  /// The rules to which the optimizer owes this access.
  package var rules: RuleSet = []

  package init(index: IndexDescriptor? = nil) { self.index = index }

  package var isWhole: Bool { prefix.isEmpty && lower == nil && upper == nil && search == nil && storedKey == nil }

  /// Returns the conditions that have to be checked for the rows that are read.
  package func removingImplied(from conditions: [Expression]) -> [Expression] {
    conditions.filter { !impliedConditions.contains(where: $0.hasSameLiterals) }
  }
}
