import FSAPI
import FSPrimitives
import FSSchema
import FSTables

// Direct reads within a session's transaction. `DirectReads` knows only committed rows, so the transaction is considered here.

extension NodeSession: LocalReads {
  package func takeLocalSnapshot(of tables: [TableID], in name: SessionRequest.Slot) -> Timestamp? {
    let reads = components.directReads
    guard
      let timestamp = reads.localSnapshot(of: tables)
        ?? (reads.copies.isEmpty ? nil : reads.localSnapshot(usingCopiesOf: tables))
    else { return nil }
    components.heldSnapshots.hold(timestamp, with: slot(name).hold)
    return timestamp
  }

  package func releaseSnapshot(in name: SessionRequest.Slot) { slot(name).releaseSnapshot() }

  package func mayHaveWrites(in range: KeyRange, of name: SessionRequest.Slot) -> Bool {
    guard let transaction = slot(name).transaction else { return true }
    return !transaction.allowsDirectReads(of: StateKey.table(of: range.lower))
      || transaction.buffer.hasWrites(in: range)
  }

  package func committedRow(_ key: UnsafeRawBufferPointer) -> DirectRow {
    components.directReads.row(key, at: nil)
  }

  /// A transaction writes a catalog's version only when it checks none any more, so its own writes do not matter.
  package func hasRow(_ key: [UInt8], equalTo row: [UInt8]?, at timestamp: Timestamp?) -> Bool {
    components.lane.budget.noteStatement(of: id)
    return components.directReads.hasRow(key, equalTo: row, at: timestamp)
      || components.leases.confirm(key, hasRow: row, at: timestamp)
  }

  package func get(
    _ key: UnsafeRawBufferPointer, at timestamp: Timestamp?, in name: SessionRequest.Slot,
    visit: (UnsafeRawBufferPointer?) throws -> Void
  ) rethrows -> Bool {
    if let transaction = slot(name).transaction {
      guard transaction.allowsDirectReads(of: StateKey.table(of: key)) else { return false }
      if transaction.buffer.writeBytes > 0, let state = transaction.buffer[key]?.state, state.isOwn {
        guard state.row?.count ?? 0 <= DirectReader.rowBytesMax else { return false }
        if let row = state.row { try row.withUnsafeBytes(visit) } else { try visit(nil) }
        return true
      }
    }
    switch components.directReads.row(key, at: timestamp) {
    case .declined: return false
    case .missing: try visit(nil)
    case .found(let row, _): try visit(row)
    }
    return true
  }

  package func scan(_ range: KeyRange, at timestamp: Timestamp, in name: SessionRequest.Slot, into block: RowBlock)
    -> DirectScan
  {
    guard slot(name).transaction?.allowsDirectScans ?? true else { return .declined }
    let outcome = range.borrowed { components.directReads.scan($0, at: timestamp, into: block) }
    components.lane.budget.noteRead(rows: block.count, of: id)
    return outcome
  }

  package func readAhead(_ range: KeyRange, at timestamp: Timestamp, in name: SessionRequest.Slot) -> Bool {
    guard slot(name).transaction?.allowsDirectScans ?? true else { return false }
    return components.directReads.readAhead(range, at: timestamp)
  }

  package func get(
    _ keys: RowBlock, from start: Int, at timestamp: Timestamp, in name: SessionRequest.Slot, into block: RowBlock
  )
    -> Int
  {
    guard slot(name).transaction?.allowsDirectScans ?? true else { return start }
    return components.directReads.rows(keys, from: start, at: timestamp, into: block)
  }

  package func isUnchanged(_ tables: [TableID], during period: ClosedRange<Timestamp>) -> Bool? {
    components.directReads.isUnchanged(tables, during: period)
  }
}
