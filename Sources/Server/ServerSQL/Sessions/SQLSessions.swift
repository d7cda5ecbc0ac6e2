import FSAPI
import FSFiber
import FSNode
import FSPGWire
import FSPlacement
import FSPrimitives
import FSRing
import FSSQLCatalog
import FSSQLDecoding
import FSSQLDefinitions
import FSSQLProcedural
import FSSQLSession
import FSSQLSubscriber
import FSSQLSystemCatalog
import FSSQLTypes
import FSServer
import Logging

/// This lane's SQL sessions, each of which is a fiber. It starts them, routes replies and signals to them, and runs the sweeper.
///
/// It also serves the sessions of other lanes that are its guests.
///
/// Invariant: a session is listed until its fiber has finished, so its requests are answered even after its connection has closed.
final class SQLSessions: SessionRunner {
  enum Kind: Int, CaseIterable {
    /// A client of PostgreSQL's protocol.
    case connection
    /// One statement over HTTP or gRPC.
    case statement
    /// The node's own work.
    case service
  }

  /// Why a session could not be started.
  enum StartError: Error, CustomStringConvertible {
    /// The process cannot have another fiber.
    case system(SystemError)
    /// The owner has had too many traps.
    case refused(TrapOwner)

    var description: String {
      switch self {
      case .system(let error): "\(error)"
      case .refused(let owner): TrapLedger.rejection(of: owner).message
      }
    }
  }

  private struct Entry {
    let kind: Kind
    let fiber: SessionFiber
    let key: CancelKey
  }

  let lane: LaneID
  let engine: SQLEngine
  let shared: SharedSessionState
  let subscriptions: SubscriptionService
  private let tracing: Tracing?
  let scheduler: FiberScheduler
  let storageLanes: StorageLanes
  private let lanes: Lanes
  private let helpers: ScanHelpers
  private let trapReporter: TrapReporter
  private let registration: RegistrationScheduler
  private let replicaRules = ReplicaRuleScheduler()
  let expiry: ExpiryScheduler
  let rewrites: RewriteScheduler
  let consumers = ConsumerMonitor()
  private let node: Node
  private let inbox: Inbox
  /// Iterated only where the order does not matter.
  private var entries: [SessionID: Entry] = [:]
  private(set) var guests = GuestList()
  /// The node's catalog generation when `updateDirectoryOfGuests` last passed the directory to the engine.
  private var generationOfGuests: UInt64?
  private var counts = Kind.allCases.map { _ in 0 }
  private var lastID: UInt64 = 0
  private let firstProcessID: Int32
  private let processIDCount: Int32
  private var lastProcessNumber: Int32 = 0
  /// Never iterated.
  private var sessionsByProcessID: [Int32: SessionID] = [:]
  private var sweeper: SessionFiber?
  private var relay: SessionFiber?
  private var launcher: SessionFiber?
  private var nextSweep = Instant.zero

  /// Storage whose session died before it could ask for a sweep is found within this time.
  private static let sweepInterval = Nanoseconds.seconds(300)
  private static let relayRestartPause = Nanoseconds.seconds(1)

  /// A pid starts with the node's number, so it is unique in the cluster: 2000017 is on n2. Each lane has a part of the
  /// range.
  private static let processIDsPerNode: Int32 = 1_000_000

