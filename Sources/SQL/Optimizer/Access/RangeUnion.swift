import FSSQLPlanner
import FSSQLSyntax

/// The rule `or_to_ranges` reads one part of an index for each branch of an OR.
///
///     index (t, a, b)     t = 5 AND (a > 1 OR (a = 1 AND b > 2))     ─►   after (5, 1, 2), and after (5, 1), up to the end of (5)
///
/// It is valid because a matching row satisfies some branch, and so lies in that branch's part. The scan merges the parts, so it
/// returns each row once, and in the order of the index.
///
/// It must not apply to `a > 1 OR c = 2`, where one branch does not restrict the index.
enum RangeUnion {
  /// `base` is the path that the index has without this rule.
  static func path(for disjunction: Disjunction, in rule: IndexRule, narrowing base: AccessPath, _ builder: PathBuilder)
    -> AccessPath?
  {
    guard rule.index.method == .btree, !base.access.isPoint else { return nil }
    let prefix = Array(base.access.prefix.prefix { $0.kind == .equal })
    var parts: [AccessPath] = []
    for branch in disjunction.branches {
      let access = KeyMatcher.access(to: rule, of: builder.scan, branch.restrictions, .init(prefersLastBound: true))
      guard access.conditions.contains(where: branch.conditions.includes),
        access.prefix.starts(with: prefix, by: { $0.kind == $1.kind && $0.value.hasSameLiterals(as: $1.value) })
      else { return nil }
      parts.append(builder.estimate(access, predicate: []))
    }

    var access = Access(index: base.access.index)
    access.prefix = prefix
    access.alternatives = parts.map { $0.access }
    access.conditions = disjunction.conditions(of: parts)
    access.impliedConditions = base.access.conditions.filter { condition in
      parts.allSatisfy { $0.access.impliedConditions.includes(condition) }
    }
    if zip(disjunction.branches, parts).allSatisfy({ $0.conditions.allSatisfy($1.access.impliedConditions.includes) }) {
      access.impliedConditions.append(disjunction.source)
    }
    access.rules = parts.reduce(RuleSet(.orToRanges)) { $0.union($1.access.rules) }
    let rows = parts.reduce(0) { $0 + $1.rows } * builder.estimator.selectivity(of: base.predicate)
    return AccessPath(
      access: access, predicate: base.predicate, rows: rows, startup: Cost.request,
      seeking: parts.reduce(0) { $0 + $1.seeking })
  }
}
