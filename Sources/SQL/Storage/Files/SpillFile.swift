import FSSQLTypes
import FSVectors

/// A temporary file of rows. They are collected into blocks of about `blockBytes`, and each block is read as a whole.
package final class SpillFile {
  /// Where a block ends.
  private struct End {
    let offset: Int
    let row: Int
  }

  private let environment: any StorageEnvironment
  private let file: TemporaryFile
  private var codec = BatchCodec()
  /// The first element is the start of the first block.
  private var ends = [End(offset: 0, row: 0)]
  /// Pays for `ends`.
  private let memory: MemoryReservation
  /// The rows that do not fill a block yet.
  private var pending: [Vector] = []
  private var pendingCount = 0
  private var pendingBytes = 0
  private let rowBytes = Selection()
  private var nextBlock = 0

  /// A writer and a reader hold about this much of each file in memory.
  package static let blockBytes = 64 << 10

  /// Throws the errors of `TemporaryFile`.
  package init(_ environment: any StorageEnvironment) throws {
    self.environment = environment
    file = try TemporaryFile(environment)
    memory = MemoryReservation(environment.memory)
  }

  // MARK: Writing

  /// All calls must have the same number of vectors. Throws 53100 if there is no space.
  package func append(_ rows: Rows, of vectors: [Vector]) throws {
    environment.leaveLane()
    if pending.count != vectors.count { pending = [Vector](width: vectors.count) }
    for first in stride(from: 0, to: rows.count, by: SQLLimits.batchRowsMax) {
      try environment.checkInterrupt()
      let batch = rows.part(first..<min(first + SQLLimits.batchRowsMax, rows.count))
      measure(batch, of: vectors)
      var start = 0
      for index in 0..<batch.count {
        pendingBytes += rowBytes[index]
        guard pendingBytes >= Self.blockBytes || index == batch.count - 1 else { continue }
        pending.append(batch.part(start..<index + 1), of: vectors)
        pendingCount += index + 1 - start
        start = index + 1
        if pendingBytes >= Self.blockBytes { try writeBlock() }
      }
    }
  }

  /// Sets `rowBytes` to the approximate memory of each row.
  private func measure(_ rows: Rows, of vectors: [Vector]) {
    let sizes = rowBytes.resize(to: rows.count)
    let fixedBytes = vectors.reduce(8) { $0 + ($1.column?.type.datumBytes ?? 0) }
    sizes.update(repeating: fixedBytes, count: rows.count)
    for vector in vectors {
      if let column = vector.typed {
        guard column.type.hasBytes else { continue }
        for index in 0..<rows.count { sizes[index] += column.bytes(at: rows[index]).count }
      } else {
        for index in 0..<rows.count { sizes[index] += vector[rows[index]].byteCount }
      }
    }
  }

  private func writeBlock() throws {
    var block = try codec.encode(pending, count: pendingCount)
    try block.withUnsafeMutableBytes(file.append)
    try memory.add(2 * MemoryLayout<End>.stride)
    ends.append(End(offset: file.size, row: ends[blockCount].row + pendingCount))
    pending.removeValues()
    pendingCount = 0
    pendingBytes = 0
  }

  /// Writes the rows that are still in memory as a shorter block, and frees the buffers.
  package func flush() throws {
    if pendingCount > 0 { try writeBlock() }
    pending.reset()
    rowBytes.reset()
  }

  // MARK: Reading

  package var blockCount: Int { ends.count - 1 }

  package func rowCount(ofBlock number: Int) -> Int { ends[number + 1].row - ends[number].row }

  /// Returns the number of the block that has a row, counted from the first row of the file.
  package func block(containing row: Int) -> Int {
    precondition(row >= 0 && row < ends[blockCount].row, "the row has been written")
    var low = 0
    var high = blockCount - 1
    while low < high {
      let middle = (low + high) / 2
      if ends[middle + 1].row > row { high = middle } else { low = middle + 1 }
    }
    return low
  }

  /// Reads a block into as many empty vectors as were written, and returns its rows. Throws 58030 or XX001.
  package func read(block number: Int, into vectors: [Vector]) throws -> Range<Int> {
    try environment.checkInterrupt()
    let start = ends[number]
    let end = ends[number + 1]
    let block = UnsafeMutableRawBufferPointer.allocate(byteCount: end.offset - start.offset, alignment: 16)
    defer { block.deallocate() }
    try file.read(at: start.offset, into: block)
    try codec.decode(UnsafeRawBufferPointer(block), count: end.row - start.row, into: vectors)
    return start.row..<end.row
  }

  /// Puts the next rows into as many empty vectors as were written, and returns their number, or nil at the end. Nothing can be
  /// appended to the file any more.
  package func readBlock(appendingTo vectors: [Vector]) throws -> Int? {
    if nextBlock < blockCount {
      nextBlock += 1
      return try read(block: nextBlock - 1, into: vectors).count
    }
    guard pendingCount > 0 else { return nil }
    vectors.takeAll(from: pending)
    return exchange(&pendingCount, with: 0)
  }
}
