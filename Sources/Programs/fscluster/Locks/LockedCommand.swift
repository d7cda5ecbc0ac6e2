import FSAdmin
import FSCLinux
import FoundationEssentials
import Glibc

/// The command that runs under a lock, with all processes that it starts.
///
/// The command stays in this process's group, so that a terminal or a supervisor treats both alike. Its processes are therefore found
/// by their parents. This process adopts those whose parent has ended, so none of them leaves the tree.
final class LockedCommand {
  private let pid: pid_t
  /// Nil until `reap` has found that the command's own process has ended. As in a shell, a signal counts as 128 plus its number.
  private(set) var exitCode: Int32?

  /// Starts the command, whose first element is looked up in `PATH`.
  init(_ command: [String]) throws(CommandError) {
    fs_become_subreaper()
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
    pid = child
  }

  /// Collects the processes that have ended, without waiting. Returns whether any is left.
  @discardableResult func reap() -> Bool {
    while true {
      var status: Int32 = 0
      let ended = waitpid(-1, &status, WNOHANG)
      guard ended > 0 else { return ended == 0 }
      if ended == pid { exitCode = status & 0x7F == 0 ? (status >> 8) & 0xFF : 128 + (status & 0x7F) }
    }
  }

  /// Sends a signal to the command's own process.
  func forward(_ signal: Int32) { kill(pid, signal) }

  /// Sends a signal to all running processes. Returns whether any has got it; those of another user do not.
  @discardableResult func signalAll(_ signal: Int32) -> Bool {
    Self.descendants().count { kill($0, signal) == 0 } > 0
  }

  /// Parents come before their children. Zombies are left out.
  private static func descendants() -> [pid_t] {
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
