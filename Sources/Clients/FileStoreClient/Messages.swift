import FSEncoding
import FSPrimitives

/// A request header field. Names are lower-case, as HTTP/2 requires.
package struct Header: Sendable {
  package let name: StaticString
  package let value: String
  package init(_ name: StaticString, _ value: String) {
    self.name = name
    self.value = value
  }
}

/// A request to the cluster. The client adds `authorization` and `fs-timeout-ms`.
package struct ClientRequest: Sendable {
  package enum Method: String, Sendable {
    case get = "GET"
    case put = "PUT"
    case post = "POST"
    case patch = "PATCH"
    case delete = "DELETE"
  }

  package var method: Method
  /// The percent-encoded path and query, such as `/v1/tables/packages/rows/g%2B%2B`.
  package var path: String
  package var headers: [Header] = []
  package var body: [UInt8] = []
  /// The timeout for all attempts together.
  package var timeoutMilliseconds: UInt32 = 30_000
  /// The timeout for one attempt. It is also sent as `fs-timeout-ms`, so that the node responds before the client times
  /// out.
  package var attemptMilliseconds: UInt32 = 10_000
  /// Whether the request is safe to execute twice. Only such a request is retried when its outcome is unknown.
  package var isSafeToRetry: Bool
  /// Whether transient errors are retried.
  package var retries = true
  /// The index of the endpoint to use; nil for any available node.
  package var endpoint: Int?
  /// Whether an error with `retry: later` is among those that are retried.
  var retriesLater = true
  /// For a request in a transaction: the index of the endpoint for the first attempt. Any other node forwards it there.
  var coordinator: Int?
  /// The table whose shard leaders the client routes to. If nil, any node receives the request and forwards it.
  package var table: String?
  /// The routing key for a request whose path has none: a batch, a lookup or `…/row?key=`.
  var firstKey: (any FileStoreKey)?
  /// Replaces `firstKey` for callers that already have the key in its path form.
  package var routingKey: [UInt8]?
  /// Whether a row write carries an idempotency key, which makes it safe to retry regardless of `isSafeToRetry`.
  package var usesIdempotencyKey = false

  /// Whether the request reads or writes rows in a transaction.
  var isStatement: Bool { coordinator != nil && !path.hasPrefix("/v1/transactions/") }
  var canRetry: Bool { isSafeToRetry || usesIdempotencyKey }

  package init(_ method: Method, _ path: String, body: [UInt8] = [], isSafeToRetry: Bool? = nil) {
    self.method = method
    self.path = path
    self.body = body
    self.isSafeToRetry = isSafeToRetry ?? (method == .get)
  }
}

package struct ClientResponse: Sendable {
  package var status: Int
  package var body: [UInt8]
  /// The etag, including its quotes.
  package var etag: String?
  /// Whether this is the recorded response to an earlier request with the same idempotency key.
  package var isReplayed = false
  /// The lane that has served a direct request, if it is not the connection's.
  var servingLane: LaneID?
  package var location: String?
  /// The ID of the transaction that a call about rows has begun.
  var transaction: String?
  package var retryAfterSeconds: UInt64?
  /// The cursor at which a streamed scan resumes; nil at the end.
  package var cursor: String?
  /// The index of the endpoint that responded. Discovered endpoints are numbered after the configured ones.
  package var endpoint: Int
  /// Whether an earlier attempt of this request may have been executed, regardless of this response. This can be true
  /// only for requests that are safe to retry or carry an idempotency key, because no others are retried after such an
  /// attempt.
  package var mayHaveExecutedBefore = false

  package init(status: Int, body: [UInt8] = [], endpoint: Int = 0) {
    self.status = status
    self.body = body
    self.endpoint = endpoint
  }

  package var isSuccess: Bool { (200..<300).contains(status) }

  /// The error in a response with status 400 or above. It is derived from the status if the body is not a FileStore
  /// problem document.
  package var problem: ClientProblem? {
    guard status >= 400 else { return nil }
    var problem = ClientProblem(status: status, body: body)
    problem.began = began
    return problem
  }

  var began: BegunTransaction? { transaction.map { BegunTransaction(id: $0, coordinator: endpoint) } }
}

