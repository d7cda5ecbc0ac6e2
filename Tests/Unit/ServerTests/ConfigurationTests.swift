import FSNode
import FSPrimitives
import FSRing
import FSTables
import Testing

@testable import FSServer

private let good = """
  cluster: demo
  node: n1
  address: 127.0.0.1:7101
  data: data
  ca: ../ca
  certificate: node.pem
  key: node.key
  peers: {n2: "127.0.0.1:7102", n1: 127.0.0.1:7101, n3: "[::1]:7103"}
  """

private func read(
  _ yaml: String, environment: [(String, String)] = [], flags: [(Setting, String)] = []
) -> Result<ServerConfiguration, ConfigurationError> {
  do throws(ConfigurationError) {
    var raw = RawSettings()
    try raw.readYAML(yaml, path: "/etc/fs/n1/config.yaml")
    raw.readEnvironment(environment.map { (name: $0.0, value: $0.1) })
    for (setting, text) in flags { raw.readFlag(setting, text) }
    return .success(try ServerConfiguration(raw, processors: 1))
  } catch { return .failure(error) }
}

private func lines(_ yaml: String, environment: [(String, String)] = []) -> [String] {
  if case .failure(let error) = read(yaml, environment: environment) { return error.lines }
  return []
}

@Suite struct ConfigurationTests {
  @Test func aFileIsReadWithItsDefaults() throws {
    let settings = try read(good).get()
    #expect(settings.node == NodeID(1))
    #expect(settings.data == "/etc/fs/n1/data")
    #expect(settings.ca == "/etc/fs/n1/../ca")
    #expect(settings.peers.map(\.node) == [NodeID(1), NodeID(2), NodeID(3)])
    #expect(settings.memory == MemoryBudget.defaultTotal(.current))
    #expect(settings.historyRetention == .seconds(900) && settings.retiredTables == 1_000)
    #expect(settings.leases && !settings.insecure && settings.log == .init(level: .info, file: nil))
  }

  @Test func aLaterSourceWinsAndIsRecorded() throws {
    let settings = try read(
      good + "\nmemory: 1GiB\nlog: {level: debug, file: log}",
      environment: [("FILESTORED_MEMORY", "128MiB"), ("PATH", "x")],
      flags: [(.leases, "off"), (.data, "elsewhere")]
    ).get()
    #expect(settings.memory == 128 << 20)
    #expect(settings.sources[.memory] == .environment("FILESTORED_MEMORY"))
    #expect(!settings.leases)
    #expect(settings.data == "elsewhere")
    #expect(settings.log == .init(level: .debug, file: "/etc/fs/n1/log"))
    #expect(settings.sources[.log] == .file("/etc/fs/n1/config.yaml", line: 10))
  }

  @Test func theEffectiveSettingsParseAsAConfigurationFile() throws {
    let settings = try read(good, flags: [(.peers, "n1=127.0.0.1:1,n2=127.0.0.1:2")]).get()
    var raw = RawSettings()
    try raw.readYAML(settings.text, path: "/copy")
    #expect(try ServerConfiguration(raw).text.split(separator: "#").count == settings.text.split(separator: "#").count)
    #expect(settings.text.contains("# default") && settings.text.contains("# flag --peers"))
  }

  @Test func valuesWithYAMLSyntaxAreQuoted() throws {
    for path in ["/a: b", "/a #b", "/a\"b\\c", "/a\nb", "/ü\u{7F}", "/a:", "- /a", "{a}", "'a'", "/a b "] {
      let settings = try read(good, flags: [(.data, path), (.log, "debug:" + path), (.peers, "n1=[::1]:1")]).get()
      var raw = RawSettings()
      try raw.readYAML(settings.text, path: "copy")
      let again = try ServerConfiguration(raw)
      #expect(again.data == path && again.log == settings.log && again.peers == settings.peers)
    }
    #expect(try read(good).get().text.contains("data: /etc/fs/n1/data "))
  }

