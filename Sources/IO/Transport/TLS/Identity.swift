import FSPrimitives

/// The protocol of a connection, determined by ALPN or by its first bytes.
package enum ApplicationProtocol: Sendable, Equatable {
  case http2, http1, peer, postgreSQL

  /// The ALPN names that a server accepts, in order of preference.
  static let accepted: [(name: StaticString, Self)] = [
    (peer.name, .peer), (http2.name, .http2), (http1.name, .http1), ("http/1.0", .http1),
    (postgreSQL.name, .postgreSQL),
  ]

  var name: StaticString {
    switch self {
    case .http2: "h2"
    case .http1: "http/1.1"
    case .peer: "filestore-peer/1"
    case .postgreSQL: "postgresql"
    }
  }
}

/// The identity in the peer's certificate. The handshake rejects the wrong kind of certificate, so a server sees
/// `.client` only on HTTP and PostgreSQL's protocol, and `.node` only on `filestore-peer/1` unless it belongs to a linked cluster. A client sees its
/// server as `.node`.
package enum PeerIdentity: Equatable, Sendable {
  case none
  /// A client certificate. `user` is its common name. `serial` is in lower-case hexadecimal, and the server checks it
  /// for revocation.
  case client(user: String, serial: String, expires: UInt64)
  /// A node certificate, identified by its URI `filestore://CLUSTER/node/ID`. `expires` is in seconds since 1970.
  case node(cluster: String, id: NodeID, serial: String, expires: UInt64)

  package var expires: UInt64? {
    switch self {
    case .none: nil
    case .client(_, _, let expires), .node(_, _, _, let expires): expires
    }
  }
}

/// The reason why a TLS handshake or connection failed.
package struct TLSFailure: Error, Equatable, Sendable, CustomStringConvertible {
  /// The category of a failure. The raw values label counters.
  package enum Cause: String, Equatable, Sendable, CaseIterable {
    case certificateExpired = "certificate-expired"
    case certificateNotYetValid = "certificate-not-yet-valid"
    case unknownAuthority = "unknown-authority"
    /// A node certificate was presented where a client certificate is required, or vice versa.
    case wrongKind = "wrong-kind-of-certificate"
    case badCertificate = "bad-certificate"
    case missingCertificate = "missing-certificate"
    /// The certificate is valid but belongs to another host or node.
    case wrongPeer = "wrong-peer"
    case noCommonProtocol = "no-common-protocol"
    case oldVersion = "old-version"
    /// The peer aborted the handshake with an alert.
    case rejectedByPeer = "refused-by-peer"
    /// The first byte does not start a TLS record. The peer is probably sending plain HTTP.
    case notTLS = "not-tls"
    case other = "other"
  }

  package let cause: Cause
  /// One line for the log, without secrets.
  package let text: String

  package init(_ cause: Cause, _ text: String) {
    self.cause = cause
    self.text = text
  }

  package var description: String { text }
}

/// An unusable certificate, key or CA, and the file it came from.
package struct TLSError: Error, Equatable, Sendable, CustomStringConvertible {
  package let subject: String
  package let reason: String

  package init(_ subject: String, _ reason: String) {
    self.subject = subject
    self.reason = reason
  }

  package var description: String { "\(subject): \(reason)" }
}
