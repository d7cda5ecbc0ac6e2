import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Applies a split or a detach incrementally (Docs/Decisions/0029 and 0049). The departing rows' share of the totals comes from
/// the shard's `SplitTally`, and the child's other entries from a `SplitCopy`. Both are normally prepared while the shard serves,
/// and the splitter does only what they have left. The pages of the rows are then moved to the child's tree.
///
/// The parent does not change before the last step, so after a crash the split simply restarts.
package final class ShardSplitter {
  /// What is left of the parent after the split.
  struct Remainder {
    let span: ShardSpan
    let totals: ShardTotals
    /// The table that has left a shared shard.
    let detachedTable: TableID?
    /// The counted parts that stay, if there are several.
    let tally: SplitTally?
  }

  /// What one step reads of the rows that are not counted yet.
  private static let countedBytesPerStep = 512 << 10
  /// What one step copies. Old versions can be so small that this is several thousand entries, which must fit into a turn.
  private static let copiedBytesPerStep = 128 << 10

  package let child: ShardID
  /// Fills the tree of the child's local replica. Nil if no replica is waiting for the rows, which are then discarded.
  package var copy: SplitCopy?
  private let parent: AppliedState
  private let table: Table
  /// The state keys of the departing rows, and the spans of both shards afterwards.
  private let range: (from: [UInt8], to: [UInt8])
  private let spans: (left: ShardSpan, right: ShardSpan)
  private var tally: SplitTally
  /// The number of rows, and of other entries, that this split has read while the shard was blocked.
  package private(set) var rowsRead = 0
  package private(set) var entriesCopied = 0

  /// Creates a splitter for a command to which `parent` replied `.splitPending`.
  init(_ command: UnsafeRawBufferPointer, of parent: AppliedState) {
    var reader = ByteReader(command, offset: 2)
    switch ((try? SplitMergeCommand(from: &reader))?.step, parent.catalog.ownTable) {
    case (.split(let key, let child)?, let table?):
      (self.table, self.child, spans) = (table, child, parent.span.split(at: key))
      range = (StateKey.rowPrefix(table.id) + key, StateKey.rowsEnd(of: table.id))
    case (.detach(let id, let child)?, _):
      guard let table = parent.catalog.table(id) else { preconditionFailure("a table is detached from its own shard") }
      (self.table, self.child, spans) = (table, child, (parent.span.inNextEpoch, ShardSpan().inNextEpoch))
      range = (StateKey.rowPrefix(id), StateKey.rowsEnd(of: id))
    default: preconditionFailure("ShardSplitter requires a split or detach command")
    }
    self.parent = parent
    tally = SplitTally.covering(range.from, kept: parent.tally)
  }

  /// The state key of the first departing row, or a prefix of it.
  package var from: [UInt8] { range.from }
  package var fillsChild: Bool { copy != nil }
  /// Whether an earlier split or detach has counted the departing rows.
  package var usesInheritedTally: Bool { tally.from != range.from }

  /// Does a bounded amount of work and returns nil until the rows have left the parent's tree. Throws like
  /// `ShardMachine.apply`, in which case the caller retries.
  func step(_ store: Store) throws(PrepareFailure) -> Remainder? {
    defer { store.endWrite() }
    guard try countRows(store), try finishCopy(store) else { return nil }
    return try cut(store)
  }

  /// The child's initial state, available once the split has filled its tree.
  private(set) var filledChild:
    (table: Table, totals: ShardTotals, span: ShardSpan, fence: TableFence, tally: SplitTally?)?

  /// Returns true once the tally is complete.
  private func countRows(_ store: Store) throws(PrepareFailure) -> Bool {
    guard !tally.isComplete else { return true }
    let countedBefore = tally.totals.count
    defer { rowsRead += Int(tally.totals.count - countedBefore) }
    let shard = ShardView(state: parent, store: store)
    do throws(PageMissing) {
      try tally.read(until: tally.progress + Int64(Self.countedBytesPerStep), in: shard)
    } catch { throw .missing(error) }
    return tally.isComplete
  }

  /// Returns true once the child has all entries other than rows.
  private func finishCopy(_ store: Store) throws(PrepareFailure) -> Bool {
    guard let copy else { return true }
    let readBefore = copy.entriesRead
    defer { entriesCopied += copy.entriesRead - readBefore }
    do throws(SplitCopy.Stall) {
      return try copy.step(store, bytesMax: Self.copiedBytesPerStep) && copy.hasReadAll
    } catch { throw error.failure }
  }

  /// Returns the entry that defines the table, if the parent's tree has one.
  private func definition(_ store: Store) throws(PrepareFailure) -> TreeEntry? {
    guard parent.totals.tables.entries > 0, case let key = TableKey.definition(table.id) else { return nil }
    return try staging { () throws(PageMissing) in
      try ShardView(state: parent, store: store).get(key).map { TreeEntry(key: key, value: Array($0)) }
    }
  }

  private func cut(_ store: Store) throws(PrepareFailure) -> Remainder {
    let definition = try definition(store)
    let (rows, parentTally, childTally) = tally.divided(at: range.from)
    try withBytes(range.from, range.to) { (from, to) throws(PrepareFailure) in
      try withBytes(definition?.key ?? [], definition?.value ?? []) { (key, value) throws(PrepareFailure) in
        try move(from, to, rows, definition: definition == nil ? nil : (key, value), store)
      }
    }
    let copied = copy?.totals ?? SplitCopy.Totals()
    var (left, right) = (parent.totals, parent.totals)
    (left.rows, left.stateHash) = (left.rows - rows.count, left.stateHash &- rows.hash)
    (right.rows, right.stateHash) = (rows.count, rows.hash &+ copied.hash &+ (definition?.hash ?? 0))
    (right.transactions, right.tables) = (copied.transactions, TableTotals(entries: definition == nil ? 0 : 1))
    right.changes.bytes = copied.changeBytes
    if fillsChild { filledChild = (table, right, spans.right, parent.fences[table.id], childTally) }
    if parent.isShared, let definition {
      (left.stateHash, left.tables.entries) = (left.stateHash &- definition.hash, left.tables.entries - 1)
      left.tables.lastChild = child
    }
    return Remainder(
      span: spans.left, totals: left, detachedTable: parent.isShared ? table.id : nil, tally: parentTally)
  }

  /// Moves or discards the rows in one batch with the table's definition, of which a split leaves a copy behind.
  private func move(
    _ from: UnsafeRawBufferPointer, _ to: UnsafeRawBufferPointer, _ rows: SplitTally.Totals,
    definition: (key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer)?, _ store: Store
  ) throws(PrepareFailure) {
    if let (key, value) = definition {
      if parent.isShared { try store.prepareDelete(parent.shard, key) }
      // After the move, the child's tree may be as tall as the parent's.
      for shard in fillsChild ? [parent.shard, child] : [] {
        try store.prepareWrite(shard, key, valueCount: value.count, forDelete: true)
      }
    }
    if rows.count > 0, fillsChild {
      try store.prepareMoveRange(parent.shard, from: from, to: to, into: child)
      store.moveRange(parent.shard, from: from, to: to, into: child, rows: rows.count, bytes: rows.bytes)
    } else if rows.count > 0 {
      try store.prepareDeleteRange(parent.shard, from: from, to: to)
      store.deleteRange(parent.shard, from: from, to: to, rows: rows.count, bytes: rows.bytes)
    }
    guard let (key, value) = definition else { return }
    if fillsChild { store.put(child, key, value) }
    if parent.isShared { _ = store.delete(parent.shard, key) }
  }
}
