import FSServer
import Glibc

/// `filestored --dev`: runs a cluster of one node without any preparation (Docs/Decisions/0246).
///
/// `fscluster dev prepare` creates the cluster if necessary. This process then executes itself with the node's configuration
/// file, and is an ordinary node from there on, with the same process ID.
struct DevelopmentMode {
  /// The settings that the cluster's directory determines.
  private static let fixed: [Setting] = [
    .cluster, .node, .advertise, .ca, .certificate, .key, .peers, .device, .insecure,
  ]
  /// The settings that `fscluster` handles.
  private static let located: [Setting] = [.data, .address, .listen]

  let flags: [(Setting, String)]

  /// Returns only if the node cannot be started, with the exit code. The reason has been printed.
  func run() -> Int32 {
    if let setting = Self.fixed.first(where: { value(of: $0) != nil }) {
      return fail("--dev cannot be combined with the setting `\(setting.rawValue)`; use `fscluster init` instead")
    }
    guard let program = Self.resolved("/proc/self/exe"), let slash = program.lastIndex(of: "/") else {
      return fail("cannot find this program's file, because /proc is not mounted")
    }
    let directory = value(of: .data) ?? "filestore-dev"
    let address = value(of: .listen) ?? value(of: .address) ?? Self.variable("FILESTORE_DEV_ADDRESS")
    var arguments = ["fscluster", "dev", "prepare", "--directory=\(directory)", "--pid=\(getpid())"]
    if let address { arguments.append("--address=\(address)") }
    let code = runAndWait(String(program[...slash]) + "fscluster", arguments)
    guard code == 0 else { return code }

    // `fscluster` recognizes a node's process by this path, which has no symbolic links.
    guard let configuration = Self.resolved(directory + "/cluster/n1/config.yaml") else {
      return fail("\(directory) has no configuration for n1: \(String(cString: strerror(errno)))")
    }
    for setting in Self.located { unsetenv(setting.environmentName) }
    let others: [String] = flags.filter { !Self.located.contains($0.0) }.map { "\($0.0.flagName)=\($0.1)" }
    _ = Self.withPointers(to: ["filestored", "--config", configuration] + others) { execv(program, $0) }
    return fail("cannot execute \(program): \(String(cString: strerror(errno)))")
  }

  private func value(of setting: Setting) -> String? {
    flags.first { $0.0 == setting }?.1 ?? Self.variable(setting.environmentName)
  }

  /// Returns the program's exit code.
  private func runAndWait(_ program: String, _ arguments: [String]) -> Int32 {
    // If the parent has left SIGCHLD ignored, the kernel would discard the child's status.
    signal(SIGCHLD, SIG_DFL)
    var (pid, status) = (pid_t(0), Int32(0))
    let error = Self.withPointers(to: arguments) { posix_spawn(&pid, program, nil, nil, $0, environ) }
    guard error == 0 else {
      return fail(
        "--dev needs fscluster next to filestored, but cannot run \(program): \(String(cString: strerror(error)))")
    }
    guard waitpid(pid, &status, 0) == pid, status & 0x7F == 0 else { return fail("\(program) was killed") }
    return status >> 8
  }

  private func fail(_ reason: String) -> Int32 {
    var text = "filestored: \(reason)\n"
    text.withUTF8 { _ = write(2, $0.baseAddress, $0.count) }
    return 2
  }

  /// An empty variable counts as unset.
  private static func variable(_ name: String) -> String? {
    guard let text = getenv(name), text.pointee != 0 else { return nil }
    return String(cString: text)
  }

  private static func resolved(_ path: String) -> String? {
    guard let text = realpath(path, nil) else { return nil }
    defer { free(text) }
    return String(cString: text)
  }

  private static func withPointers(to arguments: [String], _ body: ([UnsafeMutablePointer<CChar>?]) -> Int32) -> Int32 {
    var pointers: [UnsafeMutablePointer<CChar>?] = arguments.map { strdup($0) }
    pointers.append(nil)
    defer { for pointer in pointers { free(pointer) } }
    return body(pointers)
  }
}
