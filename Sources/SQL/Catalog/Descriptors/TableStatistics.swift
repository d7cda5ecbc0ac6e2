import FSSQLTypes

/// What the planner knows about the rows of a table.
package struct TableStatistics: Codable, Sendable {
  package var table: OID
  package var rows: Double
  package var columns: [ColumnStatistics]

  package init(table: OID, rows: Double, columns: [ColumnStatistics]) {
    self.table = table
    self.rows = rows
    self.columns = columns
  }

  /// The same without common values and histograms, so that its size follows that of the table's definition.
  package var summary: TableStatistics {
    var summary = self
    for position in columns.indices {
      summary.columns[position].commonValues = []
      summary.columns[position].commonShares = []
      summary.columns[position].histogram = []
    }
    return summary
  }
}

/// The distribution of a column's values. Each value is the start of its key encoding, so all types are compared as bytes.
package struct ColumnStatistics: Codable, Sendable {
  package var id: UInt16
  package var nullShare: Double
  package var distinctValues: Double
  /// The most common values, and the share of all rows that each has.
  var commonValues: [[UInt8]] = []
  var commonShares: [Double] = []
  /// Ascending bounds that divide the other values into groups of equal size.
  var histogram: [[UInt8]] = []

  private static let valueBytesMax = 24

  package static func sample(_ value: Datum) -> [UInt8] {
    if case .record = value { return [] }
    return Array(KeyCodec.encode(value).prefix(valueBytesMax))
  }

  /// Summarizes a sample of the values that are not null. Each comes with the hash of its whole encoding. At most `detail` values
  /// are kept in each list.
  package init(id: UInt16, values: [(start: [UInt8], hash: [UInt8])], sampleRows: Int, tableRows: Double, detail: Int) {
    let sorted = values.sorted { $0.start.compare($1.start).or($0.hash.compare($1.hash)) < 0 }
    var runs: [(start: [UInt8], count: Int)] = []
    for (position, value) in sorted.enumerated() {
      if position > 0, sorted[position - 1].hash == value.hash {
        runs[runs.count - 1].count += 1
      } else {
        runs.append((value.start, 1))
      }
    }
    self.id = id
    nullShare = sampleRows == 0 ? 0 : 1 - Double(values.count) / Double(sampleRows)
    // The estimator Duj1 of Haas and Stokes, "Estimating the Number of Classes in a Finite Population" (1998).
    let sampled = Double(values.count)
    let total = tableRows * (1 - nullShare)
    let singles = Double(runs.count { $0.count == 1 })
    distinctValues =
      values.isEmpty
      ? 0 : min(total, sampled * Double(runs.count) / (sampled - singles + singles * sampled / total)).rounded()
    let threshold = runs.count <= detail && singles == 0 ? 0 : max(2, 1.25 * sampled / max(1, distinctValues))
    let common = runs.indices.filter { Double(runs[$0].count) > threshold }.sorted { runs[$0].count > runs[$1].count }
      .prefix(detail)
    commonValues = common.map { runs[$0].start }
    commonShares = common.map { Double(runs[$0].count) / Double(sampleRows) }
    let others = runs.indices.filter { !common.contains($0) }.flatMap {
      repeatElement(runs[$0].start, count: runs[$0].count)
    }
    let groups = min(detail, others.count - 1)
    if groups > 0 { histogram = (0...groups).map { others[$0 * (others.count - 1) / groups] } }
  }

  /// If there are none, all values have the same share.
  package var hasCommonValues: Bool { !commonValues.isEmpty }

  private var otherShare: Double { max(0, 1 - nullShare - commonShares.reduce(0, +)) }

  /// The share of all rows that have this value.
  package func share(equalTo value: Datum) -> Double {
    let start = Self.sample(value)
    return zip(commonValues, commonShares).first { $0.0.compare(start) == 0 }?.1
      ?? max(otherShare / max(1, distinctValues - Double(commonValues.count)), 1e-9)
  }

  /// The share of all rows that have a smaller value.
  package func share(below value: Datum) -> Double {
    let start = Self.sample(value)
    let common = zip(commonValues, commonShares).reduce(0) { $0 + ($1.0.compare(start) < 0 ? $1.1 : 0) }
    guard histogram.count > 1 else { return common + otherShare / 2 }
    let groups = Double(histogram.count - 1)
    return common + otherShare * max(0, min(groups, Double(histogram.count { $0.compare(start) < 0 }) - 0.5)) / groups
  }
}
