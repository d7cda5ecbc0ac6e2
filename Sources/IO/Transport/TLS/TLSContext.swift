import FSCOpenSSL

/// The certificates, keys and policy shared by many connections. Only TLS 1.3 is allowed. Early data is disabled, and
/// so is session resumption, which would skip the check for a certificate that has since expired.
///
/// To rotate certificates, create a new context. Open connections keep their session (see `Channel.install`).
package final class TLSContext {
  package enum Role: Sendable { case server, client }

  package struct ServerSettings: Sendable {
    /// The node's certificate chain and its private key.
    package var certificate: PEMSource
    package var key: PEMSource
    /// The CA of node certificates.
    package var nodeAuthority: PEMSource
    /// The CA of client certificates. Its key also signs tokens.
    package var clientAuthority: PEMSource

    package init(certificate: PEMSource, key: PEMSource, nodeAuthority: PEMSource, clientAuthority: PEMSource) {
      self.certificate = certificate
      self.key = key
      self.nodeAuthority = nodeAuthority
      self.clientAuthority = clientAuthority
    }
  }

  package struct ClientSettings: Equatable, Sendable {
    /// The CA of the nodes to connect to.
    package var nodeAuthority: PEMSource
    /// The certificate to present: a client certificate for `.http2`, a node certificate for `.peer`.
    package var certificate: PEMSource?
    package var key: PEMSource?
    package var speaks: ApplicationProtocol

    package init(
      nodeAuthority: PEMSource, certificate: PEMSource? = nil, key: PEMSource? = nil,
      speaks: ApplicationProtocol = .http2
    ) {
      self.nodeAuthority = nodeAuthority
      self.certificate = certificate
      self.key = key
      self.speaks = speaks
    }
  }

  let context: OpaquePointer
  let role: Role
  let nodes: TrustStore
  let clients: TrustStore?
  /// The CAs of a linked cluster. Its nodes connect like clients.
  private(set) var linkedNodes: TrustStore?
  private(set) var linkedClients: TrustStore?

  /// Creates a server context, which offers h2, filestore-peer/1 and http/1.1 and requests a client certificate.
  package init(server settings: ServerSettings) throws(TLSError) {
    nodes = try TrustStore(settings.nodeAuthority)
    clients = try TrustStore(settings.clientAuthority)
    role = .server
    context = try TLSContext.make(TLS_server_method())
    try use(certificate: settings.certificate, key: settings.key)
    nodes.announce(to: context)
    clients?.announce(to: context)
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nil)
    installVerification(context)
    installProtocolChoice(context)
  }

  /// Creates a client context, which verifies the server against the node CA and against each channel's `Expectation`.
  package init(client settings: ClientSettings) throws(TLSError) {
    nodes = try TrustStore(settings.nodeAuthority)
    clients = nil
    role = .client
    context = try TLSContext.make(TLS_client_method())
    if let certificate = settings.certificate {
      guard let key = settings.key else { throw TLSError(certificate.name, "no private key was specified") }
      try use(certificate: certificate, key: key)
    }
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nil)
    installVerification(context)
    offer(settings.speaks)
  }

  deinit { SSL_CTX_free(context) }

  /// Replaces the CAs of the linked cluster. A CA that is nil or unreadable admits nobody.
  package func trustLinkedCluster(nodeAuthority: PEMSource?, clientAuthority: PEMSource?) {
    linkedNodes = nodeAuthority.flatMap { try? TrustStore($0) }
    linkedClients = clientAuthority.flatMap { try? TrustStore($0) }
    // Some clients present only a certificate whose CA was announced.
    SSL_CTX_set_client_CA_list(context, nil)
    for store in [nodes, clients, linkedClients] { store?.announce(to: context) }
  }

  private static func make(_ method: OpaquePointer?) throws(TLSError) -> OpaquePointer {
    guard let context = SSL_CTX_new(method) else { throw TLSError("OpenSSL", takeOpenSSLError().text) }
    guard fs_ssl_tls13_only(context) == 1 else { throw TLSError("OpenSSL", "TLS 1.3 is not supported") }
    fs_ssl_no_session_cache(context)
    SSL_CTX_set_num_tickets(context, 0)
    return context
  }

  private func use(certificate: PEMSource, key: PEMSource) throws(TLSError) {
    let chain = try readCertificates(certificate)
    defer { for one in chain { X509_free(one) } }
    let secret = try readKey(key)
    defer { EVP_PKEY_free(secret) }
    guard SSL_CTX_use_certificate(context, chain[0]) == 1 else {
      throw TLSError(certificate.name, takeOpenSSLError().text)
    }
    for one in chain.dropFirst() {
      X509_up_ref(one)
      // This is the SSL_CTX_add_extra_chain_cert macro, which takes ownership of the reference.
      guard SSL_CTX_ctrl(context, SSL_CTRL_EXTRA_CHAIN_CERT, 0, UnsafeMutableRawPointer(one)) == 1 else {
        X509_free(one)
        throw TLSError(certificate.name, takeOpenSSLError().text)
      }
    }
    guard SSL_CTX_use_PrivateKey(context, secret) == 1, SSL_CTX_check_private_key(context) == 1 else {
      _ = takeOpenSSLError()
      throw TLSError(key.name, "the key does not belong to the certificate \(certificate.name)")
    }
  }

  private func offer(_ speaks: ApplicationProtocol) {
    var list = [UInt8(speaks.name.utf8CodeUnitCount)]
    list.append(contentsOf: UnsafeBufferPointer(start: speaks.name.utf8Start, count: speaks.name.utf8CodeUnitCount))
    let code = SSL_CTX_set_alpn_protos(context, list, UInt32(list.count))
    precondition(code == 0, "a list of one protocol is well formed")
  }
}

