import FSSQLPlanner

/// `evaluate_stable_once`: lets the executor share the result of a stable call without columns between rows.
///
///     WHERE author = current_customer() OR is_admin()
///
/// A user's function then runs once in an execution, and a built-in one once for each batch. Neither runs before a row reaches
/// it, so OR and CASE still guard it. It is valid because a stable function has the same result throughout a statement.
///
/// It must not apply to `SELECT set_config('a.b', v, true), current_setting('a.b') FROM t`, where a volatile call breaks that
/// promise.
enum EvaluateStableOnce {
  static func consider(_ call: Expression, _ environment: RuleEnvironment) {
    guard call.function?.definition != nil || call.dependsOnSession, !environment.statement.runsRowByRow,
      !environment.statement.routineCalls.includeVolatile, !call.contains(where: { $0.column != nil }),
      !call.isVolatile, call.function?.returnsSet != true, environment.rules.allows(.evaluateStableOnce)
    else { return }
    environment.rules.record(.evaluateStableOnce)
  }
}
