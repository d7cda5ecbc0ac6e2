import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Decodes the changes of one stored table as those of the table that a feed shows: the same one, or a table above it.
final class StoredRows {
  /// Has the name, the scope and the policies.
  let source: FeedSource
  private let mapping: ColumnMapping
  private let layout: TableLayout
  /// The changes from `start` on and before `end` are those of the table.
  private let start: Timestamp?
  private let end: Timestamp?
  private var watchedLayout: TableLayout?

  /// Has the columns of the decoded rows. See `ColumnMapping.table`.
  var table: RowTable { mapping.table }

  init(
    _ mapping: ColumnMapping, in stored: Table, shownAs source: FeedSource, from start: Timestamp?, to end: Timestamp?
  ) {
    self.source = source
    self.mapping = mapping
    self.start = start
    self.end = end
    layout = TableLayout(mapping.holder, index: mapping.holder.primaryKey, in: stored)
  }

  /// Whether the policies of `source` can be applied to the decoded rows.
  var hasCurrentColumns: Bool { table === source.table }

  /// Whether the changes at a timestamp count. They do not if their own transaction has truncated or dropped the table, if a snapshot finds
  /// storage that has yet to be removed, or if a restore or an online rewrite was still filling the storage.
  func isInUse(at timestamp: Timestamp) -> Bool { timestamp >= start ?? .zero && end.map { timestamp < $0 } ?? true }

  /// Whether a change is that of a part of a large value, which is never sent.
  func isChunk(_ change: RowChange) -> Bool { layout.table.typedStorage == nil && TableLayout.isChunk(key: change.key) }

  /// See `FeedValues.expect`.
  func announce(_ change: RowChange, to values: FeedValues) {
    if !isChunk(change) { values.expect(change, in: layout) }
  }

  /// Returns the rows before and after a change, in the columns of `table`. See `FeedValues.rows`.
  func rows(of change: RowChange, snapshot: Timestamp?, _ values: FeedValues) throws -> [[Datum]?] {
    let rows = try values.rows(of: change, in: layout, snapshot: snapshot)
    return rows.map { row in row.map { mapping.apply(to: $0) } }
  }

  /// Returns the key of a change in the encoding of the watchers' ranges, without a table's prefix. `row` is one of its rows.
  func watchedKey(of change: RowChange, row: [Datum], isHashed: Bool) -> [UInt8] {
    let holder = layout.table
    let isOwn = holder.oid == source.table.descriptor.oid
    guard !isOwn || holder.typedStorage == nil && holder.isHashed != isHashed else { return change.key }
    // Such a table is watched as a whole. A partition's own key could start with the mark of a chunk, which is outside that range.
    guard source.table.descriptor.primaryKey != nil else { return [0] + change.key }
    let watched = watchedLayout ?? WatchedKeys.layout(of: table.descriptor, isHashed: isHashed, in: layout.stored)
    watchedLayout = watched
    // Only a key of nearly the greatest size has no other encoding. The watchers of the whole table still get its change.
    guard let key = watched.uniqueKey(watched.keyPositions.map { row[$0] }) else { return change.key }
    return Array(key.dropFirst(StateKey.rowPrefixBytes))
  }
}
