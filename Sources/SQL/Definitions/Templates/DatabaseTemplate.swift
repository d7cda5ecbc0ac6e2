import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// CREATE DATABASE … TEMPLATE (Docs/Decisions/0136).
///
/// The copy keeps all OIDs, so only the names of stored tables change. The catalog, the rows and the index entries are read at one
/// snapshot, and are written by the transaction that lists the new database.
///
/// Invariant: until that transaction commits, a committed record leads the sweeper to the new storage.
struct DatabaseTemplate {
  let source: DatabaseDescriptor
  private let editor: SchemaEditor
  private var storage: StorageTransaction { editor.transaction.storage }

  /// Locks the template against new sessions and a drop. Returns nil for `template0` and `template1`, which are empty unless
  /// someone has created them. Throws 3D000 or 42501.
  init?(named name: String, _ editor: SchemaEditor) throws {
    guard let found = editor.names.catalog.stored.database(named: name) else {
      if name == "template0" || name == "template1" { return nil }
      throw SQLError(.invalidCatalogName, "template database \"\(name)\" does not exist")
    }
    try editor.access.require("permission denied to copy database \"\(name)\"") {
      $0.owns(Securable(found)) || DatabaseProperties(of: found, in: $0.policy).isTemplate
    }
    guard try editor.lockDatabase(name) == found else { throw SQLError.droppedConcurrently }
    source = found
    self.editor = editor
  }

  /// Throws 55006 while the template has other sessions.
  func copy(to target: DatabaseDescriptor) throws {
    guard target.locale == source.locale else {
      throw SQLError(
        .invalidParameterValue, "the locale differs from that of the template database", hint: "Use TEMPLATE template0."
      )
    }
    if source == .standard, let table = editor.node.directory.typedTables.first(where: editor.names.catalog.isImplicit)
    {
      throw SQLError(
        .objectNotInPrerequisiteState, "table \"\(table.name)\" is not in the catalog yet, and cannot be copied",
        hint: "Try again in a moment, or when the restore has finished.")
    }
    try DatabaseOccupancy(editor.node, editor.access, editor.notices).requireNoSessions(of: source, terminates: false)
    let record = CatalogKey.restore(target.oid)
    do {
      try guardStorage(of: target, by: record)
      try editor.node.createCatalog(of: target)
      try copyObjects(to: target)
    } catch {
      editor.node.engine.sweeps.add([record], in: .standard)
      throw error
    }
    try copyAccessLists(to: target)
  }

  /// Commits the record, and then deletes it in the session's transaction, whose lock keeps the sweeper away.
  private func guardStorage(of target: DatabaseDescriptor, by record: CatalogKey) throws {
    let key = try editor.transaction.catalogTable().key(record)
    let row = KeyValueTable.row(ObjectRestore.abandonedRecord(of: target))
    try editor.node.autonomously { own in
      if try own.lock([key], SessionLock(.update))[0] == nil { try own.write([(key, row)]) }
    }
    guard try storage.lock([key], SessionLock(.update))[0] == row else { throw SQLError.droppedConcurrently }
    try editor.write(record, nil)
    storage.preferAnchor(key)
  }

  private func copyObjects(to target: DatabaseDescriptor) throws {
    try editor.refresh()
    try storage.takeSnapshot()
    try editor.node.perform(.refreshDirectory)
    guard let catalog = CatalogTable(source, in: editor.node.directory) else { throw SQLError.droppedConcurrently }
    let memory = MemoryReservation(editor.node.memory)
    var objects: [(key: CatalogKey, value: [UInt8])] = []
    try storage.scan(catalog.objects, .never) { page in
      for row in page { try memory.add(2 * row.row.count) }
      objects += page.compactMap(catalog.decode)
    }
    var rows: [(CatalogKey, [UInt8])] = [(.version, Array(editor.randomToken().utf8))]
    if let row = try storage.get([catalog.key(.allocator)])[0] {
      let next = try Allocator(json: Array(KeyValueTable.value(in: row))).next
      rows.append((.allocator, Allocator(token: target.token ?? "", next: next).json))
    }
    // Never iterated.
    var owners: Set<String> = []
    for (key, value) in objects {
      let entry = try CatalogEntry(json: value)
      if let owner = entry.owner, owners.insert(owner).inserted {
        try RoleLocks(editor.access, editor.transaction).lock(owner: owner)
      }
      switch entry {
      case .database: break
      case .table(let table): rows += try copy(table, to: target)
      case .sequence(let sequence): rows += try [(key, value)] + counter(sequence.counter, in: catalog)
      default: rows.append((key, value))
      }
    }
    try storage.awaitRuns()
    try ObjectRestore.fillCatalog(of: target, with: rows, editor.transaction)
  }

