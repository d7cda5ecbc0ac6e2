import FSCLinux
import Glibc
import Synchronization

/// Moves memory that is already in use to huge pages, which spares the processor most misses of its TLB (Docs/Decisions/0213).
///
/// It uses `MADV_COLLAPSE`, which Linux has had since 6.1. Unlike `MADV_HUGEPAGE`, that leaves no mark on the memory, so pages
/// that are returned to the system later stay free. It is only advice: after a failure, the memory keeps its small pages.
package final class HugePages: Sendable {
  private static let pageBytes = 2 << 20
  /// MADV_COLLAPSE.
  private static let collapse: Int32 = 25
  private static let modePath = "/sys/kernel/mm/transparent_hugepage/enabled"

  private let isCollapsing = Atomic(false)

  package init() {}

  /// Collapses the program's code, and at most `heapBytesMax` at the start of the calling thread's heap. Another thread does the
  /// work, because the kernel may have to compact memory or read the program's file. Does nothing while that thread is running.
  package func collapseCodeAndHeap(heapBytesMax: Int) {
    guard !isCollapsing.exchange(true, ordering: .acquiring) else { return }
    let (code, heap) = (fs_program_code(), fs_malloc_heap())
    let ranges = [code.start..<code.end, heap.start..<max(heap.start, min(heap.end, heap.start + UInt(heapBytesMax)))]
    do throws(SystemError) {
      try DetachedThread.start(name: "huge-pages") { [self] in
        if Self.areAllowed() { ranges.forEach(Self.collapseWholePages) }
        isCollapsing.store(false, ordering: .releasing)
      }
    } catch { isCollapsing.store(false, ordering: .releasing) }
  }

  /// `MADV_COLLAPSE` would override an administrator who has turned huge pages off.
  private static func areAllowed() -> Bool {
    let modes = ControlGroups.text(of: modePath).split(whereSeparator: \.isWhitespace)
    return modes.contains("[always]") || modes.contains("[madvise]")
  }

  private static func collapseWholePages(of addresses: Range<UInt>) {
    let size = UInt(pageBytes)
    let (start, end) = ((addresses.lowerBound + size - 1) / size * size, addresses.upperBound / size * size)
    if start < end { _ = madvise(UnsafeMutableRawPointer(bitPattern: start), Int(end - start), collapse) }
  }
}
