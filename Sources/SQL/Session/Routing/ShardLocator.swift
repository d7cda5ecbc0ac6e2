import FSAPI
import FSSQLCatalog
import FSSchema

/// Finds the leaders of a table's shards, and decides who may know them (Docs/Decisions/0176).
package struct ShardLocator {
  private let node: NodeClient

  package init(_ node: NodeClient) { self.node = node }

  /// See `LocalSession.route`.
  package func route(to stored: Table, at key: [UInt8]?) -> ShardRoute {
    onLane { $0.route(to: stored.id, at: key) } ?? .here
  }

  /// Any privilege on the table suffices, unless the bounds of its shards would show keys that the role cannot read.
  package func showsShards(of table: TableDescriptor, in database: DatabaseDescriptor, to principal: Principal) -> Bool
  {
    if showsKeys(of: table, in: database, to: principal) { return true }
    return mayUse(table, in: database, as: principal) && hasNoKeyAsBound(table.storage)
  }

  /// Like `showsShards(of:in:to:)`, for typed storage that has no descriptor.
  package func showsShards(ofTypedStorage name: String, to principal: Principal) -> Bool {
    principal.hasAnyPrivilege(onTypedStorage: name)
      && (TableGate(typedStorage: name).requirements(.select, on: .whole).allSatisfy(principal.meets)
        || hasNoKeyAsBound(name))
  }

  /// Returns whether a role may see the bounds of a table's shards, whatever they are.
  package func showsKeys(of table: TableDescriptor, in database: DatabaseDescriptor, to principal: Principal) -> Bool {
    // The policies of a distributed table are not known here, and `pg_read_all_data` does not bypass them.
    if table.isGeneratedPartition, !principal.inherits(table.owner, in: database.oid) { return false }
    return principal.meets(TableGate.connection(to: database))
      && principal.privileges(on: Securable(.table(table), in: database)).contains(.select)
      && principal.policies(of: table, in: database.oid) == nil
  }

  /// Returns whether a role has any privilege on a table or one of its columns.
  package func mayUse(_ table: TableDescriptor, in database: DatabaseDescriptor, as principal: Principal) -> Bool {
    principal.meets(TableGate.connection(to: database))
      && !principal.privileges(onAnyColumnOf: Securable(.table(table), in: database)).isEmpty
  }

  package func hasNoKeyAsBound(_ storage: String) -> Bool {
    node.directory.table(named: storage).flatMap { stored in onLane { $0.isSplitAtKey(stored) } } == false
  }

  private func onLane<Result>(_ call: (any LocalSession) -> Result) -> Result? {
    if let local = node.local { return call(local) }
    var result: Result?
    node.lane?.visit { _ in result = node.local.map(call) }
    return result
  }
}
