import FSAPI
import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Runs one schema change within the session's transaction.
///
/// A change first locks what it depends on, then takes a new snapshot and checks again, and finally writes descriptors. Other
/// transactions see nothing before the commit.
struct SchemaEditor {
  typealias Arguments = (types: [SQLType], values: [Datum])

  let session: SessionState
  /// Finds a prepared statement, and evaluates the arguments of EXECUTE. Returns nil unless the statement is a query.
  var preparedQuery: PreparedQueryLookup?
  /// Applies to `lockRelation`, `lockTable` and all writes of descriptors.
  private(set) var schemaLock = SchemaLock.exclusive
  /// Set during CREATE UNLOGGED TABLE, which stores that hint only after it has added the foreign keys.
  var createsUnloggedTable = false
  /// Set for a change that does not concern the running statements, which may therefore be using the changed table.
  var admitsActiveQueries = false
  /// Set for the changes that an online rewrite makes to its own tables.
  var isOnlineRewrite = false
  /// Set for a statement that can succeed during an online rewrite of its table. `RewriteReaction` still checks the result.
  private(set) var admitsMarkedTables = false
  /// The parameters in WITH of the table that is being created. Its sharding is needed before it gets storage.
  var tableParameters: [Syntax.StorageParameter] = []
  /// See `Syntax.Definition.hasShortSteps`. Such a change also takes no snapshot until it reads rows.
  private let hasShortSteps: Bool
  /// Set within `batchingStorage`.
  private(set) var storageBatch: StorageBatch?
  /// Set during CREATE TABLE if each lock would be a request.
  private var creationLocks: CreationLocks?

  /// The OIDs that one autonomous transaction reserves. The number doubles while no other session takes any.
  private static let oidsPerReservation = 16...256
  /// The limits of a step on the lane: the rows that it locks, and the size of the access policy, which a change copies.
  private static let laneKeysMax = 64
  private static let lanePolicyBytesMax = 1 << 20
  /// The work that is counted for a lock or a write, and for whatever the editor does until the next one (`WorkCounter`).
  private static let stepWork = 384

  var node: NodeClient { session.node }
  var identity: SessionIdentity { session.identity }
  var access: SessionAccess { session.access }
  var settings: SessionSettings { session.settings }
  var notices: Notices { session.notices }
  var statement: StatementContext { session.statement }
  var transaction: SQLTransaction { session.transaction }
  var names: NameResolver { session.cachedNames }
  var objectAccess: ObjectAccess { ObjectAccess(access, transaction) }
  var rebuilder: TableRebuilder { TableRebuilder(session) }
  var hierarchy: HierarchyLocks { HierarchyLocks(self) }

  init(_ session: SessionState, hasShortSteps: Bool = false) {
    self.session = session
    self.hasShortSteps = hasShortSteps
  }

  /// Returns an editor that locks relations in another way.
  func locking(_ lock: SchemaLock) -> SchemaEditor {
    var editor = self
    editor.schemaLock = lock
    return editor
  }

  /// Must precede the first change of a statement.
  func begin(_ command: String) throws {
    try transaction.checkWritable(command)
    try node.requireCatalog(of: transaction.database)
    try confirmCatalog()
  }

  /// Like `begin`, for a new table. Returns the editor for the statement.
  private func beginCreation(_ command: String) throws -> SchemaEditor {
    try transaction.checkWritable(command)
    try node.requireCatalog(of: transaction.database)
    var editor = self
    editor.creationLocks = try CreationLocks(transaction)
    if let locks = editor.creationLocks { try locks.confirmCatalog() } else { try confirmCatalog() }
    return editor
  }

