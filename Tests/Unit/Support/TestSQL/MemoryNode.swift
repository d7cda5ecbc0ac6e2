import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLCatalog
import FSSQLDecoding
import FSSQLDefinitions
import FSSQLProcedural
import FSSQLSession
import FSSQLStorage
import FSSQLSystemCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// The tables of a node, in memory. Sessions take turns: there are no locks, and no snapshots apart from `run(_:at:)`.
final class MemoryNode {
  struct Snapshot {
    fileprivate let rows: SortedRows
    fileprivate let timestamp: Timestamp
  }

  let engine: SQLEngine
  /// How often a session may check for an interruption before it is terminated.
  var checksMax = Int.max
  /// The user of new sessions.
  var user = Role.administratorName
  /// The work that the last statement over the wire protocol has counted. Leaving the lane counts as a million units.
  private(set) var lastStatementWork = 0
  /// Whether sessions take the node for the only one of its cluster.
  var isOnlyNode = false
  /// If set, sessions behave as if they were on a worker thread of the lane that leads all shards.
  var lane: MemoryLane?
  fileprivate var work = 0
  /// It advances only when a session sleeps.
  fileprivate(set) var now = Instant.zero
  fileprivate var rows = SortedRows()
  fileprivate(set) var directory: TableDirectory
  fileprivate var lastID: UInt32 = 100
  /// The timestamp of the last commit to each table.
  private var changedAt: [TableID: Timestamp] = [:]
  /// For each table whose changes a session has asked for: `changedAt` at that time, and the changes since then.
  private var followed: [TableID: (start: Timestamp, changes: [(key: [UInt8], timestamp: Timestamp)])] = [:]
  /// Set while sessions read a `Snapshot`.
  private var pastTimestamp: Timestamp?
  /// The requests to sequences so far, and each counter's last batch unless another request has followed it.
  fileprivate(set) var sequenceRequests = 0
  fileprivate var lastBatches: [[UInt8]: (id: UInt64, rule: SequenceRule, values: SequenceValues)] = [:]
  fileprivate var random = SeededRandom(seed: 1)

  init(
    memoryBytes: Int = 256 << 20, spillDirectory: String? = nil, isFinalized: Bool = true,
    largeValues: LargeValueSettings = LargeValueSettings(), loads: LoadSettings = LoadSettings(),
    staleCatalogFaults: StaleCatalogFaults? = nil
  ) {
    directory = TableDirectory(
      generation: 1, tables: [], isStandby: false, clusterVersion: isFinalized ? .fourth : .third)
    engine = SQLEngine(
      version: "test", builtIns: SystemCatalog(), definitions: Definitions(), decoding: LogicalDecoding(),
      plpgsql: PLpgSQL(), budget: StatementBudget(bytes: memoryBytes),
      resultCacheBytes: 1 << 20, nonce: 1,
      spillDirectory: spillDirectory, largeValues: largeValues, loads: loads, staleCatalogFaults: staleCatalogFaults,
      validatesStrictly: true)
  }

  func raiseClusterVersion(to version: ClusterVersion) {
    directory = TableDirectory(
      generation: directory.generation + 1, tables: directory.tables, isStandby: false, clusterVersion: version)
  }

  func endStatement() {
    lastStatementWork = work
    work = 0
  }

  func create(_ wanted: TableDescription) {
    guard directory.table(named: wanted.name) == nil else { return }
    var description = wanted
    lastID += 1
    description.id = TableID(lastID)
    setTables(directory.tables + [Table(description)])
  }

  func rows(of table: Table) -> [KeyedRow] {
    rows.rows(in: KeyRange(lower: StateKey.rowPrefix(table.id), upper: prefixEnd(StateKey.rowPrefix(table.id))))
  }

  /// Returns the committed rows of a range, in its order.
  func rows(in range: KeyRange) -> [KeyedRow] {
    range.isDescending ? rows.rows(in: range).reversed() : rows.rows(in: range)
  }

