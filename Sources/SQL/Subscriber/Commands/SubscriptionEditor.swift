import FSAPI
import FSPGClient
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Runs one CREATE, ALTER or DROP SUBSCRIPTION. It only changes the stored records and the source's slot; the launchers follow.
final class SubscriptionEditor {
  private let command: Syntax.SubscriptionCommand
  private let requireNoBlock: (String) throws -> Void
  private let service: SubscriptionService
  private let session: SessionState
  /// Set once the statement has created a slot.
  private var slotCreator: SourceServer?

  private var storage: StorageTransaction { session.transaction.storage }
  private var database: DatabaseDescriptor { session.identity.database }

  /// Each one that runs occupies a thread.
  private static let subscriptionsMax = 100
  /// Far from the OIDs of other objects, because clients join `pg_description` by the OID alone.
  private static let firstOID: OID = 1_900_000_000

  init(
    _ command: Syntax.SubscriptionCommand, requireNoBlock: @escaping (String) throws -> Void,
    _ service: SubscriptionService, _ session: SessionState
  ) {
    self.command = command
    self.requireNoBlock = requireNoBlock
    self.service = service
    self.session = session
  }

  func run(text: String) throws {
    try session.transaction.checkWritable(command.tag)
    try session.access.require("must be superuser to manage subscriptions") { $0.isSuperuser }
    try session.node.perform(.refreshDirectory)
    do {
      try AuditLog(session).recording(.schemaChange, command.tag, statement: text) {
        switch command.action {
        case .create(let connection, let publications): try create(connection, publications)
        case .alter(let change): try alter(change)
        case .drop(let ifExists): try drop(ifExists: ifExists)
        }
      }
      if slotCreator != nil { try session.commitTransaction() }
    } catch {
      // A slot without a subscription would retain the source's log for ever.
      if SQLError(error).state != .statementCompletionUnknown { _ = try? slotCreator?.dropSlot() }
      throw error is PGError ? SQLError(ofSubscription: error) : error
    }
  }

  private var missing: SQLError { SQLError(.undefinedObject, "subscription \"\(command.name)\" does not exist") }

  private func lock(_ store: SubscriptionStore, in storage: StorageTransaction) throws -> SubscriptionDescriptor {
    guard let oid: OID = try store.lock(.name(database: database.oid, command.name), in: storage),
      let definition: SubscriptionDescriptor = try store.lock(.definition(oid), in: storage)
    else { throw missing }
    return definition
  }

  private func claimName(of definition: SubscriptionDescriptor, _ store: SubscriptionStore) throws {
    let key = SubscriptionStore.Key.name(database: database.oid, definition.name)
    let holder: OID? = try store.lock(key, in: storage)
    guard holder == nil else { throw SQLError(.duplicateObject, "subscription \"\(definition.name)\" already exists") }
    try store.write(key, definition.oid.json, in: storage)
  }

  /// Stores a new revision. Once that commits, no earlier worker can.
  private func revise(_ changed: SubscriptionDescriptor, _ store: SubscriptionStore, in storage: StorageTransaction)
    throws
  {
    var definition = changed
    definition.revision += 1
    try store.write(.definition(definition.oid), definition.json, in: storage)
    try PositionRow(of: definition.oid, in: database, session.node.directory).beginEpoch(in: storage)
  }

  private func setConnection(_ text: String, of definition: inout SubscriptionDescriptor) throws {
    do throws(PGError) { definition.shownConnection = try PGConnectionString(text).description } catch {
      throw SQLError(.syntaxError, error.message, hint: error.hint)
    }
    definition.secretConnection = text
    definition.sealedConnection = nil
  }

  /// Encrypts the connection string that `setConnection` has set, if it has a password. The subscription must have its OID.
  private func encryptConnection(of definition: inout SubscriptionDescriptor) throws {
    guard definition.hasPlainPassword else { return }
    try ConnectionVault(service).store(definition.secretConnection, in: &definition)
    guard definition.hasPlainPassword else { return }
    session.notices.add(
      "the password is stored unencrypted, because node \(service.node) has no file ca/secret-keys", .warning,
      severity: .warning)
  }

  private func setPublications(_ names: [String], of definition: inout SubscriptionDescriptor) throws {
    guard !names.isEmpty else { throw SQLError(.invalidObjectDefinition, "a subscription needs a publication") }
    var seen: Set<Name> = []
    for name in names where !seen.insert(Name(name)).inserted {
      throw SQLError(.duplicateObject, "publication \"\(name)\" would be in the subscription more than once")
    }
    definition.publications = names
  }

  // MARK: - CREATE

