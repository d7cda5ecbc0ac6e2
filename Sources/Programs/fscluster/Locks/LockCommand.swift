import ArgumentParser
import FSAdmin
import FSFindings
import FileStoreClient

/// `fscluster lock NAME [-- COMMAND…]`: holds a lock while a command runs.
struct LockCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "lock", abstract: "Wait for a lock, and hold it while a command runs.",
    discussion: """
      The lock is a row under a lease, which this command renews. Waiters are served in their order of arrival. COMMAND \
      gets the fencing token in FS_LOCK_EPOCH and FS_LOCK_ETAG, and its exit code becomes that of fscluster. If the lease \
      cannot be renewed, COMMAND gets SIGTERM, and SIGKILL before another holder can start. It also gets SIGKILL if \
      fscluster is killed, but not while fscluster is suspended. Without COMMAND, the token is printed, and the lock is \
      held until SIGINT or SIGTERM.

      Example: fscluster lock nightly-report -- ./report.sh
      """)

  @Argument(help: "The name of the lock.") var name: String
  @Option(help: ArgumentHelp("How long the lock outlasts a holder or a waiter that has failed.", valueName: "time"))
  var ttl = "10s"
  @Option(
    help: ArgumentHelp("Exit with 5 if the lock is still taken after this time; 0 does not wait.", valueName: "time"))
  var wait: String?
  @Option(help: "What other clients see as the holder.") var value = ""
  @Option(help: "The table of locks, which is created if necessary.") var table = FileStore.Lock.defaultTable
  @OptionGroup var scope: ScopeOptions
  @OptionGroup var connection: ConnectionOptions
  @Argument(parsing: .postTerminator, help: "The command and its arguments, after --.") var command: [String] = []

  func run() throws(CommandError) {
    guard let seconds = Lifetime.seconds(ttl), seconds <= 7 * 86_400 else {
      throw .usage("--ttl must be a time from 1s to 7d, not `\(ttl)`")
    }
    let waitTime = try wait.map { (text) throws(CommandError) -> Duration in
      guard let seconds = text == "0" ? 0 : Lifetime.seconds(text) else {
        throw .usage("--wait must be 0 or a time such as 30s, not `\(text)`")
      }
      return .seconds(seconds)
    }
    let signals = try SignalQueue()
    let lock = try LockRow(name, in: table, scope.applied(to: connection.clientConfiguration()))
    let (lease, token) = try acquire(lock, seconds: seconds, until: waitTime.map { .now + $0 }, signals)
    let code: Int32
    do {
      defer { lease.revoke() }
      code = try LockHolder(name: name, row: lock, token: token, lease: lease, signals: signals).hold(running: command)
    }
    if code != 0 { Self.exit(withError: ExitCode(code)) }
  }

  private func acquire(
    _ lock: LockRow, seconds: UInt64, until deadline: ContinuousClock.Instant?, _ signals: SignalQueue
  ) throws(CommandError) -> (HeldLease, LockRow.Token) {
    while true {
      let lease = try HeldLease(lock.cluster, seconds: seconds)
      // A lease that is left behind would hold up the queue until it expires.
      do throws(CommandError) {
        let token = try lock.acquire(under: lease, value: value) { () throws(CommandError) in
          if let signal = signals.next(within: .zero) {
            lease.revoke()
            Self.exit(withError: ExitCode(128 + signal.number))
          }
          guard let deadline, deadline <= .now else { return }
          throw CommandError(
            outcome: .conditionFailed, message: "lock \(Pretty.printable(name)) is held by another client",
            next:
              "`\(AdvisedCommand("fscluster locks", options: [("--table", table)]))` shows its holder and its waiters.")
        }
        if let token { return (lease, token) }
      } catch {
        lease.revoke()
        throw error
      }
      lease.revoke()
    }
  }
}
