import FSAPI
import FSFiber
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLDecoding
import FSSQLDefinitions
import FSSQLProcedural
import FSSQLSession
import FSSQLStorage
import FSSQLSystemCatalog
import FSSQLTypes
import FSTables

/// The clients that run SQL, and the storage sweeper. This file schedules them; `SQLWorkload` has the statements and the checks.
final class SQLClients: ScriptedClient {
  private var coroutines: [Coroutine] = []
  private let stacks = StackPool(stackBytes: SQLLimits.stackBytes)
  private var connections: [SQLConnection] = []
  /// The engine of each machine's current process. Never iterated.
  private var engines: [Int: (generation: UInt64, engine: SQLEngine)] = [:]
  private var lastSession: UInt64 = 0
  private lazy var workload = SQLWorkload(self, log: log)
  private lazy var access = AccessWorkload(self, log: log)
  private lazy var leases = LeaseWorkload(self)
  private(set) lazy var shards = SQLShards(self)
  private(set) lazy var workers = TableWorkers(self)
  /// Nil if all tables start in the database's group.
  private(set) lazy var groups: TableGroups? = world.traits.groupsTables ? TableGroups(self) : nil
  /// Nil unless the focus is `clocks`. In other runs, the nodes never read a wall clock.
  private(set) lazy var wallClocks: WallClocks? = focus == .clocks ? WallClocks(self) : nil
  private let log: TransferLog
  private(set) var isStopped = false
  private var hasSchema = false
  /// The last error that has ended the work of a session, and its time.
  private var lastFailure: (error: SQLError, time: Instant)?

  private static let clients = 4

  var isActive: Bool { !world.isHealing && !isStopped }
  var focus: SQLFocus { world.traits.focus }

  /// Whether sessions have the limits of a server, instead of small ones that the seed chooses.
  var hasServerLimits: Bool { world.options.bystander != nil }

  var spreadsSessions: Bool {
    world.traits.lanes > 1 && world.options.spreadsSessions ?? (world.options.seed % 89 % 2 == 0)
  }

  /// Whether faults are suppressed. Creating the schema takes seconds, and retries could use up a short run.
  var isPreparing: Bool { focus != .mixed && !hasSchema && isActive }

  /// The cluster's role, as far as its clients know.
  var phase: LinkRecord.Phase { world.site?.record.phase ?? .primary }

  init(_ world: Simulation, log: TransferLog) {
    self.log = log
    super.init(world)
  }

  func start() {
    watchConnections()
    wallClocks?.start()
    if focus == .planned { workload.planned.requestChanges() } else { shards.start() }
    spawn(after: .milliseconds(900)) { [self] coroutine in
      // The second cluster must stay empty until it is linked.
      while isActive, world.clusterID != "00", world.site?.record.peer == nil { sleep(.milliseconds(500), coroutine) }
      while isActive, phase == .primary, !connected(coroutine, createSchema) {
        sleep(.milliseconds(200), coroutine)
      }
      hasSchema = true
      guard focus != .clientLeases else { return leases.start() }
      for number in 0..<Self.clients { spawn(after: .zero) { [self] in runClient(number, $0) } }
      if focus == .mixed || focus == .access { callRowAPI() }
      workload.fences?.callRowAPI()
      workload.rewrites?.start()
      // The slot of `RewriteWorkload` can retain replaced storage until the final checks drop it.
      while isActive { _ = sweep(coroutine, completes: focus != .rewrites, while: { isActive }) }
    }
  }

  private func createSchema(_ connection: SQLConnection) throws(SQLError) {
    guard focus != .clientLeases else { return try leases.createSchema(connection) }
    // This stores an access policy. After a pause, a statement would renew its lease on that policy before it reads anything.
    if focus != .pauses || !isActive { try access.enableAuditing(connection) }
    try workload.createSchema(connection)
  }

