import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSTables

extension TableLockMode {
  /// The lock on the table's descriptor.
  fileprivate var descriptorLock: LockMode {
    switch self {
    case .accessShare: .accessShare
    case .rowShare: .keyShare
    case .rowExclusive: .share
    case .shareUpdateExclusive: .shareUpdateExclusive
    case .share: .tableShare
    case .shareRowExclusive: .noKeyUpdate
    case .exclusive: .exclusive
    case .accessExclusive: .update
    }
  }

  /// Any one of these privileges allows the mode.
  fileprivate var privileges: Privileges {
    switch self {
    case .accessShare: .select
    case .rowExclusive: [.insert, .update, .delete, .truncate]
    default: [.update, .delete, .truncate]
    }
  }
}

/// LOCK TABLE. Locking a view also locks the tables and views that it reads, with the rights of the view's owner.
package struct TableLocker {
  private let session: SessionState
  private let mode: TableLockMode

  package init(_ session: SessionState, mode: TableLockMode) {
    self.session = session
    self.mode = mode
  }

  /// Checks all privileges before it takes any lock. Throws 42501, 42809, or 55P03 unless it `waits`.
  package func lock(_ names: [Syntax.Name], waits: Bool) throws {
    if try !names.allSatisfy(isStoredTable) { try session.perform(.refreshDirectory) }
    let named = try names.map(session.names().relation)
    for relation in named {
      guard relation.kind == .table || relation.kind == .view else {
        throw SQLError(
          .wrongObjectType, "cannot lock relation \"\(relation.identity.name)\": it is not a table or a view")
      }
      try session.access.authorize(session.cachedNames.usage(ofSchemaOf: relation, in: session.transaction.database))
      try session.access.require(anyOf: mode.privileges, on: session.securable(relation))
    }
    var relations = try withUnderlyingRelations(named)
    if mode == .accessShare {
      // No schema change disturbs a reader such as pg_dump, whose locks would only delay migrations and planned changes.
      guard !session.transaction.isReadOnly, !session.isStandby else { return }
      relations.removeAll { session.transaction.stored.row(of: $0.identity.oid) == nil }
      guard !relations.isEmpty else { return }
    }
    try session.checkWritable("LOCK TABLE")
    for case .table(let table) in relations where table.native != nil {
      throw SQLError.unsupported("locking a table that was created through the row API")
    }
    try SchemaEditor(session).lock(
      relations.map { .object($0.identity.oid) }, SessionLock(mode.descriptorLock, waits: waits))
    // The partitions are looked up only now, and need no privileges of their own.
    let excluded: [OID] = zip(names, named).filter { $0.0.isOnly }.map { $0.1.identity.oid }
    for case .table(let table) in relations where table.isPartitioned && !excluded.contains(table.oid) {
      let keys: [CatalogKey] = session.transaction.stored.descendants(of: table.oid).map { .object($0.oid) }
      if !keys.isEmpty { try SchemaEditor(session).lock(keys, SessionLock(mode.descriptorLock, waits: waits)) }
    }
  }

  /// Whether a name means a table of the SQL catalog, whichever tables the row API has just created or dropped.
  private func isStoredTable(_ name: Syntax.Name) throws -> Bool {
    guard name.schema != nil, case .table(let table)? = try session.names().find(name) else { return false }
    return table.native == nil
  }

  /// Returns the relations, followed by those that their views read, also indirectly.
  private func withUnderlyingRelations(_ named: [Relation]) throws -> [Relation] {
    var relations = named
    var seen = Set(named.map(\.identity.oid))
    var position = 0
    while position < relations.count {
      defer { position += 1 }
      guard case .view(let view) = relations[position] else { continue }
      for reference in session.transaction.catalog.rebound(view).references where reference.columns != nil {
        guard let relation = session.transaction.catalog.relation(reference.oid),
          relation.kind == .table || relation.kind == .view
        else {
          continue
        }
        let object = session.securable(relation)
        let owner = Principal(
          view.isSecurityInvoker ? session.user : view.owner, in: try session.access.currentPolicy())
        guard !owner.privileges(on: object).isDisjoint(with: mode.privileges) else {
          throw SQLError(.insufficientPrivilege, "permission denied for \(object.description)")
        }
        if seen.insert(reference.oid).inserted { relations.append(relation) }
      }
    }
    return relations
  }
}