struct BegunTransaction: Equatable, Sendable {
  var id: String
  /// The index of an endpoint.
  var coordinator: Int
}

/// An error reported by the server (RFC 9457).
public struct ClientProblem: Equatable, Sendable {
  public enum Retry: String, Sendable {
    case never, later, elsewhere, unknown
  }

  public var status: Int
  /// A stable error code, such as `condition-failed`.
  public var code: String
  /// A description of the error and how to resolve it.
  public var detail: String
  public var retry: Retry
  /// The address of the node to retry at, such as `https://10.0.0.2:7101`.
  public var leader: String?
  /// The position of the failed operation in a batch.
  public var operation: Int?
  /// The request's id in the node's log.
  public var requestID: String?
  /// The five-character code of an SQL statement's error, such as `23505`.
  public var sqlState: String?
  /// The row's current version, if a condition failed and the row exists.
  public var currentVersion: FileStore.Version?
  /// Set if the call has begun a transaction, which is open despite this error.
  var began: BegunTransaction?

  init(status: Int, body: [UInt8]) {
    self.status = status
    let members = ClientProblem.members(body)
    func text(_ name: String) -> String? {
      guard case .string(let value) = members.first(where: { $0.name == name })?.value else { return nil }
      return value
    }
    code = text("code") ?? "http-\(status)"
    detail = text("detail") ?? text("title") ?? "The server responded with status \(status)."
    retry = text("retry").flatMap(Retry.init) ?? (status == 503 || status == 429 ? .later : .never)
    leader = text("leader_address")
    currentVersion = text("current_etag").map(FileStore.Version.init)
    requestID = text("request_id")
    sqlState = text("sqlstate")
    if case .number(let digits) = members.first(where: { $0.name == "operation" })?.value {
      operation = Int(String(decoding: digits, as: UTF8.self))
    }
  }

  /// The HTTP status that a problem body names. Nil if the body is not a complete problem.
  static func status(in body: [UInt8]) -> Int? {
    guard case .number(let digits) = members(body).first(where: { $0.name == "status" })?.value else { return nil }
    return Int(String(decoding: digits, as: UTF8.self)).flatMap { $0 >= 400 ? $0 : nil }
  }

  /// Whether the error is specific to this node, so that another node may succeed.
  var isNodeSpecific: Bool { retry == .elsewhere || code == "not-ready" || code == "no-quorum" }

  /// Whether the cluster has rejected the request because it is not the primary.
  var isFromStandby: Bool { code == "standby" }

  /// Whether the error proves that a transaction was rolled back. Its `retry: later` applies to the whole transaction.
  var isRollback: Bool { ["serialization-failure", "deadlock", "transaction-expired"].contains(code) }

  /// Whether a transaction cannot continue after this error, so that repeating the request is useless.
  var endsTransaction: Bool { isRollback || code == "transaction-not-found" || code == "snapshot-too-old" }

  private static func members(_ body: [UInt8]) -> [JSONValue.Member] {
    guard case .object(let members)? = try? JSONValue.parse(body) else { return [] }
    return members
  }
}

/// The reason why a request received no response.
package enum ClientError: Error, Equatable, Sendable, CustomStringConvertible {
  /// The configuration is invalid, for example because a file is missing or a certificate is malformed.
  case configuration(String)
  /// The request was not executed: no node could be reached in time.
  case unreachable(String)
  /// The request was not executed: no node's certificate is signed by the CA, or no node accepts this client's
  /// certificate.
  case untrusted(String)
  /// The request may or may not have been executed.
  case unknown(String)

  package var description: String {
    switch self {
    case .configuration(let reason): reason
    case .unreachable(let reason): "no node responded: \(reason)"
    case .untrusted(let reason): "no secure connection: \(reason)"
    case .unknown(let reason): "the request may or may not have been executed: \(reason)"
    }
  }
}
