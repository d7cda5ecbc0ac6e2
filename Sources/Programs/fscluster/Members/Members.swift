import FSAdmin
import FSPrimitives
import FileStoreClient
import Glibc

/// Reads and changes the membership of a cluster.
///
/// Requests never go to the node that a change concerns: a joining node knows nothing yet, and a removed node's view is
/// stale.
struct Members {
  private static let requestTimeoutSeconds = 30.0
  /// How long a newly started node may take to learn of the change that adds it.
  private static let propagationSeconds = 10.0
  /// Longer than an election or a split, during which a node cannot be removed.
  private static let conflictSeconds = 10.0

  let cluster: Cluster

  init(_ configuration: ClientConfiguration, avoiding addresses: [NodeAddress] = []) throws(CommandError) {
    var configuration = configuration
    configuration.endpoints.removeAll { endpoint in
      addresses.contains { $0.host == endpoint.host && $0.port == endpoint.port }
    }
    guard !configuration.endpoints.isEmpty else {
      throw .usage("no other node to send the request to", next: "Specify one with --endpoints.")
    }
    cluster = try Cluster(configuration)
  }

  /// Connects to the nodes of a directory, except for `names` and joining nodes.
  init(_ directory: ClusterDirectory, avoiding names: [String]) throws(CommandError) {
    let avoided = try directory.addresses(of: names + directory.joiningNodes)
    try self.init(directory.clientConfiguration(identity: directory.adminIdentity()), avoiding: avoided)
  }

  func avoiding(_ addresses: [NodeAddress]) throws(CommandError) -> Members {
    try Members(cluster.client.configuration, avoiding: addresses)
  }

  // MARK: Reading

  /// Returns the view of a current member, if one responds. A removed node may still be running, with a stale view.
  func fetchView() throws(CommandError) -> MembershipView {
    let first = try fetchView(at: nil)
    guard first.hasLeft else { return first.view }
    let others = cluster.client.configuration.endpoints.indices.lazy.compactMap { try? fetchView(at: $0) }
    return others.first { !$0.hasLeft }?.view ?? first.view
  }

  private func fetchView(at endpoint: Int?) throws(CommandError) -> (view: MembershipView, hasLeft: Bool) {
    var request = ClientRequest(.get, "/v1/nodes")
    (request.timeoutMilliseconds, request.endpoint, request.retries) = (5000, endpoint, endpoint == nil)
    let response = try cluster.send(request)
    let list = try Cluster.decode(NodeList.self, response.body, of: request.path)
    let address = cluster.client.configuration.endpoints[response.endpoint].description
    let contacted = list.nodes.first { $0.address == address }
    return (
      MembershipView(nodes: list.nodes, change: list.change, index: contacted?.appliedIndex),
      contacted.map { $0.member == nil } ?? false
    )
  }

  /// Returns the reported problems that concern `node` or a snapshot transfer.
  func limits(of node: String) throws(CommandError) -> [String] {
    var request = ClientRequest(.get, "/v1/cluster")
    request.timeoutMilliseconds = 5000
    let about = try Cluster.decode(ClusterInfo.self, cluster.send(request).body, of: request.path)
    return about.limits.filter { $0.contains("snapshot") || $0.hasPrefix("\(node) ") }
  }

  /// Returns all nodes that were ever registered, including removed ones.
  func recordedNodes() throws(CommandError) -> [RecordedNode] {
    struct Page: Decodable { var rows: [RecordedNode] }
    return try cluster.decode(Page.self, "/v1/tables/fs_nodes/rows?limit=1000").rows
  }

  // MARK: Changing

  /// Adds a node to the node directory, which makes it known to the other nodes.
  func record(_ node: String, at address: NodeAddress, _ incarnation: Incarnation) throws(CommandError) {
    struct Record: Encodable { var address, incarnation: String }
    let record = Record(address: address.description, incarnation: incarnation.digits)
    let response = try sendToLeader(.put, "/v1/nodes/\(node)", Array(Console.json(record).utf8))
    if let problem = response.problem { throw Cluster.error(problem) }
  }

