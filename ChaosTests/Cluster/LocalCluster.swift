import FSPrimitives
import FileStoreClient
import Foundation
import Synchronization

/// Three nodes on this machine, plus any that join later, in a temporary directory. `fscluster` creates and starts
/// them. Only processes that it reported as started are ever killed, by pid.
final class LocalCluster: Sendable {
  static let nodes = ["n1", "n2", "n3"]
  static func nodes(but node: String) -> [String] { nodes.filter { $0 != node } }

  let directory: String
  private let binaries: String
  /// The `HOST:PORT` of each initial node.
  private let addresses: [String]
  var ports: [UInt16] { addresses.compactMap { $0.split(separator: ":").last.flatMap { UInt16($0) } } }
  private let token: String
  /// Nil when all nodes are on the loopback device.
  let network: Network?
  /// The processes believed to be running. Stays empty after `dispose`.
  private let pids = Mutex<[String: Int32]>([:])
  /// Nodes that were asked to join. Such a node may be running even if its command failed or has not returned yet.
  private let newcomers = Mutex<[String]>([])

  private init(directory: String, binaries: String, addresses: [String], token: String, network: Network?) {
    self.directory = directory
    self.binaries = binaries
    self.addresses = addresses
    self.token = token
    self.network = network
  }

  /// Creates the cluster. `settings` are configuration lines that replace those with the same names. On success, the
  /// cluster takes ownership of `network` and removes it in `dispose`.
  static func make(
    binaries: String, seed: UInt64, settings: [String] = [], network: Network? = nil
  ) throws(ChaosError) -> LocalCluster {
    let fscluster = binaries + "/fscluster"
    guard access(fscluster, X_OK) == 0, access(binaries + "/filestored", X_OK) == 0 else {
      throw ChaosError(
        message: "fscluster and filestored are not in \(binaries): Cluster/build",
        isUsage: true)
    }
    // /tmp is often in memory, where flushes do nothing.
    let base = ProcessInfo.processInfo.environment["TMPDIR"] ?? "/var/tmp"
    let parent = URL(fileURLWithPath: base).resolvingSymlinksInPath().path + "/filestore-chaos.\(getpid())"
    guard mkdir(parent, 0o700) == 0 else {
      throw ChaosError(message: "could not create \(parent): \(String(cString: strerror(errno)))", isUsage: true)
    }
    let directory = parent + "/cluster"
    do throws(ChaosError) {
      let addresses =
        if let network { nodes.map { "\(network.address($0)):7101" } } else {
          try FreePorts.choose(nodes.count, seed: seed).map { "127.0.0.1:\($0)" }
        }
      let named = addresses.flatMap { ["--node", $0] }
      _ = try Program.run(fscluster, ["init", "--name", "chaos"] + named + [directory])
      for node in nodes { try set(settings, in: "\(directory)/\(node)/config.yaml") }
      let token = try Program.run(fscluster, ["token", "--user", "admin", "--directory", directory])
      return LocalCluster(
        directory: directory, binaries: binaries, addresses: addresses,
        token: token.trimmingCharacters(in: .whitespacesAndNewlines), network: network)
    } catch {
      try? FileManager.default.removeItem(atPath: parent)
      throw error
    }
  }

  private static func set(_ settings: [String], in path: String) throws(ChaosError) {
    let names = settings.map { $0.prefix { $0 != ":" } + ":" }
    do {
      let lines = try String(contentsOfFile: path, encoding: .utf8).split(
        separator: "\n", omittingEmptySubsequences: false)
      let rest = lines.filter { line in !line.isEmpty && !names.contains { line.hasPrefix($0) } }
      let text = (rest.map(String.init) + settings).joined(separator: "\n") + "\n"
      try text.write(toFile: path, atomically: true, encoding: .utf8)
    } catch { throw ChaosError(message: "could not update \(path): \(error)") }
  }

  // MARK: Processes

  private struct Started: Decodable {
    var node: String
    var pid: Int32
  }

  /// Starts nodes and waits until they serve.
  func start(_ names: [String]) throws(ChaosError) {
    guard let network else { return try start(names, by: []) }
    // Start each node in its own namespace, and all concurrently, because they need each other to become ready.
    let failure = Mutex<ChaosError?>(nil)
    DispatchQueue.concurrentPerform(iterations: names.count) { index in
      do throws(ChaosError) { try start([names[index]], by: network.command(names[index])) } catch {
        failure.withLock { $0 = error }
      }
    }
    if let error = failure.withLock({ $0 }) { throw error }
  }

  private func start(_ names: [String], by prefix: [String]) throws(ChaosError) {
    let output = try Program.run(
      "/usr/bin/env", prefix + [binaries + "/fscluster", "start"] + names + ["--directory", directory, "--json"])
    guard let started = try? JSONDecoder().decode([Started].self, from: Data(output.utf8)) else {
      throw ChaosError(message: "could not parse the output of fscluster start: \(output)")
    }
    pids.withLock { pids in
      for one in started { pids[one.node] = one.pid }
    }
  }

