import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// Estimates tests of correlated columns together, from the measurements of one statistics object.
///
/// The formulas are those of PostgreSQL's `README.dependencies` and `README.mcv`. The common combinations are tested one by one, and
/// the dependencies correct the estimate for the other rows.
struct GroupEstimator {
  private let table: ValueSources.Table
  private let group: GroupStatistics
  private let tests: [ValueTest]
  private let single: ConditionEstimator

  /// Removes the tests of the object that covers the most keys. Returns nil unless one covers at least two.
  init?(takingFrom all: inout [ValueTest], _ single: ConditionEstimator) {
    guard all.count > 1 else { return nil }
    var tables: [ValueSources.Table] = []
    for test in all {
      guard let table = test.source?.table, table.statistics?.groups != nil else { continue }
      if !tables.contains(where: { $0 === table }) { tables.append(table) }
    }
    var best: (table: ValueSources.Table, group: GroupStatistics, keyCount: Int)?
    for table in tables {
      for group in table.statistics?.groups ?? [] where !group.dependencies.isEmpty || !group.commonCombinations.isEmpty
      {
        let count = group.keys.count { key in all.contains { $0.source?.table === table && $0.source?.key == key } }
        if count > best?.keyCount ?? 1 { best = (table, group, count) }
      }
    }
    guard let (table, group, _) = best else { return nil }
    func isCovered(_ test: ValueTest) -> Bool {
      test.source.map { $0.table === table && group.keys.contains($0.key) } ?? false
    }
    self.table = table
    self.group = group
    self.single = single
    tests = all.filter(isCovered)
    all.removeAll(where: isCovered)
  }

  func share() -> Double {
    let shares = group.keys.map { key in single.share(ofIndependent: tests.filter { $0.source?.key == key }) }
    let independent = shares.reduce(1, *)
    let dependent = applyingDependencies(to: shares)
    let common = group.commonCombinations
    guard !common.isEmpty else { return dependent ?? independent }
    let checks = tests.map { (position: group.keys.firstIndex(of: $0.source?.key ?? 0) ?? 0, kind: $0.kind) }
    let isPoint = group.keys.indices.allSatisfy { key in checks.contains { $0 == (key, .comparison(.equal)) } }
    let uncommon = max(0, common.reduce(1) { $0 - $1.share })
    let known = single.share(of: table, given: tests.map { $0.operand }) { operands in
      var matches = common
      for (check, operand) in zip(checks, operands) {
        let accepts = Self.predicate(check.kind, operand)
        matches.removeAll { !accepts($0.values[check.position]) }
      }
      let listed = matches.reduce(0) { $0 + $1.share }
      if isPoint, listed > 0 { return listed }
      let unlisted = max(matches.reduce(independent) { $0 - $1.baseShare }, (dependent ?? 0) - listed)
      return listed + max(1e-9, min(uncommon, unlisted))
    }
    return known ?? dependent ?? independent
  }

  /// Takes the share of each key. Returns nil if no dependency applies.
  ///
  /// If `a` determines `b` to the degree `f`, then `P(a, b) = f · min(P(a), P(b)) + (1 − f) · P(a) · P(b)`.
  private func applyingDependencies(to shares: [Double]) -> Double? {
    func share(of key: UInt16) -> Double { max(1e-9, group.keys.firstIndex(of: key).map { shares[$0] } ?? 1) }
    var free: [UInt16] = tests.filter { $0.kind.isEquality }.compactMap { $0.source?.key }
    var result: Double?
    for dependency in group.dependencies
    where free.contains(dependency.dependent) && dependency.determinants.allSatisfy(free.contains) {
      let own = share(of: dependency.dependent)
      let given = dependency.determinants.reduce(1) { $0 * share(of: $1) }
      let conditional = dependency.degree * min(1, own / given) + (1 - dependency.degree) * own
      result = (result ?? shares.reduce(1, *)) / own * conditional
      free.removeAll { $0 == dependency.dependent }
    }
    return result
  }

  /// Returns the test for a value of a combination.
  private static func predicate(_ kind: ValueTest.Kind, _ operand: Datum) -> ([UInt8]) -> Bool {
    switch kind {
    case .isNull(let isNegated): return { $0.isEmpty != isNegated }
    case .comparison(let comparison):
      let bound = SampledValue.start(of: operand)
      return { !$0.isEmpty && !bound.isEmpty && comparison.holds(for: $0.compare(bound)) }
    case .member(let isNegated):
      guard case .array(let list) = operand else { return { _ in false } }
      guard list.elements.count <= ConditionEstimator.listedValuesMax else { return { !$0.isEmpty } }
      let members = Set(list.elements.map { SampledValue.start(of: $0) })
      return { !$0.isEmpty && members.contains($0) != isNegated }
    }
  }
}
