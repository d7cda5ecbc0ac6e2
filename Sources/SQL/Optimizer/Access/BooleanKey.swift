import FSSQLPlanner
import FSSQLTypes

/// The rule `boolean_key` lets an index on a Boolean serve conditions without `=`.
///
///     flag, flag IS TRUE                        ─►   flag = true
///     NOT flag, flag IS FALSE, flag <> true     ─►   flag = false
///
/// It is valid because a filter keeps only the rows for which its condition is true, so false and null are equivalent there.
///
/// It must not apply to `flag IS NOT TRUE`, which holds for nulls too. That is a `Disjunction`.
enum BooleanKey {
  static func restrictions(of condition: Expression) -> [Restriction] {
    func restriction(_ target: Expression, _ truth: Bool) -> Restriction {
      Restriction(
        target: target, kind: .comparison(.equal), value: Expression(.bool(truth), type: .bool), source: condition,
        rule: .booleanKey)
    }
    // The index may be on the whole condition.
    let whole = restriction(condition, true)
    guard let (operand, values) = condition.truthTest, values.count == 1, let truth = values[0] else { return [whole] }
    return [whole, restriction(operand, truth)]
  }
}