  /// A commit on a removed node cannot be interrupted, and its intents can delay a split until its request has timed out.
  func waitForRemovedNodes() {
    wait(for: "the SQL sessions of removed nodes have ended", within: .seconds(40)) {
      connections.allSatisfy { connection in world.members.contains { $0 === connection.machine } }
    }
  }

  /// Whether a session still waits for the reply to a request that it had sent by this time.
  func hasRequest(sentBy time: Instant) -> Bool { connections.contains { $0.waitingSince <= time } }

  func waitForClients() { waitForCoroutines(until: "all SQL sessions have ended", within: .seconds(90)) }

  /// Most coroutines repeat their work after an error, so a violation reports the last error since the wait began.
  private func waitForCoroutines(until goal: String, within limit: Nanoseconds) {
    lastFailure = nil
    wait(for: "\(goal). \(lastFailureText)", within: limit) { coroutines.allSatisfy(\.isFinished) }
  }

  private var lastFailureText: String {
    guard let (error, time) = lastFailure else { return "No session has failed meanwhile." }
    return "The last error, at \(time), was \(error.state.code) \(error.message) (\(error.detail ?? "no detail"))."
  }

  /// Waits for the clients, and makes the final checks.
  func finish() {
    waitForClients()
    spawn(after: .zero) { [self] coroutine in
      while !isStopped, !connected(coroutine, createSchema) { sleep(.milliseconds(200), coroutine) }
      guard focus != .clientLeases else { return leases.checkAtTheEnd(coroutine) }
      while !isStopped, let rewrites = workload.rewrites, !connected(coroutine, rewrites.finish) {
        sleep(.milliseconds(200), coroutine)
      }
      while !isStopped, !sweep(coroutine, while: { false }) {}
      while !isStopped, !connected(coroutine, workload.checkAtTheEnd) { sleep(.milliseconds(200), coroutine) }
      while !isStopped, !connected(coroutine, access.checkAtTheEnd) { sleep(.milliseconds(200), coroutine) }
      // This comes last, because it stores its result.
      while !isStopped, let rewrites = workload.rewrites, !connected(coroutine, rewrites.checkIntegrity) {
        sleep(.milliseconds(200), coroutine)
      }
    }
    guard focus != .clientLeases else {
      return waitForCoroutines(until: "all leases have expired", within: .seconds(20))
    }
    // The sweeper waits 60 seconds for an abandoned index build, and 95 for the pin of a standby's copy whose release was lost.
    waitForCoroutines(until: "unused storage is removed and the SQL tables are read", within: .seconds(180))
  }

  /// Waits until this standby has the rows that the primary had in its final check.
  func compareWithPrimary() {
    spawn(after: .zero) { [self] coroutine in
      var isEqual = false
      while !isStopped, !isEqual {
        sleep(.milliseconds(200), coroutine)
        _ = connected(coroutine) { (connection) throws(SQLError) in isEqual = try workload.matchesPrimary(connection) }
      }
    }
    waitForCoroutines(until: "the standby has the SQL tables of the primary", within: .seconds(60))
  }

  private func callRowAPI() {
    guard isActive else { return }
    after(.milliseconds(random.below(100)), callRowAPI)
    if phase == .primary { workload.conversions.callRowAPI() }
  }

  /// Ends all coroutines. From now on, nothing blocks.
  override func stop() {
    isStopped = true
    while let coroutine = coroutines.popLast() { coroutine.resume() }
    super.stop()
  }

  func deliver(_ reply: SessionReply, to id: SessionID) { connections.first { $0.id == id }?.receive(reply) }

  /// The other sessions continue, as if their node had been paused before it could end them.
  func terminateSome(_ ids: [SessionID]) {
    for connection in connections where ids.contains(connection.id) && random.chance(1, outOf: 2) {
      connection.terminate()
    }
  }

  /// Called by a coroutine.
  func sleep(_ duration: Nanoseconds, _ coroutine: Coroutine) {
    guard !isStopped else { return }
    after(duration, coroutine.resume)
    coroutine.suspend()
  }

