import ArgumentParser
import FSAdmin
import FSRing
import FSTransport
import FileStoreClient
import FoundationEssentials
import Glibc

/// `fscluster start [NODE…]`: starts local nodes and waits until they are ready.
struct Start: ParsableCommand {
  static let configuration = CommandConfiguration(abstract: "Start local nodes and wait until they are ready.")

  @Argument(help: "Nodes to start (default: all in the directory).") var nodes: [String] = []
  @OptionGroup var local: LocalOptions

  func run() throws(CommandError) {
    let directory = try ClusterDirectory.named(local.directory)
    let started = try NodeStarter(directory: directory).start(directory.nodes(nodes))
    local.print(started) {
      "\($0.node)  \($0.address)  \($0.wasRunning ? "already running" : "started")  pid \($0.pid)"
    }
  }
}

/// The options of commands that work on a cluster directory.
struct LocalOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp("Directory of the cluster (default: FS_DIRECTORY, or ./filestore).", valueName: "dir"),
    completion: .directory)
  var directory: String?

  @Flag(help: "Print the result as JSON.") var json = false

  /// Prints one line per value, or all values as one JSON array.
  func print<T: Encodable>(_ values: [T], _ line: (T) -> String) {
    if json {
      Console.out(Console.json(values))
    } else {
      for value in values { Console.out(line(value)) }
    }
  }
}

/// A running node.
struct StartedNode: Codable, Equatable {
  var node: String
  var address: String
  var pid: Int32
  var wasRunning: Bool
}

/// Starts nodes and waits until they are ready.
struct NodeStarter {
  /// One timeout covers all nodes, because they need each other to become ready.
  static let readySeconds = 30.0

  /// The state to wait for. A joining node responds at once, but is ready only after it has become a member.
  enum Milestone: String {
    case serving = "/readyz"
    case responding = "/healthz"
  }

  /// How long to wait for a port that is in use without a visible process.
  private static let portReleaseSeconds = 5.0

  let directory: ClusterDirectory

  func start(_ nodes: [String], until milestone: Milestone = .serving) throws(CommandError) -> [StartedNode] {
    let program = try NodeStarter.program()
    var started: [StartedNode] = []
    for node in nodes where directory.process(of: node).running() == nil {
      try directory.checkIsUnmanaged(node, toDo: "start")
      try checkPort(of: node)
    }
    for node in nodes {
      let process = directory.process(of: node)
      var address = try directory.address(of: node).description
      if let pid = process.running() {
        started.append(StartedNode(node: node, address: address, pid: pid, wasRunning: true))
      } else {
        if let changed = directory.changedAddress(of: node) {
          address = changed.description
          _ = try directory.settingNode(node, at: address)
        }
        let pid = try process.start(program: program)
        started.append(StartedNode(node: node, address: address, pid: pid, wasRunning: false))
      }
    }
    try awaitAll(milestone, started)
    return started
  }

