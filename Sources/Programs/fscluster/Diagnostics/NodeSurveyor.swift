import FSAdmin
import FSFindings
import FileStoreClient
import FoundationEssentials

/// What the nodes of a cluster reported at about the same time.
struct Survey {
  /// A member that sent no report.
  struct Silent {
    var node: String
    var address: String
    var reason: String
    /// Whether something at that address responded, with an error or with a certificate that is not accepted.
    var isListening = false
  }

  /// All are sorted by node.
  var reports: [NodeDiagnostics] = []
  var workloads: [WorkloadReport] = []
  var silent: [Silent] = []

  subscript(node: String) -> NodeDiagnostics? { reports.first { $0.node == node } }
}

/// Contacts every node directly and in parallel, so it needs no quorum, and silent nodes cost one timeout together.
///
/// It starts with the configured endpoints, and adds the addresses of the members that their nodes list. The configured
/// ones stay in use, because an advertised address may not be reachable from this machine.
final class NodeSurveyor {
  private typealias Outcome = Result<ClientResponse, ClientError>

  static let timeoutMilliseconds: UInt32 = 5000

  private var cluster: Cluster
  /// The index of the endpoint at which each node responded to the last survey.
  private var endpointOf: [String: Int] = [:]
  /// The reports of the last survey as they were received, by node.
  private(set) var bodies: [String: [UInt8]] = [:]
  private var endpoints: [Endpoint] { cluster.client.configuration.endpoints }

  init(_ configuration: ClientConfiguration) throws(CommandError) { cluster = try Cluster(configuration) }

  /// Throws if no node responds. `query` is empty or starts with `?`.
  func survey(query: String = "") throws(CommandError) -> Survey {
    let path = "/v1/diagnostics" + query
    var outcomes = try get(path, from: endpoints.indices)
    var reports = outcomes.map(Self.report)
    var members: [String: Endpoint] = [:]
    for member in reports.compactMap({ $0 }).flatMap(\.members) {
      members[member.node] = cluster.endpoint(advertisedAs: member.address)
    }
    let added = Set(members.values).subtracting(endpoints)
    if !added.isEmpty {
      var configuration = cluster.client.configuration
      configuration.endpoints += added
      cluster = try Cluster(configuration)
      outcomes += try get(path, from: outcomes.count..<endpoints.count)
      reports += outcomes[reports.count...].map(Self.report)
    }

    (endpointOf, bodies) = ([:], [:])
    for case (let index, let report?) in reports.enumerated() {
      // Any other endpoint may be a load balancer, which leads to another node next time.
      guard endpointOf[report.node] == nil || members[report.node] == endpoints[index] else { continue }
      (endpointOf[report.node], bodies[report.node]) = (index, try? outcomes[index].get().body)
    }
    guard !endpointOf.isEmpty else {
      let reasons = outcomes.map { Self.failure($0).reason }
      throw .failed(
        "no node sent its diagnostics: \(reasons.joined(separator: "; "))",
        next: "Check that the nodes are running, and check the endpoints and credentials. See the node logs.")
    }
    var survey = Survey()
    for node in Set(members.keys).union(endpointOf.keys).sorted(by: { ($0.count, $0) < ($1.count, $1) }) {
      if let report = endpointOf[node].flatMap({ reports[$0] }) {
        survey.reports.append(report)
        if let workload = bodies[node].flatMap(WorkloadReport.init(body:)) { survey.workloads.append(workload) }
      } else if let index = members[node].flatMap(endpoints.firstIndex) {
        let (reason, isListening) = Self.failure(outcomes[index])
        survey.silent.append(
          .init(node: node, address: "\(endpoints[index])", reason: reason, isListening: isListening))
      }
    }
    return survey
  }

  /// Sends a request once to a node that responded to the last survey.
  func send(_ request: ClientRequest, to node: String, milliseconds: UInt32 = timeoutMilliseconds) throws(CommandError)
    -> ClientResponse
  {
    guard let index = endpointOf[node] else { throw .failed("\(node) is not responding") }
    return try cluster.response(to: Cluster.once(request, at: index, milliseconds: milliseconds))
  }

  private func get(_ path: String, from indexes: Range<Int>) throws(CommandError) -> [Outcome] {
    try cluster.get(path, from: indexes, milliseconds: Self.timeoutMilliseconds)
  }

  /// Returns the cluster's own verdict, from a node of `survey` that knows a leader.
  func clusterInfo(from survey: Survey) -> ClusterInfo? {
    guard let node = survey.reports.first(where: { $0.leader != nil && $0.failure == nil })?.node,
      let response = try? send(ClientRequest(.get, "/v1/cluster"), to: node)
    else { return nil }
    return try? Cluster.decode(ClusterInfo.self, response.body, of: "/v1/cluster")
  }

  func saturatedGroups(in survey: Survey) -> [SaturatedGroup] { SaturatedGroup.all(in: survey, cluster) }
  func oldPatterns() -> [OldPatternObject] { OldPatternObject.all(in: cluster) }

  private static func report(_ outcome: Outcome) -> NodeDiagnostics? {
    guard case .success(let response) = outcome, response.isSuccess else { return nil }
    return try? JSONDecoder.decodeSnakeCase(NodeDiagnostics.self, response.body)
  }

  private static func failure(_ outcome: Outcome) -> (reason: String, isListening: Bool) {
    switch outcome {
    case .success(let response):
      (
        response.problem.map { "\($0.status) \($0.code): \($0.detail)" } ?? "the response is not this node's report",
        true
      )
    case .failure(.untrusted(let reason)): (reason, true)
    case .failure(.configuration(let reason)), .failure(.unreachable(let reason)), .failure(.unknown(let reason)):
      (reason, false)
    }
  }
}
