import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables

/// What the clients of `RunWorkload` know together.
final class RunLog {
  /// Whether each load has committed; nil if that is unknown.
  fileprivate var outcomes: [Bool?] = []
}

/// Loads a few rows with runs, through the calls of a session, beside other loads, locking writers and readers.
///
/// The keys are few, so runs overlap each other, the committed rows and other transactions' intents. The seed's `commandRows` and
/// `bufferBytes` divide even these runs into several commands.
///
/// - Each transaction adds a *receipt*: a row that cancels its change to the sum of all values. The sum is zero in every snapshot.
///   A row that is lost, overwritten by a duplicate, or visible too early changes it.
/// - A receipt exists exactly if its transaction has committed.
/// - A transaction's reads and duplicates agree with a model of its own writes.
/// - A run does not write a row that another transaction has locked.
final class RunWorkload {
  /// A call has failed for a reason that faults or other transactions explain.
  private struct Interrupted: Error { let failure: SessionFailure }

  /// A transaction's writes.
  private struct Model {
    /// Nil is a deletion. Iterated only if followed by a sort.
    var rows: [Int64: Int64?] = [:]
    /// The change to the sum of all values.
    var delta: Int64 = 0

    mutating func write(_ key: Int64, _ new: Int64?, over old: Int64?) {
      rows[key] = .some(new)
      delta += (new ?? 0) - (old ?? 0)
    }
  }

  /// One transaction on the table.
  private final class Load {
    let connection: SQLConnection
    let table: Table
    let slot: SessionRequest.Slot
    var model = Model()
    /// Differences from the model. They count only if a later read shows that no other node has aborted the transaction.
    var mismatches: [String] = []

    init(_ connection: SQLConnection, _ table: Table, slot: SessionRequest.Slot = .main) {
      self.connection = connection
      self.table = table
      self.slot = slot
    }

    func key(_ number: Int64) -> [UInt8] { StateKey.rowPrefix(table.id) + table.key([.int64(number)]) }
    func row(_ value: Int64?) -> [UInt8]? { value.map { table.row([.int64($0)]) } }

    func value(in row: [UInt8]?) -> Int64? { Self.integer(row?.withBytes { table.values(row: $0) }) }

    func number(of key: [UInt8]) -> Int64? {
      Self.integer(key.withBytes { table.values(key: $0.rest(StateKey.rowPrefixBytes)) })
    }

    private static func integer(_ values: [Value]?) -> Int64? {
      if case .int64(let integer)? = values?.first { integer } else { nil }
    }

    func run(_ entries: [Entry]) -> SortedRun {
      var run = SortedRun()
      for entry in entries {
        withBytes(key(entry.key), row(entry.value) ?? []) { run.append(entry.kind, key: $0, row: $1) }
      }
      return run
    }
  }

  private typealias Entry = (kind: SortedRun.Kind, key: Int64, value: Int64?)

  private unowned let clients: SQLClients
  private let log: RunLog

  static let table = "loads"
  /// The loaded rows have lower keys than this, and the receipts start here.
  private static let keysEnd: Int64 = 64
  private static let unexpectedErrors: [ErrorCode] = [.internalError, .notSupported, .savepointNotFound, .tooLarge]

  init(_ clients: SQLClients, log: RunLog) {
    self.clients = clients
    self.log = log
  }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  /// Returns the table if the connection's node knows it.
  private func table(of connection: SQLConnection) -> Table? {
    guard !connection.isLost, let node = connection.machine.node else { return nil }
    return node.table(named: Self.table)
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    guard let table = table(of: connection) else { return create() }
    guard clients.phase == .primary else { return try check(connection) }
    guard below(4) > 0 else { return raceWithLock(connection, table) }
    if below(4) == 0 { split(table) }
    if below(2) == 0 {
      clients.inAnotherSession { [self] (other) throws(SQLError) in
        guard let table = self.table(of: other) else { return }
        if below(2) == 0 { load(other, table) }
        try check(other)
      }
    }
    load(connection, table)
    try check(connection)
  }

