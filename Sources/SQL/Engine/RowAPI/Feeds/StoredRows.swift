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
  /// Has the columns of the decoded rows. It is that of `source`, unless its columns cannot be found in retired storage.
  let table: RowTable
  private let layout: TableLayout
  /// The position in a stored row of each column of `table`. Nil if they are in the same order.
  private let positions: [Int]?
  /// The changes from `start` on and before `end` are those of the table.
  private let start: Timestamp?
  private let end: Timestamp?
  private var watchedLayout: TableLayout?

  /// For storage that is in use in the catalog of `source`. Returns nil if its table has other columns, because it has been detached.
  init?(of holder: TableDescriptor, in stored: Table, shownAs source: FeedSource) {
    let shown = source.table.descriptor
    let isOwn = holder.oid == shown.oid
    if isOwn || holder.hasSameColumns(as: shown) {
      positions = nil
    } else {
      guard holder.columns.count == shown.columns.count, let found = try? holder.positions(ofColumnsOf: shown),
        zip(found, shown.columns).allSatisfy({ holder.columns[$0].type == $1.type })
      else { return nil }
      positions = found
    }
    self.source = source
    table = source.table
    layout = TableLayout(holder, index: holder.primaryKey, in: stored)
    start = isOwn ? source.start : nil
    end = source.end?.timestamp
  }

  /// For any storage. `own` is its source.
  init(of own: FeedSource, in stored: Table, shownAs source: FeedSource) {
    let holder = own.table.descriptor
    let shown = source.table.descriptor
    self.source = source
    if let (extended, found) = Self.columnsByID(of: holder, in: shown) {
      table = source.table
      layout = TableLayout(extended, index: extended.primaryKey, in: stored)
      positions = found.elementsEqual(extended.columns.indices) ? nil : found
    } else {
      // Names alone do not identify columns across catalogs, because they can be renamed.
      let isAligned = holder.hasSameColumns(as: shown)
      table = isAligned && (holder.storage === shown.storage || shown.typedStorage == nil) ? source.table : own.table
      layout = TableLayout(holder, index: holder.primaryKey, in: stored)
      positions = nil
    }
    start = own.start
    end = own.end?.timestamp
  }

  /// Returns the descriptor of former storage with the columns that have been added since, and the position in it of each shown column.
  ///
  /// An online rewrite keeps the ids of columns, also in generated partitions. Returns nil for other tables, or if a type has changed.
  private static func columnsByID(of holder: TableDescriptor, in shown: TableDescriptor) -> (TableDescriptor, [Int])? {
    let sharesIDs = holder.oid == shown.oid || holder.isGeneratedPartition && holder.partitionOf?.parent == shown.oid
    guard sharesIDs, holder.storage !== shown.storage, holder.typedStorage == nil, shown.typedStorage == nil else {
      return nil
    }
    var extended = holder
    extended.columns += shown.columns.filter { $0.id > holder.lastColumn }
    extended.lastColumn = max(holder.lastColumn, shown.lastColumn)
    var positions: [Int] = []
    for column in shown.columns {
      guard let position = extended.columns.firstIndex(where: { $0.id == column.id && $0.type == column.type }) else {
        return nil
      }
      positions.append(position)
    }
    return (extended, positions)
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
    guard let positions else { return rows }
    return rows.map { row in row.map { stored in positions.map { stored[$0] } } }
  }

  /// The positions of the key's columns in a decoded row. A partition can have a key although its table has none.
  var keyPositions: [Int] { source.table.keyPositions.isEmpty ? [] : table.keyPositions }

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
