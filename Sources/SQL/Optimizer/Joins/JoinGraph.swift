import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes

/// The inputs of adjacent inner joins, and the conditions that link them. The inputs can be joined in any order.
struct JoinGraph {
  struct Input {
    let plan: Plan
    let columns: Set<ColumnID>
    /// The conditions that use no other input.
    var conditions: [Expression] = []
    /// More such conditions, which run a subquery for each row. They may be cheaper after a join has removed rows.
    var expensiveConditions: [Expression] = []
  }

  /// A condition on several inputs.
  struct Link {
    let condition: Expression
    /// In ascending order.
    let inputs: [Int]
    /// For an equality between two inputs: the side of each of `inputs`. Otherwise empty.
    var sides: [Expression] = []
    /// The conditions that follow from this one, and that have been given to its inputs.
    var implied: [Expression] = []
    /// Links with the same number make the same columns equal. Joining a further input needs only one of them.
    var equivalence: Int?
  }

  private(set) var inputs: [Input] = []
  private(set) var links: [Link] = []
  /// The input that returns each column. Never iterated.
  private var owners: [ColumnID: Int] = [:]

  /// The links of a class grow with the square of its size.
  private static let equivalentColumnsMax = 8

  /// `plan` is an inner join, whose rows must also satisfy `conditions`. `fold` is applied to the joins' own conditions.
  init(_ plan: Plan, _ conditions: [Expression], fold: (Expression) throws -> Expression) throws {
    var all: [Expression] = []
    try flatten(plan, into: &all, fold: fold)
    for condition in all + conditions { add(condition) }
    addEquivalences()
  }

  /// Returns the inputs that return any of these columns, in ascending order.
  func inputs(returning columns: Set<ColumnID>) -> [Int] { Set(columns.compactMap { owners[$0] }).sorted() }

  private mutating func flatten(
    _ plan: Plan, into conditions: inout [Expression], fold: (Expression) throws -> Expression
  )
    throws
  {
    try StackGuard.check()
    guard case .join(let join) = plan.operation, join.kind == .inner else {
      let columns = plan.outputColumns
      for column in columns where owners[column] == nil { owners[column] = inputs.count }
      inputs.append(Input(plan: plan, columns: Set(columns)))
      return
    }
    for input in plan.inputs { try flatten(input, into: &conditions, fold: fold) }
    for condition in join.conditions { conditions += try fold(condition).factoredConjuncts }
  }

  private mutating func add(_ condition: Expression) {
    // A volatile condition must be evaluated for each row of the result.
    guard !condition.isVolatile else { return links.append(Link(condition: condition, inputs: Array(inputs.indices))) }
    let used = inputs(returning: condition.freeColumns)
    guard used.count > 1 else {
      let position = used.first ?? 0
      if condition.subqueries.contains(where: { !inputs[position].columns.isDisjoint(with: $0.outerColumns) }) {
        inputs[position].expensiveConditions.append(condition)
      } else {
        inputs[position].conditions.append(condition)
      }
      return
    }
    var link = Link(condition: condition, inputs: used)
    if used.count == 2, let key = Join.key(condition, left: inputs[used[0]].columns, right: inputs[used[1]].columns) {
      link.sides = [key.left, key.right]
    }
    for position in used {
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
        equivalence.links.allSatisfy({ links[$0].sides.allSatisfy { $0.type == members[0].value.type } })
      else { continue }
      let equality = links[equivalence.links[0]].condition
      for link in equivalence.links { links[link].equivalence = number }
      for (position, first) in members.enumerated() {
        for second in members[(position + 1)...] {
          let pair = [first.input, second.input]
          guard !equivalence.links.contains(where: { links[$0].inputs == pair }) else { continue }
          let sides = [first.value, second.value]
          links.append(Link(condition: equality.with(sides), inputs: pair, sides: sides, equivalence: number))
        }
      }
    }
  }

  /// Returns the connected components of the graph whose edges are the equalities between two columns. Some are empty.
  private func equivalenceClasses() -> [EquivalenceClass] {
    var classes: [EquivalenceClass] = []
    // Never iterated.
    var classOfColumn: [ColumnID: Int] = [:]
    for (position, link) in links.enumerated() {
      let columns = link.sides.compactMap(\.underlyingColumn)
      guard columns.count == 2 else { continue }
      var pair: [Int] = []
      for side in 0..<2 {
        let number = classOfColumn[columns[side]] ?? classes.count
        if number == classes.count {
          classes.append(EquivalenceClass(members: [(link.inputs[side], link.sides[side])]))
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
