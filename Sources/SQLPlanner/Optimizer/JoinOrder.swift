/// Chooses the order in which the inputs of inner joins are added to the result.
///
/// It extends the result greedily by the input that is cheapest to join, and prefers inputs that a condition connects to the
/// result. For a moderate number of inputs, it tries each as the start.
struct JoinOrder {
  struct Input {
    let rows: Double
    /// The cost of reading it completely.
    let cost: Double
    /// The other inputs whose columns it uses, and which must precede it.
    let dependencies: Set<Int>
  }

  struct Condition {
    let inputs: Set<Int>
    let value: Expression
    /// For an equality between two inputs: each side's input and expression, and the cost of finding one value with an index.
    var sides: [(input: Int, value: Expression, lookupCost: Double?)] = []
  }

  let inputs: [Input]
  let conditions: [Condition]
  let estimator: Estimator

  private static let startsMax = 12

  /// The work that `best` does (`WorkCounter`).
  static func work(inputCount: Int, conditionCount: Int) -> Int {
    8 * (inputCount <= startsMax ? inputCount : 1) * inputCount * (inputCount + conditionCount)
  }

  func best() -> [Int] {
    let starts = inputs.indices.filter { inputs[$0].dependencies.isEmpty }.sorted { inputs[$0].rows < inputs[$1].rows }
    return starts.prefix(inputs.count <= Self.startsMax ? inputs.count : 1).map(order).min { $0.cost < $1.cost }?.order
      ?? Array(inputs.indices)
  }

  private func order(from start: Int) -> (order: [Int], cost: Double) {
    var order = [start]
    var joined = Set([start])
    var rows = inputs[start].rows
    var cost = inputs[start].cost
    var open = conditions
    while order.count < inputs.count {
      var linking = inputs.map { _ in [Condition]() }
      for condition in open {
        if case let missing = condition.inputs.subtracting(joined), missing.count == 1, let input = missing.first {
          linking[input].append(condition)
        }
      }
      let steps = inputs.indices.filter { !joined.contains($0) && inputs[$0].dependencies.isSubset(of: joined) }.map {
        (input: $0, result: join($0, to: rows, by: linking[$0]), rank: linking[$0].isEmpty ? 1 : 0)
      }
      guard let next = steps.min(by: { ($0.rank, $0.result.priority) < ($1.rank, $1.result.priority) }) else {
        return (Array(inputs.indices), .infinity)
      }
      order.append(next.input)
      joined.insert(next.input)
      open.removeAll { $0.inputs.isSubset(of: joined) }
      (rows, cost) = (next.result.rows, cost + next.result.cost)
    }
    return (order, cost)
  }

  /// The priority is low for a join that shrinks the result, because that makes all later joins cheaper.
  private func join(_ input: Int, to rows: Double, by conditions: [Condition]) -> (
    rows: Double, cost: Double, priority: Double
  ) {
    var join = Join(kind: .inner, conditions: conditions.filter(\.sides.isEmpty).map(\.value))
    var reading = inputs[input].cost
    for condition in conditions where !condition.sides.isEmpty {
      join.keys.append((condition.sides[0].value, condition.sides[1].value))
      if let lookup = condition.sides.first(where: { $0.input == input })?.lookupCost {
        reading = min(reading, rows * lookup)
      }
    }
    if !inputs[input].dependencies.isEmpty { reading *= rows }
    let result = estimator.rows(of: join, left: rows, right: inputs[input].rows)
    let pairing = join.keys.isEmpty ? rows * inputs[input].rows : rows + result
    return (result, reading + pairing, result + reading / 100)
  }
}