  /// Runs `body` concurrently, in a new session. Nil means any node.
  func inAnotherSession(on machine: Machine? = nil, _ body: @escaping (SQLConnection) throws(SQLError) -> Void) {
    spawn(after: .zero) { [self] coroutine in _ = connected(coroutine, to: machine, body) }
  }

  func spawn(after pause: Nanoseconds, _ body: @escaping (Coroutine) -> Void) {
    weak var this: Coroutine?
    let coroutine = Coroutine(stacks: stacks) { this.map(body) }
    this = coroutine
    coroutines.removeAll(where: \.isFinished)
    coroutines.append(coroutine)
    after(pause, coroutine.resume)
  }

  /// Lets sessions notice that their process has ended. Some clients disconnect, and in the end all those of removed nodes.
  private func watchConnections() {
    for connection in connections where !isPreparing && focus != .planned {
      if world.isHealing ? !world.members.contains(where: { $0 === connection.machine }) : random.chance(1, outOf: 100)
      {
        connection.terminate()
      }
      if connection.isLost { connection.wake() }
    }
    after(.milliseconds(100), watchConnections)
  }

  private func runClient(_ number: Int, _ coroutine: Coroutine) {
    let accessPeriod: UInt64? = focus == .mixed ? 15 : focus == .access ? 6 : nil
    while isActive {
      sleep(.milliseconds(50), coroutine)
      _ = connected(coroutine, to: chooseMachine(forClient: number)) { (connection) throws(SQLError) in
        while isActive, connection.isUsable, !random.chance(1, outOf: focus == .mixed ? 30 : 12) {
          if spreadsSessions { connection.followLeadingLane() }
          do throws(SQLError) {
            if phase == .primary, let accessPeriod, random.chance(1, outOf: accessPeriod) {
              try access.act(connection)
            } else {
              try groups?.act(connection)
              try workload.act(connection)
            }
          } catch { check(error) }
          sleep(choosePause(), coroutine)
        }
      }
    }
  }

  /// With a focus, half of the clients go to a leader, where sessions read and lock directly. The others avoid paused nodes, so
  /// that they can write while such a leader is paused. Nil means any node.
  private func chooseMachine(forClient number: Int) -> Machine? {
    guard focus != .mixed else { return nil }
    // Only a lane that does not lead the catalog's shard has a lease.
    if number % 2 == 0, focus != .leases { return shards.someLeader() }
    return someRunningMachine()
  }

  func someRunningMachine() -> Machine? {
    let running = world.machines.filter { $0.node?.isReady == true && !world.isPaused($0) }
    return running.isEmpty ? nil : pick(running)
  }

  private func choosePause() -> Nanoseconds {
    let longPause: UInt64 = focus == .mixed ? 600 : 120
    guard phase == .primary || focus.readsSnapshots else { return .milliseconds(random.below(5 * longPause)) }
    return .milliseconds(random.below(random.chance(1, outOf: 2) ? 5 : longPause))
  }

  /// Sweeps and registers on one node until `continues` is false and, if it `completes`, nothing is left.
  /// Returns false if the node was lost.
  private func sweep(_ coroutine: Coroutine, completes: Bool = true, while continues: () -> Bool) -> Bool {
    var isComplete = false
    _ = connected(coroutine) { connection in
      let sweeper = StorageSweeper(engine: connection.engine, host: connection)
      var rounds = 0
      repeat {
        sleep(.milliseconds(700), coroutine)
        // Only a survey finds the storage that the sessions of other nodes have left.
        rounds += 1
        if rounds.isMultiple(of: 2) { connection.engine.sweeps.requestSurvey() }
        // `SnapshotWorkload` needs a table without a schema key.
        if rounds % 4 == 1, !focus.readsSnapshots || !isActive {
          _ = RegistrationTask(engine: connection.engine, host: connection).run()
        }
        isComplete = !sweeper.sweep() && connection.engine.sweeps.retained == nil
        if isActive, phase == .primary { access.drainQueue(connection) }
      } while connection.isUsable && (continues() || completes && !isComplete)
    }
    return isComplete
  }

