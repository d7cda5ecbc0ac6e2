import CLinux
import Glibc

/// The C library's allocator, told to give back what is free.
///
/// By default it learns: once a large block was freed, blocks up to that size (to 32 MiB) come from the heap, where a small one
/// behind it keeps all of it resident, and twice as much may stay free at its end. Answers, bodies and log entries are such
/// blocks. With fixed thresholds a large block is a mapping of its own, which goes when it is freed.
package enum Allocator {
  private static let mappedFrom: Int32 = 256 << 10
  private static let trimmedFrom: Int32 = 1 << 20

  /// Once, before much was allocated.
  package static func configure() { fs_malloc_settings(mappedFrom, trimmedFrom) }

  /// Gives back what is free in the middle of the heap, too. Takes its time, and so does using those pages again.
  package static func trim() { fs_malloc_trim() }

  /// Bytes that it has from the system, and of those the ones that nobody uses.
  package static var usage: (bytes: UInt64, freeBytes: UInt64) {
    var (bytes, free) = (0, 0)
    fs_malloc_usage(&bytes, &free)
    return (UInt64(bytes), UInt64(free))
  }

  /// Memory that nothing has touched yet comes in pages of 2 MiB, where the system has any: a disk that writes into it then finds
  /// 512 times fewer of them. `memory` is a part of one allocation that begins at a multiple of 2 MiB.
  package static func preferHugePages(_ memory: UnsafeMutableRawBufferPointer) {
    guard let first = memory.baseAddress else { return }
    let start = first.alignedDown(toMultipleOf: hugePageBytes)
    let end = (first + memory.count).alignedUp(toMultipleOf: hugePageBytes)
    // It is advice: a system without such pages goes on without them.
    _ = madvise(start, end - start, hugePages)
  }

  private static let hugePageBytes = 2 << 20
  /// MADV_HUGEPAGE.
  private static let hugePages: Int32 = 14
}