  func run(_ definition: Syntax.Definition) throws -> CommandTag {
    let outer = exchange(&statement.routineAccess, with: RoutineAccess(during: definition))
    defer { statement.routineAccess = outer }
    // Copied and inherited constraints can be validated, which reads the table.
    if case .createTable(let name, let columns, let likes, let constraints, let partitioning, let ifNotExists) =
      definition,
      likes.isEmpty, partitioning.parent == nil, partitioning.inherited.isEmpty
    {
      try beginCreation(definition.tag).batchingStorage { editor in
        try TableEditor(editor).create(name, columns, likes, constraints, partitioning, ifNotExists: ifNotExists)
      }
      return CommandTag(definition.tag)
    }
    try begin(definition.tag)
    let tables = TableEditor(self)
    switch definition {
    case .createTable(let name, let columns, let likes, let constraints, let partitioning, let ifNotExists):
      try tables.create(name, columns, likes, constraints, partitioning, ifNotExists: ifNotExists)
    case .createTypedTable(let name, let type, let columns, let constraints, let partitioning, let ifNotExists):
      try tables.create(
        name, columns, [], constraints, partitioning, of: TypedTables(self).lockType(type), ifNotExists: ifNotExists)
    case .createTableAs(let name, let columns, let query, let hasData, let ifNotExists):
      if let count = try tables.create(name, columns: columns, as: query, hasData: hasData, ifNotExists: ifNotExists) {
        return CommandTag("SELECT", count: count)
      }
    case .alterTable(let name, let changes, let ifExists):
      let lock = SchemaLock(for: changes, hasOldSnapshot: transaction.storage.isolation != .readCommitted)
      try TableAlteration.run(changes, on: name, ifExists: ifExists, locking(lock))
    case .alterPartition(let name, let parent, let change, let ifExists):
      try PartitionEditor(self).alter(name, of: parent, change, ifExists: ifExists)
    case .createWithHints(let creation, let name, let hints):
      return try HintEditor(self).create(creation, named: name, hints)
    case .alterHints(let object, let hints):
      let lock: SchemaLock = TableOptions.areMentioned(in: hints) ? .exclusive : .besideWriters(removesStorage: false)
      var editor = locking(lock)
      editor.admitsMarkedTables = RewriteReaction.admits(hints)
      try HintEditor(editor).alter(object, hints)
    case .truncate(let names, let restartsIdentity, let cascades):
      try TableTruncation(self, restartsIdentity: restartsIdentity, cascades: cascades).run(on: names)
    case .createIndex(let index, let table, _, let ifNotExists):
      _ = try IndexEditor(locking(.againstWriters)).create(index, on: table, ifNotExists: ifNotExists, fills: true)
    case .reindex(let object, _): try IndexEditor(self).rebuild(object)
    case .reindexAll: throw SQLError(.activeTransaction, "REINDEX of a schema or a database cannot run here")
    case .createSequence(let name, let options, let ifNotExists):
      try createSequence(name, options, ifNotExists: ifNotExists)
    case .alterSequence(let name, let options, let ifExists): try alterSequence(name, options, ifExists: ifExists)
    case .view(let command): return try ViewEditor(self).run(command)
    case .createEnum(let name, let labels): try EnumEditor(self).create(name, labels: labels)
    case .routine(let definition): try RoutineEditor(self).run(definition)
    case .type(let definition): try TypeEditor(self).run(definition)
    case .alterEnum(let name, let change): try EnumEditor(self).alter(name, change)
    case .addOn(let definition): try AddOnEditor(self).run(definition)
    case .operatorOrCast(let definition): try OperatorEditor(self).run(definition)
    case .createSchema(let name, let owner, let elements, let ifNotExists):
      try createSchema(
        name ?? owner.name(in: identity), owner: owner.name(in: identity), elements, ifNotExists: ifNotExists)
    case .publication(let command): try PublicationEditor(self).run(command)
    case .policy(let command): try RowPolicyEditor(self).run(command)
    case .trigger(let command): try TriggerEditor(self).run(command)
    case .rename(let object, let name):
      let isIndex = try object.kind == .index && names.find(object.name)?.kind == .index
      try ObjectEditor(isIndex ? locking(.besideWriters(removesStorage: false)) : self).rename(object, to: name)
    case .setSchema(let object, let schema): try ObjectEditor(self).move(object, to: schema)
    case .setOwner(let object, let owner): try ObjectEditor(self).setOwner(of: object, to: owner.name(in: identity))
    case .comment(let object, let text):
      try ObjectEditor(locking(.besideWriters(removesStorage: false))).comment(on: object, text)
    case .drop(let kind, let names, let ifExists, let cascades, let isConcurrent):
      if isConcurrent, case .index(_, let table)? = try self.names.find(names[0]), table.isPartitioned,
        !table.oid.isTemporary, !self.names.catalog.stored.hasOnlyGeneratedPartitions(table)
      {
        throw SQLError(.featureNotSupported, "cannot drop partitioned index \"\(names[0].name)\" concurrently")
      }
      let editor = isConcurrent ? locking(.besideWriters(removesStorage: true)) : self
      try ObjectDropper(editor, cascades: cascades).drop(kind, names, ifExists: ifExists)
    case .createDatabase(let database): try createDatabase(database)
    case .dropDatabase(let name, let ifExists, let forces): try dropDatabase(name, ifExists: ifExists, forces: forces)
    }
    return CommandTag(definition.tag)
  }

