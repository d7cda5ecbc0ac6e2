import FSPrimitives

/// A fixed pool of 4096-aligned buffers of one block each. A buffer is taken when a block is built and returned when
/// its write completes, so its bytes are stable during the write.
final class BufferPool {
  let count: Int
  private let memory: PageMemory
  private let start: UnsafeMutableRawPointer
  private var free: [Int]
  /// For each buffer, a range of bytes that are known to be zero.
  private var zeros: [Range<Int>]

  init(count: Int, memory: PageMemory) {
    self.count = count
    self.memory = memory
    start = memory.allocate(count * JournalFormat.blockBytesMax, JournalFormat.pageBytes)
    free = Array((0..<count).reversed())
    zeros = Array(repeating: 0..<0, count: count)
  }

  deinit { memory.deallocate(start, count * JournalFormat.blockBytesMax) }

  var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: count * JournalFormat.blockBytesMax) }
  var freeCount: Int { free.count }

  func take() -> Int? { free.popLast() }

  func release(_ index: Int) {
    precondition(!free.contains(index), "a buffer is released only once")
    free.append(index)
  }

  /// Zeroes the padding of the block that was just written to a buffer. Successive small blocks are mostly padding, so
  /// only the part that the previous block has left dirty is written.
  func zero(_ padding: Range<Int>, in index: Int) {
    let known = zeros[index]
    let isCovered = known.lowerBound <= padding.upperBound && padding.upperBound <= known.upperBound
    let dirtyEnd = isCovered ? max(padding.lowerBound, known.lowerBound) : padding.upperBound
    UnsafeMutableRawBufferPointer(rebasing: self[index][padding.lowerBound..<dirtyEnd])
      .initializeMemory(as: UInt8.self, repeating: 0)
    zeros[index] = padding.lowerBound..<(isCovered ? known.upperBound : padding.upperBound)
  }

  subscript(index: Int) -> UnsafeMutableRawBufferPointer {
    precondition(index >= 0 && index < count, "the buffer index must be in the pool")
    return UnsafeMutableRawBufferPointer(
      start: start + index * JournalFormat.blockBytesMax, count: JournalFormat.blockBytesMax)
  }
}