  /// Removes a node that has no replicas from the node directory. Does nothing if it is not listed.
  ///
  /// Conflicts are retried: the leader may learn later than another node that the last replica has moved, and a new
  /// leader first needs a report from every shard.
  func deregister(_ node: String, within seconds: Double = Members.conflictSeconds) throws(CommandError) {
    let end = Monotonic.now() + seconds
    while let problem = try sendToLeader(.delete, "/v1/nodes/\(node)").problem, problem.status != 404 {
      guard problem.code == "conflict", Monotonic.now() < end else { throw Cluster.error(problem) }
      usleep(200_000)
    }
  }

  /// Starts a change unless it is in progress or complete. Returns the log index from which a view reflects the change,
  /// or nil if it is already complete.
  func begin(_ wanted: MembershipRequest) throws(CommandError) -> UInt64? {
    switch try changeState(of: wanted) {
    case .inProgress(let index): return index
    case .done: return nil
    case .none(let change?) where !change.isDecided: throw Members.busy(change)
    case .none: break
    }
    let end = Monotonic.now() + Members.conflictSeconds
    while true {
      let response = try sendToLeader(.post, "/v1/members", Array(Console.json(wanted).utf8))
      guard let problem = response.problem else {
        struct Begun: Decodable { var index: UInt64 }
        return try Cluster.decode(Begun.self, response.body, of: "/v1/members").index
      }
      // An earlier attempt may have succeeded although its response was lost.
      switch try changeState(of: wanted) {
      case .inProgress(let index): return index
      case .done: return nil
      case .none(let other) where other?.isDecided != false && problem.code == "conflict" && Monotonic.now() < end:
        usleep(200_000)
      case .none: throw Cluster.error(problem)
      }
    }
  }

  private enum ChangeState {
    case inProgress(index: UInt64)
    case done
    case none(other: NodeList.Change?)
  }

  private func changeState(of wanted: MembershipRequest) throws(CommandError) -> ChangeState {
    let end = Monotonic.now() + Members.propagationSeconds
    while true {
      let view = try fetchView()
      if wanted.isInProgress(view) { return .inProgress(index: view.commitIndex) }
      if wanted.wasReached(view) { return .done }
      guard wanted.mayBeInProgress(view), Monotonic.now() < end else { return .none(other: view.change) }
      usleep(100_000)
    }
  }

  static func busy(_ change: NodeList.Change) -> CommandError {
    .failed(
      "another membership change is in progress (new voters: \(change.voters.joined(separator: ", ")))",
      next: "Wait for it to finish (see `fscluster members`), or cancel it with `fscluster members --cancel`.")
  }

  /// Cancels the change in progress. Returns false if there is none.
  func cancel() throws(CommandError) -> Bool {
    let response = try sendToLeader(.delete, "/v1/members/change")
    guard let problem = response.problem else { return true }
    if problem.status == 409, try fetchView().change == nil { return false }
    throw Cluster.error(problem)
  }

  /// Sends a request to each node in turn until a leader decides on it. A rejection by the leader, such as a conflict,
  /// is returned to the caller.
  func sendToLeader(
    _ method: ClientRequest.Method, _ path: String, _ body: [UInt8] = []
  ) throws(CommandError) -> ClientResponse {
    var request = ClientRequest(method, path, body: body)
    if !body.isEmpty { request.headers = [Header("content-type", "application/json")] }
    request.retries = false
    request.timeoutMilliseconds = 5000
    request.attemptMilliseconds = 5000
    let end = Monotonic.now() + Members.requestTimeoutSeconds
    var attempt = 0
    while true {
      request.endpoint = attempt % cluster.client.configuration.endpoints.count
      let failure: CommandError
      do throws(CommandError) {
        let response = try cluster.response(to: request)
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
  /// Throws if `node` is the only member, because its removal must be requested from another node.
  func checkIsNotAlone(_ node: String) throws(CommandError) {
    guard file.nodeNames.filter({ !joiningNodes.contains($0) }) == [node] else { return }
    throw .usage(
      "\(node) is the only member in \(path) and cannot be removed",
      next: "Run `fscluster join`, then `fscluster remove \(node) --yes`, or specify other nodes with --endpoints.")
  }

  /// Returns the addresses of the named nodes that are listed in `cluster.yaml`.
  func addresses(of names: [String]) throws(CommandError) -> [NodeAddress] {
    var addresses: [NodeAddress] = []
    for name in names where file.nodes[name] != nil {
      addresses.append(try address(of: name))
      if let changed = changedAddress(of: name) { addresses.append(changed) }
    }
    return addresses
  }
}
