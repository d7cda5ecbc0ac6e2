import FSSQLPlanner
import FSSQLSyntax

/// Adds one input of a `JoinGraph` to the result of the previous steps.
struct JoinStep {
  enum Method {
    /// Reads the input into a hash table. Without keys, every pair is tested.
    case hashInput
    /// Reads the previous result into a hash table, and streams the input.
    case hashResult
    /// Runs a lateral input for each row.
    case lateral
    indirect case lookup(BatchLookup)
    indirect case parameterized(ParameterizedScan)
  }

  let input: Int
  /// `inner` also for a `DistinctSemiJoin`.
  let kind: JoinKind
  /// The positions of the links that are the join's keys, its other conditions, and conditions on its result.
  var keys: [Int] = []
  var conditions: [Int] = []
  var filters: [Int] = []
  /// The pairs of rows with equal keys, and those that also satisfy the conditions.
  var candidates = 0.0
  var matches = 0.0
  /// The rows that the join returns, and those that also pass the filters.
  var joinedRows = 0.0
  var rows = 0.0
  var method = Method.hashInput
  /// Whether the keys are tested for every pair instead of being hashed. Only a hint asks for that.
  var testsKeys = false
  /// See `JoinConstraints.judge`.
  var hintOutcomes: [HintOutcome] = []
  var missedHints = 0
  /// It includes the previous steps.
  var cost = PlanCost(blocking: .infinity)
}
