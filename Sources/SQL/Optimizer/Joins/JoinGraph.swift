import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// The inputs of adjacent joins, and the conditions that link them. The inputs can be joined in any order that puts each after its
/// predecessors.
///
/// The rule `reorder_outer_joins` extends the graph through the left inputs of left, semi and anti joins:
///
///     (orders LEFT JOIN coupons) JOIN customers   ─►   (customers JOIN orders) LEFT JOIN coupons
///
/// It is valid because such a join extends, keeps or drops each left row by the values that its conditions use, whatever other
/// columns and rows there are. All other conditions filter the final result, so they can be tested as soon as their columns exist.
/// It must not apply to the right input: `a LEFT JOIN (b JOIN c)` keeps rows that `(a LEFT JOIN b) JOIN c` drops. That input stays
/// a unit, as do both inputs of a full join.
struct JoinGraph {
  struct Input {
    let plan: Plan
    let columns: ColumnSet
    /// The kind of the join whose right input this is, or `inner`.
    let kind: JoinKind
    /// Whether it uses the columns of other inputs.
    let isLateral: Bool
    /// Whether reading it further or again could be observed.
    let hasEffects: Bool
    /// The inputs that must be joined before it. All have lower positions.
    var predecessors: [Int]
    /// The conditions that its rows must satisfy before they are joined.
    var conditions: [Expression] = []
    /// More such conditions, which run a subquery for each row. They may be cheaper after a join has removed rows.
    var expensiveConditions: [Expression] = []
  }

  /// A condition that is tested when the last of its inputs is joined.
  struct Link {
    let condition: Expression
    /// In ascending order.
    let inputs: [Int]
    /// For a condition of an outer, semi or anti join: the right input of that join.
    var owner: Int?
    /// For an equality whose sides use different inputs: each side, with its input if it has only one. Otherwise empty.
    var sides: [(value: Expression, input: Int?)] = []
    /// The conditions that follow from this one, and that have been given to its inputs.
    var implied: [Expression] = []
    /// Links with the same number make the same columns equal. Joining a further input needs only one of them.
    var equivalence: Int?

    /// Returns the link as a key of the join that adds an input on the right, if it is one.
    func key(for input: Int) -> (left: Expression, right: Expression)? {
      sides.firstIndex { $0.input == input }.map { (sides[1 - $0].value, sides[$0].value) }
    }
  }

  private(set) var inputs: [Input] = []
  private(set) var links: [Link] = []
  /// The input that returns each column. Never iterated.
  private var sources: [ColumnID: Int] = [:]
  private let reordersOuterJoins: Bool

  /// The links of a class grow with the square of its size.
  private static let equivalentColumnsMax = 8

  /// `plan` is a join, whose rows must also satisfy `conditions`. `fold` is applied to the joins' own conditions.
  init(_ plan: Plan, _ conditions: [Expression], reordersOuterJoins: Bool, fold: (Expression) throws -> Expression)
    throws
  {
    self.reordersOuterJoins = reordersOuterJoins
    var filters: [Expression] = []
    try flatten(plan, isRoot: true, into: &filters, fold: fold)
    for condition in filters + conditions { add(filter: condition) }
    addEquivalences()
  }

  /// A full join has a graph of its own, with two inputs.
  var isFullJoin: Bool { inputs[1].kind == .full }

  /// The values that are equal in every row of the result.
  var equalities: [(left: Expression, right: Expression)] {
    links.filter { $0.owner == nil && !$0.sides.isEmpty }.map { ($0.sides[0].value, $0.sides[1].value) }
  }

  /// Returns for each input whether it is left joined, and is needed only by other such inputs.
  func trailingInputs() -> [Bool] {
    var isTrailing = inputs.map { $0.kind == .left }
    for link in links where link.owner == nil {
      for input in link.inputs { isTrailing[input] = false }
    }
    for position in inputs.indices.reversed() where !isTrailing[position] {
      for input in inputs[position].predecessors { isTrailing[input] = false }
    }
    return isTrailing
  }

