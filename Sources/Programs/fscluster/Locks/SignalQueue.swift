import FSAdmin
import FSCLinux
import Glibc

/// Receives the signals that end a process, and SIGCHLD, when the process asks for them. Create it before any other thread.
struct SignalQueue {
  struct Signal {
    let number: Int32
    /// Whether a terminal has sent it, to all processes in the foreground.
    let isFromTerminal: Bool
  }

  /// It is readable while a signal is pending.
  let descriptor: Int32

  /// The size of `signalfd_siginfo` in 32-bit words, of which the first is the signal and the third its origin.
  private static let recordWords = 32
  private static let kernelOrigin: Int32 = 0x80

  /// Leaves out signals that the parent process has set to be ignored, as `nohup` does.
  init() throws(CommandError) {
    var set = sigset_t()
    sigemptyset(&set)
    signal(SIGCHLD, SIG_DFL)
    for number in [SIGINT, SIGTERM, SIGHUP, SIGCHLD] {
      var action = sigaction()
      sigaction(number, nil, &action)
      // Only SIG_DFL is a null pointer.
      if action.__sigaction_handler.sa_handler == nil { sigaddset(&set, number) }
    }
    pthread_sigmask(SIG_BLOCK, &set, nil)
    descriptor = fs_signalfd(&set)
    guard descriptor >= 0 else { throw .failed("too many open files") }
  }

  func next(within time: Duration) -> Signal? {
    var request = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    guard poll(&request, 1, Int32(max(0, min(time / .milliseconds(1), 60_000)).rounded(.up))) > 0 else { return nil }
    var record = [Int32](repeating: 0, count: Self.recordWords)
    guard read(descriptor, &record, 4 * Self.recordWords) > 0 else { return nil }
    return Signal(number: record[0], isFromTerminal: record[2] == Self.kernelOrigin)
  }
}
