import FSNode
import FSPlacement
import FSPrimitives
import FSRaft
import FSRing
import FSTables

import enum FSSchema.TableLimits

/// The effective settings of one node: parsed, validated and completed with defaults.
package struct ServerConfiguration: Sendable {
  package var cluster = ""
  package var node = NodeID(0)
  /// The default of `listen` and `advertise`.
  private var address = ""
  /// The address to listen on, as HOST:PORT.
  package var listen = ""
  /// The address that peers and clients connect to, as HOST:PORT.
  package var advertise = ""
  package var data = ""
  /// The directory that contains `nodes.pem` and `clients.pem`.
  package var ca = ""
  package var certificate = ""
  package var key = ""
  /// All nodes of the cluster, including this one, sorted by node ID.
  package var peers: [Peer] = []
  /// The number of lanes that serve clients and have replicas.
  package var cores = 1
  package var pin = false
  package var sessionLanes = SessionLanes.auto
  /// The memory budget of the whole process, in bytes.
  package var memory = MemoryBudget.minimum
  /// The part of `memory` for SQL's catalogs, in bytes. Nil for the default, which depends on the number of lanes.
  package var catalogMemory: UInt64?
  /// The maximum number of concurrent connections from clients and peers.
  package var connections = 1024
  package var leases = true
  /// If it is configured, the node uses no shorter one, whatever the cluster's setting is.
  package var electionTimeout = RaftSettings.standardElectionTimeout
  /// Failure domains. The nodes of a zone may fail together, and so may the zones of a datacenter.
  package var datacenter = "default"
  package var zone = "default"
  /// Whether this node is preferred as the leader of its shards over nodes without this setting.
  package var preferLeading = false
  /// Whether the cluster splits, merges and rebalances shards automatically.
  package var balance = true
  /// The size of the rows up to which an SQL database stays in one shard. Nil for a third of the smallest node's space.
  package var databaseShardSize: UInt64?
  /// How long a node may be unreachable before its replicas are rebuilt on other nodes.
  package var deadAfter = PlacementSettings().deadAfter
  /// How long the event loop polls before it sleeps while clients are active. Zero disables polling.
  package var busyPoll = Nanoseconds.microseconds(200)
  /// How long overwritten and deleted row versions remain readable, while the disk has space for them.
  package var historyRetention = Nanoseconds.seconds(15 * 60)
  /// How many stored tables are kept for that time after they were dropped, truncated or rewritten.
  package var retiredTables = 1_000
  package var transactions = TransactionSettings()
  package var changes = ChangeSettings()
  package var tracing = TraceSettings()
  /// The period in which all data on disk is scrubbed. Zero disables scrubbing.
  package var scrubEvery = Nanoseconds.seconds(168 * 3600)
  /// SQL statements that take at least this long are logged. Nil disables this.
  package var slowStatement: Nanoseconds? = .seconds(1)
  /// Whether the node refreshes the statistics of the tables that its SQL sessions have changed.
  package var autoAnalyze = true
  package var subscriptionFiles: String?
  package var extensionDirectory: String?
  /// The defaults of the SQL parameters with these names. Nil means no limit.
  package var idleInTransactionSessionTimeout: Nanoseconds?
  package var idleSessionTimeout: Nanoseconds?
  /// The rate limit for snapshots, in bytes per second. The other catch-up rates are derived from it.
  package var catchUpRate = NodeLimits().snapshotBytesPerSecond
  /// The size limit of each lane's log. Nil if it follows from `cores` and `disk-limit`.
  package var logLimit: UInt64?
  /// The raw device that holds the page file and the log. Nil if they are in the data directory.
  package var device: String?
  package var diskLimit: UInt64?
  package var encryptionKeyFile: String?
  /// Whether the node may join an encrypted cluster without encrypting its own data.
  package var allowPlaintext = false
  package var faults = false
  /// The cluster versions that the node supports. Only tests change them, and only together with `faults`.
  package var supportedVersions = VersionRange.release
  package var testSwitches = TestSwitches()
  package var insecure = false
  /// The URL scheme that clients use.
  package var scheme: String { insecure ? "http" : "https" }
  package var log = LogSettings()
  package var logFormat = LogFormat.text
  /// The source of each setting's value.
  package private(set) var sources: [Setting: SettingSource] = [:]

  package struct Peer: Equatable, Sendable {
    package var node: NodeID
    package var address: String
  }

  package struct LogSettings: Equatable, Sendable {
    package var level = LogLevel.info
    /// The log file, or nil for standard error.
    package var file: String?
  }

  package enum LogLevel: String, CaseIterable, Sendable { case debug, info, warning, error }
  package enum LogFormat: String, Sendable { case text, json }

  private static let required: [Setting] = [.cluster, .node, .data, .ca, .certificate, .key, .peers]
  static let busyPollRange: ClosedRange<UInt64> = 1...1000
  static let scrubEveryRange: ClosedRange<Nanoseconds> = .seconds(1) ... .seconds(8760 * 3600)

  /// Validates everything that can be checked without opening a file, and reports all errors together. The
  /// default of `memory` follows from `memoryLimit`, and that of `cores` from `processors`.
  package init(_ raw: RawSettings, memoryLimit: MemoryLimit = .current, processors: Int = Processors.count)
    throws(ConfigurationError)
  {
    var errors = raw.errors
    for setting in Setting.allCases {
      guard let given = raw[setting] else {
        if Self.required.contains(setting) { errors.append("`\(setting.rawValue)` is not set") }
        sources[setting] = .builtIn
        continue
      }
      sources[setting] = given.source
      do throws(ValueError) { try set(setting, given) } catch {
        errors.append("\(given.source): `\(setting.rawValue)`: \(error.reason)")
      }
    }
    if raw[.address] == nil, raw[.listen] == nil || raw[.advertise] == nil {
      errors.append("`address` is not set; set it, or both `listen` and `advertise`")
    }
    completeAddresses()
    if raw[.memory] == nil { memory = MemoryBudget.defaultTotal(memoryLimit) }
    if raw[.cores] == nil { cores = defaultCores(processors: processors) }
    if raw[.connections] == nil { connections = MemoryBudget.defaultConnections(total: memory) }
    if errors.isEmpty { errors += inconsistencies() }
    guard errors.isEmpty else { throw ConfigurationError(errors) }
  }

  /// Uses every CPU for which there is ample memory and disk space.
  private func defaultCores(processors: Int) -> Int {
    let affordable = min(memory / (4 * MemoryBudget.laneBytes), (diskLimit ?? .max) / (4 * DiskBudget.minimumLimit))
    return max(1, min(processors, LaneID.countMax, Int(affordable)))
  }

  var diskBudget: DiskBudget { DiskBudget(limit: laneDiskLimit, lanes: cores, logLimit: logLimit) }

  /// One lane's part of `disk-limit`.
  var laneDiskLimit: UInt64? { diskLimit.map { $0 / UInt64(cores) } }

  /// Fills in the addresses that are not set. Nobody can connect to a wildcard `address`, so the node then advertises
  /// its entry in `peers`.
  private mutating func completeAddresses() {
    if listen.isEmpty { listen = address }
    if advertise.isEmpty {
      let listed = peers.first { $0.node == node }?.address
      advertise = Self.isWildcard(address) ? listed ?? address : address
    }
    if address.isEmpty { address = advertise }
  }

  private static func isWildcard(_ address: String) -> Bool { SocketAddress(numeric: address)?.isWildcard ?? false }

  private mutating func set(_ setting: Setting, _ given: RawSetting) throws(ValueError) {
    switch (setting, given.value) {
    case (.peers, .mapping(let fields)): peers = try parsePeers(fields.map { ($0.name, $0.text) })
    case (.peers, .text(let text)): peers = try parsePeers(text)
    case (.log, .mapping(let fields)): try setLog(fields, given.source)
    case (_, .mapping): throw ValueError("expected a single value")
    case (_, .text(let text)):
      guard !text.isEmpty else { throw ValueError("the value is empty") }
      try set(
        setting, setting.isPath && text != "none" ? resolve(text, in: directory(of: given.source)) : text, given.source)
    }
  }

  private mutating func set(_ setting: Setting, _ text: String, _ source: SettingSource) throws(ValueError) {
    switch setting {
    case .cluster: cluster = try parseName(text)
    case .node: node = try parseNode(text)
    case .address: address = try parseAddress(text)
    case .listen: listen = try parseAddress(text)
    case .advertise: advertise = try parseAddress(text)
    case .data: data = text
    case .ca: ca = text
    case .certificate: certificate = text
    case .key: key = text
    case .peers: peers = try parsePeers(text)
    case .cores: cores = try parseCount(text, in: 1...LaneID.countMax)
    case .pin: pin = try parseSwitch(text)
    case .sessionLanes: sessionLanes = try parseSessionLanes(text)
    case .memory: memory = try parseMemory(text)
    case .catalogMemory: catalogMemory = try parseSize(text)
    case .connections: connections = try parseCount(text, in: 16...65_536)
    case .leases: leases = try parseSwitch(text)
    case .electionTimeout: electionTimeout = try Self.parseElectionTimeout(text)
    case .datacenter: datacenter = try parseLabel(text)
    case .zone: zone = try parseLabel(text)
    case .preferLeading: preferLeading = try parseSwitch(text)
    case .balance: balance = try parseSwitch(text)
    case .databaseShardSize: databaseShardSize = try parseOptional(text, as: .databaseShardSize)
    case .deadAfter: deadAfter = Nanoseconds(try ClusterSetting.deadAfter.parse(text))
    case .otlpEndpoint: try tracing.setEndpoint(text)
    case .otlpCA: tracing.authorityFile = text == "none" ? nil : text
    case .traceSample: try tracing.setSampleRatio(text)
    case .busyPoll: busyPoll = try parseBusyPoll(text)
    case .historyRetention: historyRetention = Nanoseconds(try ClusterSetting.historyRetention.parse(text))
    case .transactionIdleTimeout:
      transactions.idleTimeout = Nanoseconds(try ClusterSetting.transactionIdleTimeout.parse(text))
    case .transactionTimeout: transactions.timeout = Nanoseconds(try ClusterSetting.transactionTimeout.parse(text))
    case .transactionSize: transactions.writtenBytesMax = Int(clamping: try parseSize(text))
    case .changeRetention: changes.retention = Nanoseconds(try ClusterSetting.changeRetention.parse(text))
    case .changeRetentionSize: changes.retainedBytesMax = try parseSize(text)
    case .retiredTables:
      guard let count = Int(text), (0...10_000).contains(count) else {
        throw ValueError("expected an integer from 0 to 10000")
      }
      retiredTables = count
    case .scrubEvery: scrubEvery = try parseScrubTime(text)
    case .slowStatement: slowStatement = try parseSlowStatement(text)
    case .idleInTransactionSessionTimeout:
      idleInTransactionSessionTimeout = try parseOptional(text, as: .idleInTransactionSessionTimeout).map {
        Nanoseconds($0)
      }
    case .idleSessionTimeout:
      idleSessionTimeout = try parseOptional(text, as: .idleSessionTimeout).map { Nanoseconds($0) }
    case .subscriptionFiles: subscriptionFiles = text == "none" ? nil : text
    case .extensionDirectory: extensionDirectory = text == "none" ? nil : text
    case .autoAnalyze: autoAnalyze = try parseSwitch(text)
    case .logLimit: logLimit = text == "auto" ? nil : try parseLogLimit(text)
    case .catchUpRate: catchUpRate = try ClusterSetting.catchUpRate.parse(text)
    case .device: device = text == "none" ? nil : text
    case .diskLimit: diskLimit = text == "none" ? nil : try parseSize(text)
    case .encryptionKeyFile: encryptionKeyFile = text == "none" ? nil : text
    case .allowPlaintext: allowPlaintext = try parseSwitch(text)
    case .faults: faults = try parseSwitch(text)
    case .insecure: insecure = try parseSwitch(text)
    case .log: try setLog(text)
    case .logFormat: logFormat = try parseLogFormat(text)
    }
  }

  private func directory(of source: SettingSource) -> String {
    if case .file(let path, _) = source { return FileSystem.parent(of: path) }
    return "."
  }
}

