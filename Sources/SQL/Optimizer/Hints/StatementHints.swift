import FSSQLCatalog
import FSSQLFunctions
import FSSQLPlanner
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// The hints of the statement that is being optimized (Docs/Decisions/0386).
///
/// A hint never creates a plan by means of its own. Like a cost, it chooses among the accesses and the joins that the optimizer has
/// found to be correct. Whether it was followed is read from the final plan.
final class StatementHints {
  private let hints: PlanHints
  /// The rules of all hints for joins, in their order.
  private(set) var joinRules: [JoinRule] = []
  /// By alias. Never iterated.
  private(set) var scanConstraints: [Name: ScanConstraint] = [:]

  /// `parts` are still logical plans.
  init(_ given: PlanHints, for parts: StatementParts) {
    var hints = given
    if Self.maySearchApproximately(parts) {
      let reason = "the statement can use an approximate index, so another plan could return other rows"
      hints.notices += hints.list.map { PlanHints.notice(ignoring: $0.text, because: reason) }
      hints.list = []
    }
    self.hints = hints
    for hint in hints.list {
      switch hint.target {
      case .scan(let alias, let rule): scanConstraints[Name(alias), default: ScanConstraint()].add(rule)
      case .joins(let rules): joinRules += rules
      }
    }
  }

  /// Whether `RankedAccess` may apply. A hint for any other table or join could change whether it wins.
  private static func maySearchApproximately(_ parts: StatementParts) -> Bool {
    var hasIndex = false
    var hasSort = false
    var hasDistance = false
    parts.forEachNode { node in
      if case .scan(let scan) = node.operation, scan.indexes.contains(where: { $0.index.method.isApproximate }) {
        hasIndex = true
      }
      if case .sort = node.operation { hasSort = true }
      if node.expressions.contains(where: { $0.contains { $0.function?.metric != nil } }) { hasDistance = true }
    }
    return hasIndex && hasSort && hasDistance
  }

  // MARK: - The report

  /// `parts` are the final plans. Throws the errors of planning the scan of a partition.
  func report(on parts: StatementParts, _ context: any PlanningContext) throws -> HintReport {
    var scans: [Scan] = []
    var outcomes: [HintOutcome] = []
    parts.forEachNode { node in
      if case .scan(let scan) = node.operation { scans.append(scan) }
      if case .join(let join) = node.operation { outcomes += join.hintOutcomes }
    }
    var followed: [String] = []
    var notices = hints.notices
    var firstRule = 0
    for hint in hints.list {
      try context.checkInterrupt()
      var obstacle: String?
      switch hint.target {
      case .scan(let alias, let rule):
        let own = scans.filter { $0.alias === alias }
        let missing = Self.indexes(namedBy: rule, missingIn: own)
        let lack = missing.names.isEmpty ? nil : "the table has no valid index \"\(missing.names[0])\""
        if own.isEmpty {
          obstacle = "the plan reads no table with the alias \"\(alias)\""
        } else if missing.areAll {
          obstacle = lack
        } else if try !own.allSatisfy({ try Self.follows(rule, $0, context) }) {
          obstacle = "no such scan can serve the statement"
        } else if let lack {
          notices.append("hint \(hint.text) was followed in part: \(lack)")
        }
      case .joins(let rules):
        let numbers = firstRule..<firstRule + rules.count
        firstRule = numbers.upperBound
        if !numbers.allSatisfy({ number in outcomes.contains { $0.rule == number } }) {
          obstacle = "its aliases are unknown or ambiguous, or are not joined with each other"
        } else if outcomes.contains(where: { numbers.contains($0.rule) && !$0.isMet }) {
          obstacle = "no such join can serve the statement together with its other hints"
        }
      }
      if let obstacle {
        notices.append(PlanHints.notice(ignoring: hint.text, because: obstacle))
      } else {
        followed.append(hint.text)
      }
    }
    return HintReport(followed: followed, notices: notices)
  }

  private static func indexes(namedBy rule: ScanRule, missingIn scans: [Scan]) -> (names: [String], areAll: Bool) {
    let named: [String]
    switch rule {
    case .uses(_, let indexes), .disables(let indexes): named = indexes
    case .avoids: named = []
    }
    var missing = named
    func remove(indexesOf table: TableDescriptor) {
      for index in table.allIndexes where index.isValid { missing.removeAll { $0 === index.name } }
    }
    for scan in scans { remove(indexesOf: scan.table) }
    for scan in scans where !missing.isEmpty { scan.partitions?.leaves.forEach(remove) }
    return (missing, !named.isEmpty && missing.count == named.count)
  }

  /// A hint can name the index of one partition. It is followed if any partition uses an index that it asks for, or if none uses an
  /// index that it disables.
  private static func follows(_ rule: ScanRule, _ scan: Scan, _ context: any PlanningContext) throws -> Bool {
    guard let tree = scan.partitions, let constraint = scan.constraint else {
      if case .disables = rule { return true }
      return scan.followsHints
    }
    func planned(_ leaf: TableDescriptor) throws -> Scan {
      context.charge(work: 64)
      try context.checkInterrupt()
      return try LeafScanPlanner(tree).scan(of: leaf, for: scan, context)
    }
    guard case .disables = rule else {
      return try scan.followsHints || tree.leaves.contains { try planned($0).followsHints }
    }
    return try tree.leaves.filter(constraint.names).allSatisfy { (leaf: TableDescriptor) throws -> Bool in
      constraint.withoutMethod.accepts(try planned(leaf).access, isIndexOnly: false, of: leaf)
    }
  }
}

extension Plan {
  /// The number of scans and joins in an optimized plan that go against a hint. Of two plans, the one with fewer wins at any cost.
  var missedHints: Int {
    var count = 0
    forEach { node in
      if case .scan(let scan) = node.operation, !scan.followsHints { count += 1 }
      if case .join(let join) = node.operation { count += join.hintOutcomes.count { !$0.isMet } }
    }
    return count
  }
}
