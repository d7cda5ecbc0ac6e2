/// The bytes that a session's client has sent, and that the session has not read yet.
struct SessionInput {
  private var bytes: [UInt8] = []
  /// The bytes at the start of `bytes` that the session has read.
  private var offset = 0
  /// Whether the lane should stop receiving, until `resumesReceiving` returns true.
  private(set) var isFull = false

  private static var bytesMax: Int { 128 << 10 }
  /// A larger buffer is freed once it is empty.
  private static var idleBytesMax: Int { 4 << 10 }

  var isEmpty: Bool { bytes.isEmpty }

  @inline(__always) mutating func add(_ append: (inout [UInt8]) -> Void) {
    if offset > 0 { bytes.removeFirst(exchange(&offset, with: 0)) }
    append(&bytes)
    isFull = bytes.count >= Self.bytesMax
  }

  /// Moves as many bytes as fit, and returns their number.
  mutating func take(into buffer: UnsafeMutableRawBufferPointer) -> Int {
    let start = offset
    let count = min(buffer.count, bytes.count - start)
    bytes.withUnsafeBytes { buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[start..<start + count])) }
    offset += count
    if offset == bytes.count {
      offset = 0
      bytes.removeAll(keepingCapacity: bytes.capacity <= Self.idleBytesMax)
    }
    return count
  }

  /// Returns true once when a full buffer is half empty, so that the lane receives the next input while the session processes the rest.
  mutating func resumesReceiving() -> Bool {
    guard isFull, bytes.count - offset <= Self.bytesMax / 2 else { return false }
    isFull = false
    return true
  }
}
