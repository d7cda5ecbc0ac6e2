import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// The cluster's side of restoring one table, schema or database (Docs/Decisions/0119). `RestoreCall` lists the steps.
///
/// Stored rows and index entries contain no OIDs, so the client copies them unchanged into stored tables that no descriptor
/// names (see also `NamedStorage`). One transaction then writes the descriptors. Each step is a transaction that locks the restore's record.
///
/// Invariant: until the restore is published, its record accounts for all of its storage.
struct ObjectRestore {
  /// The row `CatalogKey.restore`.
  private struct Record: Codable {
    var marker: String
    /// The parts of the names of the new stored tables. The ids follow the order of `BackedUpCatalog.storage`.
    var token: String
    var nonce: String
    var storageIDs: [OID]?
    /// The stored tables that have a user's name instead. Nil if there are none.
    var named: [NamedStorage]?
    /// Set if a database is restored. Its storage needs no claims before it is listed.
    var database: DatabaseDescriptor?
    /// The colocation group of the target schema, for the tables that the backup has in the group of a schema.
    var schemaGroup: AutomaticGroup?
    /// The OID for that schema if it does not exist. It is part of the group's name, so it is chosen before the storage is created.
    var newSchema: OID?
    var response = RestoreCall.Response()

    var isPublished: Bool { response.tables != nil }
  }

  private let session: SessionState
  private let key: CatalogKey
  private let home: DatabaseDescriptor
  private var editor: SchemaEditor { SchemaEditor(session) }

  private static let warningsMax = 1_000
  private static let rowsPerRequest = 256

  /// `home` is the database whose catalog gets the object. The session must have no transaction.
  init(_ session: SessionState, id: UInt32, in home: DatabaseDescriptor) {
    self.session = session
    self.home = home
    key = .restore(id)
  }

  /// Throws 42P07 if the target exists, and 55000 if an earlier step is missing.
  func run(_ call: RestoreCall) throws -> RestoreCall.Response {
    try withRecord(freesSpace: call.step == .end) { record in
      switch (call.step, record) {
      case (.end, _):
        try record.map(end)
        return RestoreCall.Response()
      case (.begin, nil): return try begin(call)
      case (_, nil): throw SQLError.abandonedRestore
      case (.prepare, let record?) where !record.isPublished: return try prepare(call, record)
      case (.publish, let record?) where !record.isPublished:
        return try AuditLog(session).recording(
          .schemaChange, "RESTORE \(call.target.kind.uppercased())", object: call.target.description,
          statement: "restore \(call.source.kind) \(call.source) as \(call.target)"
        ) { try publish(call, record) }
      case (_, let record?): return record.response
      }
    }
  }

  /// Returns the token in the names of the stored tables that a restore creates. Throws XX001.
  static func token(inRecord json: [UInt8]) throws -> String { try Record(json: json).token }

  /// Returns the record of a restore that is abandoned as soon as nobody has locked it. The sweeper then removes the storage of
  /// this database, which must not be listed.
  static func abandonedRecord(of database: DatabaseDescriptor) -> [UInt8] {
    Record(marker: "", token: database.token ?? "", nonce: "", database: database).json
  }

  /// Ends the restore if its marker has been dropped. `record` must have been read before the call. Throws 55P03 if it is
  /// locked.
  func endIfAbandoned(record: [UInt8]) throws {
    try session.node.perform(.refreshDirectory)
    guard try session.node.directory.table(named: Record(json: record).marker) == nil else { return }
    try withRecord(freesSpace: true, waits: false) { record in if let record { try end(record) } }
  }

  /// Throws 55006 if one of these implicit tables is the `NamedStorage` of a restore, which brings its own descriptor.
  static func checkIsNotFilling(_ tables: [TableDescriptor], _ node: NodeClient) throws {
    guard let catalog = CatalogTable(.standard, in: node.directory) else { return }
    let names = Set(tables.map { Name($0.storage) })
    try node.autonomously { storage in
      try storage.scan(catalog.restores, .never) { page in
        let records = try page.compactMap(catalog.decode).map { try Record(json: $1) }.filter { !$0.isPublished }
        for named in records.flatMap({ $0.named ?? [] }) where names.contains(Name(named.name)) {
          throw SQLError(
            .objectInUse, "table \"\(named.name)\" is being restored", hint: "Finish or abandon the restore.")
        }
      }
    }
  }

