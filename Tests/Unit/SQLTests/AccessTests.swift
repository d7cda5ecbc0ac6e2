import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import Testing

@testable import TestSQL

@Suite struct AccessTests {
  private let node = MemoryNode()

  private func run(as user: String, _ queries: String...) -> [[String]] {
    node.user = user
    defer { node.user = Role.administratorName }
    return node.run(queries)
  }

  private func auditLog() throws -> [AuditRecord] {
    try onSessionThread { [node] in
      Result {
        let host = MemoryHost(node)
        let session = host.makeSession(user: Role.administratorName)
        defer { withExtendedLifetime(host) {} }
        try AuditLog(session).append()
        return try AuditLog(session).read(after: 0, limit: 100).records.map {
          try AuditRecord(json: Array($0.record.utf8))
        }
      }
    }.get()
  }

  @Test func aCachedResultIsNotServedAfterARevocation() {
    node.run("create role ann login; create table t (id integer); insert into t values (1); grant select on t to ann")
    #expect(run(as: "ann", "select * from t", "select * from t") == [["1"], ["1"]])
    #expect(node.engine.resultCacheStatistics.hits == 1)
    node.run("revoke select on t from ann")
    #expect(run(as: "ann", "select * from t") == [["ERROR 42501"]])
  }

  @Test func aUserCannotBecomeAnotherRole() {
    node.run("create role ann login; create role bob; create table t (id integer); grant select on t to bob")
    let attempts = run(
      as: "ann", "set role bob", "select set_config('role', 'admin', false)", "alter system set audit_log = on")
    #expect(attempts == [["ERROR 42501"], ["ERROR 42501"], ["ERROR 42501"]])
  }

  @Test func createroleDoesNotReachMoreThroughAnotherRole() {
    node.run("create role ann login createrole; create role root superuser; create role plain")
    node.run("create role deputy in role root; create role operator in role fs_admin")
    for role in ["deputy", "operator"] {
      let results = run(as: "ann", "grant \(role) to ann", "alter role \(role) login password 'x'")
      #expect(results == [["ERROR 42501"], ["ERROR 42501"]])
    }
    #expect(run(as: "ann", "grant plain to ann") == [["GRANT ROLE"]])
  }

