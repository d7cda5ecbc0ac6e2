import FSNode
import FSPrimitives
import FSSQLTypes

/// What the SQL clients of one cluster, or of two linked ones, know together.
final class TransferLog {
  /// Whether each transfer has committed; nil if that is unknown.
  fileprivate var outcomes: [Bool?] = []
  /// The rows of all tables in the final check.
  fileprivate var finalRows: [[[String]]] = []
  fileprivate var finalConversions: [String] = []
  let conversions = ConversionLog()
  let sequences = SequenceLog()
  let snapshots = SnapshotLog()
  let runs = RunLog()
  let fences = FenceLog()
  let lists = ListLog()
  let rewrites = RewriteModel()
  /// Whether a promotion may have lost committed transfers.
  var mayHaveLosses = false
  let access = AccessLog()
}

/// The statements of the SQL clients, and their checks.
///
/// - Transfers move money between `accounts`, and record themselves in `ledger`, which has no primary key and a serial column.
///   The balances equal the ledger. It has every acknowledged transfer once, and no transfer that failed for certain.
/// - Rows of `items` are inserted, changed and deleted while one of its indexes is repeatedly created and dropped. At any
///   snapshot, each index has exactly the rows of the table. Its columns change too.
/// - An INSERT of many items fails if it repeats a key.
/// - Each row of `notes` refers to existing items, by their primary key and by a unique column.
/// - A transaction that commits has seen no change of the items that its row locks forbid.
/// - A query has the same result with the result cache as without it, and with partial aggregates as from single rows.
final class SQLWorkload {
  private unowned let clients: SQLClients
  private let log: TransferLog
  let conversions: ConversionWorkload
  /// Nil if the run has another focus.
  let fences: FenceWorkload?
  let rewrites: RewriteWorkload?
  private(set) lazy var planned = PlannedChangeWorkload(clients)
  private lazy var locks = LockWorkload(clients)
  private lazy var advisoryLocks = AdvisoryLockWorkload(clients)
  private lazy var reclaims = ReclaimWorkload(clients, locks: advisoryLocks)
  private lazy var triggers = TriggerWorkload(clients)
  private lazy var mutex = MutexWorkload(clients)
  private lazy var exclusion = ExclusionWorkload(clients)
  private lazy var partitions = PartitionWorkload(clients)
  private lazy var tenants = TenantWorkload(clients, log: log.snapshots)
  private lazy var slots = SlotWorkload(clients)
  private lazy var cached = CachedTableWorkload(clients)
  private lazy var lists = ListWorkload(clients, log: log.lists)
  private lazy var paths = PathWorkload(clients)
  private lazy var expiry = ExpiryWorkload(clients)
  private lazy var clocks = ClockWorkload(clients)
  private lazy var handles = SystemColumnWorkload(clients)
  private lazy var neighbours = NeighbourWorkload(clients)
  private lazy var history = HistoryWorkload(clients)
  private lazy var storage = StorageWorkload(clients)
  private lazy var epochs = EpochWorkload(clients)
  private lazy var runs = RunWorkload(clients, log: log.runs)
  private lazy var largeValues = LargeValueWorkload(clients)
  private let sequences: SequenceWorkload
  private let snapshots: SnapshotWorkload

  private static let accounts: UInt64 = 5
  private static let items: UInt64 = 24
  private static let tags: UInt64 = 3