// Parsing of individual values.
extension ServerConfiguration {
  private func parseName(_ text: String) throws(ValueError) -> String {
    guard ClusterName.isValid(text) else { throw ValueError("`\(text)` is not a valid name: \(ClusterName.rule)") }
    return text
  }

  private func parseNode(_ text: String) throws(ValueError) -> NodeID {
    guard let node = NodeID(name: text) else {
      throw ValueError("`\(text)` is not a valid node name: expected n1, n2, …")
    }
    return node
  }

  private func parseAddress(_ text: String) throws(ValueError) -> String {
    let isPrintable = text.utf8.allSatisfy { (0x21...0x7E).contains($0) }
    guard SocketAddress.split(text) != nil, isPrintable, text.utf8.count <= TableLimits.addressBytesMax else {
      throw ValueError("`\(text)` is not a valid address: expected HOST:PORT, with an IPv6 address in brackets")
    }
    return text
  }

  private func parseMemory(_ text: String) throws(ValueError) -> UInt64 {
    let bytes = try parseSize(text)
    guard bytes >= MemoryBudget.minimum else {
      throw ValueError("must be at least \(formatSize(MemoryBudget.minimum)), because it covers the whole process")
    }
    guard bytes <= 16 << 40 else { throw ValueError("must be at most 16TiB") }
    return bytes
  }

