import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Attaches the rows of a write to the lease that its request names.
///
/// It never locks the lease's own row, so no transaction can delay the end of a lease or its renewal. It locks the count instead, and
/// then reads that the lease has not ended. `LeaseDeleter` takes the same lock after the end, and so finds every attached row.
struct LeaseAttacher {
  private let call: RowCall
  private let attachments: LeaseAttachments

  /// Throws `lease-not-found` unless the user has this lease, and it has not ended.
  init(_ id: ClientLeaseID, _ call: RowCall) throws {
    guard let attachments = try LeaseAttachments(of: id, call) else { throw Problem.leaseNotFound(id) }
    self.call = call
    self.attachments = attachments
    try checkLease()
  }

  private func checkLease() throws {
    guard let record = try attachments.readLatest().record, record.state != .ended,
      Name(record.owner) == Name(call.access.identity.loginUser)
    else { throw Problem.leaseNotFound(attachments.id) }
  }

  /// Throws unless the user may delete rows of the table, and nothing can make such a delete fail. Its descriptor must be locked,
  /// or that of `leaf`, which has the rows if the table is partitioned.
  func check(_ table: TableDescriptor, in leaf: TableDescriptor?) throws {
    try call.access.authorize(tableUse: call.gate(of: table).requirements(.delete, on: .visibleRows))
    guard !table.isImplicit else {
      throw Problem(.conflict, "Table \(table.name) is being added to the catalog, and nothing was executed: retry.")
    }
    guard let obstacle = obstacleToDeletes(from: table, in: leaf) else { return }
    throw Problem(
      .invalidArgument,
      "Rows of table \(table.name) cannot be attached to a lease, because deleting them could fail: \(obstacle). "
        + "Use another table, or write the row without `fs-lease`.")
  }

  private func obstacleToDeletes(from named: TableDescriptor, in leaf: TableDescriptor?) -> String? {
    let catalog = call.catalog.stored
    let table = leaf ?? named
    let triggers = named.triggers + (leaf?.triggers.filter { $0.isForEachRow } ?? [])
    if let trigger = triggers.first(where: { $0.events.contains(.delete) }) {
      return "it has the trigger \(trigger.name)"
    }
    if ([table] + catalog.ancestors(of: table)).contains(where: { !$0.referencedBy.isEmpty }) {
      return "a foreign key refers to it"
    }
    do { try UnpublishableChanges.of(table, in: catalog)?.check(.delete) } catch {
      return "it is published without a suitable replica identity"
    }
    return nil
  }

  /// Attaches those of the rows that exist now. The transaction has written them all.
  func attach(_ written: [RowLocation]) throws {
    var seen: Set<[UInt8]> = []
    let distinct = written.filter { seen.insert($0.key).inserted }
    let states = try call.currentTransaction.storage.inspect(distinct.map(\.key), .latest)
    let rows = zip(distinct, states).compactMap { target, state in
      state.row.map { (location: target, row: KeyedRow(key: target.key, row: $0)) }
    }
    guard !rows.isEmpty else { return }
    try checkPolicies(for: rows)
    var count = try attachments.lockCount() ?? LeaseAttachments.Count(database: call.database.oid, entries: 0)
    try checkLease()
    guard count.database == call.database.oid else {
      throw Problem(
        .invalidArgument, "The lease already has rows in another database. Use one lease for each database.")
    }
    count.entries += try attachments.attach(rows)
    if count.entries > ClientLeaseLimits.rowsMax { count.entries -= try removeDetachedRows() }
    guard count.entries <= ClientLeaseLimits.rowsMax else {
      throw Problem(
        .tooLarge, "A lease has at most \(ClientLeaseLimits.rowsMax) rows. Delete some, or use a further lease.")
    }
    try attachments.write(count)
  }

  /// Throws 42501 unless row-level security would let the user delete the rows.
  private func checkPolicies(for rows: [(location: RowLocation, row: KeyedRow)]) throws {
    let restrictions = RowRestrictions(call.access, call.statement)
    for (location, row) in rows {
      let violation = try restrictions.violation(
        by: row, of: location.table.descriptor, in: location.layout(), for: .delete, from: .lockedRow)
      if let violation { throw violation }
    }
  }

  /// Removes the entries of rows that have been deleted or written again, and returns their number.
  private func removeDetachedRows() throws -> Int {
    let entries = try attachments.entries()
    let attached = Set(try attachments.attached(among: attachments.rows(of: entries)).map(\.entry.name))
    let detached = entries.filter { !attached.contains($0.name) }
    try attachments.remove(detached)
    return detached.count
  }
}
