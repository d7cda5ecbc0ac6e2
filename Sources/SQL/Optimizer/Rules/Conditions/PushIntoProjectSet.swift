import FSSQLPlanner

/// `push_into_project_set`: moves a condition below the set-returning functions of a select list.
///
///     (SELECT id, unnest(tags) tag FROM a) WHERE id = 5   ─►   SELECT id, unnest(tags) FROM a WHERE id = 5
///
/// It is valid because all copies of an input row agree in its columns.
///
/// It must not apply to `WHERE tag = 5`, or below a volatile function, whose calls it would skip.
enum PushIntoProjectSet {
  static func applies(to condition: Expression, below calls: [Projection]) -> Bool {
    let used = condition.freeColumns
    return !calls.contains { used.contains($0.column) || $0.value.isVolatile }
  }
}
