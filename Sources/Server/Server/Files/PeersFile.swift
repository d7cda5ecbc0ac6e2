import FSNode
import FSRing
import FSVolume

/// Writes the `peers` file (`PeerMemory`) through the ring, so that a slow disk does not block the event loop.
final class PeersFile {
  private let path: String
  private var file: FileChannel?
  private let ring: Ring
  private let buffer = IOBuffer(count: PeerMemory.fileBytes)
  private var transfer: Transfer?

  init(path: String, ring: Ring) { (self.path, self.ring) = (path, ring) }

  /// Opens the file, creating it at its full size on first use. A node on a full disk can therefore start without it.
  private func opened() throws(SystemError) -> FileChannel {
    if let file { return file }
    if !FileSystem.exists(path) {
      try FileSystem.replace(path, with: [UInt8](repeating: 0, count: PeerMemory.fileBytes))
    }
    let opened = try StoredFile(path, [.write, .durable]).channel(on: ring)
    file = opened
    return opened
  }

  func write(_ request: PeerMemory.Write) -> Transfer.Outcome {
    precondition(transfer == nil, "one write at a time")
    let file: FileChannel
    do throws(SystemError) { file = try opened() } catch { return .failed(errno: error.code) }
    buffer.memory.bytes.copyBytes(from: request.bytes)
    let bytes = UnsafeRawBufferPointer(rebasing: buffer.memory.readOnly[..<request.bytes.count])
    transfer = Transfer(writing: bytes, to: file, at: request.offset)
    transfer?.submit(to: ring, token: Token(.peersWrite).rawValue)
    return .inProgress
  }

  func writeCompleted(_ result: Int32) -> Transfer.Outcome {
    guard let outcome = transfer?.advance(result) else { preconditionFailure("a write in flight completed") }
    if outcome == .inProgress { transfer?.submit(to: ring, token: Token(.peersWrite).rawValue) } else { transfer = nil }
    return outcome
  }
}
