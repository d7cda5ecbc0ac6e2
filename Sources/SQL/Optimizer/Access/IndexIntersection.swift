import FSSQLPlanner

/// The rule `index_intersection` reads only the rows whose keys several indexes find.
///
///     brand = 4 AND category = 9     ─►   the keys that the index on brand and the index on category both have
///
/// It is valid because each of the paths finds every matching row. Like PostgreSQL's `choose_bitmap_and`, it starts with the most
/// selective path, and adds others while their entries cost less than the rows that they exclude.
///
/// It must not apply to `brand = 4 OR category = 9`: the path for one branch does not find every matching row.
enum IndexIntersection {
  /// With fewer rows, a second index cannot save much.
  private static let rowsMin = 30.0

  /// Each of the paths is valid for the whole scan.
  static func path(among paths: [AccessPath], _ builder: PathBuilder) -> AccessPath? {
    // Guessed selectivities would make every pair of indexes seem worthwhile.
    guard paths.count > 1, builder.scan.statistics != nil else { return nil }
    let sorted = paths.filter { $0.mayBeCombined }.sorted { $0.rows < $1.rows }
    guard var best = sorted.first else { return nil }
    var parts = [best]
    for path in sorted.dropFirst() where best.rows >= rowsMin {
      let known = Expression.all(best.conditions).freeColumns
      let further = path.conditions.filter { !$0.freeColumns.isSubset(of: known) }
      guard !further.isEmpty else { continue }
      let conditions = best.conditions + further
      let rows = builder.tableRows * builder.estimator.selectivity(of: conditions)
      let combined = AccessPath.combining(.intersection, parts + [path], conditions: conditions, rows: rows)
      guard combined.cost(isIndexOnly: false).total < best.cost(isIndexOnly: false).total else { continue }
      best = combined
      parts.append(path)
    }
    return parts.count > 1 ? best : nil
  }
}
