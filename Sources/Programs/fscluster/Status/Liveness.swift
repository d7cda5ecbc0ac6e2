import FSAdmin
import FSCLinux
import FSPrimitives
import FSRing
import Glibc

/// The result of opening a TCP connection to a node's address from this machine.
enum PortProbe: Equatable {
  case accepted
  case refused
  /// The attempt timed out, or failed without a response from the host.
  case failed(reason: String)

  /// Probes `HOST:PORT` addresses concurrently, and returns one result per address.
  ///
  /// The lookups of host names share one timeout of `seconds`, and the connections share another. A name with several
  /// addresses gets the best result of them.
  static func run(_ addresses: [String], seconds: Double = 1) -> [PortProbe] {
    let attempts: [[Attempt]] = resolve(addresses, seconds: seconds).map { $0.map(start) }
    let deadline = Monotonic.now() + seconds
    return attempts.map { attempts in
      let probes = attempts.map { finish($0, deadline: deadline) }
      let best = [PortProbe.accepted, .refused].first { probes.contains($0) }
      return best ?? probes.first ?? .failed(reason: "cannot resolve the address")
    }
  }

  /// Returns the socket addresses of each name, as far as they are known within `seconds`.
  private static func resolve(_ names: [String], seconds: Double) -> [[SocketAddress]] {
    guard !names.isEmpty, let ring = try? Ring(entries: 8), let resolver = try? Resolver(ring: ring, token: 0) else {
      return names.map { _ in [] }
    }
    let deadline = ring.now() + .milliseconds(UInt64(seconds * 1000))
    for name in names { resolver.refresh(name, at: ring.now()) }
    while names.contains(where: { resolver.pendingSince($0) != nil }), ring.now() < deadline {
      for completion in ring.wait(until: deadline) { resolver.complete(completion.result) }
    }
    return names.map(resolver.addresses)
  }

  private enum Attempt {
    case connecting(descriptor: Int32)
    case finished(PortProbe)
  }

  private static func start(_ address: SocketAddress) -> Attempt {
    let descriptor = socket(address.isIPv6 ? AF_INET6 : AF_INET, fs_sock_stream | fs_sock_cloexec, 0)
    guard descriptor >= 0 else { return .finished(result(code: errno)) }
    _ = fcntl(descriptor, F_SETFL, O_NONBLOCK)
    let code = address.withPointer { (pointer, length) -> Int32 in
      connect(descriptor, pointer, length) == 0 ? 0 : errno
    }
    if code == EINPROGRESS { return .connecting(descriptor: descriptor) }
    close(descriptor)
    return .finished(result(code: code))
  }

  private static func finish(_ attempt: Attempt, deadline: Double) -> PortProbe {
    switch attempt {
    case .finished(let probe): return probe
    case .connecting(let descriptor):
      defer { close(descriptor) }
      var request = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
      let milliseconds = Int32(max(0, deadline - Monotonic.now()) * 1000)
      guard poll(&request, 1, milliseconds) == 1 else { return .failed(reason: "connection timed out") }
      var code: Int32 = 0
      var length = socklen_t(MemoryLayout<Int32>.size)
      guard getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &code, &length) == 0 else { return result(code: errno) }
      return result(code: code)
    }
  }

  private static func result(code: Int32) -> PortProbe {
    if code == 0 { return .accepted }
    if code == ECONNREFUSED { return .refused }
    return .failed(reason: String(cString: strerror(code)).lowercased())
  }
}

/// Why a node is not responding, as far as this machine can determine.
struct Liveness: Encodable, Equatable {
  enum State: String, Encodable {
    /// No process is serving the node's address.
    case stopped
    /// The node's host does not respond, so the node may or may not be running.
    case unreachable
    /// The node is running, but it is starting or hung.
    case unresponsive
    /// The node responds to this machine, but not to its peers.
    case partitioned
    /// Its peers have rejected its data directory.
    case rejected
  }

  /// The process state according to the node's pid file; `unknown` without a local pid file.
  enum LocalProcess { case unknown, running, exited }

  var state: State
  var reason: String

  /// For example, `stopped (connection refused)`.
  var text: String { "\(state.rawValue) (\(reason))" }

  /// Combines the evidence. An open port outweighs a pid file, which is stale if something else restarted the node.
  static func classify(_ probe: PortProbe, process: LocalProcess) -> Liveness {
    if probe == .accepted { return Liveness(state: .unresponsive, reason: "its port is open") }
    if process == .running { return Liveness(state: .unresponsive, reason: "running, but not accepting connections") }
    if process == .exited { return Liveness(state: .stopped, reason: "its process has exited") }
    if case .failed(let reason) = probe { return Liveness(state: .unreachable, reason: reason) }
    return Liveness(state: .stopped, reason: "connection refused")
  }

  /// Diagnoses the nodes that the cluster reports as down, and returns the results by node name.
  static func diagnose(_ nodes: [NodeList.Node], responders: [String], rejected: [String], directory: ClusterDirectory?)
    -> [String: Liveness]
  {
    let down = nodes.filter { $0.state == "down" }
    let probes = PortProbe.run(down.map { $0.hostAndPort })
    var results: [String: Liveness] = [:]
    for (node, probe) in zip(down, probes) {
      guard !rejected.contains(node.id) else {
        results[node.id] = Liveness(
          state: .rejected, reason: "it runs on an old copy of its data directory, and must be rebuilt")
        continue
      }
      results[node.id] =
        responders.contains(node.id)
        ? Liveness(state: .partitioned, reason: "it responds to this machine, so check the network between the nodes")
        : classify(probe, process: localProcess(of: node.id, in: directory))
    }
    return results
  }

  private static func localProcess(of node: String, in directory: ClusterDirectory?) -> LocalProcess {
    guard let process = directory?.process(of: node), access(process.pidFile, R_OK) == 0 else { return .unknown }
    return process.running() == nil ? .exited : .running
  }
}