  /// Deletes a stored row without a transaction.
  func removeRow(_ key: [UInt8]) { rows[key] = nil }

  func takeSnapshot() -> Snapshot { Snapshot(rows: rows, timestamp: takeTimestamp()) }

  /// Runs queries that only read, at an earlier snapshot. The definitions must not have changed since then.
  func run(_ queries: [String], at snapshot: Snapshot) -> [[String]] {
    let latest = rows
    rows = snapshot.rows
    pastTimestamp = snapshot.timestamp
    defer {
      rows = latest
      pastTimestamp = nil
    }
    return run(queries)
  }

  /// Makes the changes so far unknown to `SessionCall.listChanges`, as a split does.
  func forgetChangedKeys() { followed = [:] }

  fileprivate func commit(_ row: [UInt8]?, to key: [UInt8], at timestamp: Timestamp) {
    rows[key] = row
    changedAt[StateKey.table(of: key)] = timestamp
    followed[StateKey.table(of: key)]?.changes.append((key, timestamp))
  }

  fileprivate func isUnchanged(_ range: KeyRange, since: Timestamp) -> Bool {
    changedAt[StateKey.table(of: range.lower)] ?? .zero <= min(since, pastTimestamp ?? since)
  }

  fileprivate func changedKeys(in range: KeyRange, since: Timestamp) -> [[UInt8]]? {
    guard directory.clusterVersion >= .fourth else { return isUnchanged(range, since: since) ? [] : nil }
    let table = StateKey.table(of: range.lower)
    let log = followed[table] ?? (changedAt[table] ?? .zero, [])
    followed[table] = log
    let earlier = min(since, pastTimestamp ?? since)
    return log.start <= earlier ? log.changes.filter { $0.timestamp > earlier }.map { $0.key } : nil
  }

  /// Overwrites a stored row without a transaction.
  func replaceRow(_ key: [UInt8], with row: [UInt8]) { rows[key] = row }

  fileprivate func takeTimestamp() -> Timestamp {
    if let pastTimestamp { return pastTimestamp }
    lastID += 1
    return Timestamp(UInt64(lastID))
  }

  fileprivate func execute(_ operation: SequenceOperation, onCounter key: [UInt8]) -> SequenceValues {
    sequenceRequests += 1
    switch (operation, lastBatches.removeValue(forKey: key)) {
    case (.giveBack(let unused), let batch?), (.takeBatch(_, _, _, let unused?), let batch?):
      guard batch.id == unused.batch else { break }
      rows[key] = batch.rule.advance(batch.values.counter, by: batch.values.count - unused.count)?.counter.row
    default: break
    }
    let counter = rows[key].flatMap(SequenceCounter.init(row:))
    guard let demand = operation.demand, let taken = demand.rule.advance(counter, by: demand.count) else {
      return SequenceValues(after: counter, count: 0)
    }
    rows[key] = taken.counter.row
    let values = SequenceValues(after: counter, count: taken.count)
    if case .takeBatch(_, _, let id, _) = operation { lastBatches[key] = (id, demand.rule, values) }
    return values
  }

  /// Behaves as if each shard had 40 rows.
  fileprivate func evaluate(_ program: ScanProgram, on range: KeyRange, limit: Int) -> EvaluatedRange {
    var rest = rows(in: range)[...]
    guard let table = directory.tables.first(where: { $0.id == StateKey.table(of: range.lower) }),
      let cells = CellLocator(program.source, columns: program.columns, in: table)
    else { preconditionFailure("the program fits its table") }
    let block = RowBlock(keepsKeys: true)
    for row in rest.prefix(40) { withBytes(row.key, row.row) { block.append(key: $0, row: $1) } }
    let runner = ScanRunner(program, cells: cells, limit: limit, seed: 0)
    let end = runner.add(block, from: 0)
    rest = rest.dropFirst(end)
    let covered = rest.isEmpty ? range : range.through(Array(block.key(at: end - 1)))
    var parts = range.rest(after: covered).map { [$0] } ?? []
    if let boundary = rest.dropFirst(100).first, case let first = parts[0].through(boundary.key) {
      parts = [first] + (parts[0].rest(after: first).map { [$0] } ?? [])
    }
    return EvaluatedRange(runner.takeResult(), covered: covered, rest: parts)
  }

