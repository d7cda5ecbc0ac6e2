import FSEncoding
import FSTransport

/// This node's identity, as stated in its certificate.
struct NodeIdentity {
  let clusterID: String
  let cluster: [UInt8]
}

/// A validated set of certificate files, and the TLS contexts and token verifier that were made from it.
///
/// A background task creates the value and then passes it to the event loop, so two threads never use it at once.
struct NodeCredentials: @unchecked Sendable {
  /// The files whose expiry is monitored. The raw values label the metric.
  enum Kind: String {
    case node
    case nodeAuthority = "node-ca"
    case clientAuthority = "client-ca"
  }

  let files: CertificateFiles
  let identity: NodeIdentity
  /// The contexts for accepted connections and for links. Both are nil with `insecure`.
  let server: TLSContext?
  let client: TLSContext?
  let verifier: TokenVerifier
  /// For each file, the certificate that expires first.
  let firstToExpire: [(kind: Kind, certificate: Certificate)]

  /// Checks that the certificate names this node, is valid at `now` (seconds since 1970), matches the key and leads to
  /// the node CA. The files are validated even with `insecure`.
  init(_ files: CertificateFiles, _ configuration: ServerConfiguration, now: UInt64) throws(TLSError) {
    self.files = files
    identity = try Self.identify(Certificate(files.certificate), configuration, now: now)
    try Certificate.verifyNode(files.certificate, authority: files.nodeAuthority)
    let server = try TLSContext(
      server: TLSContext.ServerSettings(
        certificate: files.certificate, key: files.key, nodeAuthority: files.nodeAuthority,
        clientAuthority: files.clientAuthority))
    let client = try TLSContext(
      client: TLSContext.ClientSettings(
        nodeAuthority: files.nodeAuthority, certificate: files.certificate, key: files.key, speaks: .peer))
    self.server = configuration.insecure ? nil : server
    self.client = configuration.insecure ? nil : client
    verifier = try TokenVerifier(authority: files.clientAuthority, cluster: identity.clusterID)
    let sources: [(Kind, PEMSource)] = [
      (.node, files.certificate), (.nodeAuthority, files.nodeAuthority), (.clientAuthority, files.clientAuthority),
    ]
    var found: [(kind: Kind, certificate: Certificate)] = []
    for (kind, source) in sources {
      if let first = try Certificate.all(in: source).min(by: { $0.expires < $1.expires }) {
        found.append((kind, first))
      }
    }
    firstToExpire = found
  }

  private static func identify(
    _ certificate: Certificate, _ configuration: ServerConfiguration, now: UInt64
  ) throws(TLSError) -> NodeIdentity {
    let path = configuration.certificate
    guard case .node(let cluster, let node, _, _) = certificate.identity else {
      throw TLSError(path, "not a node certificate (it has no filestore:// name)")
    }
    guard node == configuration.node else {
      throw TLSError(path, "the certificate is for \(node), but this node is \(configuration.node)")
    }
    guard let bytes = Hex.decode(cluster.utf8), bytes.count == 16 else {
      throw TLSError(path, "`\(cluster)` is not a valid cluster id")
    }
    guard certificate.expires > now else {
      throw TLSError(path, "the certificate has expired; issue a new one with `fscluster certs renew \(node)`")
    }
    return NodeIdentity(clusterID: cluster, cluster: bytes)
  }
}
