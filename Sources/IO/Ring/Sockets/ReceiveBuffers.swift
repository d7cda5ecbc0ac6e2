import FSCURing
import Glibc

/// A provided buffer ring: buffers that all multishot receives of one ring share.
///
/// The kernel takes a buffer for each completion, and the receiver gives it back with `release`. When none is left, a
/// multishot receive ends with `-ENOBUFS`, and the data stays in the socket.
package final class ReceiveBuffers {
  @inlinable package static var bufferBytes: Int { 16 << 10 }
  package static let count = 128
  static let group: UInt16 = 0
  /// The space for the ring of buffer descriptors, which precedes the buffers.
  private static let ringBytes = 4096
  private static let mappedBytes = ringBytes + count * bufferBytes
  /// IORING_CQE_F_BUFFER, which Swift does not import. The buffer's ID is in the upper half of the flags.
  private static let hasBuffer: UInt32 = 1

  private let mapping: UnsafeMutableRawPointer

  /// Returns nil if the kernel rejects the buffers.
  init?(_ ring: UnsafeMutablePointer<io_uring>) {
    let mapping = mmap(nil, Self.mappedBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
    guard let mapping, mapping != MAP_FAILED else { return nil }
    self.mapping = mapping
    var request = io_uring_buf_reg()
    request.ring_addr = UInt64(UInt(bitPattern: mapping))
    request.ring_entries = UInt32(Self.count)
    request.bgid = Self.group
    guard io_uring_register_buf_ring(ring, &request, 0) == 0 else { return nil }
    for id in 0..<Self.count { provide(id) }
  }

  deinit { munmap(mapping, Self.mappedBytes) }

  /// Returns the received bytes, which are valid until `release`. Empty at the end of the stream or on an error.
  package func bytes(of completion: Completion) -> UnsafeRawBufferPointer {
    guard completion.flags & Self.hasBuffer != 0 else { return UnsafeRawBufferPointer(start: nil, count: 0) }
    return UnsafeRawBufferPointer(start: start(of: Int(completion.flags >> 16)), count: max(0, Int(completion.result)))
  }

  /// Returns the completion's buffer, if it has one, to the kernel. Call it once for each completion.
  package func release(_ completion: Completion) {
    if completion.flags & Self.hasBuffer != 0 { provide(Int(completion.flags >> 16)) }
  }

  private func start(of id: Int) -> UnsafeMutableRawPointer { mapping + Self.ringBytes + id * Self.bufferBytes }

  private func provide(_ id: Int) {
    let ring = mapping.assumingMemoryBound(to: io_uring_buf_ring.self)
    io_uring_buf_ring_add(ring, start(of: id), UInt32(Self.bufferBytes), UInt16(id), Int32(Self.count - 1), 0)
    io_uring_buf_ring_advance(ring, 1)
  }
}
