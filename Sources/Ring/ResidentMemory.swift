import CURing
import Glibc
import Primitives

/// Memory for pages: one range of addresses, of huge pages where the kernel has them, handed out from its beginning.
///
/// A kernel clears a huge page when it is touched first, which takes as long as hundreds of rows. So the next `bytesAhead` are
/// cleared before they are wanted, by the kernel's own workers: the ring carries the order, and nobody waits for its end. What
/// is wanted sooner is cleared at its first touch; a kernel that refuses any of it costs speed, nothing else.
///
/// When much is going to be wanted at once that is too late: a virtual machine that has to get the memory from its host first takes
/// 3 ms for a huge page. Whoever knows of it says so (`expect`), and calls `prepare` at `preparesAt`: that clears it at leisure.
///
/// A kernel that does not preempt itself runs nothing else on that processor meanwhile. Work in the background that takes hundreds
/// of pages in a row is not to do that to others: see `isInBackground`.
///
/// On a machine of several nodes of memory it is taken from the one that is asked for, as long as that has any: without a word from
/// the one near the processor that makes it. The thread is not kept there: who wants that keeps the process there.
package final class ResidentMemory: @unchecked Sendable {
  /// So much of what was not handed out yet is resident or on its way.
  package static let bytesAhead = 16 << 20
  private static let hugePageBytes = 2 << 20
  /// Between two huge pages that are cleared at leisure: 50 MiB/s.
  private static let leisure = Nanoseconds.milliseconds(40)

  /// In the background, behind a huge page that was slow: so much is of small pages before another is tried.
  package static let smallBytes = 64 << 20

  /// MADV_HUGEPAGE, MADV_NOHUGEPAGE and MADV_POPULATE_WRITE.
  private static let hugePages: Int32 = 14
  private static let smallPages: Int32 = 15
  private static let populate: Int32 = 23

  private let mapping: UnsafeMutableRawPointer
  private let mappedBytes: Int
  private let start: UnsafeMutableRawPointer
  private let byteCount: Int
  /// The last page is a huge one too, though less of it is used.
  private let wholeBytes: Int
  private let slowClearing: Nanoseconds
  /// Nothing behind it is cleared before it is wanted.
  private let clearedMax: Int
  private var handedOut = 0
  private var ordered = 0
  /// What was handed out when `expect` was called, and what it named.
  private var expected = 0
  /// When `prepare` has something to do.
  package private(set) var preparesAt = Instant.never
  /// Of its own, so that its completions disturb nobody. Nil where the kernel has none.
  private let ring: Ring?
  /// Until there the kernel was told to use small pages; zero when it was not.
  private var smallEnd = 0

  /// Whoever takes memory now is in no hurry. Nothing is cleared ahead then: `take` clears a huge page when it comes to it, and if
  /// that is slow, what follows is of small pages, each cleared at its first touch. Afterwards the kernel may join those (khugepaged).
  package var isInBackground = false {
    didSet {
      if isInBackground { preparesAt = .never }
      guard !isInBackground, smallEnd > 0 else { return }
      _ = madvise(start, wholeBytes, Self.hugePages)
      smallEnd = 0
    }
  }

  /// `byteCount` bytes at most are going to be used, the last `spareBytes` of them hardly ever. For one thread, that which makes it.
  /// A huge page that takes `slowClearing` is slow: memory that the machine has at hand takes a tenth of the default.
  package init(
    byteCount: Int, spareBytes: Int = 0, node: Int = MemoryNodes.current, slowClearing: Nanoseconds = .milliseconds(1)
  ) {
    precondition(byteCount > spareBytes && spareBytes >= 0, "memory has bytes")
    self.byteCount = byteCount
    clearedMax = byteCount - spareBytes
    self.slowClearing = slowClearing
    wholeBytes = Self.wholePages(byteCount)
    mappedBytes = wholeBytes + Self.hugePageBytes
    let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE
    guard let mapping = mmap(nil, mappedBytes, PROT_READ | PROT_WRITE, flags, -1, 0), mapping != MAP_FAILED else {
      preconditionFailure("the machine has \(byteCount) bytes of memory for pages: set `memory` lower")
    }
    self.mapping = mapping
    start = mapping.alignedUp(toMultipleOf: Self.hugePageBytes)
    _ = madvise(start, wholeBytes, Self.hugePages)
    MemoryNodes.prefer(node, for: UnsafeMutableRawBufferPointer(start: start, count: byteCount))
    do throws(RingRefusal) { ring = try Ring(entries: 8) } catch { ring = nil }
    orderAhead()
  }

  deinit { munmap(mapping, mappedBytes) }

  /// The next bytes, of any content.
  package func take(_ count: Int) -> UnsafeMutableRawPointer {
    precondition(count > 0 && count <= byteCount - handedOut, "no more memory is used than was reserved")
    defer { handedOut += count }
    if isInBackground { clearInBackground(to: handedOut + count) } else { orderAhead(of: count) }
    return start + handedOut
  }

  /// What was taken so far.
  package var handedOutBytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: handedOut) }

  /// The same, as stores and journals take it. Nothing comes back by itself before the process ends, or this memory does.
  package var forPages: PageMemory {
    PageMemory(
      allocate: { count, _ in self.take(count) }, deallocate: { _, _ in }, startAgain: { self.handedOut = 0 },
      nearness: { MemoryNodes.nearness(of: self.handedOutBytes, to: MemoryNodes.current) })
  }

  private func orderAhead(of count: Int = 0) {
    order(to: handedOut + count + Self.bytesAhead)
  }

  private static func wholePages(_ bytes: Int) -> Int { (bytes + hugePageBytes - 1) / hugePageBytes * hugePageBytes }

  private func clearInBackground(to end: Int) {
    while case let page = Self.wholePages(ordered), page < end {
      ordered = page + Self.hugePageBytes
      guard page >= smallEnd else { continue }
      let begun = bootTime()
      _ = madvise(start + page, Self.hugePageBytes, Self.populate)
      guard bootTime() - begun >= slowClearing else { continue }
      smallEnd = min(wholeBytes, ordered + Self.smallBytes)
      _ = madvise(start + ordered, smallEnd - ordered, Self.smallPages)
    }
  }

  /// So many bytes more than now may be wanted within a short time.
  package func expect(_ bytes: Int) {
    expected = min(clearedMax, handedOut + bytes)
    if ring != nil, !isInBackground, ordered < expected { preparesAt = min(preparesAt, .zero) }
  }

  /// Clears a huge page of what is expected.
  package func prepare(at now: Instant) {
    order(to: min(ordered + Self.hugePageBytes, expected))
    preparesAt = ordered < expected ? now + Self.leisure : .never
  }

  private func order(to wanted: Int) {
    let end = min(clearedMax, wanted)
    guard let ring, ordered < end else { return }
    while ordered < end {
      let part = min(Self.hugePageBytes, end - ordered)
      ring.advise(start + ordered, part, Self.populate, token: Ring.ownToken)
      ordered += part
    }
    _ = ring.wait(until: .zero)
  }
}
