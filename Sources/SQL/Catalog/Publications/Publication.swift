import FSSQLSyntax
import FSSQLTypes

/// A named set of tables whose changes are sent to consumers of logical replication (Docs/Decisions/0152).
///
/// It is stored as JSON, so renaming a property changes the format.
package struct Publication: Codable, Sendable {
  package struct SchemaMembership: Codable, Sendable {
    package let oid: OID
    package let schema: OID

    package init(oid: OID, schema: OID) {
      self.oid = oid
      self.schema = schema
    }
  }

  /// Says that a publication names a table. It is stored in the table's descriptor.
  package struct TableMembership: Codable, Sendable {
    package let oid: OID
    package let publication: OID
    /// The ids in the column list, in ascending order. Nil stands for all present and future columns.
    package var columns: [UInt16]?
    package var filter: StoredExpression?

    package init(oid: OID, publication: OID) {
      self.oid = oid
      self.publication = publication
    }

    package var isWholeTable: Bool { columns == nil && filter == nil }
    package var usedColumns: [UInt16] { (columns ?? []) + (filter?.columns ?? []) }
  }

  /// How a publication presents the rows of one table.
  package struct Route {
    /// The table itself, or the ancestor whose name and columns are used.
    package let table: TableDescriptor
    /// The number of levels from the table up to that ancestor.
    package let height: Int
    /// The column list and the filter, in terms of `table`.
    package let membership: TableMembership?
  }

  package let oid: OID
  package var name: String
  package var owner: String
  package var comment: String?
  package var events: [TriggerEvent] = [.insert, .update, .delete, .truncate]
  /// The option `publish_via_partition_root`.
  package var usesPartitionRoot = false
  package let hasAllTables: Bool
  package var schemas: [SchemaMembership] = []

  package init(oid: OID, name: String, owner: String, hasAllTables: Bool) {
    self.oid = oid
    self.name = name
    self.owner = owner
    self.hasAllTables = hasAllTables
  }

  var objectName: ObjectName { ObjectName("\(name) (publication)", in: SchemaDescriptor.system.oid) }
  package var nameKey: CatalogKey { .name(schema: objectName.namespace, objectName.text) }

  package func includes(schema: OID) -> Bool { hasAllTables || schemas.contains { $0.schema == schema } }

  package func membership(of table: TableDescriptor) -> TableMembership? {
    table.publications.first { $0.publication == oid }
  }

  /// Returns nil unless the publication includes the table or one of its ancestors.
  package func route(of table: TableDescriptor, in catalog: StoredCatalog) -> Route? {
    guard catalog.logicalTable(of: table).isPublishable else { return nil }
    let lineage: [TableDescriptor] = [table] + catalog.ancestors(of: table)
    guard let top = lineage.lastIndex(where: { includes(schema: $0.schema) || membership(of: $0) != nil }) else {
      return nil
    }
    // A distributed table stands for its partitions, whatever the option says.
    let own = lineage.firstIndex { !$0.isGeneratedPartition } ?? 0
    let height = usesPartitionRoot ? max(top, own) : own
    let shown = lineage[height]
    // A table that is also published through its schema has no filter.
    return Route(table: shown, height: height, membership: includes(schema: shown.schema) ? nil : membership(of: shown))
  }

  /// Whether changes can be sent under the name of a table. Those of a partitioned table otherwise have the names of its partitions.
  package func canPresent(_ table: TableDescriptor, in catalog: StoredCatalog) -> Bool {
    usesPartitionRoot || !table.isPartitioned || catalog.isDistributed(table)
  }

  /// Whether PostgreSQL accepts the definition only with `publish_via_partition_root`. That is the case if a distributed table has a
  /// column list or a filter.
  package func needsPartitionRoot(in catalog: CatalogSnapshot) -> Bool {
    catalog.tables(using: oid).contains { $0.isPartitioned && membership(of: $0)?.isWholeTable == false }
  }

  /// Returns the tables under whose names rows are sent.
  package func routes(in catalog: CatalogSnapshot) -> [Route] {
    catalog.tables.compactMap { (table: TableDescriptor) -> Route? in
      guard canPresent(table, in: catalog.stored), let route = route(of: table, in: catalog.stored) else {
        return nil
      }
      return route.height == 0 ? route : nil
    }
  }

  package static func missing(_ name: String) -> SQLError {
    SQLError(.undefinedObject, "publication \"\(name)\" does not exist")
  }
}

extension TableDescriptor {
  /// False for a temporary or unlogged table, and for a materialized view.
  package var isPublishable: Bool { !oid.isTemporary && materialized == nil && hints?[.persistence] == nil }
}
