import FSPrimitives
import FSRing
import FSTransport
import Glibc

/// A plaintext HTTP/2 connection that repeats a batch of GETs. It only copies prepared bytes and counts frames, so that one
/// thread can saturate several lanes and leave them nearly all of the CPU. It does not look at statuses.
final class ReadFlood {
  static let batchCount = 100

  private let socket: Int32
  /// The header blocks of a batch, without the token.
  private let blocks: [[UInt8]]
  private let token: [UInt8]
  private var stream: UInt32 = 1
  private var output: [UInt8] = []
  private var input = [UInt8](repeating: 0, count: 256 << 10)
  private var inputCount = 0

  /// `paths` must be shorter than 127 bytes, and `token` than 240. The connection asks for `lane`.
  init(to address: SocketAddress, lane: UInt32?, paths: [String], token: String) throws(BenchError) {
    socket = try BenchError.system { () throws(SystemError) in try Sockets.connectBlocking(to: address) }
    // RFC 7541: GET and http from the static table, then literals for the authority and the path.
    blocks = paths.map { [0x82, 0x86, 0x01, 1, UInt8(ascii: "n"), 0x04, UInt8($0.utf8.count)] + $0.utf8 }
    let value = Array("Bearer \(token)".utf8)
    self.token = [0x57] + (value.count < 127 ? [UInt8(value.count)] : [127, UInt8(value.count - 127)]) + value
    output = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)
    appendFrameHeader(length: lane == nil ? 0 : 6, type: 4, flags: 0, stream: 0)
    guard let lane else { return }
    withUnsafeBytes(of: LaneSetting.id.bigEndian) { output += $0 }
    withUnsafeBytes(of: lane.bigEndian) { output += $0 }
  }

  deinit { Sockets.closeNow(socket) }

  private func appendFrameHeader(length: Int, type: UInt8, flags: UInt8, stream: UInt32) {
    let bytes = (UInt32(length) << 8 | UInt32(type)).bigEndian
    withUnsafeBytes(of: bytes) { output += $0 }
    output.append(flags)
    withUnsafeBytes(of: stream.bigEndian) { output += $0 }
  }

  func sendBatch() throws(BenchError) {
    for block in blocks {
      // The first request adds the token to the header table, where it has the index 62.
      appendFrameHeader(length: block.count + (stream == 1 ? token.count : 1), type: 1, flags: 0x05, stream: stream)
      output += block
      if stream == 1 { output += token } else { output.append(0xBE) }
      stream += 2
    }
    guard send(socket, output, output.count, Int32(MSG_NOSIGNAL)) == output.count else {
      throw .failed("could not send: \(systemText(errno))")
    }
    output.removeAll(keepingCapacity: true)
  }

  /// Waits for the end of all responses to the last batch.
  func receiveBatch() throws(BenchError) {
    var (left, dataBytes) = (blocks.count, 0)
    while left > 0 {
      let count = input.withUnsafeMutableBytes { [socket, inputCount] in
        recv(socket, $0.baseAddress?.advanced(by: inputCount), $0.count - inputCount, 0)
      }
      if count < 0, errno == EINTR { continue }
      guard count > 0 else { throw .failed("the node closed a connection") }
      inputCount += count
      var offset = 0
      while inputCount - offset >= 9, case let length = Int(input[offset + 1]) << 8 | Int(input[offset + 2]),
        inputCount - offset >= 9 + length
      {
        let (type, hasFirstFlag) = (input[offset + 3], input[offset + 4] & 1 == 1)
        guard type != 3, type != 7 else { throw .failed("the node reset a stream or the connection") }
        if type == 0 { dataBytes += length }
        if type <= 1, hasFirstFlag { left -= 1 }
        if type == 4, !hasFirstFlag { appendFrameHeader(length: 0, type: 4, flags: 1, stream: 0) }
        offset += 9 + length
      }
      for index in offset..<inputCount { input[index - offset] = input[index] }
      inputCount -= offset
    }
    guard dataBytes > 0 else { return }
    appendFrameHeader(length: 4, type: 8, flags: 0, stream: 0)
    withUnsafeBytes(of: UInt32(dataBytes).bigEndian) { output += $0 }
  }
}
