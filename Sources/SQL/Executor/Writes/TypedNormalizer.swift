import FSSQLCatalog
import FSSQLTypes
import FSSchema

/// Gives new values the form in which they are read from typed storage, which keeps neither the trailing zeros of a decimal nor the
/// exact text of JSON. An index entry that was computed from the original values could not be found again from the stored row, and
/// that row could violate a check that the original values have passed.
struct TypedNormalizer {
  private let columns: [(position: Int, type: ColumnType)]

  /// Returns nil if the entries of the index depend on no such value.
  init?(for index: IndexDescriptor, of table: TableDescriptor) {
    self.init(table, positions: BulkWriter.positions(for: index, of: table))
  }

  /// Returns nil unless the table has both checks and such values.
  init?(forChecksOf table: TableDescriptor) {
    self.init(table, positions: table.checks.isEmpty ? [] : Array(table.columns.indices))
  }

  private init?(_ table: TableDescriptor, positions: @autoclosure () -> [Int]) {
    guard let stored = table.typedStorage?.description.columns else { return nil }
    columns = positions().map { ($0, stored[$0].type) }.filter { $0.1 == .decimal || $0.1 == .json }
    if columns.isEmpty { return nil }
  }

  /// Throws if the format cannot hold a value.
  func apply(to row: [Datum]) throws -> [Datum] {
    var stored = row
    for (position, type) in columns { stored[position] = Datum(try Value(row[position], as: type)) }
    return stored
  }
}
