import FSSQLTypes

/// What CREATE STATISTICS asks ANALYZE to measure. It is stored as JSON, in an `AddOnDescriptor`.
package struct StatisticsDefinition: Codable, Sendable {
  package enum Kind: String, Codable, Sendable, CaseIterable { case ndistinct, dependencies, mcv }

  package var table: OID
  /// The ids of the plain columns, in ascending order.
  package var columns: [UInt16] = []
  package var expressions: [StoredExpression] = []
  /// Empty for an object with a single expression.
  package var kinds: [Kind] = []
  /// The most common combinations to keep, or -1 for the default. With 0, nothing is measured.
  package var target = -1

  package static let keysMax = 8

  package init(table: OID) { self.table = table }

  package var usedColumns: [UInt16] { columns + expressions.flatMap { $0.columns } }
  /// The types and collations of the expressions.
  package var usedObjects: [OID] { Set(expressions.flatMap { $0.objects }).subtracting([table]).sorted() }
}

extension CatalogSnapshot {
  /// Returns the statistics objects of a table, sorted by OID.
  package func statisticsObjects(of table: OID) -> [(object: AddOnDescriptor, definition: StatisticsDefinition)] {
    addOns(using: table).compactMap { object in object.statistics.flatMap { $0.table == table ? (object, $0) : nil } }
  }
}
