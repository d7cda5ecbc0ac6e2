import FSEncoding
import FSPrimitives
import FSSchema
import FSStore

/// Applies a split or a detach incrementally (Docs/Decisions/0029 and 0049). The departing rows' share of
/// the totals comes from the shard's `SplitTally`, and the rows that it has not counted are read here. Their pages are then
/// moved to the child's tree. Old versions and records are not ordered by row key, so both shards get all of them and they
/// expire normally. The child also gets a copy of its rows' changes. Intents stay, because none of them is on a departing
/// row.
///
/// The parent does not change before the last step, so after a crash the split simply restarts.
package final class ShardSplitter {
  /// What is left of the parent after the split.
  struct Remainder {
    let span: ShardSpan
    let totals: ShardTotals
    /// The table that has left a shared shard.
    let detachedTable: TableID?
  }

  /// The entries that one step copies to the child. A busy shard has millions, so they share one buffer.
  private struct Copies {
    private var bytes: [UInt8] = []
    private var entries: [(start: Int, keyCount: Int, valueCount: Int)] = []

    var isEmpty: Bool { entries.isEmpty }
    var lastKey: [UInt8]? { entries.last.map { Array(bytes[$0.start..<$0.start + $0.keyCount]) } }

    mutating func append(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {
      entries.append((bytes.count, key.count, value.count))
      bytes.appendBytes(key)
      bytes.appendBytes(value)
    }

    func withRows(_ body: (UnsafeBufferPointer<AppendRow>) throws(PrepareFailure) -> Void) throws(PrepareFailure) {
      try bytes.withBytes { (all) throws(PrepareFailure) in
        let rows = entries.map {
          AppendRow(key: all.part($0.start, $0.keyCount), value: all.part($0.start + $0.keyCount, $0.valueCount))
        }
        try rows.withUnsafeBufferPointer { (rows) throws(PrepareFailure) in try body(rows) }
      }
    }
  }

  private static let stepBytes = 512 << 10

  package let child: ShardID
  /// Whether a local replica of the child is waiting for the rows. If false, the rows are discarded. While true, the
  /// splitter owns the child's tree, which must start empty.
  package var fillsChild = false
  private let parent: AppliedState
  private let table: Table
  /// The state keys of the departing rows, and the spans of both shards afterwards.
  private let range: (from: [UInt8], to: [UInt8])
  private let spans: (left: ShardSpan, right: ShardSpan)
  /// The state key at which reading resumes; nil when reading is complete.
  private var next: [UInt8]?
  private var rows: SplitTally.Totals
  /// The number of rows that this split has read while the shard was blocked.
  package private(set) var rowsRead = 0
  private var copied = (hash: UInt64(0), transactions: TransactionTotals(), changeBytes: UInt64(0))

  /// Creates a splitter for a command to which `parent` replied `.splitPending`.
  init(_ command: UnsafeRawBufferPointer, of parent: AppliedState) {
    var reader = ByteReader(command, offset: 2)
    switch ((try? SplitMergeCommand(from: &reader))?.step, parent.catalog.ownTable) {
    case (.split(let key, let child)?, let table?):
      (self.table, self.child, spans) = (table, child, parent.span.split(at: key))
      range = (StateKey.rowPrefix(table.id) + key, StateKey.rowsEnd(of: table.id))
    case (.detach(let id, let child)?, _):
      guard let table = parent.catalog.table(id) else { preconditionFailure("a table is detached from its own shard") }
      (self.table, self.child, spans) = (table, child, (parent.span.fenced, ShardSpan().fenced))
      range = (StateKey.rowPrefix(id), StateKey.rowsEnd(of: id))
    default: preconditionFailure("ShardSplitter requires a split or detach command")
    }
    self.parent = parent
    let start = range.from
    let tally = parent.tally.flatMap { $0.from == start ? $0 : nil } ?? SplitTally(from: start)
    next = tally.next
    rows = tally.totals
  }

  /// Does a bounded amount of work and returns nil until the rows have left the parent's tree. Throws like
  /// `ShardMachine.apply`, in which case the caller retries.
  func step(_ store: Store) throws(PrepareFailure) -> Remainder? {
    defer { store.endWrite() }
    if let start = next {
      var copies = Copies()
      let rest: [UInt8]?
      do throws(PageMissing) { rest = try read(from: start, &copies, store) } catch {
        guard let last = copies.lastKey else { throw .missing(error) }
        rest = last + [0]
      }
      try append(copies, store)
      next = rest
      if rest != nil { return nil }
      store.endWrite()
    }
    return try cut(store)
  }

  /// The child's initial state, available once the split has filled its tree.
  private(set) var filledChild: (table: Table, totals: ShardTotals, span: ShardSpan, fence: TableFence)?

  /// Counts rows, advancing `next` past each one, and collects the other entries. Returns the key at which to resume.
  private func read(from start: [UInt8], _ copies: inout Copies, _ store: Store) throws(PageMissing)
    -> [UInt8]?
  {
    let cursor = try store.cursor(parent.shard)
    var isOn = try start.withBytes { (key) throws(PageMissing) in try cursor.seek(atOrAfter: key) }
    var bytes = 0
    while isOn {
      let (key, value) = try cursor.row()
      guard bytes < Self.stepBytes else { return Array(key) }
      bytes += key.count + value.count
      if key[0] == StateKey.rowKind {
        guard StateKey.hasRowPrefix(key, table.id) else { return StateKey.rowsEnd }
        rows.add(bytes: key.count + value.count, hash: entryHash(key: key, value: value))
        rowsRead += 1
        next?.removeAll(keepingCapacity: true)
        next?.append(contentsOf: key)
        next?.append(0)
      } else {
        guard fillsChild, key[0] < TransactionKey.intentKind else { return nil }
        if key[0] != ChangeKey.kind || isDeparting(ChangeKey.row(of: key)) {
          copies.append(key: key, value: value)
        }
      }
      isOn = try cursor.next()
    }
    return nil
  }

  private func isDeparting(_ row: (table: TableID, key: UnsafeRawBufferPointer)) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.changesLostInSplit.isPlanted { return false }
    #endif
    return row.table == table.id && spans.right.holds(row.key)
  }

  private func append(_ copies: Copies, _ store: Store) throws(PrepareFailure) {
    guard !copies.isEmpty else { return }
    try copies.withRows { (rows) throws(PrepareFailure) in
      do throws(AppendFailure) { try store.prepareAppend(child, rows) } catch {
        guard case .notPrepared(let failure) = error else { preconditionFailure("entries of a tree are in order") }
        throw failure
      }
      store.append(child, rows)
      for row in rows {
        copied.hash &+= entryHash(key: row.key, value: row.value)
        if row.key[0] == ChangeKey.kind { copied.changeBytes += UInt64(row.key.count + row.value.count) }
        guard row.key[0] == TransactionKey.recordKind else { continue }
        copied.transactions.count(key: row.key, valueBytes: row.value.count)
      }
    }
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
    try withBytes(range.from, range.to) { (from, to) throws(PrepareFailure) in
      try withBytes(definition?.key ?? [], definition?.value ?? []) { (key, value) throws(PrepareFailure) in
        try move(from, to, definition: definition == nil ? nil : (key, value), store)
      }
    }
    var (left, right) = (parent.totals, parent.totals)
    (left.rows, left.stateHash) = (left.rows - rows.count, left.stateHash &- rows.hash)
    (right.rows, right.stateHash) = (rows.count, rows.hash &+ copied.hash &+ (definition?.hash ?? 0))
    (right.transactions, right.tables) = (copied.transactions, TableTotals(entries: definition == nil ? 0 : 1))
    right.changes.bytes = copied.changeBytes
    if fillsChild { filledChild = (table, right, spans.right, parent.fences[table.id]) }
    if parent.isShared, let definition {
      (left.stateHash, left.tables.entries) = (left.stateHash &- definition.hash, left.tables.entries - 1)
      left.tables.lastChild = child
    }
    return Remainder(span: spans.left, totals: left, detachedTable: parent.isShared ? table.id : nil)
  }

  /// Moves or discards the rows in one batch with the table's definition, of which a split leaves a copy behind.
  private func move(
    _ from: UnsafeRawBufferPointer, _ to: UnsafeRawBufferPointer,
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
