import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// The rule `nearest_first` lets a trigram index provide the order by distance from a text.
///
///     ORDER BY name <-> 'word' LIMIT 5     ─►   the rows that share most trigrams with 'word' are measured first
///
/// It is valid because the share of the text's trigrams that a row has limits its similarity. The scan returns all rows if it is
/// read to its end, also those that the index does not have.
///
/// It must not apply to a descending order, or to `name <<-> 'word'`, which is measured by the share of the row's trigrams.
enum NearestFirst {
  /// The cost of the posting lists of a text, for each row of the table.
  private static let entriesPerRow = 0.5

  static func path(in rule: IndexRule, orderedBy key: SortColumn, _ conditions: [Expression], _ builder: PathBuilder)
    -> AccessPath?
  {
    guard rule.index.method.isInverted, !rule.index.isNewerThanSnapshot, builder.scan.partitions == nil,
      let nearest = nearest(in: rule, by: key, builder.scan),
      rule.predicate.allSatisfy({ $0.isImplied(by: conditions) })
    else { return nil }
    var access = Access(index: rule.index)
    access.nearest = nearest
    access.rules = RuleSet(.nearestFirst)
    let rows = builder.tableRows
    return AccessPath(
      access: access, rows: rows, startup: Cost.request + rows * entriesPerRow, seeking: rows * Cost.pointRead)
  }

  private static func nearest(in rule: IndexRule, by key: SortColumn, _ scan: Scan) -> Access.Nearest? {
    guard !key.isDescending, !key.nullsFirst, let distance = key.value, let function = distance.function,
      function.definition == nil, function.parameters == [.text, .text],
      let side = distance.arguments.firstIndex(where: scan.isFixed),
      let target = distance.arguments[1 - side].underlyingColumn,
      let column = rule.keys.firstIndex(where: { $0.column == target }), rule.index.columns[column].id != 0,
      TermScheme(rule.index.columns[column], of: rule.keys[column].type, in: rule.index.method) == .trigrams
    else { return nil }
    let measure = Trigrams.Measure.allCases.first { $0.operators[$0 == .whole ? 0 : side].distance == function.name }
    return measure.map { Access.Nearest(distance, column: column, operand: distance.arguments[side], $0) }
  }
}
