import FSSQLTypes

/// Some rows, stored as one vector for each column. Operators pass batches to each other, and expressions are evaluated a
/// vector at a time.
package struct Batch: Sendable {
  package private(set) var columns: [ColumnID]
  package private(set) var vectors: [[Datum]]
  package private(set) var count: Int

  /// The number of rows that an operator produces at once.
  package static let sizeMax = SQLLimits.batchRowsMax
  /// One row without columns.
  static let unit = Batch(columns: [], vectors: [], count: 1)

  package init(columns: [ColumnID], vectors: [[Datum]], count: Int) {
    (self.columns, self.vectors, self.count) = (columns, vectors, count)
  }

  /// Each row has a value for each column.
  package init(columns: [ColumnID], rows: [[Datum]]) {
    self.init(
      columns: columns, vectors: columns.indices.map { position in rows.map { $0[position] } }, count: rows.count)
  }

  package init(nulls count: Int, in columns: [ColumnID]) {
    self.init(columns: columns, vectors: columns.map { _ in Array(repeating: .null, count: count) }, count: count)
  }

  /// Nil if the batch does not have the column.
  subscript(column: ColumnID) -> [Datum]? {
    get { columns.firstIndex(of: column).map { vectors[$0] } }
    set {
      guard let newValue else { preconditionFailure("columns are not removed") }
      if let position = columns.firstIndex(of: column) {
        vectors[position] = newValue
      } else {
        columns.append(column)
        vectors.append(newValue)
      }
    }
  }

  package var byteCount: Int { vectors.reduce(8 * count) { $1.reduce($0) { $0 + $1.byteCount } } }

  package func selecting(_ rows: some RandomAccessCollection<Int>) -> Batch {
    Batch(columns: columns, vectors: vectors.map { vector in rows.map { vector[$0] } }, count: rows.count)
  }

  /// Combines the columns of two batches with the same number of rows.
  func beside(_ other: Batch) -> Batch {
    Batch(columns: columns + other.columns, vectors: vectors + other.vectors, count: count)
  }

  /// Adds or replaces columns.
  mutating func set(_ columns: [ColumnID], toRows rows: [[Datum]]) {
    for (position, column) in columns.enumerated() { self[column] = rows.map { $0[position] } }
  }

  /// Appends rows that have the same columns, in any order. An empty batch takes the other's columns.
  package mutating func append(_ other: Batch) {
    guard count > 0 else { return self = other }
    for position in columns.indices {
      guard let vector = other[columns[position]] else {
        preconditionFailure("the batches of an operator have the same columns")
      }
      vectors[position] += vector
    }
    count += other.count
  }
}

extension Array where Element == [Datum] {
  /// Returns one row of these vectors.
  package func row(_ position: Int) -> [Datum] { map { $0[position] } }
}
