import Tables

/// A header field of a request. Names are lower-case, as HTTP/2 has them.
package struct Header: Sendable {
  package let name: StaticString
  package let value: String
  package init(_ name: StaticString, _ value: String) {
    self.name = name
    self.value = value
  }
}

/// What to ask of the cluster. `authorization` and `fs-timeout-ms` are added by the client.
package struct ClientRequest: Sendable {
  package enum Method: String, Sendable {
    case get = "GET"
    case put = "PUT"
    case post = "POST"
    case patch = "PATCH"
    case delete = "DELETE"
  }

  package var method: Method
  /// With its query, percent-encoded: `/v1/tables/packages/rows/g%2B%2B`.
  package var path: String
  package var headers: [Header] = []
  package var body: [UInt8] = []
  /// For all attempts together.
  package var timeoutMilliseconds: UInt32 = 30_000
  /// For one attempt; also sent as `fs-timeout-ms`, so that the answer comes before the client gives up.
  package var attemptMilliseconds: UInt32 = 10_000
  /// Whether the request may be executed twice. Only then is it sent again when nobody knows whether it was executed.
  package var mayRepeat: Bool
  /// Whether errors that a later attempt could mend are retried at all.
  package var retries = true
  /// The node to ask, by its position in the configuration; nil: whichever answers.
  package var endpoint: Int?
  /// The table by whose shards the client is to find the leader; nil: any node, which forwards.
  package var table: String?
  /// The key to route by if the path has none: of a batch, a lookup or `…/row?key=`.
  var firstKey: (any FileStoreKey)?
  /// Replaces `firstKey` for callers that already have the key in its path form.
  package var routingKey: [UInt8]?
  /// For a write of rows: it carries an idempotency key, so it is sent again whatever `mayRepeat` says.
  package var takesEffectOnce = false

  var maySendAgain: Bool { mayRepeat || takesEffectOnce }

  package init(_ method: Method, _ path: String, body: [UInt8] = [], mayRepeat: Bool? = nil) {
    self.method = method
    self.path = path
    self.body = body
    self.mayRepeat = mayRepeat ?? (method == .get)
  }
}

package struct ClientResponse: Sendable {
  package var status: Int
  package var body: [UInt8]
  /// With its quotes, as HTTP has it.
  package var etag: String?
  /// It is the recorded answer to an earlier request with the same idempotency key.
  package var isReplayed = false
  package var location: String?
  package var retryAfterSeconds: UInt64?
  /// Where a streamed scan goes on; nil at its end.
  package var cursor: String?
  /// The node that answered, by its position in the configuration; those that routing found come behind.
  package var endpoint: Int
  /// An earlier attempt of the same request may have been executed, whatever this answer to the last one says. Only for
  /// requests that may be executed twice or take effect once: no other is sent again after such an attempt.
  package var mayHaveExecutedBefore = false

  package init(status: Int, body: [UInt8] = [], endpoint: Int = 0) {
    self.status = status
    self.body = body
    self.endpoint = endpoint
  }

  package var isSuccess: Bool { (200..<300).contains(status) }

  /// What an answer of 400 and above says; made up from the status when its body is no problem of FileStore's.
  package var problem: ClientProblem? { status < 400 ? nil : ClientProblem(status: status, body: body) }
}

/// An error as the server told it (RFC 9457).
public struct ClientProblem: Equatable, Sendable {
  public enum Retry: String, Sendable {
    case never, later, elsewhere, unknown
  }

  public var status: Int
  /// `condition-failed`; stable.
  public var code: String
  /// Says what to do next.
  public var detail: String
  public var retry: Retry
  /// Address of the node to ask: `https://10.0.0.2:7101`.
  public var leader: String?
  /// Position in a batch of the operation that failed.
  public var operation: Int?
  /// By which the node's log knows the request.
  public var requestID: String?
  /// Of the row, when a condition failed and there is one.
  public var currentVersion: FileStore.Version?

  init(status: Int, body: [UInt8]) {
    self.status = status
    let members = ClientProblem.members(body)
    func text(_ name: String) -> String? {
      guard case .string(let value) = members.first(where: { $0.name == name })?.value else { return nil }
      return value
    }
    code = text("code") ?? "http-\(status)"
    detail = text("detail") ?? text("title") ?? "The server answered with status \(status)."
    retry = text("retry").flatMap(Retry.init) ?? (status == 503 || status == 429 ? .later : .never)
    leader = text("leader_address")
    currentVersion = text("current_etag").map(FileStore.Version.init)
    requestID = text("request_id")
    if case .number(let digits) = members.first(where: { $0.name == "operation" })?.value {
      operation = Int(String(decoding: digits, as: UTF8.self))
    }
  }

  /// The HTTP status that a problem body names. Nil if the body is not a complete problem.
  static func status(in body: [UInt8]) -> Int? {
    guard case .number(let digits) = members(body).first(where: { $0.name == "status" })?.value else { return nil }
    return Int(String(decoding: digits, as: UTF8.self)).flatMap { $0 >= 400 ? $0 : nil }
  }

  /// Another node may serve what this one does not.
  var isOfTheNode: Bool { retry == .elsewhere || code == "not-ready" || code == "no-quorum" }

  private static func members(_ body: [UInt8]) -> [JSONValue.Member] {
    guard case .object(let members)? = try? JSONValue.parse(body) else { return [] }
    return members
  }
}

/// Why there is no answer.
package enum ClientError: Error, Equatable, Sendable, CustomStringConvertible {
  /// The settings cannot work: a file that is missing, a certificate that is none.
  case configuration(String)
  /// The request was not executed: no node could be reached in time.
  case unreachable(String)
  /// The request was not executed: no node is one that the CA vouches for, or none accepts this client's certificate.
  case untrusted(String)
  /// The request may or may not have been executed.
  case unknown(String)

  package var description: String {
    switch self {
    case .configuration(let reason): reason
    case .unreachable(let reason): "no node answered: \(reason)"
    case .untrusted(let reason): "no secure connection: \(reason)"
    case .unknown(let reason): "the request may or may not have been executed: \(reason)"
    }
  }
}
