import FSEncoding
import FileStoreClient
import Testing

@testable import FSAdmin
@testable import fscluster

@Suite struct AccessCommandTests {
  @Test(arguments: [
    ("select,INSERT --table a --table B", #"GRANT SELECT, INSERT ON TABLE "public"."a", "public"."B""#),
    ("select all --table a.b --schema s --database d", #"GRANT ALL ON TABLE "s"."a.b""#),
    ("usage --sequence q", #"GRANT USAGE ON SEQUENCE "public"."q""#),
    ("select --all-tables --schema s", #"GRANT SELECT ON ALL TABLES IN SCHEMA "s""#),
    ("usage --all-sequences", #"GRANT USAGE ON ALL SEQUENCES IN SCHEMA "public""#),
    ("usage create --schema s --database d", #"GRANT USAGE, CREATE ON SCHEMA "s""#),
    ("connect --database d", #"GRANT CONNECT ON DATABASE "d""#),
    ("fs_backup a,b", #"GRANT "fs_backup", "a,b""#),
  ])
  func theOptionsSelectTheObjects(arguments: String, expected: String) throws {
    let granted = try GrantedOptions.parse(arguments.split(separator: " ").map(String.init)).value()
    #expect(AccessStatement.grant(granted, to: [SQLName("ada")], withOption: false) == expected + #" TO "ada""#)
  }

  @Test func theRightToPassAGrantOnDependsOnItsKind() {
    let (role, ada) = (AccessStatement.Granted.roles([SQLName("r")]), [SQLName("ada")])
    let usage = AccessStatement.Granted.privileges([.usage], on: .schema(SQLName("s")))
    #expect(AccessStatement.grant(role, to: ada, withOption: true) == #"GRANT "r" TO "ada" WITH ADMIN OPTION"#)
    #expect(
      AccessStatement.revoke(usage, from: ada, onlyOption: true, cascades: true)
        == #"REVOKE GRANT OPTION FOR USAGE ON SCHEMA "s" FROM "ada" CASCADE"#)
  }

  @Test func aNameCannotEndItsQuotes() {
    #expect(AccessStatement.drop(SQLName(#"a"; DROP TABLE t; --"#)) == #"DROP ROLE "a""; DROP TABLE t; --""#)
    #expect(Array(SQLName("\"\u{301}").quoted.utf8) == Array("\"\"\"\u{301}\"".utf8))
  }

  @Test func onlyTheGivenAttributesAreMentioned() {
    let attributes = AccessStatement.Attributes(login: true, createRoles: false, password: .verifier("v"))
    #expect(
      AccessStatement.create(SQLName("a"), attributes, memberOf: [SQLName("r")])
        == #"CREATE ROLE "a" LOGIN NOCREATEROLE PASSWORD 'v' IN ROLE "r""#)
    #expect(AccessStatement.alter(SQLName("a"), .init(password: .removed)) == #"ALTER ROLE "a" PASSWORD NULL"#)
  }

  @Test(arguments: [
    ["users", "create", ""], ["users", "create", String(repeating: "é", count: 32)], ["users", "alter", "a"],
    ["users", "create", "a", "--password", "secret"], ["users", "passwd", "a", "--remove", "--password-stdin"],
    ["users", "drop", "a", "--reassign-to", "a"], ["grant", "r"], ["revoke", "r"], ["grant", "--to", "a"],
    ["grant", "select", "--table", "t", "--all-tables", "--to", "a"], ["token", "--join", "--online"],
    ["audit", "--event", "nonsense"], ["compliance", "--skip", "nonsense"], ["compliance", "--max-key-age", "old"],
  ])
  func invalidArgumentsAreRejected(arguments: [String]) {
    #expect(throws: (any Error).self) { try Fscluster.parseAsRoot(arguments) }
  }

  @Test func anUnknownPrivilegeIsNotSent() throws {
    let options = try GrantedOptions.parse(["select on t to eve; --", "--table", "t"])
    #expect { try options.value() } throws: { ($0 as? CommandError)?.outcome == .usage }
  }

  /// The password and the salt are those of RFC 7677, section 3. The keys were computed with Python's hashlib.
  @Test func aPasswordIsHashedAsInPostgreSQL() throws {
    let salt = try #require(withText("W22ZaJ0SNY7soEsUEjb6gQ==", Base64.standard.decode))
    #expect(
      try PasswordInput.verifier(of: "pencil", salt: salt)
        == "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:"
        + "wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=")
    for password in ["", "pässword", "tab\t"] {
      #expect(throws: CommandError.self) { try PasswordInput.verifier(of: password, salt: salt) }
    }
  }

  @Test func aUserInTheEnvironmentTakesPrecedenceOverAToken() throws {
    var environment = ["FS_ENDPOINTS": "https://a:1", "FS_CA": "c", "FS_TOKEN": "t", "FS_USER": "ada"]
    func identity(_ arguments: String...) throws -> ClientIdentity {
      try LocationOptions.parse(arguments).clientConfiguration(environment: environment).identity
    }
    #expect(throws: CommandError.self) { try identity() }
    environment["FS_PASSWORD"] = "p"
    #expect(try identity() == .password(user: "ada", password: "p"))
    #expect(try FileStore.Configuration.fromEnvironment(environment).identity == identity())
    #expect(try identity("--token", "fst2.x") == .token("fst2.x"))
  }
}
