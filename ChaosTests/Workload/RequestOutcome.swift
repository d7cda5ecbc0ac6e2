import FSPrimitives
import FileStoreClient

/// The outcome of a request from the client's point of view, after all retries.
enum RequestOutcome {
  /// Executed, or rejected because of the stored row (412, or 404 for a row). The response reveals the row's state.
  case answered(ClientResponse)
  /// Certainly not executed, now or later.
  case notExecuted(String)
  /// May be executed at any time, or never.
  case unknown(String)
  /// A response that a correct cluster never sends to a valid request.
  case unexpected(String)

  /// Classifies a result by the `retry` field of the response, as any client could.
  init(_ result: Result<ClientResponse, ClientError>) {
    switch result {
    case .success(let response): self = Self.classify(response)
    case .failure(.unreachable(let reason)): self = .notExecuted(reason)
    case .failure(.unknown(let reason)): self = .unknown(reason)
    case .failure(.configuration(let reason)), .failure(.untrusted(let reason)): self = .unexpected(reason)
    }
  }

  private static func classify(_ response: ClientResponse) -> RequestOutcome {
    guard let problem = response.problem else { return .answered(response) }
    if problem.code == "row-not-found" || problem.code == "condition-failed" { return .answered(response) }
    let text = "\(problem.status) \(problem.code): \(problem.detail)"
    switch problem.retry {
    case .never: return .unexpected(text)
    case .unknown: return problem.status == 500 ? .unexpected(text) : .unknown(text)
    case .later, .elsewhere: return response.mayHaveExecutedBefore ? .unknown(text) : .notExecuted(text)
    }
  }
}

extension ClientResponse {
  /// The row's version, from the etag.
  var version: Timestamp? {
    guard let etag, etag.count > 2, etag.first == "\"", etag.last == "\"" else { return nil }
    return UInt64(etag.dropFirst().dropLast()).map { Timestamp($0) }
  }
}

/// The test table and the requests for it.
enum ChaosTable {
  static let name = "chaos"

  static let description = """
    {"name":"chaos","columns":[{"name":"id","type":"text"},{"name":"value","type":"int64"},\
    {"name":"filler","type":"text","nullable":true}],"primary_key":["id"]}
    """

  /// Creates the table unless it already exists.
  static func create(_ client: Client) throws(ChaosError) {
    var request = ClientRequest(.post, "/v1/tables", body: Array(description.utf8), isSafeToRetry: true)
    request.headers = [Header("content-type", "application/json")]
    let result = Result { () throws(ClientError) in try client.send(request) }
    switch result {
    case .success(let response) where response.isSuccess || response.problem?.code == "table-exists": return
    case .success(let response): throw ChaosError(message: "the table: \(response.problem?.detail ?? "")")
    case .failure(let error): throw ChaosError(message: "the table: \(error)")
    }
  }

  static func path(_ key: String) -> String { "/v1/tables/\(name)/rows/\(key)" }

  private static let filler = String(repeating: "x", count: 64)

  static func put(_ key: String, _ value: UInt64, filler: String = filler, isSafeToRetry: Bool) -> ClientRequest {
    let body = "{\"value\":\(value),\"filler\":\"\(filler)\"}"
    var request = ClientRequest(.put, path(key), body: Array(body.utf8), isSafeToRetry: isSafeToRetry)
    request.headers = [Header("content-type", "application/json")]
    return request
  }
}
