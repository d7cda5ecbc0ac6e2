import FSAdmin
import FoundationEssentials
import Glibc

/// Finds a node's process through its pid file and `/proc`, starts it, and waits for it to exit.
struct NodeProcess {
  let configuration: String
  let pidFile: String
  let log: String

  /// Returns the node's pid, or nil if it is not running. A pid file may predate the last reboot, so the pid counts
  /// only if that process was started with this node's configuration file.
  func running() -> Int32? {
    guard let text = try? String(contentsOfFile: pidFile, encoding: .utf8),
      let pid = Int32(text.trimmed), pid > 1, runs(pid)
    else { return nil }
    return pid
  }

  private func runs(_ pid: Int32) -> Bool {
    NodeProcess.isAlive(pid) && NodeProcess.commandLine(pid).contains(configuration)
  }

  /// Returns the arguments of a process; empty if it does not exist or is not visible to this user.
  static func commandLine(_ pid: Int32) -> [String] {
    guard let bytes = FileManager.default.contents(atPath: "/proc/\(pid)/cmdline") else { return [] }
    return bytes.split(separator: 0).map { String(decoding: $0, as: UTF8.self) }
  }

  /// Returns whether the process exists and is not a zombie.
  static func isAlive(_ pid: Int32) -> Bool { ProcessStatus(of: pid)?.isAlive == true }

  /// Starts `filestored` in its own session, so that it outlives this command. Its output is appended to the log file.
  func start(program: String) throws(CommandError) -> Int32 {
    var actions = posix_spawn_file_actions_t()
    var attributes = posix_spawnattr_t()
    posix_spawn_file_actions_init(&actions)
    posix_spawnattr_init(&attributes)
    defer {
      posix_spawn_file_actions_destroy(&actions)
      posix_spawnattr_destroy(&attributes)
    }
    posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
    posix_spawn_file_actions_addopen(&actions, 1, log, O_WRONLY | O_CREAT | O_APPEND, 0o600)
    posix_spawn_file_actions_adddup2(&actions, 1, 2)
    let newSession: Int16 = 0x80  // POSIX_SPAWN_SETSID
    posix_spawnattr_setflags(&attributes, newSession)

    setCloseOnExec()
    let pid = try Self.spawn(program, ["filestored", "--config", configuration], &actions, &attributes)
    do {
      try Files.replace(pidFile, with: "\(pid)\n")
    } catch {
      kill(pid, SIGTERM)
      throw error
    }
    return pid
  }

  /// Runs `filestored --check`, and throws a usage error with its output if the node could not start.
  func checkStart(of node: String, program: String) throws(CommandError) {
    var ends: [Int32] = [0, 0]
    guard pipe(&ends) == 0 else { throw .failed("cannot check \(node): \(String(cString: strerror(errno)))") }
    defer { close(ends[0]) }
    var actions = posix_spawn_file_actions_t()
    var attributes = posix_spawnattr_t()
    posix_spawn_file_actions_init(&actions)
    posix_spawnattr_init(&attributes)
    let pid: Int32
    do {
      defer {
        close(ends[1])
        posix_spawn_file_actions_destroy(&actions)
        posix_spawnattr_destroy(&attributes)
      }
      posix_spawn_file_actions_addopen(&actions, 1, "/dev/null", O_WRONLY, 0)
      posix_spawn_file_actions_adddup2(&actions, ends[1], 2)
      pid = try Self.spawn(program, ["filestored", "--check", "--config", configuration], &actions, &attributes)
    }
    let output = String(decoding: Files.readToEnd(ends[0]), as: UTF8.self)
    var status: Int32 = 0
    guard waitpid(pid, &status, 0) != pid || status != 0 else { return }
    throw .usage(
      "\(node) could not start again, so no node was restarted",
      next: output.trimmed)
  }

  /// Prevents the node from inheriting this command's descriptors, such as a pipe that the caller reads until EOF.
  private func setCloseOnExec() {
    for name in (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")) ?? [] {
      if let descriptor = Int32(name), descriptor > 2 { _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC) }
    }
  }

  static func spawn(
    _ program: String, _ arguments: [String], _ actions: UnsafePointer<posix_spawn_file_actions_t>?,
    _ attributes: UnsafePointer<posix_spawnattr_t>?
  ) throws(CommandError) -> Int32 {
    var pointers: [UnsafeMutablePointer<CChar>?] = arguments.map { strdup($0) }
    pointers.append(nil)
    defer { for pointer in pointers { free(pointer) } }
    var pid: pid_t = 0
    let code = posix_spawn(&pid, program, actions, attributes, pointers, environ)
    guard code == 0 else {
      throw .failed("cannot start \(program): \(String(cString: strerror(code)))")
    }
    return pid
  }

  /// Waits up to `seconds` for the process to exit, and returns whether it did. Reaps the process if it is a child.
  static func waitForExit(_ pid: Int32, seconds: Double) -> Bool {
    let end = Monotonic.now() + seconds
    while true {
      var status: Int32 = 0
      waitpid(pid, &status, WNOHANG)
      if !isAlive(pid) { return true }
      if Monotonic.now() >= end { return false }
      usleep(20_000)
    }
  }

  /// Returns the last lines of the log, to explain why a node did not start.
  func lastLines(_ count: Int = 5) -> [String] {
    guard let text = try? String(contentsOfFile: log, encoding: .utf8) else { return [] }
    return text.split(separator: "\n").suffix(count).map(String.init)
  }
}
