/// An allocator for the page and block buffers used in disk I/O. The caller may supply chunks of huge pages bound to a
/// NUMA node, because a virtual disk handles contiguous memory faster than separate pages.
package struct PageMemory: Sendable {
  /// The addresses from which an allocator takes all its memory, and the NUMA node that backs them.
  package struct Region: Sendable {
    package let addresses: Range<UInt>
    package let numaNode: Int

    package init(addresses: Range<UInt>, numaNode: Int) {
      self.addresses = addresses
      self.numaNode = numaNode
    }
  }

  /// Allocates uninitialized memory aligned to `alignment`, or to at least 4096 if all memory is in huge pages.
  package var allocate: @Sendable (_ byteCount: Int, _ alignment: Int) -> UnsafeMutableRawPointer
  package var deallocate: @Sendable (_ chunk: UnsafeMutableRawPointer, _ byteCount: Int) -> Void
  /// Declares that no earlier allocation is in use, so that all memory can be reused whether or not it was deallocated.
  package var reset: @Sendable () -> Void
  /// Returns how many of the OS pages at these addresses are on the calling CPU's NUMA node, and how many are resident.
  package var nearness: @Sendable (_ addresses: [UInt]) -> (near: Int, resident: Int)
  package var region: Region?

  package init(
    allocate: @escaping @Sendable (_ byteCount: Int, _ alignment: Int) -> UnsafeMutableRawPointer,
    deallocate: @escaping @Sendable (_ chunk: UnsafeMutableRawPointer, _ byteCount: Int) -> Void,
    reset: @escaping @Sendable () -> Void = {},
    nearness: @escaping @Sendable (_ addresses: [UInt]) -> (near: Int, resident: Int) = { _ in (0, 0) },
    region: Region? = nil
  ) {
    self.allocate = allocate
    self.deallocate = deallocate
    self.reset = reset
    self.nearness = nearness
    self.region = region
  }

  /// The default Swift allocator.
  package static let plain = PageMemory(
    allocate: { .allocate(byteCount: $0, alignment: $1) }, deallocate: { chunk, _ in chunk.deallocate() })
}
