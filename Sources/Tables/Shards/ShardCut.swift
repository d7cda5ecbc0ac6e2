import Primitives
import Store

/// A split while it is applied (Docs/Decisions/0029). The rows that leave are read once, for their share of the totals, and change trees with
/// their pages. Older versions and outcomes of writes are in no order of keys: both shards get all of them, and they age away.
///
/// Nothing of the parent changes before the last step, so after a crash it begins anew.
package final class ShardCut {
  private static let stepBytes = 512 << 10

  package let child: ShardID
  /// False: the child has no replica here that waits for the rows, and they are thrown away. While true, its tree is this one's to fill,
  /// and empty at first.
  package var fillsChild = false
  private let parent: ShardMachine
  private let table: Table
  private let key: [UInt8]
  /// The state key at which reading goes on; nil: it has ended.
  private var next: [UInt8]?
  private var rows = (count: UInt64(0), bytes: UInt64(0), hash: UInt64(0))
  private var copiedHash: UInt64 = 0

  /// Of a command to which `parent` has answered `.cutWanted`.
  package init(_ command: UnsafeRawBufferPointer, of parent: ShardMachine) {
    var reader = ByteReader(command, offset: 2)
    guard case .split(let key, let child)? = (try? Reshape(from: &reader))?.step,
      let table = parent.catalog.allTables.first
    else {
      preconditionFailure("only a split wants a cut")
    }
    (self.parent, self.table, self.key, self.child) = (parent, table, key, child)
    next = StateKey.rowPrefix(table.id) + key
  }

  /// Does a bounded share of the work. True when the split is applied. Throws as `ShardMachine.apply` does; call it again then.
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

  /// What executes the child's commands, once the split is applied.
  package private(set) var born: ShardMachine?

  /// Counts rows, moving `next` behind each, and collects what is no row. Returns where to go on.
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
      try StateKey.behindRows.withBytes { (to) throws(PrepareFailure) in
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
    if fillsChild { born = ShardMachine(table, shard: child, totals: totals, span: right, beside: parent) }
    parent.shrink(to: left, without: rows.count, hash: rows.hash)
  }
}