  private func parseSessionLanes(_ text: String) throws(ValueError) -> SessionLanes {
    guard let mode = SessionLanes(rawValue: text) else { throw ValueError("expected `auto` or `spread`") }
    return mode
  }

  /// Parses `off` or microseconds (`50us`), the unit of the kernel's setting with the same name.
  private func parseBusyPoll(_ text: String) throws(ValueError) -> Nanoseconds {
    if text == "off" { return .zero }
    guard text.hasSuffix("us"), let time = UInt64(text.dropLast(2)), Self.busyPollRange.contains(time) else {
      throw ValueError("expected `off` or a duration from 1us to 1000us")
    }
    return .microseconds(time)
  }

  /// Returns nil for `off` and `auto`.
  private func parseOptional(_ text: String, as setting: ClusterSetting) throws(ValueError) -> UInt64? {
    let value = try setting.parse(text)
    return value == 0 ? nil : value
  }

  /// Parses `off` or a duration of at least one second.
  private func parseScrubTime(_ text: String) throws(ValueError) -> Nanoseconds {
    if text == "off" { return .zero }
    if let time = parseTime(text), Self.scrubEveryRange.contains(time) { return time }
    throw ValueError("expected `off` or a duration from 1s to 8760h, such as 24h or 168h")
  }

  /// Parses `off`, or a duration that may also be given in milliseconds.
  private func parseSlowStatement(_ text: String) throws(ValueError) -> Nanoseconds? {
    if text == "off" { return nil }
    if let time = parseShortTime(text), time <= .seconds(3600) { return time }
    throw ValueError("expected `off` or a duration from 0ms to 1h, such as 250ms or 2s")
  }

