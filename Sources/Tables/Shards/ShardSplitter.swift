import FSPrimitives
import FSSchema
import FSStore

/// Applies a split incrementally (Docs/Decisions/0029). The departing rows are read once to compute their share of the
/// totals, and their pages are then moved to the child's tree. Old versions and records are not ordered by
/// row key, so both shards get all of them and they expire normally.
///
/// The parent does not change before the last step, so after a crash the split simply restarts.
package final class ShardSplitter {
  private static let stepBytes = 512 << 10

  package let child: ShardID
  /// Whether a local replica of the child is waiting for the rows. If false, the rows are discarded. While true, the
  /// splitter owns the child's tree, which must start empty.
  package var fillsChild = false
  private let parent: ShardMachine
  private let table: Table
  private let key: [UInt8]
  /// The state key at which reading resumes; nil when reading is complete.
  private var next: [UInt8]?
  private var rows = (count: UInt64(0), bytes: UInt64(0), hash: UInt64(0))
  private var copiedHash: UInt64 = 0

  /// Creates a splitter for a command to which `parent` replied `.splitPending`.
  package init(_ command: UnsafeRawBufferPointer, of parent: ShardMachine) {
    var reader = ByteReader(command, offset: 2)
    guard case .split(let key, let child)? = (try? SplitMergeCommand(from: &reader))?.step,
      let table = parent.catalog.allTables.first
    else {
      preconditionFailure("ShardSplitter requires a split command")
    }
    (self.parent, self.table, self.key, self.child) = (parent, table, key, child)
    next = StateKey.rowPrefix(table.id) + key
  }

  /// Does a bounded amount of work and returns true once the split is applied. Throws like `ShardMachine.apply`, in
  /// which case the caller retries.
  package func step(_ store: Store) throws(PrepareFailure) -> Bool {
    defer { store.endWrite() }
    if let start = next {
      var copies: [ShardMachine.Entry] = []
      let rest: [UInt8]?
      do throws(PageMissing) { rest = try read(from: start, &copies, store) } catch {
        guard let last = copies.last else { throw .missing(error) }
        rest = last.key + [0]
      }
      try append(copies, store)
      next = rest
      if rest != nil { return false }
      store.endWrite()
    }
    try cut(store)
    return true
  }

  /// The child's state machine, available once the split is applied.
  package private(set) var childMachine: ShardMachine?

  /// Counts rows, advancing `next` past each one, and collects the other entries. Returns the key at which to resume.
  private func read(from start: [UInt8], _ copies: inout [ShardMachine.Entry], _ store: Store) throws(PageMissing)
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
        rows = (
          rows.count + 1, rows.bytes + UInt64(key.count + value.count), rows.hash &+ entryHash(key: key, value: value)
        )
        next?.removeAll(keepingCapacity: true)
        next?.append(contentsOf: key)
        next?.append(0)
      } else {
        guard fillsChild else { return nil }
        copies.append(.init(key: Array(key), value: Array(value)))
      }
      isOn = try cursor.next()
    }
    return nil
  }

  private func append(_ copies: [ShardMachine.Entry], _ store: Store) throws(PrepareFailure) {
    guard !copies.isEmpty else { return }
    try copies.flatMap { $0.key + $0.value }.withBytes { (all) throws(PrepareFailure) in
      var offset = 0
      let rows = copies.map { entry in
        defer { offset += entry.byteCount }
        return AppendRow(
          key: all.part(offset, entry.key.count), value: all.part(offset + entry.key.count, entry.value.count))
      }
      try rows.withUnsafeBufferPointer { (rows) throws(PrepareFailure) in
        do throws(AppendFailure) { try store.prepareAppend(child, rows) } catch {
          guard case .notPrepared(let failure) = error else { preconditionFailure("entries of a tree are in order") }
          throw failure
        }
        store.append(child, rows)
      }
    }
    for entry in copies { copiedHash &+= entry.hash }
  }

  private func cut(_ store: Store) throws(PrepareFailure) {
    try (StateKey.rowPrefix(table.id) + key).withBytes { (from) throws(PrepareFailure) in
      try StateKey.rowsEnd.withBytes { (to) throws(PrepareFailure) in
        guard rows.count > 0 else { return }
        if fillsChild {
          try store.prepareMoveRange(parent.shard, from: from, to: to, into: child)
          store.moveRange(parent.shard, from: from, to: to, into: child, rows: rows.count, bytes: rows.bytes)
        } else {
          try store.prepareDeleteRange(parent.shard, from: from, to: to)
          store.deleteRange(parent.shard, from: from, to: to, rows: rows.count, bytes: rows.bytes)
        }
      }
    }
    let (left, right) = parent.span.split(at: key)
    var totals = parent.totals
    (totals.rows, totals.stateHash) = (rows.count, rows.hash &+ copiedHash)
    if fillsChild { childMachine = ShardMachine(table, shard: child, totals: totals, span: right, beside: parent) }
    parent.shrink(to: left, without: rows.count, hash: rows.hash)
  }
}
