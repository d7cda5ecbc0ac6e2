/// A client's credentials. A client uses only one kind, because a node checks both.
public enum ClientIdentity: Equatable, Sendable {
  /// No credentials. Only `/healthz`, `/readyz` and `/metrics` are accessible.
  case none
  case token(String)
  /// Paths of PEM files.
  case certificate(file: String, key: String)
}

/// The cluster's endpoints and the client's credentials.
package struct ClientConfiguration: Sendable {
  /// The nodes to contact, in order of preference.
  package var endpoints: [Endpoint]
  /// Path of the PEM file with the CA of the nodes; needed for `https`.
  package var authority: String?
  package var identity: ClientIdentity
  /// The timeout for opening a connection, including the TLS handshake.
  package var connectMilliseconds: UInt32 = 2000
  /// Whether a node's certificate must name the endpoint's host. If false, any node of the CA is accepted.
  package var verifiesHosts = true
  /// The maximum number of requests in flight on a connection. Further requests wait in the client.
  package var streamsMax = 256

  package init(endpoints: [Endpoint], authority: String? = nil, identity: ClientIdentity = .none) {
    self.endpoints = endpoints
    self.authority = authority
    self.identity = identity
  }
}