  private func withRecord<Result>(freesSpace: Bool, waits: Bool = true, _ body: (Record?) throws -> Result) throws
    -> Result
  {
    try session.statement.freeingSpace(if: freesSpace) {
      try session.inOwnTransaction(on: home) {
        try editor.begin("RESTORE")
        try editor.lock([key], SessionLock(.update, waits: waits))
        let row = try session.transaction.storage.get([session.transaction.catalogTable().key(key)])[0]
        return try body(row.map { try Record(json: Array(KeyValueTable.value(in: $0))) })
      }
    }
  }

  // MARK: - Storage

  private func begin(_ call: RestoreCall) throws -> RestoreCall.Response {
    let definitions = try editor.createStorage(for: "restore")
    var record = Record(
      marker: call.marker, token: editor.storageToken,
      nonce: StorageName.restoredNonce + editor.randomToken())
    record.response.definitions = definitions
    if call.target.schema == nil {
      record.token = editor.randomToken()
      record.database = DatabaseDescriptor(
        oid: try editor.allocateOID(), name: call.target.database, token: record.token)
    }
    try editor.write(key, record.json)
    return record.response
  }

  private func prepare(_ call: RestoreCall, _ begun: Record) throws -> RestoreCall.Response {
    var record = begun
    let backup = try BackedUpCatalog(
      storedIn: record.response.definitions ?? "", selecting: call.source, session.transaction)
    if begun.storageIDs == nil { try chooseSchemaGroup(for: backup, call, in: &record) }
    if let group = record.schemaGroup { backup.replaceSchemaGroups(with: group) }
    record.storageIDs = try begun.storageIDs ?? allocateStorageIDs(for: backup, isNewDatabase: begun.database != nil)
    try lockNamedStorage(of: record)
    // This trial finds the errors of `publish` before the rows are loaded. No stored object has the OIDs that it uses.
    let unused = TableDescriptor.firstImplicitOID
    let trial = try definitions(of: backup, call, record, RestoredRoles(session.access, session.transaction)) {
      unused &+ $0.lowerBound
    }
    if begun.storageIDs == nil {
      if record.database == nil, home == .standard { record.named = namedStorage(for: trial, of: backup) }
      try editor.write(key, record.json)
    }
    try record.database.map(session.node.createCatalog)
    var response = record.response
    response.storage = try storage(of: backup, record)
    return response
  }

  /// A new database keeps its OIDs, and so its groups.
  private func chooseSchemaGroup(for backup: BackedUpCatalog, _ call: RestoreCall, in record: inout Record) throws {
    guard let name = call.target.schema,
      let table = backup.tables.first(where: { $0.sharding.automaticGroup?.schemaOID != nil })
    else { return }
    let live = editor.names.catalog
    let isStandard = name == SchemaDescriptor.standard.name && live.schema(.publicSchema) == nil
    let existing: OID? = isStandard ? .publicSchema : live.schema(named: name)?.oid
    let oid = try existing ?? editor.allocateOID()
    if existing == nil { record.newSchema = oid }
    record.schemaGroup = try GroupChooser(editor).group(ofSchema: oid, named: name, for: table.sharding)
  }

  /// A new database keeps its ids, and gets further ones for what was named storage.
  private func allocateStorageIDs(for backup: BackedUpCatalog, isNewDatabase: Bool) throws -> [OID] {
    try backup.storage.enumerated().map { position, old in
      guard isNewDatabase else { return try editor.allocateStorageID() }
      return StorageName.parse(old.stored)?.id ?? backup.allocator.next + OID(position)
    }
  }

  private func namedStorage(for trial: RestoredDefinitions, of backup: BackedUpCatalog) -> [NamedStorage]? {
    let sources = Dictionary(backup.tables.map { (trial.created[$0.oid], $0.storage) }) { first, _ in first }
    let named = trial.entries.compactMap { entry -> NamedStorage? in
      guard case .table(let table) = entry, let source = sources[table.oid] else { return nil }
      return NamedStorage(for: table, source: source, editor)
    }
    return named.isEmpty ? nil : named
  }

