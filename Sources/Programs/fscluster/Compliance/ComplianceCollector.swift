import FSAdmin
import FSBackup
import FSSchema
import FileStoreClient

/// Gathers the facts for `ComplianceRules` from a running cluster. It changes nothing.
struct ComplianceCollector {
  let cluster: Cluster
  let checkpoint: AuditCheckpoint?
  /// Nil if the user has not said where the backups are.
  let archive: BackupArchive?

  /// Returns the facts for `checks`. A node or a request that fails becomes a gap. Throws only if the cluster does not
  /// list its nodes.
  func facts(for checks: [ComplianceCheck]) throws(CommandError) -> ComplianceFacts {
    var facts = ComplianceFacts(now: DateTime.now.seconds)
    let nodes = try cluster.decode(NodeList.self, "/v1/nodes").nodes
    for check in checks {
      func attempt(_ subject: String, _ body: (inout ComplianceFacts) throws(CommandError) -> Void) {
        do { try body(&facts) } catch {
          facts.gaps.append(
            .init(check: check, reason: "cannot check \(subject): \(error.message)", advice: error.next))
        }
      }
      func attemptOnNodes(_ body: (String, Cluster, inout ComplianceFacts) throws(CommandError) -> Void) {
        for node in nodes {
          attempt(node.id) { (facts) throws(CommandError) in try body(node.id, connect(node), &facts) }
        }
      }
      switch check {
      case .tls: facts.nodesWithoutTLS = nodes.filter { Endpoint($0.address)?.isSecure != true }.map(\.id)
      case .faults: attemptOnNodes(addFaults)
      case .encryption: attemptOnNodes(addEncryption)
      case .certificates: attemptOnNodes(addCertificates)
      case .audit:
        attempt("the audit log") { (facts) throws(CommandError) in
          facts.audit = try cluster.verifyAuditLog(against: checkpoint)
        }
      case .roles: attempt("the roles") { (facts) throws(CommandError) in facts.roles = try cluster.roles() }
      case .grants: attempt("the privileges", addPublicGrants)
      case .tokens: attempt("the tokens", addTokens)
      case .backup: attempt("the backups", addBackups)
      }
    }
    return facts
  }

  // MARK: Nodes

  private func connect(_ node: NodeList.Node) throws(CommandError) -> Cluster {
    guard let address = Endpoint(node.address) else { throw .failed("`\(node.address)` is not a valid address") }
    var configuration = cluster.client.configuration
    // The scheme comes from the configuration, so that no response can make the client send credentials in plain text.
    let isSecure = configuration.endpoints.contains(where: \.isSecure)
    configuration.endpoints = [Endpoint(isSecure: isSecure, host: address.host, port: address.port)]
    return try Cluster(configuration)
  }

  /// Makes one attempt, so that a stopped node costs no time.
  private func fetch(_ path: String, from node: Cluster) throws(CommandError) -> [UInt8] {
    var request = ClientRequest(.get, path)
    (request.retries, request.timeoutMilliseconds) = (false, 10_000)
    return try node.send(request).body
  }

  /// A node has this metric only with the setting `faults: on`.
  private func addFaults(_ name: String, _ node: Cluster, to facts: inout ComplianceFacts) throws(CommandError) {
    let page = String(decoding: try fetch("/metrics", from: node), as: UTF8.self)
    if page.contains("\nfilestore_faults_injected_total ") { facts.nodesWithFaults.append(name) }
  }

  private struct EncryptionStatus: Decodable {
    var enabled, hasPlaintext: Bool
    var keyCreated: String?
    var oldKeys: Int

    enum CodingKeys: String, CodingKey {
      case enabled
      case hasPlaintext = "has_plaintext"
      case keyCreated = "key_created"
      case oldKeys = "old_keys"
    }
  }

  private func addEncryption(_ name: String, _ node: Cluster, to facts: inout ComplianceFacts) throws(CommandError) {
    let path = "/v1/encryption"
    let status = try Cluster.decode(EncryptionStatus.self, fetch(path, from: node), of: path)
    facts.encryption.append(
      .init(
        node: name, isEnabled: status.enabled, keyCreated: try status.keyCreated.map(Self.seconds),
        oldKeys: status.oldKeys, hasPlaintext: status.hasPlaintext))
  }