  init(
    ring: Ring, inbox: Inbox, node: Node, lanes: Lanes, shared: SharedSessionState, limits: EdgeLimits,
    tracing: Tracing?, log: Logger
  ) {
    let me = node.settings.me.node
    lane = lanes.own
    self.lanes = lanes
    storageLanes = StorageLanes(node: node, lanes: lanes)
    scheduler = FiberScheduler(ring: ring, lanes: lanes, stacks: StackPool(stackBytes: SQLLimits.stackBytes))
    helpers = ScanHelpers(scheduler, injector: shared.trapInjector)
    trapReporter = TrapReporter(
      ledger: shared.traps, monitor: shared.monitor, endsProcess: shared.testSwitches.hasFatalTraps, log: log)
    registration = RegistrationScheduler(log: log)
    self.node = node
    expiry = ExpiryScheduler(roles: node.roles)
    rewrites = RewriteScheduler(roles: node.roles, log: log)
    self.inbox = inbox
    self.shared = shared
    self.tracing = tracing
    let audit = AuditSink(node: "\(me.host)") { [auditQueue = shared.auditQueue] in
      let number = auditQueue.add($0)
      auditQueue.flush()
      return auditQueue.durability(of: number) == .durable
    }
    processIDCount = Self.processIDsPerNode / Int32(limits.laneCount)
    firstProcessID =
      Int32(me.host.rawValue % 2_000) * Self.processIDsPerNode + Int32(me.lane.index) * processIDCount
    subscriptions = SubscriptionService(
      clusterID: node.settings.clusterID, node: "\(me.host)", filesDirectory: shared.subscriptionFiles,
      loadCipher: { [path = shared.secretKeyFile] in try path.flatMap { try SecretKeys(path: $0) } })
    engine = SQLEngine(
      version: Boot.version, builtIns: SystemCatalog(), definitions: Definitions(), decoding: LogicalDecoding(),
      plpgsql: PLpgSQL(), budget: shared.statementBudget,
      resultCacheBytes: shared.constants.resultCacheBytes / limits.laneCount,
      planCacheBytes: shared.constants.planCacheBytes / limits.laneCount,
      catalogBudget: shared.catalogBudget, nonce: .random(in: .min ... .max), spillDirectory: limits.spillDirectory,
      audit: audit, monitor: shared.monitor,
      autoAnalyze: shared.autoAnalyze, largeValues: shared.constants.largeValues, loads: shared.constants.loads,
      subscriptions: subscriptions, extensionDirectory: shared.extensionDirectory,
      codeCache: shared.codeCache, staleCatalogFaults: shared.staleCatalogFaults,
      validatesStrictly: shared.testSwitches.validatesStrictly, policyEpoch: shared.policyEpoch,
      retainsStorage: node.settings.retiredTablesMax > 0)
  }

  func makeHandlers(_ parts: SQLHandlerParts) -> any SQLHandlers {
    ClientHandlers(parts, node: node, inbox: inbox, sql: self)
  }

  var isOnlyNode: Bool { node.isOnlyNode }

  var count: Int { count(of: .connection) + count(of: .statement) }

  /// The number of sessions, including those whose clients have left.
  func count(of kind: Kind) -> Int { counts[kind.rawValue] }

  /// Starts a session that runs `body`, beginning on the lane. `deliver` is always called on the lane, between steps of the node.
  /// If `body` traps, `owner` is charged.
  func start(
    _ kind: Kind, for owner: TrapOwner, deliver: @escaping (SessionFiber.Message) -> Void,
    _ body: @escaping @Sendable (SessionFiber, SQLEngine, CancelKey) -> Void
  ) throws(StartError) -> SessionFiber {
    guard !shared.traps.refuses(owner) else { throw .refused(owner) }
    let scheduled = ScheduledFiber(queue: scheduler.queue)
    let key = CancelKey(processID: nextProcessID(), secret: .random(in: .min ... .max))
    let fiber = SessionFiber(
      key: key, owner: owner, fiber: scheduled, home: makeSeat(), spans: tracing.map(SessionTracer.init),
      notifyClient: deliver)
    let hook = shared.trapInjector?.hook(for: scheduled) { fiber.owner }
    do throws(SystemError) {
      try scheduler.start(scheduled) { [engine] in
        scheduled.containingTraps(hook: hook) { body(fiber, engine, key) }
        fiber.finish()
      }
    } catch {
      remove(fiber.id)
      throw .system(error)
    }
    scheduled.onTrap = fiber.abandon
    add(fiber, kind)
    return fiber
  }

