import ArgumentParser
import FSAdmin
import FileStoreClient
import Glibc

/// `fscluster stop [NODE…]`: stops local nodes.
struct Stop: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Stop local nodes.",
    discussion: "Sends SIGTERM. A node transfers leadership and finishes its requests, for at most 30 s.")

  @Argument(help: "Nodes to stop (default: all in the directory).") var nodes: [String] = []
  @Flag(help: "Kill the nodes immediately (SIGKILL). No acknowledged write is lost.") var force = false
  @OptionGroup var local: LocalOptions

  func run() throws(CommandError) {
    let directory = try ClusterDirectory.named(local.directory)
    let stopped = try NodeStopper(directory: directory, force: force).stop(directory.nodes(nodes))
    local.print(stopped) { node in
      node.pid.map { "\(node.node)  stopped  (was pid \($0))" } ?? "\(node.node)  was not running here"
    }
    // A directory may also list nodes on other machines, so it is an error only if an explicitly named node still runs.
    let starter = NodeStarter(directory: directory)
    for node in stopped where node.pid == nil && nodes.contains(node.node) {
      guard try starter.isResponding(node.node) else { continue }
      throw .failed(
        "\(node.node) is running, but was not started from this directory by `fscluster start`",
        next: "Stop it where it was started, for example with systemctl stop.")
    }
  }
}

/// `fscluster restart [NODE…]`: restarts nodes one at a time, so that the cluster stays available.
struct Restart: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Restart local nodes one at a time.", discussion: "It begins with those that are not running.")

  @Argument(help: "Nodes to restart (default: all in the directory).") var nodes: [String] = []
  @Flag(help: "Kill the nodes (SIGKILL) instead of shutting them down gracefully.") var force = false
  @OptionGroup var local: LocalOptions

  func run() throws(CommandError) {
    let directory = try ClusterDirectory.named(local.directory)
    var all: [StartedNode] = []
    let chosen = try directory.nodes(nodes)
    for node in chosen { try directory.checkIsUnmanaged(node, toDo: "restart") }
    for node in chosen { try directory.process(of: node).checkStart(of: node, program: NodeStarter.program()) }
    // Stopping a running node while another one is still down could cost the cluster its quorum.
    let stopped = chosen.filter { directory.process(of: $0).running() == nil }
    if stopped.isEmpty, !Restart.toleratesFailure(directory) {
      Console.note("fscluster: warning: the cluster cannot tolerate a node failure, so a restart interrupts service.")
    }
    for node in stopped + chosen.filter({ !stopped.contains($0) }) {
      _ = try NodeStopper(directory: directory, force: force).stop([node])
      let started = try NodeStarter(directory: directory).start([node])
      for one in started where !local.json { Console.out("\(one.node)  \(one.address)  restarted  pid \(one.pid)") }
      all += started
    }
    if local.json { Console.out(Console.json(all)) }
  }

  /// Returns false only if the cluster reports that it needs every running node.
  private static func toleratesFailure(_ directory: ClusterDirectory) -> Bool {
    var request = ClientRequest(.get, "/v1/cluster")
    request.timeoutMilliseconds = 2000
    guard let cluster = try? Cluster(directory.clientConfiguration(identity: directory.adminIdentity())),
      let info = try? Cluster.decode(ClusterInfo.self, cluster.send(request).body, of: request.path)
    else { return true }
    return info.failuresTolerated > 0
  }
}

/// A stopped node. `pid` is nil if it was not running.
struct StoppedNode: Codable, Equatable {
  var node: String
  var pid: Int32?
}

struct NodeStopper {
  /// Slightly longer than the node's own shutdown timeout of 30 s.
  static let graceSeconds = 35.0

  let directory: ClusterDirectory
  let force: Bool

  func stop(_ nodes: [String]) throws(CommandError) -> [StoppedNode] {
    for node in nodes { try directory.checkIsUnmanaged(node, toDo: "stop") }
    var stopped: [StoppedNode] = []
    for node in nodes {
      let pid = directory.process(of: node).running()
      if let pid { try signal(pid, of: node) }
      stopped.append(StoppedNode(node: node, pid: pid))
    }
    for node in stopped {
      if let pid = node.pid, !NodeProcess.waitForExit(pid, seconds: NodeStopper.graceSeconds) {
        throw .failed(
          "\(node.node) (pid \(pid)) did not exit within \(Int(NodeStopper.graceSeconds)) s",
          next: "Kill it with `fscluster stop \(node.node) --force`. No acknowledged write is lost.")
      }
      unlink(directory.process(of: node.node).pidFile)
    }
    return stopped
  }

  private func signal(_ pid: Int32, of node: String) throws(CommandError) {
    guard kill(pid, force ? SIGKILL : SIGTERM) == 0 || errno == ESRCH else {
      throw .failed(
        "cannot stop \(node) (pid \(pid)): \(String(cString: strerror(errno)))",
        next: "Run the command as the user who started the node, or as root.")
    }
  }
}
