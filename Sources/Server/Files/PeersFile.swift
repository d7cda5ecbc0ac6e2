import Node
import Ring

/// The file `peers` (`PeerMemory`), written through the ring: a slow disk holds up no turn.
final class PeersFile {
  private let file: OpenFile
  private let ring: Ring
  private let buffer = IOBuffer(count: PeerMemory.fileBytes)
  private var transfer: Transfer?

  /// Makes it where there is none, with all the room that it will ever need.
  init(path: String, ring: Ring) throws(SystemError) {
    if !FileSystem.exists(path) {
      try FileSystem.replace(path, with: [UInt8](repeating: 0, count: PeerMemory.fileBytes))
    }
    file = try OpenFile(path, [.write, .durable])
    self.ring = ring
  }

  func write(_ order: PeerMemory.Write) {
    precondition(transfer == nil, "one write at a time")
    buffer.memory.bytes.copyBytes(from: order.bytes)
    let bytes = UnsafeRawBufferPointer(rebasing: buffer.memory.readOnly[..<order.bytes.count])
    transfer = Transfer(writing: bytes, to: file.descriptor, at: order.offset)
    transfer?.submit(to: ring, token: Token(.peersWrite).rawValue)
  }

  func writeCompleted(_ result: Int32) -> Transfer.Outcome {
    guard let outcome = transfer?.advance(result) else { preconditionFailure("a write in flight completed") }
    if outcome == .goesOn { transfer?.submit(to: ring, token: Token(.peersWrite).rawValue) } else { transfer = nil }
    return outcome
  }
}
