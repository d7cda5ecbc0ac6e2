import FSCLinux
import FSCNuma
import Glibc

/// Tunes the C library's allocator to return free memory to the system.
///
/// By default its thresholds adapt. After a large block is freed, blocks up to that size (at most 32 MiB) come from the
/// heap, where one small block after them keeps them resident, and twice that size may stay free at the top of the
/// heap. Responses, bodies and log entries are such blocks. With fixed thresholds, each large block has its own
/// mapping, which is unmapped when the block is freed.
package enum Allocator {
  private static let mappedFrom: Int32 = 256 << 10
  private static let trimmedFrom: Int32 = 1 << 20

  /// Sets the thresholds. Call once, early in the process.
  package static func configure() { fs_malloc_settings(mappedFrom, trimmedFrom) }

  /// Gives each lane an arena of its own, because threads that share one contend for its lock. Call it before any other
  /// thread starts.
  ///
  /// Threads get arenas in the order of their first allocation, so some are left for other threads. A single lane keeps a
  /// single arena, which holds the least free memory.
  package static func separateArenas(forLanes count: Int) { fs_numa_heaps(Int32(2 * count - 1)) }

  /// Also returns free memory in the middle of the heap. This is slow, and so is touching those pages again.
  package static func trim() { fs_malloc_trim() }

  /// The bytes obtained from the system, and how many of them are free.
  package static var usage: (bytes: UInt64, freeBytes: UInt64) {
    var (bytes, free) = (0, 0)
    fs_malloc_usage(&bytes, &free)
    return (UInt64(bytes), UInt64(free))
  }

  /// Requests 2 MiB pages for untouched memory, where available, so that disk I/O into it handles 512 times fewer
  /// pages. `memory` must be part of one allocation that is aligned to 2 MiB.
  package static func preferHugePages(_ memory: UnsafeMutableRawBufferPointer) {
    guard let first = memory.baseAddress else { return }
    let start = first.alignedDown(toMultipleOf: hugePageBytes)
    let end = (first + memory.count).alignedUp(toMultipleOf: hugePageBytes)
    // This is only advice, so failure is harmless.
    _ = madvise(start, end - start, hugePages)
  }

  private static let hugePageBytes = 2 << 20
  /// MADV_HUGEPAGE.
  private static let hugePages: Int32 = 14
}
