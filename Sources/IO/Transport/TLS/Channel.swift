import FSCOpenSSL
import FSPrimitives

/// The security layer of one connection: TLS 1.3 over memory buffers, or plaintext behind the same interface.
///
///     let plaintext = channel.receive(bytes, scratch: scratch, output: output)    // handshake, decryption
///     channel.send(frames, output: output)                                        // encryption
///
/// **How it works.** OpenSSL uses a custom BIO (`MemoryBIO`) that reads from the bytes just received and appends to the
/// output. The only copy in each direction is the one that encryption or decryption makes.
///
/// **Invariants.** `receive` consumes all its input. An incomplete record (less than 16 KiB) stays buffered inside
/// OpenSSL. `output` may hold bytes in any state, such as an alert, and must be sent before the connection is closed.
package final class Channel {
  package enum State: Equatable, Sendable {
    case handshaking
    case open
    /// The peer has closed the connection cleanly (close_notify). A plaintext connection ends only through its socket.
    case ended
    /// Send the remaining output, then close.
    case failed(TLSFailure)
  }

  /// A client's requirements for the server's certificate, in addition to a trusted CA.
  package enum Expectation: Equatable, Sendable {
    case anyNode
    /// The subject alternative names must include this host name or IP address.
    case host(String)
    /// Any node of the cluster with this ID.
    case cluster(String)
    case node(cluster: String, id: NodeID)
    /// Like `node`, but accepts an expired certificate, so that it can be replaced.
    case nodeToRenew(cluster: String, id: NodeID)
  }

  @exclusivity(unchecked) package private(set) var state: State
  /// The protocol negotiated by ALPN. Nil for plaintext or if the client offered none.
  package private(set) var selectedProtocol: ApplicationProtocol?
  /// Valid in state `open`.
  package private(set) var identity: PeerIdentity = .none

  var context: TLSContext?
  /// The CA that the peer's certificate was verified against. Nil if the peer has not presented one.
  var anchor: TrustStore.Anchor?
  let expectation: Expectation
  /// Set by the verification callback, which can describe a failure better than OpenSSL does.
  var verifyFailure: TLSFailure?
  let session: OpaquePointer?
  private let memory: MemoryBIO?
  @exclusivity(unchecked) private var hasReceived = false

  /// Creates a plaintext channel, which is open immediately and has no peer identity.
  package init() {
    context = nil
    session = nil
    memory = nil
    expectation = .anyNode
    state = .open
  }

  package init(_ context: TLSContext, expecting expectation: Expectation = .anyNode) {
    guard let session = SSL_new(context.context) else { preconditionFailure("there is memory for a TLS session") }
    self.context = context
    self.session = session
    self.expectation = expectation
    let memory = MemoryBIO()
    self.memory = memory
    state = .handshaking
    SSL_set_bio(session, memory.bio, memory.bio)
    SSL_set_ex_data(session, 0, Unmanaged.passUnretained(self).toOpaque())
    if context.role == .server {
      SSL_set_accept_state(session)
    } else {
      SSL_set_connect_state(session)
      if case .host(let name) = expectation, !isIPAddress(name) { _ = fs_ssl_server_name(session, name) }
    }
  }

  deinit { if let session { SSL_free(session) } }

  package var isSecure: Bool { session != nil }

  /// The protocol, such as `TLSv1.3`, the cipher suite, and the length of its key in bits. Nil unless the channel is secure and open.
  var encryption: (version: String, cipher: String, bits: Int)? {
    guard state == .open, let session, let cipher = SSL_get_current_cipher(session) else { return nil }
    return (
      String(cString: SSL_get_version(session)), String(cString: SSL_CIPHER_get_name(cipher)),
      Int(SSL_CIPHER_get_bits(cipher, nil))
    )
  }

  /// The channel binding `tls-server-end-point` of an open server (RFC 5929, section 4.1): its certificate, hashed with the
  /// function of that certificate's signature. Nil for plaintext, and for a signature without one, such as Ed25519.
  var serverEndPoint: [UInt8]? {
    guard state == .open, let session, let certificate = SSL_get_certificate(session) else { return nil }
    var function: Int32 = 0
    guard X509_get_signature_info(certificate, &function, nil, nil, nil) == 1, function != NID_undef else { return nil }
    if function == NID_md5 || function == NID_sha1 { function = NID_sha256 }
    var hash = [UInt8](repeating: 0, count: Int(EVP_MAX_MD_SIZE))
    var count: UInt32 = 0
    guard let digest = EVP_get_digestbyname(OBJ_nid2sn(function)), X509_digest(certificate, digest, &hash, &count) == 1
    else { return nil }
    return Array(hash.prefix(Int(count)))
  }

  /// Writes a client's first handshake flight. Does nothing for plaintext.
  package func start(output: OutputBuffer) {
    guard let session, let memory, state == .handshaking else { return }
    memory.attach(input: UnsafeRawBufferPointer(start: nil, count: 0), output: output)
    handshake(session)
    memory.detach()
  }

  /// Consumes `bytes` and returns the available plaintext. Without TLS that is `bytes` itself; otherwise it replaces
  /// the contents of `scratch` and is valid until `scratch` changes. Check `state` afterwards.
  package func receive(
    _ bytes: UnsafeRawBufferPointer, scratch: OutputBuffer, output: OutputBuffer
  ) -> UnsafeRawBufferPointer {
    let nothing = UnsafeRawBufferPointer(start: nil, count: 0)
    guard let session, let memory else { return bytes }
    guard bytes.count > 0, state == .handshaking || state == .open else { return nothing }
    if !hasReceived {
      hasReceived = true
      // The first byte must start a handshake record or, from a server, an alert.
      if bytes[0] != 0x16, context?.role == .server || bytes[0] != 0x15 {
        let text = "the first byte does not start a TLS record: is this plain HTTP?"
        state = .failed(TLSFailure(.notTLS, text))
        return nothing
      }
    }
    scratch.removeAll()
    memory.attach(input: bytes, output: output)
    if state == .handshaking { handshake(session) }
    if state == .open { read(session, into: scratch) }
    memory.detach()
    return scratch.bytes
  }

  /// Encrypts `plaintext` into the output, or copies it without TLS. The data is dropped unless the state is `open`.
  package func send(_ plaintext: UnsafeRawBufferPointer, output: OutputBuffer) {
    guard plaintext.count > 0, state == .open else { return }
    guard let session, let memory else { return output.append(plaintext) }
    memory.attach(input: UnsafeRawBufferPointer(start: nil, count: 0), output: output)
    defer { memory.detach() }
    var written = 0
    ERR_clear_error()
    if SSL_write_ex(session, plaintext.baseAddress, plaintext.count, &written) != 1 { fail(session) }
  }

  /// Sends close_notify, so that the peer can distinguish a clean close from truncation.
  package func finish(output: OutputBuffer) {
    guard let session, let memory, state == .open || state == .ended else { return }
    memory.attach(input: UnsafeRawBufferPointer(start: nil, count: 0), output: output)
    ERR_clear_error()
    SSL_shutdown(session)
    ERR_clear_error()
    memory.detach()
  }

  private func handshake(_ session: OpaquePointer) {
    ERR_clear_error()
    let code = SSL_do_handshake(session)
    if code == 1 {
      selectedProtocol = readProtocol(session)
      if let certificate = SSL_get0_peer_certificate(session) { identity = readIdentity(certificate) }
      state = .open
    } else if SSL_get_error(session, code) != SSL_ERROR_WANT_READ {
      fail(session)
    }
  }

  private func read(_ session: OpaquePointer, into scratch: OutputBuffer) {
    while true {
      var count = 0
      ERR_clear_error()
      if SSL_read_ex(session, scratch.reserve(16384), 16384, &count) == 1 {
        scratch.commit(count)
        continue
      }
      switch SSL_get_error(session, 0) {
      case SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE: break
      case SSL_ERROR_ZERO_RETURN: state = .ended
      default: fail(session)
      }
      return
    }
  }

  private func readProtocol(_ session: OpaquePointer) -> ApplicationProtocol? {
    var name: UnsafePointer<UInt8>?
    var count: UInt32 = 0
    SSL_get0_alpn_selected(session, &name, &count)
    switch String(decoding: UnsafeBufferPointer(start: name, count: Int(count)), as: UTF8.self) {
    case "h2": return .http2
    case "http/1.1", "http/1.0": return .http1
    case "filestore-peer/1": return .peer
    case "postgresql": return .postgreSQL
    default: return nil
    }
  }

  /// The protocol selected so far, for certificate verification during the handshake.
  var protocolSoFar: ApplicationProtocol? { session.flatMap { readProtocol($0) } }

  private func fail(_ session: OpaquePointer) {
    let (code, text) = takeOpenSSLError()
    state = .failed(verifyFailure ?? explain(code, text))
  }

  private func explain(_ code: UInt, _ text: String) -> TLSFailure {
    let reason = Int32(truncatingIfNeeded: code & 0x7F_FFFF)
    if reason > SSL_AD_REASON_OFFSET {
      let alert = reason - SSL_AD_REASON_OFFSET
      let words = String(cString: SSL_alert_desc_string_long(alert))
      return TLSFailure(.rejectedByPeer, "the peer rejected the connection: \(words) (alert \(alert))")
    }
    let cause: TLSFailure.Cause =
      switch reason {
      case SSL_R_NO_APPLICATION_PROTOCOL: .noCommonProtocol
      case SSL_R_UNSUPPORTED_PROTOCOL, SSL_R_VERSION_TOO_LOW, SSL_R_WRONG_VERSION_NUMBER: .oldVersion
      case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE: .missingCertificate
      default: .other
      }
    return TLSFailure(cause, "TLS: \(text)")
  }
}