  /// Stops a node gracefully and waits for it to exit.
  func stop(_ name: String) throws(ChaosError) {
    try fscluster(["stop", name])
    _ = pids.withLock { $0.removeValue(forKey: name) }
  }

  /// Sends SIGKILL to all given nodes, then waits for them to exit. Returns the time of the first signal.
  func kill(_ names: [String]) throws(ChaosError) -> Instant {
    var victims: [Int32] = []
    for name in names {
      guard let pid = pids.withLock({ $0.removeValue(forKey: name) }), isOurs(pid, name) else {
        throw ChaosError(message: "\(name) exited unexpectedly")
      }
      victims.append(pid)
    }
    let instant = Clock.now()
    for pid in victims { Glibc.kill(pid, SIGKILL) }
    for pid in victims where !Self.awaitEnd(pid) {
      throw ChaosError(message: "process \(pid) is still running after SIGKILL")
    }
    return instant
  }

  /// Sends SIGSTOP or SIGCONT and returns the time of the signal.
  func signal(_ number: Int32, _ name: String) throws(ChaosError) -> Instant {
    guard let pid = pid(of: name), isOurs(pid, name) else {
      throw ChaosError(message: "\(name) exited unexpectedly")
    }
    let instant = Clock.now()
    Glibc.kill(pid, number)
    return instant
  }

  func pid(of name: String) -> Int32? { pids.withLock { $0[name] } }

  /// Returns the current resource use of each running node.
  func samples() -> [String: ProcessSample] {
    pids.withLock { $0 }.reduce(into: [:]) { samples, one in
      samples[one.key] = ProcessSample(pid: one.value, data: "\(directory)/\(one.key)/data")
    }
  }

  /// Returns whether the process runs with the node's configuration file. A pid alone may have been reused.
  private func isOurs(_ pid: Int32, _ name: String) -> Bool {
    guard let bytes = FileManager.default.contents(atPath: "/proc/\(pid)/cmdline") else { return false }
    return bytes.split(separator: 0).contains { $0.elementsEqual("\(directory)/\(name)/config.yaml".utf8) }
  }

  private static func awaitEnd(_ pid: Int32) -> Bool {
    for _ in 0..<1000 {
      guard let stat = ProcessSample.cpuState(pid), stat.state != "Z", stat.state != "X" else { return true }
      Clock.sleep(.milliseconds(5))
    }
    return false
  }

  /// Kills the remaining nodes and removes the directory. Safe to call twice.
  func dispose(keepFiles: Bool) {
    for name in newcomers.withLock({ $0 }) { notePid(of: name) }
    let rest = pids.withLock { pids in
      defer { pids = [:] }
      return pids
    }
    for (name, pid) in rest where isOurs(pid, name) {
      Glibc.kill(pid, SIGKILL)
      _ = Self.awaitEnd(pid)
    }
    network?.remove()
    if keepFiles {
      printProgress("the cluster's files are left in \(directory)")
    } else {
      try? FileManager.default.removeItem(atPath: (directory as NSString).deletingLastPathComponent)
    }
  }

  // MARK: Membership

  func join(_ name: String, until goal: String = "balanced") throws(ChaosError) {
    try bring(name, by: ["join", "--name", name, "--until", goal])
  }

  func remove(_ name: String) throws(ChaosError) {
    try fscluster(["remove", name])
    pids.withLock { $0[name] = nil }
  }

  func replace(_ name: String, with successor: String) throws(ChaosError) {
    try bring(successor, by: ["replace", name, "--with", successor])
    pids.withLock { $0[name] = nil }
  }

  /// Throws unless `fscluster status` reports a healthy cluster.
  func checkStatus() throws(ChaosError) { try fscluster(["status"]) }

  private func bring(_ name: String, by command: [String]) throws(ChaosError) {
    newcomers.withLock { $0.append(name) }
    try fscluster(command)
    notePid(of: name)
  }

  private func notePid(of name: String) {
    guard let text = try? String(contentsOfFile: "\(directory)/\(name)/pid", encoding: .utf8) else { return }
    pids.withLock { $0[name] = Int32(text.prefix(while: \.isNumber)) }
  }

  private func fscluster(_ arguments: [String]) throws(ChaosError) {
    _ = try Program.run(binaries + "/fscluster", arguments + ["--directory", directory])
  }

  // MARK: Clients

  /// Creates a token. `expires` is a duration such as `1h`.
  func makeToken(expires: String) throws(ChaosError) -> String {
    let arguments = ["token", "--user", "admin", "--expires", expires, "--directory", directory]
    return try Program.run(binaries + "/fscluster", arguments).trimmingCharacters(in: .whitespacesAndNewlines)
  }

  /// Returns a client that tries node `first` before the others.
  func client(first: Int = 0, token: String? = nil) throws(ChaosError) -> Client {
    let order = (0..<addresses.count).map { addresses[($0 + first) % addresses.count] }
    let configuration = ClientConfiguration(
      endpoints: order.compactMap { Endpoint("https://" + $0) }, authority: directory + "/ca/nodes.pem",
      identity: .token(token ?? self.token))
    do throws(ClientError) { return try Client(configuration) } catch {
      throw ChaosError(message: "could not create a client: \(error)")
    }
  }
}