  // MARK: - Locks and writes

  /// Locks rows of the catalog, and updates `names` with everything that has happened until then.
  func lock(_ keys: [CatalogKey], _ mode: SessionLock = SessionLock(.update)) throws {
    let table = try transaction.catalogTable()
    // A literal can have any OID, but the node has no temporary keys.
    let keys = keys.filter { !$0.isTemporary || session.temporary.schema != nil }
    let rows = (keys.compactMap(nameOfImplicitTable) + keys).map(table.key)
    beginStep()
    if keys.count > Self.laneKeysMax || node.engine.policyBytes > Self.lanePolicyBytesMax { node.leaveLane() }
    if creationLocks?.holds(keys, mode.mode) != true, !transaction.locks.holdsCatalogRows(rows, mode.mode) {
      creationLocks?.noteOtherLock()
      try transaction.lockCatalogRows(rows, mode)
    }
    try refreshNames()
    let stored = transaction.stored
    let isChanged = !LockMode.share.covers(mode.mode)
    if !keys.allSatisfy({ isChanged ? stored.isCheapToChange($0) : stored.isSmall($0) }) { node.leaveLane() }
  }

  /// Lets other sessions run from time to time, and returns to the lane after a step that has exceeded its slice.
  private func beginStep(afterEncoding bytes: Int = 0) {
    node.charge(work: Self.stepWork + bytes / 2)
    if bytes >= CatalogRow.largeBytes { node.leaveLane() }
    if hasShortSteps { node.host.beginShortStep() }
  }

  /// The transaction that is creating a table has locked only its name.
  private func nameOfImplicitTable(_ key: CatalogKey) -> CatalogKey? {
    guard case .object(let oid) = key, oid >= TableDescriptor.firstImplicitOID
    else { return nil }
    return names.catalog.directoryEntry(withPart: oid).map { .name(schema: .publicSchema, $0.name) }
  }

  /// Returns the error for a feature that needs the descriptor of an implicit table, which cannot be registered now.
  func lacksDescriptor(for feature: String) -> SQLError {
    SQLError(
      .objectNotInPrerequisiteState, "\(feature) is not possible before the table is in the catalog",
      hint: "Try again when the restore has finished.")
  }

  /// Updates `names` with the transaction's own changes, and at read committed with those of others.
  ///
  /// It may leave the new snapshot to the next read of rows, which `confirmCatalogAtSnapshot` then has to precede.
  func refresh() throws {
    node.updateDirectory()
    try transaction.renewSnapshot()
    try confirmCatalog()
  }

  /// Like `refresh`, but it relies on the version that `CreationLocks` has read with its locks.
  func refreshNames() throws {
    guard let creationLocks, postponesSnapshot else { return try refresh() }
    node.updateDirectory()
    try transaction.renewSnapshot()
    try creationLocks.confirmCatalog()
  }

  private var postponesSnapshot: Bool {
    hasShortSteps && transaction.storage.isolation == .readCommitted && transaction.storage.outer == nil
  }

  /// Comparing the latest version usually takes no request.
  private func confirmCatalog() throws {
    if postponesSnapshot { try transaction.confirmLatestCatalog() } else { try transaction.confirmCatalog() }
  }

  /// The right to a relation that a schema change requires.
  enum Right {
    case ownership
    /// Ownership of the relation or of its schema.
    case drop
    /// Ownership or MAINTAIN.
    case maintenance
    case privilege(Privileges)
    /// REFERENCES on these columns, or on the primary key if there are none.
    case references([Syntax.Name])
  }

