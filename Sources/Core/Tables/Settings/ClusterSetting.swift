import FSPrimitives
import FSSchema

/// A setting that is stored once for the whole cluster, and changes without a restart (Docs/Decisions/0200).
///
/// Every value is a `UInt64`: nanoseconds, bytes, bytes per second, a count, or 1 for `on`. Zero stands for `off` and for `auto`.
/// The raw value identifies the setting in commands.
package enum ClusterSetting: UInt8, CaseIterable, Sendable {
  case electionTimeout = 1
  case replicas = 2
  case balance = 3
  case deadAfter = 4
  case databaseShardSize = 5
  case catchUpRate = 6
  case historyRetention = 7
  case changeRetention = 8
  case changeRetentionSize = 9
  case transactionTimeout = 10
  case transactionIdleTimeout = 11
  case transactionSize = 12
  case idleInTransactionSessionTimeout = 13
  case idleSessionTimeout = 14
  case requireEncryption = 15

  /// An election takes up to two timeouts, and must end before the lease of a primary datacenter does.
  package static let electionTimeoutMax = Nanoseconds.seconds(2)

  package init?(name: String) {
    guard let setting = Self.allCases.first(where: { $0.name == name }) else { return nil }
    self = setting
  }

  /// The name in the API. A node's configuration uses the same names.
  package var name: String {
    switch self {
    case .electionTimeout: "election-timeout"
    case .replicas: "replicas"
    case .balance: "balance"
    case .deadAfter: "dead-after"
    case .databaseShardSize: "database-shard-size"
    case .catchUpRate: "catch-up-rate"
    case .historyRetention: "history-retention"
    case .changeRetention: "change-retention"
    case .changeRetentionSize: "change-retention-size"
    case .transactionTimeout: "transaction-timeout"
    case .transactionIdleTimeout: "transaction-idle-timeout"
    case .transactionSize: "transaction-size"
    case .idleInTransactionSessionTimeout: "idle-in-transaction-session-timeout"
    case .idleSessionTimeout: "idle-session-timeout"
    case .requireEncryption: "require-encryption"
    }
  }

  /// A set of valid values, with their spelling.
  private enum Domain {
    case electionTimeout, replicas, onOrOff, deadAfter, longTime, longTimeOrOff, size, shardSize, rate
  }

  private var domain: Domain {
    switch self {
    case .electionTimeout: .electionTimeout
    case .replicas: .replicas
    case .balance, .requireEncryption: .onOrOff
    case .deadAfter: .deadAfter
    case .databaseShardSize: .shardSize
    case .catchUpRate: .rate
    case .historyRetention, .changeRetention, .transactionTimeout, .transactionIdleTimeout: .longTime
    case .changeRetentionSize, .transactionSize: .size
    case .idleInTransactionSessionTimeout, .idleSessionTimeout: .longTimeOrOff
    }
  }

  /// The valid values, as a phrase that can follow "expected".
  package var validValues: String {
    switch domain {
    case .electionTimeout: "a duration from 100ms to 2s, such as 750ms"
    case .replicas: "an integer from 1 to \(TableLimits.replicasMax)"
    case .onOrOff: "`on` or `off`"
    case .deadAfter: "a duration from 5s to 168h, such as 90s, 5m or 2h"
    case .longTime: "a duration from 1s to 168h, such as 30s, 5m or 2h"
    case .longTimeOrOff: "`off` or a duration from 1s to 168h, such as 30s, 5m or 2h"
    case .size: "a size of at least 64KiB, such as 256MiB"
    case .shardSize: "auto, or a size of at least 64MiB, such as 100GiB"
    case .rate: "a rate from 1MiB/s to 16GiB/s, such as 200MiB/s"
    }
  }

  /// Returns whether `value` is valid. Exactly these values survive `format` and `parse` unchanged.
  package func accepts(_ value: UInt64) -> Bool {
    func isTime(from least: Nanoseconds, to most: Nanoseconds = .seconds(168 * 3600), unit: Nanoseconds = .seconds(1))
      -> Bool
    {
      value >= least.rawValue && value <= most.rawValue && value.isMultiple(of: unit.rawValue)
    }
    return switch domain {
    case .electionTimeout: isTime(from: .milliseconds(100), to: Self.electionTimeoutMax, unit: .milliseconds(1))
    case .replicas: value >= 1 && value <= UInt64(TableLimits.replicasMax)
    case .onOrOff: value <= 1
    case .deadAfter: isTime(from: .seconds(5))
    case .longTime: isTime(from: .seconds(1))
    case .longTimeOrOff: isTime(from: .zero)
    case .size: value >= 64 << 10 && value <= sizeMax
    case .shardSize: value == 0 || value >= 64 << 20 && value <= sizeMax
    case .rate: value >= 1 << 20 && value <= 16 << 30
    }
  }

  /// Parses a value as an operator writes it. Throws the valid values if it is not one of them.
  package func parse(_ text: String) throws(ValueError) -> UInt64 {
    let value: UInt64?
    switch domain {
    case .electionTimeout: value = parseShortTime(text)?.rawValue
    case .replicas: value = UInt64(text)
    case .onOrOff: value = try parseSwitch(text) ? 1 : 0
    case .deadAfter, .longTime: value = parseTime(text)?.rawValue
    case .longTimeOrOff: value = text == "off" ? 0 : Self.positive(parseTime(text)?.rawValue)
    case .size: value = try parseSize(text)
    case .shardSize: value = text == "auto" ? 0 : Self.positive(try? parseSize(text))
    case .rate: value = text.hasSuffix("/s") ? try? parseSize(String(text.dropLast(2))) : nil
    }
    guard let value, accepts(value) else { throw ValueError("expected \(validValues)") }
    return value
  }

  private static func positive(_ value: UInt64?) -> UInt64? { value == 0 ? nil : value }

  package func format(_ value: UInt64) -> String {
    switch domain {
    case .replicas: String(value)
    case .onOrOff: value == 0 ? "off" : "on"
    case .electionTimeout, .deadAfter, .longTime: formatTime(Nanoseconds(value))
    case .longTimeOrOff: value == 0 ? "off" : formatTime(Nanoseconds(value))
    case .size: formatSize(value)
    case .shardSize: value == 0 ? "auto" : formatSize(value)
    case .rate: formatSize(value) + "/s"
    }
  }
}

/// A value for each of some cluster settings.
package struct ClusterSettings: Equatable, Sendable {
  /// Never iterated.
  private var values: [ClusterSetting: UInt64] = [:]

  package init() {}

  /// Nil if the setting is not set.
  package subscript(setting: ClusterSetting) -> UInt64? {
    get { values[setting] }
    set { values[setting] = newValue }
  }

  /// The default number of replicas, if it is set.
  package var replicas: Int? { values[.replicas].map { Int($0) } }
}
