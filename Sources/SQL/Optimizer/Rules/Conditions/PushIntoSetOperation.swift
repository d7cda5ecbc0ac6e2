import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// `push_into_set_operation`: moves a condition into both sides of UNION, INTERSECT or EXCEPT.
///
///     (SELECT id FROM a UNION ALL SELECT k FROM b) WHERE id = 5   ─►   … a WHERE id = 5 UNION ALL … b WHERE k = 5
///
/// It is valid because the number of copies of a row in the result depends only on the equal rows of both sides.
///
/// It must not apply to `(SELECT h FROM a EXCEPT SELECT 0) WHERE 1 / h > 0`, which would fail. Except for UNION ALL, it must not
/// apply to a condition that distinguishes equal values, such as `n::text = '1.0'`.
enum PushIntoSetOperation {
  /// Returns the condition for each side.
  static func rewrite(
    _ condition: Expression, _ kind: SetOperator, isAll: Bool, _ set: SetColumns, _ columns: StatementColumns
  ) -> [Expression]? {
    guard kind == .union || condition.cannotFail,
      kind == .union && isAll || condition.agreesOnEqualValues(of: set.output, columns)
    else { return nil }
    let sides = [set.left, set.right].compactMap { side in
      condition.substituting(
        projections: zip(set.output, side).map { Projection(column: $0, value: columns.reference($1)) })
    }
    return sides.count == 2 ? sides : nil
  }
}