  /// Returns the inputs that return any of these columns, in ascending order.
  private func inputs(returning columns: ColumnSet) -> [Int] { Set(columns.compactMap { sources[$0] }).sorted() }

  // MARK: - Inputs

  private mutating func flatten(
    _ plan: Plan, isRoot: Bool = false, into filters: inout [Expression], fold: (Expression) throws -> Expression
  ) throws {
    try StackGuard.check()
    guard case .join(let join) = plan.operation, isRoot || isMovable(join) else { return add(plan, kind: .inner) }
    let conditions = try join.conditions.flatMap { try fold($0).factoredConjuncts }
    guard join.kind != .inner else {
      for input in plan.inputs { try flatten(input, into: &filters, fold: fold) }
      filters += conditions
      return
    }
    let first = inputs.count
    if isMovable(join) {
      try flatten(plan.inputs[0], into: &filters, fold: fold)
    } else {
      add(plan.inputs[0], kind: .inner)
    }
    let right = inputs.count
    add(plan.inputs[1], kind: join.kind)
    for condition in conditions { add(condition, ofJoinWith: right) }
    if inputs[right].predecessors.isEmpty || inputs[right].isLateral && inputs[right].hasEffects {
      inputs[right].predecessors += first..<right
    }
  }

  /// A volatile condition must be evaluated once for each pair of its own join.
  private func isMovable(_ join: Join) -> Bool {
    (join.kind == .inner || reordersOuterJoins && join.kind != .full) && !join.conditions.contains(where: \.isVolatile)
  }

  private mutating func add(_ plan: Plan, kind: JoinKind) {
    let used = inputs.isEmpty ? [] : inputs(returning: plan.freeColumns)
    let columns = plan.outputColumns
    for column in columns where sources[column] == nil { sources[column] = inputs.count }
    inputs.append(
      Input(
        plan: plan, columns: ColumnSet(columns), kind: kind, isLateral: !used.isEmpty,
        hasEffects: Self.hasEffects(plan),
        predecessors: used))
  }

  /// A query of WITH that reads another one is taken to have effects, because following them all could take exponential time.
  private static func hasEffects(_ plan: Plan) -> Bool {
    var hasEffects = plan.isVolatile
    plan.forEach { node in
      guard !hasEffects, case .commonTable(let table, _) = node.operation else { return }
      hasEffects = table.plan.isVolatile
      table.plan.forEach { if case .commonTable = $0.operation { hasEffects = true } }
    }
    return hasEffects
  }

  // MARK: - Conditions

  /// Adds a condition of the outer, semi or anti join whose right input is `right`. It may remove only right rows.
  ///
  /// A semi join also drops a left row without a match, so a condition that ignores the right row is a filter. It is treated as one
  /// if it has a subquery, which would otherwise run for each pair.
  private mutating func add(_ condition: Expression, ofJoinWith right: Int) {
    let others = inputs(returning: condition.freeColumns).filter { $0 != right }
    let mayFilter = inputs[right].kind != .full && !condition.isVolatile
    guard !others.isEmpty || !mayFilter else { return inputs[right].conditions.append(condition) }
    let filtersLeft = inputs[right].kind == .semi && condition.freeColumns.isDisjoint(with: inputs[right].columns)
    if filtersLeft, mayFilter, condition.hasSubquery { return add(filter: condition) }
    inputs[right].predecessors += others
    add(Link(condition: condition, inputs: others + [right], owner: right), filtering: mayFilter ? [right] : [])
  }

