import FSRing

/// Reads SIGTERM, SIGINT and SIGHUP through the ring.
final class SignalReader {
  private let signals: Signals
  private let buffer: UnsafeMutableRawBufferPointer

  init() throws(SystemError) {
    signals = try Signals()
    buffer = .allocate(byteCount: Signals.recordBytes, alignment: 8)
  }

  deinit { buffer.deallocate() }

  func read(_ ring: Ring) { ring.read(signals.descriptor, into: buffer, at: nil, token: Token(.signal).rawValue) }

  func number(_ result: Int32) -> Int32? {
    guard result > 0 else { return nil }
    return Signals.number(in: UnsafeRawBufferPointer(rebasing: UnsafeRawBufferPointer(buffer)[..<Int(result)]))
  }
}