  func require(_ right: Right, to relation: Relation) throws {
    try access.authorize(names.usage(ofSchemaOf: relation, in: transaction.database))
    let object = access.securable(guarding: relation, names.catalog)
    let schema = names.catalog.schema(relation.identity.schema).map(access.securable)
    switch right {
    case .privilege(let privileges): try access.authorize([Requirement(object: object, privileges: privileges)])
    case .references(let names):
      let used = UsedColumns()
      used.referenced = Set(
        relation.columns.filter { column in names.contains { $0.name === column.name } }.map { $0.id })
      if names.isEmpty { used.referenced = Set(relation.asTable?.primaryKey?.columns.map { $0.id } ?? []) }
      try access.authorize([Requirement(object: object, privileges: .references, columns: used)])
    case .drop where try access.allows({ schema.map($0.owns) ?? false }): break
    case .maintenance where try access.allows({ $0.maintains(object) }): break
    case .ownership, .drop, .maintenance: try access.requireOwnership(of: object)
    }
  }

  /// For a table that a statement changes without naming it, so that no right to its schema is needed. Throws 42501.
  func requireOwnership(of table: TableDescriptor) throws {
    try access.requireOwnership(of: access.securable(.table(table)))
  }

  /// Locks the relation that a name refers to, or for an index its table. Returns nil if there is none.
  ///
  /// Only a drop can get an implicit table. For any other change it is registered first, which fails with 55000 during a restore.
  func lockRelation(_ name: Syntax.Name, for right: Right = .ownership) throws -> Relation? {
    var locked: OID?
    while let relation = try names.find(name) {
      let oid = if case .index(_, let table) = relation { table.oid } else { relation.identity.oid }
      if case .system = relation {
        throw SQLError(.insufficientPrivilege, "permission denied: \"\(name.name)\" is a system catalog")
      }
      try require(right, to: relation)
      try RewriteReaction(editor: self).checkEarly(changeOf: oid, with: right)
      guard oid != locked else { return relation }
      let isDropped = if case .drop = right { true } else { false }
      if !isDropped, oid >= TableDescriptor.firstImplicitOID, let table = names.catalog.table(oid) {
        guard try TableRegistrar(self).registerTables(among: [oid]) else {
          throw lacksDescriptor(for: "changing table \"\(table.name)\"")
        }
        continue
      }
      try lock([.object(oid)], SessionLock(schemaLock.mode))
      locked = oid
    }
    return nil
  }

  /// Locks a table. Returns nil if there is none and `ifExists` is set.
  func lockTable(_ name: Syntax.Name, ifExists: Bool = false, for right: Right = .ownership) throws
    -> TableDescriptor?
  {
    guard let relation = try lockRelation(name, for: right) else {
      try transaction.definitions.checkForMissedConversion()
      try skip(names.missingRelation(name), if: ifExists)
      return nil
    }
    guard case .table(let table) = relation, table.materialized == nil else {
      throw SQLError(.wrongObjectType, "\"\(name.name)\" is not a table")
    }
    return table
  }

  /// Like `lockTable`, but also accepts a materialized view.
  func lockIndexableTable(_ name: Syntax.Name) throws -> TableDescriptor? {
    if case .table(let table)? = try lockRelation(name), table.materialized != nil { return table }
    return try lockTable(name)
  }

  /// Locks a table and returns its current descriptor. Throws 40001 if it has been dropped in the meantime.
  func lockTable(_ oid: OID) throws -> TableDescriptor {
    try lock([.object(oid)], SessionLock(schemaLock.mode))
    guard let table = names.catalog.table(oid) else { throw SQLError.droppedConcurrently }
    return table
  }

  /// Changes the current descriptor of a table.
  func updateTable(_ oid: OID, _ change: (inout TableDescriptor) throws -> Void) throws {
    var table = try lockTable(oid)
    try change(&table)
    try save(.table(table))
  }

