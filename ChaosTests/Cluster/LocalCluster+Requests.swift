import FileStoreClient
import Primitives

// What an operator asks of nodes.

extension LocalCluster {
  /// Returns when `next` leads; the moment is that of the order.
  func handOver(shard: UInt64, to next: String) throws(ChaosError) -> Instant {
    let path = "/v1/shards/\(shard)/leader"
    var request = ClientRequest(.post, path, body: Array("{\"to\":\"\(next)\"}".utf8), mayRepeat: true)
    request.headers = [Header("content-type", "application/json")]
    let client = try client()
    let moment = Clock.now()
    let result = Result { () throws(ClientError) in try client.send(request) }
    guard case .success(let response) = result, response.isSuccess else {
      throw ChaosError(message: "\(next) did not take over: \(result)")
    }
    return moment
  }

  /// What one node's `/metrics` says of `filestore_NAME`, summed over its labels.
  func metric(_ name: String, of node: String) throws(ChaosError) -> Double {
    var request = ClientRequest(.get, "/metrics")
    request.endpoint = Self.nodes.firstIndex(of: node)
    request.retries = false
    let client = try client()
    let result = Result { () throws(ClientError) in try client.send(request) }
    guard case .success(let response) = result else { throw ChaosError(message: "\(node) gives no metrics: \(result)") }
    let values = String(decoding: response.body, as: UTF8.self).split(separator: "\n")
      .filter { $0.hasPrefix("filestore_\(name) ") || $0.hasPrefix("filestore_\(name){") }
      .compactMap { $0.split(separator: " ").last.flatMap { Double($0) } }
    guard !values.isEmpty else { throw ChaosError(message: "\(node) has no metric \(name)") }
    return values.reduce(0, +)
  }
}
