import FSTransport

/// A client's TLS context. It follows the CA, certificate and key files, so that a long-lived client survives a renewal
/// or a CA rotation.
struct ClientTLS {
  private let authority: String
  private let identity: ClientIdentity
  /// The file contents from which `context` was made.
  private var loaded: TLSContext.ClientSettings
  private var context: TLSContext

  /// Reads the files. Returns nil if no endpoint uses TLS.
  init?(_ configuration: ClientConfiguration) throws(ClientError) {
    guard configuration.endpoints.contains(where: \.isSecure) else { return nil }
    guard let authority = configuration.authority else {
      throw .configuration("no CA certificate is configured: it is required to verify the nodes")
    }
    self.authority = authority
    identity = configuration.identity
    do throws(TLSError) {
      loaded = try Self.read(authority, configuration.identity)
      context = try TLSContext(client: loaded)
    } catch { throw .configuration(error.description) }
  }

  /// Returns the context for a new connection. If the files are unusable, for example because they are being replaced,
  /// it is the previous one.
  mutating func currentContext() -> TLSContext {
    if let found = try? Self.read(authority, identity), found != loaded, let made = try? TLSContext(client: found) {
      (loaded, context) = (found, made)
    }
    return context
  }

  private static func read(
    _ authority: String, _ identity: ClientIdentity
  ) throws(TLSError) -> TLSContext.ClientSettings {
    var settings = TLSContext.ClientSettings(nodeAuthority: try .reading(authority))
    if case .certificate(let file, let key) = identity {
      settings.certificate = try PEMSource.reading(file)
      settings.key = try PEMSource.reading(key)
    }
    return settings
  }
}
