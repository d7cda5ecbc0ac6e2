import FSTables

/// A node's settings, under the names used in the file, the environment and the flags.
package enum Setting: String, CaseIterable, Sendable {
  case cluster, node, address, listen, advertise, data, ca, certificate, key, peers, cores, pin, memory,
    connections, leases
  case catalogMemory = "catalog-memory"
  case sessionLanes = "session-lanes"
  case electionTimeout = "election-timeout"
  case busyPoll = "busy-poll"
  case historyRetention = "history-retention"
  case retiredTables = "retired-tables"
  case transactionIdleTimeout = "transaction-idle-timeout"
  case transactionTimeout = "transaction-timeout"
  case transactionSize = "transaction-size"
  case changeRetention = "change-retention"
  case changeRetentionSize = "change-retention-size"
  case scrubEvery = "scrub-every"
  case logLimit = "log-limit"
  case catchUpRate = "catch-up-rate"
  case device
  case diskLimit = "disk-limit"
  case encryptionKeyFile = "encryption-key-file"
  case allowPlaintext = "allow-plaintext"
  case datacenter, zone
  case preferLeading = "prefer-leading"
  case balance
  case databaseShardSize = "database-shard-size"
  case deadAfter = "dead-after"
  case otlpEndpoint = "otlp-endpoint"
  case otlpCA = "otlp-ca"
  case traceSample = "trace-sample"
  case faults, insecure, log
  case logFormat = "log-format"
  case slowStatement = "slow-statement"
  case idleInTransactionSessionTimeout = "idle-in-transaction-session-timeout"
  case idleSessionTimeout = "idle-session-timeout"
  case autoAnalyze = "auto-analyze"
  case subscriptionFiles = "subscription-files"
  case extensionDirectory = "extension-directory"

  /// `FILESTORED_DISK_LIMIT` for `disk-limit`.
  package var environmentName: String {
    "FILESTORED_" + rawValue.uppercased().map { $0 == "-" ? "_" : String($0) }.joined()
  }

  package var flagName: String { "--" + rawValue }

  /// Whether the value says nothing about the node's machine, so that a joining node can inherit it.
  var isPortable: Bool {
    switch self {
    case .leases, .sessionLanes, .retiredTables, .scrubEvery, .logFormat, .slowStatement, .autoAnalyze: true
    default: ClusterSetting(name: rawValue) != nil
    }
  }

  /// Whether the value is a path. A relative path is resolved against the file that contains it.
  var isPath: Bool {
    switch self {
    case .data, .device, .ca, .certificate, .key, .encryptionKeyFile, .otlpCA, .subscriptionFiles, .extensionDirectory:
      true
    default: false
    }
  }
}

/// Where a value came from. Shown next to the effective settings and at the start of every error.
package enum SettingSource: Equatable, Sendable, CustomStringConvertible {
  case builtIn
  case file(String, line: Int)
  case environment(String)
  case flag(String)

  var isFile: Bool { if case .file = self { true } else { false } }

  package var description: String {
    switch self {
    case .builtIn: "default"
    case .file(let path, let line): "\(path):\(line)"
    case .environment(let name): "environment \(name)"
    case .flag(let name): "flag \(name)"
    }
  }
}

/// An unparsed value.
package enum RawValue: Equatable, Sendable {
  case text(String)
  /// The fields are in file order.
  case mapping([Field])

  package struct Field: Equatable, Sendable {
    package var name: String
    package var text: String
    package var line: Int
  }
}

package struct RawSetting: Equatable, Sendable {
  package var value: RawValue
  package var source: SettingSource
}

/// An invalid configuration: one line per error, each with its location. Nothing was changed.
package struct ConfigurationError: Error, Equatable, Sendable, CustomStringConvertible {
  package var lines: [String]
  package init(_ lines: [String]) { self.lines = lines }
  package init(_ line: String) { lines = [line] }
  package var description: String { lines.joined(separator: "\n") }
}
