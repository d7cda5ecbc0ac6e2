import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// Chooses the order in which the inputs of inner joins are added to the result.
///
/// This is the dynamic programming of System R (Selinger and others, 1979). Each round extends the orders of the previous round by one
/// input, and keeps only the cheapest order for each set of inputs. An input that no condition links to the result is added only if
/// there is no other. A round keeps a limited number of orders, so the search is exhaustive for a few inputs and greedy for many.
struct JoinOrder {
  struct Input {
    let rows: Double
    /// The cost of reading it completely.
    let cost: Double
    /// The other inputs whose columns it uses, and which must precede it.
    let dependencies: [Int]
  }

  /// Corresponds to a link of the `JoinGraph`.
  struct Link {
    enum Estimate {
      case key(Estimator.Key)
      case condition(selectivity: Double)
    }

    let inputs: [Int]
    let estimate: Estimate
    let equivalence: Int?

    fileprivate var key: Estimator.Key? { if case .key(let key) = estimate { key } else { nil } }
  }

  /// Adds one input to the result.
  struct Step {
    let input: Int
    /// The positions of the links that the join applies, and the share of all pairs that satisfy them.
    let links: [Int]
    let selectivity: Double
    /// The rows of the result so far.
    let rows: Double
  }

  /// Returns the cost of finding one row's matches in an index of an input, by some links that are keys. Nil if no index applies.
  typealias LookupCost = (_ input: Int, _ keys: [Int]) -> Double?

  /// An order of some of the inputs.
  private struct Order {
    var steps: [Step] = []
    var isJoined: [Bool]
    /// One bit for each joined input. Inputs share bits only if there are so many that a round keeps one order.
    var members: UInt64 = 0
    var cost = 0.0
  }

  /// An order of the previous round, by its position, and one more step.
  private struct Candidate {
    let order: Int
    let step: Step
    let members: UInt64
    let cost: Double

    /// A larger result makes all later joins more expensive.
    var rank: Double { cost + step.rows }
  }

  var disabled: PlanMethods = []
  private let inputs: [Input]
  private let links: [Link]
  /// For each input, the positions of its links.
  private let linksOfInput: [[Int]]
  private let lookupCost: LookupCost
  /// The results of `lookupCost`, by the keys followed by the input. Never iterated.
  private var lookupCosts: [[Int]: Double] = [:]

  private static let ordersMax = 64
  /// Limits the number of orders in a round times the square of the number of inputs.
  private static let effortMax = 4_096

  init(inputs: [Input], links: [Link], lookupCost: @escaping LookupCost) {
    var linksOfInput = inputs.map { _ in [Int]() }
    for (position, link) in links.enumerated() {
      for input in link.inputs { linksOfInput[input].append(position) }
    }
    self.inputs = inputs
    self.links = links
    self.linksOfInput = linksOfInput
    self.lookupCost = lookupCost
  }

  /// Returns one step for each input. The context is charged for the work, and can interrupt it.
  mutating func best(_ context: any PlanningContext) throws -> [Step] {
    let orderCount = max(1, min(Self.ordersMax, Self.effortMax / (inputs.count * inputs.count)))
    var orders = [Order(isJoined: inputs.map { _ in false })]
    for _ in inputs.indices {
      context.charge(work: 16 * orders.count * (inputs.count + links.count))
      try context.checkInterrupt()
      let kept = candidates(extending: orders).sorted { $0.rank < $1.rank }.prefix(orderCount)
      orders = kept.map { [orders] candidate in
        var order = orders[candidate.order]
        order.steps.append(candidate.step)
        order.isJoined[candidate.step.input] = true
        order.members = candidate.members
        order.cost = candidate.cost
        return order
      }
    }
    guard let best = orders.first else { throw SQLError(.internalError, "the inputs of a join depend on each other") }
    return best.steps
  }

  /// Returns the cheapest candidate for each set of inputs.
  private mutating func candidates(extending orders: [Order]) -> [Candidate] {
    var candidates: [Candidate] = []
    // Never iterated.
    var positions: [UInt64: Int] = [:]
    for (number, order) in orders.enumerated() {
      for (input, applied) in nextInputs(after: order) {
        let (step, cost) = join(input, to: order, by: applied)
        let members = order.members ^ (1 << UInt64(input % 64))
        let candidate = Candidate(order: number, step: step, members: members, cost: order.cost + cost)
        if let position = positions[members] {
          if candidate.rank < candidates[position].rank { candidates[position] = candidate }
        } else {
          positions[members] = candidates.count
          candidates.append(candidate)
        }
      }
    }
    return candidates
  }

  private func nextInputs(after order: Order) -> [(input: Int, links: [Int])] {
    var possible: [(input: Int, links: [Int])] = []
    for input in inputs.indices where !order.isJoined[input] {
      guard inputs[input].dependencies.allSatisfy({ order.isJoined[$0] }) else { continue }
      possible.append((input, applicableLinks(of: input, after: order)))
    }
    let linked = possible.filter { !$0.links.isEmpty }
    return linked.isEmpty ? possible : linked
  }

  /// The joined columns of an equivalence class are already equal, so they have only as many values as the one with the fewest.
  private func applicableLinks(of input: Int, after order: Order) -> [Int] {
    var applicable: [Int] = []
    for position in linksOfInput[input] {
      let link = links[position]
      guard link.inputs.allSatisfy({ $0 == input || order.isJoined[$0] }) else { continue }
      guard link.equivalence != nil,
        let rival = applicable.firstIndex(where: { links[$0].equivalence == link.equivalence })
      else {
        applicable.append(position)
        continue
      }
      let rivalValues = links[applicable[rival]].key?.distinctValues ?? .infinity
      if link.key?.distinctValues ?? .infinity < rivalValues { applicable[rival] = position }
    }
    return applicable
  }

  private mutating func join(_ position: Int, to order: Order, by applied: [Int]) -> (step: Step, cost: Double) {
    let input = inputs[position]
    guard let left = order.steps.last?.rows else {
      return (Step(input: position, links: [], selectivity: 1, rows: input.rows), input.cost)
    }
    let keys = applied.filter { links[$0].key != nil }
    var selectivity = Estimator.selectivity(
      of: keys.compactMap { links[$0].key }, leftRows: left, rightRows: input.rows)
    for link in applied {
      if case .condition(let share) = links[link].estimate { selectivity *= share }
    }
    let rows = Estimator.rows(of: .inner, left: left, right: input.rows, selectivity: selectivity)
    let step = Step(input: position, links: applied, selectivity: selectivity, rows: rows)
    guard input.dependencies.isEmpty else {
      return (step, Cost.nestedLoop(left: left, right: input.rows, reading: left * input.cost))
    }
    guard !keys.isEmpty else { return (step, Cost.nestedLoop(left: left, right: input.rows, reading: input.cost)) }
    let hashing = Cost.hashJoin(
      hashed: min(left, input.rows), probing: max(left, input.rows), result: rows, reading: input.cost)
    let lookingUp = Cost.indexJoin(left: left, result: rows, perKey: cost(ofLookupIn: position, by: keys))
    return (step, min(hashing + disabled.penalty(for: .hashJoin), lookingUp + disabled.penalty(for: .indexJoin)))
  }

  /// Infinite if no index applies.
  private mutating func cost(ofLookupIn input: Int, by keys: [Int]) -> Double {
    let name = keys + [input]
    if let known = lookupCosts[name] { return known }
    let cost = lookupCost(input, keys) ?? .infinity
    lookupCosts[name] = cost
    return cost
  }
}
