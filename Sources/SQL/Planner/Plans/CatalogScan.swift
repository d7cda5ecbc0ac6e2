import FSSQLCatalog
import FSSQLTypes

/// Reads a system table, or the one row of a sequence.
package struct CatalogScan {
  /// Finds the rows that have a value in a key column.
  package struct Lookup {
    package let key: SystemTableDescriptor.Key
    package let column: ColumnID
    /// The same for the whole scan. A list is an array of alternatives.
    package let value: Expression
    package let isList: Bool

    package init(key: SystemTableDescriptor.Key, column: ColumnID, value: Expression, isList: Bool) {
      self.key = key
      self.column = column
      self.value = value
      self.isList = isList
    }
  }

  package let relation: Relation
  /// The columns at `positions` in the relation, and then `tableoid`.
  package var columns: [ColumnID]
  package var positions: [Int]
  /// The scan returns the rows that any of these find, or all rows if there are none. It may return further rows, so the filter or
  /// the join above the scan still has all conditions.
  package var lookups: [Lookup] = []

  package var keys: [SystemTableDescriptor.Key] { if case .system(let table) = relation { table.keys } else { [] } }

  /// Returns nil unless this is one of the scan's columns, and a key of its table.
  package func key(of column: ColumnID) -> SystemTableDescriptor.Key? {
    guard let index = columns.dropLast().firstIndex(of: column) else { return nil }
    return keys.first { $0.position == positions[index] }
  }

  /// Returns the lookup for `target = value`, or for `target = ANY (value)`. Returns nil unless the target is a key, and the value
  /// can be computed before the scan.
  package func lookup(of target: Expression, by value: Expression, isList: Bool = false) -> Lookup? {
    guard let column = target.underlyingColumn, let key = key(of: column), !value.isVolatile,
      value.freeColumns.isDisjoint(with: columns)
    else { return nil }
    return Lookup(key: key, column: column, value: value, isList: isList)
  }
}

extension Array where Element == CatalogScan.Lookup {
  /// The widest reach of these lookups. Nil if there are none, so that all rows are read.
  package var reach: SystemTableDescriptor.Key.Reach? { map { $0.key.reach }.max() }

  package func isNarrower(than others: Self) -> Bool {
    guard let reach else { return false }
    return others.reach.map { reach < $0 } ?? true
  }
}
