import FileStoreClient
import Foundation
import Node
import Primitives
import Ring
import Transport

/// `fscluster join --via`: a node for a machine that has nothing of the cluster but a token. Each step may have been done before.
///
///     checks ─► DIR/making: key, incarnation ─► enrolled ─► certificate, settings, data ─► renamed to DIR/n4 ─► process ─► member
///
/// The incarnation stands in the directory that becomes the node's, so no data are ever formatted with one that has been in use. DIR ends
/// as the directory of a cluster with this one node in it and no key of an authority: `start`, `stop` and `restart` work on it.
struct TokenJoiner {
  /// What the log of a node may take.
  static let diskBytesMin: UInt64 = 1 << 30
  /// Until the node that is asked has applied a step, or has a link to the new one.
  private static let noticeSeconds = 15.0

  private struct Standing: Decodable {
    var cluster, node, address, state: String
    var member: String?
    var peers: [String: String]
  }

  private let via: Endpoint
  private let token: String
  private let claims: TokenClaims
  private let name: String?
  private let address: NodeAddress
  private let path: String

  private var making: String { path + "/making" }
  private var authority: String { path + "/ca/nodes.pem" }
  /// Has the serial of the token for which the directory was made.
  private var mark: String { path + "/join-token" }

  /// Checks all that can be told here, and changes nothing.
  init(via: String, token: String?, name: String?, address: String, path: String) throws(CommandError) {
    guard let token = token ?? ProcessInfo.processInfo.environment["FS_TOKEN"],
      let claims = try? TokenClaims(unverified: token), claims.joinAuthority != nil
    else {
      throw .usage(
        "--token is no token for joining", next: "Make one where the cluster's directory is: `fscluster token --join`.")
    }
    guard let endpoint = Endpoint(via.contains("://") ? via : "https://" + via) else {
      throw .usage("`\(via)` is no address of a node", next: "Give --via HOST:PORT.")
    }
    (self.via, self.token, self.claims, self.name) = (endpoint, token, claims, name)
    (self.address, self.path) = (try NodeAddress(address), URL(fileURLWithPath: path).resolvingSymlinksInPath().path)
    guard endpoint.isSecure || self.address.isLoopback else {
      throw .usage("plain text is for loopback addresses only, not \(address)")
    }
    _ = try NodeStarter.program()
    guard (try? String(contentsOfFile: mark, encoding: .utf8)) != claims.serial else { return }
    try checkDirectory()
    if let obstacle = NodeStarter.obstacle(self.address) {
      throw NodeStarter.refusal("the node", self.address, obstacle)
    }
  }

  private func checkDirectory() throws(CommandError) {
    guard !FileSystem.exists(path) || (try? FileSystem.list(path))?.isEmpty == true else {
      throw .usage(
        "\(path) is not an empty directory",
        next: "Name another one; a join that has begun there goes on with its own token.")
    }
    let place = FileSystem.exists(path) ? path : FileSystem.parent(of: path)
    guard let free = try? FileSystem.freeBytes(place), access(place, W_OK) == 0 else {
      throw .usage("\(place) cannot be written to: \(String(cString: strerror(errno)))")
    }
    guard (try? FileSystem.isInMemory(place)) != true else {
      throw .usage("\(place) is in memory, where nothing is durable", next: "Name a directory on a disk.")
    }
    guard free >= Self.diskBytesMin else {
      throw .usage(
        "\(place) has \(Humane.bytes(free)) free",
        next: "A node needs \(Humane.bytes(Self.diskBytesMin)) for its log, beside its data.")
    }
  }

  // MARK: Steps

  /// Makes the node and has it known, without starting it.
  func prepare() throws(CommandError) -> Join.Joined {
    let directory = try made()
    let node = directory.file.nodeNames.first ?? ""
    guard directory.file.nodes[node] == address.description, name ?? node == node else {
      throw .usage(
        "\(path) was made for \(node) at \(directory.file.nodes[node] ?? "")", next: "Repeat the command with those.")
    }
    return Join.Joined(node: node, address: address.description, directory: directory.inside(node))
  }

  /// Until it votes. `jobs` asks for those under way; nil when an earlier command got so far, since the proof for that is gone.
  func join(within seconds: Double) throws(CommandError) -> (joined: Join.Joined, jobs: ClientRequest?) {
    var joined = try prepare()
    let (directory, cluster) = (try ClusterDirectory(path), try connect())
    joined.pid = try NodeStarter(directory: directory).start([joined.node], until: .answering).first?.pid
    guard let heard = try standing(cluster, within: Self.noticeSeconds, where: { $0.state == "up" }) else {
      throw .failed(
        "\(joined.node) runs, and \(via) does not hear it",
        next: "Do they reach each other, at \(address) too? See \(joined.directory)/log, then repeat the command.")
    }
    if heard.member == nil { try enter(joined, cluster, within: seconds) }
    guard try standing(cluster, within: seconds, where: { $0.member == "voter" }) != nil else {
      throw .failed(
        "\(joined.node) does not vote after \(Humane.seconds(seconds))",
        next: "It goes on by itself: `fscluster members` shows how far it is, and the same command waits again.")
    }
    let jobs = try? proven("/jobs", by: joined.directory)
    directory.noteJoined(joined.node)
    joined.member = "voter"
    return (joined, jobs)
  }

