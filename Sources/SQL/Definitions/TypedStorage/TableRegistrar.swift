import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Writes the descriptors of implicit tables, within the session's transaction (Docs/Decisions/0173).
///
/// It neither copies rows nor stops writers, because the descriptor says only what the storage implies. A statement that then
/// changes the table has to lock the new descriptor.
///
/// Invariant: a stored table gets at most one descriptor, and none after its drop has committed. Its creation, its registration and its drop
/// all lock its name.
struct TableRegistrar {
  private let editor: SchemaEditor
  private var transaction: SQLTransaction { editor.transaction }
  private var catalog: CatalogSnapshot { editor.names.catalog }

  /// For the table, the index of its primary key, and that constraint.
  private static let oidsPerTable = 3

  /// Redirecting a dependent changes nothing for its writers.
  init(_ editor: SchemaEditor) { self.editor = editor.locking(.besideWriters(removesStorage: false)) }

  private func canRegister(_ table: TableDescriptor) -> Bool {
    table.isImplicit && editor.node.directory.allowsDescriptor(for: table.storage)
  }

  // MARK: - Existing storage

  /// Registers the implicit tables among some objects or their tables. Returns true if there was one, so that names have to be resolved again.
  @discardableResult func registerTables(among objects: [OID], waits: Bool = true) throws -> Bool {
    let tables = Set(objects.filter { $0 >= TableDescriptor.firstImplicitOID }.compactMap(implicitTable)).sorted()
    guard !tables.isEmpty else { return false }
    try editor.node.requireCatalog(of: .standard)
    let schema = try transaction.catalogTable().key(.object(.publicSchema))
    _ = try transaction.storage.lock([schema], SessionLock(.share, waits: waits))
    try editor.lock(tables.map { .object($0) }, SessionLock(.update, waits: waits))
    guard catalog.schema(.publicSchema) != nil else {
      throw SQLError(.invalidSchemaName, "schema \"public\" does not exist")
    }
    // The transactions that have held the locks may have dropped a table, or have changed its owner.
    try editor.node.perform(.refreshDirectory)
    _ = try editor.access.read()
    let remaining = tables.compactMap(catalog.table(_:))
    guard !remaining.isEmpty else { return true }
    try ObjectRestore.checkIsNotFilling(remaining, editor.node)
    var oid = try editor.allocateOID(count: Self.oidsPerTable * remaining.count)
    try editor.changingCatalog(onProblem: .warning) {
      for table in remaining {
        try register(table, as: oid, waits: waits)
        oid += OID(Self.oidsPerTable)
      }
    }
    try editor.refresh()
    return true
  }

  /// Returns the current form of a type, after registering the table whose row type it is.
  func registering(_ type: SQLType) throws -> SQLType {
    guard let old = type.dependency.flatMap(catalog.table(_:)), try registerTables(among: [old.oid]) else {
      return type
    }
    guard let new = catalog.stored.table(storedIn: old.storage) else { throw SQLError.droppedConcurrently }
    return catalog.resolved(type.mappingOIDs { _ in new.oid })
  }

  private func implicitTable(withPart oid: OID) -> OID? {
    guard let table = catalog.directoryEntry(withPart: oid).flatMap(catalog.table(storedIn:)), canRegister(table) else {
      return nil
    }
    return table.oid
  }

  private func register(_ old: TableDescriptor, as oid: OID, waits: Bool) throws {
    try checkIsNotSealed(old)
    let keyName = try claimKeyName(of: old, waits: waits)
    try redirectDependents(of: old, to: oid, waits: waits)
    // The statistics are discarded, because after a restore or a promotion they can be those of another table. At an old snapshot, the
    // deletion also makes the commit search for new dependents (`CatalogConflicts`).
    if catalog.stored.statistics(of: old.oid) != nil || transaction.storage.isolation != .readCommitted {
      try editor.write(.statistics(old.oid), nil)
    }
    try write(old.renumbered(from: oid, keyName: keyName))
  }

  /// Storage whose drop has just committed is still in the directory, but its shards reject reads. Throws 40001.
  private func checkIsNotSealed(_ table: TableDescriptor) throws {
    let probe = StorageTransaction(.autonomous, isolation: .readCommitted, editor.node)
    defer { probe.rollBack() }
    try probe.execute([.scan(transaction.layout(of: table).wholeRange, limit: 1, .never)])
  }