  private func addCertificates(_ name: String, _ node: Cluster, to facts: inout ComplianceFacts) throws(CommandError) {
    let state = try NodeCertificateClient(node.client.configuration).state()
    for (position, one) in ([state.certificate] + state.nodeAuthorities + state.clientAuthorities).enumerated() {
      let found = ComplianceFacts.Certificate(
        node: position == 0 ? name : nil, subject: one.name, begins: Int64(clamping: one.begins),
        expires: Int64(clamping: one.expires))
      if !facts.certificates.contains(found) { facts.certificates.append(found) }
    }
  }

  // MARK: Privileges, tokens and backups

  /// An object that has an access control list.
  private struct Secured: Decodable {
    /// `database`, `schema`, or a `relkind`.
    var kind, schema, name: String
    /// Items as PostgreSQL prints them: `GRANTEE=LETTERS/GRANTOR`, with an empty grantee for PUBLIC.
    var acl: [String]

    var objects: AccessStatement.Objects {
      switch kind {
      case "database": .database(SQLName(name))
      case "schema": .schema(SQLName(name))
      case "S": .sequences([SQLName(name)], schema: SQLName(schema))
      default: .tables([SQLName(name)], schema: SQLName(schema))
      }
    }

    /// Omits CONNECT on a database and USAGE on a schema, which give no access to data.
    var publicPrivileges: [AccessStatement.Privilege] {
      let letters = acl.filter { $0.hasPrefix("=") }.flatMap { $0.prefix { $0 != "/" } }
      let known: [(Character, AccessStatement.Privilege)] = [
        ("r", .select), ("a", .insert), ("w", .update), ("d", .delete), ("D", .truncate), ("x", .references),
        ("U", .usage), ("C", .create),
      ]
      return known.filter { letters.contains($0.0) && ($0.1 != .usage || kind == "S") }.map(\.1)
    }
  }

  private static let securedObjects = """
    SELECT 'database' AS kind, '' AS schema, datname::text AS name, datacl::text[] AS acl FROM pg_catalog.pg_database
      WHERE datacl IS NOT NULL AND datname = current_database()
    UNION ALL SELECT 'schema', '', nspname::text, nspacl::text[] FROM pg_catalog.pg_namespace WHERE nspacl IS NOT NULL
    UNION ALL SELECT c.relkind::text, n.nspname::text, c.relname::text, c.relacl::text[]
      FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
      WHERE c.relacl IS NOT NULL AND n.nspname NOT IN ('pg_catalog', 'information_schema')
    ORDER BY 2, 3, 1
    """

  private func addPublicGrants(to facts: inout ComplianceFacts) throws(CommandError) {
    for database in try cluster.databases() {
      for object in try cluster.query(Secured.self, Self.securedObjects, in: database) {
        let privileges = object.publicPrivileges
        if privileges.isEmpty { continue }
        facts.publicGrants.append(.init(database: database, objects: object.objects, privileges: privileges))
      }
    }
  }

  private func addTokens(to facts: inout ComplianceFacts) throws(CommandError) {
    struct Identity: Decodable { var superuser: Bool }
    guard try cluster.decode(Identity.self, "/v1/identity").superuser else {
      throw .usage("only a superuser sees all tokens", next: "Run the check as a superuser, or pass `--skip tokens`.")
    }
    for token in try cluster.tokens() {
      let (created, expires) = (try Self.seconds(token.created), try Self.seconds(token.expires))
      facts.tokens.append(.init(serial: token.serial, user: token.user, created: created, expires: expires))
    }
  }

  private func addBackups(to facts: inout ComplianceFacts) throws(CommandError) {
    guard let archive else {
      throw .usage("their location is unknown", next: "Pass `--backup LOCATION`, or `--skip backup`.")
    }
    let id = try cluster.decode(ClusterInfo.self, "/v1/cluster").id
    let survey: BackupArchive.Survey
    do { survey = try archive.survey() } catch { throw error.commandError }
    facts.backups = .init(
      location: archive.storage.location,
      newest: survey.manifests.filter { $0.cluster.id == id }.map { $0.through.time / 1_000_000 }.max(),
      problems: survey.problems.map(\.commandError.message))
  }

  private static func seconds(_ text: String) throws(CommandError) -> Int64 {
    guard let time = DateTime(text: text) else { throw .failed("`\(text)` is not a valid time") }
    return time.seconds
  }
}
