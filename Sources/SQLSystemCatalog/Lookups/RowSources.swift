import FSSQLCatalog
import FSSQLTypes

/// The objects from which one read of a system table computes its rows: the whole catalog, or what a lookup has found.
struct RowSources {
  private let catalog: CatalogSnapshot
  /// In ascending order. Nil for the whole catalog.
  private let oids: [OID]?

  /// OIDs that do not exist are ignored.
  init(_ catalog: CatalogSnapshot, only oids: Set<OID>? = nil) {
    self.catalog = catalog
    self.oids = oids?.sorted()
  }

  var schemas: [SchemaDescriptor] { oids?.compactMap { catalog.schema($0) } ?? catalog.stored.schemas }
  var enums: [EnumType] { oids?.compactMap { catalog.stored.enumeration($0) } ?? catalog.stored.enums }

  var systemTables: [SystemTableDescriptor] {
    oids?.compactMap(SystemTable.descriptors.withOID) ?? SystemTable.descriptors.all
  }

  var userRelations: [Relation] {
    oids?.compactMap { SystemTable.descriptors.withOID($0) == nil ? catalog.relation($0) : nil }
      ?? catalog.userRelations
  }

  var tables: [TableDescriptor] { userRelations.compactMap { if case .table(let table) = $0 { table } else { nil } } }
  var views: [ViewDescriptor] { userRelations.compactMap { if case .view(let view) = $0 { view } else { nil } } }
  var sequences: [SequenceDescriptor] {
    userRelations.compactMap { if case .sequence(let sequence) = $0 { sequence } else { nil } }
  }
}
