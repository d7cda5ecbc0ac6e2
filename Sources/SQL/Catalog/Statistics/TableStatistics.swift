import FSSQLTypes

/// What the planner knows about the rows of a table. It is stored as JSON, so renaming a property changes the format.
package struct TableStatistics: Codable, Sendable {
  package var table: OID
  /// Negative if only the statistics of columns have been restored, which needs cluster version 4.
  package var rows: Double
  /// The table's columns, followed by the expressions.
  package var columns: [ColumnStatistics]
  /// The stored texts of the expressions of indexes and statistics objects.
  package var expressions: [String]?
  package var groups: [GroupStatistics]?

  package init(table: OID, rows: Double, columns: [ColumnStatistics]) {
    self.table = table
    self.rows = rows
    self.columns = columns
  }

  package var knownRows: Double? { rows < 0 ? nil : rows }

  /// Returns the most common values and the most bounds that each of so many columns keeps.
  package static func detail(columnCount: Int) -> Int { max(1, min(50, 1_600 / max(1, columnCount))) }

  /// Expressions are numbered downward from the highest id that a column can have.
  package static func id(ofExpressionAt position: Int) -> UInt16 { .max - UInt16(position) }

  package func id(ofExpression text: String) -> UInt16? {
    expressions?.firstIndex(exactly: text).map { Self.id(ofExpressionAt: $0) }
  }

  package func column(_ id: UInt16) -> ColumnStatistics? {
    columns.indices.first { columns[$0].id == id }.map { columns[$0] }
  }

  /// The same without common values and histograms, so that its size follows that of the table's definition.
  package var summary: TableStatistics {
    var summary = self
    for position in columns.indices {
      summary.columns[position].commonValues = []
      summary.columns[position].commonShares = []
      summary.columns[position].histogram = []
    }
    summary.groups = nil
    return summary
  }
}

/// The distribution of a column's values. Each value is the start of its key encoding, so all types are compared as bytes.
package struct ColumnStatistics: Codable, Sendable {
  package var id: UInt16
  package var nullShare: Double
  package var distinctValues: Double
  /// The mean size of the encodings. It is recorded from cluster version 3 on.
  package var averageBytes: Int?
  /// Set if the statistics have been restored: PostgreSQL's `n_distinct`, from which `distinctValues` follows.
  package var restoredDistinct: Double?
  /// The most common values, and the share of all rows that each has, in descending order of that.
  var commonValues: [[UInt8]] = []
  var commonShares: [Double] = []
  /// Ascending bounds that divide the other values into groups of equal size.
  var histogram: [[UInt8]] = []

  /// Summarizes the values of a sample of rows. At most `detail` values are kept in each list.
  package init(id: UInt16, sample: [SampledValue], tableRows: Double, detail: Int) {
    var values = sample.filter { !$0.isNull }
    values.sort()
    self.id = id
    nullShare = sample.isEmpty ? 0 : 1 - Double(values.count) / Double(sample.count)
    averageBytes = values.reduce(0) { $0 + $1.byteCount } / max(1, values.count)
    let frequencies = Frequencies(ofSorted: values.map { $0.hash }, population: tableRows * (1 - nullShare))
    distinctValues = frequencies.distinctValues
    let common = frequencies.mostCommon(detail)
    commonValues = common.map { values[$0.lowerBound].start }
    commonShares = common.map { Double($0.count) / Double(sample.count) }
    for run in common.sorted(by: { $0.lowerBound > $1.lowerBound }) { values.removeSubrange(run) }
    values.removeAll { $0.isUnread }
    let groups = min(detail, values.count - 1)
    if groups > 0 { histogram = (0...groups).map { values[$0 * (values.count - 1) / groups].start } }
  }

  private var otherShare: Double { max(0, 1 - nullShare - commonShares.reduce(0, +)) }

  /// The shares of all rows that have the most common value, and that have one value which is not common.
  package var largestShare: Double { commonShares.first ?? rareShare }
  package var rareShare: Double { max(otherShare / max(1, distinctValues - Double(commonValues.count)), 1e-9) }

  /// The share of all rows that have this value.
  package func share(equalTo value: Datum) -> Double {
    value.isNull ? 0 : share(at: SampledValue.start(of: value))
  }

  private func share(at start: [UInt8]) -> Double {
    commonValues.firstIndex { $0.last == start.last && $0 == start }.map { commonShares[$0] } ?? rareShare
  }

  /// The share of all rows that have a smaller value.
  package func share(below value: Datum, orEqual: Bool = false) -> Double {
    let start = SampledValue.start(of: value)
    var common = orEqual ? share(at: start) : 0
    for position in commonValues.indices where commonValues[position].lexicographicallyPrecedes(start) {
      common += commonShares[position]
    }
    guard histogram.count > 1 else { return common + otherShare / 2 }
    var candidates = histogram.indices
    while !candidates.isEmpty {
      let middle = candidates.lowerBound + candidates.count / 2
      let isBelow = histogram[middle].lexicographicallyPrecedes(start)
      candidates = isBelow ? (middle + 1)..<candidates.upperBound : candidates.lowerBound..<middle
    }
    let upper = candidates.lowerBound
    guard upper < histogram.count else { return common + otherShare }
    guard upper > 0 else { return common }
    let within = Self.position(of: start, between: histogram[upper - 1], and: histogram[upper], like: value)
    return common + otherShare * (Double(upper - 1) + within) / Double(histogram.count - 1)
  }

  /// Interpolates between two bounds, like PostgreSQL's `convert_to_scalar`. Integers, dates and times are decoded. For any other
  /// type, the bytes after the common prefix are read as the digits of a fraction.
  private static func position(of key: [UInt8], between lower: [UInt8], and upper: [UInt8], like value: Datum) -> Double
  {
    let shared = lower.indices.first { $0 == upper.count || lower[$0] != upper[$0] } ?? lower.count
    func number(_ bytes: [UInt8]) -> Double {
      switch value {
      case .int: return bytes.dropFirst().reduce(bytes.first ?? 0 < 0x80 ? -1 : 0) { $0 * 256 + Double($1) }
      default: return bytes.dropFirst(shared).prefix(6).reversed().reduce(0) { $0 / 256 + Double($1) }
      }
    }
    let width = number(upper) - number(lower)
    return width > 0 ? max(0, min(1, (number(key) - number(lower)) / width)) : 0.5
  }
}
