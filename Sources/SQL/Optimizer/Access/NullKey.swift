import FSSQLPlanner
import FSSQLTypes

/// The rule `null_key` finds or avoids the nulls of an index.
///
///     a IS NULL                    ─►   the keys that start with null
///     a IS NOT DISTINCT FROM $1    ─►   the keys that start with $1, which may be null
///     a IS NOT NULL                ─►   all other keys
///
/// It is valid because an ordered index has an entry for every row, with the nulls together at one end. A unique index can have
/// many of them, so such a key is a range and never a point.
///
/// It must not apply to a composite value: `ROW(NULL, NULL) IS NULL` is true, but that key is not null.
enum NullKey {
  static func restrictions(of condition: Expression, on scan: Scan) -> [Restriction] {
    func restriction(_ target: Expression, _ kind: Restriction.Kind, _ value: Expression? = nil) -> [Restriction] {
      guard !target.type.base.isRow else { return [] }
      let value = value ?? Expression(.null, type: target.type)
      return [Restriction(target: target.withoutCasts, kind: kind, value: value, source: condition, rule: .nullKey)]
    }
    let isNegated = condition.operation == .not
    let test = isNegated ? condition.arguments[0] : condition
    switch test.operation {
    case .isNull(let wantsValue), .isTruth(nil, let wantsValue):
      return restriction(test.arguments[0], wantsValue == isNegated ? .notDistinct : .notNull)
    case .isDistinct where isNegated:
      guard let side = test.arguments.lastIndex(where: scan.isFixed) else { return [] }
      return restriction(test.arguments[1 - side], .notDistinct, test.arguments[side])
    default: return []
    }
  }
}
