import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Deletes a lease that has ended, and its attached rows, in one transaction.
///
/// These are ordinary deletes by the lease's owner, whose right to make them was checked when the rows were attached, except for a row
/// that changed before the commit (`LeaseAttachments.deletable`). That role is not present, so the session borrows its authority. The
/// node's keeper repeats the call until it succeeds.
struct LeaseDeleter {
  private let id: ClientLeaseID
  /// It is in the default database.
  private let call: RowCall

  /// A deletion that waited longer for a client's transaction would keep the other leases from their turn.
  private static let lockTimeout = Nanoseconds.milliseconds(250)

  init(_ id: ClientLeaseID, _ call: RowCall) {
    self.id = id
    self.call = call
  }

  func run() throws {
    guard let attachments = try LeaseAttachments(of: id, call), case let latest = try attachments.readLatest(),
      let record = latest.record
    else { return }
    guard record.state == .ended else { throw Problem(.conflict, "Lease \(id) has not ended.") }
    let oid = latest.count?.database ?? DatabaseDescriptor.standard.oid
    let database = try database(oid)
    let inner = try call.moved(to: database ?? .standard)
    guard let own = try LeaseAttachments(of: id, inner) else { return }
    call.node.lockTimeoutOverride = Self.lockTimeout
    defer { call.node.lockTimeoutOverride = nil }
    var table: String?
    // Resolving a name may have opened a transaction, which has not begun.
    call.session.currentTransaction = nil
    // The keys and the claims were written with the row API's formats of values.
    try call.session.authority.borrow(record.owner, ignoring: CallerSettings.ignored) {
      do {
        try inner.transaction { try delete(own, in: oid, exists: database != nil, inner, $0, at: &table) }
      } catch {
        error.sqlError.map(call.access.audit)
        var problem = Problem(error, of: call.request.operation)
        if error.sqlError?.state == .lockNotAvailable {
          problem = Problem(
            .conflict, "A transaction has locked one of the lease's rows or tables. `fscluster transactions` shows it.")
        }
        problem.table = table
        throw problem
      }
    }
  }

  /// Returns nil if the database has been dropped.
  private func database(_ oid: OID) throws -> DatabaseDescriptor? {
    guard oid != DatabaseDescriptor.standard.oid else { return .standard }
    try call.node.perform(.refreshDirectory)
    return try call.node.databases().first { $0.oid == oid }
  }

  /// `table` gets the name of the table that a failure most likely concerns.
  private func delete(
    _ attachments: LeaseAttachments, in database: OID, exists: Bool, _ call: RowCall, _ transaction: SQLTransaction,
    at table: inout String?
  ) throws {
    var rows: [LeaseAttachments.Row] = []
    var entries: [LeaseAttachments.Entry] = []
    if let count = try attachments.lockCount() {
      guard count.database == database else { throw Problem(.conflict, "The lease has just got its first row.") }
      // The lock has waited for the last writers, and the snapshot must include them.
      try transaction.renewSnapshot()
      try transaction.confirmCatalog()
      entries = try attachments.entries()
      table = entries.first.flatMap { call.catalog.stored.table($0.table) }.map { name(of: $0, call) }
      if exists { try transaction.lockDescriptors(Set(entries.map(\.table)).sorted().filter(isTable(call))) }
      rows = exists ? try attachments.rows(of: entries) : []
      try lockPartitions(of: rows, transaction)
      // A whole restore writes the catalogs after the leases.
      if rows.count < entries.count, call.node.directory.table(named: StorageName.restoreMarker) != nil {
        throw Problem(.notReady, "A restore is in progress.")
      }
    }
    func finish() throws {
      if !entries.isEmpty {
        try deleteAttached(among: rows, attachments, call, transaction, at: &table)
        try attachments.remove(entries)
      }
      try attachments.deleteLease()
      try transaction.commit()
    }
    if try couldDeleteItself(rows, call) { try finish() } else { try call.session.authority.withoutUserCode(finish) }
  }

  /// Throws `StaleCatalog` if the rows have to be found again.
  private func lockPartitions(of rows: [LeaseAttachments.Row], _ transaction: SQLTransaction) throws {
    let leaves = Set(rows.compactMap { $0.location.partition?.descriptor.oid })
    guard !leaves.isEmpty else { return }
    let routedIn = transaction.stored
    try transaction.lockDescriptors(leaves.sorted())
    guard transaction.stored === routedIn else { throw StaleCatalog() }
  }

  /// Whether the lease's owner could still log in and delete the rows. Otherwise the owner must not cause any code to run: its
  /// tables and functions may have been given to a role with more rights since.
  private func couldDeleteItself(_ rows: [LeaseAttachments.Row], _ call: RowCall) throws -> Bool {
    var seen: Set<OID> = []
    let tables: [Securable] = rows.compactMap { row in
      seen.insert(row.entry.table).inserted ? call.access.securable(.table(row.table.descriptor)) : nil
    }
    return try call.access.allows { owner in
      owner.role?.canLogIn == true && tables.allSatisfy { owner.privileges(on: $0).contains(.delete) }
    }
  }

  private func name(of table: TableDescriptor, _ call: RowCall) -> String {
    RelationName(table.name, schema: call.catalog.schema(table.schema)?.name ?? "", in: call.database).text
  }

  private func isTable(_ call: RowCall) -> (OID) -> Bool { { call.catalog.stored.table($0) != nil } }

  private func deleteAttached(
    among listed: [LeaseAttachments.Row], _ attachments: LeaseAttachments, _ call: RowCall,
    _ transaction: SQLTransaction, at current: inout String?
  ) throws {
    // A row that is no longer attached may be locked by somebody who has nothing to do with the lease.
    let candidates = try attachments.attached(among: listed)
    _ = try transaction.storage.lock(candidates.map(\.key), SessionLock(.update))
    let attached = try attachments.attached(among: candidates)
    let rows = try attachments.deletable(among: attached).sorted { $0.key.lexicographicallyPrecedes($1.key) }
    var rest = rows[...]
    while let table = rest.first?.table {
      let run = rest.prefix { $0.table === table }
      rest = rest.dropFirst(run.count)
      current = name(of: table.descriptor, call)
      let permit = try RowPermit.forEnd(ofLease: id, deletingFrom: table.descriptor, call)
      try RowWrites.delete(run.map(\.location), from: table, permit, call)
      #if PLANTED_BUGS
        if PlantedBug.clientLeaseRowsDeletedApart.isPlanted, !rest.isEmpty {
          try transaction.commit()
          throw Problem(.conflict, "The other tables follow.")
        }
      #endif
    }
  }
}
