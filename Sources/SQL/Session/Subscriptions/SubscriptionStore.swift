import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Runs the statements about subscriptions. They connect to other servers, which the modules of a session cannot do.
package protocol SubscriptionCommands: Sendable {
  /// `text` has no connection string. `requireNoBlock` takes the name of a command, and throws 25001 unless the statement is a whole
  /// transaction, which the call may then commit.
  func run(
    _ command: Syntax.SubscriptionCommand, text: String, requireNoBlock: @escaping (String) throws -> Void,
    _ session: SessionState) throws
}

/// The stored table with the subscriptions of all databases. It exists once a subscription has been created.
package struct SubscriptionStore {
  /// A transaction locks rows in this order, and the `SubscriptionPosition` after them.
  package enum Key {
    case lastOID
    case name(database: OID, String)
    case definition(OID)
    case table(subscription: OID, OID)
    case status(OID)

    fileprivate var text: String {
      switch self {
      case .lastOID: "last-oid"
      case .name(let database, let name): "name/\(database)/\(name)"
      case .definition(let oid): "subscription/\(oid)/definition"
      case .status(let oid): "subscription/\(oid)/status"
      case .table(let subscription, let oid): "table/\(subscription)/\(oid)"
      }
    }
  }

  package static let tableName = KeyValueTable.namePrefix + "subscriptions"

  private let table: ServiceTable
  private let session: SessionState

  package init?(_ session: SessionState) {
    guard let table = ServiceTable(Self.tableName, session.node) else { return nil }
    self.table = table
    self.session = session
  }

  package init(creatingIn session: SessionState) throws {
    table = try ServiceTable(creating: Self.tableName, session.node)
    self.session = session
  }

  /// Locks a row, and returns its latest value. Throws 55P03 if it may not wait.
  package func lock<Value: Decodable>(_ key: Key, in storage: StorageTransaction, waits: Bool = true) throws -> Value? {
    let row = try storage.lock([table.key(key.text)], SessionLock(.update, waits: waits, ignoresSnapshot: true))[0]
    return try row.map { try Value(json: Array(KeyValueTable.value(in: $0))) }
  }

  /// Locks and writes a row. Nil deletes it.
  package func write(_ key: Key, _ json: [UInt8]?, in storage: StorageTransaction) throws {
    guard json?.count ?? 0 <= KeyValueTable.valueBytesMax else {
      throw SQLError(.programLimitExceeded, "the definition is too large")
    }
    try table.write([(key.text, json)], in: storage)
  }

  /// Returns all subscriptions, sorted by OID.
  package func summaries() throws -> [SubscriptionSummary] {
    let rows = try values(under: "subscription/")
    session.charge(work: rows.reduce(0) { $0 + 4 * $1.count })
    return try stride(from: 1, to: rows.count, by: 2).map { (position: Int) -> SubscriptionSummary in
      SubscriptionSummary(
        try SubscriptionDescriptor(json: rows[position - 1]), try SubscriptionStatus(json: rows[position]),
        isStandby: session.node.isStandby)
    }
  }

  package func definitions(in database: OID) throws -> [SubscriptionDescriptor] {
    try summaries().map { $0.definition }.filter { $0.database == database }
  }

  /// The result includes tables that have been dropped since the last refresh.
  package func tables(of subscription: OID) throws -> [SubscribedTable] {
    try values(under: "table/\(subscription)/").map { try SubscribedTable(json: $0) }
  }

  /// Reads the latest rows, or those of the session's transaction if that has changed some.
  private func values(under prefix: String) throws -> [[UInt8]] {
    func read(_ storage: StorageTransaction) throws -> [[UInt8]] {
      var values: [[UInt8]] = []
      try storage.scan(table.range(prefix), .never) { rows in values += rows.map { table.decode($0).value } }
      return values
    }
    guard let own = session.currentTransaction?.storage, own.hasWritten(to: StateKey.table(of: table.key(""))) else {
      return try session.node.autonomously(read)
    }
    return try read(own)
  }

  /// Implements REASSIGN OWNED. A worker fails unless its owner is a superuser.
  package func reassign(ownedBy roles: [String], to owner: String) throws {
    let storage = session.transaction.storage
    for old in try definitions(in: session.transaction.database.oid) where roles.contains(old.owner) {
      guard var definition: SubscriptionDescriptor = try lock(.definition(old.oid), in: storage) else { continue }
      try checkCanOwn(owner)
      definition.owner = owner
      definition.revision += 1
      try write(.definition(old.oid), definition.json, in: storage)
    }
  }

  /// Throws 42704 or 42501.
  package func checkCanOwn(_ role: String) throws {
    try session.access.requireMembership(in: role)
    try RoleLocks(session.access, session.transaction).lock(owner: role)
    guard try !PolicyEditor(session.access, session.transaction).role(named: role).isSuperuser else { return }
    throw SQLError(.insufficientPrivilege, "the owner of a subscription must be a superuser")
  }
}