  /// Replies as n1 in a cluster without transactions and events. Signals have no effect.
  fileprivate func answer(_ request: DiagnosticRequest) -> Reply {
    var json = JSONObjectWriter()
    switch request.kind {
    case .statementStatistics: json.add("rows", engine.monitor.statisticsRows)
    case .slowStatements: json.add("rows", engine.monitor.slowStatementRows)
    case .activity: json.add("sessions", engine.monitor.sessionRows)
    case .usage: json.add("rows", engine.monitor.usage.rows(for: request.argument))
    case .transactionIDs:
      engine.monitor.transactions.report(for: request.argument, now: 1 << 60, startedAt: 0, to: &json)
    case .resetUsage: engine.monitor.usage.reset(request.argument)
    case .resetStatementStatistics: engine.monitor.resetStatistics()
    default: break
    }
    let answer = DiagnosticAnswer(node: NodeID(1), reply: Reply(outcome: .result, body: json.finish()))
    return request.node == nil ? Reply(outcome: .result, body: DiagnosticAnswer.encode([answer])) : answer.reply
  }

  func setTables(_ tables: [Table]) {
    directory = TableDirectory(
      generation: directory.generation + 1, tables: tables.sorted { Name($0.name) < Name($1.name) }, isStandby: false,
      clusterVersion: directory.clusterVersion, replicaCounts: directory.replicaCounts)
  }

  func apply(_ command: ReplicaRuleCommand) {
    var rules = directory.replicaCounts.allRules.filter { $0.subject != command.subject }
    if let count = command.count { rules.append(ReplicaRule(command.subject, count: count)) }
    directory = TableDirectory(
      generation: directory.generation + 1, tables: directory.tables, isStandby: false,
      clusterVersion: directory.clusterVersion, replicaCounts: ReplicaCounts(rules: rules))
  }
}

private struct SortedRows {
  private var entries: [KeyedRow] = []

  private func position(of key: [UInt8]) -> Int {
    entries.partition { entry in entry.key.withBytes { first in key.withBytes { first.order($0) >= 0 } } }
  }

  subscript(key: [UInt8]) -> [UInt8]? {
    get { entries[position(of: key)...].first.flatMap { $0.key == key ? $0.row : nil } }
    set {
      let start = position(of: key)
      let end = entries[start...].first?.key == key ? start + 1 : start
      entries.replaceSubrange(start..<end, with: newValue.map { [KeyedRow(key: key, row: $0)] } ?? [])
    }
  }

  func rows(in range: KeyRange) -> [KeyedRow] { Array(entries[position(of: range.lower)..<position(of: range.upper)]) }
}

/// A session's connection to a `MemoryNode`.
final class MemoryHost: SessionHost {
  private struct Transaction {
    var writes: [[UInt8]: [UInt8]?] = [:]
    var locks: Set<[UInt8]> = []
    var lockedTables: [TableID] = []
    var duplicates: [RunDuplicate] = []
    /// The writes that each command sees.
    var commands: [CommandNumber: [[UInt8]: [UInt8]?]] = [:]
    var savepoints: [(name: String, writes: [[UInt8]: [UInt8]?], lockedTables: [TableID])] = []
  }

