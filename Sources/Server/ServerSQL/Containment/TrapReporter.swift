import FSRing
import FSSQLSession
import FSServer
import Logging

/// Settles a contained trap on its lane: charges it, logs it, and deletes the session's temporary files.
struct TrapReporter {
  private let ledger: TrapLedger
  private let monitor: StatementMonitor
  private let log: Logger
  /// Test suites set this, so that a real bug fails them as a crash would.
  private let endsProcess: Bool

  init(ledger: TrapLedger, monitor: StatementMonitor, endsProcess: Bool, log: Logger) {
    self.ledger = ledger
    self.monitor = monitor
    self.endsProcess = endsProcess
    self.log = log
  }

  /// The session with this pid must still be listed by the monitor.
  func report(_ trap: ContainedTrap, of owner: TrapOwner, processID: Int32) {
    let wasRefused = ledger.refuses(owner)
    let bytes = ledger.charge(trap, to: owner)
    let ownerFields: Logger.Metadata = [owner.field.name: "\(owner.field.value)"]
    var fields = ownerFields
    fields["pid"] = "\(processID)"
    fields["backtrace"] = "\(trap.backtrace)"
    fields["leaked_bytes"] = "\(bytes)"
    fields["injected"] = "\(trap.isInjected)"
    if let statement = monitor.statement(ofProcessID: processID) {
      fields["fingerprint"] = "\(statement.fingerprint)"
      fields["query"] = "\(statement.text)"
    }
    log.error("contained a trap", metadata: fields)
    precondition(trap.isInjected || !endsProcess, "a test has no traps but those that it injects")
    if !wasRefused, ledger.refuses(owner) {
      log.error("refusing further work after too many traps; restart the node", metadata: ownerFields)
    }
    deleteTemporaryFiles(of: trap)
  }

  /// Closing a large file blocks, so the lane does that only if the process cannot start a thread.
  private func deleteTemporaryFiles(of trap: ContainedTrap) {
    guard !trap.temporaryFiles.isEmpty else { return }
    let delete: @Sendable () -> Void = { [files = trap.temporaryFiles] in for file in files { file.free() } }
    do throws(SystemError) { try DetachedThread.start(name: "trap-cleanup", delete) } catch { delete() }
  }
}