  /// Points the objects that use an implicit table at its new OIDs. The columns keep their ids.
  private func redirectDependents(of old: TableDescriptor, to first: OID, waits: Bool) throws {
    let keys = catalog.entries(dependingOnImplicit: old.oid).map(\.key)
    guard !keys.isEmpty else { return }
    try editor.lock(keys, SessionLock(.shareUpdateExclusive, waits: waits))
    let oids = old.oid..<old.oid + OID(Self.oidsPerTable)
    for entry in catalog.entries(dependingOnImplicit: old.oid) {
      let redirected = entry.redirecting { oids.contains($0) ? first + ($0 - old.oid) : $0 }
      try editor.write(entry.key, redirected.json)
    }
  }

  // MARK: - New storage

  /// Registers storage that the transaction has created after claiming its name. The commit must follow at once.
  ///
  /// If the catalog has no space for the descriptor, the table remains implicit.
  func register(created storage: Table) throws {
    let table = TableDescriptor(implicit: storage, catalog.context)
    let keyName = try claimKeyName(of: table, waits: true)
    let oid = try editor.reserveOIDs(count: Self.oidsPerTable, in: transaction.storage).oids.lowerBound
    do { try write(table.renumbered(from: oid, keyName: keyName)) } catch let error as SQLError {
      guard error.state == .outOfMemory || error.state == .programLimitExceeded, error.cause == nil else { throw error }
    }
  }

  /// Repeats the rest of a creation whose transaction has failed, or may have. Another one may have registered the storage since.
  func resumeCreation(of storage: Table) throws {
    try registerTables(among: [TableDescriptor.oid(ofImplicit: storage)])
    guard let oid = catalog.stored.table(storedIn: storage.name)?.oid else { return }
    var table = try editor.lockTable(oid)
    let object = editor.access.securable(.table(table))
    guard editor.node.directory.table(storage.id) != nil, try editor.access.read()[object.key] == nil else { return }
    try editor.objectAccess.created(object, schema: table.schema, owner: editor.identity.user)
    guard table.owner != editor.identity.user else { return }
    table.owner = editor.identity.user
    try editor.changingCatalog { try editor.save(.table(table)) }
  }

  // MARK: - Descriptors

  /// Locks a free name for the primary key. Another relation can have the one that the implicit table shows.
  private func claimKeyName(of table: TableDescriptor, waits: Bool) throws -> String {
    func isTaken(_ name: String) -> Bool {
      let relation = catalog.relation(named: name, in: table.schema)
      if case .index(_, let owner)? = relation, owner.isImplicit { return Name(owner.name) != Name(table.name) }
      return relation != nil || catalog.declaredType(named: name, in: table.schema) != nil
    }
    while true {
      let name = editor.chooseName(table.name, [], "pkey", isTaken: isTaken)
      try editor.lock([.name(schema: table.schema, name)], SessionLock(.update, waits: waits))
      if !isTaken(name) { return name }
    }
  }

  /// The new descriptor requires no fence, so this takes none of the further steps of `SchemaEditor.save`.
  private func write(_ descriptor: TableDescriptor) throws {
    var table = descriptor
    table.owner = try editor.access.currentPolicy().owner(of: editor.access.securable(.table(table)))
    let entry = CatalogEntry.table(table)
    _ = try transaction.storage.lock([transaction.catalogTable().key(entry.key)], SessionLock(.update))
    try DefinitionWriter(transaction).write(entry.key, entry.json, source: entry)
  }
}

extension TableDescriptor {
  /// Returns an implicit table with ordinary OIDs.
  fileprivate func renumbered(from first: OID, keyName: String) -> TableDescriptor {
    var table = self
    table.oid = first
    table.primaryKey?.oid = first + 1
    table.primaryKey?.constraint = first + 2
    table.primaryKey?.name = keyName
    return table
  }
}

extension CatalogEntry {
  /// Replaces the OIDs of implicit tables. Unlike a restore, it keeps resolutions and policies, which never have such an OID, and
  /// leaves foreign keys disabled.
  fileprivate func redirecting(_ map: (OID) -> OID) -> CatalogEntry {
    guard var object = restorable else { return self }
    object.mapOIDs(map)
    switch (self, object.entry) {
    case (.view(let old), .view(var new)):
      new.resolution = old.resolution
      return .view(new)
    case (.routine(let old), .routine(var new)):
      new.resolution = old.resolution
      return .routine(new)
    case (.table(let old), .table(var new)):
      if var query = new.definingView {
        query.resolution = old.definingView?.resolution
        new.setQuery(from: query)
      }
      new.rowSecurity = old.rowSecurity
      new.disabledForeignKeys = old.disabledForeignKeys
      return .table(new)
    default: return object.entry
    }
  }
}
