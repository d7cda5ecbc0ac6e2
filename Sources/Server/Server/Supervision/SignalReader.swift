import FSRing
import Glibc

/// Waits for SIGTERM, SIGINT and SIGHUP through the ring.
///
/// It polls instead of submitting a read. The kernel may pass a pending read to a worker thread, which does not see the
/// signals that are sent to the node's thread.
final class SignalReader {
  private let signals: Signals

  init() throws(SystemError) { signals = try Signals() }

  func poll(_ ring: Ring) { ring.pollReadable(signals.descriptor, token: Token(.signal).rawValue) }

  /// Takes the signal that a completed poll has announced.
  func take(_ result: Int32) -> Int32? {
    guard result > 0 else { return nil }
    return withUnsafeTemporaryAllocation(byteCount: Signals.recordBytes, alignment: 8) { record in
      guard read(signals.descriptor, record.baseAddress, record.count) == record.count else { return nil }
      return Signals.number(in: UnsafeRawBufferPointer(record))
    }
  }
}