  /// Keeps objects from being dropped or altered before a new object that depends on them is visible.
  func depend(on objects: [OID]) throws {
    guard !objects.isEmpty else { return }
    try lock(objects.map { .object($0) }, SessionLock(.accessShare))
    let others = objects.filter { names.catalog.addOn($0) == nil && names.catalog.schema($0) == nil }
    guard
      others.allSatisfy({
        names.catalog.relation($0) != nil || names.catalog.routine($0) != nil || names.catalog.type($0) != nil
      })
    else {
      throw SQLError.droppedConcurrently
    }
  }

  func qualifiedName(_ relation: Relation) -> Syntax.Name {
    Syntax.Name(schema: names.catalog.schema(relation.identity.schema)?.name, name: relation.identity.name)
  }

  /// Writes an entry without the checks of `save`.
  func write(_ entry: CatalogEntry) throws { try write(entry.key, entry.json, source: entry) }

  /// Unless it `waits`, throws 55P03 if another transaction has locked the row.
  func write(_ key: CatalogKey, _ value: [UInt8]?, source: CatalogEntry? = nil, waits: Bool = true) throws {
    beginStep(afterEncoding: value?.count ?? 0)
    // Statistics are only estimates, so replacing newer ones is no conflict.
    let ignoresSnapshot = if case .statistics = key { true } else { false }
    var lock = SessionLock(.update, waits: waits, ignoresSnapshot: ignoresSnapshot)
    if case .object(let oid) = key {
      precondition(transaction.changes.pendingEdit != nil, "a descriptor is written within `changingCatalog`")
      lock.mode = schemaLock.mode
      if let mode = schemaLock.commitMode { transaction.locks.upgradeAtCommit(oid, to: mode) }
    }
    if creationLocks?.takeUnwritten(key) != true {
      if creationLocks?.holds([key], lock.mode) == false { creationLocks?.noteOtherLock() }
      try transaction.lockCatalogRows([transaction.catalogTable().key(key)], lock)
    }
    try DefinitionWriter(transaction).write(key, value, source: source, mayBeInUse: admitsActiveQueries)
  }

  func save(_ entry: CatalogEntry) throws {
    try RoleLocks(access, transaction).lock(newOwnerOf: entry, in: transaction.stored)
    switch entry {
    case .table(let table):
      precondition(!table.isImplicit && table.fitsStorage, "a table is registered or rewritten before it is saved")
      try RewriteReaction(editor: self).checkKeepsColumns(table)
      try TypeUsers(of: table.oid, self).save(entry, columns: table.columns)
    case .view(let view): try TypeUsers(of: view.oid, self).save(entry, columns: view.columns)
    case .type(let type): try TypeUsers(of: type.oid, self).save(entry, columns: type.columns)
    default: try write(entry)
    }
  }

  /// Saves a new table, view or sequence, and applies its owner's default privileges.
  func add(_ entry: CatalogEntry, as relation: Relation) throws {
    try save(entry)
    try objectAccess.created(
      access.securable(relation), schema: relation.identity.schema, owner: relation.owner)
  }

  /// Returns the schema of a new object. Throws 42501 unless the current role may create one there, so a statement calls this
  /// before it locks anything that the object depends on.
  func creationSchema(for name: Syntax.Name) throws -> SchemaDescriptor {
    let temporary = TemporaryEditor(self)
    if temporary.isTarget(of: name) { try temporary.prepareSchema() }
    let schema = try names.creationSchema(for: name)
    try access.require(anyOf: .create, on: access.securable(schema))
    return schema
  }

