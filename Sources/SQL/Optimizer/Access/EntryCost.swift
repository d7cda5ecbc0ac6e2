import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// The cost of reading all entries of a covering index in place of all rows of a large table (Docs/Decisions/0361).
///
/// Such a scan is limited by the bytes that it reads, which follow from the widths in the statistics. A small table is probably in the
/// cache, where an index saves nothing.
struct EntryCost {
  private let statistics: TableStatistics
  private let table: TableDescriptor
  private let rowBytes: Double

  /// What a row or an entry takes in a page besides its values.
  private static let overheadBytes = 30.0
  /// The cost of an entry of no size. With `costPerWidth`, an entry of half its row's size costs as much as the row.
  private static let costMin = 0.75
  private static let costPerWidth = 0.5

  /// Returns nil unless the table is known to be large.
  init?(_ scan: Scan) {
    guard let statistics = scan.statistics else { return nil }
    let columns = statistics.columns.filter {
      $0.id <= TableStatistics.id(ofExpressionAt: statistics.expressions?.count ?? 0)
    }
    let rowBytes = columns.reduce(Self.overheadBytes) { $0 + (Self.bytes(of: $1) ?? 0) }
    guard statistics.rows * rowBytes >= Double(SQLLimits.largeTableBytes) else { return nil }
    self.statistics = statistics
    table = scan.table
    self.rowBytes = rowBytes
  }

  /// Returns the cost of an entry, which is less than the 1 of a row. Returns nil if the index is no better than the table.
  ///
  /// The keys of an expression or a collation have no known width. Such an index also cannot be read once its collator has changed,
  /// which must not fail a query that does not need it. The statistics also lack the width of a value that is outside its row, whereas
  /// an entry includes all of it.
  func cost(ofEntryIn index: IndexDescriptor) -> Double? {
    guard !index.hasCollators, index.expressionCollators == nil else { return nil }
    guard index.included.allSatisfy({ table.column($0).type.length > 0 }) else { return nil }
    let primaryKey: [IndexDescriptor.Column] = table.primaryKey?.columns ?? []
    let keys = (index.columns + primaryKey).map { $0.id }
    var entryBytes = Self.overheadBytes
    // An entry can have its key columns in its value too.
    for id in keys + keys + index.included {
      guard id != 0, let bytes = statistics.column(id).flatMap(Self.bytes) else { return nil }
      entryBytes += bytes
    }
    let cost = Self.costMin + Self.costPerWidth * entryBytes / rowBytes
    return cost < 1 ? cost : nil
  }

  private static func bytes(of column: ColumnStatistics) -> Double? {
    column.averageBytes.map { Double($0) * (1 - column.nullShare) }
  }
}
