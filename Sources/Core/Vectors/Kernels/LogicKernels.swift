/// SQL's three-valued logic. Any word other than 0 is true.
package enum LogicKernels {
  package static func and(_ a: ColumnView, _ b: ColumnView, into result: ColumnVector) {
    connect(a, b, decisive: false, into: result)
  }

  package static func or(_ a: ColumnView, _ b: ColumnView, into result: ColumnVector) {
    connect(a, b, decisive: true, into: result)
  }

  /// An operand with the decisive value is the result, even if the other one is null.
  private static func connect(_ a: ColumnView, _ b: ColumnView, decisive: Bool, into result: ColumnVector) {
    _ = a.combine(b, to: .boolean, into: result) { (left: Int64, right: Int64) -> Int64? in
      let isTrue = decisive ? left | right != 0 : left != 0 && right != 0
      return isTrue ? 1 : 0
    }
    guard a.marks != nil || b.marks != nil else { return }
    for row in 0..<a.count where a.truth(at: row) == decisive || b.truth(at: row) == decisive {
      result.set(word: decisive ? 1 : 0, at: row)
    }
  }

  package static func not(_ a: ColumnView, into result: ColumnVector) {
    _ = a.map(to: .boolean, into: result) { $0 == 0 ? 1 : 0 }
  }

  /// IS NULL or IS NOT NULL, for any type.
  package static func isNull(_ a: ColumnView, isNegated: Bool, into result: ColumnVector) {
    let target = result.overwrite(.boolean, count: a.count)
    for row in 0..<a.count { target[row] = a.isNull(at: row) != isNegated ? 1 : 0 }
  }

  /// IS TRUE, IS FALSE, or with nil IS UNKNOWN.
  package static func test(_ a: ColumnView, is wanted: Bool?, isNegated: Bool, into result: ColumnVector) {
    let target = result.overwrite(.boolean, count: a.count)
    for row in 0..<a.count { target[row] = (a.truth(at: row) == wanted) != isNegated ? 1 : 0 }
  }

  /// Replaces a selection with those of some rows whose value is true. `truths` has one value for each of the rows, which may be
  /// a view of the same selection.
  package static func select(_ rows: Rows, where truths: ColumnView, into selection: Selection) {
    precondition(truths.count == rows.count, "each row has a truth value")
    let rows = rows
    let truths = truths
    let target = selection.resize(to: rows.count)
    var kept = 0
    // Writing every position, and advancing only past those that are kept, avoids a branch that cannot be predicted.
    for index in 0..<rows.count {
      target[kept] = rows[index]
      kept &+= truths.words[index & truths.indexMask] != 0 ? 1 : 0
    }
    selection.truncate(to: kept)
  }
}

extension ColumnView {
  /// Returns nil for null.
  @inline(__always) fileprivate func truth(at row: Int) -> Bool? { isNull(at: row) ? nil : word(at: row) != 0 }
}