  private let node: MemoryNode
  private var transactions: [SessionRequest.Slot: Transaction] = [:]
  var now: Instant { node.now }
  var lane: (any SessionLane)? { node.lane }
  var isOnlyNode: Bool { node.isOnlyNode }
  /// 2026-01-15 12:00:00 UTC.
  var wallTime: Int64 = 1_768_478_400_000_000
  /// How far `wallTime` is ahead of the cluster's time, in microseconds. Nil if that time is unknown.
  var clockLead: Int64? = 0
  var clusterTime: ClusterTime? {
    guard let clockLead else { return nil }
    return ClusterTimeEstimate(agreed: ClockReading(microseconds: wallTime - clockLead, readAt: now)).time(at: now)
  }
  private var checksLeft: Int

  init(_ node: MemoryNode) { (self.node, checksLeft) = (node, node.checksMax) }

  var interruption: Interruption? {
    checksLeft -= 1
    return checksLeft < 0 ? .terminated : nil
  }

  /// Returns a session without a client. The host must outlive it.
  func makeSession(user: String, processID: Int32 = 0) -> SessionState {
    SessionState(engine: node.engine, host: self, authority: .client(user), processID: processID)
  }

  func execute(_ request: SessionRequest) -> SessionReply {
    var (results, failure) = ([SessionResult](), SessionFailure?.none)
    for call in request.calls where failure == nil {
      let ignoresWrites = request.command == SessionRequest.commandBeforeAllWrites
      if call.usesSnapshot, let writes = ignoresWrites ? [:] : transactions[request.slot]?.commands[request.command] {
        var earlier = Transaction(writes: writes)
        if let result = execute(call, &earlier) { results.append(result) } else { failure = .mismatch }
      } else if let result = execute(call, &transactions[request.slot, default: Transaction()]) {
        results.append(result)
      } else {
        failure = .mismatch
      }
    }
    return SessionReply(results: results, failure: failure, directory: node.directory, oldestSnapshot: nil)
  }