  /// Adds a condition on the result. It must see the nulls that outer joins add.
  private mutating func add(filter condition: Expression) {
    // A volatile condition must be evaluated for each row of the result.
    guard !condition.isVolatile, !isFullJoin else {
      return links.append(Link(condition: condition, inputs: Array(inputs.indices)))
    }
    let used = inputs(returning: condition.freeColumns)
    let position = used.first ?? 0
    if used.count > 1 || inputs[position].kind != .inner {
      add(Link(condition: condition, inputs: used), filtering: used.filter { inputs[$0].kind == .inner })
    } else if condition.subqueries.contains(where: { !inputs[position].columns.isDisjoint(with: $0.outerColumns) }) {
      inputs[position].expensiveConditions.append(condition)
    } else {
      inputs[position].conditions.append(condition)
    }
  }

  /// Completes a link, and gives some inputs the conditions that follow from it.
  private mutating func add(_ original: Link, filtering filtered: [Int]) {
    var link = original
    let condition = link.condition
    if condition.function?.comparison == .equal, !condition.isVolatile {
      let used = condition.arguments.map { inputs(returning: $0.freeColumns) }
      if !used[0].isEmpty, !used[1].isEmpty, !used[0].contains(where: used[1].contains) {
        link.sides = zip(condition.arguments, used).map { ($0, $1.count == 1 ? $1[0] : nil) }
      }
    }
    for position in filtered {
      guard let implied = condition.weakened(to: inputs[position].columns) else { continue }
      inputs[position].conditions.append(implied)
      link.implied.append(implied)
    }
    links.append(link)
  }

  // MARK: - Equivalence classes

  /// Columns of one type that equalities make equal to each other.
  private struct EquivalenceClass {
    var members: [(input: Int, value: Expression)] = []
    var links: [Int] = []
  }

  /// Adds the equalities that follow from others: `a = b AND b = c` also links `a` with `c`.
  private mutating func addEquivalences() {
    guard links.count > 1 else { return }
    for (number, equivalence) in equivalenceClasses().enumerated() {
      let members = equivalence.members.sorted { $0.input < $1.input }
      guard (3...Self.equivalentColumnsMax).contains(members.count),
        // One link for each joined input cannot make two of its columns equal.
        Set(members.map(\.input)).count == members.count,
        members.allSatisfy({ $0.value.type == members[0].value.type }),
        equivalence.links.allSatisfy({ links[$0].sides.allSatisfy { $0.value.type == members[0].value.type } })
      else { continue }
      let equality = links[equivalence.links[0]].condition
      for link in equivalence.links { links[link].equivalence = number }
      for (position, first) in members.enumerated() {
        for second in members[(position + 1)...] {
          let pair = [first.input, second.input]
          guard !equivalence.links.contains(where: { links[$0].inputs == pair }) else { continue }
          links.append(
            Link(
              condition: equality.with([first.value, second.value]), inputs: pair,
              sides: [(first.value, first.input), (second.value, second.input)], equivalence: number))
        }
      }
    }
  }

  /// Returns the connected components of the graph whose edges are the equalities between two columns. Some are empty.
  private func equivalenceClasses() -> [EquivalenceClass] {
    var classes: [EquivalenceClass] = []
    // Never iterated.
    var classOfColumn: [ColumnID: Int] = [:]
    for (position, link) in links.enumerated() where link.owner == nil {
      let columns = link.sides.compactMap { $0.value.underlyingColumn }
      guard columns.count == 2 else { continue }
      let linked = link.sides.compactMap { $0.input }
      var pair: [Int] = []
      for side in 0..<2 {
        let number = classOfColumn[columns[side]] ?? classes.count
        if number == classes.count {
          classes.append(EquivalenceClass(members: [(linked[side], link.sides[side].value)]))
        }
        classOfColumn[columns[side]] = number
        pair.append(number)
      }
      let kept = min(pair[0], pair[1])
      let merged = max(pair[0], pair[1])
      classes[kept].links.append(position)
      guard merged != kept else { continue }
      let other = exchange(&classes[merged], with: EquivalenceClass())
      for column in other.members.compactMap(\.value.underlyingColumn) { classOfColumn[column] = kept }
      classes[kept].members += other.members
      classes[kept].links += other.links
    }
    return classes
  }
}
