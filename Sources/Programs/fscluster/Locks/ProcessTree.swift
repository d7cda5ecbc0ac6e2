import FoundationEssentials
import Glibc

/// The descendants of this process. They are found by their parents, so the process must be a subreaper: it then adopts those whose
/// parent has ended, and none of them leaves the tree.
enum ProcessTree {
  /// How a process has ended.
  struct Ending {
    /// As in a shell, a signal counts as 128 plus its number.
    let exitCode: Int32
    let isBySignal: Bool

    init(status: Int32) {
      isBySignal = status & 0x7F != 0
      exitCode = isBySignal ? 128 + (status & 0x7F) : (status >> 8) & 0xFF
    }
  }

  private static let killPauseMicroseconds: UInt32 = 5_000

  /// Collects the children that have ended, without waiting. Returns the ending of `child` if it is among them, and whether any is left.
  static func reap(lookingFor child: pid_t) -> (ending: Ending?, hasChildren: Bool) {
    var ending: Ending?
    while true {
      var status: Int32 = 0
      let ended = waitpid(-1, &status, WNOHANG)
      guard ended > 0 else { return (ending, ended == 0) }
      if ended == child { ending = Ending(status: status) }
    }
  }

  /// Returns once all descendants have ended, except those of another user.
  static func killAll() {
    // A process can have started another one before it got the signal.
    while descendants().count(where: { kill($0, SIGKILL) == 0 }) > 0 { usleep(killPauseMicroseconds) }
  }

  /// Parents come before their children. Zombies are left out.
  static func descendants() -> [pid_t] {
    var children: [pid_t: [pid_t]] = [:]
    for name in (try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? [] {
      guard let pid = pid_t(name), let status = ProcessStatus(of: pid), status.isAlive else { continue }
      children[status.parent, default: []].append(pid)
    }
    var found = [getpid()]
    var position = 0
    while position < found.count {
      found += children.removeValue(forKey: found[position]) ?? []
      position += 1
    }
    return Array(found.dropFirst())
  }
}
