import FSAdmin
import FSFindings

/// A violation of a compliance rule.
struct ComplianceFinding: Encodable, Equatable {
  var check: ComplianceCheck
  /// A stable name for scripts, such as `old-key`.
  var rule: String
  var problem: String
  var fix: String
}

/// The compliance rules: a pure function from facts to findings. Docs/Operating/Compliance.md lists them.
struct ComplianceRules {
  // The thresholds, in seconds.
  var keyAgeMax: Int64
  var certificateAgeMax: Int64
  var certificateValidityMin: Int64
  var tokenLifetimeMax: Int64
  var backupAgeMax: Int64
  /// The users that are meant to have broad privileges, besides `admin`.
  var administrators: [String] = []

  /// Returns the findings in the order of `ComplianceCheck`. A check that could not be completed is a finding too.
  func findings(_ facts: ComplianceFacts) -> [ComplianceFinding] {
    ComplianceCheck.allCases.flatMap { check in
      let gaps = facts.gaps.filter { $0.check == check }.map { gap in
        Violation("not-checked", gap.reason, fix: gap.advice ?? "Correct the error, or pass `--skip \(check)`.")
      }
      return (violations(of: check, facts) + gaps).map {
        ComplianceFinding(check: check, rule: $0.rule, problem: Phrase.printable($0.problem), fix: $0.fix)
      }
    }
  }

  private struct Violation {
    let rule, problem, fix: String

    init(_ rule: String, _ problem: String, fix: String) { (self.rule, self.problem, self.fix) = (rule, problem, fix) }
  }

  private func violations(of check: ComplianceCheck, _ facts: ComplianceFacts) -> [Violation] {
    switch check {
    case .tls:
      facts.nodesWithoutTLS.map {
        Violation(
          "no-tls", "\($0) does not use TLS", fix: "Remove `insecure` from all nodes' settings, and restart them.")
      }
    case .faults:
      facts.nodesWithFaults.map {
        Violation(
          "fault-injection", "\($0) accepts injected faults", fix: "Remove `faults` from its settings, and restart it.")
      }
    case .encryption: facts.encryption.flatMap { violations($0, now: facts.now) }
    case .certificates: facts.certificates.compactMap { violation($0, now: facts.now) }
    case .audit: facts.audit.map(violations) ?? []
    case .roles: facts.roles.compactMap { violation($0, among: facts.roles) }
    case .grants: facts.publicGrants.map(violation)
    case .tokens: facts.tokens.compactMap { violation($0, now: facts.now) }
    case .backup: facts.backups.map { violations($0, now: facts.now) } ?? []
    }
  }

  private func violations(_ state: ComplianceFacts.Encryption, now: Int64) -> [Violation] {
    let node = state.node
    guard state.isEnabled else {
      let fix = "Set `encryption-key-file`, and restart the node."
      return [Violation("not-encrypted", "\(node) does not encrypt its data", fix: fix)]
    }
    let rotate = "Run `fscluster keys rotate \(node)`."
    let wait = "Wait until the node has re-encrypted its data. `fscluster keys status` shows the progress."
    var found: [Violation] = []
    if state.hasPlaintext { found.append(Violation("plaintext-left", "\(node) still has unencrypted data", fix: wait)) }
    if state.oldKeys > 0 {
      found.append(
        Violation("old-keys-in-use", "\(node) still needs \(Pretty.count(state.oldKeys, "old key"))", fix: wait))
    }
    guard let created = state.keyCreated else {
      return found + [Violation("old-key", "the age of \(node)'s data key is unknown", fix: rotate)]
    }
    guard now - created > keyAgeMax else { return found }
    return found + [Violation("old-key", "\(node)'s data key is \(Self.duration(now - created)) old", fix: rotate)]
  }

  private func violation(_ certificate: ComplianceFacts.Certificate, now: Int64) -> Violation? {
    let name = certificate.node.map { "\($0)'s certificate" } ?? "the CA `\(certificate.subject)`"
    let fix = "Run `fscluster certs \(certificate.node.map { "renew \($0)" } ?? "rotate-ca")`."
    let (age, left) = (now - certificate.begins, certificate.expires - now)
    if left < certificateValidityMin {
      let state = left > 0 ? "expires in \(Self.duration(left))" : "has expired"
      return Violation("certificate-expiring", "\(name) \(state)", fix: fix)
    }
    guard certificate.node != nil, age > certificateAgeMax else { return nil }
    return Violation("old-certificate", "\(name) is \(Self.duration(age)) old", fix: fix)
  }

