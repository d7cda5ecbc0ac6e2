import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSServer
import FSTables

/// Measures the replication slots, and finds the consumers of changes that cannot continue (Docs/Decisions/0241).
///
/// It runs on the leader of the system shard and stores nothing. A loss follows from the consumer's position and from what the shards
/// retain, so every leader finds it again until the consumer is dropped or has restarted.
final class ConsumerMonitor {
  /// The raw values label the metric.
  private enum Kind: String, CaseIterable { case slot, backup, bookmark }

  private struct Survey: Sendable {
    var slots: [SlotStatus] = []
    /// Those of backups and of feeds.
    var lostSubscriptions: [Subscription] = []
  }

  /// A restore or a promotion can leave lost slots, which have no subscription that would reveal them.
  private struct Examined: Equatable {
    let nextTable: TableID
    let rejectsClientWrites: Bool
  }

  private var latest = Survey()
  /// The state of the catalog when the last survey began. Nil if another one is needed in any case.
  private var examined: Examined?
  private var isRunning = false
  private var nextRun = Instant.zero

  private static let interval = Nanoseconds.seconds(5)
  /// The pause after a survey is at least this many times as long as the survey, up to `pauseMax`.
  private static let restFactor: UInt64 = 10
  private static let pauseMax = Nanoseconds.seconds(60)
  private static let timeout = Nanoseconds.seconds(10)

  /// Called once a second. A cluster without consumers is left idle.
  func startIfDue(_ catalog: Catalog, isLeader: Bool, at now: Instant, in sessions: SQLSessions) {
    guard isLeader else {
      latest = Survey()
      examined = nil
      return
    }
    let hasConsumers =
      !latest.slots.isEmpty || !latest.lostSubscriptions.isEmpty
      || catalog.subscriptions.contains(where: Self.isWatched)
    if hasConsumers { examined = nil }
    let state = Examined(nextTable: catalog.nextTable, rejectsClientWrites: catalog.rejectsClientWrites)
    let mayHaveSlots = catalog.table(named: StorageName.catalog) != nil && !catalog.rejectsClientWrites
    guard !isRunning, now >= nextRun, examined != state, hasConsumers || mayHaveSlots else { return }
    examined = state
    let result = SessionMutex<(survey: Survey, pause: Nanoseconds)?>(nil)
    isRunning = sessions.call(for: .task("consumers")) { fiber, engine in
      let session = SQLSessions.systemSession(on: fiber, engine)
      defer { session.timer.stop() }
      let slots = mayHaveSlots ? engine.decoding.slots(for: session) : nil
      let start = fiber.now
      if let survey = try? ConsumerMonitor.survey(slots, session.node) {
        let rest = Nanoseconds(ConsumerMonitor.restFactor * (fiber.now - start).rawValue)
        result.withLock { $0 = (survey, min(rest, ConsumerMonitor.pauseMax)) }
      }
      return Reply(outcome: .done)
    } then: { [self] _ in
      isRunning = false
      // While a shard is unavailable, the last result stays.
      guard let (survey, pause) = result.withLock({ $0 }) else { return examined = nil }
      latest = survey
      nextRun = max(nextRun, now + pause)
    }
    if !isRunning { examined = nil }
    nextRun = now + Self.interval
  }

  /// The link to a standby reports its own problems, and a feed that has a temporary subscription gets its own error.
  private static func isWatched(_ subscription: Subscription) -> Bool {
    !subscription.isTemporary && subscription.name != LinkRecord.subscription
  }

  private static func survey(_ slots: (any SlotCommands)?, _ node: NodeClient) throws -> Survey {
    var survey = Survey()
    node.startStatementTimer(timeout: timeout)
    survey.slots = try slots?.list(checksRetention: true) ?? []
    var suspects: [Subscription] = []
    for subscription in try node.readRetention().subscriptions where isWatched(subscription) && !subscription.isForSlot
    {
      node.startStatementTimer(timeout: timeout)
      if try node.backlog(of: subscription.name, after: subscription.cursor) == nil { suspects.append(subscription) }
    }
    // A consumer that has moved on meanwhile may have released those changes itself.
    survey.lostSubscriptions = try suspects.isEmpty ? [] : node.readRetention().subscriptions.filter(suspects.contains)
    return survey
  }

  // MARK: - Reports

  private static func kind(of subscription: Subscription) -> Kind {
    subscription.name.hasPrefix("backup-") ? .backup : .bookmark
  }

  /// A JSON object for each consumer that cannot continue.
  var lostConsumers: [[UInt8]] {
    func json(_ kind: Kind, _ name: String, _ field: String, _ value: String) -> [UInt8] {
      var json = JSONObjectWriter()
      json.add("kind", kind.rawValue)
      json.add("name", name)
      json.add(field, value)
      return json.finish()
    }
    let slots = latest.slots.filter { $0.isLost }.map { json(.slot, $0.name, "database", $0.database.name) }
    return slots + latest.lostSubscriptions.map { json(Self.kind(of: $0), $0.name, "owner", $0.owner) }
  }

  func addMetrics(to page: inout Exposition) {
    let kinds: [Kind] = latest.slots.filter { $0.isLost }.map { _ in .slot } + latest.lostSubscriptions.map(Self.kind)
    page.gauge(
      "lost_consumers", "Consumers whose changes were discarded. Only the system shard's leader counts them.",
      by: Kind.allCases.map { kind in ("kind=\"\(kind.rawValue)\"", UInt64(kinds.count { $0 == kind })) })
    // The name of a slot needs no escapes.
    let sizes = latest.slots.compactMap { slot in slot.backlog.map { (label: "slot=\"\(slot.name)\"", size: $0) } }
    page.gauge(
      "replication_slot_lag_bytes", "The stored changes that a slot's consumer has not confirmed.",
      by: sizes.map { ($0.label, $0.size.bytes) })
    page.gauge(
      "replication_slot_safe_bytes", "The changes that a slot's fullest shard can take before the slot is lost.",
      by: sizes.map { ($0.label, UInt64(clamping: $0.size.safeBytes)) })
  }
}