  private func create() {
    let columns = #"[{"name":"k","type":"int64"},{"name":"v","type":"int64"}]"#
    let json = #"{"name":"\#(Self.table)","columns":\#(columns),"primary_key":["k"]}"#
    clients.call(.createTable(body: Array(json.utf8)), at: clients.anyNode()) { _ in }
  }

  private func shard(of key: Int64, in table: Table) -> ShardID? {
    guard let catalog = world.leader(of: Node.systemShard)?.node?.catalog, catalog.table(table.id) != nil else {
      return nil
    }
    return catalog.shard(of: table.id, .at(table.key([.int64(key)])))
  }

  private func split(_ table: Table) {
    let key = 8 * Int64(1 + below(8))
    guard world.traits.hasPlacement, let shard = shard(of: key, in: table) else { return }
    world.sendAsOperator(.job(.split(shard, at: "\(key)")), after: .microseconds(100))
  }

  @discardableResult private func execute(_ calls: [SessionCall], in load: Load) throws(Interrupted) -> [SessionResult]
  {
    let reply = load.connection.execute(SessionRequest(load.slot, calls))
    guard let failure = reply.failure else { return reply.results }
    if case .problem(let problem) = failure, Self.unexpectedErrors.contains(problem.code), !clients.isStopped {
      world.fail("valid requests are understood", problem.detail)
    }
    throw Interrupted(failure: failure)
  }

  // MARK: - Loading

  private func load(_ connection: SQLConnection, _ table: Table) {
    let load = Load(connection, table)
    let number = log.outcomes.count
    log.outcomes.append(false)
    defer { connection.rollBack(.main) }
    do throws(Interrupted) {
      try execute([.begin(.readCommitted, user: "ada")], in: load)
      try insertRuns(load)
      for _ in 0..<below(4) { try below(4) == 0 ? changeInSavepoint(load) : change(load) }
      try compareWithModel(load)
      if below(8) == 0 { return }
      let receipt = load.key(Self.keysEnd + Int64(number))
      try execute([.lock([receipt], SessionLock(.update)), .write([(receipt, load.row(-load.model.delta))])], in: load)
      log.outcomes[number] = nil
      if below(20) == 0 { world.crashSoonIfEnabled(world.machines[clients.anyNode()], within: 2) }
      try execute([.commit], in: load)
      log.outcomes[number] = true
      world.counters.count(.runCommitted)
    } catch {
      if case .problem(let problem) = error.failure, problem.retry != .unknown { log.outcomes[number] = false }
    }
  }

  private func change(_ load: Load) throws(Interrupted) {
    switch below(4) {
    case 0: try insertRuns(load)
    case 1: try overwriteWithRun(load)
    default: try writeLockedRows(load)
    }
  }

  private func changeInSavepoint(_ load: Load) throws(Interrupted) {
    let before = load.model
    try execute([.savepoint("s")], in: load)
    try change(load)
    guard below(3) > 0 else { return }
    // These parts are still in flight when they are rolled back.
    if below(2) == 0 { try execute([.stage([load.run(newRows())], firstNumber: 0)], in: load) }
    try execute([.rollBackTo(savepoint: "s")], in: load)
    load.model = before
  }

  /// Returns ascending keys, which are adjacent or scattered.
  private func someKeys() -> [Int64] {
    let stepMax: UInt64 = below(2) == 0 ? 1 : 12
    var keys = [Int64(below(UInt64(Self.keysEnd)))]
    for _ in 0..<below(8) { keys.append(keys[keys.count - 1] + 1 + Int64(below(stepMax))) }
    return keys.filter { $0 < Self.keysEnd }
  }

  private func someValue() -> Int64 { 1 + Int64(below(1_000_000)) }
  private func newRows() -> [Entry] { someKeys().map { (.insert, $0, someValue()) } }

