import FileStoreClient
import FoundationEssentials

/// A client that reports failures as `CommandError`.
package struct Cluster {
  /// The JSON of a batch, unless it has only one row. It is well below the 1 MiB above which the server stages a batch.
  package static let batchBytesMax = 256 << 10
  /// Longer than any failover.
  package static let backupTimeoutMilliseconds: UInt32 = 60_000

  package let client: Client

  package init(_ configuration: ClientConfiguration) throws(CommandError) {
    do throws(ClientError) {
      client = try Client(configuration)
    } catch { throw .usage("\(error)") }
  }

  /// Sends a request, and throws unless it succeeds.
  package func send(_ request: ClientRequest) throws(CommandError) -> ClientResponse {
    let response = try self.response(to: request)
    if let problem = response.problem { throw Cluster.error(problem) }
    return response
  }

  /// Sends a request, and returns the response whatever its status.
  package func response(to request: ClientRequest) throws(CommandError) -> ClientResponse {
    do throws(ClientError) {
      return try client.send(request)
    } catch {
      throw .failed("\(error)", next: Cluster.advice(error))
    }
  }

  /// Sends a request that is safe to repeat. Returns nil if it fails with one of the `tolerated` error codes.
  @discardableResult package func call(
    _ method: ClientRequest.Method, _ path: String, body: [UInt8] = [], headers: [Header] = [], tolerated: [String] = []
  ) throws(CommandError) -> ClientResponse? {
    var request = ClientRequest(method, path, body: body, isSafeToRetry: true)
    request.headers = headers
    request.timeoutMilliseconds = Self.backupTimeoutMilliseconds
    let response = try response(to: request)
    guard let problem = response.problem else { return response }
    guard tolerated.contains(problem.code) else { throw Cluster.error(problem) }
    return nil
  }

  private static func advice(_ error: ClientError) -> String {
    switch error {
    case .untrusted:
      "Check that --ca (or FS_CA) is the cluster's ca/nodes.pem, and that the cluster issued --certificate. "
        + "`fscluster certs status` shows expired certificates."
    default: "Check that the cluster is running. See `fscluster status` and the node logs."
    }
  }

  package func decode<T: Decodable>(_ type: T.Type, _ path: String) throws(CommandError) -> T {
    try Cluster.decode(type, send(ClientRequest(.get, path)).body, of: path)
  }

  package static func decode<T: Decodable>(_ type: T.Type, _ body: [UInt8], of path: String) throws(CommandError) -> T {
    do {
      return try JSONDecoder().decode(type, from: Data(body))
    } catch {
      throw .failed(
        "cannot parse the response from \(path): \(error)", next: "The server may be running a different version.")
    }
  }

  package static func error(_ problem: ClientProblem) -> CommandError {
    var message = "the request failed (\(problem.status) \(problem.code))"
    if let id = problem.requestID { message += ", request ID \(id)" }
    return .failed(message, next: problem.detail)
  }
}
