import FSAdmin
import Glibc

/// Renews the lease of a lock that has been acquired, while a command runs or until a signal arrives.
///
/// Invariant: unless this process is killed or suspended, the command has ended before the lease can expire.
struct LockHolder {
  let name: String
  let token: LockRow.Token
  let lease: HeldLease
  let signals: SignalQueue

  private static let retryPause = Duration.milliseconds(50)

  /// The command is asked to end after this time without a renewal, and killed shortly before the lease can expire.
  private var termination: ContinuousClock.Instant { lease.renewedAt + lease.timeToLive * 0.8 }
  private var killing: ContinuousClock.Instant { lease.renewedAt + lease.timeToLive * 0.95 }

  /// Returns the exit code. Throws if the command cannot be started, or the lock is lost.
  func hold(running command: [String]) throws(CommandError) -> Int32 {
    // A terminal's signal during the acquisition has not reached the command, and would not be passed on.
    if let signal = signals.next(within: .zero) { return 128 + signal.number }
    let child = try command.isEmpty ? nil : start(command)
    if child == nil { Console.out("acquired  epoch \(token.epoch)  etag \(token.etag)") }
    var renewal = lease.renewedAt + lease.timeToLive / 3
    while true {
      if let signal = signals.next(within: min(renewal, termination) - .now) {
        guard let child else { return 0 }
        if let code = Self.exitCode(of: child, waits: false) { return code }
        if signal.number != SIGCHLD, !signal.isFromTerminal { kill(child, signal.number) }
      }
      guard ContinuousClock.now < termination else { throw lose(child, "its lease could not be renewed in time") }
      guard ContinuousClock.now >= renewal else { continue }
      // A node that hangs must leave time for another one.
      let isAlive = try? lease.renew(within: min(lease.timeToLive / 5, termination - .now))
      guard isAlive != false else { throw lose(child, "its lease has ended") }
      renewal = isAlive == nil ? .now + Self.retryPause : lease.renewedAt + lease.timeToLive / 3
    }
  }

  /// Ends the command, and returns the error to report.
  private func lose(_ child: pid_t?, _ reason: String) -> CommandError {
    let error = CommandError.failed(
      "lost the lock \(Pretty.printable(name)), because \(reason)", next: "Another client may hold it now.")
    guard let child else { return error }
    kill(child, SIGTERM)
    while ContinuousClock.now < killing {
      _ = signals.next(within: killing - .now)
      if Self.exitCode(of: child, waits: false) != nil { return error }
    }
    kill(child, SIGKILL)
    _ = Self.exitCode(of: child, waits: true)
    return error
  }

  /// Returns nil while the process is running. As in a shell, a signal counts as 128 plus its number.
  private static func exitCode(of child: pid_t, waits: Bool) -> Int32? {
    var status: Int32 = 0
    guard waitpid(child, &status, waits ? 0 : WNOHANG) == child else { return nil }
    return status & 0x7F == 0 ? (status >> 8) & 0xFF : 128 + (status & 0x7F)
  }

  private func start(_ command: [String]) throws(CommandError) -> pid_t {
    setenv("FS_LOCK_EPOCH", String(token.epoch), 1)
    setenv("FS_LOCK_ETAG", token.etag, 1)
    var attributes = posix_spawnattr_t()
    posix_spawnattr_init(&attributes)
    defer { posix_spawnattr_destroy(&attributes) }
    var set = sigset_t()
    sigemptyset(&set)
    posix_spawnattr_setsigmask(&attributes, &set)
    sigaddset(&set, SIGPIPE)
    posix_spawnattr_setsigdefault(&attributes, &set)
    posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
    let arguments: [UnsafeMutablePointer<CChar>?] = command.map { strdup($0) }
    defer { for argument in arguments { free(argument) } }
    var child: pid_t = 0
    let code = posix_spawnp(&child, command[0], nil, &attributes, arguments + [nil], environ)
    guard code == 0 else {
      throw .usage("cannot run \(Pretty.printable(command[0])): \(String(cString: strerror(code)))")
    }
    return child
  }
}