  private func create(_ connection: String, _ publications: [String]) throws {
    let connecting = ["enabled", "create_slot", "copy_data"]
    let options = try SubscriptionOptions(
      command.options, allowing: SubscriptionOptions.stored + connecting + ["connect", "two_phase"])
    let connects = try options.flag("connect") ?? true
    for name in connecting where try options.flag(name) == true && !connects {
      throw SQLError(.syntaxError, "connect = false and \(name) = true are mutually exclusive options")
    }
    let createsSlot = try options.flag("create_slot") ?? connects
    var definition = SubscriptionDescriptor(
      oid: 0, database: database.oid, name: command.name, owner: session.identity.user, cluster: service.clusterID)
    definition.isEnabled = try options.flag("enabled") ?? connects
    definition.slot = command.name
    try options.apply(to: &definition)
    guard definition.slot != nil || !definition.isEnabled && !createsSlot else {
      throw SQLError(.syntaxError, "slot_name = NONE requires enabled = false and create_slot = false")
    }
    if createsSlot { try requireNoBlock("CREATE SUBSCRIPTION ... WITH (create_slot = true)") }
    try setConnection(connection, of: &definition)
    try setPublications(publications, of: &definition)

    try RoleLocks(session.access, session.transaction).lock(owner: definition.owner)
    let store = try SubscriptionStore(creatingIn: session)
    definition.oid = try allocateOID(store)
    try encryptConnection(of: &definition)
    try claimName(of: definition, store)
    var position = SubscriptionPosition()
    if connects {
      let source = try SourceServer(definition, service, session.node)
      try refresh(definition, from: source, copies: options.flag("copy_data") ?? true, store)
      if createsSlot {
        position.lsn = try source.createSlot()
        slotCreator = source
        session.notices.add("created replication slot \"\(definition.slot ?? "")\" on publisher")
      }
    } else {
      session.notices.add(
        "the subscription has no tables until ALTER SUBSCRIPTION ... REFRESH PUBLICATION", .warning, severity: .warning)
    }
    try store.write(.definition(definition.oid), definition.json, in: storage)
    try store.write(.status(definition.oid), SubscriptionStatus().json, in: storage)
    try PositionRow(of: definition.oid, in: database, session.node.directory).write(position, in: storage)
  }

  private func allocateOID(_ store: SubscriptionStore) throws -> OID {
    guard try store.summaries().count < Self.subscriptionsMax else {
      throw SQLError(.configurationLimitExceeded, "a cluster can have at most \(Self.subscriptionsMax) subscriptions")
    }
    return try session.node.autonomously { (storage: StorageTransaction) -> OID in
      let last: OID? = try store.lock(.lastOID, in: storage)
      let oid: OID = last.map { $0 &+ 1 } ?? Self.firstOID
      try store.write(.lastOID, oid.json, in: storage)
      return oid
    }
  }

  /// Makes the subscription's tables those that are published now. After a failure, it also accepts their present columns.
  private func refresh(
    _ definition: SubscriptionDescriptor, from source: SourceServer, copies: Bool, _ store: SubscriptionStore
  ) throws {
    for name in try source.missingPublications() {
      session.notices.add("publication \"\(name)\" does not exist at the source", .undefinedObject, severity: .warning)
    }
    let names = try session.names()
    var published: [(local: TableDescriptor, source: OID?)] = []
    for table in try source.tables() { published.append((try names.replicationTarget(table.name), table.oid)) }
    var added = Set(published.map { $0.local.oid })
    let summary = try store.summaries().first { $0.definition.oid == definition.oid }
    let hasFailed = summary?.state == .stopped || summary?.state == .retrying
    var records = try store.tables(of: definition.oid)
    let recorded = Set(records.map { $0.oid })
    for (local, sourceOID) in published where !recorded.contains(local.oid) {
      let found = records.firstIndex { $0.predatesRegistration(of: local, publishedAs: sourceOID, in: names.catalog) }
      guard let position = found else { continue }
      try store.write(.table(subscription: definition.oid, records[position].oid), nil, in: storage)
      records[position].oid = local.oid
      try store.write(.table(subscription: definition.oid, local.oid), records[position].json, in: storage)
    }
    for table in records {
      let key = SubscriptionStore.Key.table(subscription: definition.oid, table.oid)
      if added.remove(table.oid) == nil {
        try store.write(key, nil, in: storage)
      } else if hasFailed {
        try store.write(key, SubscribedTable(oid: table.oid, copiedAt: table.copiedAt).json, in: storage)
      }
    }
    for oid in added.sorted() {
      let table = SubscribedTable(oid: oid, copiedAt: copies ? nil : 0)
      try store.write(.table(subscription: definition.oid, oid), table.json, in: storage)
    }
  }

  // MARK: - ALTER

