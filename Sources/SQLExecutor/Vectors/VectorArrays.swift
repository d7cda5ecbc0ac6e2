import FSSQLTypes
import FSVectors

/// Operations on rows whose columns have no names. Two arrays in one call have corresponding vectors.
extension Array where Element == Vector {
  /// Creates empty vectors.
  init(width: Int) { self = (0..<width).map { _ in Vector() } }

  /// Returns the approximate memory of the `count` rows, in bytes.
  func byteCount(rows count: Int) -> Int { reduce(8 * count) { $0 + $1.byteCount } }

  func append(_ rows: Rows, of source: [Vector]) {
    for position in indices { self[position].append(rows, of: source[position]) }
  }

  /// Moves all rows here, and leaves the source empty.
  func takeAll(from source: [Vector]) { for position in indices { self[position].takeAll(from: source[position]) } }

  /// Removes all rows except some, which must be in ascending order.
  func keep(_ rows: Rows) { for vector in self { vector.keep(rows) } }
}

extension Rows {
  /// Returns those of these rows that have some indexes.
  func part(_ indexes: Range<Int>) -> Rows {
    precondition(indexes.lowerBound >= 0 && indexes.upperBound <= count, "a part lies within the rows")
    guard let positions else { return Rows(start + indexes.lowerBound..<start + indexes.upperBound) }
    return Rows(positions + indexes.lowerBound, count: indexes.count)
  }
}

extension Vector {
  /// Like `byteCount`, for some rows.
  func byteCount(at rows: Rows) -> Int {
    guard let column = typed else { return (0..<rows.count).reduce(0) { $0 + self[rows[$1]].byteCount } }
    let fixed = rows.count * column.type.datumBytes
    return column.type.hasBytes ? (0..<rows.count).reduce(fixed) { $0 + column.bytes(at: rows[$1]).count } : fixed
  }

  /// Visits those of the first `count` floating-point numbers that are not null, with their rows.
  @inline(__always) func forEachFloat(count: Int, _ visit: (Int, Double) throws -> Void) rethrows {
    let column = typed
    for row in 0..<count {
      let value: Double
      if let column {
        guard !column.isNull(at: row) else { continue }
        value = column.double(at: row)
      } else {
        guard case .float(let double) = self[row] else { continue }
        value = double
      }
      try visit(row, value)
    }
  }

  /// Replaces the values with `count` integers.
  @inline(__always) func assignIntegers(count: Int, _ context: ExecutionContext, _ integer: (Int) -> Int) {
    if context.usesKernels(rows: count) {
      let words = beginTyped(.integer).extend(by: count)
      for row in 0..<count { words[row] = Int64(integer(row)) }
    } else {
      removeAll()
      for row in 0..<count { append(.int(Int64(integer(row)))) }
    }
  }
}