  /// Reserves a name for a new relation. Returns nil if it exists and `ifNotExists` is set.
  func claim(_ name: Syntax.Name, ifNotExists: Bool = false) throws -> SchemaDescriptor? {
    let schema = try creationSchema(for: name)
    if creationLocks?.holds([.object(schema.oid)], .share) != true {
      creationLocks?.noteOtherLock()
      _ = try transaction.storage.lock([transaction.catalogTable().key(.object(schema.oid))], SessionLock(.share))
    }
    try lock([.name(schema: schema.oid, name.name)])
    guard names.catalog.schema(schema.oid) != nil else {
      throw SQLError(.invalidSchemaName, "schema \"\(schema.name)\" does not exist")
    }
    for provided in SQLType.ofExtensions
    where provided.name == name.name && names.catalog.schema(providedBy: provided.provider) == schema.oid {
      throw SQLError(.duplicateObject, "type \"\(name.name)\" already exists")
    }
    let type = names.catalog.declaredType(named: name.name, in: schema.oid)
    // A composite type counts as a relation.
    if let type, names.catalog.typeDescriptor(type.oid)?.kind != .composite {
      throw SQLError(.duplicateObject, "type \"\(name.name)\" already exists")
    }
    guard type != nil || names.catalog.relation(named: name.name, in: schema.oid) != nil else { return schema }
    if ifNotExists, let oid = type?.oid ?? names.catalog.relation(named: name.name, in: schema.oid)?.owningOID {
      try transaction.runningScript?.checkIsMember(oid, "relation \(name.name)")
    }
    try skip(SQLError(.duplicateTable, "relation \"\(name.name)\" already exists"), if: ifNotExists)
    return nil
  }

  /// Locks the name of a new table together with the names of its parts, if that saves requests. Each still has to be claimed.
  func lockNames(ofTable name: Syntax.Name, parts: (_ schema: OID) -> [String]) throws {
    guard let creationLocks, case let schema = try creationSchema(for: name).oid, !schema.isTemporary else { return }
    let isNew = names.catalog.relation(named: name.name, in: schema) == nil
    try creationLocks.lockNames([name.name] + (isNew ? parts(schema) : []), in: schema)
    try refreshNames()
  }

  /// Throws the error, or reports it as a notice for IF EXISTS and IF NOT EXISTS.
  func skip(_ error: SQLError, if isAllowed: Bool) throws {
    guard isAllowed else { throw error }
    notices.add(
      error.message + ", skipping", error.message.hasSuffix("already exists") ? error.state : .successfulCompletion)
  }

  // MARK: - OIDs and storage

  func randomToken() -> String { String(node.host.random() % 0x7FFF_FFFF | 0x4000_0000, radix: 36) }

  /// Returns the first of `count` consecutive OIDs. `container` is the new object's schema or table, unless the object cannot be
  /// temporary.
  func allocateOID(count: Int = 1, in container: OID? = nil) throws -> OID {
    if container?.isTemporary == true { return try session.temporary.allocateOID(count: count) }
    let oid = try takeReservedOID(count: count)
    if let reserved = transaction.changes.reserved {
      try creationLocks?.lockNewRows(of: oid, followedBy: reserved.unused)
    }
    return oid
  }

  private func takeReservedOID(count: Int) throws -> OID {
    if let oid = transaction.changes.reserved?.take(count) { return oid }
    let key = try transaction.catalogTable().key(.allocator)
    var size = Self.oidsPerReservation.lowerBound
    if let last = session.lastReservation, try last.isLatest(at: key, node) {
      transaction.changes.reserved = last
      if let oid = last.take(count) { return oid }
      size = min(2 * last.size, Self.oidsPerReservation.upperBound)
    }
    let (taken, storage) = try node.autonomously { (try reserveOIDs(count: max(count, size), in: $0), $0) }
    session.lastReservation = OIDReservation(taken.oids, token: taken.token, key: key, version: storage.commitTimestamp)
    transaction.changes.reserved = session.lastReservation
    return try takeReservedOID(count: count)
  }

  /// The database's part of the names of its stored tables.
  var storageToken: String {
    guard let reserved = transaction.changes.reserved else { preconditionFailure("an OID has been allocated") }
    return reserved.token
  }

  /// Advances the allocator, and also returns the database's token. All other allocations wait until `storage` has ended.
  func reserveOIDs(count: Int, in storage: StorageTransaction) throws -> (oids: Range<OID>, token: String) {
    let key = try transaction.catalogTable().key(.allocator)
    let row = try storage.lock([key], SessionLock(.update))[0]
    var allocator =
      try row.map { try Allocator(json: Array(KeyValueTable.value(in: $0))) }
      ?? Allocator(token: transaction.database.token ?? randomToken())
    let first = allocator.next
    guard RowTypeOID.allocatable.dropLast(count - 1).contains(first) else {
      throw SQLError(.programLimitExceeded, "the database has no OIDs left")
    }
    allocator.next += OID(count)
    try storage.write([(key, KeyValueTable.row(allocator.json))])
    return (first..<allocator.next, allocator.token)
  }