  /// Opens a session of the node.
  private func makeSeat() -> SessionFiber.Seat {
    lastID += 1
    let id = SessionID(lastID)
    return SessionFiber.Seat(
      lane: lane, id: id, node: GuardedSession(node.localSession(id)), helpers: helpers, sessions: self)
  }

  private func add(_ fiber: SessionFiber, _ kind: Kind) {
    entries[fiber.id] = Entry(kind: kind, fiber: fiber, key: fiber.key)
    sessionsByProcessID[fiber.key.processID] = fiber.id
    counts[kind.rawValue] += 1
  }

  /// Forgets the session of a connection that moves to another lane.
  func release(_ fiber: SessionFiber) {
    shared.moved.add(fiber.key.processID)
    remove(fiber.id)
  }

  /// Continues a session that another lane has released. It keeps its pid and its cancel key.
  func install(_ fiber: SessionFiber, deliver: @escaping (SessionFiber.Message) -> Void) {
    fiber.arrive(at: makeSeat(), notifyClient: deliver)
    add(fiber, .connection)
  }

  /// Opens a session of the node for a session of another lane.
  func admit(_ guest: GuestList.Guest) -> SessionFiber.Seat {
    let seat = makeSeat()
    guests.add(guest, as: seat.id)
    return seat
  }

  /// Closes a guest's session of the node, which rolls back its transactions.
  func release(guest id: SessionID) {
    guests.remove(id)
    inbox.put(.sessionClosed(id))
  }

  /// Runs `body` with the sessions of a lane: at once if it is this one, and otherwise in a later turn of that lane.
  func run(in other: LaneID, _ body: @escaping @Sendable (SQLSessions) -> Void) {
    guard other != lane else { return body(self) }
    lanes.run(in: other) { [shared] _ in body(shared.sessions(of: other)) }
  }

  /// Called by a session that is about to end.
  func finished(_ fiber: SessionFiber) {
    shared.moved.remove(fiber.key.processID)
    remove(fiber.id)
  }

  private func remove(_ id: SessionID) {
    inbox.put(.sessionClosed(id))
    if sweeper?.id == id { sweeper = nil }
    if relay?.id == id { relay = nil }
    if launcher?.id == id { launcher = nil }
    guard let entry = entries.removeValue(forKey: id) else { return }
    counts[entry.kind.rawValue] -= 1
    sessionsByProcessID[entry.key.processID] = nil
  }

  /// Returns a session with the system authority, for the work that `call` runs on behalf of the node.
  static func systemSession(on fiber: SessionFiber, _ engine: SQLEngine) -> SessionState {
    SessionState(engine: engine, host: fiber, authority: .system)
  }

  /// Runs `work` in a session of its own, and then calls `done` once on the lane, with its reply or with the problem of a trap. The
  /// work must leave the lane before it blocks or computes for long. Returns false, and does neither, if no session can be started.
  func call(
    _ kind: Kind = .service, for owner: TrapOwner, _ work: @escaping @Sendable (SessionFiber, SQLEngine) -> Reply,
    then done: @escaping (Reply) -> Void
  ) -> Bool {
    var pending: ((Reply) -> Void)? = done
    func deliver(_ message: SessionFiber.Message) {
      switch message {
      case .replied(let reply): pending.take()?(reply)
      case .trapped(let error): pending.take()?(Reply(Problem(error)))
      default: break
      }
    }
    let fiber = try? start(kind, for: owner, deliver: deliver) { fiber, engine, _ in fiber.reply(work(fiber, engine)) }
    return fiber != nil
  }

  /// Like `call`, for the node's own work with any result. A trap is a failure.
  func compute<Value: Sendable>(
    for owner: TrapOwner, _ work: @escaping @Sendable (SessionFiber, SQLEngine) throws -> Value,
    then done: @escaping (Result<Value, SQLError>) -> Void
  ) -> Bool {
    let outcome = Outcome<Value>()
    return call(for: owner) { fiber, engine in
      let result = Result { try work(fiber, engine) }.mapError { SQLError($0) }
      outcome.result.withLock { $0 = result }
      return Reply(outcome: .done)
    } then: { _ in
      done(outcome.result.withLock { $0 })
    }
  }

