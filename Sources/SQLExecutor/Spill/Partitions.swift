import FSVectors

/// Rows that are divided among several files by the hash of their keys.
final class Partitions {
  private let context: ExecutionContext
  private let level: Int
  private var files = [SpillFile?](repeating: nil, count: 16)

  /// A partition can be divided again, with other bits of the hash.
  static let levelsMax = 4

  init(level: Int, _ context: ExecutionContext) {
    self.level = level
    self.context = context
  }

  /// Writes some rows of a batch. `keys` has the keys of all `count` rows of the batch.
  func add(_ batch: VectorSet, _ rows: Rows, keys: [Vector], count: Int) throws {
    let hashes = KeyTable.hashes(of: keys, count: count)
    let parts = files.map { _ in Selection() }
    for index in 0..<rows.count { parts[Int(hashes[rows[index]] >> (16 + 4 * level)) & 15].append(rows[index]) }
    for (number, part) in parts.enumerated() where part.count > 0 {
      if files[number] == nil { files[number] = try SpillFile(context.environment) }
      try files[number]?.append(part.rows, of: batch.vectors)
    }
  }

  /// Returns a reader for each partition, also for the empty ones. They share `output`, so only one can be open at a time.
  func scans(filling output: VectorSet) -> [Operator] { files.map { SpillScanOperator($0, filling: output, context) } }
}
