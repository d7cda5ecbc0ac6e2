import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// Translates between the names of SQL's stored tables and the names that users know (Docs/Decisions/0120).
///
/// An instance serves one request, and reads each database's catalog at most once. Showing a name never fails, because the
/// status is needed most when the catalog is unavailable. The name then comes from the lane's cached catalog or, as a last resort,
/// is the one with which the table was created.
package final class StorageNames {
  private let engine: SQLEngine
  /// Returns the latest catalog of a database. Nil once that has failed, so that an outage delays a request only once.
  private var load: ((DatabaseDescriptor) throws -> StoredCatalog)?
  /// Never iterated.
  private var catalogs: [DatabaseDescriptor: StoredCatalog] = [:]
  /// By token. Never iterated.
  private lazy var databases = Dictionary(catalog(of: .standard).databases.map { ($0.token, $0) }) { first, _ in first }

  /// The names of SQL's own tables are in this schema, in which users cannot create any.
  private static let ownSchema = SchemaDescriptor.system.name
  private static let probeTimeout = Nanoseconds.seconds(1)
  private static let loadTimeout = Nanoseconds.seconds(30)

  /// Uses only the catalogs that the lane has cached, and so never waits.
  package init(cachedIn engine: SQLEngine) { self.engine = engine }

  /// Reads the catalogs as part of a client's statement.
  package init(within node: NodeClient) {
    engine = node.engine
    load = { database in
      guard let table = CatalogTable(database, in: node.directory) else { return .empty }
      return try node.autonomously { try CatalogReader(table, in: $0, node).loadCommitted(database) }
    }
  }

  /// Reads the catalogs in a session that does nothing else, and updates the lane's cache.
  package init(refreshingIn session: SessionState, timeout: Nanoseconds? = nil) {
    engine = session.node.engine
    load = { database in
      // A large catalog takes long to read, so a single row first shows whether that is necessary and possible.
      session.node.startStatementTimer(timeout: timeout ?? Self.probeTimeout)
      defer { session.timer.stop() }
      if CatalogTable(database, in: session.node.directory) == nil { try session.node.perform(.refreshDirectory) }
      guard let table = CatalogTable(database, in: session.node.directory) else { return .empty }
      let version = try session.node.perform(.getLatest([table.key(.version)])).rows[0]
      let cached = session.node.engine.catalog(of: database)
      if cached.version == version, !cached.isProvisional { return cached }
      session.node.startStatementTimer(timeout: timeout ?? Self.loadTimeout)
      return try session.inOwnTransaction(on: database, evenIfDropped: true) { session.transaction.stored }
    }
  }

  /// Whether all results so far come from the latest catalogs.
  package var isCurrent: Bool { load != nil }

  package func catalog(of database: DatabaseDescriptor) -> StoredCatalog {
    if let known = catalogs[database] { return known }
    let latest = try? load?(database)
    if latest == nil { load = nil }
    let catalog = latest ?? engine.catalog(of: database)
    catalogs[database] = catalog
    return catalog
  }

  // MARK: - Showing names

  /// Returns the database of a stored table. The token of the default database is not in its descriptor, so the tables of a
  /// dropped database seem to be in the default one.
  package func database(of storage: String) -> DatabaseDescriptor {
    StorageName.parse(storage).flatMap { databases[$0.token] } ?? .standard
  }

  /// Returns nil for SQL's own tables, and for storage that no committed table or index uses.
  package func relation(storedIn storage: String) -> StoredRelation? {
    guard !KeyValueTable.isMetadata(storage) else { return nil }
    let database = database(of: storage)
    let catalog = catalog(of: database)
    guard let table = catalog.table(owning: storage) else { return nil }
    return StoredRelation(
      database: database, schemaName: catalog.schemaName(table.schema) ?? "", table: table,
      index: table.indexes.first { $0.storage === storage })
  }

  /// Returns the name to show for any table.
  package func name(of storage: String) -> String {
    guard StorageName.isStored(storage) else { return newName(ofNamed: storage) ?? storage }
    if let relation = relation(storedIn: storage) { return relation.name }
    if let name = name(ofRewriteStorage: storage) { return name }
    let database = database(of: storage)
    // A marker is in the catalog's shard, and is part of a definition.
    if FenceMarker.isName(storage) { return name(of: database.catalogName) }
    let parts = storage.utf8.split(separator: UInt8(ascii: "."), maxSplits: 4)
    let last = parts.last.map { String(utf8: $0) } ?? ""
    let serviceTables = [
      AccessPolicy.tableName, AuditLog.tableName, SubscriptionStore.tableName, ExpiryRegistry.tableName,
      KeyValueTable.leasesName, RewriteRegistry.tableName,
    ]
    if storage == database.catalogName || serviceTables.contains(storage) {
      return RelationName(last, schema: Self.ownSchema, in: database).text
    }
    // Release 1.0 let a superuser give other names with the prefix to tables of the row API.
    guard parts.count == 5 || last == "catalog" else { return storage }
    return isCurrent ? "\(last) (not in use)" : last
  }

  /// Returns the name of the table or the index that an online rewrite is filling, such as `orders (new storage)`.
  private func name(ofRewriteStorage storage: String) -> String? {
    guard !KeyValueTable.isMetadata(storage) else { return nil }
    let database = database(of: storage)
    let catalog = catalog(of: database)
    guard let source = catalog.tables(rewrittenInto: storage).first, let target = source.rewrite?.target else {
      return nil
    }
    let tables = target.destinations.map { $0.table }
    let index = tables.flatMap { $0.indexes }.first { $0.storage === storage }
    let name = index?.name ?? tables.first { $0.storage === storage }?.name ?? source.name
    let qualified = RelationName(name, schema: catalog.schemaName(source.schema) ?? "", in: database).text
    return qualified + (storage == target.sources ? " (keys of new storage)" : " (new storage)")
  }

  /// Returns nil unless the table in named storage has been renamed or moved.
  private func newName(ofNamed storage: String) -> String? {
    guard let relation = relation(storedIn: storage),
      Name(relation.table.name) != Name(storage) || relation.schemaName != SchemaDescriptor.standard.name
    else { return nil }
    return relation.name
  }

  /// Replaces the token of a database in the name of a colocation group.
  package func name(ofGroup stored: String) -> String {
    guard Sharding.isReserved(group: stored) else { return stored }
    let (group, rest) = KeyValueTable.parts(ofGroup: stored)
    return (database(ofGroup: group)?.name ?? "(unknown database)") + rest
  }

  /// Returns the database whose own colocation group this is.
  package func database(ofGroup group: String) -> DatabaseDescriptor? {
    if group == DatabaseDescriptor.standard.colocationGroup { return .standard }
    return databases[String(group.dropFirst(StorageName.prefix.count))]
  }

  /// Formats the column `key` of a stored table, or its start.
  package func text(ofKey key: [UInt8], in storage: String) -> String {
    if KeyValueTable.isMetadata(storage) { return String(decoding: key, as: UTF8.self) }
    return relation(storedIn: storage)?.text(ofKey: key) ?? StoredRelation.omission
  }

  /// Like `text(ofKey:in:)`, for a key of any table as the node prints it.
  package func text(ofPathKey path: String, in storage: String) -> String {
    guard !StorageName.isTyped(storage) else { return path }
    let key = Array(path.utf8).withBytes(Percent.decode)?.withBytes(Base64.lenientURL.decode)
    return key.map { text(ofKey: $0, in: storage) } ?? StoredRelation.omission
  }

  /// Replaces the names of stored tables in a sentence.
  package func translate(sentence: String) -> String {
    var rest = Array(sentence.utf8)[...]
    var result: [UInt8] = []
    while let byte = rest.first {
      if result.last == UInt8(ascii: " "), let storage = storage(atStartOf: rest, after: result) {
        result += name(of: storage).utf8
        rest.removeFirst(storage.utf8.count)
      } else {
        result.append(byte)
        rest.removeFirst()
      }
    }
    return String(utf8: result)
  }

  private func storage(atStartOf text: ArraySlice<UInt8>, after previous: [UInt8]) -> String? {
    // Named storage could have any word as its name.
    let noun = "table ".utf8
    guard text.starts(with: StorageName.prefix.utf8) || previous.suffix(noun.count).elementsEqual(noun) else {
      return nil
    }
    var word = text.prefix { $0 != UInt8(ascii: " ") }
    while word.last.map(".,:;".utf8.contains) == true { word.removeLast() }
    let name = String(utf8: word)
    // A name can contain spaces and punctuation, so only the directory knows where it ends.
    guard let (token, id) = StorageName.parse(name), id != nil else { return engine.directory.table(named: name)?.name }
    let candidates = engine.directory.tables(withPrefix: StorageName.start(token: token, id: id))
    return candidates.first { text.starts(with: $0.name.utf8) }?.name ?? name
  }

  /// Replaces the stored tables and the stored key in an error of the node.
  package func translate(_ problem: Problem) -> Problem {
    var shown = problem
    if let storage = problem.table, StorageName.isStored(storage) || newName(ofNamed: storage) != nil {
      shown.table = name(of: storage)
      if let path = problem.key {
        let key = text(ofPathKey: path, in: storage)
        shown.key = key
        if let definition = definition(withKey: key, in: storage) {
          shown.detail = Self.replacing("row \(path) of table \(storage)", with: definition, in: problem.detail)
        }
        shown.detail = shown.detail.split(separator: " " as Character).map { $0 == path ? key : String($0) }.joined(
          separator: " ")
      }
    }
    shown.detail = translate(sentence: shown.detail)
    return shown
  }

  /// Describes the row of a catalog that defines an object. Returns nil for any other row.
  private func definition(withKey key: String, in storage: String) -> String? {
    let database = database(of: storage)
    guard storage == database.catalogName,
      case .object(let oid)? = CatalogKey(encoded: (Array(key.utf8) + KeyValueTable.keyTerminator)[...])
    else { return nil }
    let catalog = catalog(of: database)
    if let relation = catalog.relation(oid) {
      return "the definition of \(relation.kind.rawValue) \(relation.identity.name)"
    }
    return "the definition of " + (catalog.schemaName(oid).map { "schema \($0)" } ?? "the object with OID \(oid)")
  }

  private static func replacing(_ phrase: String, with replacement: String, in sentence: String) -> String {
    let bytes = Array(sentence.utf8)
    guard let start = bytes.indices.first(where: { bytes[$0...].starts(with: phrase.utf8) }) else { return sentence }
    return String(utf8: bytes[..<start]) + replacement + String(utf8: bytes[(start + phrase.utf8.count)...])
  }

  // MARK: - Accepting names

  /// Returns the stored table of a table or an index. `text` is a plain name in `scope`, or else a `RelationName`.
  package func storage(named text: String, in scope: TableScope) -> String? {
    for (database, schema, name) in readings(of: text, in: scope) {
      if schema == Self.ownSchema {
        let own = StorageName.prefix + (database.token.map { $0 + "." } ?? "") + name
        if engine.directory.table(named: own) != nil { return own }
      }
      if let storage = catalog(of: database).storage(of: name, inSchema: schema) { return storage }
    }
    return nil
  }

  /// Returns the table that `text` names, as in `storage(named:in:)`, if it is partitioned.
  package func partitionedTable(named text: String, in scope: TableScope) -> (TableDescriptor, DatabaseDescriptor)? {
    for (database, schema, name) in readings(of: text, in: scope) {
      guard let relation = catalog(of: database).relation(named: name, inSchema: schema) else { continue }
      guard case .table(let table) = relation, table.isPartitioned else { return nil }
      return (table, database)
    }
    return nil
  }

  private func readings(of text: String, in scope: TableScope) -> [(DatabaseDescriptor, schema: String, name: String)] {
    let defaults = [scope.database ?? DatabaseDescriptor.standard.name, scope.schema ?? SchemaDescriptor.standard.name]
    return [[text], RelationName(parsing: text).parts].filter { $0.count <= 3 }.compactMap { parts in
      let full = Array(defaults.prefix(3 - parts.count)) + parts
      return catalog(of: .standard).database(named: full[0]).map { ($0, full[1], full[2]) }
    }
  }
}
