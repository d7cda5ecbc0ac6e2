import FileStoreClient
import Foundation
import Primitives

/// The nodes of a cluster and who of them has replicas, as commands see and change it.
///
/// Never asked is a node that it is about: one that joins knows nothing yet, and one that was removed nothing new.
struct Members {
  private static let orderSeconds = 30.0
  /// Until a node that was just started has heard of a change that brings it.
  private static let noticeSeconds = 10.0
  /// Longer than an election or a split, during which a node cannot be taken out.
  private static let conflictSeconds = 10.0

  let cluster: Cluster

  init(_ configuration: ClientConfiguration, avoiding addresses: [NodeAddress] = []) throws(CommandError) {
    var configuration = configuration
    configuration.endpoints.removeAll { endpoint in
      addresses.contains { $0.host == endpoint.host && $0.port == endpoint.port }
    }
    guard !configuration.endpoints.isEmpty else {
      throw .usage("no other node is known that could be asked", next: "Name one with --endpoints.")
    }
    cluster = try Cluster(configuration)
  }

  /// By a directory, without these nodes and without those that are joining.
  init(_ directory: ClusterDirectory, avoiding names: [String]) throws(CommandError) {
    let avoided = try directory.addresses(of: names + directory.joiningNodes)
    try self.init(directory.clientConfiguration(identity: directory.adminIdentity()), avoiding: avoided)
  }

  func avoiding(_ addresses: [NodeAddress]) throws(CommandError) -> Members {
    try Members(cluster.client.configuration, avoiding: addresses)
  }

  // MARK: What there is

  /// As a member sees it, if one answers: a node that has left may still run, and knows nothing new.
  func look() throws(CommandError) -> MemberSight {
    let first = try look(at: nil)
    guard first.hasLeft else { return first.sight }
    let others = cluster.client.configuration.endpoints.indices.lazy.compactMap { try? look(at: $0) }
    return others.first { !$0.hasLeft }?.sight ?? first.sight
  }

  private func look(at endpoint: Int?) throws(CommandError) -> (sight: MemberSight, hasLeft: Bool) {
    var request = ClientRequest(.get, "/v1/nodes")
    (request.timeoutMilliseconds, request.endpoint, request.retries) = (5000, endpoint, endpoint == nil)
    let response = try cluster.send(request)
    let list = try Cluster.decode(NodeList.self, response.body, of: request.path)
    let address = cluster.client.configuration.endpoints[response.endpoint].description
    let asked = list.nodes.first { $0.address == address }
    return (
      MemberSight(nodes: list.nodes, change: list.change, index: asked?.appliedIndex),
      asked.map { $0.member == nil } ?? false
    )
  }

  /// What the nodes say of a node in words, a snapshot that it gets for instance.
  func limits(of node: String) throws(CommandError) -> [String] {
    var request = ClientRequest(.get, "/v1/cluster")
    request.timeoutMilliseconds = 5000
    let about = try Cluster.decode(ClusterAnswer.self, cluster.send(request).body, of: request.path)
    return about.limits.filter { $0.contains("snapshot") || $0.hasPrefix("\(node) ") }
  }

  /// All that were ever recorded, those that were removed too.
  func recordedNodes() throws(CommandError) -> [RecordedNode] {
    struct Page: Decodable { var rows: [RecordedNode] }
    return try cluster.decode(Page.self, "/v1/tables/fs_nodes/rows?limit=1000").rows
  }

  // MARK: What is changed

  /// Puts a node into the address book; from then on the others know it.
  func record(_ node: String, at address: NodeAddress, _ incarnation: Incarnation) throws(CommandError) {
    struct Record: Encodable { var address, incarnation: String }
    let record = Record(address: address.description, incarnation: incarnation.digits)
    let response = try order(.put, "/v1/nodes/\(node)", Array(Console.json(record).utf8))
    if let problem = response.problem { throw Cluster.error(problem) }
  }

  /// Takes a node that has no replica out of the address book. Nothing happens when it does not stand there.
  ///
  /// The leader may hear later than another node that the last replica has left, and a new leader has to hear it of every shard.
  func forget(_ node: String, within seconds: Double = Members.conflictSeconds) throws(CommandError) {
    let end = Monotonic.now() + seconds
    while let problem = try order(.delete, "/v1/nodes/\(node)").problem, problem.status != 404 {
      guard problem.code == "conflict", Monotonic.now() < end else { throw Cluster.error(problem) }
      usleep(200_000)
    }
  }

