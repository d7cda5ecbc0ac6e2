import FSSQLStorage
import FSSQLTypes

/// Some rows as a value, with one array for each column.
///
/// Rows enter and leave the executor in this form. Within it, only rows that several readers share are kept as batches; operators
/// pass rows to each other in `Vector`s.
///
/// Invariant: there is one vector for each column, and each has `count` values.
package struct Batch: Sendable {
  package private(set) var columns: [ColumnID]
  package private(set) var vectors: [[Datum]]
  package private(set) var count: Int

  /// The number of rows that an operator produces at once.
  package static var sizeMax: Int { SQLLimits.batchRowsMax }

  package init(columns: [ColumnID], vectors: [[Datum]], count: Int) {
    assert(vectors.count == columns.count, "a batch has a vector for each column")
    assert(vectors.allSatisfy { $0.count == count }, "each vector of a batch has a value for each row")
    self.columns = columns
    self.vectors = vectors
    self.count = count
  }

  /// Each row has a value for each column.
  package init(columns: [ColumnID], rows: [[Datum]]) {
    self.init(
      columns: columns, vectors: columns.indices.map { position in rows.map { $0[position] } }, count: rows.count)
  }

  package init(nulls count: Int, in columns: [ColumnID]) {
    self.init(columns: columns, vectors: columns.map { _ in Array(repeating: .null, count: count) }, count: count)
  }

  package var byteCount: Int { vectors.reduce(8 * count) { $1.reduce($0) { $0 + $1.byteCount } } }

  package func selecting(_ rows: some RandomAccessCollection<Int>) -> Batch {
    Batch(columns: columns, vectors: vectors.map { vector in rows.map { vector[$0] } }, count: rows.count)
  }

  /// Appends rows that have the same columns in the same order. An empty batch takes the other's columns.
  package mutating func append(_ other: Batch) {
    guard count > 0 else {
      self = other
      return
    }
    precondition(other.vectors.count == vectors.count, "the batches of a result have the same columns")
    for position in vectors.indices { vectors[position] += other.vectors[position] }
    count += other.count
  }

  /// Appends the first `more` values of the vector that `source` returns for each position.
  @inline(__always) mutating func append(count more: Int, from source: (Int) -> Vector) {
    for position in vectors.indices {
      let vector = source(position)
      if count == 0 { vectors[position].reserveCapacity(more) }
      for row in 0..<more { vectors[position].append(vector[row]) }
    }
    count += more
  }

  /// Removes all rows. Small buffers are kept, so a batch that nobody else holds can be filled again without allocating.
  mutating func removeAll() {
    guard count > 0 else { return }
    for position in vectors.indices { vectors[position].recycle() }
    count = 0
  }
}

extension Array where Element == [Datum] {
  /// Returns one row of these vectors.
  package func row(_ position: Int) -> [Datum] { map { $0[position] } }
}
