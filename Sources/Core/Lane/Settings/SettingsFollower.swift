import FSEncoding
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// A setting that a node's file, environment or flags name.
package struct ConfiguredSetting: Equatable, Sendable {
  package let name: String
  package let value: String
  /// Only the file is inherited by joining nodes. The other sources belong to whatever starts the process.
  package let isFromFile: Bool

  package init(name: String, value: String, isFromFile: Bool) {
    self.name = name
    self.value = value
    self.isFromFile = isFromFile
  }
}

/// Applies the cluster settings in the catalog to the lane's settings. Every lane has a replica of the catalog, so a change reaches
/// a node that was down, or that joins, like any other entry.
///
/// Invariant: between turns, each setting has the cluster's value if that is set, and otherwise the value that the node started with.
/// The election timeout may be longer, because the cluster cannot change a value with which it elects no leader: it is at least the
/// value in the node's configuration, and it is the longest possible one for a while after elections have kept failing.
package final class SettingsFollower {
  /// Long enough for an operator to change the setting.
  private static let fallbackTime = Nanoseconds.seconds(60)

  private let lane: Lane
  private let liveness: Liveness
  private let quarantine: QuarantineKeeper

  /// The values from the node's own configuration, or the defaults.
  private var own = ClusterSettings()
  /// Nil before the first turn.
  private var applied: ClusterSettings?
  /// The generation of the catalog that `applied` matches.
  package private(set) var catalogSeen = UInt64.max
  private var electionWatch = ElectionWatch()
  /// Until when the longest election timeout is in effect. Nil if it is not.
  private var fallbackEndsAt: Instant?

  package init(lane: Lane, liveness: Liveness, quarantine: QuarantineKeeper) {
    self.lane = lane
    self.liveness = liveness
    self.quarantine = quarantine
    for setting in ClusterSetting.allCases { own[setting] = lane.settings.value(of: setting) }
  }

  /// Call it when a snapshot has replaced the catalog, whose generation then starts again.
  func forgetCatalog() { catalogSeen = .max }

  package func followCatalog() {
    catalogSeen = lane.catalog.generation
    let stored = lane.catalog.clusterSettings
    guard stored != applied else { return }
    for setting in ClusterSetting.allCases where stored[setting] != applied?[setting] {
      if setting == .electionTimeout { fallbackEndsAt = nil }
      if let value = wantedValue(of: setting, stored: stored) { lane.settings.set(setting, to: value) }
      let value = setting.format(valueInEffect(setting))
      let configured = lane.settings.configuredValue(of: setting)
      lane.effects.notices.append(
        .settingChanged(setting, value: value, overrides: configured == value ? nil : configured))
    }
    applied = stored
    liveness.intervalChanged()
    quarantine.update()
  }

  private func wantedValue(of setting: ClusterSetting, stored: ClusterSettings) -> UInt64? {
    guard let value = stored[setting], let ownValue = own[setting] else { return stored[setting] ?? own[setting] }
    let isLowerBound = setting == .electionTimeout && lane.settings.configuredValue(of: setting) != nil
    return isLowerBound ? max(value, ownValue) : value
  }

  // MARK: - Failing elections

  /// Begins or ends the fallback to the longest election timeout. Call it with the node heartbeats.
  package func reviewElections() {
    let raft = lane.system.raft
    if electionWatch.observe(term: raft.term, commitIndex: raft.commitIndex, at: lane.now) {
      if beginFallback() { lane.effects.notices.append(.electionsFailing) }
    } else if let end = fallbackEndsAt, lane.now >= end {
      fallbackEndsAt = nil
      if let value = wantedValue(of: .electionTimeout, stored: lane.catalog.clusterSettings) {
        setElectionTimeout(Nanoseconds(value))
      }
    }
  }

  /// Returns false, without an effect, if the timeout is the longest already.
  @discardableResult package func beginFallback() -> Bool {
    guard lane.fault == nil, lane.settings.raft.electionTimeoutMin < ClusterSetting.electionTimeoutMax else {
      return false
    }
    fallbackEndsAt = lane.now + Self.fallbackTime
    setElectionTimeout(ClusterSetting.electionTimeoutMax)
    return true
  }

  private func setElectionTimeout(_ timeout: Nanoseconds) {
    lane.settings.set(.electionTimeout, to: timeout.rawValue)
    liveness.intervalChanged()
    quarantine.update()
  }

  /// Describes the fallback while it lasts.
  package var problem: String? {
    guard fallbackEndsAt != nil else { return nil }
    return "elections kept failing, so it uses the longest election timeout for a minute. If the network is slow, "
      + "run `fscluster settings set election-timeout 2s`"
  }

  // MARK: - Values in effect

  /// Returns the value with which the lane's components work.
  package func valueInEffect(_ setting: ClusterSetting) -> UInt64 {
    if let value = lane.settings.value(of: setting) ?? lane.catalog.clusterSettings[setting] { return value }
    return setting == .replicas ? UInt64(TableDescription.defaultReplicas) : 0
  }
}

extension NodeSettings {
  /// Returns nil for a setting that its users read from the catalog.
  package func value(of setting: ClusterSetting) -> UInt64? {
    switch setting {
    case .electionTimeout: raft.electionTimeoutMin.rawValue
    case .balance: placement.balances ? 1 : 0
    case .deadAfter: placement.deadAfter.rawValue
    case .databaseShardSize: placement.databaseBytesMax ?? 0
    case .catchUpRate: limits.snapshotBytesPerSecond
    case .historyRetention: historyRetention.rawValue
    case .changeRetention: changes.retention.rawValue
    case .changeRetentionSize: changes.retainedBytesMax
    case .transactionTimeout: transactions.timeout.rawValue
    case .transactionIdleTimeout: transactions.idleTimeout.rawValue
    case .transactionSize: UInt64(transactions.writtenBytesMax)
    case .idleInTransactionSessionTimeout: sqlIdleInTransactionTimeout.rawValue
    case .idleSessionTimeout: sqlIdleTimeout.rawValue
    case .replicas, .requireEncryption: nil
    }
  }

  fileprivate mutating func set(_ setting: ClusterSetting, to value: UInt64) {
    switch setting {
    case .electionTimeout: updateRunningGroups { $0.setElectionTimeout(Nanoseconds(value)) }
    case .balance: placement.balances = value != 0
    case .deadAfter: placement.deadAfter = Nanoseconds(value)
    case .databaseShardSize: placement.databaseBytesMax = value == 0 ? nil : value
    case .catchUpRate: limits.setCatchUpRate(value)
    case .historyRetention: historyRetention = Nanoseconds(value)
    case .changeRetention: changes.retention = Nanoseconds(value)
    case .changeRetentionSize: changes.retainedBytesMax = value
    case .transactionTimeout: transactions.timeout = Nanoseconds(value)
    case .transactionIdleTimeout: transactions.idleTimeout = Nanoseconds(value)
    case .transactionSize: transactions.writtenBytesMax = Int(clamping: value)
    case .idleInTransactionSessionTimeout: sqlIdleInTransactionTimeout = Nanoseconds(value)
    case .idleSessionTimeout: sqlIdleTimeout = Nanoseconds(value)
    case .replicas, .requireEncryption: break
    }
  }

  package func configuredValue(of setting: ClusterSetting) -> String? {
    configured.first { $0.name == setting.name }?.value
  }

  /// The settings that a joining node copies into its own file, as a JSON object.
  package var inheritedJSON: [UInt8] {
    var json = JSONObjectWriter()
    for setting in configured where setting.isFromFile { json.add(setting.name, setting.value) }
    return json.finish()
  }
}
