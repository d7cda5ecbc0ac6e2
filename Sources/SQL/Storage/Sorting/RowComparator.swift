import FSSQLTypes
import FSVectors

/// Compares and sorts rows by some of their vectors. Text is ordered by its bytes (see `CollationRewriter`).
///
/// The leading keys that are typed are sorted by a `ColumnSorter`. Only the rows that are equal in those are compared value by value.
package final class RowComparator {
  package struct Key {
    /// The position of the vector.
    package let position: Int
    package let order: SortOrder

    package init(position: Int, order: SortOrder) {
      self.position = position
      self.order = order
    }

    /// Turns the order of two values, in which null is the largest, into that of their rows.
    @inline(__always) fileprivate func direct(_ valueOrder: Int, hasNull: @autoclosure () -> Bool) -> Int {
      let movesNull = order.nullsFirst != order.isDescending && hasNull()
      return order.isDescending != movesNull ? -valueOrder : valueOrder
    }
  }

  let keys: [Key]
  private let context: any SortContext
  private lazy var columnSorter = ColumnSorter()

  /// The steps of a `ColumnSorter` in a unit of work.
  private static let stepsPerWork = 4

  package init(_ keys: [Key], _ context: any SortContext) {
    self.keys = keys
    self.context = context
  }

  /// Returns a negative number, zero or a positive number. The first `skipped` keys are known to be equal.
  package func compare(_ a: [Vector], _ first: Int, _ b: [Vector], _ second: Int, skipping skipped: Int = 0) -> Int {
    for index in skipped..<keys.count {
      let key = keys[index]
      let left = a[key.position]
      let right = b[key.position]
      let order = left.compare(at: first, with: right, at: second)
      if order != 0 { return key.direct(order, hasNull: left.isNull(at: first) || right.isNull(at: second)) }
    }
    return 0
  }

  /// Sets `selected` to those of `count` rows that precede a row of other vectors, or that optionally equal it.
  func select(
    _ rows: [Vector], count: Int, before bound: (vectors: [Vector], row: Int), orEqual: Bool, into selected: Selection
  ) {
    context.storageEnvironment.charge(work: count)
    selected.removeAll()
    let limit = orEqual ? 1 : 0
    guard let key = keys.first, let leading = rows[key.position].typed, let other = bound.vectors[key.position].typed
    else {
      for row in 0..<count where compare(rows, row, bound.vectors, bound.row) < limit { selected.append(row) }
      return
    }
    for row in 0..<count {
      let valueOrder = leading.compare(at: row, with: other, at: bound.row)
      let order =
        valueOrder == 0
        ? compare(rows, row, bound.vectors, bound.row, skipping: 1)
        : key.direct(valueOrder, hasNull: leading.isNull(at: row) || other.isNull(at: bound.row))
      if order < limit { selected.append(row) }
    }
  }

  /// Sets `order` to the positions of the `count` rows in sorted order. Equal rows keep their order.
  func sort(_ rows: [Vector], count: Int, into order: Selection) throws {
    let typed = context.usesKernels(rows: count) ? typedKeys(of: rows) : []
    guard !typed.isEmpty else {
      order.assign(Rows(count: count))
      return try sortByComparing(rows, order, in: 0..<count, skipping: 0)
    }
    let environment = context.storageEnvironment
    try columnSorter.sort(by: typed, count: count, into: order, findsTies: typed.count < keys.count) { steps in
      environment.charge(work: steps / Self.stepsPerWork)
      try environment.checkInterrupt()
    }
    let ties = columnSorter.ties
    defer { ties.reset() }
    for index in stride(from: 0, to: ties.count, by: 2) {
      try sortByComparing(rows, order, in: ties[index]..<ties[index + 1], skipping: typed.count)
    }
  }

  /// Returns the leading keys whose vectors are typed, or can be converted.
  private func typedKeys(of rows: [Vector]) -> [SortKey] {
    var typed: [SortKey] = []
    for key in keys {
      let vector = rows[key.position]
      if vector.typed == nil, let type = Self.type(ofValuesIn: vector) {
        context.storageEnvironment.charge(work: vector.count)
        vector.makeTyped(type)
      }
      guard let column = vector.typed else { break }
      typed.append(SortKey(column, isDescending: key.order.isDescending, nullsFirst: key.order.nullsFirst))
    }
    return typed
  }

  private static func type(ofValuesIn vector: Vector) -> VectorType? {
    guard let row = (0..<vector.count).first(where: { !vector.isNull(at: $0) }) else { return nil }
    return VectorType(of: vector[row])
  }

  /// Sorts a part of `order`, whose rows are equal in the first `skipped` keys.
  private func sortByComparing(_ rows: [Vector], _ order: Selection, in part: Range<Int>, skipping skipped: Int) throws
  {
    guard part.count > 1, skipped < keys.count else { return }
    let environment = context.storageEnvironment
    var positions = UnsafeMutableBufferPointer(
      start: order.resize(to: order.count) + part.lowerBound, count: part.count)
    try positions.sort { a, b in
      try environment.checkInterruptOccasionally()
      return compare(rows, a, rows, b, skipping: skipped).or(a - b) < 0
    }
  }
}
