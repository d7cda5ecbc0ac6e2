import FSSQLTypes
import FSSchema
import FSTables

/// The key of a row in a database's catalog table. Each is stored as text.
package enum CatalogKey: Hashable, Sendable {
  /// Rewritten by every transaction that changes an object, so one read shows whether a cached catalog is current.
  case version
  /// A `CatalogLogEntry`.
  case log(slot: Int)
  case allocator
  /// A `CatalogEntry`. Writers of a table hold a shared lock on its entry, and schema changes an exclusive one.
  case object(OID)
  /// The `CatalogEntry` with a table's statistics.
  case statistics(OID)
  /// The `RetiredTable` whose rows were in the stored table with this id.
  case retired(OID)
  /// Exists while the unused stored table with this id is kept for reads of the past. See `KeyValueTable.retainedPrefix`.
  case retained(OID)
  /// The `IndexBuildProgress` of the index with this OID.
  case build(OID)
  /// The `RewriteJob` with this id. Only `RewriteStore` reads it, so it is not decoded.
  case rewrite(OID)
  /// The record of an unfinished restore of one object.
  case restore(UInt32)
  /// Only ever locked, as an advisory lock. See also `AdvisoryLock.queueKey`.
  case advisory(String)
  /// Locked by a transaction that creates an object with this name. Only `FreedNames` writes it.
  case name(schema: OID, String)
  /// Exists while the stored table or the counter with this id is in use. A value is the time at which that ends, in
  /// microseconds since 1970.
  case claim(OID)
  /// The last value of a sequence.
  case counter(OID)
  /// The `DatabaseDescriptor` of the dropped database with this token. Release 1.0 left the value empty.
  case droppedDatabase(String)
  /// Written whenever a table gets or loses this name by being renamed or moved. The name is empty if the schema was renamed.
  case renamed(schema: String, table: String)
  /// Written whenever rows enter or leave the table with this OID in a way that its change feeds cannot show (`FeedResets`).
  case reset(OID)
  /// A page of the queue of notifications, or without a slot its head.
  case notifications(slot: Int?)
  /// The `SubscriptionPosition` of the subscription with this OID.
  case subscription(OID)
  /// Marks a row that has moved to another partition, by the hash of its old key.
  case movedRow(hash: String)
  /// Says where the rows went that had the primary key with this hash (`KeyChangeLog`).
  case changedKey(hash: String)

  /// Names are compared by their bytes. The frequent kinds are compared without building their text.
  package static func == (a: Self, b: Self) -> Bool {
    switch (a, b) {
    case (.version, .version): true
    case (.object(let x), .object(let y)), (.statistics(let x), .statistics(let y)), (.claim(let x), .claim(let y)):
      x == y
    case (.name(let x, let first), .name(let y, let second)): x == y && first === second
    case (.version, _), (_, .version), (.object, _), (_, .object), (.name, _), (_, .name): false
    default: a.text === b.text
    }
  }

  /// The counter of `txid_current`, which has no claim.
  package static var transactionCounter: CatalogKey { .counter(0) }

  /// Whether the row is a `CatalogEntry`.
  package var isEntry: Bool {
    switch self {
    case .object, .statistics: true
    default: false
    }
  }

  fileprivate var text: String {
    switch self {
    case .version: "version"
    case .log(let slot): "log/\(slot)"
    case .notifications(let slot): "notify/" + (slot.map { String($0) } ?? "head")
    case .subscription(let oid): "subscription/\(oid)"
    case .movedRow(let hash): "moved/\(hash)"
    case .changedKey(let hash): "moved/\(hash)/key"
    case .allocator: "allocator"
    case .object(let oid): "object/\(oid)"
    case .statistics(let oid): "object/\(oid)/statistics"
    case .retired(let id): "retired/\(id)"
    case .retained(let id): KeyValueTable.retainedPrefix + String(id)
    case .build(let oid): "build/\(oid)"
    case .rewrite(let id): "rewrite/\(id)"
    case .advisory(let key): "advisory/\(key)"
    case .name(let schema, let name): "name/\(schema)/\(name)"
    case .restore(let id): "restore/\(id)"
    case .claim(let id): "claim/\(id)"
    case .counter(let id): "counter/\(id)"
    case .droppedDatabase(let token): "dropped/\(token)"
    case .renamed(let schema, let table): "renamed/\(schema)/\(table)"
    case .reset(let oid): "reset/\(oid)"
    }
  }

  /// Decodes a key without the prefix of its table.
  package init?(encoded: ArraySlice<UInt8>) {
    let text = String(utf8: encoded.dropLast(KeyValueTable.keyTerminator.count))
    let parts = text.split(separator: "/", maxSplits: 2).map(String.init)
    switch (parts.first, parts.dropFirst().first.flatMap { OID($0) }) {
    case ("version", _): self = .version
    case ("allocator", _): self = .allocator
    case ("object", let oid?): self = parts.count == 2 ? .object(oid) : .statistics(oid)
    case ("retired", let id?): self = .retired(id)
    case ("reset", let oid?): self = .reset(oid)
    case ("retained", let id?): self = .retained(id)
    case ("build", let oid?): self = .build(oid)
    case ("restore", let id?): self = .restore(id)
    case ("claim", let id?): self = .claim(id)
    case ("counter", let id?): self = .counter(id)
    case ("dropped", _): self = .droppedDatabase(parts[parts.count - 1])
    default: return nil
    }
  }
}

/// The stored table that holds a database's catalog.
package struct CatalogTable: Equatable {
  private let prefix: [UInt8]

  /// Returns nil if the directory has no such table.
  package init?(_ database: DatabaseDescriptor, in directory: TableDirectory) {
    guard let table = directory.table(named: database.catalogName), KeyValueTable.matches(table.description) else {
      return nil
    }
    prefix = StateKey.rowPrefix(table.id)
  }

  /// Other modules could call a synthesized operator only through the protocol.
  package static func == (a: CatalogTable, b: CatalogTable) -> Bool { a.prefix == b.prefix }

  package var objects: KeyRange { range("object/") }
  package var retired: KeyRange { range("retired/") }
  package var retained: KeyRange { range(KeyValueTable.retainedPrefix) }
  package var droppedDatabases: KeyRange { range("dropped/") }
  package var claims: KeyRange { range("claim/") }
  package var counters: KeyRange { range("counter/") }
  package var restores: KeyRange { range("restore/") }
  package var builds: KeyRange { range("build/") }
  package var rewrites: KeyRange { range("rewrite/") }
  package var advisoryQueues: KeyRange { range("advisory/") }
  package var movedRows: KeyRange { range("moved/") }

  /// No row has this key. The idempotency records of SQL statements are stored under it, and so in its shard.
  package var idempotencyAnchor: [UInt8] { prefix + "request".utf8 + KeyValueTable.keyTerminator }

  private func range(_ start: String) -> KeyRange {
    KeyRange(lower: prefix + start.utf8, upper: prefixEnd(prefix + start.utf8))
  }

  /// Returns the state key. Names contain no zero that would need escaping.
  package func key(_ key: CatalogKey) -> [UInt8] {
    let start = key.isTemporary ? StateKey.rowPrefix(.temporaryCatalog) : prefix
    return start + key.text.utf8 + KeyValueTable.keyTerminator
  }

  package func decode(_ row: KeyedRow) -> (key: CatalogKey, value: [UInt8])? {
    CatalogKey(encoded: row.key.dropFirst(prefix.count)).map { ($0, Array(KeyValueTable.value(in: row.row))) }
  }
}
