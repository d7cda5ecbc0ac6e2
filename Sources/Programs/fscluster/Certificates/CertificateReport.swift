import FSAdmin
import FSTransport
import FileStoreClient

/// The output of `fscluster certs status`.
struct CertificateReport: Encodable {
  struct Line: Encodable {
    /// `node-ca`, `client-ca`, `admin` or the name of a node.
    var name: String
    var subject: String
    var issuer: String
    var serial: String
    var expires: String
    /// `valid`, `expiring` or `expired`.
    var state: String
    var hosts: [String]
    /// `node` if a running node reported the certificate, and otherwise `file`.
    var source: String
  }

  private(set) var certificates: [Line] = []
  private(set) var problems: [String] = []
  private(set) var rotation: AuthorityRotation.Phase?

  /// Reports on a cluster directory and its nodes.
  init(_ inventory: CertificateInventory) throws(CommandError) {
    let directory = inventory.directory
    rotation = AuthorityRotation.Phase(of: directory)
    var trusted: [[Certificate]] = []
    for kind in AuthorityFiles.Kind.allCases {
      let all = try changingCertificates { try Certificate.all(in: .file(AuthorityFiles(kind, in: directory).bundle)) }
      for one in all { add(kind.label, one, source: "file") }
      trusted.append(all)
    }
    if let admin = try? Certificate(.file(directory.adminCertificate)) { add("admin", admin, source: "file") }
    for node in inventory.nodes {
      switch node.access {
      case .files(let files): add(node.id.description, try files.read(), source: "file")
      case .unreachable(let reason): problems.append("\(node.id) could not be checked: \(reason)")
      case .running(_, let state, _):
        add(state)
        if [state.nodeAuthorities, state.clientAuthorities] != trusted {
          problems.append("\(node.id) trusts other CAs than those in \(directory.inside("ca"))")
        }
      }
    }
  }

  /// Reports on the nodes at the configured endpoints, and on the CAs that they trust.
  init(_ configuration: ClientConfiguration) {
    for endpoint in configuration.endpoints {
      var single = configuration
      single.endpoints = [endpoint]
      do throws(CommandError) {
        let state = try NodeCertificateClient(single).state()
        for one in state.nodeAuthorities { add(AuthorityFiles.Kind.nodes.label, one, source: "node") }
        for one in state.clientAuthorities { add(AuthorityFiles.Kind.clients.label, one, source: "node") }
        add(state)
      } catch { problems.append("\(endpoint) could not be checked: \(error.message)") }
    }
  }

  private mutating func add(_ state: NodeCertificateClient.State) {
    add(state.node, state.certificate, source: "node")
    if let error = state.reloadError { problems.append("\(state.node) cannot reload its certificates: \(error)") }
  }

  private mutating func add(_ name: String, _ certificate: Certificate, source: String) {
    guard !certificates.contains(where: { $0.name == name && $0.serial == certificate.serial }) else { return }
    let now = secondsSince1970
    let state = certificate.state(at: now)
    certificates.append(
      Line(
        name: name, subject: certificate.name, issuer: certificate.issuer, serial: certificate.serial,
        expires: certificate.expiryDate, state: state.rawValue, hosts: certificate.hosts, source: source))
    guard state != .valid else { return }
    let command = name.hasSuffix("-ca") ? "rotate-ca" : name == "admin" ? "renew" : "renew \(name)"
    problems.append("\(name) \(certificate.describeExpiry(at: now)); run `fscluster certs \(command)`")
  }

  var lines: [String] {
    let loopback = ["127.0.0.1", "::1", "localhost"]
    let rows = certificates.map { line in
      [
        line.name, line.state, line.expires, line.issuer,
        line.hosts.filter { !loopback.contains($0) }.joined(separator: ","),
      ]
    }
    var lines = problems.isEmpty ? ["No problems detected."] : problems.map { "Problem: \(Pretty.printable($0))" }
    if let rotation { lines.append("A CA rotation is in progress. " + AuthorityRotation.instruction(after: rotation)) }
    return lines + [""] + Pretty.table([["NAME", "STATE", "EXPIRES", "ISSUER", "HOSTS"]] + rows)
  }
}