  private func alter(_ change: Syntax.SubscriptionCommand.Change) throws {
    guard let store = SubscriptionStore(session) else { throw missing }
    var definition = try lock(store, in: storage)
    let known = definition.publications
    switch change {
    case .comment(let text):
      definition.comment = text
      return try store.write(.definition(definition.oid), definition.json, in: storage)
    case .rename(let name):
      definition.name = name
      try claimName(of: definition, store)
      try store.write(.name(database: database.oid, command.name), nil, in: storage)
    case .setOwner(let role):
      definition.owner = role.name(in: session.identity)
      try store.checkCanOwn(definition.owner)
    case .connection(let text):
      try setConnection(text, of: &definition)
      try encryptConnection(of: &definition)
    case .setOptions:
      try SubscriptionOptions(command.options, allowing: SubscriptionOptions.stored).apply(to: &definition)
    case .setEnabled:
      let enables = try SubscriptionOptions(command.options, allowing: ["enabled"]).flag("enabled") == true
      // A new revision would interrupt a copy.
      if enables, definition.isEnabled, definition.cluster == service.clusterID { return }
      definition.isEnabled = enables
      definition.failure = nil
      if enables { definition.cluster = service.clusterID }
    case .skip: definition.skipLSN = try skipLSN(for: definition)
    case .refresh: try changePublications(to: nil, of: &definition, store)
    case .setPublications(let names): try changePublications(to: names, of: &definition, store)
    case .addPublications(let names): try changePublications(to: known + names, of: &definition, store)
    case .dropPublications(let names):
      // This rejects repeated names.
      try setPublications(names, of: &definition)
      for name in names where !known.contains(exactly: name) {
        throw SQLError(.invalidObjectDefinition, "publication \"\(name)\" is not in subscription \"\(command.name)\"")
      }
      try changePublications(to: known.filter { !names.contains(exactly: $0) }, of: &definition, store)
    }
    guard definition.slot != nil || !definition.isEnabled else {
      throw SQLError(.objectNotInPrerequisiteState, "an enabled subscription needs a slot name")
    }
    try revise(definition, store, in: storage)
  }

  /// Without names, it only refreshes.
  private func changePublications(
    to names: [String]?, of definition: inout SubscriptionDescriptor, _ store: SubscriptionStore
  ) throws {
    let options = try SubscriptionOptions(command.options, allowing: ["copy_data"] + (names == nil ? [] : ["refresh"]))
    let copies = try options.flag("copy_data") ?? true
    if let names { try setPublications(names, of: &definition) }
    guard try options.flag("refresh") ?? true else { return }
    guard definition.isEnabled || definition.failure != nil else {
      throw SQLError(
        .objectNotInPrerequisiteState, "a disabled subscription cannot be refreshed", hint: "Enable it first.")
    }
    try requireNoBlock("ALTER SUBSCRIPTION with a refresh")
    try refresh(definition, from: SourceServer(definition, service, session.node), copies: copies, store)
    definition.ignoredTable = nil
  }

  private func skipLSN(for definition: SubscriptionDescriptor) throws -> UInt64? {
    guard let text = try SubscriptionOptions(command.options, allowing: ["lsn"]).text("lsn"), text != "none" else {
      return nil
    }
    let lsn = try LogSequenceNumber(text: Array(text.utf8)).position
    let applied = try PositionRow(of: definition.oid, in: database, session.node.directory).lock(in: storage)?.lsn ?? 0
    guard lsn > 0, lsn >= applied else {
      throw SQLError.invalidParameter("cannot skip LSN \(lsn.asLSN), because the subscription is at \(applied.asLSN)")
    }
    return lsn
  }

  // MARK: - DROP

  private func drop(ifExists: Bool) throws {
    guard let store = SubscriptionStore(session),
      let known = try store.definitions(in: database.oid).first(where: { $0.name === command.name })
    else {
      guard ifExists else { throw missing }
      return session.notices.add(missing.message + ", skipping")
    }
    let source = try known.slot == nil ? nil : releaseSlot(of: known, store)
    let definition = try lock(store, in: storage)
    guard definition.oid == known.oid, definition.slot == known.slot, !definition.isEnabled else {
      throw SQLError.concurrentSchemaChange
    }
    if let source, let slot = definition.slot {
      let outcome = try source.dropSlot() ? "dropped" : "found no"
      session.notices.add("\(outcome) replication slot \"\(slot)\" on publisher")
    }
    let oid = definition.oid
    let tables: [SubscriptionStore.Key] = try store.tables(of: oid).map { .table(subscription: oid, $0.oid) }
    let records: [SubscriptionStore.Key] = [
      .name(database: database.oid, command.name), .definition(oid), .status(oid),
    ]
    for key in tables + records { try store.write(key, nil, in: storage) }
    try PositionRow(of: oid, in: database, session.node.directory).write(nil, in: storage)
  }

  /// Connects to the source, and then disables the subscription in a transaction of its own, so that its worker leaves the slot.
  private func releaseSlot(of definition: SubscriptionDescriptor, _ store: SubscriptionStore) throws -> SourceServer {
    let hint = "To leave the slot at the source, first run ALTER SUBSCRIPTION … DISABLE and SET (slot_name = NONE)."
    try requireNoBlock("DROP SUBSCRIPTION")
    try service.checkOwnsSlot(of: definition, hint: hint)
    let source: SourceServer
    do { source = try SourceServer(definition, service, session.node) } catch var error as PGError {
      error.hint = hint
      throw error
    } catch var error as SQLError where error.state == .objectNotInPrerequisiteState {
      error.hint = hint
      throw error
    }
    try session.node.autonomously { storage in
      var latest = try lock(store, in: storage)
      latest.isEnabled = false
      try revise(latest, store, in: storage)
    }
    return source
  }
}