  @Test func createroleDoesNotReachThePredefinedRoles() {
    node.run("create role ann login createrole")
    #expect(
      run(as: "ann", "grant fs_backup to ann", "create role b in role fs_admin") == [["ERROR 42501"], ["ERROR 42501"]])
  }

  @Test func theAdministratorCannotBeLockedOut() {
    #expect(
      node.run(["alter role admin nologin", "alter role admin nosuperuser"]) == [["ERROR 42501"], ["ERROR 42501"]])
  }

  @Test func anErrorShowsARowOnlyToThoseWhoMayReadIt() {
    node.run(
      "create role ann login; create table t (v integer check (v > 0), s text); insert into t values (1, 'hidden')")
    node.run("grant update on t to ann")
    func showsRow() -> Bool { node.exchange([.query("update t set v = 0")])[0][0].body.contains("hidden".utf8) }
    #expect(showsRow())
    node.user = "ann"
    #expect(!showsRow())
  }

  /// Prunes the audit log when its first records are this many days old.
  private func prune(afterDays days: Int64) throws {
    try onSessionThread { [node] in
      Result {
        let host = MemoryHost(node)
        let session = host.makeSession(user: Role.administratorName)
        defer { withExtendedLifetime(host) {} }
        host.wallTime += days * 86_400_000_000
        try AuditLog(session).append()
        while try AuditLog(session).prune() {}
      }
    }.get()
  }

  @Test func auditRecordsAreNotPrunedByTheClockOfOneNode() throws {
    node.run(["alter system set audit_log = on", "create role ann", "alter system set audit_retention = '48h'"])
    let day: Int64 = 86_400_000_000
    for lead in [1_000 * day, nil] {
      let isUnfinished = try onSessionThread { [node] in
        Result {
          let host = MemoryHost(node)
          let session = host.makeSession(user: Role.administratorName)
          defer { withExtendedLifetime(host) {} }
          host.wallTime += 1_000 * day
          host.clockLead = lead
          try AuditLog(session).append()
          return try AuditLog(session).prune()
        }
      }.get()
      #expect(isUnfinished == (lead == nil))
      #expect(try auditLog().map(\.sequence) == [1, 2, 3])
    }
  }

  @Test func expiredAuditRecordsArePrunedExceptForTheLast() throws {
    #expect(node.run("alter system set audit_retention = 90") == ["ERROR 22023"])
    node.run(["alter system set audit_log = on", "create role ann"])
    try prune(afterDays: 1_000)
    node.run("alter system set audit_retention = '48h'")
    #expect(node.run("show audit_retention").contains("2d"))
    try prune(afterDays: 1)
    #expect(try auditLog().map(\.sequence) == [1, 2, 3])
    try prune(afterDays: 3)
    node.run("drop role ann")
    #expect(try auditLog().map(\.sequence) == [3, 4])
  }

  @Test func onlyCommittedChangesAreAuditedAndWithoutPasswords() throws {
    node.run([
      "create table before (id integer)", "alter system set audit_log = on",
      "select 1;; create role ann password 'p;w' /* x */",
      "begin; drop table before; rollback", "create role ann", "create index concurrently on before (id)",
      "alter system set audit_log = off", "drop table before",
    ])
    #expect(
      try auditLog().map(\.statement) == [
        "alter system set audit_log = on", "create role ann password ?", "create index concurrently on before (id)",
        "alter system set audit_log = off",
      ])
  }

  @Test func anErrorInTheActionOfAForeignKeyShowsNoRowThatTheClientCannotRead() {
    node.run("create role ann login; create table p (id integer primary key); insert into p values (1)")
    node.run("create table c (id integer not null references p on delete set null, s text)")
    node.run("insert into c values (1, 'hidden'); grant delete on p to ann")
    func showsRow() -> Bool { node.exchange([.query("delete from p")])[0][0].body.contains("hidden".utf8) }
    #expect(showsRow())
    node.user = "ann"
    #expect(node.run("delete from p") == ["ERROR 23502"])
    #expect(!showsRow())
  }

  @Test func aVerifierWithTooManyIterationsIsNeitherStoredNorComputed() {
    let key = String(repeating: "A", count: 43) + "="
    func create(iterations: Int) -> [String] {
      node.run("create role r\(iterations) password 'SCRAM-SHA-256$\(iterations):AAAA$\(key):\(key)'")
    }
    #expect(create(iterations: 100_000) == ["CREATE ROLE"])
    #expect(create(iterations: 100_001) == ["ERROR 22023"])
    #expect(!ScramVerifier(password: [1], salt: [2], iterations: 100_001).matches([1]))
  }

  /// The proof and the signature were computed with Python's hashlib.
  @Test func scramAcceptsOnlyTheRightProof() throws {
    let salt = try #require(Array("W22ZaJ0SNY7soEsUEjb6gQ==".utf8).withUnsafeBytes(Base64.standard.decode))
    let verifier = ScramVerifier(password: Array("pencil".utf8), salt: salt)
    #expect(verifier.matches(Array("pencil".utf8)) && !verifier.matches(Array("pencils".utf8)))
    let exchange = try ScramExchange(Array("n,,n=,r=abc".utf8), verifier: verifier, nonce: [0, 0, 0])
    #expect(String(utf8: exchange.challenge) == "r=abcAAAA,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096")
    #expect(
      try exchange.finish(Array("c=biws,r=abcAAAA,p=ThhUwpPlB+psqnlmFXTyuw3+ti2tuy7HQphT2Dg4DDw=".utf8)).map {
        String(utf8: $0)
      } == "v=pNPau+E33QQ0/ZxTwaeETdmy7H6i6EsbTD7nvGmxDMI=")
    #expect(try exchange.finish(Array("c=biws,r=abcAAAA,p=pNPau+E33QQ0/ZxTwaeETdmy7H6i6EsbTD7nvGmxDMI=".utf8)) == nil)
    #expect(throws: SQLError.self) {
      try exchange.finish(Array("c=biws,r=abcBBBB,p=ThhUwpPlB+psqnlmFXTyuw3+ti2tuy7HQphT2Dg4DDw=".utf8))
    }
  }
}
