import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// The arguments of a trigger function: why it is called, and for which row.
package struct TriggerCall {
  /// What stays the same between the calls of one trigger for one kind of event, in one version of the catalog.
  package final class Site {
    package let trigger: TriggerDescriptor
    package let event: TriggerEvent
    /// The table or the view. For a generated partition, the table that stands for it.
    package let relation: OID
    package let relationName: String
    package let schemaName: String
    /// The ids of the columns that an update assigns, if they are known.
    var updatedColumns: [UInt16]?
    package let columns: [ColumnDescriptor]
    /// The trigger's author chooses the function and its arguments, and the relation's owner the types of the rows.
    package let authors: [CodeAuthor]

    package init(
      _ trigger: TriggerDescriptor, event: TriggerEvent, relation: OID, relationName: String, schemaName: String,
      columns: [ColumnDescriptor], authors: [CodeAuthor]
    ) {
      self.trigger = trigger
      self.event = event
      self.relation = relation
      self.relationName = relationName
      self.schemaName = schemaName
      self.columns = columns
      self.authors = authors
    }

    /// Returns the site with the names and types of another version of the catalog, or nil if that lacks the trigger. It has the same
    /// columns, because a table with pending events can neither gain nor lose one.
    package func renewed(in catalog: CatalogSnapshot) -> Site? {
      guard let owner = catalog.owner(ofTrigger: trigger.oid),
        let current = owner.triggers.first(where: { $0.oid == trigger.oid })
      else { return nil }
      let (_, schema, name) = (catalog.relation(relation) ?? owner).identity
      let latest = owner.columns
      let renamed = columns.map { (old: ColumnDescriptor) -> ColumnDescriptor in latest.first { $0.id == old.id } ?? old
      }
      let site = Site(
        current, event: event, relation: relation, relationName: name, schemaName: catalog.schema(schema)?.name ?? "",
        columns: renamed, authors: authors)
      site.updatedColumns = updatedColumns
      return site
    }

    package func assignsAny(of ids: [UInt16]) -> Bool { updatedColumns?.contains(where: ids.contains) ?? true }

    package func isSame(as other: Site) -> Bool { trigger.oid == other.trigger.oid && event == other.event }

    /// The relations that the function's own statements can name.
    package var transitionTables: [TransitionTable] {
      let old = trigger.oldTable.map {
        [TransitionTable(name: $0, isNew: false, trigger: trigger.oid, columns: columns)]
      }
      let new = trigger.newTable.map {
        [TransitionTable(name: $0, isNew: true, trigger: trigger.oid, columns: columns)]
      }
      return (old ?? []) + (new ?? [])
    }
  }

  package let site: Site
  /// One value for each of the site's columns. Nil if the event has no such row, and for a statement's trigger.
  package let old: [Datum]?
  package let new: [Datum]?

  package init(_ site: Site, old: [Datum]?, new: [Datum]?) {
    self.site = site
    self.old = old
    self.new = new
  }
}

/// A relation with the old or the new versions of the rows that a statement has changed.
package struct TransitionTable: Sendable {
  package let name: String
  package let isNew: Bool
  package let trigger: OID
  package let columns: [ColumnDescriptor]
}

/// The context of a statement that may run inside a trigger.
package protocol TransitionTableSource {
  /// Returns an iterator over the table's rows. Throws 55000 if its trigger has returned.
  func rows(of table: TransitionTable) throws -> () throws -> [Datum]?
}
