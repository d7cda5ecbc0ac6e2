import FSSQLTypes

/// What a schema change has done. The other features react to this value, so no editor has to know them
/// (Docs/Internals/Schema-changes.md).
///
/// An object is identified by its OID, which stays the same when a table is renamed, moved, truncated or rewritten.
package struct CatalogChange {
  /// A descriptor before and after the change. It is nil while the object does not exist.
  package struct Versions<Descriptor> {
    package let oid: OID
    package let old: Descriptor?
    package let new: Descriptor?
  }

  /// The written objects, in the order of their first writes.
  package let objects: [Versions<CatalogEntry>]
  /// Those that are tables or materialized views.
  package let tables: [Versions<TableDescriptor>]
  package let storage: StorageEvents
}

/// What a schema change has done to stored rows. Comparing descriptors does not show that, so the editors note it.
package struct StorageEvents {
  /// The stored tables of a table and its indexes are no longer in use.
  package struct Retirement {
    /// The table when it last had that storage.
    package let table: TableDescriptor
    package let schemaName: String
    /// Whether the table has got other storage, instead of being dropped.
    package let isReplaced: Bool
    /// The timestamp at which the table had got the storage. Nil for named storage, and if the same transaction has created it.
    package let claimedAt: UInt64?

    package init(of table: TableDescriptor, schemaName: String, isReplaced: Bool, claimedAt: UInt64?) {
      self.table = table
      self.schemaName = schemaName
      self.isReplaced = isReplaced
      self.claimedAt = claimedAt
    }
  }

  /// The rows of a table have been copied to new storage.
  package struct Rewrite {
    package let old: TableDescriptor
    package let new: TableDescriptor
    package let rowCount: Int
    /// The ids of the columns of `old` whose values were computed instead of copied.
    package let recomputedColumns: [UInt16]

    package init(of old: TableDescriptor, as new: TableDescriptor, rowCount: Int, recomputedColumns: [UInt16]) {
      self.old = old
      self.new = new
      self.rowCount = rowCount
      self.recomputedColumns = recomputedColumns
    }
  }

  /// One TRUNCATE has emptied some tables.
  package struct Truncation {
    /// As they were before.
    package let tables: [TableDescriptor]
    package let cascades: Bool
    package let restartsIdentity: Bool

    package init(of tables: [TableDescriptor], cascades: Bool, restartsIdentity: Bool) {
      self.tables = tables
      self.cascades = cascades
      self.restartsIdentity = restartsIdentity
    }
  }

  package var retirements: [Retirement] = []
  package var rewrites: [Rewrite] = []
  package var truncations: [Truncation] = []

  var isEmpty: Bool { retirements.isEmpty && rewrites.isEmpty && truncations.isEmpty }
}
