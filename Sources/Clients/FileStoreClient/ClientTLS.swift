import FSTransport

/// A client's TLS context. It follows the CA, certificate and key files, so that a long-lived client survives a renewal
/// or a CA rotation.
struct ClientTLS {
  private let authority: PEMSource
  private let otherAuthority: String?
  private let identity: ClientIdentity
  /// The file contents from which `context` was made.
  private var loaded: TLSContext.ClientSettings
  private var context: TLSContext

  /// Reads the files. Returns nil if no endpoint uses TLS.
  init?(_ configuration: ClientConfiguration) throws(ClientError) {
    guard configuration.endpoints.contains(where: \.isSecure) else { return nil }
    let text = configuration.authorityText.map { PEMSource.text(Array($0.utf8)) }
    guard let authority = text ?? configuration.authority.map(PEMSource.file) else {
      throw .configuration("no CA certificate is configured: it is required to verify the nodes")
    }
    self.authority = authority
    (otherAuthority, identity) = (configuration.otherAuthority, configuration.identity)
    do throws(TLSError) {
      loaded = try Self.read(authority, configuration.otherAuthority, configuration.identity)
      context = try TLSContext(client: loaded)
    } catch { throw .configuration(error.description) }
  }

  /// Returns the context for a new connection. If the files are unusable, for example because they are being replaced,
  /// it is the previous one.
  mutating func currentContext() -> TLSContext {
    if let found = try? Self.read(authority, otherAuthority, identity), found != loaded,
      let made = try? TLSContext(client: found)
    {
      (loaded, context) = (found, made)
    }
    return context
  }

  private static func read(
    _ authority: PEMSource, _ other: String?, _ identity: ClientIdentity
  ) throws(TLSError) -> TLSContext.ClientSettings {
    var settings = TLSContext.ClientSettings(nodeAuthority: authority)
    if case .file(let path) = authority { settings.nodeAuthority = try .reading(path) }
    if let other {
      let both = try settings.nodeAuthority.read() + [UInt8(ascii: "\n")] + PEMSource.file(other).read()
      settings.nodeAuthority = .text(both)
    }
    if case .certificate(let file, let key) = identity {
      settings.certificate = try PEMSource.reading(file)
      settings.key = try PEMSource.reading(key)
    }
    return settings
  }
}