  private func parseLogLimit(_ text: String) throws(ValueError) -> UInt64 {
    if let bytes = try? parseSize(text), DiskBudget.logLimitRange.contains(bytes), bytes.isMultiple(of: 1 << 20) {
      return bytes
    }
    throw ValueError("expected auto, or a whole number of MiB from 32MiB to 2GiB")
  }

  /// Parses `n1=127.0.0.1:7101,n2=127.0.0.1:7102`, the form used in the environment and in flags.
  private func parsePeers(_ text: String) throws(ValueError) -> [Peer] {
    var pairs: [(String, String)] = []
    for part in text.split(separator: ",", omittingEmptySubsequences: false) {
      guard let equals = part.firstIndex(of: "=") else {
        throw ValueError("expected n1=HOST:PORT,n2=HOST:PORT,… or, in a file, a mapping of nodes to addresses")
      }
      pairs.append((String(part[..<equals]), String(part[part.index(after: equals)...])))
    }
    return try parsePeers(pairs)
  }

  private func parsePeers(_ pairs: [(String, String)]) throws(ValueError) -> [Peer] {
    var peers: [Peer] = []
    for (name, address) in pairs {
      let peer = Peer(node: try parseNode(name), address: try parseAddress(address))
      guard !peers.contains(where: { $0.node == peer.node }) else { throw ValueError("\(name) is listed twice") }
      guard !peers.contains(where: { $0.address == peer.address }) else {
        throw ValueError("two nodes have the address \(address)")
      }
      peers.append(peer)
    }
    return peers.sorted { $0.node < $1.node }
  }

