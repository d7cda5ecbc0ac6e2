import FSAPI
import FSCheckers
import FSNode
import FSPrimitives
import FSSQLDefinitions
import FSSQLTypes
import FSSchema
import FSTables

/// Checks that large work does not delay small work (Docs/Decisions/0287).
///
///     create the tables ─► prepare ─► the bystander alone ─► the bystander beside the operation and its leftover work ─► verify
///
/// The nodes have a server's limits and a `SolidStateDisk`, and there are no faults. Computing takes no virtual time, so the run
/// measures only waits: for pages, for the log, for locks and for checkpoints. An odd seed runs the operation through the leader,
/// and an even seed through the follower that the bystander uses.
final class BystanderRun {
  unowned let world: Simulation
  let options: BystanderOptions
  let clients: SQLClients
  private(set) var monitor = BacklogMonitor()
  private(set) var report: BystanderReport

  private var bystander: BystanderClient?
  /// When the measurement beside the operation began. Nil before and after it.
  private var measuredSince: Instant?
  private var pagesBefore = 0
  private var isPerforming = false
  private var isFinished = false
  /// For each node, whether its `Maintenance` is running, and whether it has been requested since its last run began.
  private var maintenance: [(isRunning: Bool, isRequested: Bool)]

  /// The limit for the whole run, in page reads. Reading all pages one at a time takes a small part of it.
  private var durationMax: Nanoseconds {
    .seconds(300) + Nanoseconds(options.pageRead.rawValue * 200 * UInt64(options.cachePages))
  }
  private static let aloneTime = Nanoseconds.milliseconds(600)
  /// Leftover work has ended once no node has read a page for this long.
  private static let quietTime = Nanoseconds.milliseconds(500)
  /// The pause between two rounds of the bystander, and the longest pause while all nodes are idle.
  private static let roundPause = Nanoseconds.milliseconds(1)
  private static let idlePauseMax = Nanoseconds.milliseconds(100)

  init(_ options: BystanderOptions, in world: Simulation) {
    self.world = world
    self.options = options
    clients = SQLClients(world, log: TransferLog())
    report = BystanderReport(options)
    maintenance = world.machines.map { _ in (false, false) }
  }

  /// Runs the world until the operation has been verified, or a rule is violated.
  func run() {
    clients.spawn(after: .seconds(2)) { [self] coroutine in
      reportingErrors(of: "the large operation") { () throws(SQLError) in try direct(coroutine) }
      isFinished = true
    }
    let deadline = Instant.zero + durationMax
    world.runWhile { !isFinished && world.now < deadline }
    if !isFinished {
      world.fail("large work ends", "it is unfinished at \(world.now): \(unfinishedWork ?? "no reply")")
    }
    endMeasurement()
    if let violation = report.violation { world.fail(violation.rule, violation.detail) }
    clients.stop()
    bystander = nil
  }

  private func reportingErrors(of who: String, _ body: () throws(SQLError) -> Void) {
    do { try body() } catch {
      guard !clients.isStopped else { return }
      world.fail(
        "no statement fails without a fault",
        "\(who) got \(error.state.code) at \(world.now): \(error.message) \(error.detail ?? "")")
    }
  }

  private func direct(_ coroutine: Coroutine) throws(SQLError) {
    let setup = connect(to: world.machines[0], coroutine)
    try wait(setup) { world.machines.allSatisfy { $0.node?.catalog.clusterVersion == VersionRange.release.newest } }
    try setup.query(BystanderClient.schema)
    let (leader, follower, spare) = try chooseNodes(setup)
    let connection = connect(to: world.options.seed % 2 == 1 ? leader : follower, coroutine)
    let work = LargeWork(options, on: connection, in: self)
    try work.createTables()
    try waitForLeftoverWork(connection)
    let livePages = leader.node?.storeStatistics.livePages ?? 0
    guard livePages >= BystanderOptions.dataPerCache * options.cachePages else {
      return world.fail("the data is much larger than the cache", "it has \(livePages) pages")
    }
    try work.prepare(spare: spare)

    try measureAlone(leader: leader, follower: follower, connection)
    isPerforming = true
    try work.perform(spare: spare)
    isPerforming = false
    report.replyTime = world.now - (measuredSince ?? .zero)
    try waitForLeftoverWork(connection)
    endMeasurement()
    try work.verify(spare: spare)
  }