  /// Has a change begun, unless it is under way or done. The index from which on an answer tells of it; nil: it is done.
  func begin(_ wanted: MemberOrder) throws(CommandError) -> UInt64? {
    switch try standing(of: wanted) {
    case .underWay(let index): return index
    case .done: return nil
    case .none(let change?) where !change.isDecided: throw Members.busy(change)
    case .none: break
    }
    let end = Monotonic.now() + Members.conflictSeconds
    while true {
      let response = try order(.post, "/v1/members", Array(Console.json(wanted).utf8))
      guard let problem = response.problem else {
        struct Begun: Decodable { var index: UInt64 }
        return try Cluster.decode(Begun.self, response.body, of: "/v1/members").index
      }
      // It may have been taken up by an earlier attempt that was not answered.
      switch try standing(of: wanted) {
      case .underWay(let index): return index
      case .done: return nil
      case .none(let other) where other?.isDecided != false && problem.code == "conflict" && Monotonic.now() < end:
        usleep(200_000)
      case .none: throw Cluster.error(problem)
      }
    }
  }

  private enum Standing {
    case underWay(index: UInt64)
    case done
    case none(other: NodeList.Change?)
  }

  private func standing(of wanted: MemberOrder) throws(CommandError) -> Standing {
    let end = Monotonic.now() + Members.noticeSeconds
    while true {
      let sight = try look()
      if wanted.isUnderWay(sight) { return .underWay(index: sight.commitIndex) }
      if wanted.wasReached(sight) { return .done }
      guard wanted.mayBeUnderWay(sight), Monotonic.now() < end else { return .none(other: sight.change) }
      usleep(100_000)
    }
  }

  static func busy(_ change: NodeList.Change) -> CommandError {
    .failed(
      "another change of members is under way, to \(change.voters.joined(separator: ", "))",
      next: "Wait for its end (`fscluster members` shows it), or give it up with `fscluster members --cancel`.")
  }

  /// Gives up the change under way. False: there is none.
  func cancel() throws(CommandError) -> Bool {
    let response = try order(.delete, "/v1/members/change")
    guard let problem = response.problem else { return true }
    if problem.status == 409, try look().change == nil { return false }
    throw Cluster.error(problem)
  }

  /// Repeats an order, at each node in turn, until a leader has decided. What that one refuses, a conflict for instance, is for
  /// the caller to judge.
  func order(
    _ method: ClientRequest.Method, _ path: String, _ body: [UInt8] = []
  ) throws(CommandError) -> ClientResponse {
    var request = ClientRequest(method, path, body: body)
    if !body.isEmpty { request.headers = [Header("content-type", "application/json")] }
    request.retries = false
    request.timeoutMilliseconds = 5000
    request.attemptMilliseconds = 5000
    let end = Monotonic.now() + Members.orderSeconds
    var attempt = 0
    while true {
      request.endpoint = attempt % cluster.client.configuration.endpoints.count
      let failure: CommandError
      do throws(CommandError) {
        let response = try cluster.answer(request)
        guard let problem = response.problem, problem.retry != .never, problem.code != "conflict" else {
          return response
        }
        failure = Cluster.error(problem)
      } catch { failure = error }
      guard Monotonic.now() < end else { throw failure }
      attempt += 1
      usleep(100_000)
    }
  }
}

/// A row of `fs_nodes`.
struct RecordedNode: Decodable, Equatable {
  var node: UInt32
  /// `member` or `removed`.
  var state: String
}

extension ClusterDirectory {
  /// A node that goes is not asked about that, so there has to be another one.
  func checkIsNotAlone(_ node: String) throws(CommandError) {
    guard file.nodeNames.filter({ !joiningNodes.contains($0) }) == [node] else { return }
    throw .usage(
      "\(node) is the only member in \(path), and the last one of a cluster cannot go",
      next: "Add one by `fscluster join`, then `fscluster remove \(node) --yes`; or name others with --endpoints.")
  }

  /// Of those of these nodes that stand in `cluster.yaml`.
  func addresses(of names: [String]) throws(CommandError) -> [NodeAddress] {
    var addresses: [NodeAddress] = []
    for name in names where file.nodes[name] != nil { addresses.append(try address(of: name)) }
    return addresses
  }
}
