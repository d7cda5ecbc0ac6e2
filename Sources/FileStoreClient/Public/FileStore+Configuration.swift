import Foundation

// What an application tells a client, and what it is told about each call.

extension FileStore {
  public struct Configuration: Sendable {
    /// Nodes to begin with; the others are learnt from them.
    public var endpoints: [Endpoint]
    /// Path of the PEM file with the CA of the nodes; needed for `https`.
    public var authority: String?
    public var identity: ClientIdentity
    /// For a call with all its attempts. The answer to an attempt in flight is awaited half a second longer.
    public var timeout = Duration.seconds(30)
    /// For one attempt: so long can a silent node hold a call up.
    public var attemptTimeout = Duration.seconds(5)
    /// Until a connection is open, TLS included.
    public var connectTimeout = Duration.seconds(2)
    /// False behind a load balancer: only `endpoints` are asked, and the nodes forward.
    public var routesToLeaders = true
    /// Called at the end of each call, and of each page of a scan, by the task that made it.
    public var onCall: (@Sendable (CallMetrics) -> Void)?

    public init(endpoints: [Endpoint], authority: String? = nil, identity: ClientIdentity) {
      self.endpoints = endpoints
      self.authority = authority
      self.identity = identity
    }

    /// From `FS_ENDPOINTS` (separated by commas), `FS_CA` and `FS_TOKEN`, as `fscluster` reads them.
    public static func fromEnvironment(
      _ environment: [String: String] = ProcessInfo.processInfo.environment
    ) throws(FileStoreError) -> Configuration {
      guard let listed = environment["FS_ENDPOINTS"], let token = environment["FS_TOKEN"] else {
        throw .configuration("name a cluster by FS_ENDPOINTS, FS_CA and FS_TOKEN")
      }
      let endpoints = try listed.split(separator: ",").map { text throws(FileStoreError) in
        guard let endpoint = Endpoint(text) else { throw .configuration("FS_ENDPOINTS: `\(text)` is no address") }
        return endpoint
      }
      return Configuration(endpoints: endpoints, authority: environment["FS_CA"], identity: .token(token))
    }

    var ofClient: ClientConfiguration {
      var made = ClientConfiguration(endpoints: endpoints, authority: authority, identity: identity)
      made.connectMilliseconds = connectTimeout.clampedMilliseconds
      // As many as a node takes: a call that waits in the client is known not to be executed.
      made.streamsMax = 128
      return made
    }
  }

  /// How one call went.
  public struct CallMetrics: Sendable {
    /// The name of the method: `get`, `put`, `createTable`.
    public internal(set) var operation = ""
    /// Of a call about rows.
    public internal(set) var table: String?
    public internal(set) var duration = Duration.zero
    /// How often it was sent.
    public internal(set) var sends = 0
    /// How often a node answered that another one leads.
    public internal(set) var redirections = 0
    /// Where it was sent last.
    public internal(set) var node: Endpoint?
    /// That node was not allowed to forward it.
    public internal(set) var isDirect = false
    /// The answer is the recorded one of an earlier attempt.
    public internal(set) var isReplayed = false
    /// Of the last answer, if there was one.
    public internal(set) var status: Int?
    /// Also the `row-not-found` that `get` and `delete` do not throw.
    public internal(set) var error: FileStoreError?
  }
}

extension Duration {
  /// Between a millisecond and an hour: no write is repeated when the record of its key may be gone.
  var clampedMilliseconds: UInt32 { UInt32(min(max(self / .milliseconds(1), 1), 3_600_000)) }
}
