import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Numbers the distinct keys that it is given, in the order in which they first occur. A key has one value from each of several
/// vectors, and null equals null. The values themselves are not kept.
final class KeySet {
  private let encoder: KeyEncoder
  private let table = KeyTable(seed: KeyEncoder.seed)

  init(_ context: ExecutionContext) { encoder = KeyEncoder(context) }

  var count: Int { table.count }
  /// The result of the last `find` or `insert`: for each row, the number of its key, or -1 if the set does not have it.
  var numbers: Selection { table.numbers }
  /// The rows whose keys the last `insert` has added, in ascending order.
  var newRows: Selection { table.newRows }
  /// The keys of the rows of the last `find` or `insert`.
  var batchKeys: KeyList { encoder.keys }

  /// Sets `numbers` for the first `count` rows.
  func find(_ keys: [Vector], count: Int) {
    encoder.encode(keys, count: count)
    table.find(encoder.keys)
  }

  /// Like `find`, but adds the keys that are new. They are charged to `memory`, each with `extraBytes`. Throws 53200.
  func insert(_ keys: [Vector], count: Int, _ memory: MemoryReservation, extraBytes: Int = 0) throws {
    let before = table.byteCount
    encoder.encode(keys, count: count)
    table.insert(encoder.keys)
    try memory.add(table.byteCount - before + extraBytes * newRows.count)
  }

  /// Returns how many rows of a batch can be inserted without going far beyond some memory, and at least one. It is the whole batch
  /// unless the keys are large.
  static func rowsThatFit(in freeBytes: Int, keys: [Vector], count: Int) -> Int {
    let rowBytes = keys.reduce(0) { $1.column == nil ? $0 + $1.byteCount : $0 } / count
    return rowBytes > 2 * SQLLimits.smallValueBytes ? max(1, min(count, freeBytes / rowBytes)) : count
  }

  func reset() {
    encoder.reset()
    table.reset()
  }
}