  private final class Outcome<Value: Sendable>: Sendable {
    let result = SessionMutex<Result<Value, SQLError>>(.failure(.trapped(afterRequestingCommit: false)))
  }

  private func nextProcessID() -> Int32 {
    repeat {
      lastProcessNumber = lastProcessNumber % (processIDCount - 1) + 1
    } while sessionsByProcessID[firstProcessID + lastProcessNumber] != nil
      || shared.moved.contains(firstProcessID + lastProcessNumber)
    return firstProcessID + lastProcessNumber
  }

  /// Returns how long a session currently waits for the lane.
  func queueDelay(at now: Instant) -> Nanoseconds { scheduler.queue.delay(at: now) }

  func deliver(_ reply: SessionReply, to id: SessionID) {
    (entries[id]?.fiber ?? guests[id]?.fiber)?.deliver(reply, in: lane)
  }

  func cancel(processID: Int32, secret: UInt32) {
    let key = CancelKey(processID: processID, secret: secret)
    entries.values.first { $0.key == key }?.fiber.cancel()
  }

  func processID(of id: SessionID) -> Int32? {
    guard let entry = entries[id] else { return guests[id]?.fiber.key.processID }
    return entry.kind == .service ? nil : entry.key.processID
  }

  func signal(processID: Int32, terminates: Bool) {
    if terminates { shared.moved.terminate(processID) }
    guard let entry = sessionsByProcessID[processID].flatMap({ entries[$0] }), entry.kind != .service else { return }
    if terminates { entry.fiber.terminate(isDisconnected: false) } else { entry.fiber.cancel() }
  }

  func stopAfterTransactions() {
    for entry in entries.values where entry.kind == .connection { entry.fiber.stopAfterTransaction(.nodeStops) }
  }

  func terminate(_ ids: [SessionID]) {
    for id in ids {
      entries[id]?.fiber.terminate(isDisconnected: false)
      if let guest = guests[id] { run(in: guest.homeLane) { $0.terminate([guest.homeID]) } }
    }
  }

  func terminateAll() { for entry in entries.values { entry.fiber.terminate(isDisconnected: false) } }

  // MARK: - The event loop

  func wakeDue() { scheduler.queue.wakeDue() }
  func runNext(at now: Instant) { scheduler.runNext(at: now) }
  func runNextInBackground(at now: Instant) { scheduler.runNextInBackground(at: now) }

  func updateDirectoryOfGuests() {
    guard node.catalogGeneration != generationOfGuests, let guest = guests.anyID else { return }
    generationOfGuests = node.catalogGeneration
    if let directory = node.localSession(guest).takeNewDirectory() { engine.note(directory) }
  }

  func workersCompleted(_ result: Int32, at now: Instant) { scheduler.complete(result, at: now) }
  func receive(_ fiber: any VisitingFiber) { scheduler.install(unsafeDowncast(fiber, to: ScheduledFiber.self)) }

  func releaseUnused(at now: Instant) {
    scheduler.releaseUnused(at: now)
    engine.sweeps.forgetEvictions(endedAt: now)
    if sweeper != nil, engine.sweeps.retained?.exceeds(node.retirementLimits(), at: now) == true { sweep() }
  }

  func stopWorkers() { scheduler.stop() }

  func startBackgroundWork(at now: Instant) {
    shared.clusterTime.withLock { [estimate = node.clusterTime] in $0 = estimate }
    launchSubscriptions()
    registration.startIfDue(node.catalog, isLeader: node.isLeader, at: now, in: self)
    replicaRules.startIfDue(node.catalog, isLeader: node.isLeader, at: now, in: self)
    expiry.startIfDue(node.catalog, isLeader: node.isLeader, at: now, in: self)
    rewrites.startIfDue(node.catalog, isLeader: node.isLeader, in: self)
    consumers.startIfDue(node.catalog, isLeader: node.isLeader, at: now, in: self)
    if node.isLeader, node.catalog.table(named: StorageName.catalog) != nil { sweepIfDue(at: now) }
  }

