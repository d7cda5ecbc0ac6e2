import Testing

@testable import fscluster

@Suite struct ComplianceRulesTests {
  private let rules = ComplianceRules(
    keyAgeMax: 100, certificateAgeMax: 200, certificateValidityMin: 30, tokenLifetimeMax: 50, backupAgeMax: 10,
    administrators: ["dba"])

  /// A cluster that is exactly at every threshold.
  private let compliant = ComplianceFacts(
    now: 1000, encryption: [.init(node: "n1", isEnabled: true, keyCreated: 900)],
    certificates: [
      .init(node: "n1", subject: "n1", begins: 800, expires: 1030), .init(subject: "ca", begins: 0, expires: 1030),
    ],
    audit: AuditVerification(enabled: true, verified: .empty),
    roles: [
      RoleInfo(name: "ada", login: true, roles: ["staff"]), RoleInfo(name: "staff"),
      RoleInfo(name: "admin", login: true, superuser: true), RoleInfo(name: "dba", login: true, superuser: true),
      RoleInfo(name: "pg_write_all_data"), RoleInfo(name: "unused", superuser: true),
    ],
    tokens: [.init(serial: "1", user: "ada", created: 990, expires: 1040)], backups: .init(location: "b", newest: 990))

  private func findings(_ change: (inout ComplianceFacts) -> Void) -> [ComplianceFinding] {
    var facts = compliant
    change(&facts)
    return rules.findings(facts)
  }

  @Test func eachRuleFindsItsViolationAndNothingElse() {
    #expect(rules.findings(compliant).isEmpty)
    let tampering = AuditTampering(kind: .removed, sequence: 1, description: "record 1 was removed")
    let cases: [(String, (inout ComplianceFacts) -> Void)] = [
      ("no-tls", { $0.nodesWithoutTLS = ["n1"] }),
      ("fault-injection", { $0.nodesWithFaults = ["n1"] }),
      ("not-encrypted", { $0.encryption = [.init(node: "n1", isEnabled: false, hasPlaintext: true)] }),
      ("plaintext-left", { $0.encryption[0].hasPlaintext = true }),
      ("old-keys-in-use", { $0.encryption[0].oldKeys = 1 }),
      ("old-key", { $0.encryption[0].keyCreated = 899 }),
      ("old-key", { $0.encryption[0].keyCreated = nil }),
      ("old-certificate", { $0.certificates[0].begins = 799 }),
      ("certificate-expiring", { $0.certificates[0].expires = 1029 }),
      ("certificate-expiring", { $0.certificates[1].expires = 5 }),
      ("audit-disabled", { $0.audit?.enabled = false }),
      ("audit-tampered", { $0.audit?.tampering = tampering }),
      ("superuser", { $0.roles[0].superuser = true }),
      ("superuser", { $0.roles[1].roles = ["admin"] }),
      ("createrole", { $0.roles[1].createrole = true }),
      ("writes-all-data", { $0.roles[1].roles = ["pg_write_all_data"] }),
      ("long-lived-token", { $0.tokens[0].created = 989 }),
      ("no-backup", { $0.backups?.newest = nil }),
      ("old-backup", { $0.backups?.newest = 989 }),
      ("damaged-backup", { $0.backups?.problems = ["a file is missing"] }),
      ("not-checked", { $0.gaps = [.init(check: .faults, reason: "n2 is down")] }),
    ]
    for (rule, change) in cases { #expect(findings(change).map(\.rule) == [rule]) }
  }

  @Test func anExpiredTokenIsNoFinding() {
    #expect(findings { ($0.tokens[0].created, $0.tokens[0].expires) = (0, 1000) }.isEmpty)
  }

  @Test func theFixNamesTheDirectMembership() {
    let fix = findings { $0.roles[1].roles = ["pg_write_all_data"] }.first?.fix
    #expect(fix == "Run `fscluster revoke staff --from ada`, or accept it with `--administrator ada`.")
  }

  @Test func aNameInAFixCannotRunCommands() {
    let objects = AccessStatement.Objects.tables([SQLName("'; rm x")], schema: SQLName("s"))
    let found = findings { $0.publicGrants = [.init(database: "$(d)", objects: objects, privileges: [.select])] }
    let statement = #"'REVOKE SELECT ON TABLE "s"."'\''; rm x" FROM "public"'"#
    #expect(found.map(\.fix) == ["Run `fscluster sql --database '$(d)' -c \(statement)`."])
  }
}