  private func violations(_ audit: AuditVerification) -> [Violation] {
    let disabled = Violation("audit-disabled", "the audit log is disabled", fix: "Run `fscluster audit enable`.")
    let fix = "Treat it as a security incident: preserve the log, and compare it with a backup."
    return (audit.enabled ? [] : [disabled])
      + (audit.tampering.map { [Violation("audit-tampered", "audit log: \($0.description)", fix: fix)] } ?? [])
  }

  /// Reports the broadest privilege of a user. With SET ROLE, a member can use the attributes of any of its roles.
  private func violation(_ user: RoleInfo, among roles: [RoleInfo]) -> Violation? {
    guard user.login, user.name != "admin", !administrators.contains(user.name) else { return nil }
    let rules: [(rule: String, ability: String, option: String?, applies: (RoleInfo) -> Bool)] = [
      ("superuser", "is a superuser", "--no-superuser", \.superuser),
      ("createrole", "can create and grant roles", "--no-createrole", \.createrole),
      ("writes-all-data", "can write to all tables", nil, { $0.name == "pg_write_all_data" }),
    ]
    let accept = "or accept it with `\(AdvisedCommand.option("--administrator", user.name))`."
    for (rule, ability, option, applies) in rules {
      if let option, applies(user) {
        let alter = AdvisedCommand("fscluster users alter", [user.name], options: [(option, nil)])
        return Violation(rule, "\(user.name) \(ability)", fix: "Run `\(alter)`, \(accept)")
      }
      guard let role = user.roles.first(where: { Self.closure(of: $0, in: roles).contains(where: applies) }) else {
        continue
      }
      let revoke = AdvisedCommand("fscluster revoke", [role], options: [("--from", user.name)])
      let fix = "Run `\(revoke)`, \(accept)"
      return Violation(rule, "\(user.name) \(ability) as a member of \(role)", fix: fix)
    }
    return nil
  }

  /// Returns a role and all roles of which it is a direct or an indirect member.
  private static func closure(of name: String, in roles: [RoleInfo]) -> [RoleInfo] {
    var (found, pending) = ([RoleInfo](), [name])
    while let next = pending.popLast() {
      guard !found.contains(where: { $0.name == next }), let role = roles.first(where: { $0.name == next }) else {
        continue
      }
      found.append(role)
      pending += role.roles
    }
    return found
  }

  private func violation(_ grant: ComplianceFacts.PublicGrant) -> Violation {
    let granted = AccessStatement.Granted.privileges(grant.privileges, on: grant.objects)
    let statement = AccessStatement.revoke(granted, from: [SQLName("public")], onlyOption: false, cascades: false)
    let command = AdvisedCommand("fscluster sql", options: [("--database", grant.database), ("-c", statement)])
    return Violation(
      "public-grant", "all users have \(granted.clause) in \(grant.database)",
      fix: "Run `\(command)`.")
  }

  private func violation(_ token: ComplianceFacts.Token, now: Int64) -> Violation? {
    let lifetime = token.expires - token.created
    guard token.expires > now, lifetime > tokenLifetimeMax else { return nil }
    return Violation(
      "long-lived-token", "\(token.user) has a token that is valid for \(Self.duration(lifetime))",
      fix: "Issue one with a shorter --expires, and run `fscluster token --revoke \(token.serial)`.")
  }

  private func violations(_ backups: ComplianceFacts.Backups, now: Int64) -> [Violation] {
    let create = "Run `\(AdvisedCommand("fscluster backup create", [backups.location]))`"
    let damage = backups.problems.map { Violation("damaged-backup", $0, fix: "\(create) to take a full backup.") }
    let schedule = "\(create) on a schedule."
    guard let newest = backups.newest else {
      return damage + [Violation("no-backup", "\(backups.location) has no backup of this cluster", fix: schedule)]
    }
    guard now - newest > backupAgeMax else { return damage }
    return damage + [Violation("old-backup", "the newest backup is \(Self.duration(now - newest)) old", fix: schedule)]
  }

  private static func duration(_ seconds: Int64) -> String {
    seconds < 2 * 86_400 ? Pretty.seconds(Double(seconds)) : Pretty.count(Int(seconds / 86_400), "day")
  }
}
