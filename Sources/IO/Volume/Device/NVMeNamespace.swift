import FSCLinux
import FSRing
import Glibc

/// The open character device of an NVMe namespace.
struct NVMeNamespace: Sendable {
  fileprivate let character: FileMedium
  fileprivate let block: FileMedium
  fileprivate let id: UInt32
  fileprivate let blockBytes: Int
  fileprivate let transferBytesMax: Int

  /// Opens the namespace of `block`, or returns why passthrough cannot be used with it.
  static func open(
    _ path: String, of block: FileMedium, blockBytes: Int, transferBytesMax: Int
  ) -> Result<NVMeNamespace, VolumeError> {
    do throws(VolumeError) {
      let character = try VolumeError.wrapping { () throws(SystemError) in try FileMedium(path, .write) }
      let id = fs_nvme_namespace(character.file.descriptor)
      guard id > 0, id == fs_nvme_namespace(block.file.descriptor) else {
        throw VolumeError("\(path) and \(block.path) are not the same namespace")
      }
      let metadataBytes = fs_nvme_metadata_bytes(character.file.descriptor, UInt32(id))
      guard metadataBytes >= 0 else { throw VolumeError("\(SystemError("identify", path))") }
      guard metadataBytes == 0 else { throw VolumeError("the namespace is formatted with metadata") }
      guard transferBytesMax > 0 else { throw VolumeError("the transfer limit of \(block.path) is unknown") }
      return .success(
        NVMeNamespace(
          character: character, block: block, id: UInt32(id), blockBytes: blockBytes,
          transferBytesMax: transferBytesMax))
    } catch { return .failure(error) }
  }

  func makeQueue(on ring: Ring) -> any IOQueue { PassthroughQueue(self, on: ring) }
}

/// Sends NVMe commands with IORING_OP_URING_CMD. The kernel neither splits nor retries them.
private final class PassthroughQueue: IOQueue {
  private let namespace: NVMeNamespace
  private let file: RingFile
  /// The ring holds its registered files until its last operation has ended. If the process is killed, its successor
  /// therefore cannot claim the device while a write is still in flight.
  private let claim: RingFile

  init(_ namespace: NVMeNamespace, on ring: Ring) {
    self.namespace = namespace
    file = RingFile(namespace.character.file.descriptor, on: ring)
    claim = RingFile(namespace.block.file.descriptor, on: ring)
  }

  var transferBytesMax: Int { namespace.transferBytesMax }

  private func block(at offset: UInt64) -> UInt64 {
    precondition(offset % UInt64(namespace.blockBytes) == 0, "a command starts at a block boundary")
    return offset / UInt64(namespace.blockBytes)
  }

  func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64, token: UInt64) {
    file.send(
      .read(into: buffer, namespace: namespace.id, block: block(at: offset), blockBytes: namespace.blockBytes),
      token: token)
  }

  func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, durably: Bool, token: UInt64) {
    file.send(
      .write(
        bytes, namespace: namespace.id, block: block(at: offset), blockBytes: namespace.blockBytes, durably: durably),
      token: token)
  }

  func flush(token: UInt64) { file.send(.flush(namespace: namespace.id), token: token) }

  /// A positive result is the status of a failed command.
  func outcome(of result: Int32, count: Int) -> Int32 { result == 0 ? Int32(count) : result > 0 ? -EIO : result }
}