  /// Returns the path of `filestored`, which must be in the same directory as this program.
  static func program() throws(CommandError) -> String {
    let own = (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")) ?? CommandLine.arguments[0]
    let path = URL(fileURLWithPath: own).deletingLastPathComponent().appendingPathComponent("filestored").path
    guard FileManager.default.isExecutableFile(atPath: path) else {
      throw .usage("\(path) is missing", next: "Build it with `Cluster/build filestored`.")
    }
    return path
  }

  /// Briefly binds the node's address, which is the most reliable test of whether the node can listen on it.
  func checkPort(of node: String) throws(CommandError) {
    let address = try directory.listenAddress(of: node)
    let socket: SocketAddress
    do throws(SocketAddress.ParseError) { socket = try SocketAddress(address.description) } catch {
      throw .usage(
        "cannot start \(node): \(error)", next: "Set `listen` to an IP address of this machine, or to 0.0.0.0:PORT.")
    }
    // The kernel releases the io_uring sockets of a killed node asynchronously, when no process holds them any more.
    let end = Monotonic.now() + NodeStarter.portReleaseSeconds
    while true {
      do throws(SystemError) {
        _ = try Listener(socket)
        return
      } catch {
        guard error.isAddressInUse, Monotonic.now() < end, PortHolder.find(port: address.port) == nil else {
          throw NodeStarter.listenError(node, address, error)
        }
        usleep(50_000)
      }
    }
  }

  /// Returns the error from listening on `address`; nil if listening succeeds or the host name does not resolve.
  static func bindError(_ address: NodeAddress) -> SystemError? {
    guard let socket = try? SocketAddress(address.description) else { return nil }
    do throws(SystemError) { _ = try Listener(socket) } catch { return error }
    return nil
  }

  func isResponding(_ node: String) throws(CommandError) -> Bool { try hasReached(.responding, node) }

  func hasReached(_ milestone: Milestone, _ node: String) throws(CommandError) -> Bool {
    let cluster = try Cluster(directory.clientConfiguration(identity: .none))
    return pendingReason(milestone, at: directory.file.nodeNames.firstIndex(of: node), cluster) == nil
  }

  /// Returns a client with one endpoint for each of `nodes`. A node that was just started is contacted where it listens,
  /// because its advertised address may not resolve yet, or not be reachable from its own machine.
  private func connect(to nodes: [StartedNode]) throws(CommandError) -> Cluster {
    var endpoints: [Endpoint] = []
    for node in nodes {
      var address = try directory.listenAddress(of: node.node)
      // The configuration of a running node may have been edited since it started.
      if node.wasRunning, directory.changedAddress(of: node.node) != nil { address = try NodeAddress(node.address) }
      let host = address.isWildcard ? "127.0.0.1" : address.host
      endpoints.append(Endpoint(isSecure: !directory.isInsecure(node.node), host: host, port: address.port))
    }
    var configuration = ClientConfiguration(endpoints: endpoints, authority: directory.nodeAuthority)
    configuration.expectation = .anyNode
    return try Cluster(configuration)
  }

  static func listenError(_ node: String, _ address: NodeAddress, _ error: SystemError) -> CommandError {
    guard error.isAddressInUse else {
      return .usage("\(node) cannot listen on \(address): \(error)", next: "The address must belong to this machine.")
    }
    let holder = PortHolder.find(port: address.port)?.description ?? "a process of another user (root can see which)"
    return .usage(
      "cannot start \(node): \(address) is in use by \(holder)",
      next: "Stop that process, or change the address in the node's config.yaml.")
  }

  private func awaitAll(_ milestone: Milestone, _ nodes: [StartedNode]) throws(CommandError) {
    let end = Monotonic.now() + NodeStarter.readySeconds
    let cluster = try connect(to: nodes)
    var waiting = nodes
    var reasons: [String: String] = [:]
    while true {
      var still: [StartedNode] = []
      for node in waiting {
        guard NodeProcess.isAlive(node.pid), NodeProcess.waitForExit(node.pid, seconds: 0) == false else {
          throw exitError(node)
        }
        reasons[node.node] = pendingReason(milestone, at: nodes.firstIndex(of: node), cluster)
        if reasons[node.node] != nil { still.append(node) }
      }
      waiting = still
      if waiting.isEmpty { return }
      guard Monotonic.now() < end else { throw timeoutError(waiting, reasons) }
      usleep(50_000)
    }
  }

  /// Returns why the node has not reached `milestone`, or nil if it has.
  private func pendingReason(_ milestone: Milestone, at endpoint: Int?, _ cluster: Cluster) -> String? {
    var request = ClientRequest(.get, milestone.rawValue)
    request.endpoint = endpoint
    request.retries = false
    request.timeoutMilliseconds = 2000
    request.attemptMilliseconds = 2000
    do throws(ClientError) {
      let response = try cluster.client.send(request)
      if response.status == 200 { return nil }
      let text = String(decoding: response.body.prefix(200), as: UTF8.self)
      return response.problem.flatMap { $0.code.hasPrefix("http-") ? nil : $0.detail } ?? text
    } catch { return error.description }
  }

  private func exitError(_ node: StartedNode) -> CommandError {
    let process = directory.process(of: node.node)
    return .failed(
      "\(node.node) exited during startup",
      next: "Its log (\(process.log)) ends with:\n" + process.lastLines().map { "  " + $0 }.joined(separator: "\n"))
  }

  private func advice(_ nodes: [StartedNode]) -> String {
    guard let joining = nodes.first(where: { directory.joiningNodes.contains($0.node) })?.node else {
      return "A node becomes ready once a quorum is up"
    }
    return "\(joining) has not joined yet: continue with `fscluster join --name \(joining)`"
  }

  private func timeoutError(_ nodes: [StartedNode], _ reasons: [String: String]) -> CommandError {
    let names = nodes.map(\.node).joined(separator: ", ")
    let reason = nodes.compactMap { reasons[$0.node] }.first.map { ": \($0)" } ?? ""
    return .failed(
      "not ready after \(Int(NodeStarter.readySeconds)) s: \(names)\(reason)",
      next: "The nodes are still running. \(advice(nodes)); see `fscluster status` and "
        + nodes.map { directory.process(of: $0.node).log }.joined(separator: ", ") + ".")
  }
}
