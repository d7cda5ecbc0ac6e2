import FSAdmin
import Glibc

/// Renews the lease of a lock that has been acquired, while a command runs or until a signal arrives.
///
/// Invariant: unless this process is suspended, all processes of a running command end before the lease can expire.
struct LockHolder {
  let name: String
  let row: LockRow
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
    guard ContinuousClock.now < termination else { throw lose(nil, "its lease could not be renewed in time") }
    let child = try command.isEmpty ? nil : start(command)
    if child == nil { Console.out("acquired  epoch \(token.epoch)  etag \(token.etag)") }
    var renewal = lease.nextRenewal
    while true {
      if let signal = signals.next(within: min(renewal, termination) - .now) {
        guard let child else { return 0 }
        child.reap()
        if child.hasLostGuard { child.killAll() }
        if let code = child.exitCode { return code }
        if signal.number != SIGCHLD, !signal.isFromTerminal { child.forward(signal.number) }
      }
      guard ContinuousClock.now < termination else { throw lose(child, "its lease could not be renewed in time") }
      guard ContinuousClock.now >= renewal else { continue }
      // A node that hangs must leave time for another one.
      let isAlive = try? lease.renew(within: min(lease.timeToLive / 5, termination - .now))
      guard isAlive != false else { throw lose(child, "its lease has ended") }
      renewal = isAlive == nil ? .now + Self.retryPause : lease.nextRenewal
      if isAlive == true, row.isLost(by: lease, within: min(lease.timeToLive / 5, termination - .now)) {
        throw lose(child, "its row was deleted or replaced")
      }
    }
  }

  /// Ends the command, and returns the error to report.
  private func lose(_ child: LockedCommand?, _ reason: String) -> CommandError {
    let error = CommandError.failed(
      "lost the lock \(Pretty.printable(name)), because \(reason)", next: "Another client may hold it now.")
    guard let child else { return error }
    child.terminateAll()
    while child.reap(), ContinuousClock.now < killing { _ = signals.next(within: killing - .now) }
    child.killAll()
    return error
  }

  private func start(_ command: [String]) throws(CommandError) -> LockedCommand {
    setenv("FS_LOCK_EPOCH", String(token.epoch), 1)
    setenv("FS_LOCK_ETAG", token.etag, 1)
    return try LockedCommand(command)
  }
}
