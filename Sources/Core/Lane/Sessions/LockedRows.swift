import FSAPI
import FSEncoding
import FSSchema
import FSTables

/// The contents of the rows that a session's transaction has last locked by requests. An UPDATE after SELECT FOR UPDATE thus needs no
/// second round trip (Docs/Internals/Locks.md).
///
/// Nothing has to invalidate a row. It is used only while the `WriteBuffer` shows a lock on the same version that excludes all writers.
/// If the shard has lost that lock, the commit fails, as it does for a row that has been written.
final class LockedRows {
  /// Oldest first. Most rows are written and never looked up, so adding has to be cheaper than finding.
  private var rows: [(key: [UInt8], state: RowState)] = []
  private(set) var byteCount = 0

  private static let bytesMax = 64 << 10
  /// A statement that locks more rows is unlikely to be followed by one for each of them.
  private static let keysMax = 64

  /// Keeps the rows that a lock has returned.
  static func keep(_ states: [RowState], of keys: [[UInt8]], _ lock: SessionLock, in transaction: Transaction) {
    guard keys.count <= keysMax else { return }
    for (key, state) in zip(keys, states) { keep(state, of: key, lock.mode, in: transaction) }
  }

  static func keep(_ state: RowState, of key: [UInt8], _ mode: LockMode, in transaction: Transaction) {
    guard !mode.isValidatedByHolder, state.row != nil, !state.isOwn, !SchemaEpoch.isSchemaKey(key) else { return }
    let kept = transaction.lockedRows ?? LockedRows()
    transaction.lockedRows = kept
    kept.add(state, at: key)
  }

  private func add(_ state: RowState, at key: [UInt8]) {
    let bytes = key.count + (state.row?.count ?? 0) + WriteBuffer.entryBytes
    guard bytes <= Self.bytesMax else { return }
    if byteCount + bytes > Self.bytesMax {
      rows = []
      byteCount = 0
    }
    if rows.isEmpty { rows.reserveCapacity(4) }
    rows.append((key, state))
    byteCount += bytes
  }

  private func state(of key: [UInt8]) -> RowState? {
    rows.indices.last { position in withBytes(rows[position].key, key) { $0.equals($1) } }.map { rows[$0].state }
  }

  /// Returns what a lock would return, or nil if that needs a request.
  static func state(of key: [UInt8], _ lock: SessionLock, in transaction: Transaction, _ lane: Lane) -> RowState? {
    // A transaction with an anchor may have stored a write of the row, which leaves the version as it is.
    guard transaction.anchor == nil, let entry = transaction.buffer[key], entry.mode.covers(lock.mode) else {
      return nil
    }
    if entry.isWritten { return entry.state }
    guard !entry.mode.isValidatedByHolder, let state = transaction.lockedRows?.state(of: key),
      let version = state.version, version == entry.version,
      lock.ignoresSnapshot || version <= transaction.snapshot ?? version,
      // Background work locks a row of a catalog again in order to learn that it still has the lock.
      let table = lane.catalog.table(StateKey.table(of: key)), !KeyValueTable.isMetadata(table.name)
    else { return nil }
    return state
  }

  /// Like `state`, for all keys or none.
  static func states(of keys: [[UInt8]], _ lock: SessionLock, in transaction: Transaction, _ lane: Lane) -> [RowState]?
  {
    guard transaction.lockedRows != nil, keys.count <= keysMax else { return nil }
    let states = keys.compactMap { state(of: $0, lock, in: transaction, lane) }
    return states.count == keys.count ? states : nil
  }
}
