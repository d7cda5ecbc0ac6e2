import FSAdmin
import FSPrimitives
import FSTransport
import FoundationEssentials

/// Gives nodes new certificates and the directory's CA files.
///
/// A node of this directory gets them as files. Any other node gets a signed update, and generates its new key itself.
/// For a running node, success means that the node reports using the result.
struct CertificateInstaller {
  /// The certificate that nodes should have.
  struct Reissue {
    var validity: CertificateAuthority.Validity
    var addedHosts: [String] = []
    var removedHosts: [String] = []
    /// Whether a certificate from the current CA is kept.
    var keepsCurrent = false
  }

  struct Outcome: Encodable {
    enum State: String, Encodable {
      /// The running node uses the result.
      case loaded
      /// Only the files in this directory were changed.
      case written
      case failed
    }

    var name: String
    var state: State
    var expires: String?
    var error: String?

    var text: String {
      guard let expires else { return "\(name)  failed: \(error ?? "")" }
      return "\(name)  \(state == .loaded ? "loaded" : "files written")  certificate valid until \(expires)"
    }
  }

  /// A node's nonce changes if it reloads its files between two requests.
  private static let attemptsMax = 4

  private let directory: ClusterDirectory
  private let reissue: Reissue?
  /// The CA files to install. Both are nil if they are to stay unchanged.
  private var bundles = CertificateUpdate()

  init(_ directory: ClusterDirectory, reissue: Reissue?, installsAuthorities: Bool) throws(CommandError) {
    self.directory = directory
    self.reissue = reissue
    guard installsAuthorities else { return }
    bundles = try changingCertificates {
      CertificateUpdate(
        nodeAuthority: try PEMSource.file(directory.nodeAuthority).read(),
        clientAuthority: try PEMSource.file(directory.clientAuthority).read())
    }
  }

  func install(on node: CertificateInventory.Node) -> Outcome {
    let name = node.id.description
    do {
      switch node.access {
      case .unreachable(let reason): return Outcome(name: name, state: .failed, error: reason)
      case .files(let files):
        return Outcome(name: name, state: .written, expires: try write(files, of: node.id).expiryDate)
      case .running(let client, let state, let files):
        var update = CertificateUpdate()
        let expected: Certificate
        if let files {
          expected = try write(files, of: node.id)
        } else {
          update.nodeAuthority = try bundles.nodeAuthority.map { try Certificate.publicPEM(of: .text($0)) }
          update.clientAuthority = try bundles.clientAuthority.map { try Certificate.publicPEM(of: .text($0)) }
          update.certificate = try certify(state.nextPublicKey, node.id, replacing: state.certificate)
          expected = try update.certificate.map { try Certificate(.text($0)) } ?? state.certificate
        }
        try send(update, to: node.id, client, until: expected)
        return Outcome(name: name, state: .loaded, expires: expected.expiryDate)
      }
    } catch { return Outcome(name: name, state: .failed, error: (error as? CommandError)?.message ?? "\(error)") }
  }

  /// Updates a node's files and returns its certificate.
  private func write(_ files: NodeCertificateFiles, of id: NodeID) throws -> Certificate {
    if let bytes = bundles.nodeAuthority { try files.write(authority: bytes, .nodes) }
    if let bytes = bundles.clientAuthority { try files.write(authority: bytes, .clients) }
    let pair = try KeyPair()
    if let certificate = try certify(pair.publicKey, id, replacing: files.read()) {
      try files.write(Credentials(certificate: certificate, key: pair.privateKey))
    }
    return try files.read()
  }

  /// Returns a certificate with the host names of `old`, or nil if `old` is to be kept.
  private func certify(_ publicKey: String, _ id: NodeID, replacing old: Certificate) throws -> [UInt8]? {
    guard let reissue else { return nil }
    let authority = try AuthorityFiles(.nodes, in: directory).load()
    if reissue.keepsCurrent, authority.hasIssued(old) { return nil }
    let removed = reissue.removedHosts.map { $0.lowercased() }
    var hosts = old.hosts.filter { !removed.contains($0.lowercased()) } + reissue.addedHosts
    if let address = directory.changedAddress(of: id.description) ?? (try? directory.address(of: id.description)) {
      hosts.append(address.host)
    }
    return try authority.certifyNode(
      publicKey, cluster: directory.file.id, id: id, hosts: hosts, validity: reissue.validity)
  }

  /// Sends the update until the node uses `expected` and the CA files. An empty update makes it reload its files.
  private func send(
    _ update: CertificateUpdate, to id: NodeID, _ client: NodeCertificateClient, until expected: Certificate
  ) throws {
    let nodeAuthorities = try bundles.nodeAuthority.map { try Certificate.all(in: .text($0)) }
    let clientAuthorities = try bundles.clientAuthority.map { try Certificate.all(in: .text($0)) }
    var failure = CommandError.failed(
      "it does not run from \(directory.inside(id.description)); move that folder away and retry")
    for attempt in 0...Self.attemptsMax {
      let state = try client.state()
      if state.certificate == expected, (nodeAuthorities ?? state.nodeAuthorities) == state.nodeAuthorities,
        (clientAuthorities ?? state.clientAuthorities) == state.clientAuthorities
      {
        return
      }
      guard attempt < Self.attemptsMax else { break }
      let recipient = CertificateUpdate.Recipient(cluster: directory.file.id, node: id, nonce: state.nonce)
      let signature = try update.signature(for: recipient, by: AuthorityFiles(.nodes, in: directory).load())
      do throws(CommandError) { try client.install(update, signature: signature) } catch { failure = error }
    }
    throw failure
  }
}

extension Certificate {
  /// The expiry in ISO 8601.
  var expiryDate: String { Date(timeIntervalSince1970: Double(expires)).ISO8601Format() }
}