  private func parseLevel(_ text: String) throws(ValueError) -> LogLevel {
    guard let level = LogLevel(rawValue: text) else {
      throw ValueError("`\(text)` is not a log level: \(LogLevel.allCases.map(\.rawValue).joined(separator: ", "))")
    }
    return level
  }

  private func parseLogFormat(_ text: String) throws(ValueError) -> LogFormat {
    guard let format = LogFormat(rawValue: text) else { throw ValueError("expected `text` or `json`") }
    return format
  }

  /// Parses `info` or `info:FILE`.
  private mutating func setLog(_ text: String) throws(ValueError) {
    let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
    log.level = try parseLevel(String(parts[0]))
    guard parts.count > 1 else { return }
    guard !parts[1].isEmpty else { throw ValueError("missing file name after `\(text)`") }
    log.file = String(parts[1])
  }

  private mutating func setLog(_ fields: [RawValue.Field], _ source: SettingSource) throws(ValueError) {
    for field in fields {
      switch field.name {
      case "level": log.level = try parseLevel(field.text)
      case "file": log.file = resolve(field.text, in: directory(of: source))
      default: throw ValueError("line \(field.line): unknown field `\(field.name)`; expected `level` or `file`")
      }
    }
  }
}

// Checks across settings, and printing.
extension ServerConfiguration {
  private func place(_ setting: Setting) -> String { "\(sources[setting] ?? .builtIn): `\(setting.rawValue)`" }

  private func inconsistencies() -> [String] {
    var found: [String] = []
    if !peers.contains(where: { $0.node == node }) {
      found.append("\(place(.peers)): this node, \(node), is not listed")
    }
    let forCores = cores == 1 ? "" : " for \(cores) cores; raise it, or lower `cores`"
    if let logLimit, let laneDiskLimit, logLimit > laneDiskLimit / 4 {
      found.append("\(place(.logLimit)): the logs of all cores must fit in a quarter of `disk-limit`")
    }
    if let diskLimit, case let least = DiskBudget.minimumLimit * UInt64(cores), diskLimit < least {
      found.append("\(place(.diskLimit)): must be at least \(formatSize(least))\(forCores)")
    }
    if case let least = MemoryBudget.minimum + MemoryBudget.laneBytes * UInt64(cores - 1), memory < least {
      found.append("\(place(.memory)): must be at least \(formatSize(least))\(forCores)")
    }
    if let catalogMemory, !(MemoryBudget.catalogMinimum...memory / 2).contains(catalogMemory) {
      found.append(
        "\(place(.catalogMemory)): must be between \(formatSize(MemoryBudget.catalogMinimum)) and half of `memory`")
    }
    found += tracing.inconsistencies.map { "\(place($0)): \($1)" }
    let own = listen == advertise ? [listen] : [listen, advertise]
    for address in insecure ? own + peers.map(\.address) : [] where !isLoopback(address) {
      found.append("\(place(.insecure)): plaintext is allowed only on loopback addresses, not on \(address)")
    }
    if Self.isWildcard(advertise) {
      found.append(
        "\(place(.advertise)): nodes and clients cannot connect to \(advertise); set it to a reachable HOST:PORT")
    }
    return found
  }

  private func isLoopback(_ address: String) -> Bool {
    do throws(SocketAddress.ParseError) { return try SocketAddress(address).isLoopback } catch { return false }
  }

  /// The effective settings in the format of a configuration file, each annotated with its source.
  package var text: String {
    var lines: [(String, SettingSource)] = []
    for setting in Setting.allCases {
      lines.append(("\(setting.rawValue): \(text(of: setting))", sources[setting] ?? .builtIn))
    }
    let width = min(60, lines.map { $0.0.count }.max() ?? 0)
    let settings = lines.map { line, source in
      "\(line)\(String(repeating: " ", count: max(0, width - line.count)))  # \(source)\n"
    }.joined()
    return testSwitches.constants.isEmpty ? settings : settings + "# test constants: \(testSwitches.constants)\n"
  }

