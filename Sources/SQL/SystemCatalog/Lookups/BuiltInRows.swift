import FSSQLCatalog
import FSSQLTypes

/// The rows of a system table that are the same in every database and for every user, with a hash index for each key.
final class BuiltInRows: Sendable {
  /// One for each column.
  private let vectors: [[Datum]]
  /// For each column, the rows by their values. Empty unless the column is a key. Never iterated.
  private let indexes: [[Datum: [Int]]]

  init(vectors: [[Datum]], keys: [SystemTableDescriptor.Key]) {
    var indexes = vectors.map { _ in [Datum: [Int]]() }
    for key in keys {
      for (row, value) in vectors[key.position].enumerated() where !value.isNull {
        indexes[key.position][value, default: []].append(row)
      }
    }
    self.vectors = vectors
    self.indexes = indexes
  }

  var count: Int { vectors[0].count }

  /// Returns the rows that have any of the values, in ascending order.
  func rows(with keys: [SystemTableDescriptor.KeyValues]) -> [Int] {
    var found: Set<Int> = []
    for key in keys {
      for value in key.values { found.formUnion(indexes[key.position][value] ?? []) }
    }
    return found.sorted()
  }

  /// Returns the values of a column in these rows, or in all rows for nil.
  func vector(_ position: Int, rows: [Int]?) -> [Datum] { rows?.map { vectors[position][$0] } ?? vectors[position] }
}
