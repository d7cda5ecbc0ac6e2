import FileStoreClient

/// The nodes' fault injection API.
enum FaultAPI {
  static let settings = ["faults: on"]

  /// Returns how many operations all nodes have failed, delayed or dropped since they started.
  static func injected(_ cluster: LocalCluster) throws(ChaosError) -> Int {
    var sum = 0
    for node in LocalCluster.nodes { sum += Int(try cluster.metric("faults_injected_total", of: node)) }
    return sum
  }

  /// `PUT /v1/faults` at one node.
  static func set(_ name: String, _ value: String, of node: String, _ cluster: LocalCluster) throws(ChaosError) {
    var request = ClientRequest(.put, "/v1/faults", body: Array("{\"\(name)\":\"\(value)\"}".utf8))
    request.headers = [Header("content-type", "application/json")]
    request.endpoint = LocalCluster.nodes.firstIndex(of: node)
    let client = try cluster.client()
    let result = Result { () throws(ClientError) in try client.send(request) }
    switch result {
    case .success(let response) where response.isSuccess: return
    case .success(let response): throw ChaosError(message: "\(name) of \(node): \(response.problem?.detail ?? "")")
    case .failure(let error): throw ChaosError(message: "\(name) of \(node): \(error)")
    }
  }
}
