import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Finds the stored tables that held the rows of a feed's table at a timestamp (Docs/Decisions/0339).
///
/// The search starts from the table's present leaves. A leaf whose claim is later than the timestamp did not hold rows yet. If it is the copy
/// of an online rewrite, its sources did:
///
///     timestamps   ─────────────── distribute ─────────── split ─────────────►
///     members          S                A, B                 A, B1, B2
///
/// Any other way in which rows enter or leave the table writes `CatalogKey.reset`, and the feed then fails with `cursor-too-old`.
struct FeedLocator {
  /// A table that has, or had, rows in its storage from a timestamp on.
  private struct Holder {
    let table: TableDescriptor
    let start: Timestamp
  }

  private let call: RowCall
  private let sources: FeedSources

  /// Later than any commit.
  static let present = Timestamp(UInt64.max)

  init(_ call: RowCall, _ sources: FeedSources) {
    self.call = call
    self.sources = sources
  }

  /// Returns a cursor with the `table` and the `members` for the changes at a timestamp, or for a snapshot at it. For a plain table that
  /// has kept its storage, this reads nothing that the translation of a page would not. Throws `cursor-too-old`, or 55000.
  func locate(_ cursor: FeedCursor, at timestamp: Timestamp) throws -> FeedCursor {
    guard let id = cursor.table, case let stored = try FeedOpener.storedTable(id, call.node),
      StorageName.isStored(stored.name), let own = try sources.source(stored), let source = try sources.followed(stored)
    else {
      guard cursor.members == nil else { throw Problem.droppedChangesAreGone }
      return cursor
    }
    let table = source.table.descriptor
    if case .replaced? = source.end {
      guard cursor.members == nil, !own.isContinued else { throw Problem.replaced(table) }
      return cursor
    }
    let precedesCopy = own.table.descriptor.copiedStorage != nil && timestamp < own.start ?? .zero
    guard cursor.members != nil || table.isPartitioned || own.isContinued || precedesCopy else { return cursor }
    // The sources of a generated partition have also had other rows.
    guard !precedesCopy || !table.isGeneratedPartition else { throw Problem.replaced(table) }
    if let members = cursor.members, !own.isContinued, members.catalogVersion != nil,
      members.catalogVersion == source.catalog.version, timestamp <= members.through ?? Self.present
    {
      return cursor
    }
    try call.node.require(.fourth, for: "a change feed or a watch of a partitioned table")
    var located = cursor
    let anchor = try storedTable(named: table.storage).id
    let members = try sources.reading(source.database) { try self.members(of: table.oid, at: timestamp, $0) }
    located.table = anchor
    located.members = members.tables == [anchor] && members.through == nil ? nil : members
    // The temporary subscription is another one then.
    if anchor != id || (located.members == nil) != (cursor.members == nil) { located.renewAt = .zero }
    if anchor != id, cursor.subscription != nil, source.end == nil {
      try FeedCoverage(call.node).redirect(from: id, to: anchor)
    }
    return located
  }

  private func members(of oid: OID, at timestamp: Timestamp, _ transaction: SQLTransaction) throws -> FeedMembers {
    let (table, leaves) = try finalState(of: oid, transaction)
    let reset = try transaction.storage.inspect([transaction.catalogTable().key(.reset(oid))], .snapshot)[0]
    if reset.row != nil, let resetAt = reset.version, resetAt >= timestamp { throw Problem.reset(table) }
    var members = FeedMembers(catalogVersion: transaction.stored.version)
    var pending = leaves
    // The ids of the sources that have been looked up. Never iterated.
    var seen: Set<OID> = []
    while let holder = pending.popLast() {
      call.node.charge(work: 16)
      let copy = holder.table.copiedStorage
      // A standby can apply steps of the copy, writes and the exchange in one transaction, whose changes then cannot be told apart.
      if let copy, holder.start >= timestamp, try sources.isReplicated(copy, transaction) {
        throw Problem.cursorTooOld(because: "table \(table.name) was rewritten, which a standby's feed cannot follow")
      }
      // A table's own claim is renewed when it is attached to another table, which does not concern its own feed.
      guard holder.start > timestamp, copy != nil || holder.table.oid != oid else {
        members.tables.append(try storedTable(named: holder.table.storage).id)
        continue
      }
      guard copy?.keepsRows != false, !StorageName.isRestored(holder.table.storage) else { throw Problem.reset(table) }
      members.through = min(members.through ?? Self.present, Timestamp(holder.start.rawValue - 1))
      pending += try retiredHolders(copy?.sources.filter { seen.insert($0).inserted } ?? [], transaction)
    }
    members.tables.sort()
    return members
  }

