import FSPrimitives
import FileStoreClient

// Operator requests.

extension LocalCluster {
  /// Transfers leadership and waits until `next` leads. Returns the time of the request.
  func transferLeadership(shard: UInt64, to next: String) throws(ChaosError) -> Instant {
    let path = "/v1/shards/\(shard)/leader"
    var request = ClientRequest(.post, path, body: Array("{\"to\":\"\(next)\"}".utf8), isSafeToRetry: true)
    request.headers = [Header("content-type", "application/json")]
    let client = try client()
    let instant = Clock.now()
    let result = Result { () throws(ClientError) in try client.send(request) }
    guard case .success(let response) = result, response.isSuccess else {
      throw ChaosError(message: "could not transfer leadership to \(next): \(result)")
    }
    return instant
  }

  /// Returns one node's metric `filestore_NAME`, summed over its labels.
  func metric(_ name: String, of node: String) throws(ChaosError) -> Double {
    var request = ClientRequest(.get, "/metrics")
    request.endpoint = Self.nodes.firstIndex(of: node)
    request.retries = false
    let client = try client()
    let result = Result { () throws(ClientError) in try client.send(request) }
    guard case .success(let response) = result else {
      throw ChaosError(message: "could not read the metrics of \(node): \(result)")
    }
    let values = String(decoding: response.body, as: UTF8.self).split(separator: "\n")
      .filter { $0.hasPrefix("filestore_\(name) ") || $0.hasPrefix("filestore_\(name){") }
      .compactMap { $0.split(separator: " ").last.flatMap { Double($0) } }
    guard !values.isEmpty else { throw ChaosError(message: "\(node) has no metric \(name)") }
    return values.reduce(0, +)
  }
}
