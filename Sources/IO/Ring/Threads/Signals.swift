import FSCLinux
import Glibc

/// Delivers SIGTERM, SIGINT and SIGHUP through a descriptor that the ring can read.
///
/// Create it before starting any thread, because a signal may be delivered to any thread that does not block it.
/// SIGPIPE is ignored process-wide, so a closed connection shows up as an error from `send`.
package struct Signals: ~Copyable {
  package let descriptor: Int32

  /// The size of the buffer for `Ring.read(signals.descriptor, into:, at: nil)`.
  package static let recordBytes = 128  // struct signalfd_siginfo

  package init() throws(SystemError) {
    var set = sigset_t()
    sigemptyset(&set)
    sigaddset(&set, SIGTERM)
    sigaddset(&set, SIGINT)
    sigaddset(&set, SIGHUP)
    let code = pthread_sigmask(SIG_BLOCK, &set, nil)
    guard code == 0 else { throw SystemError("pthread_sigmask", "signals", code: code) }
    signal(SIGPIPE, SIG_IGN)
    let opened = fs_signalfd(&set)
    guard opened >= 0 else { throw SystemError("signalfd", "signals") }
    descriptor = opened
  }

  deinit { Glibc.close(descriptor) }

  /// Takes on the duties of PID 1, if this is the first process of a container. The kernel drops that process's signals
  /// unless they are handled or blocked, so it has to exit by itself until a `Signals` exists. It also inherits orphans,
  /// which must not remain as zombies.
  package static func prepareIfFirstProcess() {
    guard getpid() == 1 else { return }
    signal(SIGTERM) { _ in _exit(0) }
    signal(SIGINT) { _ in _exit(0) }
    signal(SIGCHLD, SIG_IGN)
    while waitpid(-1, nil, WNOHANG) > 0 {}
  }

  /// SIGHUP, which requests a reload and does not stop the process.
  package static let reload = SIGHUP

  /// Returns the signal number in a record (SIGTERM 15, SIGINT 2, SIGHUP 1), or nil if the record is too short.
  package static func number(in record: UnsafeRawBufferPointer) -> Int32? {
    guard record.count >= recordBytes else { return nil }
    return Int32(bitPattern: record.loadUnaligned(fromByteOffset: 0, as: UInt32.self))
  }
}

/// Wakes a ring from another thread. The other thread calls `wake`, and the ring's thread reads 8 bytes from
/// `descriptor`.
package struct WakeUp: ~Copyable, Sendable {
  package let descriptor: Int32

  package init() throws(SystemError) {
    let opened = fs_eventfd()
    guard opened >= 0 else { throw SystemError("eventfd", "wake-up") }
    descriptor = opened
  }

  deinit { Glibc.close(descriptor) }

  /// May be called from any thread. Multiple calls before the read are coalesced.
  package func wake() {
    var one: UInt64 = 1
    _ = Glibc.write(descriptor, &one, 8)
  }

  /// Clears the wake-up. For callers that poll `descriptor` instead of reading it; call when it is readable.
  package func reset() {
    var count: UInt64 = 0
    _ = Glibc.read(descriptor, &count, 8)
  }
}