  /// Returns a table with its leaves, as they are now or were when it was dropped.
  private func finalState(of oid: OID, _ transaction: SQLTransaction) throws -> (TableDescriptor, [Holder]) {
    if let table = transaction.stored.table(oid) {
      return (table, try currentHolders(transaction.stored.leaves(of: table), transaction))
    }
    guard let record = try sources.lastRecord(of: oid, transaction),
      let ids = record.table.isPartitioned ? record.leaves : record.table.storageID.map({ [$0] })
    else { throw Problem.droppedChangesAreGone }
    return (record.table, try retiredHolders(ids, transaction))
  }

  private func currentHolders(_ leaves: [TableDescriptor], _ transaction: SQLTransaction) throws -> [Holder] {
    let catalog = try transaction.catalogTable()
    // Named storage has no claim. It becomes a partition only with a reset.
    var holders = leaves.filter { $0.storageID == nil }.map { Holder(table: $0, start: .zero) }
    let claimed = leaves.filter { $0.storageID != nil }
    guard !claimed.isEmpty else { return holders }
    let keys = claimed.compactMap { $0.storageID }.map { catalog.key(.claim($0)) }
    for (leaf, claim) in zip(claimed, try transaction.storage.inspect(keys, .snapshot)) {
      guard claim.row != nil, let start = claim.version else { throw StaleCatalog() }
      holders.append(Holder(table: leaf, start: start))
    }
    return holders
  }

  private func retiredHolders(_ ids: [OID], _ transaction: SQLTransaction) throws -> [Holder] {
    guard !ids.isEmpty else { return [] }
    call.node.leaveLane()
    let catalog = try transaction.catalogTable()
    return try transaction.storage.inspect(ids.map { catalog.key(.retired($0)) }, .snapshot).map { state in
      guard let row = state.row else { throw Problem.droppedChangesAreGone }
      let record = try RetiredTable(json: Array(KeyValueTable.value(in: row)))
      return Holder(table: record.table, start: try sources.start(of: record, in: state, transaction) ?? .zero)
    }
  }

  /// Finds a stored table that may have been dropped. Throws `cursor-too-old` once it has been removed.
  private func storedTable(named name: String) throws -> Table {
    func find() -> Table? {
      let directory = call.node.engine.directory
      return directory.table(named: name) ?? directory.retained.last { $0.name === name }
    }
    if let table = find() { return table }
    try call.node.perform(.refreshDirectory)
    guard let table = find() else { throw Problem.droppedChangesAreGone }
    return table
  }
}

extension FeedCursor {
  /// Whether a page is what the node would have returned for this cursor's stored tables.
  func permits(_ page: FeedPage) -> Bool {
    let through = page.cursor.round?.through ?? page.cursor.after
    return storedTables == page.cursor.storedTables && through <= members?.through ?? through
  }

  /// Returns a page that it `permits`, whose cursor continues in the same stored tables as this one.
  func adopting(_ page: FeedPage) -> FeedPage {
    guard table != page.cursor.table || members != page.cursor.members else { return page }
    var cursor = page.cursor
    if table != cursor.table || (members == nil) != (cursor.members == nil) { cursor.renewAt = .zero }
    cursor.table = table
    cursor.members = members
    return FeedPage(page.events, cursor: cursor, isLast: page.isLast, ranges: page.ranges)
  }
}

extension Problem {
  fileprivate static func reset(_ table: TableDescriptor) -> Problem {
    .cursorTooOld(
      because: "table \(table.name) or one of its partitions was truncated, rewritten, attached, detached or dropped")
  }
}
