import FSEncoding
import FSPrimitives
import FSTables

/// All committed rows of one stored table, in key order and in one buffer.
final class TableCopy {
  /// A row follows its key in `bytes`.
  private struct Entry {
    let start: UInt32
    let keyBytes: UInt16
    /// The difference between the row's size in the tree and `rowBytes`.
    let headerBytes: UInt16
    let rowBytes: UInt32
    let version: Timestamp
    /// Zero unless the row was written in another datacenter.
    let origin: Timestamp
  }

  let period: TableLease.Period
  /// The timestamp at which the rows were read. They are the same at every later one in the period.
  let snapshot: Timestamp
  private var entries: [Entry] = []
  private var bytes: [UInt8] = []

  init(for lease: TableLease) {
    period = lease.period
    snapshot = lease.floor
  }

  var byteCount: Int { bytes.count + entries.count * MemoryLayout<Entry>.stride }

  /// Adds a row after all others. Returns false, without an effect, if it does not exist or is too large for a direct read.
  func append(_ key: [UInt8], _ state: RowState) -> Bool {
    guard let row = state.row, let version = state.version, row.count <= DirectReader.rowBytesMax else { return false }
    entries.append(
      Entry(
        start: UInt32(bytes.count), keyBytes: UInt16(key.count),
        headerBytes: UInt16(clamping: state.storedBytes - row.count), rowBytes: UInt32(row.count), version: version,
        origin: state.origin ?? .zero))
    bytes += key
    bytes += row
    return true
  }

  /// Frees the spare capacity of the buffers, after the last row.
  func trim() {
    bytes = bytes.withBytes { Array($0) }
    entries = entries.map { $0 }
  }

  // MARK: - Reading

  private func key(at index: Int, in buffer: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    buffer.part(Int(entries[index].start), Int(entries[index].keyBytes))
  }

  private func row(at index: Int, in buffer: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
    let entry = entries[index]
    return buffer.part(Int(entry.start) + Int(entry.keyBytes), Int(entry.rowBytes))
  }

  /// Returns the index of the first row whose key is not before `bound`.
  private func lowerBound(_ bound: UnsafeRawBufferPointer, in buffer: UnsafeRawBufferPointer) -> Int {
    var low = 0
    var high = entries.count
    while low < high {
      let middle = (low + high) / 2
      if key(at: middle, in: buffer).order(bound) < 0 { low = middle + 1 } else { high = middle }
    }
    return low
  }

  private func index(of wanted: UnsafeRawBufferPointer, in buffer: UnsafeRawBufferPointer) -> Int? {
    let index = lowerBound(wanted, in: buffer)
    return index < entries.count && key(at: index, in: buffer).equals(wanted) ? index : nil
  }

  /// Returns a row as a shard does for `ShardRequest.Action.get`.
  func state(of key: UnsafeRawBufferPointer) -> RowState {
    bytes.withBytes { buffer -> RowState in
      guard let index = index(of: key, in: buffer) else {
        return RowState(version: nil, storedBytes: 0, row: nil, isOwn: false)
      }
      let entry = entries[index]
      return RowState(
        version: entry.version, storedBytes: Int(entry.headerBytes) + Int(entry.rowBytes),
        row: Array(row(at: index, in: buffer)), isOwn: false,
        origin: entry.origin == .zero ? nil : entry.origin)
    }
  }

  /// Calls `visit` with the key and the row of each entry in a range, in scan order, until it returns false.
  ///
  /// - Returns: The key of the last row that was visited, or nil if no row of the range is left.
  func scan(_ range: KeyRange, visit: (_ key: UnsafeRawBufferPointer, _ row: UnsafeRawBufferPointer) -> Bool)
    -> [UInt8]?
  {
    bytes.withBytes { buffer -> [UInt8]? in
      let first = range.lower.withBytes { lowerBound($0, in: buffer) }
      let count = range.upper.withBytes { lowerBound($0, in: buffer) } - first
      for step in 0..<max(0, count) {
        let index = first + (range.isDescending ? count - 1 - step : step)
        let key = key(at: index, in: buffer)
        if !visit(key, row(at: index, in: buffer)), step + 1 < count { return Array(key) }
      }
      return nil
    }
  }
}
