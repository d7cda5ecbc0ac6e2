import FSCLinux
import FSCURing
import Glibc

/// The registered files and buffers of one ring.
///
/// Registration saves the kernel a descriptor lookup, and the pinning of pages, in each operation. It is only an
/// optimization: whatever cannot be registered is used in the ordinary way.
struct Registrations {
  private enum Table { case absent, present, unavailable }

  /// Enough for the page file and for every segment of the largest log.
  private static let filesMax: Int32 = 192
  private static let buffersMax = 8
  /// Recent kernels charge rings to the same per-user limit as registered buffers. Under a small limit, such as the
  /// usual 8 MiB, buffers could keep other threads and processes from creating their rings.
  private static let lockableBytesMin: UInt64 = 1 << 30

  private let ring: UnsafeMutablePointer<io_uring>
  private var fileTable: Table
  private var bufferTable: Table
  private var freeSlots: [Int32] = []
  private var buffers: [Range<UInt>] = []
  private var owners: [AnyObject] = []

  init(_ ring: UnsafeMutablePointer<io_uring>, isEmulated: Bool) {
    self.ring = ring
    fileTable = isEmulated ? .unavailable : .absent
    bufferTable = fileTable
  }

  var hasFiles: Bool { fileTable == .present }
  var hasBuffers: Bool { !buffers.isEmpty }

  /// Returns the file's slot, or nil if it could not be registered.
  mutating func add(file descriptor: Int32) -> Int32? {
    if fileTable == .absent {
      let empty = [Int32](repeating: -1, count: Int(Self.filesMax))
      fileTable = io_uring_register_files(ring, empty, UInt32(empty.count)) == 0 ? .present : .unavailable
      if hasFiles { freeSlots = (0..<Self.filesMax).reversed() }
    }
    guard let slot = freeSlots.last, update(slot, to: descriptor) else { return nil }
    return freeSlots.removeLast()
  }

  mutating func remove(file slot: Int32) {
    if update(slot, to: -1) { freeSlots.append(slot) }
  }

  private func update(_ slot: Int32, to descriptor: Int32) -> Bool {
    var descriptor = descriptor
    return io_uring_register_files_update(ring, UInt32(slot), &descriptor, 1) == 1
  }

  mutating func add(buffer: UnsafeRawBufferPointer, owner: AnyObject) {
    if bufferTable == .absent {
      let isAllowed = fs_lockable_bytes() >= Self.lockableBytesMin
      let isCreated = isAllowed && io_uring_register_buffers_sparse(ring, UInt32(Self.buffersMax)) == 0
      bufferTable = isCreated ? .present : .unavailable
    }
    guard bufferTable == .present, buffers.count < Self.buffersMax else { return }
    var vector = iovec(iov_base: UnsafeMutableRawPointer(mutating: buffer.baseAddress), iov_len: buffer.count)
    guard io_uring_register_buffers_update_tag(ring, UInt32(buffers.count), &vector, nil, 1) == 1 else { return }
    let start = UInt(bitPattern: buffer.baseAddress)
    buffers.append(start..<start + UInt(buffer.count))
    owners.append(owner)
  }

  /// Returns the index of the registered buffer that contains all of `bytes`.
  func buffer(containing bytes: UnsafeRawBufferPointer) -> Int? {
    let start = UInt(bitPattern: bytes.baseAddress)
    return buffers.firstIndex { $0.lowerBound <= start && start + UInt(bytes.count) <= $0.upperBound }
  }
}
