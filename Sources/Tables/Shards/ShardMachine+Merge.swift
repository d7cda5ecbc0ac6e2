// A merge: the right shard freezes, its rows and outcomes of writes go through the left one's log in pieces, and with the last piece the
// left one's span grows over them (Docs/Decisions/0029).

import Primitives
import Store

extension ShardMachine {
  func reshape(_ reader: inout ByteReader, _ store: Store) throws(PrepareFailure) -> Reply {
    guard !catalog.isOfSystem, let order = try? Reshape(from: &reader), reader.isAtEnd else { return .malformed }
    guard order.epoch == span.epoch, !span.isFrozen, let table = catalog.allTables.first else { return .reshaped }
    var next = span.fenced
    switch order.step {
    case .fence: break
    case .split(let key, _): if span.canSplit(at: key) { return .cutWanted }
    case .freeze: next.isFrozen = totals.history.records == 0
    case .absorb(let bytes):
      guard let piece = try? MergePiece(bytes), fits(piece, table) else { return .malformed }
      try absorb(piece, store)
      guard piece.isLast else { return .reshaped }
      next = span.extended(to: piece.span.end)
      room.staging.history.horizon = max(totals.history.horizon, piece.horizon)
    }
    room.staging.catalogChanges.append(.spanSet(next))
    return .reshaped
  }

  private func fits(_ piece: MergePiece, _ table: Table) -> Bool {
    var audit = StateAudit(catalog)
    return !span.end.isEmpty && piece.span.start == span.end
      && piece.entries.allSatisfy { entry in
        let found = entry.key.withBytes { key in entry.value.withBytes { audit.take(key: key, value: $0) } }
        return found == .row(table.id)
          ? !span.holds(entry.key.dropFirst(StateKey.rowPrefixBytes)) : found == .history && entry.isMerged
      }
  }

  private func absorb(_ piece: MergePiece, _ store: Store) throws(PrepareFailure) {
    room.staging.isBatch = true
    for entry in piece.entries {
      guard entry.key[0] == StateKey.rowKind else {
        try absorbRecord(entry, clock: piece.clock, store)
        continue
      }
      try entry.key.withBytes { (key) throws(PrepareFailure) in
        let old = try find(key, store)?.hash
        let start = room.staging.appendNote { $0.append(contentsOf: entry.value) }
        try room.staging.put(key, valueStart: start, old: old, shard: shard, store: store)
      }
    }
  }

  /// Of a frozen shard: at most `count` entries from the state key `start` on, for `Reshape.Step.absorb`; and where the next piece begins.
  /// `present` is the version of the last command applied.
  package func piece(from start: [UInt8], count: Int, present: Timestamp, store: Store) throws(PageMissing) -> (
    bytes: [UInt8], next: [UInt8]?
  ) {
    var piece = MergePiece(
      span: span, horizon: totals.history.isKept ? totals.history.horizon : present, clock: totals.idempotency.clock)
    let cursor = try store.cursor(shard)
    var isOn = try (start.isEmpty ? [0] : start).withBytes { (key) throws(PageMissing) in
      try cursor.seek(atOrAfter: key)
    }
    var bytes = 0
    while isOn, try cursor.key()[0] < IdempotencyRecord.expiryKind {
      let entry = Entry(key: Array(try cursor.key()), value: Array(try cursor.value()))
      bytes += entry.byteCount
      if piece.entries.count == count || !piece.entries.isEmpty && bytes > 256 << 10 {
        return (piece.encoded, entry.key)
      }
      if entry.isMerged { piece.entries.append(entry) }
      isOn = try cursor.next()
    }
    piece.isLast = true
    return (piece.encoded, nil)
  }
}

extension ShardMachine.Entry {
  /// Expiries are made anew, and there is no history.
  fileprivate var isMerged: Bool {
    [StateKey.rowKind, IdempotencyRecord.ofRowKind, IdempotencyRecord.ofSlotKind].contains(key[0])
  }
}
