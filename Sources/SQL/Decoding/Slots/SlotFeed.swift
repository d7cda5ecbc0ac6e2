import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Thrown when the changes that a slot needs are gone.
struct SlotLoss: Error {
  /// A sentence for the user.
  var cause =
    "Its changes have exceeded change-retention-size or the free disk space, or the cluster was promoted, restored or recovered."

  /// Returns the error for the slot's consumer.
  func error(for slot: String) -> SQLError {
    SQLError(
      .objectNotInPrerequisiteState, "cannot read from logical replication slot \"\(slot)\"",
      detail: "The slot has been invalidated. " + cause,
      hint: "Drop the slot, create it again, and copy the tables again.")
  }
}

/// The changes of one database that get LSNs, a page at a time.
///
/// Whether a change counts depends only on itself and its stored table's name, so all readers agree without consulting a catalog.
/// **This choice is a stored format:** another one would renumber the transactions that slots have yet to confirm.
struct SlotFeed {
  private let node: NodeClient
  private let catalogName: String
  private var cursor = FeedCursor()
  /// Whether everything has been returned that was committed before the first page.
  private(set) var hasCaughtUp = false

  private static let copiesKey: [UInt8] = Array(StorageCopies.key.utf8) + KeyValueTable.keyTerminator

  /// With `table`, the feed has only that stored table.
  init(
    _ slot: SlotRecord, of database: DatabaseDescriptor, after start: Timestamp, table: TableID? = nil,
    _ node: NodeClient
  ) {
    self.node = node
    catalogName = database.catalogName
    cursor.subscription = slot.subscription
    cursor.table = table
    cursor.after = start
    // The node then returns empty rounds too, so a call never waits for long.
    cursor.follows = false
  }

  /// Visits the next changes, which are in order only for each row. Returns the checkpoint if they end a round. Throws `SlotLoss`.
  mutating func readPage(_ visit: (RowChange, Table, DateTime) throws -> Void) throws -> Timestamp? {
    try node.checkInterrupt()
    let reply = try node.passToNode(.feed(.next(cursor)))
    if let problem = reply.problem {
      if problem.code == .cursorTooOld || problem.code == .subscriptionNotFound { throw SlotLoss() }
      throw node.error(for: .problem(problem))
    }
    guard let page = reply.page else { preconditionFailure("the call returns a page") }
    var last: (table: TableID, kind: Kind)?
    for case .change(let change, let table, let time) in page.events {
      node.charge(work: 8)
      if last?.table != table.id { last = (table.id, kind(of: table)) }
      if let last, Self.counts(change, in: last.kind) { try visit(change, table, time) }
    }
    let hasAdvanced = page.cursor.after > cursor.after
    cursor = FeedCursor(skippingChunksAfter: page)
    hasCaughtUp = hasCaughtUp || page.isLast
    if hasAdvanced, !hasCaughtUp { cursor.pollAt = .zero }
    return cursor.round == nil ? cursor.after : nil
  }

  private enum Kind { case typed, rowsOrIndex, catalog, service }

  private func kind(of table: Table) -> Kind {
    guard !StorageName.isTyped(table.name) else { return .typed }
    guard KeyValueTable.isMetadata(table.name) else { return .rowsOrIndex }
    return table.name == catalogName ? .catalog : .service
  }

  private static func counts(_ change: RowChange, in kind: Kind) -> Bool {
    let key = change.key
    switch kind {
    case .typed: return true
    case .rowsOrIndex: return !TableLayout.isChunk(key: key)
    case .service: return false
    case .catalog:
      if case .object? = CatalogKey(encoded: key[...]) { return true }
      return key == copiesKey || change.note != nil
    }
  }
}

extension RowChange {
  /// The number of changes for which a change of the `SlotFeed` counts. Throws XX001.
  func countedChanges() throws -> Int { try note.map { try ChangeRecordPage(text: $0).recordCount } ?? 1 }
}
