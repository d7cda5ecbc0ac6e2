import FSTransport
import FileStoreClient
import Testing

@testable import FSAdmin
@testable import FSBackup
@testable import fscluster

@Suite struct ConnectionOptionsTests {
  private func configuration(
    _ arguments: [String], _ environment: [String: String] = [:]
  ) throws -> ClientConfiguration {
    try LocationOptions.parse(arguments).clientConfiguration(environment: environment)
  }

  @Test func flagsNameTheCluster() throws {
    let found = try configuration(["--endpoints", "https://a:1,https://b:2", "--ca", "ca.pem", "--token", "fst1.x.y"])
    #expect(found.endpoints.map(\.description) == ["https://a:1", "https://b:2"])
    #expect(found.authority == "ca.pem")
    #expect(found.identity == .token("fst1.x.y"))
  }

  @Test func theEnvironmentNamesTheCluster() throws {
    let environment = ["FS_ENDPOINTS": "https://a:1", "FS_CA": "ca.pem", "FS_TOKEN": "t"]
    #expect(try configuration([], environment).identity == .token("t"))
    #expect(try configuration(["--endpoints", "https://b:2"], environment).endpoints[0].host == "b")
  }

  @Test func aCertificateTakesThePlaceOfAToken() throws {
    let found = try configuration(
      ["--endpoints", "https://a:1", "--ca", "c", "--certificate", "x.pem", "--certificate-key", "x.key"])
    #expect(found.identity == .certificate(file: "x.pem", key: "x.key"))
  }

  @Test(arguments: [
    [], ["--endpoints", "https://a:1"], ["--endpoints", "https://a:1", "--ca", "c"], ["--endpoints", "nonsense"],
    ["--endpoints", "https://a:1", "--ca", "c", "--certificate", "x"], ["--directory", "/nowhere/at/all"],
    ["--directory", "d", "--endpoints", "https://a:1"],
  ])
  func incompleteOptionsAreUsageErrors(arguments: [String]) {
    #expect { try configuration(arguments) } throws: { ($0 as? CommandError)?.outcome == .usage }
  }
}

@Suite struct CommandOptionsTests {
  @Test(arguments: [
    ["import", "t", "f", "--writers", "0"], ["import", "t", "f", "--batch", "1001"], ["import", "t", "-", "--resume"],
    ["import", "t", "f", "--create"], ["import", "t", "f", "--key", "id"], ["import", "t"], ["export", "t"],
    ["token"], ["token", "--user", "a", "--revoke", "b"], ["token", "--user", "a", "--expires", "tomorrow"],
    ["nonsense"], ["status", "--nonsense"], ["leader", "x"], ["import", "t", "f", "--format", "xml"],
  ])
  func invalidArgumentsAreRejected(arguments: [String]) {
    #expect(throws: (any Error).self) { try Fscluster.parseAsRoot(arguments) }
  }

  @Test func aTokenIsRevokedByItsSerialOrByItself() throws {
    let key = try CertificateAuthority(name: "clients").credentials.key
    let claims = TokenClaims(user: "bob", cluster: "c", expires: 4_000_000_000)
    let token = try TokenAuthority(key: .text(key)).issue(claims)
    #expect(try Token.serial(of: token) == claims.serial)
    #expect { try Token.serial(of: "fst1.nonsense") } throws: { ($0 as? CommandError)?.outcome == .usage }
  }

  @Test func everyCommandParses() throws {
    let lines = [
      "init dir --name demo --node a:1 --node b:1 --node c:1", "start n1 n2 --directory d", "stop --force",
      "restart n1 --json", "status --watch --json", "status --verbose", "token --user bob --expires 12h",
      "token --revoke 00ff",
      "import t f --create --key id,name --writers 4 --resume --rejects r --acked a --batch 100",
      "import t - --format csv", "export t - --format csv", "snapshots", "snapshots pin --for 2h",
      "snapshots release 7", "leader", "leader 1 --to n2", "join --name n4 --prepare",
      "remove n3 --directory d --timeout 1h", "replace n3 --with n4 --address a:1 --json", "members --cancel",
      "transactions --json", "doctor --keys --snapshot-age 1h --json", "top --once --json",
      "profile n1 --seconds 5 --folded -o f", "debug-bundle -o f --json",
    ]
    for line in lines {
      #expect(throws: Never.self, "\(line)") { try Fscluster.parseAsRoot(line.split(separator: " ").map(String.init)) }
    }
  }

  @Test(arguments: [
    "2027-01-09T03:16:36.647219Z", "2027-01-09 03:16:36.647219+00", "2027-01-09 08:46:36.647219+05:30",
    "2027-01-09 03:16:36.647219 UTC",
  ])
  func aTimeIsAcceptedAsItIsPrinted(text: String) throws {
    let target = try BackupPointOptions.parse(["--to", text]).target()
    #expect(target.description == "2027-01-09T03:16:36.647219Z")
  }

  @Test(arguments: ["73400324", "@73400324"])
  func aTimestampIsAcceptedAsItIsPrinted(text: String) throws {
    let target = try BackupPointOptions.parse(["--to", text]).target()
    #expect(target == RestoreTarget.timestamp(73_400_324))
  }

  @Test(arguments: ["2027-01-09 03:16:36", "2027-01-09", "2027-01-09T03:16:36.6472191Z", "@", "yesterday"])
  func aPointIsNeverGuessed(text: String) throws {
    let options = try BackupPointOptions.parse(["--to", text])
    #expect(throws: CommandError.self) { try options.target() }
  }

  @Test func durationsRequireUnits() {
    #expect(Lifetime.seconds("30d") == 2_592_000)
    #expect(Lifetime.seconds("12h") == 43_200)
    #expect(Lifetime.seconds("90m") == 5400)
    #expect(Lifetime.seconds("45s") == 45)
    for text in ["", "30", "d", "-1d", "0d", "1w", "99999999999999999999d", "3651d"] {
      #expect(Lifetime.seconds(text) == nil, "\(text)")
    }
  }
}

@Suite struct OutputTests {
  @Test func numbersAreReadable() {
    #expect(Pretty.count(1_234_567) == "1 234 567")
    #expect(Pretty.count(12) == "12")
    #expect(Pretty.bytes(1536) == "1.5 KiB")
    #expect(Pretty.seconds(75) == "1 min 15 s")
  }

  @Test func aHintOfTheServerNamesACommand() {
    let error = CommandError.failed("not found", next: "There is no table t. GET /v1/tables lists the tables.")
    #expect(error.text.hasSuffix("There is no table t. `fscluster tables` lists the tables.\n"))
  }

  @Test func tablesAreAligned() {
    #expect(Pretty.table([["a", "bb"], ["ccc", "1"]], right: [1]) == ["a    bb", "ccc   1"])
  }

  @Test func aListWithoutRowsHasNoHeader() {
    #expect(Pretty.listing(["a"], [["b"]], ifEmpty: "None.") == ["a", "b"])
    #expect(ShardLine.table([]) == ["No shards."])
    #expect(GroupReport([], crossing: nil).lines.first == "No groups.")
  }

  @Test func progressShowsABarOnATerminalOnly() {
    let bar = ProgressMeter(title: "importing t", unit: "rows", isTerminal: true, now: 0)
    #expect(
      bar.line(count: 500, share: 0.5, now: 10, width: 100).contains("[####################--------------------]  50 %")
    )
    let plain = ProgressMeter(title: "importing t", unit: "rows", isTerminal: false, now: 0)
    #expect(
      plain.line(count: 500, share: 0.5, now: 10, width: 100) == "importing t  50 %  500 rows  50 rows/s  10 s left")
  }
}
