import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSTables

/// Builds `pg_locks` from the reports of all nodes (Docs/Decisions/0120).
///
/// Monitoring queries join each awaited lock to a granted one with the same identity. PostgreSQL does not list granted row locks,
/// and shows a wait for a row as one for the holder's transaction:
///
///     holder:  transactionid X, ExclusiveLock, granted
///     waiter:  transactionid X, ShareLock, not granted        and a granted `tuple` lock, which names the table
struct LockListing {
  static let table = SystemTable("pg_locks") { try LockListing($0.node, $0.notices).rows }

  /// A session, or a transaction of the row API, which like a prepared transaction of PostgreSQL has no pid.
  private struct Owner {
    let processID: Int64?
    let transaction: String?

    var virtualID: String { processID.map { "\($0)/0" } ?? "-1/\(LockListing.number(of: transaction))" }
  }

  private static let identityColumns = [
    "database", "relation", "page", "tuple", "virtualxid", "transactionid", "classid", "objid", "objsubid",
  ]

  private let activity: ClusterActivity
  private let names: StorageNames
  /// In microseconds since 2000.
  private let now: Int64
  private var rows: [SystemTable.Row] = []
  /// A lock can consist of several keys. Never iterated.
  private var listed: Set<[Datum]> = []

  private init(_ node: NodeClient, _ notices: Notices) throws {
    activity = try ClusterActivity(node, notices, includesHeldLocks: true)
    names = StorageNames(within: node)
    now = node.host.wallTime - Microseconds.unixEpoch
    for record in activity.sessions where record.integer("xact_start") != nil {
      let owner = Owner(processID: record.integer("pid"), transaction: nil)
      add("virtualxid", ["virtualxid": .text(owner.virtualID)], .exclusive, of: owner)
    }
    for record in activity.transactions where record.integer("written_bytes") ?? 0 > 0 {
      addTransaction(record.text("id"))
    }
    // A lock is awaited as long as one of its keys is.
    for lock in activity.locks where lock.integer("wait_us") != nil { add(lock) }
    for lock in activity.locks where lock.integer("wait_us") == nil { add(lock) }
    try node.checkInterrupt()
  }

  /// Returns the low 32 bits of a transaction's begin timestamp.
  private static func number(of transaction: String?) -> UInt32 {
    transaction.flatMap { TransactionID(text: $0.utf8) }.map { UInt32(truncatingIfNeeded: $0.begin.rawValue) } ?? 0
  }

  private mutating func addTransaction(_ id: String?) {
    let owner = Owner(processID: activity.processID(ofTransaction: id), transaction: id)
    add("transactionid", ["transactionid": .integer(Self.number(of: id))], .exclusive, of: owner)
  }

  private mutating func add(_ lock: ClusterReport.Record) {
    let target = LockTarget(lock)
    let owner = Owner(processID: activity.processID(ofLock: lock), transaction: lock.text("transaction_id"))
    let mode = lock.integer("mode").flatMap { LockMode(rawValue: UInt8(clamping: $0)) }
    let waited = lock.integer("wait_us")
    let database = names.database(of: target.storage)
    let oid = names.relation(storedIn: target.storage)?.table.oid ?? target.relation
    var identity: SystemTable.Row = ["database": .integer(database.oid), "relation": oid.map { .integer($0) } ?? .null]
    switch (target.kind, mode) {
    case (.relation, let mode?):
      guard let oid, let catalog = Self.systemCatalog(of: oid, in: names.catalog(of: database)) else {
        return add("relation", identity, mode, of: owner, waited: waited)
      }
      let object: SystemTable.Row = [
        "database": .integer(database.oid), "classid": .integer(catalog), "objid": .integer(oid), "objsubid": .int(0),
      ]
      add("object", object, mode.allowsWrite ? .update : .accessShare, of: owner, waited: waited)
    case (.advisory, let mode?):
      let numbers = (target.advisoryKey ?? "").split(separator: ",").compactMap { Int64($0) }
      guard let first = numbers.first, let last = numbers.last else { return }
      identity["classid"] = .integer(UInt32(truncatingIfNeeded: numbers.count == 1 ? first >> 32 : first))
      identity["objid"] = .integer(UInt32(truncatingIfNeeded: last))
      identity["objsubid"] = .integer(numbers.count)
      add("advisory", identity, mode == .share ? .tableShare : .exclusive, of: owner, waited: waited)
    default:
      guard let waited else { return }
      if target.kind == .tuple { add("tuple", identity, mode?.onTuple ?? .exclusive, of: owner) }
      let blocker = lock.texts("blocked_by").first
      if blocker != nil { addTransaction(blocker) }
      add(
        "transactionid", ["transactionid": .integer(Self.number(of: blocker))], .tableShare, of: owner, waited: waited)
    }
  }

  /// Returns the system table that describes an object, unless the object is a relation or has not been committed.
  private static func systemCatalog(of oid: OID, in catalog: StoredCatalog) -> OID? {
    if catalog.schemaName(oid) != nil { return SystemOID.namespace }
    return catalog.relation(oid) == nil && catalog.userType(oid) != nil ? SystemOID.type : nil
  }

  /// `waited` is in microseconds, and nil for a granted lock.
  private mutating func add(
    _ type: String, _ identity: SystemTable.Row, _ mode: LockMode, of owner: Owner, waited: Int64? = nil
  ) {
    let values = Self.identityColumns.map { identity[$0] ?? .null }
    guard listed.insert([.text(type), .text(owner.virtualID), .text(mode.lockName)] + values).inserted else { return }
    var row: SystemTable.Row = [:]
    for (column, value) in zip(Self.identityColumns, values) { row[column] = value }
    row["locktype"] = .text(type)
    row["virtualtransaction"] = .text(owner.virtualID)
    row["pid"] = owner.processID.map(Datum.int) ?? .null
    row["mode"] = .text(mode.lockName)
    row["granted"] = .bool(waited == nil)
    row["waitstart"] = waited.map { .int(now - $0) } ?? .null
    rows.append(row)
  }
}

extension LockMode {
  fileprivate var lockName: String {
    switch self {
    case .accessShare: "AccessShareLock"
    case .keyShare: "RowShareLock"
    case .share: "RowExclusiveLock"
    case .shareUpdateExclusive: "ShareUpdateExclusiveLock"
    case .tableShare: "ShareLock"
    case .noKeyUpdate: "ShareRowExclusiveLock"
    case .exclusive: "ExclusiveLock"
    case .update: "AccessExclusiveLock"
    }
  }

  /// The mode of the tuple lock with which PostgreSQL queues for a row lock of this mode.
  fileprivate var onTuple: LockMode {
    switch self {
    case .keyShare: .accessShare
    case .share: .keyShare
    case .noKeyUpdate: .exclusive
    case .exclusive: .update
    default: self
    }
  }
}
