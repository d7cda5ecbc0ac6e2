import FSSQLStorage
import FSVectors

/// Some of the rows that did not fit in memory. All rows with one key are in the same partition.
struct Partition {
  /// Reads the rows once.
  let scan: Operator
  /// How often the rows have been partitioned.
  let level: Int
}

/// Rows that are divided among several files by the hash of their keys.
final class Partitions {
  private let context: ExecutionContext
  private let level: Int
  private var files = [SpillFile?](repeating: nil, count: 1 << Partitions.hashBits)
  /// The rows of the current batch for each file.
  private let parts = (0..<1 << Partitions.hashBits).map { _ in Selection() }
  private let unknown = Selection()

  /// A partition can be divided again, with another hash function.
  private static let levelsMax = 4
  private static let hashBits = 4

  /// Returns the memory above which rows are partitioned, if they have been partitioned `level` times before.
  static func bytesMax(at level: Int, _ context: ExecutionContext) -> Int {
    level < levelsMax ? context.environment.spillBytes : .max
  }

  /// `level` says how often the rows have been partitioned before.
  init(level: Int, _ context: ExecutionContext) {
    self.level = level
    self.context = context
  }

  /// Writes some rows of a batch. `keys` has the keys of all its rows. Throws 53100.
  func add(_ rows: Rows, of vectors: [Vector], keys: KeyList) throws {
    // With the seed of the hash tables, the keys of a partition would all compete for a sixteenth of the slots.
    let seed = (KeyEncoder.seed ^ UInt64(level + 1)) &* 0xA076_1D64_78BD_642F
    for part in parts { part.removeAll() }
    for index in 0..<rows.count {
      parts[Int(keys.hash(at: rows[index], seed: seed) >> (64 - Self.hashBits))].append(rows[index])
    }
    for (number, part) in parts.enumerated() where part.count > 0 {
      if files[number] == nil { files[number] = try SpillFile(context.environment) }
      try files[number]?.append(part.rows, of: vectors)
    }
  }

  /// Writes the rows of a batch whose keys the last `find` of a set has not found.
  func addUnknown(of vectors: [Vector], to set: KeySet) throws {
    let numbers = set.numbers
    unknown.removeAll()
    for row in 0..<numbers.count where numbers[row] < 0 { unknown.append(row) }
    try add(unknown.rows, of: vectors, keys: set.batchKeys)
  }

  /// Returns all partitions, also the empty ones. Their scans share `output`, so only one can be open at a time.
  func finish(filling output: VectorSet) throws -> [Partition] {
    for file in files { try file?.flush() }
    return files.map { Partition(scan: SpillScanOperator($0, filling: output, context), level: level + 1) }
  }
}

/// The two inputs of a join or a set operation, or corresponding partitions of them.
struct InputPair {
  let left: Operator
  let right: Operator
  /// How often their rows have been partitioned.
  let level: Int

  static func pairing(_ lefts: [Partition], _ rights: [Partition]) -> [InputPair] {
    zip(lefts, rights).map { InputPair(left: $0.scan, right: $1.scan, level: $0.level) }
  }
}