  /// The spare follower does not lead the system shard either, so it can stop without an election.
  private func chooseNodes(_ connection: SQLConnection) throws(SQLError) -> (Machine, Machine, spare: Machine) {
    guard let catalog = connection.machine.node?.catalog, let table = catalog.table(named: KeyValueTable.catalogName),
      let leader = world.leader(of: catalog.shard(of: table.id, .at([])))
    else { throw SQLError(.internalError, "the database has no leader") }
    let followers = world.machines.filter { $0 !== leader }
    let spare = followers[1] === world.leader(of: Node.systemShard) ? 0 : 1
    return (leader, followers[1 - spare], followers[spare])
  }

  /// Opens a session whose node sweeps when the session asks for it, and whose waits for catalog leases the bystander knows.
  func connect(to machine: Machine, _ coroutine: Coroutine) -> SQLConnection {
    let connection = clients.connect(coroutine, to: machine)
    connection.onSweepRequested = { [unowned self] in requestMaintenance(on: machine) }
    connection.onRequestEnded = { [unowned self] in bystander?.noteOtherRequest($0, during: $1) }
    return connection
  }

  /// Does what `SQLSessions.sweep` does in a server.
  private func requestMaintenance(on machine: Machine) {
    maintenance[machine.index].isRequested = true
    guard !exchange(&maintenance[machine.index].isRunning, with: true) else { return }
    clients.spawn(after: .zero) { [self] coroutine in
      let connection = connect(to: machine, coroutine)
      let task = Maintenance(engine: connection.engine, host: connection)
      while exchange(&maintenance[machine.index].isRequested, with: false) {
        repeat { connection.sleep(.seconds(1)) } while connection.isUsable && task.run()
      }
      connection.close()
      maintenance[machine.index].isRunning = false
    }
  }

  // MARK: - Measuring

  /// Starts the bystander, and returns at the start of its measurement beside the operation.
  private func measureAlone(leader: Machine, follower: Machine, _ connection: SQLConnection) throws(SQLError) {
    for machine in world.machines { machine.solidStateDisk?.readTime = options.pageRead }
    let exempt = monitor.exempt
    monitor = BacklogMonitor()
    monitor.exempt = exempt
    clients.spawn(after: .zero) { [self] coroutine in
      let client = BystanderClient(
        leader: clients.connect(coroutine, to: leader), follower: clients.connect(coroutine, to: follower),
        monitor: monitor, in: world)
      reportingErrors(of: "the bystander") { () throws(SQLError) in
        // The first statements read the catalog, and the pages of the small table.
        for _ in 0..<10 { try client.runRound() }
        _ = client.takeMeasurement()
        bystander = client
        while bystander != nil {
          try client.runRound()
          pauseBetweenRounds(coroutine)
        }
      }
    }
    try wait(connection) { bystander != nil }
    try pause(Self.aloneTime, connection)
    report.alone = bystander?.takeMeasurement()
    measuredSince = world.now
    pagesBefore = pagesRead
  }

  /// Most of a run is the wait for the retention of old versions. Statements in that time would only make it slower.
  private func pauseBetweenRounds(_ coroutine: Coroutine) {
    let end = world.now + Self.idlePauseMax
    repeat { clients.sleep(Self.roundPause, coroutine) } while isIdle && world.now < end && !clients.isStopped
  }

  private var isIdle: Bool {
    measuredSince != nil && !isPerforming && monitor.isEmpty && world.now > readsEndAt + Self.idlePauseMax
      && world.machines.allSatisfy { !$0.isCheckpointing || $0.node?.storeStatistics.frozenPages ?? 0 < 64 }
      && !replicas.contains { $0.totals.transactions.participants > 0 }
  }

