import FSCURing
import Glibc

/// An open file or device that is registered with a ring, if the kernel allows that. Its reads and writes use the
/// ring's registered buffers when their memory lies in one.
///
/// The object and the descriptor must outlive all operations on them. See `Ring` for buffer ownership.
package final class RingFile {
  /// RWF_DSYNC, which Swift does not import.
  private static let durableWrite: Int32 = 2

  private let ring: Ring
  private let descriptor: Int32
  private let slot: Int32?

  package init(_ descriptor: Int32, on ring: Ring) {
    self.ring = ring
    self.descriptor = descriptor
    slot = ring.registrations.add(file: descriptor)
  }

  deinit {
    if let slot { ring.registrations.remove(file: slot) }
  }

  package func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, token: UInt64) {
    guard let entry = entry(.read, token, buffer.count) else { return }
    io_uring_prep_read(entry, descriptor, buffer.baseAddress, UInt32(buffer.count), offset)
    finish(entry, token, using: UnsafeRawBufferPointer(buffer))
  }

  /// With `durably`, the write behaves as if the file had been opened with O_DSYNC.
  package func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, durably: Bool, token: UInt64) {
    guard let entry = entry(.write, token, bytes.count) else { return }
    io_uring_prep_write(entry, descriptor, bytes.baseAddress, UInt32(bytes.count), offset)
    if durably { entry.pointee.rw_flags = Self.durableWrite }
    finish(entry, token, using: bytes)
  }

  /// fdatasync. Covers writes that had *completed* when it was submitted. A polled ring does not support it.
  package func synchronize(token: UInt64) {
    guard let entry = entry(.synchronize, token, 0) else { return }
    io_uring_prep_fsync(entry, descriptor, IORING_FSYNC_DATASYNC)
    finish(entry, token)
  }

  /// Sends a command to an NVMe character device. The result is 0, a positive NVMe status or `-errno`, never a count.
  package func send(_ command: NVMeCommand, token: UInt64) {
    precondition(ring.hasLargeEntries, "an NVMe command needs a ring with large entries")
    guard let entry = entry(command.operation, token, command.bytes.count) else { return }
    fs_uring_prep_nvme(
      entry, descriptor, command.opcode, command.namespace, command.bytes.baseAddress, UInt32(command.bytes.count),
      command.block, command.dword12)
    finish(entry, token)
  }

  private func entry(_ operation: RingOperation, _ token: UInt64, _ count: Int) -> UnsafeMutablePointer<io_uring_sqe>? {
    if ring.isPolled { ring.polledInFlight += 1 }
    return ring.entry(operation, descriptor, token, count)
  }

  private func finish(
    _ entry: UnsafeMutablePointer<io_uring_sqe>, _ token: UInt64, using bytes: UnsafeRawBufferPointer? = nil
  ) {
    if let bytes, let index = ring.registrations.buffer(containing: bytes) { fs_uring_use_buffer(entry, UInt16(index)) }
    if let slot { fs_uring_use_file(entry, slot) }
    entry.pointee.user_data = token
  }
}

/// An I/O command of the NVM Command Set Specification. `block` is the first logical block, and `bytes` covers whole
/// blocks of `blockBytes`, at most 65 536 of them.
package struct NVMeCommand {
  private static let forceUnitAccess: UInt32 = 1 << 30

  let operation: RingOperation
  let opcode: UInt8
  let namespace: UInt32
  private(set) var bytes = UnsafeRawBufferPointer(start: nil, count: 0)
  private(set) var block: UInt64 = 0
  private(set) var dword12: UInt32 = 0

  /// Makes all completed writes of the namespace durable.
  package static func flush(namespace: UInt32) -> NVMeCommand {
    NVMeCommand(operation: .synchronize, opcode: 0, namespace: namespace)
  }

  package static func write(
    _ bytes: UnsafeRawBufferPointer, namespace: UInt32, block: UInt64, blockBytes: Int, durably: Bool
  ) -> NVMeCommand {
    NVMeCommand(
      operation: .write, opcode: 1, namespace: namespace, bytes: bytes, block: block,
      dword12: lastBlock(bytes.count, blockBytes) | (durably ? forceUnitAccess : 0))
  }

  package static func read(
    into buffer: UnsafeMutableRawBufferPointer, namespace: UInt32, block: UInt64, blockBytes: Int
  ) -> NVMeCommand {
    NVMeCommand(
      operation: .read, opcode: 2, namespace: namespace, bytes: UnsafeRawBufferPointer(buffer), block: block,
      dword12: lastBlock(buffer.count, blockBytes))
  }

  /// The kernel does not compare the number of blocks with the buffer, so a wrong one would corrupt memory.
  private static func lastBlock(_ count: Int, _ blockBytes: Int) -> UInt32 {
    precondition(count % blockBytes == 0 && (1...65_536).contains(count / blockBytes), "a command has whole blocks")
    return UInt32(count / blockBytes - 1)
  }
}
