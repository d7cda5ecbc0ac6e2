import FSSQLTypes
import FSTables

/// Sorts the keys to which the entries of a long index scan point, so that the rows are read and changed in the order of their table.
/// It serves the same purpose as PostgreSQL's bitmap heap scan (Docs/Decisions/0283).
///
///     collecting ── the memory is full, or the scan has ended ──► supplying ── all keys are supplied ──► collecting
///
/// Each portion is one pass through the table, and has up to about 400 000 short keys.
package final class RowKeySorter {
  private var keys = PackedKeys()
  /// The positions of the keys that remain to be supplied, in key order. Empty while keys are collected.
  private var remaining: ArraySlice<Int> = []
  private var memory: MemoryReservation?
  /// The entries of the scan's current run so far.
  private var entryCount = 0

  /// The sort cannot be interrupted.
  private static var portionBytesMax: Int { 16 << 20 }

  package init() {}

  package var isEmpty: Bool { keys.count == 0 }

  /// Ends a run of the scan.
  package func reset() {
    entryCount = 0
    if !isEmpty { removeKeys() }
  }

  private func removeKeys() {
    keys = PackedKeys()
    remaining = []
    memory = nil
  }

  /// Takes the keys of the rows to which a block of index entries points. Returns false, and takes none, as long as the scan is short.
  /// Throws XX001.
  package func collect(_ entries: RowBlock, pointingTo table: TableLayout, _ environment: any StorageEnvironment) throws
    -> Bool
  {
    precondition(remaining.isEmpty, "keys are collected only while none are being supplied")
    entryCount += entries.count
    guard entryCount > environment.loadSettings.changedRowsMin else { return false }
    environment.charge(work: 4 * entries.count)
    var key: [UInt8] = []
    for position in 0..<entries.count {
      try table.encodeRowKey(entryKey: entries.key(at: position), entry: entries.row(at: position), in: &key)
      keys.append(key)
    }
    return true
  }

  /// Passes the next batch of keys to a reader. Returns false if further keys have to be collected first. Throws 53200.
  ///
  /// - Parameter isComplete: Whether the scan has no further entries.
  package func supply(_ reader: KeyReader, isComplete: Bool, _ environment: any StorageEnvironment) throws -> Bool {
    guard !isEmpty else { return false }
    if remaining.isEmpty {
      let reservation = memory ?? MemoryReservation(environment.memory)
      memory = reservation
      try reservation.resize(to: keys.byteCount)
      let share = (environment.freeMemoryBytes + keys.byteCount) / 8
      let bytesMax = min(Self.portionBytesMax, environment.loadSettings.bufferBytesMax, share)
      guard isComplete || keys.byteCount >= bytesMax else { return false }
      environment.charge(work: 16 * keys.count)
      remaining = keys.sortedPositions()[...]
    }
    let batch = remaining.prefix(SQLLimits.batchRowsMax)
    keys.forEach(at: batch) { reader.add($0) }
    remaining = remaining.dropFirst(batch.count)
    if remaining.isEmpty { removeKeys() }
    return true
  }
}
