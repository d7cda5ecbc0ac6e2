import ArgumentParser
import FSAdmin
import FSPrimitives
import FSTransport

/// `fscluster certs`: shows and renews certificates, and rotates the CAs (Docs/Operating/Certificates.md).
struct Certs: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show and renew certificates, and rotate the CAs.",
    discussion: "Nodes load new certificates without a restart.",
    subcommands: [Show.self, Renew.self, RotateAuthority.self, Request.self, Sign.self])

  /// `fscluster certs status`
  struct Show: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "status",
      abstract: "Show when each certificate expires. Exits with 3 if one needs attention.")

    @Flag(help: "Read only the files in the cluster directory.") var offline = false
    @Flag(help: "Print the result as JSON.") var json = false
    @OptionGroup var connection: ConnectionOptions

    func run() throws(CommandError) {
      let report: CertificateReport
      if offline {
        report = try CertificateReport(
          CertificateInventory(offline: ClusterDirectory.named(connection.place.directory)))
      } else if let directory = try connection.place.localDirectory() {
        let identity = try connection.clientConfiguration().identity
        report = try CertificateReport(CertificateInventory(directory, identity: identity))
      } else {
        report = CertificateReport(try connection.clientConfiguration())
      }
      Console.out(json ? Console.json(report) : report.lines.joined(separator: "\n"))
      if !report.problems.isEmpty { throw .silent(.degraded) }
    }
  }

  /// `fscluster certs renew [NODE…]`
  struct Renew: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Give nodes a new certificate and key.",
      discussion: """
        Needs ca/nodes.key. Nodes on other machines must be running, even if with an expired certificate; for a stopped \
        one, see `fscluster certs request`. Host names are kept. If no node is named, the admin certificate is renewed \
        too.
        """)

    @Argument(help: "The nodes (default: all in the cluster).") var nodes: [String] = []
    @OptionGroup var names: HostOptions
    @Option(
      name: .customLong("remove-host"), parsing: .upToNextOption,
      help: ArgumentHelp("Host names to remove from the certificate.", valueName: "name"))
    var removedHosts: [String] = []
    @OptionGroup var lifetime: LifetimeOptions
    @OptionGroup var reach: ReachOptions
    @OptionGroup var local: LocalOptions

    func run() throws(CommandError) {
      let directory = try ClusterDirectory.named(local.directory)
      _ = try Certs.issuingAuthority(of: directory)
      let outcomes = try directory.withCertificatesLocked { () throws(CommandError) in try renew(directory) }
      local.print(outcomes) { $0.text }
      let failed = outcomes.filter { $0.state == .failed }.map(\.name)
      guard failed.isEmpty else {
        throw .failed(
          "could not renew \(failed.joined(separator: ", "))",
          next: "For a node that cannot start, run `fscluster certs request NODE` on its machine and "
            + "`fscluster certs sign` here.")
      }
    }

    private func renew(_ directory: ClusterDirectory) throws(CommandError) -> [CertificateInstaller.Outcome] {
      let admin = try directory.renewAdmin { admin, _ in nodes.isEmpty || admin.expires <= secondsSince1970 }
      let reissue = CertificateInstaller.Reissue(
        validity: lifetime.validity, addedHosts: names.hosts, removedHosts: removedHosts)
      let installer = try CertificateInstaller(directory, reissue: reissue, installsAuthorities: false)
      let inventory = try reach.inventory(directory)
      if nodes.isEmpty, !reach.offline, !inventory.isConfirmed {
        Console.note("fscluster: warning: no node responded, so only the nodes in cluster.yaml are renewed.")
      }
      var outcomes = try inventory.nodes(named: nodes).map { installer.install(on: $0) }
      if let admin {
        outcomes.append(CertificateInstaller.Outcome(name: "admin", state: .written, expires: admin.expiryDate))
      }
      return outcomes
    }
  }

  /// `fscluster certs rotate-ca [--switch | --finish]`
  struct RotateAuthority: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "rotate-ca",
      abstract: "Replace the node CA and the client CA in three steps, without downtime.",
      discussion: """
        Without a flag, the command creates the new CAs and makes every node trust both generations. Give the new \
        ca/nodes.pem to all clients, then run it with --switch. Give all clients new tokens or certificates, then run \
        it with --finish. Each step can be repeated.
        """)

    @Flag(name: .customLong("switch"), help: "Second step: sign with the new CAs and reissue the certificates.")
    var switches = false
    @Flag(help: "Third step: stop trusting the old CAs. Their tokens and certificates become invalid.")
    var finish = false
    @Option(help: ArgumentHelp("In the first step: rotate only this CA, nodes or clients.", valueName: "ca"))
    var only: String?
    @Option(
      parsing: .upToNextOption,
      help: ArgumentHelp("Continue without these nodes. They need new files before they can rejoin.", valueName: "node")
    )
    var skip: [String] = []
    @OptionGroup var lifetime: LifetimeOptions
    @OptionGroup var reach: ReachOptions
    @OptionGroup var local: LocalOptions

    private struct Summary: Encodable {
      /// `overlapping`, `switched` or `finished`.
      var phase: String
      var nodes: [CertificateInstaller.Outcome]
      var next: String?
    }

    func validate() throws {
      if switches, finish { throw ValidationError("--switch and --finish are separate steps.") }
      if let only, AuthorityFiles.Kind(rawValue: only) == nil || switches || finish {
        throw ValidationError("--only takes nodes or clients, and applies only to the first step.")
      }
    }

    func run() throws(CommandError) {
      let directory = try ClusterDirectory.named(local.directory)
      let outcomes = try directory.withCertificatesLocked { () throws(CommandError) in try rotate(directory) }
      let phase = AuthorityRotation.Phase(of: directory)
      var next = phase.map { AuthorityRotation.instruction(after: $0) }
      if reach.offline {
        let copy = "Install the changed files on every node, and wait until all have loaded them."
        next = next.map { "\(copy) \($0)" } ?? copy
      }
      guard !local.json else {
        return Console.out(Console.json(Summary(phase: phase?.rawValue ?? "finished", nodes: outcomes, next: next)))
      }
      for outcome in outcomes { Console.out(outcome.text) }
      switch phase {
      case .overlapping?: Console.out("Step 1 of 3 is complete: the old and the new CA are trusted.")
      case .switched?: Console.out("Step 2 of 3 is complete: the new CA signs certificates and tokens.")
      case nil: Console.out("The rotation is complete: the old CA is no longer trusted.")
      }
      if let next { Console.out("Next: \(next)") }
    }

    private func rotate(_ directory: ClusterDirectory) throws(CommandError) -> [CertificateInstaller.Outcome] {
      try directory.renewAdmin { admin, _ in admin.expires <= secondsSince1970 }
      let rotation = AuthorityRotation(directory: directory) { () throws(CommandError) in try findNodes(directory) }
      if finish { return try rotation.finish(validity: lifetime.validity) }
      if switches { return try rotation.switchOver(validity: lifetime.validity) }
      return try rotation.begin(AuthorityFiles.Kind.allCases.filter { only == nil || only == $0.rawValue })
    }

    private func findNodes(_ directory: ClusterDirectory) throws(CommandError) -> [CertificateInventory.Node] {
      let inventory = try reach.inventory(directory)
      guard reach.offline || inventory.isConfirmed else {
        for node in inventory.nodes {
          if case .unreachable(let reason) = node.access { Console.note("\(node.id): \(reason)") }
        }
        throw .failed(
          "no node responded, so the cluster's nodes are not known",
          next: "Start the cluster, or add --offline to change only the files in \(directory.path).")
      }
      _ = try inventory.nodes(named: skip)
      return inventory.nodes.filter { !skip.contains($0.id.description) }
    }
  }

  /// `fscluster certs request NODE`
  struct Request: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Print a certificate signing request (CSR) for a node on this machine.",
      discussion: """
        The request is for the node's current key and host names. Have it signed by your own CA, which must keep the \
        requested extensions, or by `fscluster certs sign`. Then replace the node's certificate file with the result, \
        followed by any intermediate CAs.
        """)

    @Argument(help: "The node.") var node: String
    @OptionGroup var names: HostOptions
    @OptionGroup var local: LocalOptions

    func run() throws(CommandError) {
      // A node's machine may have only the node's folder, without cluster.yaml.
      let directory = local.directory ?? ClusterEnvironment().directory ?? ClusterDirectory.standard
      guard let files = NodeCertificateFiles(folder: "\(directory)/\(node)") else {
        throw .usage(
          "\(directory)/\(node) has no config.yaml with a certificate",
          next: "Run this command on the node's machine, with --directory set to the parent of the node's folder.")
      }
      let current = try files.read()
      guard case .node(let cluster, let id, _, _) = current.identity else {
        throw .usage("\(files.certificate) is not a node certificate", next: "Restore the node's previous certificate.")
      }
      let request = try changingCertificates {
        try CertificateRequest.make(key: .file(files.key), cluster: cluster, id: id, hosts: current.hosts + names.hosts)
      }
      Certs.printPEM(request, as: "request", of: id, json: local.json)
    }
  }

  /// `fscluster certs sign FILE`
  struct Sign: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Sign a request from `fscluster certs request` with the node CA, and print the certificate.",
      discussion: "The holder of the certificate can act as that node, so sign only requests that you made.")

    @Argument(help: "The request in PEM.", completion: .file()) var file: String
    @OptionGroup var lifetime: LifetimeOptions
    @OptionGroup var local: LocalOptions

    func run() throws(CommandError) {
      let directory = try ClusterDirectory.named(local.directory)
      let authority = try Certs.issuingAuthority(of: directory)
      let request: CertificateRequest
      do throws(TLSError) { request = try CertificateRequest(.file(file)) } catch {
        throw .usage("\(error)", next: "Create a request with `fscluster certs request NODE`.")
      }
      guard request.cluster == directory.file.id else {
        throw .usage("the request is for cluster \(request.cluster), but this is cluster \(directory.file.id)")
      }
      let certificate = try changingCertificates {
        try authority.certifyNode(
          request.publicKey, cluster: request.cluster, id: request.node, hosts: request.hosts,
          validity: lifetime.validity)
      }
      Console.note("Signed a certificate for \(request.node) with the names \(request.hosts.joined(separator: ", ")).")
      Certs.printPEM(certificate, as: "certificate", of: request.node, json: local.json)
    }
  }

  /// Loads the node CA. Throws if it has expired, because nothing would accept its certificates.
  private static func issuingAuthority(of directory: ClusterDirectory) throws(CommandError) -> CertificateAuthority {
    let authority = try AuthorityFiles(.nodes, in: directory).load()
    guard authority.details.expires > secondsSince1970 else {
      throw .usage("the node CA has expired", next: "Replace it with `fscluster certs rotate-ca --offline`.")
    }
    return authority
  }

  private static func printPEM(_ pem: [UInt8], as field: String, of node: NodeID, json: Bool) {
    guard json else { return Console.write(pem, to: 1) }
    Console.out(Console.json(["node": node.description, field: String(decoding: pem, as: UTF8.self)]))
  }
}

