/// Who a client is. Exactly one, because a node looks at both.
public enum ClientIdentity: Equatable, Sendable {
  /// Nobody: only `/healthz`, `/readyz` and `/metrics` answer.
  case none
  case token(String)
  /// Paths of PEM files.
  case certificate(file: String, key: String)
}

/// Where a cluster is, and who asks.
package struct ClientConfiguration: Sendable {
  /// In the order of preference.
  package var endpoints: [Endpoint]
  /// Path of the PEM file with the CA of the nodes; needed for `https`.
  package var authority: String?
  package var identity: ClientIdentity
  /// Until a connection is open, TLS included.
  package var connectMilliseconds: UInt32 = 2000
  /// Requests in flight on a connection; more wait in the client.
  package var streamsMax = 256

  package init(endpoints: [Endpoint], authority: String? = nil, identity: ClientIdentity = .none) {
    self.endpoints = endpoints
    self.authority = authority
    self.identity = identity
  }
}
