import FSCURing
import FSPrimitives
import Glibc

/// A bump allocator for page memory: one address range, backed by huge pages where available.
///
/// The kernel zeroes a huge page on first touch, which takes as long as processing hundreds of rows. The next
/// `bytesAhead` bytes are therefore prefaulted by kernel workers, through ring operations that are never awaited.
/// Memory that is needed sooner is faulted in on first touch. If the kernel rejects any of this, only speed suffers.
///
/// That is too slow for a burst: a virtual machine that must first get the memory from its host takes 3 ms per huge
/// page. A caller that anticipates a burst calls `expect`, and then `prepare` at `preparesAt`, which prefaults the
/// memory gradually.
///
/// A non-preemptible kernel runs nothing else on the CPU while it zeroes a page. Background work that takes hundreds of
/// pages in a row must not stall other work in this way; see `isInBackground`.
///
/// On a NUMA machine, memory comes from the requested node while that node has any. The default is the node of the
/// creating thread. The thread is not bound to that node; bind the process if that is required.
package final class ResidentMemory: @unchecked Sendable {
  /// The number of bytes beyond the allocated ones that are resident or being prefaulted.
  package static let bytesAhead = 16 << 20
  private static let hugePageBytes = 2 << 20
  /// The pause between two huge pages during gradual prefaulting, which gives 50 MiB/s.
  private static let prefaultInterval = Nanoseconds.milliseconds(40)

  /// In background mode, the number of bytes backed by small pages after a slow huge page, before another one is tried.
  package static let smallBytes = 64 << 20

  /// MADV_HUGEPAGE, MADV_NOHUGEPAGE and MADV_POPULATE_WRITE.
  private static let hugePages: Int32 = 14
  private static let smallPages: Int32 = 15
  private static let populate: Int32 = 23

  private let mapping: UnsafeMutableRawPointer
  private let mappedBytes: Int
  private let start: UnsafeMutableRawPointer
  private let byteCount: Int
  /// The size rounded up to whole huge pages, so that the partly used last page is huge too.
  private let wholeBytes: Int
  private let node: Int
  private let slowClearing: Nanoseconds
  /// The offset beyond which nothing is prefaulted.
  private let clearedMax: Int
  /// Nothing is prefaulted until this many bytes are allocated.
  private let idleBytes: Int
  private var handedOut = 0
  private var prefaultedEnd = 0
  /// The offset up to which `expect` has announced that memory will be needed.
  private var expected = 0
  /// The time at which `prepare` next has work to do.
  package private(set) var preparesAt = Instant.never
  /// A private ring, so that its completions do not reach the event loop. Nil if it could not be created.
  private let ring: Ring?
  /// The end of the range that was switched to small pages, or zero.
  private var smallEnd = 0

  /// Whether allocations are for background work. Nothing is prefaulted in this mode. `take` faults in each huge page
  /// when it reaches it; if that is slow, the following memory uses small pages, each zeroed on first touch. The kernel
  /// may later collapse them into huge pages (khugepaged).
  package var isInBackground = false {
    didSet {
      if isInBackground { preparesAt = .never }
      guard !isInBackground, smallEnd > 0 else { return }
      _ = madvise(start, wholeBytes, Self.hugePages)
      smallEnd = 0
    }
  }

  /// Reserves `byteCount` bytes, of which the last `spareBytes` are rarely used. Only the creating thread may use the
  /// object. A huge page counts as slow if zeroing it takes `slowClearing`; readily available memory takes a tenth of
  /// the default. Prefaulting starts after the first `idleBytes`, so that an idle process stays small.
  package init(
    byteCount: Int, spareBytes: Int = 0, idleBytes: Int = 0, node: Int = MemoryNodes.current,
    slowClearing: Nanoseconds = .milliseconds(1)
  ) {
    precondition(byteCount > spareBytes && spareBytes >= 0, "the reserved size exceeds the spare bytes")
    self.byteCount = byteCount
    clearedMax = byteCount - spareBytes
    self.idleBytes = idleBytes
    self.node = node
    self.slowClearing = slowClearing
    wholeBytes = Self.wholePages(byteCount)
    mappedBytes = wholeBytes + Self.hugePageBytes
    let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE
    guard let mapping = mmap(nil, mappedBytes, PROT_READ | PROT_WRITE, flags, -1, 0), mapping != MAP_FAILED else {
      preconditionFailure("could not reserve \(byteCount) bytes for pages: lower the `memory` setting")
    }
    self.mapping = mapping
    start = mapping.alignedUp(toMultipleOf: Self.hugePageBytes)
    _ = madvise(start, wholeBytes, Self.hugePages)
    MemoryNodes.prefer(node, for: UnsafeMutableRawBufferPointer(start: start, count: byteCount))
    do throws(RingError) { ring = try Ring(entries: 8) } catch { ring = nil }
    prefaultAhead()
  }

  deinit { munmap(mapping, mappedBytes) }

  /// Allocates `count` bytes with arbitrary contents.
  package func take(_ count: Int) -> UnsafeMutableRawPointer {
    precondition(count > 0 && count <= byteCount - handedOut, "no more memory is used than was reserved")
    defer { handedOut += count }
    if isInBackground { clearInBackground(to: handedOut + count) } else { prefaultAhead(of: count) }
    return start + handedOut
  }

  /// The memory allocated so far.
  package var handedOutBytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: start, count: handedOut) }

  /// This allocator as a `PageMemory`, for stores and journals. Memory is not released until this object or the process
  /// ends.
  package var forPages: PageMemory {
    PageMemory(
      allocate: { count, _ in self.take(count) }, deallocate: { _, _ in }, reset: { self.handedOut = 0 },
      nearness: { MemoryNodes.nearness(ofPagesAt: $0, to: MemoryNodes.current) },
      region: PageMemory.Region(
        addresses: UInt(bitPattern: start)..<UInt(bitPattern: start + byteCount), numaNode: node))
  }

  private func prefaultAhead(of count: Int = 0) {
    if handedOut + count >= idleBytes { prefault(to: handedOut + count + Self.bytesAhead) }
  }

  private static func wholePages(_ bytes: Int) -> Int { (bytes + hugePageBytes - 1) / hugePageBytes * hugePageBytes }

  private func clearInBackground(to end: Int) {
    while case let page = Self.wholePages(prefaultedEnd), page < end {
      prefaultedEnd = page + Self.hugePageBytes
      guard page >= smallEnd else { continue }
      let begun = bootTime()
      _ = madvise(start + page, Self.hugePageBytes, Self.populate)
      guard bootTime() - begun >= slowClearing else { continue }
      smallEnd = min(wholeBytes, prefaultedEnd + Self.smallBytes)
      _ = madvise(start + prefaultedEnd, smallEnd - prefaultedEnd, Self.smallPages)
    }
  }

  /// Announces that `bytes` more bytes may be needed soon.
  package func expect(_ bytes: Int) {
    expected = min(clearedMax, handedOut + bytes)
    if ring != nil, !isInBackground, prefaultedEnd < expected { preparesAt = min(preparesAt, .zero) }
  }

  /// Prefaults one huge page of the expected memory.
  package func prepare(at now: Instant) {
    prefault(to: min(prefaultedEnd + Self.hugePageBytes, expected))
    preparesAt = prefaultedEnd < expected ? now + Self.prefaultInterval : .never
  }

  private func prefault(to wanted: Int) {
    let end = min(clearedMax, wanted)
    guard let ring, prefaultedEnd < end else { return }
    while prefaultedEnd < end {
      let part = min(Self.hugePageBytes, end - prefaultedEnd)
      ring.advise(start + prefaultedEnd, part, Self.populate, token: Ring.ownToken)
      prefaultedEnd += part
    }
    _ = ring.wait(until: .zero)
  }
}
