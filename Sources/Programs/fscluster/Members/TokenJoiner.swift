import FSAdmin
import FSPrimitives
import FSRing
import FSTransport
import FileStoreClient
import FoundationEssentials
import Glibc

import struct FSTables.ClusterVersion
import struct FSTables.VersionRange

/// `fscluster join --via`: adds a node on a machine that has only a join token. Every step is idempotent.
///
///     checks ─► DIR/making: key, incarnation ─► enrolled ─► certificate, settings, data ─► renamed to DIR/n4 ─► process ─► member
///
/// The incarnation is stored in the directory that becomes the node's, so data is never formatted with an incarnation
/// that was already used. DIR ends up as a cluster directory with this one node and no keys of the CAs. `start`, `stop` and
/// `restart` work on it.
struct TokenJoiner {
  /// The disk space that a node's log may use.
  static let diskBytesMin: UInt64 = 1 << 30
  /// How long the `--via` node may take to apply a step, or to connect to the new node.
  private static let propagationSeconds = 15.0

  private struct JoinStatus: Decodable {
    var cluster, node, address, state: String
    var member: String?
    var peers: [String: String]
    /// Nil from release 1.1.
    var inherited: [String: String]?
  }

  private let via: Endpoint
  private let token: String
  private let claims: TokenClaims
  private let name: String?
  /// The advertised address.
  private let address: NodeAddress
  private let listen: NodeAddress
  private let path: String
  private let options: NewNodeOptions

  private var making: String { path + "/making" }
  private var authority: String { path + "/ca/nodes.pem" }
  /// The file that holds the serial number of the token for which the directory was created.
  private var mark: String { path + "/join-token" }

  /// Performs all checks that are possible locally, and changes nothing.
  init(
    via: String, token: String?, name: String?, address: String, listen: String? = nil, path: String,
    options: NewNodeOptions
  )
    throws(CommandError)
  {
    self.options = options
    guard let token = token ?? ProcessInfo.processInfo.environment["FS_TOKEN"],
      let claims = try? TokenClaims(unverified: token), claims.joinAuthority != nil
    else {
      throw .usage(
        "--token is not a join token",
        next: "Issue one with `fscluster token --join` on a machine with the cluster directory.")
    }
    guard let endpoint = Endpoint(via.contains("://") ? via : "https://" + via) else {
      throw .usage("`\(via)` is not a valid node address", next: "Use --via HOST:PORT.")
    }
    (self.via, self.token, self.claims, self.name) = (endpoint, token, claims, name)
    (self.address, self.path) = (try NodeAddress(address), URL(fileURLWithPath: path).resolvingSymlinksInPath().path)
    self.listen = try NodeAddress(listen ?? address)
    for one in [self.address, self.listen] where !endpoint.isSecure && !one.isLoopback {
      throw .usage("a cluster without TLS requires loopback addresses, not \(one)")
    }
    _ = try NodeStarter.program()
    guard (try? String(contentsOfFile: mark, encoding: .utf8)) != claims.serial else { return }
    try checkDirectory()
    if let obstacle = NodeStarter.bindError(self.listen) {
      throw NodeStarter.listenError("the node", self.listen, obstacle)
    }
  }

  private func checkDirectory() throws(CommandError) {
    guard !FileSystem.exists(path) || (try? FileSystem.contents(path))?.isEmpty == true else {
      throw .usage(
        "\(path) is not an empty directory",
        next: "Choose another directory. To resume a join in this one, use the token that started it.")
    }
    let place = FileSystem.exists(path) ? path : FileSystem.parent(of: path)
    guard let free = try? FileSystem.freeBytes(place), access(place, W_OK) == 0 else {
      throw .usage("cannot write to \(place): \(String(cString: strerror(errno)))")
    }
    guard (try? FileSystem.isInMemory(place)) != true else {
      throw .usage(
        "\(place) is on an in-memory file system, which is not durable", next: "Choose a directory on a disk.")
    }
    guard free >= Self.diskBytesMin else {
      throw .usage(
        "\(place) has only \(Pretty.bytes(free)) free",
        next: "A node needs \(Pretty.bytes(Self.diskBytesMin)) for its log, in addition to its data.")
    }
  }

  // MARK: Steps

  /// Creates the node and registers it with the cluster, without starting it.
  func prepare() throws(CommandError) -> Join.Joined {
    let directory = try made()
    let node = directory.file.nodeNames.first ?? ""
    guard directory.file.nodes[node] == address.description, name ?? node == node else {
      throw .usage(
        "\(path) was created for \(node) at \(directory.file.nodes[node] ?? "")",
        next: "Retry with that name and address.")
    }
    try options.apply(to: node, in: directory)
    return Join.Joined(node: node, address: address.description, directory: directory.inside(node))
  }

