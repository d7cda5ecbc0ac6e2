import FSSQLTypes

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
  private let memory: MemoryReservation
  private let bytesMax: Int

  /// The sort cannot be interrupted.
  private static var portionBytesMax: Int { 16 << 20 }

  package init(_ environment: any StorageEnvironment) {
    memory = MemoryReservation(environment.memory)
    bytesMax = min(Self.portionBytesMax, environment.loadSettings.bufferBytesMax, environment.freeMemoryBytes / 8)
  }

  package var isEmpty: Bool { keys.count == 0 }

  /// Adds a state key. The last call of `supply` must have returned false.
  package func add(_ key: [UInt8]) {
    precondition(remaining.isEmpty, "keys are added only while none are being supplied")
    keys.append(key)
  }

  /// Passes the next batch of keys to a reader. Returns false if further keys have to be added first. Throws 53200.
  ///
  /// - Parameter isComplete: Whether the scan has no further entries.
  package func supply(_ reader: KeyReader, isComplete: Bool, _ environment: any StorageEnvironment) throws -> Bool {
    guard !isEmpty else { return false }
    if remaining.isEmpty {
      try memory.resize(to: keys.byteCount)
      guard isComplete || keys.byteCount >= bytesMax else { return false }
      environment.charge(work: 16 * keys.count)
      remaining = keys.sortedPositions()[...]
    }
    let batch = remaining.prefix(SQLLimits.batchRowsMax)
    keys.forEach(at: batch) { reader.add($0) }
    remaining = remaining.dropFirst(batch.count)
    if remaining.isEmpty {
      keys = PackedKeys()
      remaining = []
      memory.releaseAll()
    }
    return true
  }
}