  /// The settings that were given and that suit any machine.
  var portableSettings: [ConfiguredSetting] {
    Setting.allCases.compactMap { setting in
      guard setting.isPortable, let source = sources[setting], source != .builtIn else { return nil }
      return ConfiguredSetting(name: setting.rawValue, value: text(of: setting), isFromFile: source.isFile)
    }
  }

  /// While the cluster has no value, its other nodes use the default. A node with a shorter timeout would take them for silent between
  /// two heartbeats.
  private static func parseElectionTimeout(_ text: String) throws(ValueError) -> Nanoseconds {
    guard let value = try? ClusterSetting.electionTimeout.parse(text),
      value >= RaftSettings.standardElectionTimeout.rawValue
    else {
      throw ValueError("expected a duration from 300ms to 2s; use `fscluster settings set` for a shorter one")
    }
    return Nanoseconds(value)
  }

  private func text(of setting: Setting) -> String {
    switch setting {
    case .cluster: cluster
    case .node: node.description
    case .address: formatText(address)
    case .listen: formatText(listen)
    case .advertise: formatText(advertise)
    case .data: formatText(data)
    case .ca: formatText(ca)
    case .certificate: formatText(certificate)
    case .key: formatText(key)
    case .peers: "{" + peers.map { "\($0.node): \(formatQuoted($0.address))" }.joined(separator: ", ") + "}"
    case .cores: String(cores)
    case .pin: pin ? "on" : "off"
    case .sessionLanes: sessionLanes.rawValue
    case .memory: formatSize(memory)
    case .catalogMemory: formatSize(MemoryBudget(self, lanes: cores).catalogs)
    case .connections: String(connections)
    case .leases: leases ? "on" : "off"
    case .electionTimeout: ClusterSetting.electionTimeout.format(electionTimeout.rawValue)
    case .datacenter: formatText(datacenter)
    case .zone: formatText(zone)
    case .preferLeading: preferLeading ? "on" : "off"
    case .balance: balance ? "on" : "off"
    case .databaseShardSize: databaseShardSize.map(formatSize) ?? "auto"
    case .deadAfter: formatTime(deadAfter)
    case .slowStatement: slowStatement.map { "\($0.wholeMilliseconds)ms" } ?? "off"
    case .idleInTransactionSessionTimeout: idleInTransactionSessionTimeout.map(formatTime) ?? "off"
    case .idleSessionTimeout: idleSessionTimeout.map(formatTime) ?? "off"
    case .subscriptionFiles: subscriptionFiles.map(formatText) ?? "none"
    case .extensionDirectory: extensionDirectory.map(formatText) ?? "none"
    case .autoAnalyze: autoAnalyze ? "on" : "off"
    case .otlpEndpoint: tracing.endpoint.map(formatText) ?? "none"
    case .otlpCA: tracing.authorityFile.map(formatText) ?? "none"
    case .traceSample: String(tracing.sampleRatio)
    case .busyPoll: busyPoll == .zero ? "off" : "\(busyPoll.rawValue / 1000)us"
    case .historyRetention: formatTime(historyRetention)
    case .transactionIdleTimeout: formatTime(transactions.idleTimeout)
    case .transactionTimeout: formatTime(transactions.timeout)
    case .transactionSize: formatSize(UInt64(transactions.writtenBytesMax))
    case .changeRetention: formatTime(changes.retention)
    case .changeRetentionSize: formatSize(changes.retainedBytesMax)
    case .retiredTables: String(retiredTables)
    case .scrubEvery: scrubEvery == .zero ? "off" : formatTime(scrubEvery)
    case .logLimit: logLimit.map(formatSize) ?? "auto"
    case .catchUpRate: formatSize(catchUpRate) + "/s"
    case .device: device.map(formatText) ?? "none"
    case .diskLimit: diskLimit.map(formatSize) ?? "none"
    case .encryptionKeyFile: encryptionKeyFile.map(formatText) ?? "none"
    case .allowPlaintext: allowPlaintext ? "on" : "off"
    case .faults: faults ? "on" : "off"
    case .insecure: insecure ? "on" : "off"
    case .log: log.file.map { "{level: \(log.level.rawValue), file: \(formatQuoted($0))}" } ?? log.level.rawValue
    case .logFormat: logFormat.rawValue
    }
  }
}