  private func execute(_ call: SessionCall, _ transaction: inout Transaction) -> SessionResult? {
    func read(_ keys: [[UInt8]]) -> [[UInt8]?] { keys.map { transaction.writes[$0] ?? node.rows[$0] } }
    func states(_ rows: [[UInt8]?]) -> SessionResult {
      .states(rows.map { RowState(version: $0.map { _ in Timestamp(1) }, storedBytes: 0, row: $0, isOwn: false) })
    }
    switch call {
    case .begin, .beginWithoutSnapshot: return .began(node.takeTimestamp())
    case .takeSnapshot: return .snapshot(node.takeTimestamp())
    case .expect(let key, let row, _): guard read([key])[0] == row else { return nil }
    case .get(let keys): return .rows(read(keys))
    case .inspect(let keys, _): return states(read(keys))
    case .getLatest(let keys): return states(keys.map { node.rows[$0] })
    case .lock(let keys, let lock):
      if lock.mode.allowsWrite { transaction.locks.formUnion(keys) }
      return .rows(read(keys))
    case .scan(let range, let limit, _):
      let stored = node.rows.rows(in: range)
      let rows = range.overlay(
        range.isDescending ? stored.reversed() : stored, with: transaction.writes.map { ($0.key, $0.value) })
      return .page(
        Array(rows.prefix(limit)),
        rest: rows.count > limit ? range.rest(after: range.through(rows[limit - 1].key)) : nil)
    case .scanRanges(let ranges, let limit, let validation):
      let scanned = ScannedRanges(ranges, limit: limit) { range, limit in
        guard case .page(let rows, let rest)? = execute(.scan(range, limit: limit, validation), &transaction) else {
          preconditionFailure("a scan returns a page")
        }
        return (rows, rest)
      }
      return .pages(scanned)
    case .divide(let range): return .parts([range])
    case .evaluate(let ranges, let program, let limit):
      return .evaluated(ranges.map { node.evaluate(program, on: $0, limit: limit) })
    case .checkUnchanged(let ranges, let since):
      return .unchanged(ranges.allSatisfy { node.isUnchanged($0, since: since) })
    case .listChanges(let range, let since):
      let own = transaction.writes.keys.filter(range.contains)
      return .changedKeys(ChangedKeys(committed: node.changedKeys(in: range, since: since), own: own))
    case .write(let changes):
      precondition(changes.allSatisfy { transaction.locks.contains($0.key) }, "a row is locked before it is written")
      // There is no change index, so a note is only a deletion.
      for (key, row) in changes { transaction.writes[key] = .some(ChangeNote.isNote(row ?? []) ? nil : row) }
    case .stage(let runs, let firstNumber):
      for (offset, run) in runs.enumerated() { stage(run, number: firstNumber + offset, &transaction) }
    case .awaitRuns: return .runs(RunProgress(duplicates: exchange(&transaction.duplicates, with: [])))
    case .savepoint(let name): transaction.savepoints.append((name, transaction.writes, transaction.lockedTables))
    case .rollBackTo(let name):
      while transaction.savepoints.last?.name != name { transaction.savepoints.removeLast() }
      transaction.writes = transaction.savepoints.last?.writes ?? [:]
      transaction.lockedTables = transaction.savepoints.last?.lockedTables ?? []
    case .lockTable(let table): transaction.lockedTables.append(table)
    case .readRecords: return .records(RecordPage(records: [], next: nil))
    case .release(let name): while transaction.savepoints.removeLast().name != name {}
    case .commit:
      let timestamp = node.takeTimestamp()
      for (key, row) in transaction.writes { node.commit(row, to: key, at: timestamp) }
      if case let locked = transaction.lockedTables, !locked.isEmpty {
        node.setTables(node.directory.tables.filter { !locked.contains($0.id) })
      }
      transaction = Transaction()
      return .committed(timestamp)
    case .sequence(let key, let operation): return .sequence(node.execute(operation, onCounter: key))
    case .createTable(let description): node.create(description)
    case .dropTable(let name): node.setTables(node.directory.tables.filter { $0.name != name })
    case .takeLeaderSnapshot, .revokeLeases, .useSnapshot, .refreshDirectory, .storeWrites, .setAnchor: break
    case .lockSchemaKey, .awaitHolders, .raiseSchemaEpoch: break
    case .raiseFence, .lowerFence, .passFence, .expireFreshness, .confirmLocks: break
    case .advisory, .releaseSnapshot, .importSnapshot: break
    case .setCommands(let numbers):
      let seen = numbers.map { ($0, transaction.commands[$0] ?? transaction.writes) }
      transaction.commands = Dictionary(uniqueKeysWithValues: seen)
    case .perform(.diagnostics(let request)): return .reply(node.answer(request))
    case .perform(.replicaRule(let command)):
      node.apply(command)
      return .reply(Reply(outcome: .done))
    // Without pages, ANALYZE reads all rows.
    case .survey: return .surveyed(.size(RangeSize()), rest: nil)
    case .join, .commitOnce, .perform: preconditionFailure("only the row API makes these calls")
    }
    return .done
  }

  private func stage(_ run: SortedRun, number: Int, _ transaction: inout Transaction) {
    var position = 0
    run.countWhile { entry in
      let key = Array(entry.key)
      if entry.kind == .insert, (transaction.writes[key] ?? node.rows[key]) != nil {
        transaction.duplicates.append(RunDuplicate(run: number, position: position))
      } else {
        transaction.writes[key] = .some(entry.kind == .delete ? nil : Array(entry.row))
      }
      position += 1
      return true
    }
  }

  func rollBack(_ slot: SessionRequest.Slot) { transactions[slot] = nil }
  func sleep(_ duration: Nanoseconds) { node.now = now + duration }
  func random() -> UInt64 { node.random.next() }
  func requestSweep() {}
  func charge(work: Int) { node.work += work }
  func leaveLane() { node.work += 1_000_000 }
  func clearCancellation() {}
}
