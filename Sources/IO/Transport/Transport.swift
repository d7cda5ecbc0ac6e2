/// The layers between socket bytes and requests: TLS 1.3, HTTP/2, HTTP/1.1, peer frames, certificates and tokens.
///
/// **How it works.** The target performs no I/O. Received bytes go in, and events and output bytes come out:
///
///     socket bytes ─► Channel (TLS or plain) ─► protocol?  ─► HTTP2ServerSession ─► events: request, closed, drained …
///                                                        ├──► HTTP1ServerSession ─► the same events
///                                                        └──► PeerFrameReader: frames from another node
///     socket ◄─ OutputPair ◄─ Channel ◄─ frames of one turn in one TLS record ◄─ responses
///
/// `ServerConnection` combines these for an accepted socket, and `ClientConnection` and `PeerConnection` for an
/// outgoing one. `CertificateAuthority` issues certificates. `TokenAuthority` and `TokenVerifier` issue and verify
/// tokens.
///
/// - Connections/: the three kinds of connection, their output buffers, and peer frames.
/// - TLS/: contexts, channels, and the verification of the other side.
/// - HTTP/: the sessions, headers, bodies and limits that both versions of HTTP share.
/// - HTTP1/ and HTTP2/: the sessions of each version.
/// - Credentials/: certificates, tokens and signatures.
///
/// **Invariants.** A connection is used by one thread. Every buffer has a limit: headers, bodies (also in total,
/// through `BodyBudget`), streams, frames, and output per turn. The caller pulls events instead of receiving callbacks,
/// so its code never runs inside nghttp2 or OpenSSL.
///
/// Fields that every request touches are `@exclusivity(unchecked)`, because the checks added 2 100 instructions to a
/// request of 14 000. An exclusivity violation would require a callback into the caller, and there are none.
///
/// **Out of scope.** Routing, authorization and deadlines belong to the Server target. The only clock read here is
/// OpenSSL's, for certificate validity.
package enum PeerProtocol {
  /// The first bytes that a node sends on a plaintext connection, where ALPN is not available.
  package static let preface: StaticString = "filestore-peer/1\n"
}
