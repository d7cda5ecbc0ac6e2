import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Keeps the first row with each key, for any number of keys.
///
/// Rows pass at once as long as the keys so far fit in memory. After that, the set of keys stops growing. A row whose key is in the
/// set is still dropped, and any other is *deferred*: it is written to a partition on disk, by the hash of its key. After the last
/// row, each partition is filtered in the same way, starting with an empty set.
final class DuplicateFilter {
  private let rows: VectorSet
  private let keys: [Vector]
  private let share: Int
  private let seen: KeySet
  private let context: ExecutionContext
  private var memory: MemoryReservation?
  /// Set once `seen` is full.
  private var deferred: Partitions?
  /// The partition that is being read, and those that remain. The last one comes first.
  private var current: Partition?
  private var pending: [Partition] = []

  /// The rows arrive and leave in `rows`, and `keys` are some of its vectors. The filter uses 1 / `share` of `spillBytes`.
  init(for rows: VectorSet, keys: [Vector], share: Int = 1, _ context: ExecutionContext) {
    self.rows = rows
    self.keys = keys
    self.share = share
    self.context = context
    seen = KeySet(context)
  }

  /// Removes the duplicates and the deferred rows from a batch of `count` rows, and returns the number that remain.
  func filter(count: Int) throws -> Int {
    guard deferred == nil else {
      try deferUnknownRows(count: count)
      rows.vectors.removeValues()
      return 0
    }
    let memory = context.reservation(&memory)
    let level = current?.level ?? 0
    let bytesMax = Partitions.bytesMax(at: level, context) / share
    let admitted = KeySet.rowsThatFit(in: bytesMax - memory.bytes, keys: keys, count: count)
    try seen.insert(keys, count: admitted, memory)
    if admitted < count || memory.bytes > bytesMax { deferred = Partitions(level: level, context) }
    if admitted < count { try deferUnknownRows(count: count) }
    if seen.newRows.count < count { rows.keep(seen.newRows.rows) }
    return seen.newRows.count
  }

  private func deferUnknownRows(count: Int) throws {
    seen.find(keys, count: count)
    try deferred?.addUnknown(of: rows.vectors, to: seen)
  }

  /// After the last batch: puts up to `wanted` deferred rows into the vectors, and returns their number, which can be 0. Returns nil
  /// at the end.
  func nextDeferred(_ wanted: Int) throws -> Int? {
    if let count = try current?.scan.next(wanted) { return try filter(count: count) }
    if let partitions = try deferred.take()?.finish(filling: rows) { pending += partitions }
    current = pending.popLast()
    guard let current else { return nil }
    seen.reset()
    memory?.releaseAll()
    try current.scan.open()
    return 0
  }

  func reset() {
    seen.reset()
    memory = nil
    deferred = nil
    current.take()?.scan.close()
    pending.recycle()
  }
}