  /// Called on the first lane when a procedure has changed the record of an online rewrite.
  func surveyRewrites() {
    rewrites.requestSurvey()
    rewrites.startIfDue(node.catalog, isLeader: node.isLeader, in: self)
  }

  func measureClientLoad() -> [ClientLoad] {
    shared.monitor.usage.takeTransactionCounts(limit: ClientLoad.countMax).compactMap { database, count in
      guard let group = node.catalog.table(named: database.catalogName)?.description.colocation else { return nil }
      return ClientLoad(shard: group.parent.shard, transactions: UInt32(clamping: count))
    }
  }

  // MARK: - Traps

  /// Called after a session or one of its helpers has trapped.
  func report(_ trap: ContainedTrap, in fiber: SessionFiber, of owner: TrapOwner) {
    trapReporter.report(trap, of: owner, processID: fiber.key.processID)
  }

  /// Does what a session whose fiber has trapped would have done as it ends. The node rolls back once it is `finished`.
  /// Called on the session's storage lane.
  func cleanUp(after fiber: SessionFiber) {
    engine.forgetSession(processID: fiber.key.processID)
    for entry in entries.values where entry.fiber.parent == fiber.key.processID {
      entry.fiber.terminate(isDisconnected: false)
    }
    if fiber === relay {
      // Its listeners are still waiting.
      relay = startRelay(after: Self.relayRestartPause)
    } else if fiber !== sweeper {
      // The session may have created storage or temporary slots.
      engine.sweeps.requestSurvey()
      sweep()
    }
  }

  // MARK: - Notifications

  /// Makes the relay poll, and starts it if necessary.
  func pollNotifications() {
    if relay == nil { relay = startRelay(after: .zero) }
    relay?.signal()
  }

  private func startRelay(after pause: Nanoseconds) -> SessionFiber? {
    try? start(.service, for: .task("notifications"), deliver: { _ in }) { fiber, engine, _ in
      fiber.sleep(pause)
      fiber.run(NotificationRelay(engine: engine, host: fiber))
    }
  }

  func wakeListener(processID: Int32) {
    if let guest = guests.guest(processID: processID) {
      return run(in: guest.homeLane) { $0.entries[guest.homeID]?.fiber.signal() }
    }
    sessionsByProcessID[processID].flatMap { entries[$0] }?.fiber.signal()
  }

  // MARK: - Subscriptions

  /// Called periodically on the first lane. A cluster that has never had a subscription needs no launcher.
  private func launchSubscriptions() {
    guard launcher == nil, node.catalog.table(named: SubscriptionStore.tableName) != nil else { return }
    launcher = try? start(.service, for: .task("subscriptions"), deliver: { _ in }) {
      [subscriptions] fiber, engine, _ in
      SubscriptionLauncher(subscriptions, engine: engine, host: fiber, spawn: fiber.startService).run()
    }
  }

  // MARK: - Sweeping

  /// Called periodically on the leader of the system shard, while the cluster has SQL tables.
  private func sweepIfDue(at now: Instant) {
    // A backup can include unused storage, which only a survey finds. So one is due when the restore ends.
    guard node.catalog.table(named: StorageName.restoreMarker) == nil else {
      nextSweep = now
      return
    }
    guard now >= nextSweep else { return }
    nextSweep = now + Self.sweepInterval
    engine.sweeps.requestSurvey()
    sweep()
  }

  /// Makes the sweeper run until nothing is left to remove.
  func sweep() {
    if sweeper == nil {
      sweeper = try? start(.service, for: .task("maintenance"), deliver: { _ in }) { fiber, engine, _ in
        fiber.leaveLane()
        let sweeper = Maintenance(engine: engine, host: fiber)
        while fiber.waitForSignal() {
          repeat { fiber.sleep(.seconds(1)) } while fiber.interruption == nil && sweeper.run()
        }
      }
    }
    sweeper?.signal()
  }
}
