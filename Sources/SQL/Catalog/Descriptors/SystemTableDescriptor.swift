import FSSQLTypes

/// The name and the columns of a table of `pg_catalog` or `information_schema`.
///
/// Stored views refer to a system table by its OID, so an OID must never change.
package final class SystemTableDescriptor: Sendable {
  /// A column by whose values rows can be found without computing the other rows (Docs/Decisions/0107).
  package struct Key: Sendable {
    /// How many rows usually have one value.
    package enum Reach: Comparable, Sendable {
      case one
      /// Such as the columns of a table.
      case few
      /// A number that grows with the catalog, such as the relations of a schema.
      case many
    }

    package let position: Int
    package let reach: Reach

    package init(position: Int, reach: Reach) {
      self.position = position
      self.reach = reach
    }
  }

  /// The values to find in the key column at a position. They have the column's representation, are not null, and may repeat.
  package struct KeyValues: Equatable {
    package let position: Int
    package let values: [Datum]

    package init(position: Int, values: [Datum]) {
      self.position = position
      self.values = values
    }
  }

  package let oid: OID
  package let schema: OID
  package let name: String
  package let columns: [Field]
  package let keys: [Key]
  /// Each version has its own descriptor, with the same OID.
  package let version: PostgresVersion

  package init(
    oid: OID, schema: OID, name: String, columns: [Field], keys: [Key], version: PostgresVersion
  ) {
    self.version = version
    self.oid = oid
    self.schema = schema
    self.name = name
    self.columns = columns
    self.keys = keys
  }

  /// Whether PostgreSQL implements it as a view.
  package var isView: Bool { oid >= 10_000 }
  /// Whether only superusers may read it, as those that show password verifiers.
  package var isRestricted: Bool {
    name == "pg_authid" || name == "pg_shadow" || name == "pg_largeobject" || name == "pg_statistic"
  }
}

/// The system tables of one version. Their names are unique across both schemas.
package final class SystemTableSet: Sendable {
  package let all: [SystemTableDescriptor]
  // These are never iterated.
  private let byName: [String: SystemTableDescriptor]
  private let byOID: [OID: SystemTableDescriptor]

  package init(_ tables: [SystemTableDescriptor]) {
    all = tables
    byName = Dictionary(uniqueKeysWithValues: tables.map { ($0.name, $0) })
    byOID = Dictionary(uniqueKeysWithValues: tables.map { ($0.oid, $0) })
  }

  package func named(_ name: String) -> SystemTableDescriptor? { byName[name] }
  package func withOID(_ oid: OID) -> SystemTableDescriptor? { byOID[oid] }
}

extension ViewDescriptor.Reference {
  /// Returns the reference with the current ids of a system table's columns. Those ids are positions, which differ
  /// between releases, so the columns are identified by their names.
  package func renumbered(for relation: Relation) -> Self {
    guard case .system(let table) = relation else { return self }
    var reference = self
    reference.columns = columns?.map { column in
      Column(id: table.columns.firstIndex { $0.name === column.name }.map { UInt16($0 + 1) } ?? 0, name: column.name)
    }
    return reference
  }
}