  @Test func anUnknownSettingIsRejectedWithItsLine() {
    #expect(
      lines(good + "\nmemori: 1GiB") == [
        "/etc/fs/n1/config.yaml:9: unknown setting `memori`; did you mean `memory`?"
      ])
    #expect(lines(good, environment: [("FILESTORED_COLOUR", "red")]).first?.contains("FILESTORED_COLOUR") == true)
  }

  @Test func aWrongValueIsRejectedWithItsLine() {
    for (line, word) in [
      ("memory: lots", "256MiB"), ("memory: 1MiB", "at least"), ("leases: maybe", "`on` or `off`"),
      ("log: loud", "not a log level"), ("log: {level: info, colour: red}", "colour"), ("memory: [1]", "list"),
      ("memory: {a: 1}", "single value"), ("log: ''", "empty"), ("log: ':'", "not a log level"),
      ("log: 'info:'", "missing file name"), ("election-timeout: 100ms", "from 300ms to 2s"),
    ] {
      let found = lines(good + "\n" + line)
      #expect(
        found.count == 1 && found[0].hasPrefix("/etc/fs/n1/config.yaml:9") && found[0].contains(word),
        "\(line): \(found)")
    }
  }

  @Test func allErrorsAreReportedTogether() {
    let found = lines("node: one\naddress: nowhere\ncluster: a b\npeers: {n1: x}\n")
    #expect(found.count == 8)
    #expect(found.filter { $0.hasSuffix("is not set") }.count == 4)
  }

  @Test func coresDefaultsToTheProcessorsThatMemoryAndDiskAllow() throws {
    func cores(_ settings: String, processors: Int) throws -> Int {
      var raw = RawSettings()
      try raw.readYAML(good + "\n" + settings, path: "/config.yaml")
      return try ServerConfiguration(raw, processors: processors).cores
    }
    #expect(try cores("memory: 64GiB", processors: 8) == 8)
    #expect(try cores("memory: 64GiB", processors: 200) == 32)
    #expect(try cores("memory: 1GiB", processors: 8) == 4)
    #expect(try cores("memory: 128MiB", processors: 8) == 1)
    #expect(try cores("memory: 64GiB\ndisk-limit: 2GiB", processors: 8) == 2)
    #expect(try cores("memory: 1GiB\ncores: 6", processors: 2) == 6)
  }

  @Test func eachCoreNeedsMemoryAndDiskSpace() {
    for (line, least) in [("memory: 256MiB", "320MiB"), ("memory: 1GiB\ndisk-limit: 512MiB", "1GiB")] {
      let found = lines(good + "\ncores: 4\n" + line)
      #expect(found.count == 1 && found[0].contains("at least \(least) for 4 cores"), "\(found)")
    }
  }

  @Test func aDiskLimitHasToHoldLogMemoryAndReserves() throws {
    let found = lines(good + "\ndisk-limit: 255MiB")
    #expect(found.count == 1 && found[0].contains("at least 256MiB"), "\(found)")
    #expect(lines(good + "\nmemory: 8GiB\ndisk-limit: 256MiB").isEmpty)
    #expect(lines(good + "\ndisk-limit: much").first?.contains("256MiB") == true)
    var raw = RawSettings()
    try raw.readYAML(good + "\ndisk-limit: 50GiB", path: "c.yaml")
    #expect(try ServerConfiguration(raw).text.contains("disk-limit: 50GiB "))
  }

  /// Log and pages together stay below the limit, including the extra segment for starting with a full log.
  @Test func theDiskLimitIsDividedBetweenLogAndPages() {
    #expect(DiskBudget(limit: nil).logBytesMax == 1 << 30)
    #expect([2, 3, 32].map { DiskBudget(limit: nil, lanes: $0).logBytesMax >> 20 } == [512, 256, 256])
    #expect(DiskBudget(limit: nil).journal.reserveBytes == 128 << 20)
    for limit: UInt64 in [256 << 20, 300 << 20, 448 << 20, 1 << 30, 4 << 30, (4 << 30) - 1, 50 << 30, 1 << 50] {
      let budget = DiskBudget(limit: limit)
      let pages = UInt64(budget.pages) * 16_384
      #expect(budget.logBytesMax + budget.segmentBytes + pages <= limit)
      #expect(budget.logBytesMax <= limit / 4 && budget.segmentBytes >= 4 << 20 && budget.segmentBytes <= 8 << 20)
      #expect(pages >= limit * 2 / 3 || budget.pages == 64 << 20)
    }
  }

  @Test(arguments: [("off", 0), ("1us", 1), ("1000us", 1000)])
  func busyPollIsParsed(text: String, microseconds: UInt64) throws {
    var raw = RawSettings()
    try raw.readYAML(good + "\nbusy-poll: \(text)", path: "c.yaml")
    let configuration = try ServerConfiguration(raw)
    #expect(configuration.busyPoll == .microseconds(microseconds))
    #expect(configuration.text.contains("busy-poll: \(text) "))
  }

  @Test(arguments: ["0us", "1001us", "50", "us", "-1us", "1ms", "on"])
  func anInvalidBusyPollIsRejected(text: String) {
    let found = lines(good + "\nbusy-poll: \(text)")
    #expect(found.count == 1 && found[0].contains("from 1us to 1000us"), "\(found)")
  }

  @Test(arguments: [("1s", 1), ("90s", 90), ("5m", 300), ("168h", 604_800)])
  func historyRetentionIsParsed(text: String, seconds: UInt64) throws {
    var raw = RawSettings()
    try raw.readYAML(good + "\nhistory-retention: \(text)", path: "c.yaml")
    let configuration = try ServerConfiguration(raw)
    #expect(configuration.historyRetention == .seconds(seconds))
    #expect(configuration.text.contains("history-retention: \(text) "))
  }

  @Test(arguments: ["0s", "169h", "1000001s", "5", "m", "-1s", "1d", "on", "off", "18446744073709551615h"])
  func anInvalidHistoryRetentionIsRejected(text: String) {
    let found = lines(good + "\nhistory-retention: \(text)")
    #expect(found.count == 1 && found[0].contains("from 1s to 168h"), "\(found)")
  }

  @Test func theLimitsOfTransactionsAreParsed() throws {
    let given = ["transaction-idle-timeout: 5s", "transaction-timeout: 2h", "transaction-size: 3MiB"]
    let configuration = try read(good + "\n" + given.joined(separator: "\n")).get()
    let limits = configuration.transactions
    #expect(limits.idleTimeout == .seconds(5) && limits.timeout == .seconds(7200))
    #expect(limits.writtenBytesMax == 3 << 20)
    for line in given { #expect(configuration.text.contains(line + " ")) }
    #expect(lines(good + "\ntransaction-timeout: off").count == 1)
  }

  @Test(arguments: [("off", 0), ("1s", 1), ("12h", 43_200), ("168h", 604_800), ("8760h", 31_536_000)])
  func scrubEveryIsParsed(text: String, seconds: UInt64) throws {
    var raw = RawSettings()
    try raw.readYAML(good + "\nscrub-every: \(text)", path: "c.yaml")
    let configuration = try ServerConfiguration(raw)
    #expect(configuration.scrubEvery == .seconds(seconds))
    #expect(configuration.text.contains("scrub-every: \(text) "))
  }

  @Test(arguments: [("1MiB/s", 1 << 20), ("200MiB/s", 200 << 20), ("16GiB/s", 16 << 30)])
  func catchUpRateIsParsed(text: String, bytes: Int) throws {
    var raw = RawSettings()
    try raw.readYAML(good + "\ncatch-up-rate: \(text)", path: "c.yaml")
    let configuration = try ServerConfiguration(raw)
    #expect(configuration.catchUpRate == bytes)
    #expect(configuration.text.contains("catch-up-rate: \(text) "))
  }

  @Test func theLogLimitReplacesTheDerivedOne() throws {
    var raw = RawSettings()
    try raw.readYAML(good + "\ncores: 1\ndisk-limit: 1GiB\nlog-limit: 32MiB", path: "c.yaml")
    let configuration = try ServerConfiguration(raw)
    #expect(configuration.diskBudget.journal.logBytesMax == 32 << 20 && configuration.diskBudget.pages == 990 * 64)
    #expect(configuration.text.contains("log-limit: 32MiB "))
  }

  @Test(arguments: ["31MiB", "3GiB", "40000KiB", "off", "512MiB\ncores: 1\ndisk-limit: 1GiB"])
  func anInvalidLogLimitIsRejected(text: String) {
    let found = lines(good + "\nlog-limit: \(text)")
    #expect(found.count == 1 && found[0].contains("log-limit"), "\(found)")
  }

  @Test(arguments: ["0/s", "1023KiB/s", "17GiB/s", "32MiB", "32MB/s", "/s", "off"])
  func anInvalidCatchUpRateIsRejected(text: String) {
    let found = lines(good + "\ncatch-up-rate: \(text)")
    #expect(found.count == 1 && found[0].contains("from 1MiB/s to 16GiB/s"), "\(found)")
  }

  @Test(arguments: ["-1ms", "2h", "5", "on", "1.5s"])
  func anInvalidSlowStatementIsRejected(text: String) {
    let found = lines(good + "\nslow-statement: \(text)")
    #expect(found.count == 1 && found[0].contains("from 0ms to 1h"), "\(found)")
  }

  @Test(arguments: ["63MiB", "none", "0"])
  func anInvalidDatabaseShardSizeIsRejected(text: String) {
    let found = lines(good + "\ndatabase-shard-size: \(text)")
    #expect(found.count == 1 && found[0].contains("at least 64MiB"), "\(found)")
  }

  @Test(arguments: ["4s", "169h", "5", "off"])
  func anInvalidDeadAfterIsRejected(text: String) {
    let found = lines(good + "\ndead-after: \(text)")
    #expect(found.count == 1 && found[0].contains("from 5s to 168h"), "\(found)")
  }

  @Test(arguments: ["0s", "8761h", "5", "on", "7d"])
  func anInvalidScrubEveryIsRejected(text: String) {
    let found = lines(good + "\nscrub-every: \(text)")
    #expect(found.count == 1 && found[0].contains("from 1s to 8760h"), "\(found)")
  }

  @Test func listenAndAdvertiseDefaultToAddress() throws {
    func addresses(_ text: String) throws -> [String] {
      let settings = try read(good.replacing("address: 127.0.0.1:7101", with: text)).get()
      return [settings.listen, settings.advertise]
    }
    #expect(try addresses("address: a:1") == ["a:1", "a:1"])
    #expect(try addresses("address: a:1\nlisten: b:2") == ["b:2", "a:1"])
    #expect(try addresses("address: a:1\nadvertise: c:3") == ["a:1", "c:3"])
    #expect(try addresses("listen: 0.0.0.0:2\nadvertise: c:3") == ["0.0.0.0:2", "c:3"])
    #expect(try addresses("address: 0.0.0.0:7101") == ["0.0.0.0:7101", "127.0.0.1:7101"])
    #expect(lines(good.replacing("address:", with: "listen:")).first?.contains("`address` is not set") == true)
    #expect(lines(good + "\nadvertise: 0.0.0.0:1").first?.contains("cannot connect to 0.0.0.0:1") == true)
  }

  @Test func inconsistentSettingsAreRejected() {
    #expect(lines(good.replacing("node: n1", with: "node: n4")).first?.contains("is not listed") == true)
    let open = good.replacing("address: 127.0.0.1:7101", with: "address: 0.0.0.0:7101") + "\ninsecure: on"
    #expect(lines(open).first?.contains("loopback") == true)
    #expect(lines(good + "\ninsecure: on").isEmpty)
  }

  @Test(arguments: ["Demo", "de_mo", "-demo", "dé", "a b", String(repeating: "a", count: 64)])
  func anInvalidClusterNameIsRejected(name: String) {
    let found = lines(good.replacing("cluster: demo", with: "cluster: \(name)"))
    #expect(found.count == 1 && found[0].contains("lower-case"), "\(found)")
  }

  @Test func brokenYAMLIsRejectedWithItsLine() {
    #expect(lines("cluster: demo\n  node: [").first?.hasPrefix("/etc/fs/n1/config.yaml:2") == true)
    #expect(lines("- a\n- b").first?.contains("setting: value") == true)
    #expect(lines("").first?.contains("empty") == true)
    #expect(lines(good + "\nnode: n2").first?.contains("node") == true)
  }

  @Test func sizesAreReadAndWritten() throws {
    #expect(try parseSize("4096") == 4096)
    #expect(try parseSize("3KiB") == 3072)
    #expect(formatSize(256 << 20) == "256MiB" && formatSize(1000) == "1000" && formatSize(0) == "0")
    for wrong in ["", "MiB", "1MB", "1 MiB", "-1", "9999999999999TiB", "0x10"] {
      #expect(throws: ValueError.self, "\(wrong)") { try parseSize(wrong) }
    }
  }
}
