import Node
import Ring

/// The file `peers` (`PeerMemory`), written through the ring: a slow disk holds up no turn.
final class PeersFile {
  private let path: String
  private var file: OpenFile?
  private let ring: Ring
  private let buffer = IOBuffer(count: PeerMemory.fileBytes)
  private var transfer: Transfer?

  init(path: String, ring: Ring) { (self.path, self.ring) = (path, ring) }

  /// Made when it is first needed, with all the room that it will ever need: a node starts without it on a full disk.
  private func opened() throws(SystemError) -> OpenFile {
    if let file { return file }
    if !FileSystem.exists(path) {
      try FileSystem.replace(path, with: [UInt8](repeating: 0, count: PeerMemory.fileBytes))
    }
    let opened = try OpenFile(path, [.write, .durable])
    file = opened
    return opened
  }

  func write(_ order: PeerMemory.Write) -> Transfer.Outcome {
    precondition(transfer == nil, "one write at a time")
    let file: OpenFile
    do throws(SystemError) { file = try opened() } catch { return .failed(errno: error.code) }
    buffer.memory.bytes.copyBytes(from: order.bytes)
    let bytes = UnsafeRawBufferPointer(rebasing: buffer.memory.readOnly[..<order.bytes.count])
    transfer = Transfer(writing: bytes, to: file.descriptor, at: order.offset)
    transfer?.submit(to: ring, token: Token(.peersWrite).rawValue)
    return .goesOn
  }

  func writeCompleted(_ result: Int32) -> Transfer.Outcome {
    guard let outcome = transfer?.advance(result) else { preconditionFailure("a write in flight completed") }
    if outcome == .goesOn { transfer?.submit(to: ring, token: Token(.peersWrite).rawValue) } else { transfer = nil }
    return outcome
  }
}
