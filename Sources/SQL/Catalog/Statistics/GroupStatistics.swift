import FSSQLTypes

/// What ANALYZE has measured for a statistics object. The methods follow PostgreSQL's `src/backend/statistics`.
///
/// A *key* is the id of a column or an expression in the `TableStatistics`.
package struct GroupStatistics: Codable, Sendable {
  package struct DistinctCount: Codable, Sendable {
    package let keys: [UInt16]
    package let count: Double
  }

  /// In a share of the rows, the `degree`, the values of some keys determine that of another.
  package struct Dependency: Codable, Sendable {
    package let determinants: [UInt16]
    package let dependent: UInt16
    package let degree: Double
  }

  package struct Combination: Codable, Sendable {
    /// One for each key, as `SampledValue.start` returns it.
    package let values: [[UInt8]]
    package let share: Double
    /// The share that it would have if the keys were independent.
    package let baseShare: Double
  }

  package var object: OID
  package let keys: [UInt16]
  /// For each set of at least two keys.
  package private(set) var distinctCounts: [DistinctCount] = []
  /// Those with one or two determinants, the strongest first.
  package private(set) var dependencies: [Dependency] = []
  package private(set) var commonCombinations: [Combination] = []

  private static let combinations = (standard: 100, max: 500)

  /// `sample` has the values of each key, for the same rows.
  package init(
    _ object: OID, _ definition: StatisticsDefinition, keys: [UInt16], sample: [[SampledValue]], tableRows: Double,
    checkInterrupt: InterruptCheck
  ) throws {
    precondition((2...StatisticsDefinition.keysMax).contains(keys.count), "a group has several keys, but few")
    self.object = object
    self.keys = keys
    for set in 1..<(1 << keys.count) {
      try checkInterrupt()
      let members = keys.indices.filter { set >> $0 & 1 == 1 }
      let (rows, frequencies) = Self.group(by: members.map { sample[$0] }, tableRows: tableRows)
      if definition.kinds.contains(.ndistinct), members.count > 1 {
        distinctCounts.append(DistinctCount(keys: members.map { keys[$0] }, count: frequencies.distinctValues))
      }
      if definition.kinds.contains(.dependencies), members.count <= 2 {
        addDependencies(on: members, groups: frequencies.runs.map { rows[$0] }, sample)
      }
      if definition.kinds.contains(.mcv), members.count == keys.count {
        let count = definition.target < 0 ? Self.combinations.standard : min(definition.target, Self.combinations.max)
        commonCombinations = frequencies.mostCommon(count).map { Self.combination(of: rows[$0], sample) }
      }
    }
    sortDependencies()
  }

  /// Creates statistics without any measurement, to which those of a dump are added.
  package init(_ object: OID, keys: [UInt16]) {
    self.object = object
    self.keys = keys
  }

  package mutating func restore(distinctCounts counts: [(keys: [UInt16], count: Double)]) {
    distinctCounts = counts.map { DistinctCount(keys: $0.keys, count: $0.count) }
  }

  package mutating func restore(dependencies given: [(determinants: [UInt16], dependent: UInt16, degree: Double)]) {
    dependencies = given.filter { $0.degree > 0 && $0.determinants.count <= 2 }.map {
      Dependency(determinants: $0.determinants, dependent: $0.dependent, degree: $0.degree)
    }
    sortDependencies()
  }

  /// Each combination has one value for each key. The most common ones come first.
  package mutating func restore(combinations given: [(values: [Datum], share: Double, baseShare: Double)]) {
    precondition(given.allSatisfy { $0.values.count == keys.count }, "a combination has a value for each key")
    commonCombinations = given.prefix(Self.combinations.max).map {
      Combination(values: $0.values.map(SampledValue.start(of:)), share: $0.share, baseShare: $0.baseShare)
    }
  }

  private mutating func sortDependencies() {
    dependencies.sort { ($0.degree, $1.determinants.count) > ($1.degree, $0.determinants.count) }
  }

  /// Returns the numbers of the rows, such that those with the same values are adjacent.
  private static func group(by columns: [[SampledValue]], tableRows: Double) -> ([Int], Frequencies) {
    var rows: [(hash: UInt64, number: Int)] = columns[0].indices.map { (0, $0) }
    for column in columns {
      for row in rows.indices { rows[row].hash = rows[row].hash &* 0x9E37_79B9_7F4A_7C15 &+ column[row].hash }
    }
    rows.sort { $0.hash < $1.hash }
    return (rows.map { $0.number }, Frequencies(ofSorted: rows.map { $0.hash }, population: tableRows))
  }

  /// A group supports a dependency if all its rows agree. A group of one row is no evidence either way.
  private mutating func addDependencies(on members: [Int], groups: [ArraySlice<Int>], _ sample: [[SampledValue]]) {
    for dependent in keys.indices where !members.contains(dependent) {
      let values = sample[dependent]
      var examined = 0
      var supporting = 0
      for group in groups where group.count > 1 {
        examined += group.count
        if group.allSatisfy({ values[$0] == values[group[group.startIndex]] }) { supporting += group.count }
      }
      guard supporting > 0 else { continue }
      let degree = Double(supporting) / Double(examined)
      dependencies.append(
        Dependency(determinants: members.map { keys[$0] }, dependent: keys[dependent], degree: degree))
    }
  }

  private static func combination(of rows: ArraySlice<Int>, _ sample: [[SampledValue]]) -> Combination {
    let row = rows[rows.startIndex]
    let total = Double(sample[0].count)
    var baseShare = 1.0
    for column in sample { baseShare *= Double(column.count { $0 == column[row] }) / total }
    return Combination(values: sample.map { $0[row].start }, share: Double(rows.count) / total, baseShare: baseShare)
  }
}
