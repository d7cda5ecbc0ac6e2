import FSSQLStorage
import FSSQLTypes
import FSVectors

/// The vectors that hold a batch of rows, and the column that each one stands for.
///
/// Columns are looked up only while a plan is compiled. Several columns can share a vector, so renaming a column costs nothing
/// when the plan runs.
struct VectorSet {
  private(set) var columns: [ColumnID]
  /// For each column, its position in `vectors`.
  private var positions: [Int]
  /// Each vector occurs once. All have the same number of values.
  private(set) var vectors: [Vector]

  /// Creates a vector for each column.
  init(_ columns: [ColumnID]) {
    self.columns = columns
    positions = Array(columns.indices)
    vectors = columns.map { _ in Vector() }
  }

  // MARK: Compiling

  /// Returns the position of a column's vector, or nil if the set does not have the column.
  func position(of column: ColumnID) -> Int? { columns.firstIndex(of: column).map { positions[$0] } }

  subscript(column: ColumnID) -> Vector? { position(of: column).map { vectors[$0] } }

  /// Returns the vector of a column that the set is known to have.
  func vector(of column: ColumnID) -> Vector {
    guard let vector = self[column] else { preconditionFailure("the input has the column") }
    return vector
  }

  /// One vector for each of `columns`.
  var columnVectors: [Vector] { positions.map { vectors[$0] } }

  /// Returns a set with the same columns in new vectors.
  func withNewVectors() -> VectorSet {
    var set = self
    set.vectors = vectors.map { _ in Vector() }
    return set
  }

  /// Returns the columns of both sets, which must not share vectors.
  func beside(_ other: VectorSet) -> VectorSet {
    assert(
      Set(vectors.map(ObjectIdentifier.init)).isDisjoint(with: other.vectors.map(ObjectIdentifier.init)),
      "a vector occurs once in a set")
    var set = self
    set.columns += other.columns
    set.positions += other.positions.map { vectors.count + $0 }
    set.vectors += other.vectors
    return set
  }

  /// Returns a set with one more column for each expression of a list that was compiled for this set. With `replaces`, a column
  /// that this set already has stands for the new values instead.
  func adding(_ added: [ColumnID], from list: ExpressionList, replaces: Bool = false) -> VectorSet {
    var set = self
    for (index, column) in added.enumerated() {
      let position = list.inputPositions[index] ?? set.vectors.count
      if position == set.vectors.count { set.vectors.append(list.vectors[index]) }
      if replaces, let existing = columns.firstIndex(of: column) {
        set.positions[existing] = position
      } else {
        set.columns.append(column)
        set.positions.append(position)
      }
    }
    return set
  }

  /// Returns a set with the same vectors, in which only some columns are visible, under new ids.
  func renaming(_ visible: [ColumnID], to renamed: [ColumnID]) -> VectorSet {
    var set = self
    set.columns = renamed
    set.positions = visible.map { column in
      guard let position = position(of: column) else { preconditionFailure("the input has the column") }
      return position
    }
    return set
  }

  /// Returns a set with those columns that are needed, and only their vectors. Nil stands for all columns.
  func restricted(to needed: ColumnSet?) -> VectorSet {
    guard let needed else { return self }
    var set = VectorSet([])
    let count = columns.count(where: needed.contains)
    set.columns.reserveCapacity(count)
    set.positions.reserveCapacity(count)
    set.vectors.reserveCapacity(count)
    var newPositions = [Int?](repeating: nil, count: vectors.count)
    for (column, position) in zip(columns, positions) where needed.contains(column) {
      let newPosition = newPositions[position] ?? set.vectors.count
      if newPosition == set.vectors.count { set.vectors.append(vectors[position]) }
      newPositions[position] = newPosition
      set.columns.append(column)
      set.positions.append(newPosition)
    }
    return set
  }

  // MARK: Running

  /// Returns the approximate memory of the set's `count` rows, in bytes. It is about that of the corresponding `Batch`.
  func byteCount(rows count: Int) -> Int { positions.reduce(8 * count) { $0 + vectors[$1].byteCount } }

  /// Removes all rows except some, which must be in ascending order.
  func keep(_ rows: Rows) { for vector in vectors { vector.keep(rows) } }

  // In the next four methods, one of the two sets was made from the other by `withNewVectors`.

  func append(_ rows: Rows, of source: VectorSet) {
    for position in vectors.indices { vectors[position].append(rows, of: source.vectors[position]) }
  }

  /// Like `append`, but empty vectors share the strings of typed sources.
  func gather(_ rows: Rows, of source: VectorSet) {
    for position in vectors.indices { vectors[position].gather(rows, of: source.vectors[position]) }
  }

  /// Like `gather`, for rows that the source does not need any more.
  func take(_ rows: Rows, from source: VectorSet) {
    for position in vectors.indices { vectors[position].take(rows, from: source.vectors[position]) }
  }

  /// Moves all rows here, and leaves the source empty.
  func takeAll(from source: VectorSet) {
    for position in vectors.indices { vectors[position].takeAll(from: source.vectors[position]) }
  }

  func appendNulls(count: Int) { for vector in vectors { vector.append(.null, count: count) } }

  /// Copies the first `count` rows of a set with as many columns. This set must have a vector for each column.
  func appendColumns(of source: VectorSet, count: Int) {
    for column in vectors.indices {
      vectors[column].append(Rows(count: count), of: source.vectors[source.positions[column]])
    }
  }

  /// Copies the rows of a batch with as many columns. This set must have a vector for each column.
  func append(_ batch: Batch) {
    guard batch.count > 0 else { return }
    for column in vectors.indices { vectors[column].append(contentsOf: batch.vectors[column]) }
  }

  /// Adds a row that has a value for each vector.
  func append(row: [Datum]) { for position in vectors.indices { vectors[position].append(row[position]) } }

  /// Returns one row, with a value for each column.
  func row(_ row: Int) -> [Datum] { positions.map { vectors[$0][row] } }

  /// Returns a copy of the set's `count` rows.
  func batch(count: Int) -> Batch {
    Batch(columns: columns, vectors: positions.map { vectors[$0].array }, count: count)
  }

  /// Appends a copy of the set's `count` rows to a batch with as many columns.
  func copy(count: Int, to batch: inout Batch) { batch.append(count: count) { vectors[positions[$0]] } }

  /// One vector for each column, even if columns share one.
  var vectorsByColumn: [Vector] { positions.map { vectors[$0] } }
}