  init(_ clients: SQLClients, log: TransferLog) {
    self.clients = clients
    self.log = log
    conversions = ConversionWorkload(clients, log: log.conversions)
    fences = [.mixed, .fences].contains(clients.focus) ? FenceWorkload(clients, log: log.fences) : nil
    rewrites = clients.focus == .rewrites ? RewriteWorkload(clients, model: log.rewrites) : nil
    sequences = SequenceWorkload(clients, log: log.sequences)
    snapshots = SnapshotWorkload(clients, log: log.snapshots)
  }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    try connection.query(
      """
      create table if not exists accounts (id integer primary key, balance integer not null);
      create table if not exists ledger (number serial, transfer integer, source integer, target integer);
      create table if not exists items (id integer primary key, tag integer not null, code integer unique);
      create table if not exists notes (id integer primary key, item integer references items on update cascade on delete cascade,
        item_code integer references items (code) on update cascade on delete set null);
      \(SequenceWorkload.schema);
      \(EpochWorkload.schema);
      \(LargeValueWorkload.schema);
      insert into accounts select id, 0 from generate_series(0, \(Self.accounts - 1)) id on conflict do nothing
      """)
    try snapshots.createSchema(connection)
    try fences?.createSchema(connection)
    try rewrites?.createSchema(connection)
    if clients.focus == .triggers { try triggers.createSchema(connection) }
    if clients.focus == .triggers { try mutex.createSchema(connection) }
    if clients.focus == .exclusion { try exclusion.createSchema(connection) }
    if clients.focus == .partitions { try connection.query(PartitionWorkload.schema) }
    if clients.focus == .partitions { try tenants.createSchema(connection) }
    if clients.focus == .slots { try slots.createSchema(connection) }
    if clients.focus == .cached { try cached.createSchema(connection) }
    if clients.focus == .lists { try lists.createSchema(connection) }
    if clients.focus == .paths { try paths.createSchema(connection) }
    if clients.focus == .expiry { try expiry.createSchema(connection) }
    if clients.focus == .clocks { try connection.query(ClockWorkload.schema) }
    if clients.focus == .handles { try handles.createSchema(connection) }
    if clients.focus == .neighbours { try neighbours.createSchema(connection) }
    if clients.focus == .history { try connection.query(HistoryWorkload.schema) }
    if clients.focus == .patterns { try connection.query(PatternWorkload.schema) }
    if clients.focus == .storage { try connection.query(StorageWorkload.schema) }
    if clients.focus == .planned { try planned.createSchema(connection) }
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    guard clients.phase == .primary || below(4) == 0 else {
      if let rewrites { return try rewrites.check(connection, requiresAcknowledged: false) }
      return try below(2) == 0 && !clients.focus.readsSnapshots ? check(connection) : snapshots.check(connection)
    }
    switch clients.focus {
    case .mixed: try useAnyWorkload(connection)
    case .tables: try useTables(connection)
    case .schema: try below(5) == 0 ? changeSchema(connection) : useTables(connection)
    case .snapshots, .leases, .pauses: try snapshots.act(connection)
    case .locks: try locks.act(connection)
    case .epochs: try epochs.act(connection)
    case .sequences: try sequences.act(connection)
    case .runs: try runs.act(connection)
    case .values: try largeValues.act(connection)
    case .access: try conversions.act(connection)
    case .advisory: try advisoryLocks.act(connection)
    case .triggers: try clients.random.chance(1, outOf: 3) ? mutex.act(connection) : triggers.act(connection)
    case .exclusion: try exclusion.act(connection)
    case .partitions: try below(2) == 0 ? tenants.act(connection) : partitions.act(connection)
    case .slots: try slots.act(connection)
    case .cached: try cached.act(connection)
    case .lists: try lists.act(connection)
    case .paths: try paths.act(connection)
    case .expiry: try expiry.act(connection)
    case .clocks: try clocks.act(connection)
    case .handles: try handles.act(connection)
    case .neighbours: try neighbours.act(connection)
    case .history: try history.act(connection)
    case .patterns: try PatternWorkload(clients).act(connection)
    case .storage: try storage.act(connection)
    case .fences: try fences?.act(connection)
    case .rewrites: try rewrites?.act(connection)
    case .reclaims: try reclaims.act(connection)
    case .planned: planned.act(connection)
    case .clientLeases: preconditionFailure("`LeaseWorkload` has clients of its own")
    }
  }

  private func useTables(_ connection: SQLConnection) throws(SQLError) {
    switch below(17) {
    case 16: try holdRowLocks(connection)
    case 0..<3: try transfer(connection)
    case 3..<8: try connection.query(change())
    case 8..<11: try changeInBlock(connection)
    case 11: try load(connection)
    case 12, 13: try clients.focus == .tables ? checkCache(connection) : check(connection)
    default: try check(connection)
    }
  }

  private func useAnyWorkload(_ connection: SQLConnection) throws(SQLError) {
    if below(5) == 0 { return try snapshots.act(connection) }
    if below(8) == 0, let fences { return try fences.act(connection) }
    if below(7) == 0 { return try sequences.act(connection) }
    if below(8) == 0 { return try runs.act(connection) }
    if below(7) == 0 { return try largeValues.act(connection) }
    if below(20) == 0 { return try advisoryLocks.act(connection) }
    if below(12) == 0 { return try load(connection) }
    switch below(27) {
    case 26: try holdRowLocks(connection)
    case 0..<5: try transfer(connection)
    case 5..<9: try connection.query(change())
    case 9..<14: try changeInBlock(connection)
    case 14, 15: try changeSchema(connection)
    case 16, 17: try checkCache(connection)
    case 18, 19: try conversions.act(connection)
    case 22, 23: try locks.act(connection)
    case 24, 25: try epochs.act(connection)
    default: try check(connection)
    }
  }

  private func begin(_ connection: SQLConnection) throws(SQLError) {
    try connection.query(
      "begin isolation level \(clients.pick(["read committed", "read committed", "repeatable read", "serializable"]))")
  }

  private func transfer(_ connection: SQLConnection) throws(SQLError) {
    let (number, source, target) = (log.outcomes.count, below(Self.accounts), below(Self.accounts))
    log.outcomes.append(false)
    try begin(connection)
    try connection.query("update accounts set balance = balance - 1 where id = \(source)")
    try connection.query("update accounts set balance = balance + 1 where id = \(target)")
    try connection.query("insert into ledger (transfer, source, target) values (\(number), \(source), \(target))")
    log.outcomes[number] = nil
    if below(40) == 0 { world.crashSoonIfEnabled(world.machines[clients.anyNode()], within: 2) }
    do { try connection.query("commit") } catch {
      if error.state != .statementCompletionUnknown { log.outcomes[number] = false }
      throw error
    }
    log.outcomes[number] = true
    world.counters.count(.sqlCommitted)
  }

  /// Locks some items, has another session change one of them, and reads them again.
  private func holdRowLocks(_ connection: SQLConnection) throws(SQLError) {
    let mode = clients.pick(["key share", "key share", "share", "no key update", "update"])
    let select = "select id, code\(mode == "key share" ? "" : ", tag") from items"
    try connection.query("begin")
    let before = try connection.query("\(select) where id % 3 = \(below(3)) order by id for \(mode)")
    // With the seed's `bufferedLocksMax`, a further lock moves the earlier ones to their shards.
    try connection.query("select from accounts where id = 0 for key share")
    let ids = before.isEmpty ? ["-1"] : before.map { $0[0] }
    let assignment = clients.pick(["tag = \(below(Self.tags))", "code = \(below(4 * Self.items))"])
    let update = "update items set \(assignment) where id = \(clients.pick(ids))"
    clients.inAnotherSession { (other) throws(SQLError) in try other.query(update) }
    connection.sleep(.milliseconds(below(100)))
    let after = try connection.query("\(select) where id in (\(ids.joined(separator: ", "))) order by id")
    try connection.query("commit")
    // As in PostgreSQL, a row whose key has changed during the wait for its lock keeps its old place in the order.
    let isSame = before.count == after.count && after.allSatisfy(before.contains)
    require(
      isSame || log.mayHaveLosses, "a row lock excludes changes", "for \(mode): \(before), then \(after)")
  }

  /// Returns a statement that changes several items. Some take codes that other rows of the same statement have freed.
  private func changeOfMany() -> String {
    let some = clients.pick(["id % 3 = \(below(3))", "tag = \(below(Self.tags))", "code >= \(below(4 * Self.items))"])
    let nextTag = "(tag + 1) % \(Self.tags)"
    return switch below(6) {
    case 0: "update items set tag = \(nextTag), code = (code + \(1 + below(4))) % \(4 * Self.items) where \(some)"
    case 1: "update items set code = nullif(4 * id + \(below(5)), \(4 * Self.items)) where \(some)"
    case 2: "update items set code = id where \(some)"
    case 3: "delete from items where \(some)"
    case 4: "with gone as (delete from items where \(some) returning id) select count(*) from gone"
    default:
      """
      merge into items using generate_series(\(below(4)), \(Self.items - 1), 3) s (n) on id = n
      when matched and tag = 0 then delete when matched then update set tag = \(nextTag), code = null
      when not matched then insert (id, tag, code) values (n, 1, 4 * n + \(below(4)))
      """
    }
  }

  private func change() -> String {
    if clients.sortsChanges, below(3) == 0 { return changeOfMany() }
    let (id, tag, code) = (below(Self.items), below(Self.tags), below(8) == 0 ? "null" : "\(below(4 * Self.items))")
    return switch below(10) {
    case 8, 9:
      """
      insert into notes select \(below(Self.items)), id, (select code from items where id = \(below(Self.items))) from items
      where id = \(id) on conflict (id) do update set item = excluded.item, item_code = excluded.item_code
      """
    case 0: "insert into items values (\(id), \(tag), \(code)) on conflict (code) do update set tag = excluded.tag"
    case 1: "insert into items values (\(id), \(tag), \(code)) on conflict (id) do update set tag = excluded.tag"
    case 2: "insert into items values (\(id), \(tag), \(code)) on conflict do nothing"
    case 3: "update items set tag = \(tag), code = \(code) where id = \(id)"
    case 4: "update items set id = \(below(Self.items)) where id = \(id)"
    case 5: "update items set tag = \(below(Self.tags)) where tag = \(tag) and id % 3 = \(id % 3)"
    case 6: "delete from items where code = \(code)"
    default: "delete from items where id = \(id)"
    }
  }

  /// Replaces some items with one INSERT, in a scattered order. Some of these statements repeat a key.
  private func load(_ connection: SQLConnection) throws(SQLError) {
    let first = below(Self.items)
    let ids = (0..<2 + below(16)).map { (first + 7 * $0) % Self.items }
    let repeatsKey = below(4) == 0
    let rows = (repeatsKey ? ids + [clients.pick(ids)] : ids).map { id in
      "(\(id), \(below(Self.tags)), \(below(4) == 0 ? String(below(4 * Self.items)) : "null"))"
    }
    try begin(connection)
    try connection.query("delete from items where id in (\(ids.map(String.init).joined(separator: ", ")))")
    try connection.query("insert into items (id, tag, code) values \(rows.joined(separator: ", "))")
    require(!repeatsKey, "a load reports a repeated key", "\(rows)")
    try connection.query("commit")
    if below(2) == 0 { try check(connection) }
  }

  private func changeInBlock(_ connection: SQLConnection) throws(SQLError) {
    try begin(connection)
    try connection.query(change())
    if below(3) == 0 { try connection.query("savepoint s; \(change()); rollback to s") }
    // The pause lets a schema change overlap the transaction.
    connection.sleep(.milliseconds(below(300)))
    try connection.query("\(change()); \(below(10) == 0 ? "rollback" : "commit")")
  }

  private func changeSchema(_ connection: SQLConnection) throws(SQLError) {
    let index = "if not exists by_tag on items (tag \(clients.pick(["asc", "desc"])))"
    switch below(22) {
    case 0: try connection.query("truncate items cascade")
    case 1: try connection.query("begin; create index on items (code, tag); rollback")
    case 2..<5: try connection.query("drop index \(clients.pick(["", "concurrently"])) if exists by_tag")
    case 5: try connection.query("alter table items add column if not exists extra integer not null default 7")
    case 6: try connection.query("alter table items drop column if exists extra")
    case 7: try connection.query("alter table items alter column tag type \(clients.pick(["numeric", "integer"]))")
    case 8..<11: try connection.query("reindex table concurrently items")
    case 11..<16: try connection.query("create index concurrently " + index)
    case 19..<22:
      try connection.query("create index " + index)
      try planWithoutIndex(connection)
    default: try connection.query("create index " + index)
    }
  }

  /// Plans statements while an index is dropped, and then restores it. These plans do not maintain it, so they must not be used again.
  private func planWithoutIndex(_ connection: SQLConnection) throws(SQLError) {
    func update() -> String { "update items set tag = \(below(Self.tags)) where id >= \(below(Self.items / 2))" }
    try connection.query("begin; drop index if exists by_tag")
    for statement in [update(), update(), change(), change()] { try connection.query(statement) }
    try connection.query("rollback")
    try connection.query(update())
    try check(connection)
  }

  // MARK: - Checks

  private func require(_ holds: Bool, _ rule: String, _ detail: @autoclosure () -> String) {
    if !holds { world.fail(rule, detail()) }
  }

  private func check(_ connection: SQLConnection) throws(SQLError) {
    try connection.query("begin isolation level repeatable read read only")
    let rows = try connection.query("select id, tag, code from items order by id + 0")
    func compare(_ condition: String, with expected: [[String]]) throws(SQLError) {
      let query = "select id, tag, code from items where \(condition) order by id + 0"
      let found = try connection.query(query)
      require(
        found == expected, "an index matches its table", "where \(condition): \(found), but the table has \(expected)")
      if try connection.query("explain " + query).joined().contains(where: { $0.contains("by_tag") }) {
        world.counters.count(.indexChecked)
      }
    }
    for tag in 0..<Self.tags { try compare("tag = \(tag)", with: rows.filter { $0[1] == "\(tag)" }) }
    for position in [1, 2, 1] {
      let sorted = try connection.query("select id, -id from items order by \(position)").map { $0[0] }
      require(
        sorted == (position == 1 ? rows : rows.reversed()).map { $0[0] }, "a shared plan fits the literals",
        "order by \(position): \(sorted)")
    }
    let coded = rows.filter { $0[2] != "null" }
    try compare("code in (\((0..<4 * Self.items).map(String.init).joined(separator: ", ")))", with: coded)
    require(Set(coded.map { $0[2] }).count == coded.count, "a unique column has no duplicates", "\(coded)")
    let orphans = try connection.query(
      """
      select * from notes where item + 0 not in (select id + 0 from items)
      or item_code is not null and item_code + 0 not in (select coalesce(code, -1) from items)
      """)
    require(orphans.isEmpty, "a foreign key holds", "\(orphans)")
    let sum = try connection.query("select sum(balance) from accounts")
    require(sum == [["0"]], "transfers preserve the total", "\(sum)")
    let groups = try connection.query(
      "select tag, count(*), coalesce(sum(code), 0) from items where id >= 3 group by tag order by tag")
    let expected = (0..<Self.tags).compactMap { tag -> [String]? in
      let codes = rows.filter { $0[1] == "\(tag)" && Int($0[0]) ?? 0 >= 3 }.map { Int($0[2]) ?? 0 }
      return codes.isEmpty ? nil : ["\(tag)", "\(codes.count)", "\(codes.reduce(0, +))"]
    }
    require(groups == expected, "partial aggregates add up", "\(groups), but the table has \(rows)")
    try connection.query("commit")
    if clients.phase.isStandby { world.counters.count(.sqlStandbyChecked) }
    if let catalog = connection.machine.node?.catalog,
      catalog.userTables.contains(where: { Self.isStorage($0.name) && catalog.isSplit($0.id) })
    {
      world.counters.count(.sqlTableSplit)
    }
  }

  /// Repeats a query, so that entries are used soon after the writes that invalidate them.
  private func checkCache(_ connection: SQLConnection) throws(SQLError) {
    let query = clients.pick([
      "select * from accounts", "select id, code from items where id < 12", "select count(*), sum(item) from notes",
      "select n.id, code from notes n join items i on i.id = item order by 1",
    ])
    for _ in 0..<4 {
      let hits = connection.engine.resultCacheStatistics.hits
      let cached = try connection.query("begin isolation level repeatable read; " + query)
      let isHit = connection.engine.resultCacheStatistics.hits > hits
      let fresh = try connection.query(isHit ? "set local enable_result_cache = off; \(query); commit" : "commit")
      require(
        !isHit || cached == fresh, "a cached result is exact", "\(query): \(cached), but without the cache \(fresh)")
      if isHit { world.counters.count(.cacheChecked) }
      connection.sleep(.milliseconds(below(60)))
    }
  }

  private func allRows(_ connection: SQLConnection) throws(SQLError) -> [[[String]]] {
    var rows: [[[String]]] = []
    for table in ["accounts", "ledger", "items", "notes"] {
      rows.append(try connection.query("select * from \(table) order by 1"))
    }
    rows.append(try runs.allRows(connection))
    if let fences { rows.append(try fences.allRows(connection)) }
    if let rewrites { rows.append(try rewrites.contents(connection)) }
    try largeValues.check(connection)
    return rows + [try connection.query(LargeValueWorkload.contents)]
  }

  func matchesPrimary(_ connection: SQLConnection) throws(SQLError) -> Bool {
    try check(connection)
    let (rows, converted) = (try allRows(connection), try conversions.convertedTables(connection))
    let hasBothForms = try conversions.hasBothForms(connection)
    return rows == log.finalRows && converted == log.finalConversions && !hasBothForms
  }

  /// Requires that the clients have ended and the sweeper has finished.
  func checkAtTheEnd(_ connection: SQLConnection) throws(SQLError) {
    try check(connection)
    let ledger = try connection.query("select transfer, number from ledger")
    let found = Set(ledger.compactMap { Int($0[0]) })
    require(found.count == ledger.count, "a transaction takes effect once", "\(ledger)")
    require(Set(ledger.map { $0[1] }).count == ledger.count, "a sequence never repeats a value", "\(ledger)")
    for case (let number, let isCommitted?) in log.outcomes.enumerated() where !isCommitted || !log.mayHaveLosses {
      require(
        found.contains(number) == isCommitted, "a transaction's outcome is final",
        "transfer \(number): committed is \(isCommitted)")
    }
    let wrong = try connection.query(
      "select * from accounts where balance <> (select count(*) filter (where target = id) - count(*) filter (where source = id) from ledger)"
    )
    require(wrong.isEmpty, "the balances equal the ledger", "\(wrong)")
    log.finalRows = try allRows(connection)
    log.snapshots.checkAtTheEnd(of: world, mayHaveLosses: log.mayHaveLosses)
    sequences.checkAtTheEnd(mayHaveLosses: log.mayHaveLosses)
    try runs.checkAtTheEnd(connection, mayHaveLosses: log.mayHaveLosses)
    try conversions.checkAtTheEnd(connection, mayHaveLosses: log.mayHaveLosses)
    try fences?.checkAtTheEnd(connection, mayHaveLosses: log.mayHaveLosses)
    try rewrites?.check(connection, requiresAcknowledged: !log.mayHaveLosses)
    log.finalConversions = try conversions.convertedTables(connection)
    try advisoryLocks.checkAtTheEnd(connection)
    if clients.focus == .triggers { try triggers.checkTables(connection) }
    if clients.focus == .triggers { try mutex.check(connection) }
    if clients.focus == .exclusion { try exclusion.check(connection) }
    if clients.focus == .partitions { try partitions.check(connection) }
    if clients.focus == .partitions { try tenants.check(connection) }
    if clients.focus == .planned { try planned.checkAtTheEnd(connection) }
    if clients.focus == .slots { try slots.checkAtTheEnd(connection) }
    if clients.focus == .cached { try cached.check(connection) }
    if clients.focus == .expiry { try expiry.checkAtTheEnd(connection) }
    if clients.focus == .clocks { try clocks.checkAtTheEnd(connection) }
    if clients.focus == .lists { try lists.checkAtTheEnd(connection, mayHaveLosses: log.mayHaveLosses) }
    let cachedTables = clients.focus.usesCachedTable ? clients.focus.tables.count : 0
    let slotTables = clients.focus == .slots ? SlotWorkload.tables.count : 0
    let plannedTables = clients.focus == .planned ? PlannedChangeWorkload.tables.count : 0
    let partitionTables =
      clients.focus == .partitions ? PartitionWorkload.tables.count + TenantWorkload.tables.count : 0
    let triggerTables = clients.focus == .triggers ? TriggerWorkload.tables.count + 1 : 0
    let storageTables = try clients.focus == .storage ? StorageWorkload.storedTables(connection) : 0
    let expiryTables = clients.focus == .expiry ? ExpiryWorkload.storedTables : 0
    let clockTables = clients.focus == .clocks ? ClockWorkload.storedTables : 0
    let singleTables = [.paths, .handles, .neighbours, .history, .patterns].contains(clients.focus) ? 1 : 0
    let exclusionTables = clients.focus == .exclusion ? ExclusionWorkload.tables.count : 0
    let rewriteTables = try rewrites?.storedTables(connection) ?? 0
    // Besides the policy and the audit log, there are the catalog, four tables, their secondary indexes, and the converted tables.
    let expected =
      try 5 + AccessWorkload.storedTables + SnapshotWorkload.storedTables + EpochWorkload.storedTables
      + LargeValueWorkload.storedTables + exclusionTables + plannedTables + triggerTables + partitionTables
      + log.finalConversions.count + slotTables + storageTables + singleTables + cachedTables + expiryTables
      + clockTables + rewriteTables + connection.query("select from pg_index where not indisprimary").count
    let stored = world.leader(of: Node.systemShard)?.node?.catalog.userTables.map(\.name).filter(Self.isStorage)
    require(stored?.count ?? expected == expected, "unused storage is removed", "\(stored ?? [])")
  }

  static func isStorage(_ table: String) -> Bool { table.hasPrefix("sql.") }
}