/// A set of trusted CA certificates. Each is a trust anchor, so an intermediate CA can be trusted without its root.
final class TrustStore {
  /// The SHA-256 digest of a CA's public key.
  typealias Anchor = [UInt8]

  let store: OpaquePointer
  private let roots: [OpaquePointer]
  let anchors: [Anchor]

  init(_ source: PEMSource) throws(TLSError) {
    roots = try readCertificates(source)
    guard let store = X509_STORE_new() else { preconditionFailure("there is memory for a trust store") }
    self.store = store
    anchors = roots.map(TrustStore.anchor)
    X509_STORE_set_flags(store, UInt(X509_V_FLAG_PARTIAL_CHAIN))
    for root in roots { X509_STORE_add_cert(store, root) }
  }

  deinit {
    X509_STORE_free(store)
    for root in roots { X509_free(root) }
  }

  /// Advertises the CAs to clients, so that they can select a certificate.
  func announce(to context: OpaquePointer) {
    for root in roots { SSL_CTX_add_client_CA(context, root) }
  }

  /// Verifies a chain's signatures, validity periods and purpose. Returns X509_V_OK and the CA at which the chain ends,
  /// or an error code.
  func verify(
    _ leaf: OpaquePointer, chain: OpaquePointer?, purpose: StaticString, ignoresTime: Bool = false
  ) -> (code: Int32, anchor: Anchor?) {
    guard let check = X509_STORE_CTX_new() else { return (X509_V_ERR_OUT_OF_MEM, nil) }
    defer { X509_STORE_CTX_free(check) }
    guard X509_STORE_CTX_init(check, store, leaf, chain) == 1 else { return (X509_V_ERR_UNSPECIFIED, nil) }
    purpose.withUTF8Buffer { name in
      name.withMemoryRebound(to: CChar.self) { _ = X509_STORE_CTX_set_default(check, $0.baseAddress) }
    }
    if ignoresTime { X509_STORE_CTX_set_flags(check, UInt(X509_V_FLAG_NO_CHECK_TIME)) }
    if X509_verify_cert(check) == 1, let verified = X509_STORE_CTX_get0_chain(check),
      let last = OPENSSL_sk_value(verified, OPENSSL_sk_num(verified) - 1)
    {
      return (X509_V_OK, TrustStore.anchor(OpaquePointer(last)))
    }
    let code = X509_STORE_CTX_get_error(check)
    return (code == X509_V_OK ? X509_V_ERR_UNSPECIFIED : code, nil)
  }

  private static func anchor(_ certificate: OpaquePointer) -> Anchor {
    var digest = [UInt8](repeating: 0, count: 32)
    X509_pubkey_digest(certificate, EVP_sha256(), &digest, nil)
    return digest
  }
}