/// Extra names for node certificates.
struct HostOptions: ParsableArguments {
  @Option(
    name: .customLong("host"), parsing: .upToNextOption,
    help: ArgumentHelp(
      "Extra host names or IP addresses for the certificate, such as a load balancer's or *.db.example.com.",
      valueName: "name"))
  var hosts: [String] = []

  func validate() throws { try Self.check(hosts) }

  static func check(_ hosts: [String]) throws {
    guard let invalid = hosts.first(where: { !isHostOrWildcard($0) }) else { return }
    throw ValidationError("`\(invalid)` is not a host name, a wildcard name or an IP address. Omit the port.")
  }
}

/// The lifetime of new node certificates.
struct LifetimeOptions: ParsableArguments {
  @Option(help: ArgumentHelp("Lifetime of new node certificates: 45s, 90m, 12h or 30d.", valueName: "time"))
  var expires = "3650d"

  var validity: CertificateAuthority.Validity { .init(until: Int(Lifetime.seconds(expires) ?? 0)) }

  func validate() throws {
    guard Lifetime.seconds(expires) == nil else { return }
    throw ValidationError("`\(expires)` is not a valid duration. Use 45s, 90m, 12h or 30d, up to 3650d.")
  }
}

/// How the commands that change certificates reach the nodes.
struct ReachOptions: ParsableArguments {
  @Flag(help: "Change only the files in the cluster directory, and contact no node.") var offline = false
  @Option(help: ArgumentHelp("A token to use instead of the admin certificate.", valueName: "token"))
  var token: String?

  func inventory(_ directory: ClusterDirectory) throws(CommandError) -> CertificateInventory {
    if offline { return CertificateInventory(offline: directory) }
    if let token { return try CertificateInventory(directory, identity: .token(token)) }
    return try CertificateInventory(directory, identity: directory.adminIdentity())
  }
}
