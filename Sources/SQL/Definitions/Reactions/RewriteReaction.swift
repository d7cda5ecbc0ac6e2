import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSSchema

/// Keeps the tables of an online rewrite as the job has found them (Docs/Internals/Online-rewrites.md).
///
/// A drop is the exception. It releases the new storage of the dropped tables, and the job then ends and unmarks the others.
struct RewriteReaction: CatalogReaction {
  let editor: SchemaEditor
  private var catalog: StoredCatalog { editor.names.catalog.stored }

  /// Throws 55006.
  func react(to change: CatalogChange) throws {
    guard !editor.isOnlineRewrite else { return }
    for table in change.tables {
      guard let old = table.old, let mark = old.rewrite else { continue }
      if let new = table.new {
        try checkKeepsExpiry(from: old, to: new, job: mark.job)
        guard isHarmless(from: old, to: new, job: mark.job) else { throw SQLError.beingRewritten(old, by: mark.job) }
      } else {
        try editor.discardStorage(mark.outcome?.storage ?? [])
      }
    }
    guard catalog.hasMarkedTables else { return }
    // TRUNCATE can keep a table's descriptor.
    for table in change.storage.truncations.flatMap({ $0.tables }) { try checkIsNotMarked(table) }
    for table in change.tables {
      guard let new = table.new, new.partitionOf?.parent != table.old?.partitionOf?.parent else { continue }
      for link in [table.old?.partitionOf, new.partitionOf] {
        try link.flatMap { catalog.table($0.parent) }.map(checkIsNotMarked)
      }
    }
    for object in change.objects {
      try checkNewDependencies(of: object)
      try checkKeepsFields(object)
    }
  }

  /// Rejects a statement that only an owner can run before it waits for the table's writers and reads its rows. Throws 55006.
  func checkEarly(changeOf oid: OID, with right: SchemaEditor.Right) throws {
    guard editor.transaction.stored.hasMarkedTables, !editor.isOnlineRewrite, !editor.admitsMarkedTables,
      let table = catalog.table(oid)
    else { return }
    switch right {
    case .ownership, .maintenance: try checkIsNotMarked(table)
    case .drop, .privilege, .references: break
    }
  }

  /// Whether the SET and RESET clauses of a statement concern only `UnfrozenProperties`, so that `checkEarly` must let it pass.
  static func admits(_ changes: [Syntax.HintChange]) -> Bool {
    changes.allSatisfy { change in
      guard case .parameters(let list) = change else { return false }
      return list.allSatisfy { $0.name == ExpiryOptions.pauseParameter }
    }
  }

  /// A descriptor whose target has other columns cannot even be read again, so it must not be saved. Throws 55006.
  func checkKeepsColumns(_ table: TableDescriptor) throws {
    guard let model = table.rewrite?.target?.destinations.first?.table else { return }
    if Set(model.columns.map { Name($0.name) }) != Set(table.columns.map { Name($0.name) }) {
      try checkIsNotMarked(table)
    }
  }

  /// Throws 55006.
  func checkIsNotMarked(_ table: TableDescriptor) throws {
    if let job = table.rewrite?.job { throw SQLError.beingRewritten(table, by: job) }
  }

  /// The `UnfrozenProperties` may change, except that a new foreign key to the table is not part of the plan. Once the job has lost a
  /// table, the others may also lose the parts that have depended on that one, unless their writers need those for the new storage.
  private func isHarmless(from old: TableDescriptor, to new: TableDescriptor, job: OID) -> Bool {
    guard Set(old.referencedBy).isSuperset(of: new.referencedBy) else { return false }
    var expected = old
    expected.unfrozen = new.unfrozen
    if catalog.members(ofRewrite: job) == nil {
      expected.foreignKeys = new.foreignKeys
      expected.triggers = new.triggers
      expected.rowSecurity = new.rowSecurity
      for position in zip(old.columns.indices, new.columns.indices).map(\.0) {
        expected.columns[position].defaultValue = new.columns[position].defaultValue
      }
    }
    return expected.json == new.json
  }

  /// The pause of a partition would not cover the rows that leave it. For the same reason, it is an obstacle to the plan. Throws 55006.
  private func checkKeepsExpiry(from old: TableDescriptor, to new: TableDescriptor, job: OID) throws {
    guard old.expiryOptions != new.expiryOptions, losesRows(old), let root = catalog.ancestors(of: old).last else {
      return
    }
    var error = SQLError.beingRewritten(old, by: job)
    error.hint = "The job moves the rows of this partition. Pause the expiry of table \"\(root.name)\" instead."
    throw error
  }

  /// Whether some of a table's rows will be neither in it nor below it after the exchange.
  private func losesRows(_ table: TableDescriptor) -> Bool {
    let outcomes: [RewriteOutcome] = ([table] + catalog.ancestors(of: table)).compactMap { $0.rewrite?.outcome }
    return outcomes.contains { $0.dropped.contains(table.oid) } || RewriteExchange.passesRowsToSibling(table)
  }

  /// A new foreign key changes the referenced table, so only the copies in new partitions get here. They are harmless.
  private func checkNewDependencies(of object: CatalogChange.Versions<CatalogEntry>) throws {
    var known: Set<Dependency> = []
    object.old?.forEachDependency { known.insert($0) }
    var used: [OID] = []
    object.new?.forEachDependency { dependency in
      if case .foreignKey = dependency.dependent.part { return }
      if !known.contains(dependency) { used.append(dependency.referent.object) }
    }
    for oid in used {
      guard let table = catalog.table(oid), table.rewrite?.rejectsDependents == true else { continue }
      try checkIsNotMarked(table)
    }
  }

  /// The keys and the hashes of the copied rows follow the fields of their types, and nothing would compute them again.
  private func checkKeepsFields(_ object: CatalogChange.Versions<CatalogEntry>) throws {
    guard let old = object.old?.bareColumns, let new = object.new?.bareColumns, old.json != new.json else { return }
    let snapshot = editor.names.catalog
    for type in [object.oid] + snapshot.containers(ofType: object.oid) {
      for dependency in snapshot.dependencies(on: .object(type)) where dependency.dependent.part == .rewrite {
        try catalog.table(dependency.dependent.object).map(checkIsNotMarked)
      }
    }
  }
}

extension CatalogEntry {
  /// The fields of the type that the object defines, without defaults and other properties. Nil if such an object has no fields.
  fileprivate var bareColumns: [ColumnDescriptor]? {
    let columns: [ColumnDescriptor]
    switch self {
    case .table(let table): columns = table.columns
    case .view(let view): columns = view.columns
    case .type(let type): columns = type.columns
    default: return nil
    }
    return columns.map {
      ColumnDescriptor(id: $0.id, name: $0.name, type: $0.type, modifier: $0.modifier, collation: $0.collation)
    }
  }
}

extension SQLError {
  static func beingRewritten(_ table: TableDescriptor, by job: OID) -> SQLError {
    SQLError(
      .objectInUse, "table \"\(table.name)\" is being rewritten",
      hint: "Wait for job \(job) in fs_rewrites, or end it with CALL fs_cancel_rewrite(\(job)).")
  }
}
