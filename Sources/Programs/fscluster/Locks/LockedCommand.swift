import FSAdmin
import FSCLinux
import Glibc

/// The command that runs under a lock, with all processes that it starts.
///
///     fscluster lock ── pipe ──► LockGuard ──► the command ──► its processes
///
/// All of them stay in one process group, so that a terminal or a supervisor treats them alike. Whichever of the first two is killed,
/// the other one kills the rest.
final class LockedCommand {
  private let guardID: pid_t
  /// The end of the pipe to which this process writes. It also keeps the other end open, so that a write never raises SIGPIPE.
  private let pipeInput: Int32
  private var guardEnding: ProcessTree.Ending?

  /// Nil until `reap` has found that the guard has ended. The guard exits with the code of the command's own process.
  var exitCode: Int32? { guardEnding?.exitCode }
  /// Whether the guard was killed, and so has not waited for the command.
  var hasLostGuard: Bool { guardEnding?.isBySignal == true }

  /// Starts the command, whose first element is looked up in `PATH`. The guard inherits the blocked signals of the `SignalQueue`.
  init(_ command: [String]) throws(CommandError) {
    fs_become_subreaper()
    var ends: [Int32] = [0, 0]
    guard pipe(&ends) == 0, fcntl(ends[1], F_SETFD, FD_CLOEXEC) == 0 else { throw .failed("too many open files") }
    let words = ["fscluster", LockGuard.name, "--pipe=\(ends[0])", "--"] + command
    let arguments: [UnsafeMutablePointer<CChar>?] = words.map { strdup($0) }
    defer { for argument in arguments { free(argument) } }
    var child: pid_t = 0
    let code = posix_spawn(&child, "/proc/self/exe", nil, nil, arguments + [nil], environ)
    guard code == 0 else { throw .failed("cannot start a process: \(String(cString: strerror(code)))") }
    guardID = child
    pipeInput = ends[1]
  }

  /// Collects the processes that have ended, without waiting. Returns whether any is left.
  @discardableResult func reap() -> Bool {
    let (ending, hasChildren) = ProcessTree.reap(lookingFor: guardID)
    guardEnding = guardEnding ?? ending
    return hasChildren
  }

  /// Sends a signal to the command's own process.
  func forward(_ signal: Int32) { _ = write(pipeInput, [UInt8(signal)], 1) }

  /// Sends SIGTERM to all processes. The guard does not pass it on.
  func terminateAll() {
    for pid in ProcessTree.descendants() { kill(pid, SIGTERM) }
  }

  func killAll() { ProcessTree.killAll() }
}
