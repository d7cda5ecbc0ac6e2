import FSRing
import FSTransport

/// The contents of a node's certificate, key and CA files at one time.
struct CertificateFiles: Equatable {
  /// The locations of the files.
  struct Paths {
    let certificate: String
    let key: String
    let nodeAuthority: String
    let clientAuthority: String

    init(_ configuration: ServerConfiguration) {
      certificate = configuration.certificate
      key = configuration.key
      nodeAuthority = configuration.ca + "/nodes.pem"
      clientAuthority = configuration.ca + "/clients.pem"
    }

    /// Holds a new key until its certificate is in place, because two files cannot be replaced atomically.
    var stagedKey: String { key + ".next" }
  }

  var certificate: PEMSource
  var key: PEMSource
  var nodeAuthority: PEMSource
  var clientAuthority: PEMSource

  /// Reads the files. If a renewal was interrupted after it had replaced the certificate, the staged key is used.
  init(_ paths: Paths) throws(TLSError) {
    certificate = try .reading(paths.certificate)
    if let staged = try? PEMSource.reading(paths.stagedKey), let pair = try? KeyPair(staged),
      (try? Certificate(certificate))?.publicKey == pair.publicKey
    {
      key = .contents(pair.privateKey, of: paths.key)
    } else {
      key = try .reading(paths.key)
    }
    nodeAuthority = try .reading(paths.nodeAuthority)
    clientAuthority = try .reading(paths.clientAuthority)
  }

  /// Writes the files that differ from `old`. A crash or an error at any point leaves a certificate with its key and its
  /// CA.
  func write(to paths: Paths, replacing old: CertificateFiles) throws {
    if certificate != old.certificate || key != old.key {
      if nodeAuthority != old.nodeAuthority {
        // Each certificate may be valid only under its own CA file, so both files apply until it has been replaced.
        let previous = (try? Certificate.all(in: old.nodeAuthority)) ?? []
        let both = try Certificate.all(in: nodeAuthority) + previous
        try FileSystem.replace(paths.nodeAuthority, with: both.flatMap(\.pem), mode: 0o644)
      }
      try writeCertificateAndKey(to: paths, replacing: old)
    }
    if nodeAuthority != old.nodeAuthority {
      try FileSystem.replace(paths.nodeAuthority, with: nodeAuthority.read(), mode: 0o644)
    }
    if clientAuthority != old.clientAuthority {
      try FileSystem.replace(paths.clientAuthority, with: clientAuthority.read(), mode: 0o644)
    }
  }

  private func writeCertificateAndKey(to paths: Paths, replacing old: CertificateFiles) throws {
    guard paths.certificate != paths.key else {
      return try FileSystem.replace(paths.certificate, with: certificate.read())
    }
    // The staged key of an interrupted renewal may be the current one.
    if FileSystem.exists(paths.stagedKey) { try FileSystem.replace(paths.key, with: old.key.read()) }
    try FileSystem.replace(paths.stagedKey, with: key.read())
    try FileSystem.replace(paths.certificate, with: certificate.read(), mode: 0o644)
    try FileSystem.rename(paths.stagedKey, to: paths.key)
  }
}