  /// Throws 42P07 if somebody else has created one of these tables since their names were chosen.
  private func lockNamedStorage(of record: Record) throws {
    for storage in record.named ?? [] where try !storage.lock(editor) { throw SQLError.taken("table", storage.name) }
  }

  private func storage(of backup: BackedUpCatalog, _ record: Record) throws -> [RestoreCall.Storage] {
    guard let ids = record.storageIDs, ids.count == backup.storage.count else { throw SQLError.abandonedRestore }
    let named = Dictionary((record.named ?? []).map { (Name($0.source), $0.name) }) { first, _ in first }
    return zip(backup.storage, ids).map { old, id in
      let nonce = record.nonce + (StorageName.isTyped(old.stored) ? StorageName.typedNonce : "")
      let hidden = StorageName.make(token: record.token, id: id, nonce: nonce, name: old.name)
      return RestoreCall.Storage(
        source: old.stored, name: named[Name(old.stored)] ?? hidden,
        group: (record.database ?? home).colocationGroup, sharding: old.sharding)
    }
  }

  /// Leaves the hidden storage that is not in use to the sweeper.
  private func end(_ record: Record) throws {
    try editor.write(key, nil)
    if let id = record.response.definitions.flatMap(StorageName.parse)?.id { try editor.write(.claim(id), nil) }
    guard !record.isPublished else { return }
    if let database = record.database { return try editor.write(.droppedDatabase(record.token), database.json) }
    for id in record.storageIDs ?? [] { try editor.write(.claim(id), nil) }
    for storage in record.named ?? [] { try storage.discard(editor) }
  }

  // MARK: - Publishing

  private func definitions(
    of backup: BackedUpCatalog, _ call: RestoreCall, _ record: Record, _ roles: RestoredRoles,
    allocate: @escaping (Range<OID>) throws -> OID
  ) throws -> RestoredDefinitions {
    let live = editor.names.catalog
    var catalog = CatalogSnapshot(
      stored: live.stored, directory: live.directory, hidden: (record.named ?? []).map { $0.name }, context: session)
    if let name = record.database?.name {
      guard catalog.stored.database(named: name) == nil else { throw SQLError.taken("database", name) }
      catalog = CatalogSnapshot(stored: .empty, directory: nil, hidden: [], context: session)
    } else if !backup.database.locale.behaves(like: home.locale) {
      // The entries of an index on `lower(name)` would not match.
      throw SQLError.unsupported(
        "restoring into a database with another LC_CTYPE", hint: "Restore the whole database under another name.")
    }
    let names = Dictionary(try storage(of: backup, record).map { (Name($0.source), $0.name) }) { first, _ in first }
    let destination = RestoredDefinitions.Destination(
      name: call.target, catalog: catalog, roles: roles, canPauseExpiry: try session.node.isFinalized(at: .fourth),
      storage: names, allocate: allocate)
    return try RestoredDefinitions(backup, into: destination)
  }

  private func publish(_ call: RestoreCall, _ prepared: Record) throws -> RestoreCall.Response {
    var record = prepared
    let backup = try BackedUpCatalog(
      storedIn: record.response.definitions ?? "", selecting: call.source, session.transaction)
    if let group = record.schemaGroup { backup.replaceSchemaGroups(with: group) }
    guard try storage(of: backup, record).allSatisfy({ session.node.directory.table(named: $0.name) != nil }) else {
      throw SQLError.abandonedRestore
    }
    record.database?.customLocale = backup.database.customLocale
    let roles = try RestoredRoles(session.access, session.transaction)
    let restored: RestoredDefinitions
    var pauses: [String] = []
    if let database = record.database {
      try editor.lock([.databaseName(database.name)])
      restored = try definitions(of: backup, call, record, roles) { $0.lowerBound }
      let allocator = Allocator(token: record.token, next: backup.allocator.next + OID(backup.storage.count))
      let own: [(CatalogKey, [UInt8])] = [(.allocator, allocator.json), (.version, Array(record.nonce.utf8))]
      try Self.fillCatalog(of: database, with: own + rows(of: restored, record), session.transaction)
      try editor.changingCatalog { try editor.save(.database(database)) }
      for case .table(let table) in restored.entries {
        session.transaction.changes.noteExpiry(of: table, in: database)
      }
      if let count = backup.properties?.replicas?.count {
        try ReplicaChoiceEditor(session.access, session.transaction, for: database).setCount(count)
      }
      if let limit = backup.properties?.connectionLimit {
        try PropertyEditor(session).setConnectionLimit(limit, of: database)
      }
      try roles.restoreDefaults(of: backup, in: database)
    } else {
      try lockNamedStorage(of: record)
      restored = try lockedDefinitions(of: backup, call, record, roles)
      try editor.changingCatalog(onProblem: .warning) { try write(restored, of: backup, record) }
      // Replacing a missing owner is a change of owner, and a live table can reach the restored code through a foreign key or a name.
      pauses = try editor.changingCatalog {
        try ExpiryReaction(editor: editor).pause(afterChangesOf: restored.formerOwners)
      }
    }
    for owner in Set(restored.entries.compactMap { $0.owner }).sorted() {
      try RoleLocks(session.access, session.transaction).lock(owner: owner)
    }
    try roles.restoreLists(of: backup, for: restored, in: record.database ?? home)
    let warnings = pauses + roles.warnings + restored.warnings
    let omitted = warnings.count - Self.warningsMax
    record.response.tables = backup.tables.count
    record.response.warnings = warnings.prefix(Self.warningsMax) + (omitted > 0 ? ["\(omitted) more warnings"] : [])
    try editor.write(key, record.json)
    return record.response
  }

