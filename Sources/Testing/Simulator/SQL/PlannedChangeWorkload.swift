import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSRaft
import FSSQLTypes
import FSSchema
import FSTables

/// Runs read committed transactions and advisory locks that never retry, while an operator transfers, splits, merges, detaches and
/// moves their shards. There are no faults, and rows are locked in one order, so any error is a violation.
///
/// Each holder of a row's lock increments the row. The value that a lock returns must therefore be the number of its earlier holders.
/// It is lower if one of them still holds the lock.
final class PlannedChangeWorkload {
  private unowned let clients: SQLClients
  /// How often each row has been locked, by table and then by key.
  private var lockCounts = Array(repeating: 0, count: counterTables.count * rowsPerTable)
  private var loadedRows = 0
  private lazy var advisoryLocks = AdvisoryLockWorkload(clients)
  private lazy var tableLocks = TableLockWorkload(clients, table: Self.counterTables[0])

  private static let counterTables = ["counters_a", "counters_b", "counters_c"]
  private static let loadTable = "batches"
  private static let rowsPerTable = 6
  static let tables = counterTables + [loadTable]

  init(_ clients: SQLClients) { self.clients = clients }

  private var world: Simulation { clients.world }
  private func below(_ limit: Int) -> Int { Int(clients.random.below(UInt64(limit))) }

  func createSchema(_ connection: SQLConnection) throws(SQLError) {
    for table in Self.counterTables {
      try connection.query(
        """
        create table if not exists \(table) (id integer primary key, n integer not null);
        insert into \(table) select id, 0 from generate_series(1, \(Self.rowsPerTable)) id on conflict do nothing
        """)
    }
    try connection.query(
      "create table if not exists \(Self.loadTable) (bucket integer, id serial, primary key (bucket, id))")
  }

  // MARK: - The clients

  func act(_ connection: SQLConnection) {
    do throws(SQLError) {
      switch below(6) {
      case 0: try advisoryLocks.holdLock(connection) { () throws(SQLError) in pause(connection) }
      case 1:
        try advisoryLocks.holdLock(connection, isForSession: true) { () throws(SQLError) in
          try runTransaction(connection)
        }
      default: try runTransaction(connection)
      }
    } catch {
      guard !clients.isStopped else { return }
      world.fail(
        "a planned change aborts no transaction", "\(error.state.code) \(error.message): \(error.detail ?? "")")
    }
  }

  private func runTransaction(_ connection: SQLConnection) throws(SQLError) {
    if below(10) == 0 { return try tableLocks.act(connection) }
    let rows = Set((0..<below(4)).map { _ in below(lockCounts.count) }).sorted()
    try connection.query("begin")
    for row in rows {
      try increment(row, connection)
      pause(connection)
    }
    if rows.isEmpty || below(8) == 0 {
      let count = 1 + below(12)
      try connection.query(
        "insert into \(Self.loadTable) (bucket) select 1 + i % \(Self.rowsPerTable) from generate_series(1, \(count)) i"
      )
      loadedRows += count
      pause(connection)
    }
    try connection.query("commit")
    world.counters.count(.sqlCommitted)
    // This statement has a local snapshot while its table is in one shard.
    let found = try connection.number("select count(*) from \(clients.pick(Self.counterTables))")
    if found != Self.rowsPerTable { world.fail("a scan finds each row once", "\(found) rows") }
  }

  /// A few transactions outlast an attempt to drain their shard.
  private func pause(_ connection: SQLConnection) {
    connection.sleep(.milliseconds(clients.random.below(below(50) == 0 ? 1_200 : 60)))
  }

  private func increment(_ row: Int, _ connection: SQLConnection) throws(SQLError) {
    let table = Self.counterTables[row / Self.rowsPerTable]
    let id = 1 + row % Self.rowsPerTable
    let value = try connection.number("select n from \(table) where id = \(id) for update")
    if value != lockCounts[row] {
      world.fail("no lock is held twice", "row \(id) of \(table) is \(value) after \(lockCounts[row]) holders")
    }
    lockCounts[row] += 1
    try connection.query("update \(table) set n = \(value + 1) where id = \(id)")
  }

  func checkAtTheEnd(_ connection: SQLConnection) throws(SQLError) {
    var found: [Int] = []
    for table in Self.counterTables {
      found += try connection.query("select n from \(table) order by id").compactMap { Int($0[0]) }
    }
    found.append(try connection.number("select count(distinct id) from \(Self.loadTable)"))
    let expected = lockCounts + [loadedRows]
    if found != expected { world.fail("a transaction takes effect once", "\(found) instead of \(expected)") }
  }

  // MARK: - The operator

  /// Keeps requesting changes, without waiting for them. Those that conflict with a running job are rejected.
  func requestChanges() {
    guard clients.isActive else { return }
    clients.after(.milliseconds(clients.random.below(300)), requestChanges)
    guard !clients.isPreparing, let machine = world.leader(of: Node.systemShard), let catalog = machine.node?.catalog,
      let operation = chooseChange(in: catalog)
    else { return }
    world.sendAsOperator(operation, of: machine, after: .microseconds(100))
  }

  private func chooseChange(in catalog: Catalog) -> ClientOperation? {
    let suffix = "." + clients.pick(Self.tables)
    guard let table = catalog.userTables.last(where: { SQLWorkload.isStorage($0.name) && $0.name.hasSuffix(suffix) })
    else { return nil }
    // This is the encoding of a small integer.
    let key: [UInt8] = [0x81, UInt8(1 + below(Self.rowsPerTable))]
    let shard = catalog.shard(of: table.id, .at(table.key([.bytes(key)])))
    switch below(16) {
    case 0: return .transferLeadership(Node.systemShard, to: clients.pick(Array(world.hosts)).id)
    case 1: return catalog.jobs.last.map { .job(.cancel(job: $0.id)) }
    // The database's first shard has the descriptors and the sequences.
    case 2, 3: return catalog.table(named: "sql.catalog").flatMap { displaceLeader(of: catalog.firstShard(of: $0.id)) }
    case 4..<8: return displaceLeader(of: shard)
    case _ where catalog.isShared(shard): return below(3) == 0 ? .job(.detach(shard, table: table.name)) : nil
    case 8..<12: return .job(.split(shard, at: String(decoding: Base64.url.encode(key), as: UTF8.self)))
    default: return .job(.merge(shard))
    }
  }

  /// Returns a transfer, or a move of the leader's replica to another node or lane.
  private func displaceLeader(of shard: ShardID) -> ClientOperation? {
    guard let leader = world.leader(of: shard), let voters = leader.node?.view(of: shard)?.raft.configuration.voters
    else { return nil }
    let others = voters.map(\.node).filter { $0 != leader.id }
    let targets = world.members.map(\.id).filter { id in id != leader.id && !others.contains { $0.host == id.host } }
    guard !others.isEmpty, !targets.isEmpty else { return nil }
    if below(3) == 0 { return .transferLeadership(shard, to: clients.pick(others)) }
    return .job(.move(shard, from: leader.id, to: clients.pick(targets)))
  }
}