  private func insertRuns(_ load: Load) throws(Interrupted) {
    let runs = (0...below(3)).map { _ in newRows() }
    try execute([.stage(runs.map { load.run($0) }, firstNumber: 0)], in: load)
    if below(8) == 0, let shard = shard(of: runs[0][0].key, in: load.table) {
      world.sendAsOperator(
        .transferLeadership(shard, to: world.machines[clients.anyNode()].id), after: .microseconds(100))
    }
    guard case .runs(let progress) = try execute([.awaitRuns(all: true)], in: load)[0] else {
      preconditionFailure("the call returns the progress of the runs")
    }
    for (number, run) in runs.enumerated() {
      for (position, entry) in run.enumerated() {
        let isDuplicate = progress.duplicates.contains(RunDuplicate(run: number, position: position))
        if let own = load.model.rows[entry.key], isDuplicate != (own != nil) {
          load.mismatches.append("row \(entry.key) is \(isDuplicate ? "a" : "no") duplicate")
        }
        if !isDuplicate { load.model.write(entry.key, entry.value, over: nil) }
      }
    }
  }

  /// Replaces or deletes rows that the transaction has already written, so that it knows their values.
  private func overwriteWithRun(_ load: Load) throws(Interrupted) {
    var entries: [Entry] = []
    for (key, old) in load.model.rows.sorted(by: { $0.key < $1.key }) where below(2) == 0 {
      let value = below(2) == 0 ? nil : someValue()
      entries.append((value == nil ? .delete : .put, key, value))
      load.model.write(key, value, over: old)
    }
    try execute([.stage([load.run(entries)], firstNumber: 0)], in: load)
  }

  /// Mostly deletes, so that later runs find free keys.
  private func writeLockedRows(_ load: Load) throws(Interrupted) {
    let own = load.model.rows.keys.sorted().filter { _ in below(3) == 0 }
    let keys = Set(someKeys() + own).sorted()
    guard case .rows(let rows) = try execute([.lock(keys.map { load.key($0) }, SessionLock(.update))], in: load)[0]
    else {
      preconditionFailure("the call returns rows")
    }
    var changes: [(key: [UInt8], row: [UInt8]?)] = []
    for (key, row) in zip(keys, rows) {
      let old = load.value(in: row)
      if let own = load.model.rows[key], own != old { load.mismatches.append("row \(key) is locked as \(old ?? 0)") }
      let new = below(4) == 0 ? someValue() : nil
      changes.append((load.key(key), load.row(new)))
      load.model.write(key, new, over: old)
    }
    try execute([.write(changes)], in: load)
  }

  private func compareWithModel(_ load: Load) throws(Interrupted) {
    try execute([.takeSnapshot], in: load)
    let rows = try scan(load)
    for (key, own) in load.model.rows.sorted(by: { $0.key < $1.key }) where rows[key] != own {
      load.mismatches.append("row \(key) is read as \(rows[key] ?? 0), but was written as \(own ?? 0)")
    }
    if let mismatch = load.mismatches.first { world.fail("a transaction sees its own runs", mismatch) }
  }

  /// Returns the values of all rows, by their keys. The result is iterated only where the order does not matter.
  private func scan(_ load: Load) throws(Interrupted) -> [Int64: Int64] {
    var values: [Int64: Int64] = [:]
    var rest: KeyRange? = KeyRange(
      lower: StateKey.rowPrefix(load.table.id), upper: StateKey.rowsEnd(of: load.table.id), isDescending: below(3) == 0)
    while let range = rest {
      guard
        case .page(let rows, let next) = try execute([.scan(range, limit: 16 << Int(below(4)), .never)], in: load)[0]
      else { preconditionFailure("the call returns a page") }
      for row in rows { if let number = load.number(of: row.key) { values[number] = load.value(in: row.row) } }
      rest = next
    }
    return values
  }

  // MARK: - Locks

