import FSPrimitives
import FSSQLStorage
import FSSQLTypes
import Synchronization

/// Reports one session and its statements to the node's `StatementMonitor`. The session is listed for as long as this exists.
final class StatementTracker {
  private let node: NodeClient
  private let settings: SessionSettings
  private let statements: StatementStack
  private let blocks: TransactionBlocks
  private let monitor: StatementMonitor
  let activity: SessionActivity
  private let registration: UInt64
  /// The settings version and the status that `activity` shows.
  private var publishedSettings: Int?
  private var publishedStatus: BlockStatus?
  private var databaseName: String
  /// Identifies the statement that `activity` shows, and keeps alive.
  private var shownStatement: ObjectIdentifier?
  /// Nil until the client has been admitted.
  var times: SessionTimes?

  init(_ node: NodeClient, _ settings: SessionSettings, _ statements: StatementStack, blocks: TransactionBlocks) {
    self.node = node
    self.settings = settings
    self.statements = statements
    self.blocks = blocks
    monitor = node.engine.monitor
    activity = SessionActivity(
      processID: node.identity.processID, startedAt: node.host.wallTime, endpoints: node.host.endpoints)
    databaseName = node.identity.database.name
    activity.state.withLock { state in
      state.user = node.identity.loginUser
      state.database = node.identity.database.name
    }
    registration = monitor.register(activity)
  }

  deinit {
    times?.flush()
    monitor.unregister(registration)
  }

  /// Shows a statement as active while `body` runs it, and then records the execution. The statement's timer must have
  /// been started. `body` gets the time of the start.
  func track(_ statement: PreparedStatement, isResumed: Bool, _ body: (Instant) throws -> Bool) throws -> Bool {
    let summary = statement.summary(node)
    shownStatement = ObjectIdentifier(summary)
    let role = settings.current.role
    let settingsVersion = settings.version
    let start = node.host.now
    let startedAt = node.timer.startTime + Microseconds.unixEpoch
    let transactionStart = blocks.transactionStart ?? startedAt
    activity.state.withLock { state in
      state.status = nil
      state.statement = summary
      state.statementStart = startedAt
      state.transactionStart = transactionStart
      state.changedAt = startedAt
    }
    var sqlState: String?
    node.hasCrossedGroups = false
    node.shardUse = nil
    defer {
      if node.hasCrossedGroups { statements.current.counters.crossGroupCalls = 1 }
      if let shards = node.shardUse { node.host.countStatement(using: shards) }
      let duration = node.host.now - start
      let sample = StatementSample(
        startedAt: startedAt, duration: duration, counters: statements.current.counters, hasFailed: sqlState != nil,
        isWrite: statement.kind.isWrite, isResumed: isResumed)
      let known = statement.statistics?.settingsVersion == settingsVersion ? statement.statistics?.totals : nil
      let totals = monitor.add(sample, to: known, slowThreshold: settings.current.slowStatementThreshold) {
        StatementRecord(
          summary: summary, database: databaseName, user: role ?? node.identity.loginUser,
          processID: node.identity.processID, sample: sample, sqlState: sqlState)
      }
      if totals !== known { statement.statistics = (totals, settingsVersion) }
      let endedAt = startedAt + Int64(duration.rawValue / 1_000)
      publish(at: endedAt)
      times?.addStatement(from: startedAt, to: endedAt, endsInBlock: publishedStatus != .idle)
    }
    do { return try body(start) } catch {
      sqlState = (error is StaleCatalog ? .serializationFailure : SQLError(error).state).code
      statements.current.counters.rows = 0
      throw error
    }
  }

  /// Shows a replication command as active while `body` runs it. It has no statistics.
  func show<Result>(command text: [UInt8], _ body: () throws -> Result) rethrows -> Result {
    let startedAt = node.host.wallTime
    let summary = StatementSummary(normalized: text)
    shownStatement = ObjectIdentifier(summary)
    activity.state.withLock { state in
      state.status = nil
      state.statement = summary
      state.statementStart = startedAt
      state.changedAt = startedAt
    }
    defer { publish(at: node.host.wallTime) }
    return try body()
  }

  /// Runs `body`, which parses a text. A trap in it is not attributed to the previous statement.
  @inline(__always) func parsing<Result>(_ body: () throws -> Result) rethrows -> Result {
    activity.isParsing.store(true, ordering: .relaxed)
    defer { activity.isParsing.store(false, ordering: .relaxed) }
    return try body()
  }

  /// Shows the text of a statement that is being prepared or bound, so that a trap is attributed to it.
  func notePreparation(of statement: PreparedStatement) {
    guard statement.kind != .empty else { return }
    let summary = statement.summary(node)
    guard shownStatement != ObjectIdentifier(summary) else { return }
    shownStatement = ObjectIdentifier(summary)
    activity.state.withLock { $0.statement = summary }
  }

  /// Shows the database to which the session has connected.
  func noteDatabase() {
    let name = node.identity.database.name
    databaseName = name
    activity.state.withLock { state in
      state.database = name
      state.hasFoundDatabase = true
    }
  }

  /// Shows a change of state that happened outside a statement.
  func noteIdle() {
    guard publishedSettings != settings.version || publishedStatus != blocks.status else { return }
    publish(at: node.host.wallTime)
  }

  private func publish(at time: Int64) {
    let status = blocks.status
    let transactionStart = status == .idle ? nil : blocks.transactionStart
    let application =
      publishedSettings == settings.version ? nil : try? settings.current.get("application_name").value
    publishedSettings = settings.version
    publishedStatus = status
    activity.state.withLock { state in
      state.status = status
      state.transactionStart = transactionStart
      state.changedAt = time
      if let application { state.application = application }
    }
  }
}
