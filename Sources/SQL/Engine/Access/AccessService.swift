import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema

/// Serves `AccessCall`s, and does the server's work on the policy and the audit log.
///
/// It must be called on one fiber or thread with a stack of `SQLLimits.stackBytes`.
package final class AccessService {
  private struct TokenDescription: Encodable {
    var token: String?
    let serial, user, issuer, created, expires: String

    init(_ stored: IssuedToken) {
      func text(_ seconds: UInt64) -> String {
        var text: [UInt8] = []
        DateTime(microseconds: Int64(seconds) * 1_000_000).appendText(to: &text)
        return String(utf8: text)
      }
      (serial, user, issuer) = (stored.serial, stored.user, stored.issuer)
      (created, expires) = (text(stored.created), text(stored.expires))
    }
  }

  private let session: SessionState
  private var now: UInt64 { UInt64(clamping: session.node.bestKnownTime / 1_000_000) }

  private static let tokensMax = 10_000
  /// The limits for the tokens that users issue to themselves.
  private static let ownTokensMax = 100
  private static let ownLifetimeSecondsMax: UInt64 = 30 * 86_400

  /// All calls of the service together have `timeout`.
  package init(engine: SQLEngine, host: any SessionHost, authority: Authority, timeout: Nanoseconds) {
    session = SessionState(engine: engine, host: host, authority: authority)
    session.node.startStatementTimer(timeout: timeout)
  }

  /// Reads the latest policy, which `SQLEngine.policy` then returns.
  package func refreshPolicy() throws { _ = try session.access.read() }

  /// See `AuditLog.append`.
  package func appendToAuditLog(_ queued: [QueuedAuditRecord]) throws { try AuditLog(session).append(queued) }

  /// Returns the final reply. Errors are replies too.
  package func serve(_ call: AccessCall) -> Reply {
    do {
      switch call {
      case .identity: return try identity()
      case .issueToken(let user, let lifetime, let hasPassword):
        return try issueToken(for: user ?? session.identity.user, lifetime: lifetime, hasPassword: hasPassword)
      case .listTokens:
        let tokens = try visibleTokens(in: session.access.currentPolicy()).map { TokenDescription($0.value) }
        return Reply(outcome: .result, body: ["tokens": tokens].json)
      case .revokeToken(let serial): return try revokeToken(serial)
      case .readAudit(let after, let limit): return try readAudit(after: after, limit: limit)
      case .setReplicas(let database, let count): return try setReplicas(count, of: database)
      }
    } catch let problem as Problem { return Reply(problem) } catch {
      let error = SQLError(error)
      session.access.audit(error)
      return Reply(error.cause ?? Problem(error))
    }
  }

  /// The console checks a login with this call, so the administrator's needs no quorum.
  private func identity() throws -> Reply {
    struct Identity: Encodable {
      let user: String
      let superuser: Bool
      let roles: [String]
    }
    let principal = Principal(session.identity.user, in: session.node.engine.policy)
    let identity = Identity(
      user: session.identity.user, superuser: principal.isSuperuser, roles: principal.inheritedRoles)
    return Reply(outcome: .result, body: identity.json)
  }

  private func setReplicas(_ count: UInt32?, of name: String) throws -> Reply {
    try session.node.perform(.refreshDirectory)
    guard !session.node.isStandby else {
      throw Problem(.standby, "This cluster is a standby. Change the database on the primary.")
    }
    guard let database = try session.node.catalogOfDatabases().database(named: name) else {
      throw Problem(.notFound, "There is no database \(name). GET /v1/cluster lists the databases.")
    }
    try session.inOwnTransaction(on: .standard) {
      let statement = "ALTER DATABASE \(Quoting.identifier(name)) REPLICAS \(count.map { String($0) } ?? "DEFAULT")"
      try AuditLog(session).recording(.privilegeChange, "ALTER DATABASE", object: name, statement: statement) {
        try session.access.requireOwnership(of: Securable(database))
        try ReplicaChoiceEditor(session.access, session.transaction, for: database).chooseCount(count)
      }
    }
    return Reply(outcome: .done)
  }

  // MARK: - Tokens

  private func visibleTokens(in policy: AccessPolicy) -> [(key: String, value: IssuedToken)] {
    let isSuperuser = session.access.principal(in: policy).isSuperuser
    return policy.tokens.filter { $0.value.expires > now && (isSuperuser || $0.value.user == session.identity.user) }
      .sorted { $0.value.created < $1.value.created }
  }

  private func change(_ action: String, of object: String, _ body: (PolicyEditor) throws -> Void) throws {
    try session.node.perform(.refreshDirectory)
    guard !session.node.isStandby else {
      throw Problem(.standby, "This cluster is a standby. Manage tokens on the primary.")
    }
    try session.inOwnTransaction(on: .standard) {
      try AuditLog(session).recording(.privilegeChange, action, object: object) {
        try body(PolicyEditor(session.access, session.transaction))
      }
    }
  }

  private func issueToken(for user: String, lifetime: UInt64, hasPassword: Bool) throws -> Reply {
    // Otherwise a stolen token could prolong itself for ever.
    try session.access.require(
      "must be superuser to issue a token for another role, for more than 30 days, or without a password"
    ) { $0.isSuperuser || hasPassword && user == session.identity.user && lifetime <= Self.ownLifetimeSecondsMax }
    let text = IssuedToken.prefix + String(utf8: Base64.url.encode(Digest.secret(24)))
    // A person who finds a leaked token can compute its serial, and so revoke it.
    let serial = Hex.encode(Digest.sha256(Array(text.utf8)).prefix(8))
    let token = IssuedToken(
      serial: serial, user: user, issuer: session.identity.user, created: now, expires: now + lifetime)
    try change("issue token", of: "\(token.serial) for \(user)") { editor in
      guard editor.policy.role(named: user)?.canLogIn == true else {
        throw Problem(.notFound, "There is no role \(user) that can log in. Create it with `fscluster users create`.")
      }
      if let time = session.node.host.clusterTime { try removeTokens(expiredAt: time, editor) }
      let tokens = editor.policy.tokens
      guard tokens.count < Self.tokensMax,
        editor.principal.isSuperuser || tokens.count(where: { $0.value.issuer == user }) < Self.ownTokensMax
      else { throw Problem(.conflict, "There are too many tokens. Revoke those that are not needed.", retry: .never) }
      try editor.write(AccessPolicy.key(ofToken: text.utf8), .init(token: token), isRestrictive: false)
    }
    var description = TokenDescription(token)
    description.token = text
    return Reply(outcome: .created, body: description.json)
  }

  private func removeTokens(expiredAt time: ClusterTime, _ editor: PolicyEditor) throws {
    for (key, token) in editor.policy.tokens where token.expires <= time.seconds {
      try editor.write(key, nil, isRestrictive: false)
    }
  }

  private func revokeToken(_ serial: String) throws -> Reply {
    guard
      let key = try visibleTokens(in: session.access.currentPolicy()).first(where: { $0.value.serial == serial })?.key
    else { throw Problem(.notFound, "You have no token with this serial. GET /v1/tokens lists them.") }
    try change("revoke token", of: serial) { try $0.write(key, nil, isRestrictive: true) }
    return Reply(outcome: .done)
  }

  // MARK: - The audit log

  private func readAudit(after: UInt64, limit: Int) throws -> Reply {
    try session.access.require(.audit, to: "read the audit log")
    // A standby, or a cluster without free space, can still show what it has.
    do { try AuditLog(session).append() } catch let error as SQLError
      where [.readOnlyTransaction, .diskFull].contains(error.state)
    {}
    let (head, pruned, records, hasMore) = try AuditLog(session).read(after: after, limit: limit)
    let next = hasMore ? "\(records.last?.sequence ?? after)" : "null"
    let start = #"{"enabled":\#(try session.access.currentPolicy().isAuditing),"next":\#(next),"head":"#
    let positions: [UInt8] = start.utf8 + head.json + #","pruned":"#.utf8 + pruned.json
    return Reply(outcome: .result, body: positions + #","records":"#.utf8 + records.json + "}".utf8)
  }
}