  private func endMeasurement() {
    guard let start = measuredSince.take() else { return }
    report.beside = bystander.take()?.takeMeasurement()
    report.duration = world.now - start
    report.pagesRead = pagesRead - pagesBefore
    report.backlog = monitor.peak
  }

  /// Called after each turn of a node.
  func observe(_ machine: Machine, _ node: Node) {
    guard measuredSince != nil else { return }
    monitor.observe(machine, node, at: world.now)
    let peak = monitor.peak
    guard peak.age > options.backlogAgeMax || peak.entries > BystanderOptions.backlogEntriesMax else { return }
    world.fail(
      "the backlog stays bounded",
      "it has reached \(peak.entries) entries and an age of \(peak.age.millisecondsText) ms \(peak.description)")
  }

  private var pagesRead: Int { world.machines.reduce(0) { $0 + $1.pagesRead } }
  private var readsEndAt: Instant { world.machines.compactMap { $0.solidStateDisk?.readsEndAt }.max() ?? .zero }
  private var nodes: [Node] { world.machines.compactMap(\.node) }
  private var replicas: [ReplicaView] { nodes.flatMap { node in node.shards.compactMap(node.view) } }

  // MARK: - Waiting

  /// Throws once the run has ended.
  func pause(_ time: Nanoseconds, _ connection: SQLConnection) throws(SQLError) {
    connection.sleep(time)
    if clients.isStopped { throw SQLError(.internalError, "the run has ended") }
  }

  func wait(_ connection: SQLConnection, until condition: () -> Bool) throws(SQLError) {
    while !condition() { try pause(.milliseconds(20), connection) }
  }

  func waitForIntents(_ connection: SQLConnection) throws(SQLError) {
    try wait(connection) { replicas.allSatisfy { $0.totals.transactions.participants == 0 } }
  }

  /// The work that can still produce old versions, or nil if there is none.
  private var unfinishedWork: String? {
    if replicas.contains(where: { $0.totals.transactions.participants > 0 }) { return "intents are not resolved" }
    if maintenance.contains(where: \.isRunning) { return "unused storage is not dropped" }
    if nodes.contains(where: { !$0.catalog.jobs.allSatisfy(\.isOver) }) { return "a job is running" }
    if nodes.contains(where: { !$0.catalog.dropping.isEmpty }) || replicas.contains(where: \.hasRowsToPurge) {
      return "dropped tables are not purged"
    }
    return nodes.contains(where: \.hasPagesToFree) ? "pages are not freed" : nil
  }

  /// Waits until intents are resolved, dropped tables are purged, old versions are collected, and pages are freed.
  func waitForLeftoverWork(_ connection: SQLConnection) throws(SQLError) {
    try wait(connection) { unfinishedWork == nil }
    // The bystander keeps producing old versions, so only those up to now must be gone. A pin holds them for minutes,
    // but a backup produces none.
    let end = replicas.map(\.latestVersion).max() ?? .zero
    try wait(connection) {
      replicas.lazy.map(\.totals.history).allSatisfy { $0.records == 0 || $0.horizon >= end || $0.isHeld }
        && unfinishedWork == nil && world.now > readsEndAt + Self.quietTime
    }
  }

  // MARK: - Catching up

  func stopUntilFurtherNotice(_ machine: Machine) {
    monitor.exempt = machine
    world.crash(machine, restartAfter: durationMax)
  }

  /// Restarts a stopped node, and waits until it has applied all that is committed. Its backlog counts from then on.
  func catchUp(_ machine: Machine, _ connection: SQLConnection) throws(SQLError) {
    world.restart(machine)
    try wait(connection) {
      guard let node = machine.node, let shards = connection.machine.node?.shards else { return false }
      return shards.allSatisfy { shard in
        guard let own = node.view(of: shard), let leading = world.leader(of: shard)?.node?.view(of: shard) else {
          return false
        }
        // The bystander's latest write may be on its way.
        return own.appliedIndex.next >= leading.raft.commitIndex
      }
    }
    monitor.exempt = nil
  }
}
