import FSAPI
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSSchema
import FSTables

/// Changes the definitions of tables with typed storage while `FenceCallers` use them (Docs/Decisions/0173).
///
/// A session adds one `FenceRule` to a table, checks it for a while, and removes it. The table then usually rests until the sweeper
/// has lowered its fence, so that the next change meets the node's own path again.
///
/// - An index has exactly the rows of its table, and every row satisfies a check.
/// - A trigger fires for every write that the transaction which created it did not see.
/// - No row changes while the table is locked, and no write reaches a table by its former name.
/// - Once row security is enabled, no read shows a hidden row, not even on a follower that is cut off.
/// - No acknowledged write is lost or executed twice, and no schema change alters an etag (`FenceLog`).
final class FenceWorkload {
  private unowned let clients: SQLClients
  private let log: FenceLog
  private let callers: FenceCallers
  private var hasCutOffFollower = false

  static let tags = 5
  static let writeRule = "a write obeys an acknowledged schema change"

  init(_ clients: SQLClients, log: FenceLog) {
    self.clients = clients
    self.log = log
    callers = FenceCallers(clients, log: log)
  }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  /// May be repeated, and then removes the rules that are left. A mixed run creates each table when it first uses it.
  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    if try connection.query("select from pg_roles where rolname = '\(FenceRule.restrictedRole)'").isEmpty {
      try tolerating(["42710"]) { () throws(SQLError) in
        try connection.query("create role \(FenceRule.restrictedRole) login in role pg_read_all_data")
      }
    }
    try connection.query(FenceRule.triggerFunction)
    for table in log.tables where clients.focus == .fences || !clients.isActive { try reset(table, connection) }
  }

  /// Keeps calling the row API and changing the shards until the run ends.
  func callRowAPI() {
    guard clients.isActive else { return }
    clients.after(.milliseconds(below(clients.focus == .fences ? 60 : 400)), callRowAPI)
    let table = clients.pick(log.tables)
    if below(30) == 0 { reshard(table) } else { callers.startCall(on: table) }
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    let table = clients.pick(log.tables)
    guard clients.phase == .primary, !table.isBusy, !table.awaitsLowering || below(20) == 0 else {
      return try use(table, connection)
    }
    table.isBusy = true
    defer { table.isBusy = false }
    // An earlier change with an unknown outcome may rename the table.
    guard table.isPlain else {
      return try tolerating(["42P01"]) { () throws(SQLError) in try reset(table, connection) }
    }
    // A promotion may have lost the addition or the removal of an object.
    try tolerating(world.site == nil ? [] : ["42704", "42710", "42883", "42P07"]) { () throws(SQLError) in
      try change(table, connection)
    }
  }

  private func tolerating(_ codes: [String], _ body: () throws(SQLError) -> Void) throws(SQLError) {
    do { try body() } catch { if !codes.contains(error.state.code) { throw error } }
  }

  /// Reads or writes a table that another session may be changing.
  private func use(_ table: FencedTable, _ connection: SQLConnection) throws(SQLError) {
    connection.sleep(.milliseconds(below(400)))
    try tolerating(["23514", "42P01"]) { () throws(SQLError) in
      guard clients.phase == .primary, below(3) > 0 else { return try checkIndex(of: table, connection) }
      let key = clients.pick(FencedTable.keys)
      let number = log.beginWrite(to: FenceLog.Row(table: table.name, key: key))
      try connection.query(
        """
        insert into \(table.name) values (\(key), \(number), \(number % Self.tags))
        on conflict (k) do update set v = excluded.v, tag = excluded.tag
        """)
      log.acknowledge(number, etag: nil, in: world)
    }
  }

  // MARK: - Tables

  /// Creates the table, or restores its original definition.
  private func reset(_ table: FencedTable, _ connection: SQLConnection) throws(SQLError) {
    let isNew = try connection.query("select from pg_class where relname in ('\(table.name)', '\(table.otherName)')")
      .isEmpty
    if isNew { try create(table, connection) }
    table.isCreated = true
    let rules: [FenceRule] = [.rename, .policy, .index, .check(firstWrite: 0), .trigger]
    if !isNew { try connection.query(rules.map { $0.removal(from: table) }.joined(separator: "; ")) }
    table.isPlain = true
    table.awaitsLowering = !isNew
  }

  private func create(_ table: FencedTable, _ connection: SQLConnection) throws(SQLError) {
    let columns = ["k", "v", "tag", "stamp"].map { #"{"name":"\#($0)","type":"int64","nullable":\#($0 == "stamp")}"# }
    let options =
      switch table.name {
      case FencedTable.hashed: #","partition":"hash","shards":2"#
      case FencedTable.colocated: #","colocation":"fences""#
      default: ""
      }
    let json =
      #"{"name":"\#(table.name)","columns":[\#(columns.joined(separator: ","))],"primary_key":["k"]\#(options)}"#
    let reply = connection.serve(
      SQLTableRequest(
        .createTable(body: Array(json.utf8)), in: TableScope(user: Role.administratorName), timeout: .seconds(10)))
    if let problem = reply.problem { throw SQLError(.serializationFailure, problem.detail) }
  }

  private func reshard(_ table: FencedTable) {
    guard world.traits.hasPlacement, let machine = world.leader(of: Node.systemShard),
      let catalog = machine.node?.catalog, let stored = catalog.table(named: table.name)
    else { return }
    let key = clients.pick(FencedTable.keys)
    let shard = catalog.shard(of: stored.id, .at(stored.key([.int64(Int64(key))])))
    // A table never returns to its group, so it stays there for a while.
    guard !catalog.isShared(shard) || below(4) == 0 else { return }
    let request: JobRequest =
      catalog.isShared(shard)
      ? .detach(shard, table: table.name) : below(2) == 0 ? .merge(shard) : .split(shard, at: "\(key)")
    world.sendAsOperator(.job(request), of: machine, after: .microseconds(100 + below(20_000)))
  }

  // MARK: - Schema changes

  private func change(_ table: FencedTable, _ connection: SQLConnection) throws(SQLError) {
    // After a promotion, this query can show that the table is missing or has its other name.
    table.isPlain = world.site == nil
    let rowCount = try rows(of: table.name, connection).count
    table.isPlain = true
    guard rowCount >= FencedTable.keys.count / 2 else { return try use(table, connection) }
    if below(3) == 0 { reshard(table) }
    // A change can wait many seconds for such a follower, so a run has only one.
    if clients.focus == .fences, !hasCutOffFollower, !table.awaitsLowering, below(4) == 0,
      let follower = cutOffFollower(of: table, connection)
    {
      return try exercise(.policy, on: table, connection, readingAt: follower)
    }
    let rule: FenceRule = clients.pick([
      .index, .index, .check(firstWrite: log.nextWrite + Int(below(8))), .trigger, .trigger, .policy, .rename,
    ])
    switch below(10) {
    case 0: try connection.query("comment on table \(table.name) is '\(below(100))'")
    case 1, 2: try lock(table, connection)
    default:
      // The rows may violate a new check.
      try tolerating(["23514"]) { () throws(SQLError) in try exercise(rule, on: table, connection) }
    }
  }

  private func exercise(
    _ rule: FenceRule, on table: FencedTable, _ connection: SQLConnection, readingAt follower: Machine? = nil
  ) throws(SQLError) {
    table.isPlain = false
    if follower == nil { disturb(table, connection) }
    if let earlier = try add(rule, to: table, connection) {
      // A session that ends cannot wait, and its client gets no acknowledgement.
      guard connection.isUsable else { return }
      table.promise = .init(rule: rule, clusterID: world.clusterID, firstWrite: log.nextWrite, since: world.now)
      defer { table.promise = nil }
      for _ in 0..<2 + below(3) {
        let node = follower?.index ?? clients.anyNode()
        clients.spawn(after: .zero) { [callers] in callers.read(table, at: node, fromFollower: true, $0) }
        callers.startCall(on: table)
        connection.sleep(.milliseconds(20 + below(150)))
        try check(rule, on: table, earlierRows: earlier, connection)
      }
      world.counters.count(follower == nil ? .fenceRuleChecked : .cutOffFollowerChecked)
      table.promise = nil
      try connection.query(rule.removal(from: table))
    }
    table.isPlain = true
    table.awaitsLowering = true
  }

  /// Returns the rows that a new trigger has not fired for, or nil after a rollback.
  private func add(_ rule: FenceRule, to table: FencedTable, _ connection: SQLConnection) throws(SQLError)
    -> [[String]]?
  {
    guard rule == .trigger || below(2) == 0 else {
      try connection.query(rule.addition(to: table, concurrently: below(2) == 0))
      return []
    }
    try connection.query("begin")
    if below(4) == 0 {
      try connection.query("savepoint s; \(rule.addition(to: table)); rollback to s")
      // The sweeper may lower the fence that this transaction has raised.
      connection.sleep(.milliseconds(below(1_500)))
    }
    try connection.query(rule.addition(to: table))
    let earlier = try rule == .trigger ? rows(of: table.name, connection) : []
    connection.sleep(.milliseconds(below(100)))
    if below(8) == 0 { world.crashSoonIfEnabled(world.machines[clients.anyNode()], within: 2) }
    let commits = below(6) > 0
    try connection.query(commits ? "commit" : "rollback")
    return commits ? earlier : nil
  }

  private func lock(_ table: FencedTable, _ connection: SQLConnection) throws(SQLError) {
    disturb(table, connection)
    try connection.query(
      "begin; lock \(table.name) in \(clients.pick(["share", "exclusive", "access exclusive"])) mode")
    let before = try rows(of: table.name, connection)
    callers.startCall(on: table)
    connection.sleep(.milliseconds(below(below(4) == 0 ? 1_500 : 300)))
    let after = try rows(of: table.name, connection)
    try connection.query("commit")
    table.awaitsLowering = true
    if before != after {
      log.report("a table lock excludes writers", "\(table.name): \(before), then \(after)", in: world)
    }
  }

  // MARK: - Faults

  /// Arranges for writes that the marker of a fence does not stop: those of an open transaction, and those of a node with an old catalog.
  private func disturb(_ table: FencedTable, _ connection: SQLConnection) {
    clients.spawn(after: .zero) { [self] coroutine in
      callers.transact(on: table, coroutine) {
        for _ in 0..<below(80) where table.promise == nil { clients.sleep(.milliseconds(10), coroutine) }
      }
    }
    connection.sleep(.milliseconds(below(40)))
    callers.startCall(on: table)
    let victim = world.machines[clients.anyNode()].host
    guard below(4) == 0, let leader = world.leader(of: Node.systemShard), victim != leader.host,
      victim != connection.machine.host
    else { return }
    world.inject(.cut(from: leader.host, to: victim, .milliseconds(200 + below(1_000))))
  }

  /// Lets another node confirm its replicas of the table, and then isolates it. Returns the lane with a replica.
  private func cutOffFollower(of table: FencedTable, _ connection: SQLConnection) -> Machine? {
    let followers = world.machines.filter { machine in
      guard machine.host != connection.machine.host, let node = machine.node,
        let stored = node.table(named: table.name),
        let view = node.view(of: node.catalog.shard(of: stored.id, .at([])))
      else { return false }
      return !view.isLeader && view.totals.rows > 0
    }
    guard !followers.isEmpty else { return nil }
    hasCutOffFollower = true
    let follower = clients.pick(followers)
    for _ in 0..<3 { callers.read(table, at: follower.index, fromFollower: true, connection.coroutine) }
    // The longer isolation outlasts the statement's wait.
    world.inject(.isolate(.node(follower.index), .seconds(below(4) == 0 ? 16 : 5)))
    return follower
  }

  // MARK: - Checks

  private func rows(of table: String, where condition: String = "true", _ connection: SQLConnection) throws(SQLError)
    -> [[String]]
  {
    try connection.query("select k::int, v::int, tag::int, stamp::int from \(table) where \(condition) order by k + 0")
  }

  private func check(_ rule: FenceRule, on table: FencedTable, earlierRows: [[String]], _ connection: SQLConnection)
    throws(SQLError)
  {
    guard rule != .index else { return try checkIndex(of: table, connection) }
    for row in try rows(of: rule == .rename ? table.otherName : table.name, connection) {
      let lacksStamp = rule == .trigger && row[3] != row[1] && !earlierRows.contains(row)
      if lacksStamp || rule.rejects(write: Int(row[1]) ?? 0) {
        log.report(Self.writeRule, "row \(row) of \(table.name) has ignored \(rule)", in: world)
      }
    }
  }

  /// This holds on a standby and after a promotion too.
  private func checkIndex(of table: FencedTable, _ connection: SQLConnection) throws(SQLError) {
    try connection.query("begin isolation level repeatable read read only; set local enable_seqscan = off")
    let all = try rows(of: table.name, connection)
    let tags = (0..<Self.tags).map(String.init).joined(separator: ", ")
    let found = try connection.query("select k::int, tag::int from \(table.name) where tag in (\(tags)) order by k + 0")
    let tag = clients.pick(Array(0..<Self.tags))
    let tagged = try rows(of: table.name, where: "tag = \(tag)", connection)
    if found != all.map({ [$0[0], $0[2]] }) || tagged != all.filter({ $0[2] == "\(tag)" }) {
      world.fail("an index matches its table", "\(found) and, for tag \(tag), \(tagged), but \(table.name) has \(all)")
    }
    try connection.query("commit")
  }

  func allRows(_ connection: SQLConnection) throws(SQLError) -> [[String]] {
    var all: [[String]] = []
    for table in log.tables { all += try rows(of: table.name, connection) }
    return all
  }

  /// Requires that the clients have ended, and that `createSchema` has run since.
  func checkAtTheEnd(_ connection: SQLConnection, mayHaveLosses: Bool) throws(SQLError) {
    for table in log.tables {
      let rows = try rows(of: table.name, connection)
      for key in FencedTable.keys {
        let row = FenceLog.Row(table: table.name, key: key)
        let found = rows.first { $0[0] == "\(key)" }.flatMap { Int($0[1]) }
        log.checkRead(of: row, found: found, required: log.lastWrite(to: row, acknowledgedBy: nil), in: world)
      }
    }
    log.checkAtTheEnd(of: world, mayHaveLosses: mayHaveLosses)
  }
}
