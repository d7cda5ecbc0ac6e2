import FSSQLCatalog
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// The rule `skip_scan` uses the conditions on later columns of an index although an earlier column has no value.
///
///     index (status, created)     created > $1     ─►   for each status in the index: status = … AND created > $1
///
/// It is valid because the scan visits every value that the index has, including null, and in the index's order (Leslie et al.,
/// "Efficient Search of Multidimensional B-Trees", VLDB 1995). It pays off if the skipped column has few values.
///
/// It must not apply to an index on `(lower(status), created)`, whose entries do not have the value of the expression.
enum ColumnSkipping {
  /// `base` is the path that the index has without this rule.
  static func path(in rule: IndexRule, after base: AccessPath, _ restrictions: Restrictions, _ builder: PathBuilder)
    -> AccessPath?
  {
    let column = base.access.prefix.count
    guard column + 1 < rule.keys.count, rule.index.method == .btree, base.access.isOneRange,
      rule.index.columns[column].id != 0,
      !restrictions.on(rule.keys[column + 1].withoutCasts, under: rule.index.columns[column + 1].collator).isEmpty,
      builder.scan.table.typedStorage == nil, !builder.scan.isHashed(base.access.index),
      let values = builder.estimator.distinctValues(of: rule.keys[column]), values <= valuesMax
    else { return nil }
    let part = Access.KeyPart(Expression(.null, type: rule.keys[column].type), .skipped(expectedValues: Int(values)))
    guard var path = builder.path(in: rule, restrictions, .init(skipped: (column, part))),
      !path.access.conditions.allSatisfy(base.access.conditions.includes)
    else { return nil }
    // Each value takes one read to find it, and one for its rows. They cannot be batched.
    path.seeking = (values + 1) * (3 * Cost.request + path.seeking)
    path.access.rules.insert(RuleSet(.skipScan))
    return path
  }

  private static let valuesMax = 10_000.0
}
