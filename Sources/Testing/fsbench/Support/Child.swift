import Foundation

/// A child process. Foundation's `Process` is not used because, with about 1 400 open descriptors, it reads past the
/// end of a directory buffer (`findMaximumOpenFromProcSelfFD` copies whole `dirent`s), which the address sanitizer
/// reports.
final class Child {
  let pid: pid_t
  /// The status from waitpid, once the process has exited.
  private var status: Int32?

  /// Starts the process with `output` as its standard output. If `output` is nil, both output and errors are discarded.
  /// The child inherits no other descriptors, because they are all close-on-exec.
  init(_ path: String, _ arguments: [String], output: Int32? = nil) throws(BenchError) {
    var actions = posix_spawn_file_actions_t()
    posix_spawn_file_actions_init(&actions)
    defer { posix_spawn_file_actions_destroy(&actions) }
    posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
    if let output {
      posix_spawn_file_actions_adddup2(&actions, output, 1)
    } else {
      posix_spawn_file_actions_addopen(&actions, 1, "/dev/null", O_WRONLY, 0)
      posix_spawn_file_actions_addopen(&actions, 2, "/dev/null", O_WRONLY, 0)
    }
    var pointers = ([path] + arguments).map { strdup($0) } + [nil]
    defer { for pointer in pointers { free(pointer) } }
    var pid: pid_t = 0
    let code = posix_spawn(&pid, path, &actions, nil, &pointers, environ)
    guard code == 0 else { throw .failed("\(path) cannot be started: \(String(cString: strerror(code)))") }
    self.pid = pid
  }

  /// The CPU time of all children that have been reaped.
  static var cpuSeconds: Double {
    var usage = rusage()
    getrusage(__rusage_who_t(RUSAGE_CHILDREN.rawValue), &usage)
    return [usage.ru_utime, usage.ru_stime].reduce(0) { $0 + Double($1.tv_sec) + Double($1.tv_usec) / 1e6 }
  }

  var isRunning: Bool { reap(WNOHANG) == nil }

  /// Waits for the process to exit. Returns its exit code, or 128 plus the signal number.
  func wait() -> Int32 {
    guard let status = reap(0) else { return 128 }
    let signal = status & 0x7F
    return signal == 0 ? (status >> 8) & 0xFF : 128 + signal
  }

  func kill() {
    if isRunning { Glibc.kill(pid, SIGKILL) }
    _ = wait()
  }

  private func reap(_ options: Int32) -> Int32? {
    if let status { return status }
    var found: Int32 = 0
    while true {
      let result = waitpid(pid, &found, options)
      if result == 0 { return nil }
      if result < 0, errno == EINTR { continue }
      status = result < 0 ? 0 : found
      return status
    }
  }
}
