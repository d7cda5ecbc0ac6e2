import FSSQLPlanner
import FSSQLTypes

/// How much of a wanted order some rows have.
///
///     WHERE a = 1 ORDER BY a, b, c      an index on (a, b):   count 2, keys [b]
///                                       a unique one:         count 3, keys [b]
struct OrderMatch {
  /// The number of leading keys of the wanted order by which the rows are sorted.
  var count = 0
  /// Those of them that distinguish rows, as the node that establishes the order names them. Constant keys, and the keys after
  /// a unique prefix, are left out.
  var keys: [SortColumn] = []
  /// For an access: whether it must read its index backward.
  var isBackward = false
  /// Whether the rows have no order, but come from an `Access.Ranking` by the first key. A sort with a limit then reads only a part.
  var isRanked = false

  /// Whether a consumer that wants the first rows profits.
  var isUseful: Bool { count > 0 || isRanked }
}

extension SortColumn {
  /// Creates a key of a goal.
  init(_ value: Expression, isDescending: Bool, nullsFirst: Bool) {
    self.init(column: -1, isDescending: isDescending, nullsFirst: nullsFirst)
    self = sorting(by: value)
  }

  /// The columns that a plan must have in order to provide this key.
  var freeColumns: ColumnSet { value?.freeColumns ?? [column] }

  /// The column, unless the key is computed.
  var plainColumn: ColumnID? { value == nil ? column : nil }

  /// Whether the key is the same in all rows of any plan.
  var isConstant: Bool { value?.contains { $0.column != nil } == false }

  /// Returns a key with the same direction for another value.
  func sorting(by expression: Expression) -> SortColumn {
    var key = self
    let plain = expression.underlyingColumn
    key.column = plain ?? column
    key.value = plain == nil ? expression.withoutCasts : nil
    return key
  }

  func sorts(by expression: Expression) -> Bool {
    guard let value else { return expression.underlyingColumn == column }
    return value == expression.withoutCasts
  }

  func hasSameValue(as other: SortColumn) -> Bool {
    guard let value else { return other.plainColumn == column }
    return other.value == value
  }

  func hasSameDirection(as other: SortColumn) -> Bool {
    isDescending == other.isDescending && nullsFirst == other.nullsFirst
  }
}
