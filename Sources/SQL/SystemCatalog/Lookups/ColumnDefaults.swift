import FSSQLCatalog
import FSSQLTypes

/// Gives OIDs to the defaults of columns, for which the catalog stores none.
///
/// A default's OID is packed from its table and its number among the table's defaults, so each can be found from the other:
///
///     1 │ implicit: 1 bit │ the table's OID, less `firstImplicitOID` if implicit: 24 bits │ number: 6 bits
///
/// The defaults that do not fit are numbered through the whole catalog, which takes a pass over its tables.
final class ColumnDefaults {
  struct Entry {
    let oid: OID
    let table: OID
    let column: UInt16
    let value: StoredExpression
  }

  private static let packedFlag: OID = 1 << 31
  private static let implicitFlag: OID = 1 << 30
  private static let tableCount: OID = 1 << 24
  private static let defaultsPerTable: OID = 1 << 6
  /// The OIDs of the defaults that do not fit.
  static let numberedOIDs: Range<OID> = 0x5000_0000..<0x5800_0000

  private let catalog: CatalogSnapshot
  /// The OID of each table's first default that does not fit. Never iterated.
  private lazy var firstNumbered = numberDefaults()

  init(_ catalog: CatalogSnapshot) { self.catalog = catalog }

  private static func packed(_ table: OID, number: OID) -> OID? {
    let isImplicit = table >= TableDescriptor.firstImplicitOID
    let offset = isImplicit ? table - TableDescriptor.firstImplicitOID : table
    guard offset < tableCount, number < defaultsPerTable else { return nil }
    return packedFlag | (isImplicit ? implicitFlag : 0) | (offset * defaultsPerTable + number)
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
    guard oid & Self.packedFlag != 0 else { return nil }
    let offset = oid / Self.defaultsPerTable % Self.tableCount
    return oid & Self.implicitFlag == 0 ? offset : TableDescriptor.firstImplicitOID + offset
  }
}
