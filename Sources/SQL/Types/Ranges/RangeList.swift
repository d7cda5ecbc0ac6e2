/// The value of a range or a multirange: a set of values of the subtype (Docs/Decisions/0144).
///
/// A bound is a *cut*, which lies just below or just above a value. Lower and upper bounds can therefore be compared with each other,
/// and two ranges are adjacent exactly if they share a cut.
///
///     {[1,3), (5,)}      below 1, below 3, above 5, above all
///
/// Invariant: the cuts ascend strictly, and their number is even. A range has two, or none if it is empty.
@usableFromInline package struct RangeList: Sendable {
  package struct Cut: Comparable, Hashable, Sendable {
    /// The raw values are part of keys.
    package enum Side: UInt8, Sendable {
      case belowAll = 2
      case below, above, aboveAll
    }

    package let side: Side
    /// Null for `belowAll` and `aboveAll`.
    package let value: Datum

    package init(_ side: Side, _ value: Datum = .null) {
      self.side = side
      self.value = value
    }

    /// Null stands for no bound.
    package init(lower value: Datum, isInclusive: Bool) {
      self.init(value.isNull ? .belowAll : isInclusive ? .below : .above, value)
    }

    package init(upper value: Datum, isInclusive: Bool) {
      self.init(value.isNull ? .aboveAll : isInclusive ? .above : .below, value)
    }

    func compare(_ other: Cut) -> Int {
      let order: Int = value.isNull || other.value.isNull ? 0 : value.compare(other.value)
      return order.or(Int(side.rawValue) - Int(other.side.rawValue))
    }

    package static func < (a: Cut, b: Cut) -> Bool { a.compare(b) < 0 }
  }

  package typealias Span = (lower: Cut, upper: Cut)

  package let cuts: [Cut]

  package static let empty = RangeList(cuts: [])

  /// The cuts must satisfy the invariant.
  package init(cuts: [Cut]) { self.cuts = cuts }

  /// Makes one range of a range or multirange type. Throws 22000 if the bounds are reversed, and 22003 or 22008 if a discrete
  /// range has no canonical form.
  package init(from lower: Cut, to upper: Cut, as type: SQLType) throws {
    guard lower.value.isNull || upper.value.isNull || lower.value <= upper.value else {
      throw SQLError(.dataException, "range lower bound must be less than or equal to range upper bound")
    }
    var cuts: [Cut] = lower < upper ? [lower, upper] : []
    if let subtype = type.discreteSubtype { cuts = try cuts.map { try Self.canonical($0, subtype) } }
    self.cuts = cuts.first == cuts.last ? [] : cuts
  }

  /// In a discrete type, the cut above a value is the one below its successor.
  private static func canonical(_ cut: Cut, _ subtype: SQLType) throws -> Cut {
    guard cut.side == .above else { return cut }
    guard subtype == .date else { return Cut(.below, try .checked(Int128(cut.value.int) + 1, as: subtype)) }
    return cut.value.int.isInfiniteTime ? cut : Cut(.below, .int(try DateTimeValue.date(cut.value.int + 1)))
  }

  /// Makes the union of ranges that are not empty, and come in any order. Throws 54000.
  package init(merging spans: [Span]) throws {
    var cuts: [Cut] = []
    for span in spans.sorted(by: { $0.lower < $1.lower }) {
      if let end = cuts.last, span.lower <= end {
        cuts[cuts.count - 1] = max(end, span.upper)
      } else {
        cuts += [span.lower, span.upper]
      }
    }
    self.cuts = cuts
    try SQLLimits.checkMemory(byteCount)
  }

  package init(_ span: Span?) { cuts = span.map { [$0.lower, $0.upper] } ?? [] }

  package var isEmpty: Bool { cuts.isEmpty }
  package var spans: [Span] { stride(from: 0, to: cuts.count, by: 2).map { (cuts[$0], cuts[$0 + 1]) } }
  /// The smallest range that contains all values. Nil if there are none.
  package var hull: Span? { cuts.isEmpty ? nil : (cuts[0], cuts[cuts.count - 1]) }
  var byteCount: Int { cuts.reduce(64) { $0 + $1.value.byteCount } }

  @inline(never) func compare(_ other: RangeList) -> Int {
    for (own, others) in zip(cuts, other.cuts) {
      let order = own.compare(others)
      if order != 0 { return order }
    }
    return cuts.count - other.cuts.count
  }

  /// Converts the value of each bound, and normalizes the result. Throws as `init(from:to:as:)` does.
  package func mappingBounds(as type: SQLType, _ convert: (Datum) throws -> Datum) throws -> RangeList {
    func converted(_ cut: Cut) throws -> Cut { cut.value.isNull ? cut : Cut(cut.side, try convert(cut.value)) }
    let ranges = try spans.map { try RangeList(from: converted($0.lower), to: converted($0.upper), as: type) }
    return try RangeList(merging: ranges.compactMap { $0.hull })
  }

  // MARK: - Set operations

  package func union(_ other: RangeList) -> RangeList { combined(with: other) { $0 || $1 } }
  package func intersection(_ other: RangeList) -> RangeList { combined(with: other) { $0 && $1 } }
  package func subtracting(_ other: RangeList) -> RangeList { combined(with: other) { $0 && !$1 } }
  package func contains(_ other: RangeList) -> Bool { other.subtracting(self).isEmpty }

  package func overlaps(_ other: RangeList) -> Bool {
    guard cuts.count == 2, other.cuts.count == 2 else { return !intersection(other).isEmpty }
    return cuts[0] < other.cuts[1] && other.cuts[0] < cuts[1]
  }

  package func contains(element: Datum) -> Bool {
    let limit = Cut(.above, element)
    return cuts.prefix { $0 < limit }.count % 2 == 1
  }

  package func isAdjacent(to other: RangeList) -> Bool {
    guard let own = hull, let others = other.hull else { return false }
    return own.upper == others.lower || others.upper == own.lower
  }

  /// Sweeps over the cuts of both lists. A list contains the values after an odd number of its cuts, and the result gets a cut
  /// wherever `includes` changes its answer.
  private func combined(with other: RangeList, includes: (Bool, Bool) -> Bool) -> RangeList {
    var result: [Cut] = []
    var left = 0
    var right = 0
    while left < cuts.count || right < other.cuts.count {
      let order: Int = left == cuts.count ? 1 : right == other.cuts.count ? -1 : cuts[left].compare(other.cuts[right])
      let cut = order <= 0 ? cuts[left] : other.cuts[right]
      if order <= 0 { left += 1 }
      if order >= 0 { right += 1 }
      if includes(left % 2 == 1, right % 2 == 1) == result.count.isMultiple(of: 2) { result.append(cut) }
    }
    return RangeList(cuts: result)
  }
}
