import FSSQLCatalog
import FSSQLTypes

/// An expression of an index or of a statistics object, for which ANALYZE collects the same statistics as for a column.
package struct MeasuredExpression {
  /// The stored text, by which `TableStatistics` names it.
  package let text: String
  package let value: Expression

  private static let countMax = 64

  /// Returns a table's distinct expressions, bound to these columns. Statistics are optional, so one that fails is left out.
  package static func all(of table: TableDescriptor, columns: [ColumnID], includingIndexes: Bool, _ binder: Binder)
    -> [MeasuredExpression]
  {
    var stored: [StoredExpression] = []
    for (_, definition) in binder.names.catalog.statisticsObjects(of: table.oid) where definition.target != 0 {
      stored += definition.expressions.map { $0.following(binder.context.patternVersion) }
    }
    for index in table.indexes where includingIndexes && !index.method.isInverted && !index.method.isApproximate {
      stored += index.columns.compactMap { $0.expression }
    }
    var found: [MeasuredExpression] = []
    for expression in stored.prefix(countMax) where !found.contains(where: { $0.text === expression.text }) {
      let folder = ConstantFolder(binder.context, charging: MemoryReservation(binder.context.memory))
      guard let value = try? folder.fold(binder.bind(expression, in: table, columns: columns)), value.isMeasurable
      else { continue }
      found.append(MeasuredExpression(text: expression.text, value: value))
    }
    return found
  }
}

extension Expression {
  /// ANALYZE often runs with more rights than the table's owner has, so it never runs a user's code.
  package var isMeasurable: Bool {
    isImmutable
      && !contains {
        $0.appliedFunction?.definition != nil || $0.type.isRow || $0.column == nil && $0.type.hasDomains
      }
  }
}

extension Scan {
  /// Sets `statistics` and `measuredExpressions`. What was measured for a dropped statistics object is ignored.
  mutating func addStatistics(_ binder: Binder) {
    let catalog = binder.names.catalog
    statistics = catalog.stored.statistics(of: table.oid)
    statistics?.groups?.removeAll { catalog.addOn($0.object) == nil }
    guard statistics?.expressions != nil else { return }
    measuredExpressions = MeasuredExpression.all(of: table, columns: columns, includingIndexes: false, binder)
  }

  /// Sets `statistics` to the number of rows in the table and its inheritors. It stays nil if ANALYZE has found none.
  mutating func addStatistics(ofHierarchyIn catalog: StoredCatalog) {
    let members = [table] + catalog.inheritors(of: table)
    let counts: [Double] = members.compactMap { catalog.statistics(of: $0.oid)?.knownRows }
    guard counts.contains(where: { $0 > 0 }) else { return }
    statistics = TableStatistics(table: table.oid, rows: counts.reduce(0, +), columns: [])
  }
}