  /// Locks a row just before or just after another transaction stages a run with that row, which it then rolls back.
  ///
  /// If both got the row, the commit would notice the intent. Read committed has no such failure while one leader holds the lock.
  private func raceWithLock(_ connection: SQLConnection, _ table: Table) {
    let writer = Load(connection, table)
    let loader = Load(connection, table, slot: .autonomous)
    let number = Int64(below(UInt64(Self.keysEnd)))
    let key = writer.key(number)
    let stage = SessionCall.stage([loader.run([(.put, number, someValue())])], firstNumber: 0)
    let stagesFirst = below(2) == 0
    let before = Leadership(of: key, at: connection, in: world)
    defer {
      connection.rollBack(.autonomous)
      connection.rollBack(.main)
    }
    do throws(Interrupted) {
      for load in [writer, loader] { try execute([.begin(.readCommitted, user: "ada")], in: load) }
      if stagesFirst { try execute([stage], in: loader) }
      guard case .rows(let rows) = try execute([.lock([key], SessionLock(.update, waits: false))], in: writer)[0] else {
        preconditionFailure("the call returns rows")
      }
      if !stagesFirst { try execute([stage], in: loader) }
      connection.sleep(.milliseconds(below(30)))
      try execute([.write([(key, rows[0])]), .commit], in: writer)
    } catch {
      guard case .problem(let problem) = error.failure, problem.detail.hasPrefix("The transaction depends on"),
        before != nil, before == Leadership(of: key, at: connection, in: world)
      else { return }
      world.fail("a locked row does not change", problem.detail)
    }
  }

  // MARK: - Checks

  /// Checks one snapshot, with a scan and with gets, and another through SQL.
  func check(_ connection: SQLConnection) throws(SQLError) {
    guard let table = table(of: connection) else { return }
    checkSnapshot(Load(connection, table))
    let sum = try connection.query("select coalesce(sum(v), 0) = 0 from \(Self.table)")
    if sum != [["true"]] { world.fail("a load is atomic", "SQL finds that the sum is not zero") }
  }

  private func checkSnapshot(_ reader: Load) {
    // A terminated session of SQL begins no transaction. On a removed node, the attempt would last until its timeout.
    guard reader.connection.isUsable || !world.isHealing else { return }
    defer { reader.connection.rollBack(.main) }
    do throws(Interrupted) {
      try execute([.begin(.repeatableRead, user: "ada")], in: reader)
      let keys = someKeys()
      guard case .rows(let found) = try execute([.get(keys.map { reader.key($0) })], in: reader)[0] else {
        preconditionFailure("the call returns rows")
      }
      let rows = try scan(reader)
      let sum = rows.values.reduce(0, +)
      if sum != 0 { world.fail("a load is atomic", "the sum is \(sum)") }
      if found.map({ reader.value(in: $0) }) != keys.map({ rows[$0] }) {
        world.fail("a snapshot does not change", "a get of \(keys) differs from a scan")
      }
    } catch {}
  }

  /// Returns all rows as text; none if the table does not exist.
  func allRows(_ connection: SQLConnection) throws(SQLError) -> [[String]] {
    do { return try connection.query("select k, v from \(Self.table) order by k") } catch {
      guard error.state == .undefinedTable else { throw error }
      return []
    }
  }

  /// Requires that the clients have ended.
  func checkAtTheEnd(_ connection: SQLConnection, mayHaveLosses: Bool) throws(SQLError) {
    try check(connection)
    let keys = Set(try allRows(connection).compactMap { Int64($0[0].filter { $0 != "\"" }) })
    for case (let number, let isCommitted?) in log.outcomes.enumerated() where !isCommitted || !mayHaveLosses {
      guard keys.contains(Self.keysEnd + Int64(number)) != isCommitted else { continue }
      world.fail("a transaction's outcome is final", "load \(number): committed is \(isCommitted)")
    }
  }
}
