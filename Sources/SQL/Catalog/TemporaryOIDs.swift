import FSSQLTypes
import FSSchema

// A session numbers its temporary objects itself, from a range that no database uses. An OID therefore shows where its object is
// stored, and so does the id of a stored table (Docs/Decisions/0133).

extension OID {
  /// Every session's own temporary schema has this OID.
  package static var temporarySchema: OID { 0x6000_0000 }
  /// The OIDs of the objects in it, and the ids of their stored tables and counters.
  package static var temporaryObjects: Range<OID> { temporarySchema + 1..<0x6400_0000 }

  @inline(__always) package var isTemporary: Bool { self & 0xFC00_0000 == Self.temporarySchema }
}

extension TableID {
  /// Holds those rows of the catalog that concern temporary objects.
  package static var temporaryCatalog: TableID { TableID(OID.temporarySchema) }

  package var isTemporary: Bool { rawValue.isTemporary }
}

extension CatalogKey {
  package var isTemporary: Bool {
    switch self {
    case .object(let oid), .statistics(let oid), .claim(let oid), .counter(let oid), .name(let oid, _): oid.isTemporary
    default: false
    }
  }
}

extension SchemaDescriptor {
  /// Stands for the session's temporary schema, whose own name also has a number.
  package static let temporaryAlias = "pg_temp"
}
