import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// The columns by which a consumer of a publication finds an updated or deleted row.
package struct ReplicaIdentity {
  /// The raw values are those of `pg_class.relreplident`.
  package enum Kind: String { case primaryKey = "d", index = "i", full = "f", nothing = "n" }

  package let kind: Kind
  /// Nil also if the primary key is deferrable, or if the index has been dropped.
  package let index: IndexDescriptor?
  /// The ids of the index's key columns, or for FULL of all columns.
  package let columns: [UInt16]

  package init(of table: TableDescriptor) {
    kind = Kind(rawValue: table.hints?[.replicaIdentity] ?? "") ?? .primaryKey
    switch kind {
    case .primaryKey: index = table.primaryKey
    case .index: index = table.allIndexes.first { $0.isValid && $0.hints?[.replicaIdentity] != nil }
    case .full, .nothing: index = nil
    }
    columns = kind == .full ? table.columns.map { $0.id } : index?.columns.map { $0.id } ?? []
  }
}

/// The updates and deletes that a table must reject, because the consumers of its publications could not apply them.
package final class UnpublishableChanges: Sendable {
  private let errors: [(event: TriggerEvent, error: SQLError)]

  private init(_ errors: [(event: TriggerEvent, error: SQLError)]) { self.errors = errors }

  /// Returns nil if the table accepts all changes. For a partitioned table that is not distributed, the leaves decide.
  package static func of(_ changed: TableDescriptor, in catalog: StoredCatalog) -> UnpublishableChanges? {
    let table = catalog.logicalTable(of: changed)
    var errors: [(event: TriggerEvent, error: SQLError)] = []
    for publication in catalog.publications where !table.isPartitioned || catalog.isDistributed(table) {
      guard let route = publication.route(of: table, in: catalog), let (state, detail) = obstacle(of: table, on: route)
      else {
        continue
      }
      for event in publication.events where event == .update || event == .delete {
        let action: String = event == .update ? "update" : "delete from"
        let error = SQLError(
          state, "cannot \(action) table \"\(table.name)\", which is in publication \"\(publication.name)\"",
          detail: detail,
          hint: "Change the publication, or use ALTER TABLE ... REPLICA IDENTITY.")
        errors.append((event, error))
      }
    }
    return errors.isEmpty ? nil : UnpublishableChanges(errors)
  }

  private static func obstacle(of table: TableDescriptor, on route: Publication.Route) -> (SQLState, String)? {
    let identity = ReplicaIdentity(of: table)
    // A partition and its ancestors agree only on the names of columns.
    let key = Set<Name>(identity.columns.map { Name(table.column($0).name) })
    func names(_ ids: [UInt16]) -> [String] { ids.map { route.table.column($0).name } }
    if let filter = route.membership?.filter, !key.isSuperset(of: names(filter.columns).map(Name.init)) {
      return (.invalidColumnReference, "The row filter uses a column outside the replica identity.")
    }
    if let list = route.membership?.columns, identity.kind == .full || !key.isSubset(of: names(list).map(Name.init)) {
      return (.invalidColumnReference, "The column list does not cover the replica identity.")
    }
    guard identity.kind != .full else { return nil }
    if identity.columns.contains(where: { table.column($0).generation != nil }) {
      return (.invalidColumnReference, "The replica identity has a generated column, which is never sent.")
    }
    return key.isEmpty ? (.objectNotInPrerequisiteState, "The table has no replica identity.") : nil
  }

  /// Throws 55000 or 42P10 if the table rejects this kind of change.
  package func check(_ event: TriggerEvent) throws {
    if let found = errors.first(where: { $0.event == event }) { throw found.error }
  }
}
