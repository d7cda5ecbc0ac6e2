import FoundationEssentials

// The client's configuration and per-call metrics.

extension FileStore {
  /// The second of two linked clusters.
  public struct Datacenter: Sendable {
    /// The seed nodes.
    public var endpoints: [Endpoint]
    /// Path of the PEM file with the CA of its nodes.
    public var authority: String

    public init(endpoints: [Endpoint], authority: String) { (self.endpoints, self.authority) = (endpoints, authority) }
  }

  public struct Configuration: Sendable {
    /// The seed nodes. The client discovers the other nodes from them.
    public var endpoints: [Endpoint]
    /// Path of the PEM file with the CA of the nodes; needed for `https`.
    public var authority: String?
    public var identity: ClientIdentity
    /// The database and the schema in which the names of tables are resolved. The defaults are `filestore` and `public`. SQL
    /// statements use the database too, but their own search path.
    public var database: String?
    public var schema: String?
    /// The cluster that is linked to this one. If it is set, reads and writes go to whichever of the two is the primary,
    /// and are retried through a switchover or a promotion. Change feeds stay with `endpoints`.
    public var otherDatacenter: Datacenter?
    /// The timeout for a call, including all retries. The client waits half a second longer for the response to an
    /// attempt in flight.
    public var timeout = Duration.seconds(30)
    /// The timeout for one attempt, which bounds how long an unresponsive node can delay a call.
    public var attemptTimeout = Duration.seconds(5)
    /// The timeout for opening a connection, including the TLS handshake.
    public var connectTimeout = Duration.seconds(2)
    /// Whether to send requests directly to shard leaders. Set it to false when using a load balancer; the client then
    /// contacts only `endpoints`, and the nodes forward requests.
    public var routesToLeaders = true
    /// Called on the calling task after each call and after each page of a scan.
    public var onCall: (@Sendable (CallMetrics) -> Void)?
    /// Called on the calling task before each call. Returns the W3C `traceparent` of the task's current span, or nil.
    /// A value with characters other than lower-case hex digits and dashes is not sent.
    public var traceparent: (@Sendable () -> String?)?

    public init(endpoints: [Endpoint], authority: String? = nil, identity: ClientIdentity) {
      self.endpoints = endpoints
      self.authority = authority
      self.identity = identity
    }

    /// Reads the configuration from `FS_ENDPOINTS` (comma-separated), `FS_CA` and `FS_TOKEN`, as `fscluster` does.
    /// `FS_USER` and `FS_PASSWORD` take precedence over `FS_TOKEN`. `FS_OTHER_ENDPOINTS` and `FS_OTHER_CA` set ``otherDatacenter``.
    public static func fromEnvironment(
      _ environment: [String: String] = ProcessInfo.processInfo.environment
    ) throws(FileStoreError) -> Configuration {
      var identity = environment["FS_TOKEN"].map(ClientIdentity.token)
      if let user = environment["FS_USER"], !user.isEmpty {
        guard let password = environment["FS_PASSWORD"] else {
          throw .configuration("FS_USER is set, but FS_PASSWORD is not")
        }
        identity = .password(user: user, password: password)
      }
      guard let listed = environment["FS_ENDPOINTS"], let identity else {
        throw .configuration("set FS_ENDPOINTS, FS_CA and FS_TOKEN to select a cluster")
      }
      func endpoints(_ list: String, in variable: String) throws(FileStoreError) -> [Endpoint] {
        try list.split(separator: ",").map { text throws(FileStoreError) in
          guard let endpoint = Endpoint(text) else {
            throw .configuration("\(variable): `\(text)` is not a valid address")
          }
          return endpoint
        }
      }
      var made = Configuration(
        endpoints: try endpoints(listed, in: "FS_ENDPOINTS"), authority: environment["FS_CA"], identity: identity)
      guard let others = environment["FS_OTHER_ENDPOINTS"] else { return made }
      guard let authority = environment["FS_OTHER_CA"] else {
        throw .configuration("FS_OTHER_ENDPOINTS needs FS_OTHER_CA")
      }
      made.otherDatacenter = Datacenter(
        endpoints: try endpoints(others, in: "FS_OTHER_ENDPOINTS"), authority: authority)
      return made
    }

    /// Includes the other datacenter.
    var followingConfiguration: ClientConfiguration {
      var made = clientConfiguration
      guard let otherDatacenter else { return made }
      made.endpoints += otherDatacenter.endpoints
      (made.otherAuthority, made.followsPrimary) = (otherDatacenter.authority, true)
      return made
    }

    var clientConfiguration: ClientConfiguration {
      var made = ClientConfiguration(endpoints: endpoints, authority: authority, identity: identity)
      made.connectMilliseconds = connectTimeout.clampedMilliseconds
      if let database { made.headers.append(Header("fs-database", database.percentEncoded)) }
      if let schema { made.headers.append(Header("fs-schema", schema.percentEncoded)) }
      // Match the node's stream limit, because a call that is still queued in the client is known not to have executed.
      made.streamsMax = 128
      return made
    }
  }

  /// The metrics of one call.
  public struct CallMetrics: Sendable {
    /// The name of the method: `get`, `put`, `createTable`.
    public internal(set) var operation = ""
    /// The table, for calls that read or write rows.
    public internal(set) var table: String?
    public internal(set) var duration = Duration.zero
    /// The number of times the request was sent.
    public internal(set) var sends = 0
    /// The number of times a node redirected the request to the leader.
    public internal(set) var redirections = 0
    /// The node that received the last attempt.
    public internal(set) var node: Endpoint?
    /// Whether that node was instructed not to forward the request.
    public internal(set) var isDirect = false
    /// Whether the response is the recorded response to an earlier attempt.
    public internal(set) var isReplayed = false
    /// The HTTP status of the last response, if any.
    public internal(set) var status: Int?
    /// The call's error, including the `row-not-found` that `get` and `delete` do not throw.
    public internal(set) var error: FileStoreError?
  }
}

extension Duration {
  /// The duration clamped to between one millisecond and one hour, so that a write is never retried after its
  /// idempotency record may have expired.
  var clampedMilliseconds: UInt32 { UInt32(min(max(self / .milliseconds(1), 1), 3_600_000)) }
}
