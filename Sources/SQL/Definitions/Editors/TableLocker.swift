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
    case .accessShare: [.select, .maintain]
    case .rowExclusive: [.insert, .update, .delete, .truncate, .maintain]
    default: [.update, .delete, .truncate, .maintain]
    }
  }
}

/// LOCK TABLE. Locking a view also locks the tables and views that it reads, with the rights of the view's owner.
struct TableLocker {
  private let editor: SchemaEditor
  private let mode: TableLockMode

  init(_ editor: SchemaEditor, mode: TableLockMode) {
    self.editor = editor
    self.mode = mode
  }

  /// Checks all privileges before it takes any lock. Throws 42501, 42809, or 55P03 unless it `waits`.
  func lock(_ names: [Syntax.Name], waits: Bool) throws {
    if try !names.allSatisfy(isStoredTable) { try editor.node.perform(.refreshDirectory) }
    let named = try names.map(editor.statement.names().relation)
    for relation in named {
      guard relation.kind == .table || relation.kind == .view else {
        throw SQLError(
          .wrongObjectType, "cannot lock relation \"\(relation.identity.name)\": it is not a table or a view")
      }
      try editor.access.authorize(editor.names.usage(ofSchemaOf: relation, in: editor.transaction.database))
      try editor.access.require(
        anyOf: mode.privileges, on: editor.access.securable(guarding: relation, editor.names.catalog))
    }
    var relations = try withUnderlyingRelations(named)
    if mode == .accessShare {
      // No schema change disturbs a reader such as pg_dump, whose locks would only delay migrations and planned changes.
      guard !editor.transaction.isReadOnly, !editor.node.isStandby else { return }
      relations.removeAll { editor.transaction.stored.row(of: $0.identity.oid) == nil }
      guard !relations.isEmpty else { return }
    }
    try editor.transaction.checkWritable("LOCK TABLE")
    if try TableRegistrar(editor).registerTables(among: relations.map(\.identity.oid), waits: waits) {
      return try lock(names, waits: waits)
    }
    for case .table(let table) in relations where table.isImplicit {
      throw editor.lacksDescriptor(for: "locking table \"\(table.name)\"")
    }
    try editor.lock(
      relations.map { .object($0.identity.oid) }, SessionLock(mode.descriptorLock, waits: waits))
    // The partitions and inheritors are looked up only now, and need no privileges of their own.
    var excluded: [OID] = []
    for case (let name, .table(let table)) in zip(names, named) {
      let stored = editor.transaction.stored
      if stored.excludesChildren(of: stored.table(table.oid) ?? table, named: name) { excluded.append(table.oid) }
    }
    for case .table(let table) in relations where !excluded.contains(table.oid) {
      let stored = editor.transaction.stored
      let keys: [CatalogKey] = stored.tables(below: stored.table(table.oid) ?? table).map { .object($0.oid) }
      if !keys.isEmpty { try editor.lock(keys, SessionLock(mode.descriptorLock, waits: waits)) }
    }
  }

  /// Whether a name means a table with a descriptor, whichever implicit tables have just been created or dropped.
  private func isStoredTable(_ name: Syntax.Name) throws -> Bool {
    guard name.schema != nil, case .table(let table)? = try editor.statement.names().find(name) else { return false }
    return !table.isImplicit
  }

  /// Returns the relations, followed by those that their views read, also indirectly.
  private func withUnderlyingRelations(_ named: [Relation]) throws -> [Relation] {
    var relations = named
    var seen = Set(named.map(\.identity.oid))
    var position = 0
    while position < relations.count {
      defer { position += 1 }
      guard case .view(let view) = relations[position] else { continue }
      for reference in editor.transaction.catalog.rebound(view).references where reference.columns != nil {
        guard let relation = editor.transaction.catalog.relation(reference.oid),
          relation.kind == .table || relation.kind == .view
        else {
          continue
        }
        let object = editor.access.securable(relation)
        let owner = Principal(
          view.isSecurityInvoker ? editor.identity.user : view.owner, in: try editor.access.currentPolicy())
        guard !owner.privileges(on: object).isDisjoint(with: mode.privileges) else {
          throw SQLError(.insufficientPrivilege, "permission denied for \(object.description)")
        }
        if seen.insert(reference.oid).inserted { relations.append(relation) }
      }
    }
    return relations
  }
}