  /// Writes the objects to the catalog of an existing database.
  private func write(_ restored: RestoredDefinitions, of backup: BackedUpCatalog, _ record: Record) throws {
    for (key, value) in rows(of: restored, record) { try editor.write(key, value) }
    for (stored, id) in zip(try storage(of: backup, record), record.storageIDs ?? [])
    where !StorageName.isStored(stored.name) {
      try editor.write(.claim(id), nil)
    }
  }

  /// The definitions say which locks they need, and are computed again until all of those are held.
  private func lockedDefinitions(
    of backup: BackedUpCatalog, _ call: RestoreCall, _ record: Record, _ roles: RestoredRoles
  ) throws -> RestoredDefinitions {
    // None of these is iterated.
    var allocated: [OID: OID] = [:]
    if let old = backup.selectedSchema?.oid { allocated[old] = record.newSchema }
    var shared: Set<CatalogKey> = []
    var exclusive: Set<CatalogKey> = []
    while true {
      let restored = try definitions(of: backup, call, record, roles) { old in
        let new = try allocated[old.lowerBound] ?? editor.allocateOID(count: old.count)
        allocated[old.lowerBound] = new
        return new
      }
      let newShared = restored.sharedLocks.filter { shared.insert($0).inserted }
      let newExclusive = restored.exclusiveLocks.filter { exclusive.insert($0).inserted }
      if newShared.isEmpty, newExclusive.isEmpty { return restored }
      for key in newShared { try editor.lock([key], SessionLock(.share)) }
      for key in newExclusive { try editor.lock([key]) }
    }
  }

  /// The claims are written again, because change feeds take their versions for the time at which the tables appeared.
  private func rows(of restored: RestoredDefinitions, _ record: Record) -> [(CatalogKey, [UInt8])] {
    var rows: [(CatalogKey, [UInt8])] = restored.entries.map { ($0.key, $0.json) }
    for id in record.storageIDs ?? [] { rows.append((.claim(id), [])) }
    for (id, value) in restored.counters {
      rows.append((.claim(id), []))
      if let value { rows.append((.counter(id), value)) }
    }
    return rows
  }

  /// No session can have read the catalog of a database that is not listed, so it needs no log and has no leases.
  static func fillCatalog(
    of database: DatabaseDescriptor, with rows: [(CatalogKey, [UInt8])], _ transaction: SQLTransaction
  ) throws {
    guard let table = CatalogTable(database, in: transaction.node.directory) else { throw SQLError.abandonedRestore }
    let storage = transaction.storage
    for start in stride(from: 0, to: rows.count, by: Self.rowsPerRequest) {
      let part = rows[start...].prefix(Self.rowsPerRequest)
      _ = try storage.lock(part.map { table.key($0.0) }, SessionLock(.update))
      try storage.write(part.map { (table.key($0.0), KeyValueTable.row($0.1)) })
    }
  }
}