  /// The stored counter would skip the values that its shard's leader has reserved.
  private func counter(_ id: OID, in catalog: CatalogTable) throws -> [(CatalogKey, [UInt8])] {
    guard case .sequence(let values) = try editor.node.perform(.sequence(catalog.key(.counter(id)), .read)),
      let counter = values.counter
    else { return [(.claim(id), [])] }
    return [(.claim(id), []), (.counter(id), Array(KeyValueTable.value(in: counter.row)))]
  }

  /// Returns the table's rows in the new catalog. An index whose build has not finished is left out.
  private func copy(_ original: TableDescriptor, to target: DatabaseDescriptor) throws -> [(CatalogKey, [UInt8])] {
    try ReplicaChoiceEditor(editor.session.access, editor.session.transaction, for: target).checkMayChoose(
      original.sharding.replicas, forTable: true)
    var rows: [(CatalogKey, [UInt8])] = []
    func copied(_ stored: String, of name: String, _ sharding: Sharding) throws -> String {
      // Named storage has no id, and no other storage has its table's OID as one.
      let id = StorageName.parse(stored)?.id ?? original.oid
      let typed = stored === original.storage ? original.typedStorage : nil
      let nonce = editor.randomToken() + (typed == nil ? "" : StorageName.typedNonce)
      let new = StorageName.make(token: target.token ?? "", id: id, nonce: nonce, name: name)
      var description = typed?.description ?? KeyValueTable.description(name: new, group: target.colocationGroup)
      description.name = new
      description.place(as: sharding, in: target.colocationGroup)
      try editor.node.perform(.createTable(description))
      try copyRows(from: stored, to: new)
      rows.append((.claim(id), []))
      return new
    }
    // Unlike other storage, named storage is not kept for a snapshot, and its name can be used again.
    if original.hasNamedStorage { _ = try editor.transaction.layout(of: original) }
    var table = try original.stored(in: copied(original.storage, of: original.name, original.shardingOfStorage))
    table.conversion = nil
    table.forgetRewrites()
    editor.transaction.changes.noteExpiry(of: table, in: target)
    if !table.isPartitioned { table.indexes.removeAll { !$0.isValid } }
    for (position, index) in table.indexes.enumerated() {
      table.indexes[position].storage = try copied(
        index.storage ?? "", of: index.name, original.shardingOfStorage.ofIndexes)
    }
    return rows + [(.object(table.oid), CatalogEntry.table(table).json)]
  }

  private func copyRows(from oldName: String, to newName: String) throws {
    if editor.node.directory.table(named: newName) == nil { try editor.node.perform(.refreshDirectory) }
    guard let old = editor.node.directory.table(named: oldName)?.id,
      let new = editor.node.directory.table(named: newName)?.id
    else { throw SQLError.droppedConcurrently }
    let prefix = StateKey.rowPrefix(new)
    let runBytes = editor.statement.loadSettings.runBytes
    var run = SortedRun()
    try storage.scan(KeyRange(lower: StateKey.rowPrefix(old), upper: StateKey.rowsEnd(of: old)), .never) { page in
      for entry in page {
        let key: [UInt8] = prefix + entry.key.dropFirst(prefix.count)
        withBytes(key, entry.row) { run.append(.put, key: $0, row: $1) }
        if run.byteCount >= runBytes { try storage.stage([exchange(&run, with: SortedRun())]) }
      }
    }
    if !run.isEmpty { try storage.stage([run]) }
  }

  /// As in PostgreSQL, the privileges on the template itself are not copied.
  private func copyAccessLists(to target: DatabaseDescriptor) throws {
    let policyEditor = try PolicyEditor(editor.access, editor.transaction)
    // Never iterated.
    var keysByOID: [Name: String] = [:]
    for table in source == .standard ? editor.names.catalog.tables : [] where table.hasNamedStorage {
      keysByOID[Name(Securable(typedStorage: table.storage).key)] = table.listKey(in: source)
    }
    for (stored, original) in policyEditor.policy.lists
    where original.database == source.oid && original.kind != .database {
      let key = keysByOID[Name(stored)] ?? stored
      guard let start = ["acl/", "acl/default/"].first(where: { key.utf8.starts(with: "\($0)\(source.oid)/".utf8) })
      else { continue }
      var list = original
      list.database = target.oid
      let rest = String(utf8: key.utf8.dropFirst("\(start)\(source.oid)".utf8.count))
      // A node with the earlier policy assumes the initial privileges, which may be more than these.
      try policyEditor.write("\(start)\(target.oid)\(rest)", AccessPolicy.Entry(list: list), isRestrictive: true)
    }
  }
}