  /// In a third of the runs, an update or a delete of a few rows sorts its row keys and its index entries, as a large one does.
  var sortsChanges: Bool { world.options.seed % 3 == 0 }

  /// Most engines treat a few rows as a load, so that small tables reach the runs of inserts, index builds and rewrites.
  private func chooseLoadSettings() -> LoadSettings {
    guard random.chance(3, outOf: 4) else { return LoadSettings() }
    var settings = LoadSettings(
      rowsMin: 2 + Int(random.below(4)), runBytes: 64 << random.below(7), bufferBytesMax: 512 << random.below(6))
    if sortsChanges { settings.changedRowsMin = 2 + settings.rowsMin % 2 }
    return settings
  }

  /// Returns the rows of the report `usage`. A process that has had no session has none.
  func usageRows(for argument: [UInt8], on machine: Machine) -> [[UInt8]] {
    guard let known = engines[machine.index], known.generation == machine.generation else { return [] }
    return known.engine.monitor.usage.rows(for: argument)
  }

  /// Returns the engine of the machine's current process.
  func engine(of machine: Machine) -> SQLEngine {
    if engines[machine.index]?.generation != machine.generation {
      // An automatic ANALYZE would be a second large operation.
      let engine = SQLEngine(
        version: "0", builtIns: SystemCatalog(), definitions: Definitions(), decoding: LogicalDecoding(),
        plpgsql: PLpgSQL(), budget: StatementBudget(bytes: hasServerLimits ? 1 << 30 : 64 << 20),
        resultCacheBytes: 1 << 20, nonce: UInt32(truncatingIfNeeded: random.next()), autoAnalyze: !hasServerLimits,
        largeValues: hasServerLimits ? LargeValueSettings() : LargeValueWorkload.settings(seed: world.options.seed),
        loads: hasServerLimits ? LoadSettings() : chooseLoadSettings(), validatesStrictly: true,
        retainsStorage: world.retiredTablesMax > 0)
      engines[machine.index] = (machine.generation, engine)
    }
    guard let engine = engines[machine.index]?.engine else { preconditionFailure("the engine exists") }
    return engine
  }

  func nextSessionID() -> SessionID {
    lastSession += 1
    return SessionID(lastSession)
  }

  /// Returns a new connection, which receives replies until the run ends.
  func connect(_ coroutine: Coroutine, to machine: Machine) -> SQLConnection {
    let connection = SQLConnection(nextSessionID(), to: machine, engine: engine(of: machine), self, coroutine)
    connections.append(connection)
    return connection
  }

  /// Runs `body` with a new connection. Returns false if it throws.
  func connected(
    _ coroutine: Coroutine, to chosen: Machine? = nil, as user: String = Role.administratorName,
    _ body: (SQLConnection) throws(SQLError) -> Void
  ) -> Bool {
    let connection = connect(coroutine, to: chosen ?? world.machines[anyNode()])
    connection.user = user
    defer {
      connection.close()
      connections.removeAll { $0 === connection }
    }
    do { try body(connection) } catch {
      check(error)
      return false
    }
    return true
  }

  /// Fails the run unless faults or concurrent transactions explain the error.
  private func check(_ error: SQLError) {
    lastFailure = (error, world.now)
    let expected = ["23503", "23505", "40001", "40003", "40P01", "53000", "53100", "55000", "55P03", "57P01", "72000"]
    // A standby rejects writes, and has no tables, functions or publications at first.
    let isMissingPublication = error.state.code == "42704" && error.message.hasPrefix("publication ")
    let isUsualOnStandby = ["25006", "42883", "42P01"].contains(error.state.code) || isMissingPublication
    guard !isStopped, !expected.contains(error.state.code), world.site == nil || !isUsualOnStandby else { return }
    world.fail("valid statements are understood", "\(error.state.code) \(error.message): \(error.detail ?? "")")
  }
}
