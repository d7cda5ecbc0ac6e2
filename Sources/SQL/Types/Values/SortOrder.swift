/// The direction of a sort key, and the place of its nulls.
package struct SortOrder: Equatable {
  package var isDescending = false
  package var nullsFirst = false

  package init(isDescending: Bool = false, nullsFirst: Bool = false) {
    self.isDescending = isDescending
    self.nullsFirst = nullsFirst
  }

  package func compare(_ a: Datum, _ b: Datum) -> Int {
    guard a.isNull == b.isNull else { return a.isNull == nullsFirst ? -1 : 1 }
    return isDescending ? b.compare(a) : a.compare(b)
  }
}
