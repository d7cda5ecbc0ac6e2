import FSEncoding
import FSTransport

/// A client's credentials. A client uses only one kind, because a node checks both.
public enum ClientIdentity: Equatable, Sendable {
  /// No credentials. Only `/healthz`, `/readyz` and `/metrics` are accessible.
  case none
  case token(String)
  /// The password is sent with every request. The user's name must not contain a colon.
  case password(user: String, password: String)
  /// Paths of PEM files. They are read again for each new connection.
  case certificate(file: String, key: String)

  /// Returns the value of the header `authorization`, or nil if the identity needs none.
  func authorization() throws(ClientError) -> String? {
    switch self {
    case .none, .certificate: return nil
    case .token(let token): return "Bearer " + token
    case .password(let user, let password):
      guard !user.utf8.contains(UInt8(ascii: ":")) else {
        throw .configuration("a user whose name contains a colon cannot log in with a password; use a token")
      }
      return "Basic " + String(decoding: Base64.standard.encode(Array("\(user):\(password)".utf8)), as: UTF8.self)
    }
  }
}

/// The cluster's endpoints and the client's credentials.
package struct ClientConfiguration: Sendable {
  /// The nodes to contact, in order of preference.
  package var endpoints: [Endpoint]
  /// Path of the PEM file with the CA of the nodes; needed for `https`.
  package var authority: String?
  /// The CA's certificates in PEM, instead of a file.
  var authorityText: String?
  /// Path of the PEM file with the CA of a linked cluster, if it is not in `authority`.
  package var otherAuthority: String?
  /// Whether `endpoints` has the nodes of two linked clusters. All requests then go to whichever is the primary.
  package var followsPrimary = false
  package var identity: ClientIdentity
  /// Added to every request.
  package var headers: [Header] = []
  /// What a node's certificate must identify. By default it must name the endpoint's host.
  package var expectation: Channel.Expectation?
  /// The timeout for opening a connection, including the TLS handshake.
  package var connectMilliseconds: UInt32 = 2000
  /// The maximum number of requests in flight on a connection. Further requests wait in the client.
  package var streamsMax = 256

  package init(endpoints: [Endpoint], authority: String? = nil, identity: ClientIdentity = .none) {
    self.endpoints = endpoints
    self.authority = authority
    self.identity = identity
  }

  /// Describes the cluster with this ID in another datacenter. `authority` is its node CA in PEM. Endpoints that are not
  /// `https` URLs are left out.
  package init(linkedCluster id: String, endpoints: [String], authority: String, identity: ClientIdentity) {
    self.init(endpoints: endpoints.compactMap { Endpoint($0) }.filter(\.isSecure), identity: identity)
    (authorityText, expectation) = (authority, .cluster(id))
  }
}
