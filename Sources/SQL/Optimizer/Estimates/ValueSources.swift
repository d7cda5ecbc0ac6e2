import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// Finds the statistics for the values of an expression. It learns the columns of a statement as its nodes are planned.
final class ValueSources {
  /// One scan of a table.
  final class Table {
    let rows: Double
    let statistics: TableStatistics?
    /// The expressions that have statistics.
    fileprivate var expressions: [(value: Expression, key: UInt16, isUnique: Bool)] = []

    init(_ statistics: TableStatistics?) {
      self.statistics = statistics
      rows = statistics?.knownRows.map { max(1, $0) } ?? Estimator.tableRows
    }
  }

  /// A column of a table, or an expression over its columns.
  struct Source {
    let table: Table
    /// The id in the table's statistics.
    let key: UInt16
    let isUnique: Bool
    /// Set for a key of a system table.
    var reach: SystemTableDescriptor.Key.Reach?

    var tableRows: Double { table.rows }
    var statistics: ColumnStatistics? { table.statistics?.column(key) }

    /// Nil if nothing is known.
    var distinctValues: Double? {
      if let reach { return tableRows / Estimator.rows(of: reach) }
      return isUnique ? tableRows : statistics.map { max(1, $0.distinctValues) }
    }
  }

  /// By the ids of the columns.
  private var columns: [Source?] = []
  private var hasExpressions = false

  private subscript(id: ColumnID) -> Source? {
    get { columns.indices.contains(id) ? columns[id] : nil }
    set {
      if id >= columns.count { columns += repeatElement(nil, count: id + 16 - columns.count) }
      columns[id] = newValue
    }
  }

  /// Learns where the columns of a node come from. Its inputs must have been added.
  func add(_ plan: Plan) {
    switch plan.operation {
    case .scan(let scan): add(scan)
    case .catalogScan(let scan):
      let table = Table(nil)
      for id in scan.columns {
        if let key = scan.key(of: id) { self[id] = Source(table: table, key: 0, isUnique: false, reach: key.reach) }
      }
    case .project(let projections):
      for projection in projections { self[projection.column] = source(of: projection.value) }
    case .commonTable(let table, let outputs):
      for (output, own) in zip(outputs, table.columns) { self[output] = self[own] }
    default: break
    }
  }

  private func add(_ scan: Scan) {
    guard let first = scan.columns.first else { return }
    let known = self[first]?.table
    let table = known ?? Table(scan.statistics)
    // A later call has the folded expressions.
    if known == nil || !table.expressions.isEmpty { table.expressions = Self.expressions(of: scan) }
    guard known == nil else { return }
    hasExpressions = hasExpressions || !table.expressions.isEmpty
    let unique: [UInt16] = scan.indexes.compactMap { $0.makesKeyUnique ? $0.index.columns[0].id : nil }
    let descriptors = scan.table.columns
    for (position, id) in scan.columns.enumerated() {
      let key = descriptors[position].id
      self[id] = Source(table: table, key: key, isUnique: unique.contains(key))
    }
  }

  private static func expressions(of scan: Scan) -> [(value: Expression, key: UInt16, isUnique: Bool)] {
    guard let statistics = scan.statistics, statistics.expressions != nil else { return [] }
    var found: [(value: Expression, key: UInt16, isUnique: Bool)] = []
    for rule in scan.indexes {
      for (column, value) in zip(rule.index.columns, rule.keys) {
        guard let text = column.expression?.text, let key = statistics.id(ofExpression: text) else { continue }
        found.append((value.withoutCasts, key, rule.makesKeyUnique))
      }
    }
    for measured in scan.measuredExpressions {
      if let key = statistics.id(ofExpression: measured.text) {
        found.append((measured.value.withoutCasts, key, false))
      }
    }
    return found
  }

  func source(of original: Expression) -> Source? {
    if let column = original.underlyingColumn { return self[column] }
    guard hasExpressions, !original.arguments.isEmpty, case let value = original.withoutCasts,
      let table = value.freeColumns.min().flatMap({ self[$0]?.table }),
      let match = table.expressions.first(where: { $0.value == value })
    else { return nil }
    return Source(table: table, key: match.key, isUnique: match.isUnique)
  }

  /// Returns the number of combinations of some values, before any condition is applied. `guess` stands for an unknown count.
  ///
  /// The values are taken to be independent, except for those that a statistics object has counted together. The columns of one
  /// table cannot have more combinations than it has rows.
  func combinations(of values: [Expression], guess: Double) -> Double {
    var rest = values.compactMap(source).filter { $0.distinctValues != nil }
    var result = (rest.count..<values.count).reduce(1.0) { product, _ in product * guess }
    while let table = rest.first?.table {
      var own = rest.filter { $0.table === table }
      rest.removeAll { $0.table === table }
      var count = 1.0
      let measured = (table.statistics?.groups ?? []).flatMap { $0.distinctCounts }
      for known in measured.sorted(by: { $0.keys.count > $1.keys.count })
      where known.keys.allSatisfy({ key in own.contains { $0.key == key } }) {
        count *= max(1, known.count)
        own.removeAll { known.keys.contains($0.key) }
      }
      result *= min(table.rows, own.reduce(count) { $0 * ($1.distinctValues ?? guess) })
    }
    return result
  }
}

extension IndexRule {
  fileprivate var makesKeyUnique: Bool { keys.count == 1 && predicate.isEmpty && index.isUnique }
}
