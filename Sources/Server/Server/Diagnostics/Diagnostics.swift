import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSRing
import FSTransport
import Logging

/// The optional parts of `GET /v1/diagnostics`.
package struct DiagnosticsQuery: Equatable, Sendable {
  /// The keys of busy and locked rows, which are row data.
  var includesKeys = false
  /// The settings and the recent log lines.
  var includesDetails = false
}

/// Keeps the node's recent history, and renders `GET /v1/diagnostics` from local state (Docs/Decisions/0064). It only
/// measures; `fscluster doctor` draws the conclusions.
final class Diagnostics {
  private let configuration: ServerConfiguration
  private let node: Node
  private let ring: Ring
  private let logFiles: LogFiles
  private let certificates: Certificates
  private let stalls: StallMonitor
  private let diskSpace: DiskSpace
  private let passwords: Passwords
  private let startedAt: Instant
  private var history = ActivityHistory()
  private var problems: [String] = []
  private(set) var applyDelays = ApplyDelayMonitor()
  let profiler: Profiler
  /// Nil unless the server is the whole process.
  var recentLog: RecentLog?

  init(
    _ configuration: ServerConfiguration, node: Node, ring: Ring, logFiles: LogFiles, certificates: Certificates,
    stalls: StallMonitor, diskSpace: DiskSpace, passwords: Passwords
  ) {
    self.configuration = configuration
    self.node = node
    self.ring = ring
    self.logFiles = logFiles
    self.certificates = certificates
    self.stalls = stalls
    self.diskSpace = diskSpace
    self.passwords = passwords
    startedAt = ring.now()
    profiler = Profiler(node: configuration.node, ring: ring)
  }

  /// Sets the problems that no other part of the report shows.
  func observe(problems: [String]) { self.problems = problems }

  /// Call about once a second in each lane.
  func observeApplyDelays(at now: Instant, log: Logger) {
    let backlogs = node.applyBacklogs(ageMin: ApplyDelayMonitor.ageMin, countMax: ApplyDelayMonitor.backlogsMax)
    applyDelays.observe(backlogs, at: now, log: log)
  }

  /// Returns this lane's part of the node's history.
  func totals(_ counters: EdgeCounters) -> ActivityHistory.Totals {
    let statistics = node.statistics
    return ActivityHistory.Totals(
      requests: statistics.requests, commits: statistics.transactionsCommitted, aborts: statistics.transactionsAborted,
      reads: counters.latencies[Int(RequestKind.read.rawValue)],
      writes: counters.latencies[Int(RequestKind.write.rawValue)],
      logWrites: logFiles.writeTimes)
  }

  /// Call about once a second in lane 0, with the totals and the lock waiters of each lane.
  func observe(_ lanes: [(totals: ActivityHistory.Totals, lockWaiters: Int)], at now: Instant) {
    history.observe(lockWaiters: lanes.reduce(0) { $0 + $1.lockWaiters }, at: now) {
      lanes.reduce(into: ActivityHistory.Totals(cpuNanoseconds: ProcessUsage.cpuNanoseconds())) { $0.add($1.totals) }
    }
  }

  static func merge(_ reports: [[UInt8]]) -> [UInt8] {
    LaneReports.merge(
      reports, sums: ["data_bytes", "retained_bytes", "requests_per_second"],
      minima: ["available_bytes"], maxima: ["pending_write_ms"])
  }

  /// Returns this lane's part of the members from which `GET /v1/warnings` is derived.
  func workload(_ clients: any ClientWorkload) -> [UInt8] {
    var json = startReport(clients)
    node.addWorkload(to: &json, clients)
    return json.finish()
  }

  private func startReport(_ clients: any ClientWorkload) -> JSONObjectWriter {
    var json = JSONObjectWriter()
    json.add("node", configuration.node.description)
    json.add("disk", json: disk(at: ring.now()))
    if node.settings.me.node.isHost, let user = clients.mostSessions { json.add("most_sessions", json: user) }
    if node.settings.me.node.isHost, let user = clients.mostMemory { json.add("most_sql_memory", json: user) }
    if case let failing = clients.failingSubscriptions, !failing.isEmpty { json.add("failing_subscriptions", failing) }
    if case let failing = clients.failingExpiry, !failing.isEmpty { json.add("failing_expiry", failing) }
    if case let troubled = clients.troubledRewrites, !troubled.isEmpty { json.add("troubled_rewrites", troubled) }
    if case let lost = clients.lostConsumers, !lost.isEmpty { json.add("lost_consumers", lost) }
    if node.settings.me.node.isHost, case let failed = node.catalog.backupResults.filter({ $0.failure != nil }),
      !failed.isEmpty
    {
      json.add("failed_backups", failed.prefix(20).map(\.json))
    }
    if case let stuck = node.stuckClientLeases, !stuck.isEmpty { json.add("stuck_leases", stuck) }
    if let clock = ClockReport(node: node).problem { json.add("wrong_clock", json: clock) }
    if case let delays = applyDelays.json, !delays.isEmpty { json.add("apply_delays", delays) }
    if case let traps = clients.containedTraps, !traps.isEmpty { json.add("contained_traps", traps) }
    if case let evicted = clients.evictedTables, !evicted.isEmpty { json.add("evicted_tables", evicted) }
    if node.settings.me.node.isHost, case let failing = passwords.failingLogins, !failing.isEmpty {
      json.add("failing_logins", failing)
    }
    return json
  }

  /// Returns this lane's part of the report.
  func report(_ query: DiagnosticsQuery, _ clients: any ClientWorkload) -> [UInt8] {
    let now = ring.now()
    var json = startReport(clients)
    json.add("version", node.settings.version)
    json.add("uptime_ms", (now - startedAt).rawValue / 1_000_000)
    json.add("resident_bytes", ProcessUsage.residentBytes())
    json.add("problems", problems + (node.corruptReplicas > 0 ? ["it has corrupt replicas that await repair"] : []))
    node.addDiagnostics(to: &json, includesKeys: query.includesKeys, clients)
    json.add("stalls", stalls.recentStalls(at: now, lane: node.settings.me.node.lane))
    guard node.settings.me.node.isHost else { return json.finish() }
    json.add("certificates", certificates.current.firstToExpire.map { self.json($0.kind, $0.certificate) })
    json.add("history", Array(history.intervals))
    if query.includesDetails {
      json.add("settings", configuration.text)
      json.add("log", recentLog?.lines ?? [])
    }
    return json.finish()
  }

  /// This lane's data, and the space that the node has left according to this lane.
  var space: (dataBytes: UInt64, availableBytes: UInt64?) { (node.diskStatus.data, diskSpace.availableBytes) }

  private func disk(at now: Instant) -> [UInt8] {
    var json = JSONObjectWriter()
    json.add("shortage", node.health.shortage?.rawValue)
    json.add("data_bytes", node.diskStatus.data)
    if let bytes = diskSpace.availableBytes { json.add("available_bytes", bytes) }
    json.add("pending_write_ms", logFiles.pendingWriteTime(at: now).rawValue / 1_000_000)
    return json.finish()
  }

  private func json(_ kind: NodeCredentials.Kind, _ certificate: Certificate) -> [UInt8] {
    let now = wallTime() / 1_000_000_000
    var json = JSONObjectWriter()
    json.add("kind", kind.rawValue)
    json.add("state", certificate.state(at: now).rawValue)
    json.add("expiry", certificate.describeExpiry(at: now))
    return json.finish()
  }
}
