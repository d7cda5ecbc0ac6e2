import FSSQLTypes
import FSVectors

/// Merges sorted runs, many rows at a time.
///
/// One block of each run is in memory. The least of these blocks' last rows is the *bound*: no row on disk precedes it. Each step
/// takes the rows up to the bound from all blocks, which uses up at least one. The caller sorts the rows of a step, and so needs no
/// comparison for each row.
///
/// The merge is stable: a step takes its rows in the order of the runs, and takes those that equal the bound only from the bound's run
/// and the earlier ones.
final class RunMerger {
  /// A run, and the rows of its current block that have not been taken.
  private struct Head {
    let file: SpillFile
    let block: [Vector]
    var rows = 0..<0
    var bytes = 0
  }

  private let comparator: RowComparator
  /// The runs that may have more rows.
  private var heads: [Head]
  /// Pays for the blocks.
  private let memory: MemoryReservation

  /// The rows of the runs have `width` values.
  init(_ runs: [SpillFile], width: Int, _ comparator: RowComparator, _ context: any SortContext) {
    self.comparator = comparator
    heads = runs.map { Head(file: $0, block: [Vector](width: width)) }
    memory = MemoryReservation(context.storageEnvironment.memory)
  }

  /// Appends rows that, once sorted, are the next ones of the result. Returns their number, or nil at the end.
  func step(appendingTo target: [Vector]) throws -> Int? {
    try readBlocks()
    guard !heads.isEmpty else { return nil }
    var least = 0
    for index in 1..<heads.count where compare(heads[index], at: heads[index].rows.upperBound - 1, to: heads[least]) < 0
    {
      least = index
    }
    let bound = heads[least]
    var count = 0
    for index in heads.indices {
      let rows = heads[index].rows
      let end = index == least ? rows.upperBound : end(of: heads[index], before: bound, orEqual: index < least)
      guard end > rows.lowerBound else { continue }
      target.append(Rows(rows.lowerBound..<end), of: heads[index].block)
      heads[index].rows = end..<rows.upperBound
      count += end - rows.lowerBound
    }
    return count
  }

  private func readBlocks() throws {
    for index in heads.indices.reversed() where heads[index].rows.isEmpty {
      let block = heads[index].block
      block.removeValues()
      guard let count = try heads[index].file.readBlock(appendingTo: block) else {
        heads.remove(at: index)
        continue
      }
      heads[index].rows = 0..<count
      heads[index].bytes = block.byteCount(rows: count)
      try memory.resize(to: heads.reduce(0) { $0 + $1.bytes })
    }
  }

  /// Compares a row with the last one of another block.
  private func compare(_ head: Head, at row: Int, to bound: Head) -> Int {
    comparator.compare(head.block, row, bound.block, bound.rows.upperBound - 1)
  }

  /// Returns the end of the rows that precede the last row of another block, or optionally equal it.
  private func end(of head: Head, before bound: Head, orEqual: Bool) -> Int {
    var low = head.rows.lowerBound
    var high = head.rows.upperBound
    while low < high {
      let middle = (low + high) / 2
      if compare(head, at: middle, to: bound) < (orEqual ? 1 : 0) { low = middle + 1 } else { high = middle }
    }
    return low
  }
}
