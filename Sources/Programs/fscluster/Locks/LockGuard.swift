import ArgumentParser
import FSAdmin
import FSCLinux
import Glibc

/// The process between `fscluster lock` and its command, which kills all processes of the command if `fscluster lock` dies
/// (Docs/Decisions/0323).
///
/// Each byte in the pipe is a signal for the command's own process. The end of the pipe shows that `fscluster lock` has died. Signals
/// that the guard gets itself are not passed on, because the command would get them twice.
struct LockGuard: ParsableCommand {
  static let name = "lock-guard"
  static let configuration = CommandConfiguration(
    commandName: name, abstract: "Used by `fscluster lock`.", shouldDisplay: false)

  @Option(help: "The descriptor of the pipe from the parent.") var pipe: Int32
  @Argument(parsing: .postTerminator, help: "The command and its arguments, after --.") var command: [String] = []

  func run() throws(CommandError) {
    guard !command.isEmpty, fcntl(pipe, F_SETFD, FD_CLOEXEC) == 0 else {
      throw .usage("only `fscluster lock` can run this command")
    }
    let code = try supervise(SignalQueue())
    if code != 0 { Self.exit(withError: ExitCode(code)) }
  }

  /// Returns the exit code.
  private func supervise(_ signals: SignalQueue) throws(CommandError) -> Int32 {
    fs_become_subreaper()
    // A terminal's signal since the start of this process has not reached the command.
    if let signal = signals.next(within: .zero) { return 128 + signal.number }
    let child = try start()
    while true {
      var requests = [pipe, signals.descriptor].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
      guard poll(&requests, 2, -1) > 0 else { continue }
      if requests[0].revents != 0 {
        var number: UInt8 = 0
        guard read(pipe, &number, 1) == 1 else {
          ProcessTree.killAll()
          return 128 + SIGKILL
        }
        kill(child, Int32(number))
      } else {
        _ = signals.next(within: .zero)
        if let ending = ProcessTree.reap(lookingFor: child).ending { return ending.exitCode }
      }
    }
  }

  /// If this process is killed together with its parent, at least the command's own process dies too.
  private func start() throws(CommandError) -> pid_t {
    let arguments: [UnsafeMutablePointer<CChar>?] = command.map { strdup($0) } + [nil]
    defer { for argument in arguments { free(argument) } }
    let child = fs_spawn_dependent(arguments)
    let code = errno
    guard child > 0 else {
      throw .usage("cannot run \(Pretty.printable(command[0])): \(String(cString: strerror(code)))")
    }
    return child
  }
}