  /// Joins, and waits until the node is a voter. `jobs` is a request that lists the running jobs. It is nil if an
  /// earlier run completed the join, because the `joining` marker that authorizes the request is then gone.
  func join(within seconds: Double) throws(CommandError) -> (joined: Join.Joined, jobs: ClientRequest?) {
    var joined = try prepare()
    let (directory, cluster) = (try ClusterDirectory(path), try connect())
    joined.pid = try NodeStarter(directory: directory).start([joined.node], until: .responding).first?.pid
    guard let heard = try joinStatus(cluster, within: Self.propagationSeconds, where: { $0.state == "up" }) else {
      throw .failed(
        "\(joined.node) is running, but \(via) gets no response from it",
        next: "Check connectivity in both directions (\(address)), see \(joined.directory)/log, and retry.")
    }
    if heard.member == nil { try enter(joined, cluster, within: seconds) }
    guard try joinStatus(cluster, within: seconds, where: { $0.member == "voter" }) != nil else {
      throw .failed(
        "\(joined.node) is not a voter after \(Pretty.seconds(seconds))",
        next: "The join continues in the background: see `fscluster members`, or rerun this command to wait.")
    }
    let jobs = try? authorizedRequest("/jobs", by: joined.directory)
    directory.clearJoiningMarker(joined.node)
    joined.member = "voter"
    return (joined, jobs)
  }

  private func made() throws(CommandError) -> ClusterDirectory {
    let isBegun = FileSystem.exists(mark)
    if !FileSystem.exists(making), FileSystem.exists(path + "/cluster.yaml") { return try ClusterDirectory(path) }
    try begin()
    let cluster = try connect()
    try enrol(cluster, isFirstTry: !isBegun)
    guard let joinStatus = try joinStatus(cluster, within: Self.propagationSeconds, where: { _ in true }),
      let node = NodeID(name: joinStatus.node)
    else {
      throw .failed(
        "\(via) does not know of the new node", next: "It may be partitioned from the other nodes. Retry the command.")
    }
    try fill(node, joinStatus, cluster)
    return try ClusterDirectory(path)
  }

  private func begin() throws(CommandError) {
    try disk {
      if !FileSystem.exists(path) { try FileSystem.makeDirectory(path) }
      try FileSystem.replace(mark, with: Array(claims.serial.utf8))
      for folder in [path + "/ca", making] where !FileSystem.exists(folder) { try FileSystem.makeDirectory(folder) }
      try FileSystem.replace(authority, with: Array((claims.joinAuthority ?? "").utf8), mode: 0o644)
      guard !FileSystem.exists(making + "/joining") else { return }
      try FileSystem.replace(making + "/node.key", with: KeyPair().privateKey)
      try FileSystem.replace(
        making + "/joining", with: Array((DataFormat.freshIncarnation().digits + "\n").utf8), mode: 0o644)
      for folder in [path, FileSystem.parent(of: path)] { try FileSystem.synchronizeDirectory(folder) }
    }
  }

  /// Returns what to do about a rejection. The nodes of an earlier release do not know that finalizing would help.
  private static func advice(for detail: String) -> String {
    let dropped = ClusterVersion.first.rawValue..<VersionRange.installed.oldest.rawValue
    guard let version = dropped.first(where: { detail.hasPrefix("The cluster is at version \($0),") }) else {
      return detail
    }
    return "The cluster is at version \(version). \(VersionRange.finalizeFirstAdvice)."
  }

  /// Registers the node. If that fails and the token has certainly not been consumed, removes the files created so far.
  private func enrol(_ cluster: Cluster, isFirstTry: Bool) throws(CommandError) {
    let fields = [
      "name": name, "address": address.description, "incarnation": try NodeMaker.incarnation(in: making).digits,
      "public_key": try disk { try KeyPair(.file(making + "/node.key")).publicKey }, "version": releaseVersion,
      "oldest_supported_version": VersionRange.installed.oldest.description,
      "newest_supported_version": VersionRange.installed.newest.description,
      "time": "\(UInt64(Date().timeIntervalSince1970))",
    ]
    let failure: CommandError
    do throws(ClientError) {
      let response = try cluster.client.send(Self.post("", fields.compactMapValues { $0 }))
      guard let problem = response.problem else { return }
      let advice = Self.advice(for: problem.detail)
      failure =
        problem.retry == .never && !response.mayHaveExecutedBefore
        ? .usage("\(via) rejected the node (\(problem.code))", next: advice) : Cluster.error(problem)
    } catch {
      failure =
        switch error {
        case .untrusted:
          .usage("\(error)", next: "Check the address \(via), and that the token was issued for its cluster.")
        case .configuration: .usage("\(error)")
        case .unreachable, .unknown: .failed("\(error)", next: "Check that a node is running at \(via), and retry.")
        }
    }
    if isFirstTry, failure.outcome == .usage {
      for made in [making, path + "/ca", mark] { try? FileManager.default.removeItem(atPath: made) }
    }
    throw failure
  }

