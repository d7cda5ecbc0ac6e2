import Glibc

/// Prints the current seed when a node traps, because a trap is also a failed check. The runtime's own handler then
/// prints the location and ends the process.
enum Traps {
  /// The message, prepared in advance because a signal handler must not allocate.
  nonisolated(unsafe) private static let line = UnsafeMutableRawBufferPointer.allocate(byteCount: 256, alignment: 1)
  nonisolated(unsafe) private static var count = 0
  /// The previous handlers of SIGILL and SIGTRAP. They are on the heap because Swift 6.3 reserves 148 bytes for a
  /// `sigaction` variable while the system writes 152, which overwrote adjacent memory.
  nonisolated(unsafe) private static let previous = UnsafeMutablePointer<sigaction>.allocate(capacity: 2)

  static func watch() {
    var action = sigaction()
    action.__sigaction_handler.sa_handler = { _ in Traps.report() }
    sigaction(SIGILL, &action, previous)
    sigaction(SIGTRAP, &action, previous + 1)
  }

  static func running(_ seed: UInt64, command: String) {
    let text = Array("seed \(seed) trapped; replay: \(command) --trace\n".utf8)
    count = min(text.count, line.count)
    line.copyBytes(from: text.prefix(count))
  }

  /// Prints the message and restores the previous handlers. The instruction then traps again and reaches them.
  private static func report() {
    _ = write(STDERR_FILENO, line.baseAddress, count)
    sigaction(SIGILL, previous, nil)
    sigaction(SIGTRAP, previous + 1, nil)
  }
}
