import FSSQLTypes
import FSVectors

/// Operations on rows whose columns have no names. Two arrays in one call have corresponding vectors.
extension Array where Element == Vector {
  /// Creates empty vectors.
  package init(width: Int) { self = (0..<width).map { _ in Vector() } }

  /// Returns the approximate memory of the `count` rows, in bytes.
  package func byteCount(rows count: Int) -> Int { reduce(8 * count) { $0 + $1.byteCount } }

  package func append(_ rows: Rows, of source: [Vector]) {
    for position in indices { self[position].append(rows, of: source[position]) }
  }

  /// Moves all rows here, and leaves the source empty.
  package func takeAll(from source: [Vector]) {
    for position in indices { self[position].takeAll(from: source[position]) }
  }

  /// Removes all rows except some, which must be in ascending order.
  package func keep(_ rows: Rows) { for vector in self { vector.keep(rows) } }
}

extension Rows {
  /// Returns those of these rows that have some indexes.
  package func part(_ indexes: Range<Int>) -> Rows {
    precondition(indexes.lowerBound >= 0 && indexes.upperBound <= count, "a part lies within the rows")
    guard let positions else { return Rows(start + indexes.lowerBound..<start + indexes.upperBound) }
    return Rows(positions + indexes.lowerBound, count: indexes.count)
  }
}
