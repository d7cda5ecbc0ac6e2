import FSSQLCatalog
import FSSQLPlanner

/// The rule `index_union` finds the rows for each branch of an OR in the index that suits it best.
///
///     email = 'x' OR tags @> '{y}'     ─►   the keys from the index on email, and those from the index on tags
///
/// It is valid because a matching row satisfies some branch, and so that branch's index has its key. A partial index only has to
/// contain the rows of its own branch. The scan reads each key once, and the filter checks the whole OR.
///
/// It must not apply to `email = 'x' OR length(name) = 3`, where one branch has no index.
enum IndexUnion {
  static func path(for disjunction: Disjunction, _ builder: PathBuilder) -> AccessPath? {
    var parts: [AccessPath] = []
    for branch in disjunction.branches {
      let paths = builder.scan.indexes.compactMap {
        builder.path(in: $0, branch.restrictions, .init(prefersLastBound: true))
      }
      guard let best = paths.filter({ $0.isRestricted }).min(by: { cost(of: $0) < cost(of: $1) }) else { return nil }
      parts.append(best)
    }
    // Neighbouring branches may differ only in conditions that no index serves.
    var distinct: [AccessPath] = []
    for part in parts where distinct.last?.conditions.allSatisfy(part.conditions.includes) != true {
      distinct.append(part)
    }
    let path = AccessPath.combining(
      .union, distinct, conditions: disjunction.conditions(of: parts), rows: distinct.reduce(0) { $0 + $1.rows })
    builder.estimator.literals?.noteChoice()
    return path.mayBeCombined ? path : nil
  }

  private static func cost(of part: AccessPath) -> Double { part.costOfKeys + part.rows * Cost.pointRead }
}