  /// Returns a new id for a stored table or a counter, and claims it (see `StorageSweeper`).
  func allocateStorageID(in container: OID? = nil) throws -> OID {
    let id = try allocateOID(in: container)
    try write(.claim(id), [])
    return id
  }

  /// Runs a change whose editor has a `storageBatch`, and then creates that storage.
  func batchingStorage(_ change: (SchemaEditor) throws -> Void) throws {
    var editor = self
    editor.storageBatch = StorageBatch(node)
    try change(editor)
    try editor.storageBatch?.flush()
  }

  /// Gives a table empty key-value storage with the sharding that it has now.
  func createStorage(for table: inout TableDescriptor) throws {
    let sharding = table.sharding
    table.typedStorage = nil
    table.sharding = sharding
    table.storage = try createStorage(for: table.name, in: table.oid, table.shardingOfStorage)
  }

  /// Returns the index with empty storage, whose entries will have the newest format that all nodes can read.
  func withNewStorage(_ original: IndexDescriptor, of table: TableDescriptor) throws -> IndexDescriptor {
    var index = original
    index.storage = try createStorage(for: index.name, in: table.oid, table.shardingOfStorage.ofIndexes)
    index.entryFormat = node.directory.clusterVersion >= .fourth ? index.newestEntryFormat : nil
    return index
  }

  /// Creates an empty stored table, and returns its name.
  func createStorage(for name: String, in container: OID? = nil, _ sharding: Sharding = Sharding()) throws -> String {
    let id = try allocateStorageID(in: container)
    if id.isTemporary { return StorageName.make(token: TemporarySchema.storageToken, id: id, nonce: "0", name: name) }
    let storage = StorageName.make(token: storageToken, id: id, nonce: randomToken(), name: name)
    let description = KeyValueTable.description(name: storage, sharding, in: transaction.database.colocationGroup)
    transaction.storage.preferAnchor(try transaction.catalogTable().key(.claim(id)))
    if let storageBatch, let container, storageBatch.tables.contains(container), sharding.isDefault {
      try storageBatch.add(description)
      return storage
    }
    do { try node.perform(.createTable(description)) } catch let error as SQLError {
      guard error.cause?.code == .invalidArgument, let group = sharding.colocation else { throw error }
      throw SQLError(
        .invalidParameterValue, "the tables of colocation group \"\(group)\" have another option \"replicas\"",
        hint: "Set it as fs_table_sharding.own_replicas shows it for them, or use another group.")
    }
    return storage
  }

  /// Releases the stored tables of a table and its indexes. `NamedStorageEditor` removes named storage.
  func retireStorage(of table: TableDescriptor, isReplaced: Bool = false) throws {
    var claimedAt: UInt64?
    if !table.hasNamedStorage, let id = StorageName.parse(table.storage)?.id {
      let claim = try transaction.catalogTable().key(.claim(id))
      claimedAt = try transaction.storage.inspect([claim], .latest)[0].version?.rawValue
    }
    for name in [table.storage] + table.indexes.map(\.storage) { try releaseStorage(name, withItsTable: true) }
    let schemaName = names.catalog.schema(table.schema)?.name ?? ""
    note {
      $0.retirements.append(.init(of: table, schemaName: schemaName, isReplaced: isReplaced, claimedAt: claimedAt))
    }
  }

  /// Ends the use of a stored table. It stays for as long as the history is retained (`RetainedStorage`).
  ///
  /// Backups and standbys leave it out only if it ends `withItsTable`, because then nothing can write to it any more.
  func releaseStorage(_ name: String?, withItsTable: Bool = false) throws {
    guard let name, let id = StorageName.parse(name)?.id else { return }
    try write(.claim(id), nil)
    guard node.engine.retainsStorage, !id.isTemporary, node.directory.clusterVersion >= .fourth else { return }
    let record = RetentionRecord(storage: withItsTable ? name : "", role: node.loginUser)
    try write(.retained(id), record.value)
  }
}

extension SQLError {
  static let droppedConcurrently = SQLError(.serializationFailure, "an object was dropped concurrently")
}
