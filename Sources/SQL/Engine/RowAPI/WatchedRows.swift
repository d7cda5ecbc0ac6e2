import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Applies row-level security to a page of a watch (Docs/Decisions/0221).
///
/// The row before and the row after each change are tested separately, with the present policies for SELECT:
///
///     before    after     the watcher gets
///     shown     shown     the change
///     hidden    shown     an insertion
///     shown     hidden    a deletion
///     hidden    hidden    nothing
struct WatchedRows {
  private let call: RowCall
  private let source: FeedSource

  /// Whether the call may read the table although policies restrict its user. Those of a dropped table cannot be evaluated.
  static func applies(to source: FeedSource, _ call: RowCall) -> Bool {
    guard case .feed(let feed) = call.request.operation else { return false }
    return feed.isForWatchers && source.end == nil && source.table.descriptor.rowSecurity.isEnabled
  }

  /// Whether `applies` is false only because the table has been truncated or rewritten. A new watch would be served.
  static func hasLostStorage(_ source: FeedSource, _ call: RowCall) -> Bool {
    guard case .feed(let feed) = call.request.operation, case .replaced? = source.end else { return false }
    return feed.isForWatchers && source.table.descriptor.rowSecurity.isEnabled
  }

  /// Returns nil unless `applies`. `source` must have been found after the page was read.
  init?(of source: FeedSource, _ call: RowCall) {
    guard Self.applies(to: source, call) else { return nil }
    self.call = call
    self.source = source
  }

  /// Returns what the user may see of the events that follow a checkpoint. Throws `cursor-too-old` if the policies have changed
  /// since then, because the watcher's rows would not be those that it can see now. `decoders` has the events' stored tables.
  func filter(
    _ events: [FeedEvent], after checkpoint: Timestamp, _ decoders: [TableID: StoredRows], _ sources: FeedSources
  ) throws -> [FeedEvent] {
    let table = source.table.descriptor
    let version: Timestamp? = try sources.reading(source.database) { transaction in
      guard try call.statement.policies(of: table, for: nil) != nil else { return nil }
      let key = try transaction.catalogTable().key(.object(table.oid))
      return try transaction.storage.inspect([key], .snapshot)[0].version ?? .zero
    }
    guard let version else { return events }
    if version > checkpoint { try checkPolicies(wereTheSameAt: checkpoint) }
    guard events.contains(where: { $0.tableWithRow != nil }) else { return events }
    return try sources.reading(source.database) { transaction in
      guard transaction.catalog.table(table.oid)?.rowSecurity.revision == table.rowSecurity.revision else {
        throw changedPolicies
      }
      let restrictions = RowRestrictions(call.access, call.statement)
      return try events.compactMap { event in
        switch event {
        case .change(let change, let table, let time):
          try visiblePart(of: change, snapshot: nil, decoders[table.id], restrictions).map { .change($0, table, time) }
        case .row(let row, let table, let time):
          try visiblePart(of: row, snapshot: checkpoint, decoders[table.id], restrictions).map { .row($0, table, time) }
        case .created, .dropped, .checkpoint, .sql: event
        }
      }
    }
  }

  private var changedPolicies: Problem {
    .cursorTooOld(because: "the row-level security of table \(source.table.descriptor.name) has changed")
  }

  private func checkPolicies(wereTheSameAt checkpoint: Timestamp) throws {
    let table = source.table.descriptor
    // A watch by the name of a stored table can be in another database, where the OID means another table.
    guard source.database == call.database else { throw changedPolicies }
    let revision: Int?
    do {
      revision = try call.transaction(.repeatableRead, at: checkpoint) {
        $0.stored.table(table.oid)?.rowSecurity.revision
      }
    } catch let error as SQLError where error.cause?.code == .snapshotTooOld { throw changedPolicies }
    guard revision == table.rowSecurity.revision else { throw changedPolicies }
  }

  private func visiblePart(
    of change: RowChange, snapshot: Timestamp?, _ decoder: StoredRows?, _ restrictions: RowRestrictions
  ) throws -> RowChange? {
    guard let decoder, decoder.hasCurrentColumns else {
      throw Problem.cursorTooOld(
        because: "the policies of table \(source.table.descriptor.name) do not fit its former columns")
    }
    guard !decoder.isChunk(change) else { return change }
    call.node.charge(work: change.translationWork)
    let rows = try decoder.rows(of: change, snapshot: snapshot, FeedValues(call.node, call.statement))
    var visible = change
    if let before = rows[0], try !restrictions.shows(before, of: source.table.descriptor) { visible.before = nil }
    if let after = rows[1], try !restrictions.shows(after, of: source.table.descriptor) { visible.after = nil }
    return visible.before == nil && visible.after == nil ? nil : visible
  }
}
