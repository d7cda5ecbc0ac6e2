import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Runs a `JoinRecheck` and the query's conditions on those rows of a batch in which a locked row has changed.
///
/// It runs once all tables of the batch have their latest versions, because a transaction may have changed both sides of a join.
final class JoinRechecker {
  private enum Step {
    case filter(Conjunction)
    case compute(ExpressionList, into: [Vector])
    case outerJoin(Conjunction, nullable: [Vector])
  }

  private let batch: VectorSet
  /// The last one has the query's conditions.
  private let steps: [Step]
  /// Whether each row of the batch has changed. Empty while none has.
  private var isChanged: [Bool] = []
  private let selection = Selection()

  /// The columns that the steps assign must not share their vectors with others.
  init(_ steps: [JoinRecheck.Step], recheck: [Expression], in batch: VectorSet, _ plans: PlanCompiler) throws {
    let compiler = plans.expressions(for: batch)
    self.batch = batch
    self.steps = try (steps + [.filter(recheck)]).map { step in
      switch step {
      case .filter(let conditions): return .filter(try Conjunction(conditions, compiler))
      case .compute(let projections):
        let used = projections.filter { batch[$0.column] != nil }
        let values = try ExpressionList(used.map { $0.value }, copiesColumns: true, compiler)
        return .compute(values, into: used.map { batch.vector(of: $0.column) })
      case .outerJoin(let conditions, let nullable):
        return .outerJoin(try Conjunction(conditions, compiler), nullable: nullable.compactMap { batch[$0] })
      }
    }
  }

  /// Forgets the previous batch.
  func begin() { if !isChanged.isEmpty { isChanged = [] } }

  /// Notes that one table's rows have been refreshed in a batch of `count` rows, of which only `kept` remain.
  func note(changed: Rows, kept: Rows, of count: Int) {
    var marks = isChanged.isEmpty ? [Bool](repeating: false, count: count) : isChanged
    for index in 0..<changed.count { marks[changed[index]] = true }
    isChanged = (0..<kept.count).map { marks[kept[$0]] }
  }

  /// Updates the changed rows, and drops those that fail. Returns how many of the batch's `count` rows remain.
  func finish(count: Int) throws -> Int {
    guard isChanged.contains(true) else { return count }
    var changed = isChanged.indices.filter { isChanged[$0] }
    var dropped: Set<Int> = []
    for step in steps where !changed.isEmpty {
      switch step {
      case .filter(let conditions):
        dropped.formUnion(try failures(of: conditions, among: changed))
        changed.removeAll { dropped.contains($0) }
      case .compute(let values, let targets):
        try values.evaluate(select(changed))
        for (target, source) in zip(targets, values.vectors) {
          for (index, row) in changed.enumerated() { target[row] = source[index] }
        }
      case .outerJoin(let conditions, let nullable):
        for row in try failures(of: conditions, among: changed) {
          for vector in nullable { vector[row] = .null }
        }
      }
    }
    if !dropped.isEmpty { batch.keep(select((0..<count).filter { !dropped.contains($0) })) }
    return count - dropped.count
  }

  /// The result is valid until the next call.
  private func select(_ rows: [Int]) -> Rows {
    selection.removeAll()
    for row in rows { selection.append(row) }
    return selection.rows
  }

  private func failures(of conditions: Conjunction, among rows: [Int]) throws -> [Int] {
    let matches = try conditions.select(select(rows))
    let matched = Set((0..<matches.count).map { matches[$0] })
    return rows.filter { !matched.contains($0) }
  }

  func reset() {
    begin()
    selection.reset()
    for step in steps {
      switch step {
      case .compute(let values, _): values.reset()
      case .filter(let conditions), .outerJoin(let conditions, _): conditions.reset()
      }
    }
  }
}