  private func fill(_ node: NodeID, _ joinStatus: JoinStatus, _ cluster: Cluster) throws(CommandError) {
    struct Certificates: Decodable {
      var certificate, nodesAuthority, clientsAuthority: String
      /// Nil if the cluster has no `ca/secret-keys`.
      var secretKeys: String?
      enum CodingKeys: String, CodingKey {
        case certificate
        case nodesAuthority = "nodes_authority"
        case clientsAuthority = "clients_authority"
        case secretKeys = "secret_keys"
      }
    }
    let incarnation = try NodeMaker.incarnation(in: making)
    let request = try authorizedRequest("/certificate", by: making)
    let certificates = try Cluster.decode(Certificates.self, cluster.send(request).body, of: request.path)
    let file = try ClusterFile.parse(
      ClusterFile(name: joinStatus.cluster, id: claims.cluster, nodes: [joinStatus.node: joinStatus.address]).yaml)
    let peers = joinStatus.peers.sorted { ($0.key.count, $0.key) < ($1.key.count, $1.key) }.map { ($0.key, $0.value) }
    let settings = NodeConfiguration(
      cluster: file.name, node: joinStatus.node, nodes: peers, insecure: !via.isSecure, listen: listen.description,
      inherited: joinStatus.inherited ?? [:])
    try? FileManager.default.removeItem(atPath: making + "/data")
    try DataFormat.formatJoining(node, incarnation, of: file, to: making + "/data")
    try disk {
      for (name, text) in [
        ("making/node.pem", certificates.certificate), ("making/config.yaml", settings.yaml),
        ("ca/nodes.pem", certificates.nodesAuthority), ("ca/clients.pem", certificates.clientsAuthority),
        ("cluster.yaml", file.yaml),
      ] { try FileSystem.replace("\(path)/\(name)", with: Array(text.utf8), mode: 0o644) }
      if let keys = certificates.secretKeys {
        try FileSystem.replace(path + "/ca/secret-keys", with: Array(keys.utf8), mode: 0o600)
      }
      try FileSystem.rename(making, to: "\(path)/\(node)")
      try FileSystem.synchronizeDirectory(path)
    }
  }

  /// Requests membership, waiting for any other node's change to finish. A retry of this request also gets a conflict.
  private func enter(_ joined: Join.Joined, _ cluster: Cluster, within seconds: Double) throws(CommandError) {
    guard FileSystem.exists(joined.directory + "/joining") else {
      throw .failed(
        "\(joined.node) was a member and is being removed",
        next: "Stop it, then join again with a new token and directory.")
    }
    var ticker = Ticker()
    defer { ticker.clear() }
    let end = Monotonic.now() + seconds
    var request = try authorizedRequest("/member", by: joined.directory)
    request.retries = false
    while let problem = try cluster.response(to: request).problem {
      if try joinStatus(cluster, within: 0.5, where: { $0.member != nil }) != nil { return }
      guard problem.retry != .never, Monotonic.now() < end else { throw Cluster.error(problem) }
      ticker.show(problem.detail)
    }
  }

  // MARK: Requests

  func connect() throws(CommandError) -> Cluster {
    try Cluster(ClientConfiguration(endpoints: [via], authority: authority, identity: .token(token)))
  }

  private static func post(_ step: String, _ fields: [String: String]) -> ClientRequest {
    ClientRequest(.post, "/v1/join" + step, body: Array(Console.json(fields).utf8), isSafeToRetry: true)
  }

  /// Returns a request that is authorized by the incarnation in the directory `node`.
  private func authorizedRequest(_ step: String, by node: String) throws(CommandError) -> ClientRequest {
    Self.post(step, ["incarnation": try NodeMaker.incarnation(in: node).digits])
  }

  /// Polls the join status until it satisfies the condition. Returns nil on timeout.
  private func joinStatus(_ cluster: Cluster, within seconds: Double, where condition: (JoinStatus) -> Bool)
    throws(CommandError)
    -> JoinStatus?
  {
    var ticker = Ticker()
    defer { ticker.clear() }
    let end = Monotonic.now() + seconds
    repeat {
      let response = try cluster.response(to: ClientRequest(.get, "/v1/join"))
      if let problem = response.problem {
        guard problem.status == 404 else { throw Cluster.error(problem) }
      } else {
        let joinStatus = try Cluster.decode(JoinStatus.self, response.body, of: "/v1/join")
        if condition(joinStatus) { return joinStatus }
        ticker.show("\(joinStatus.node) is \(joinStatus.state) (\(joinStatus.member ?? "not a member yet"))")
      }
      usleep(100_000)
    } while Monotonic.now() < end
    return nil
  }

  private func disk<T>(_ body: () throws -> T) throws(CommandError) -> T {
    do { return try body() } catch {
      throw .failed("cannot create the node in \(path): \(error)", next: "Fix the cause and retry.")
    }
  }
}
