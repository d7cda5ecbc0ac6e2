import FSSQLCatalog
import FSSQLTypes

/// Gives OIDs to the defaults of columns, for which the catalog stores none.
///
/// A default's OID is packed from its table and its number among the table's defaults, so each can be found from the other:
///
///     the start of a range + 32 × the table's position in the range + the number
///
/// Like all OIDs, the result is below 2³¹, because many clients read an OID into a signed integer.
/// The defaults that do not fit are numbered through the whole catalog, which takes a pass over its tables.
final class ColumnDefaults {
  struct Entry {
    let oid: OID
    let table: OID
    let column: UInt16
    let value: StoredExpression
  }

  /// The first OID of the stored tables and of the implicit ones, each with the OIDs of their defaults.
  private static let ranges: [(firstTable: OID, defaults: Range<OID>)] = [
    (0, 0x1000_0000..<0x2000_0000), (TableDescriptor.firstImplicitOID, 0x7800_0000..<0x8000_0000),
  ]
  private static let defaultsPerTable: OID = 32
  /// The OIDs of the defaults that do not fit.
  static let numberedOIDs: Range<OID> = 0x5000_0000..<0x5800_0000

  private let catalog: CatalogSnapshot
  /// The OID of each table's first default that does not fit. Never iterated.
  private lazy var firstNumbered = numberDefaults()

  init(_ catalog: CatalogSnapshot) { self.catalog = catalog }

  private static func packed(_ table: OID, number: OID) -> OID? {
    guard number < defaultsPerTable, let range = ranges.last(where: { $0.firstTable <= table }),
      table - range.firstTable < OID(range.defaults.count) / defaultsPerTable
    else { return nil }
    return range.defaults.lowerBound + (table - range.firstTable) * defaultsPerTable + number
  }

  private func numberDefaults() -> [OID: OID] {
    var firsts: [OID: OID] = [:]
    var next = Self.numberedOIDs.lowerBound
    for table in catalog.userRelations.compactMap({ $0.asTable }) {
      firsts[table.oid] = next
      let count = table.columns.count { $0.shownDefault != nil }
      for number in 0..<OID(count) where Self.packed(table.oid, number: number) == nil { next += 1 }
    }
    return firsts
  }

  /// Returns the defaults of one of the catalog's tables.
  func entries(of table: TableDescriptor) -> [Entry] {
    var entries: [Entry] = []
    var numberedCount: OID = 0
    for column in table.columns {
      guard let value = column.shownDefault else { continue }
      let oid: OID
      if let packed = Self.packed(table.oid, number: OID(entries.count)) {
        oid = packed
      } else {
        guard let first = firstNumbered[table.oid] else { preconditionFailure("the table belongs to the catalog") }
        oid = first + numberedCount
        numberedCount += 1
      }
      entries.append(Entry(oid: oid, table: table.oid, column: column.id, value: value))
    }
    return entries
  }

  /// Returns the OID of the table of a default, or nil unless the default's OID is packed.
  static func table(of oid: OID) -> OID? {
    ranges.first { $0.defaults.contains(oid) }.map { $0.firstTable + (oid - $0.defaults.lowerBound) / defaultsPerTable }
  }
}
