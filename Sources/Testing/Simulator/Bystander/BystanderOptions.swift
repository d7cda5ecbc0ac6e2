import FSJournal
import FSNode
import FSPrimitives
import FSStore

/// The parameters of one run of `simulate --bystander` (Docs/Decisions/0287).
package struct BystanderOptions: Sendable {
  package var operation: LargeOperation
  /// The time that the disk takes for one read, in milliseconds.
  package var pageReadMilliseconds: UInt64 = 1
  /// The size of each node's page cache, in MiB. The large table grows with it.
  package var cacheMebibytes = 8

  package init(_ operation: LargeOperation) { self.operation = operation }

  /// The delay of each message between two nodes.
  static let networkDelay = Nanoseconds.microseconds(200)
  /// The large table and its indexes take at least this many times the cache.
  static let dataPerCache = 5

  var pageRead: Nanoseconds { .milliseconds(pageReadMilliseconds) }
  var cachePages: Int { (cacheMebibytes << 20) / Store.pageBytes }
  /// The rows of the large table. Each takes about 1.4 KiB, with its index entries.
  var rowCount: Int { cacheMebibytes * 3_750 }

  /// How much longer than alone a statement of the bystander may take. A slower disk has no such bound.
  var extraWaitMax: Nanoseconds? { pageReadMilliseconds <= 1 ? .milliseconds(20) : nil }
  /// How long an entry may be committed on a replica without being applied, and how many such entries there may be.
  var backlogAgeMax: Nanoseconds { .milliseconds(100 * max(10, pageReadMilliseconds)) }
  static let backlogEntriesMax: UInt64 = 256

  /// The words of the command line that differ from the defaults.
  var arguments: [String] {
    let usual = BystanderOptions(operation)
    var words = ["--bystander \(operation.rawValue)"]
    if pageReadMilliseconds != usual.pageReadMilliseconds { words.append("--page-read-ms \(pageReadMilliseconds)") }
    if cacheMebibytes != usual.cacheMebibytes { words.append("--cache-mib \(cacheMebibytes)") }
    return words
  }

  // MARK: - The settings of a server

  /// The value of `log-limit`. A follower needs a snapshot only after it has missed half of the log.
  private var logBytesMax: UInt64 { operation == .snapshotCatchUp ? 32 << 20 : 1 << 30 }

  /// Changes the defaults of `NodeSettings` as a server with its default configuration does.
  func apply(to settings: inout NodeSettings) {
    settings.servesSQLTables = true
    settings.historyRetention = .seconds(10)
    settings.limits.setLogLimit(logBytesMax)
    settings.limits.windowBytes = min(settings.limits.windowBytes, journalSettings.waitingBytesMax / 4)
  }

  var storeLimits: StoreLimits {
    var limits = StoreLimits(framesMax: cachePages, pagesMax: 1 << 22)
    limits.growPages = 256
    return limits
  }

  var journalSettings: JournalSettings {
    var settings = JournalSettings()
    settings.segmentBytes = min(8 << 20, logBytesMax / 16)
    settings.logBytesMax = logBytesMax
    settings.reserveBytes = logBytesMax / 8
    settings.segmentsReserved = 3
    settings.waitingBytesMax = Int(logBytesMax / 16)
    return settings
  }
}

extension Traits {
  /// Leaves three nodes with one lane each, at the newest cluster version, without faults and without other clients.
  mutating func removeDisturbances() {
    initialVoters = 3
    lanes = 1
    clients = 0
    hasChurn = false
    changesCores = false
    hasPlacement = false
    hasTargetedCrashes = false
    appliesSlowly = false
    isBusy = false
    resizesCaches = false
    upgradedAt = .zero
  }
}
