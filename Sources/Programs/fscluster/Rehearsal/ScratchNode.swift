import FSAdmin
import FSBackup
import FSEncoding
import FSRing
import FSTransport
import FoundationEssentials
import Glibc

/// A temporary cluster of one node on this machine.
///
///     PARENT/filestore-rehearsal-RANDOM/cluster/    an ordinary `ClusterDirectory`
///     PARENT/filestore-rehearsal-RANDOM/node.key    the key for its data, if that is encrypted
struct ScratchNode {
  private static let name = "n1"

  /// Only this user can enter it.
  private let path: String

  private var clusterPath: String { path + "/cluster" }

  /// Creates the directory. The caller must `remove` it.
  init(in parent: String) throws(CommandError) {
    path = parent + "/filestore-rehearsal-" + Hex.encode(Entropy.bytes(6))
    do throws(SystemError) { try FileSystem.makeDirectory(path) } catch {
      throw .usage("cannot create \(path): \(error)", next: "Choose another directory with --scratch.")
    }
  }

  /// Creates the cluster, and waits until it serves.
  func start(memory: String, isEncrypted: Bool) throws {
    Console.note("starting a scratch node in \(path)")
    let plan = try ClusterPlan(name: "rehearsal", addresses: [Self.freeAddress()], insecure: false)
    try ClusterMaker(plan: plan, path: clusterPath).make()
    let file = clusterPath + "/\(Self.name)/config.yaml"
    var yaml = String(decoding: try FileSystem.read(file), as: UTF8.self)
    yaml = NodeConfiguration.setting("memory", to: memory, in: yaml)
    yaml = NodeConfiguration.setting("cores", to: "1", in: yaml)
    if isEncrypted {
      let keyFile = path + "/node.key"
      try FileSystem.replace(keyFile, with: Array((Hex.encode(Entropy.bytes(32)) + "\n").utf8), mode: 0o600)
      yaml = NodeConfiguration.setting("encryption-key-file", to: keyFile, in: yaml)
    }
    try Files.replace(file, with: yaml)
    // These variables would override the configuration, perhaps with the data directory of a real node.
    for name in ProcessInfo.processInfo.environment.keys where name.hasPrefix("FILESTORED_") { unsetenv(name) }
    _ = try NodeStarter(directory: ClusterDirectory(clusterPath)).start([Self.name])
  }

  private static func freeAddress() throws -> String {
    let listener = try Listener(SocketAddress("127.0.0.1:0"))
    return listener.address.description
  }

  /// Runs a command of this program against the node, with all of its output on standard error. A signal to this process kills it.
  func run(_ command: String, _ arguments: [String]) throws(CommandError) {
    var actions = posix_spawn_file_actions_t()
    posix_spawn_file_actions_init(&actions)
    defer { posix_spawn_file_actions_destroy(&actions) }
    posix_spawn_file_actions_adddup2(&actions, 2, 1)
    let pid = try NodeProcess.spawn(
      "/proc/self/exe", ["fscluster", command, "--directory=\(clusterPath)"] + arguments, &actions, nil)
    var status: Int32 = -1
    while waitpid(pid, &status, WNOHANG) == 0 {
      if Interruption.isRequested { kill(pid, SIGKILL) }
      usleep(20_000)
    }
    if Interruption.isRequested { throw .failed("the rehearsal was interrupted") }
    guard status == 0 else {
      throw .failed("`fscluster \(command)` did not succeed on the scratch node", next: "Its output is above.")
    }
  }

  /// Kills the node if it runs, and deletes its files.
  func remove() {
    do {
      if let directory = try? ClusterDirectory(clusterPath) {
        _ = try NodeStopper(directory: directory, force: true).stop([Self.name])
      }
      try FileManager.default.removeItem(atPath: path)
    } catch { Console.note("warning: cannot remove the scratch node in \(path): \(error)") }
  }
}
