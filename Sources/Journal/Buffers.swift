import FSPrimitives

/// A fixed pool of 4096-aligned buffers of one block each. A buffer is taken when a block is built and returned when
/// its write completes, so its bytes are stable during the write.
final class BufferPool {
  let count: Int
  private let memory: PageMemory
  private let start: UnsafeMutableRawPointer
  private var free: [Int]

  init(count: Int, memory: PageMemory) {
    self.count = count
    self.memory = memory
    start = memory.allocate(count * JournalFormat.blockBytesMax, JournalFormat.pageBytes)
    free = Array((0..<count).reversed())
  }

  deinit { memory.deallocate(start, count * JournalFormat.blockBytesMax) }

  var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: count * JournalFormat.blockBytesMax) }
  var freeCount: Int { free.count }

  func take() -> Int? { free.popLast() }

  func release(_ index: Int) {
    precondition(!free.contains(index), "a buffer is released only once")
    free.append(index)
  }

  subscript(index: Int) -> UnsafeMutableRawBufferPointer {
    precondition(index >= 0 && index < count, "the buffer index must be in the pool")
    return UnsafeMutableRawBufferPointer(
      start: start + index * JournalFormat.blockBytesMax, count: JournalFormat.blockBytesMax)
  }
}