  private func made() throws(CommandError) -> ClusterDirectory {
    let isBegun = FileSystem.exists(mark)
    if !FileSystem.exists(making), FileSystem.exists(path + "/cluster.yaml") { return try ClusterDirectory(path) }
    try begin()
    let cluster = try connect()
    try enrol(cluster, isFirstTry: !isBegun)
    guard let standing = try standing(cluster, within: Self.noticeSeconds, where: { _ in true }),
      let node = NodeID(name: standing.node)
    else {
      throw .failed(
        "\(via) does not know of the new node", next: "It may be cut off from the others: repeat the command.")
    }
    try fill(node, standing, cluster)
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

  /// Where the token is certainly not used up for this directory, nothing of that stays.
  private func enrol(_ cluster: Cluster, isFirstTry: Bool) throws(CommandError) {
    let fields = [
      "name": name, "address": address.description, "incarnation": try NodeMaker.incarnation(in: making).digits,
      "public_key": try disk { try KeyPair(.file(making + "/node.key")).publicKey }, "version": NodeSettings.release,
      "time": "\(UInt64(Date().timeIntervalSince1970))",
    ]
    let refusal: CommandError
    do throws(ClientError) {
      let response = try cluster.client.send(Self.post("", fields.compactMapValues { $0 }))
      guard let problem = response.problem else { return }
      refusal =
        problem.retry == .never && !response.mayHaveExecutedBefore
        ? .usage("\(via) refuses the node (\(problem.code))", next: problem.detail) : Cluster.error(problem)
    } catch {
      refusal =
        switch error {
        case .untrusted:
          .usage("\(error)", next: "Is the token of the cluster to which \(via) belongs, and is that its address?")
        case .configuration: .usage("\(error)")
        case .unreachable, .unknown: .failed("\(error)", next: "Does a node run at \(via)? Repeat the command.")
        }
    }
    if isFirstTry, refusal.outcome == .usage {
      for made in [making, path + "/ca", mark] { try? FileManager.default.removeItem(atPath: made) }
    }
    throw refusal
  }

  private func fill(_ node: NodeID, _ standing: Standing, _ cluster: Cluster) throws(CommandError) {
    struct Papers: Decodable {
      var certificate, clientsAuthority: String
      enum CodingKeys: String, CodingKey {
        case certificate
        case clientsAuthority = "clients_authority"
      }
    }
    let incarnation = try NodeMaker.incarnation(in: making)
    let request = try proven("/certificate", by: making)
    let papers = try Cluster.decode(Papers.self, cluster.send(request).body, of: request.path)
    let file = try ClusterFile.parse(
      ClusterFile(name: standing.cluster, id: claims.cluster, nodes: [standing.node: standing.address]).yaml)
    let peers = standing.peers.sorted { ($0.key.count, $0.key) < ($1.key.count, $1.key) }.map { ($0.key, $0.value) }
    let settings = NodeConfiguration(cluster: file.name, node: standing.node, nodes: peers, insecure: !via.isSecure)
    try? FileManager.default.removeItem(atPath: making + "/data")
    try DataFormat.formatJoining(node, incarnation, of: file, to: making + "/data")
    try disk {
      for (name, text) in [
        ("making/node.pem", papers.certificate), ("making/config.yaml", settings.yaml),
        ("ca/clients.pem", papers.clientsAuthority), ("cluster.yaml", file.yaml),
      ] { try FileSystem.replace("\(path)/\(name)", with: Array(text.utf8), mode: 0o644) }
      try FileSystem.rename(making, to: "\(path)/\(node)")
      try FileSystem.synchronizeDirectory(path)
    }
  }

  /// Another node's change is waited for. A conflict is also what a repetition gets.
  private func enter(_ joined: Join.Joined, _ cluster: Cluster, within seconds: Double) throws(CommandError) {
    guard FileSystem.exists(joined.directory + "/joining") else {
      throw .failed(
        "\(joined.node) was a member, and is being removed",
        next: "Stop it; join anew with another token and directory.")
    }
    var ticker = Ticker()
    defer { ticker.clear() }
    let end = Monotonic.now() + seconds
    var request = try proven("/member", by: joined.directory)
    request.retries = false
    while let problem = try cluster.answer(request).problem {
      if try standing(cluster, within: 0.5, where: { $0.member != nil }) != nil { return }
      guard problem.retry != .never, Monotonic.now() < end else { throw Cluster.error(problem) }
      ticker.show(problem.detail)
    }
  }

  // MARK: Asking

  func connect() throws(CommandError) -> Cluster {
    try Cluster(ClientConfiguration(endpoints: [via], authority: authority, identity: .token(token)))
  }

  private static func post(_ step: String, _ fields: [String: String]) -> ClientRequest {
    ClientRequest(.post, "/v1/join" + step, body: Array(Console.json(fields).utf8), mayRepeat: true)
  }

  /// A step that only the node in this directory may take.
  private func proven(_ step: String, by node: String) throws(CommandError) -> ClientRequest {
    Self.post(step, ["incarnation": try NodeMaker.incarnation(in: node).digits])
  }

  /// Nil when it was not so in time.
  private func standing(_ cluster: Cluster, within seconds: Double, where isSo: (Standing) -> Bool) throws(CommandError)
    -> Standing?
  {
    var ticker = Ticker()
    defer { ticker.clear() }
    let end = Monotonic.now() + seconds
    repeat {
      let response = try cluster.answer(ClientRequest(.get, "/v1/join"))
      if let problem = response.problem {
        guard problem.status == 404 else { throw Cluster.error(problem) }
      } else {
        let standing = try Cluster.decode(Standing.self, response.body, of: "/v1/join")
        if isSo(standing) { return standing }
        ticker.show("\(standing.node) is \(standing.state), and \(standing.member ?? "no member yet")")
      }
      usleep(100_000)
    } while Monotonic.now() < end
    return nil
  }

  private func disk<T>(_ body: () throws -> T) throws(CommandError) -> T {
    do { return try body() } catch {
      throw .failed("the node cannot be made in \(path): \(error)", next: "Repeat the command when it can.")
    }
  }
}
