import FSSQLTypes

/// The calls of volatile functions in one statement. They decide whether it can be evaluated a vector at a time.
///
/// PostgreSQL computes all expressions for one row before it turns to the next. Computing one expression for a whole batch gives
/// the same result unless one call can observe another. So batches remain possible with any number of random values, one reading of
/// the clock, and one `nextval` for each sequence. Every other volatile function may change, or read, state that the rest of the
/// statement uses (Docs/Decisions/0077).
package struct VolatileCalls {
  /// Whether the statement must be evaluated row by row.
  package var dependOnOrder: Bool { needsOrder || callsRoutine }
  /// Whether it calls a user's volatile function. Inlining can remove these calls.
  var callsRoutine = false
  /// Whether anything else makes the order observable.
  private var needsOrder = false
  /// The argument of each `nextval` so far, or nil if it is not a constant.
  private var sequences: [Datum?] = []
  private var readsClock = false

  init() {}

  /// Collects the calls in expressions that have no subqueries.
  package init(in expressions: [Expression]) {
    for expression in expressions { expression.forEach { add($0, isInCondition: false) } }
  }

  /// Notes an expression if its top node is the call of a volatile function.
  mutating func add(_ expression: Expression, isInCondition: Bool) {
    guard !needsOrder, let function = expression.function, function.traits.contains(.volatile) else { return }
    switch function.name {
    case "random", "gen_random_uuid": break
    case "clock_timestamp":
      needsOrder = readsClock
      readsClock = true
    case "nextval":
      let sequence = expression.arguments[0].constant
      // A join tests a whole batch of pairs, also if a LIMIT needs only the first.
      needsOrder = isInCondition || sequences.contains { $0 == nil || sequence == nil || $0 == sequence }
      sequences.append(sequence)
    case _ where function.definition != nil: callsRoutine = true
    default: needsOrder = true
    }
  }

  /// Requires evaluation row by row for a reason other than a call.
  mutating func requireOrder() { needsOrder = true }
}
