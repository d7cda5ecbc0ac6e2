import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSQLTypes
import FSTables

/// Updates a table that is detached and split, so that its commits take one phase and rely on the schema epoch.
///
/// While a transaction is open, the leader of the table's first shard is often changed, which drops the lock on the schema key. An
/// index is then built, and must not miss the transaction's write. Nor may it miss the write of a transaction that had only locked rows
/// during the build.
final class EpochWorkload {
  private unowned let clients: SQLClients
  /// Only one client at a time changes the table. Another would drop the index before it is checked.
  private var isBusy = false

  /// The stored tables that remain at the end, apart from an index.
  static let storedTables = 1
  static let table = "gauges"
  private static let rows: UInt64 = 8
  static let schema = """
    create table if not exists \(table) (id integer primary key, level integer not null);
    insert into \(table) select id, 0 from generate_series(1, \(rows)) id on conflict do nothing
    """

  init(_ clients: SQLClients) { self.clients = clients }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func act(_ connection: SQLConnection) throws(SQLError) {
    guard !isBusy else {
      connection.sleep(.milliseconds(below(200)))
      return try check(connection)
    }
    isBusy = true
    defer { isBusy = false }
    let firstShard = reshard()
    try connection.query("drop index if exists by_level")
    if below(4) == 0 { return try writeAfterLockingRow(connection) }
    // This transaction shows the session which epoch belongs to the descriptor.
    try connection.query("delete from \(Self.table) where id = \(Self.rows + 1); " + update())
    // A concurrent build waits for the lock on an existing row, so only the table's lock protects a new one.
    let isConcurrent = below(2) == 0
    let insertion = "insert into \(Self.table) values (\(Self.rows + 1), \(below(4)))"
    try connection.query("begin; " + (isConcurrent ? insertion : update()))
    if let firstShard, below(4) > 0 {
      let target = world.machines[clients.anyNode()].id
      world.sendAsOperator(.transferLeadership(firstShard, to: target), after: .microseconds(100))
    }
    let manner = isConcurrent ? "concurrently" : ""
    var isChanging = true
    clients.inAnotherSession { (other) throws(SQLError) in
      defer { isChanging = false }
      try other.query("create index \(manner) if not exists by_level on \(Self.table) (level)")
    }
    for _ in 0..<below(12) where isChanging { connection.sleep(.milliseconds(50)) }
    try connection.query("commit")
    for _ in 0..<12 where isChanging { connection.sleep(.milliseconds(50)) }
    try check(connection)
  }

  /// Locks a row while an index is built but not committed, and writes the row afterwards.
  private func writeAfterLockingRow(_ connection: SQLConnection) throws(SQLError) {
    var isBuilt = false
    var isLocked = false
    var isChanging = true
    clients.inAnotherSession { (other) throws(SQLError) in
      defer { isChanging = false }
      try other.query("begin; create index if not exists by_level on \(Self.table) (level)")
      isBuilt = true
      for _ in 0..<20 where !isLocked { other.sleep(.milliseconds(20)) }
      other.sleep(.milliseconds(20))
      try other.query("commit")
    }
    for _ in 0..<50 where isChanging && !isBuilt { connection.sleep(.milliseconds(20)) }
    let id = 1 + below(Self.rows)
    try connection.query("begin; select from \(Self.table) where id = \(id) for update")
    isLocked = true
    try connection.query("update \(Self.table) set level = (level + 1) % 4 where id = \(id); commit")
    try check(connection)
  }

  private func update() -> String { "update \(Self.table) set level = \(below(4)) where id = \(1 + below(Self.rows))" }

  /// Takes the next step towards a table with two shards. Returns the first one once it has them.
  private func reshard() -> ShardID? {
    guard world.traits.hasPlacement, let machine = world.leader(of: Node.systemShard),
      let catalog = machine.node?.catalog,
      let table = catalog.userTables.first(where: {
        SQLWorkload.isStorage($0.name) && $0.name.hasSuffix("." + Self.table)
      })
    else { return nil }
    let shard = catalog.shard(of: table.id, .at([]))
    guard catalog.shards(of: table.id).count(where: { !$0.isPending }) < 2 else { return shard }
    // This is the encoding of the key 2.
    let key = String(decoding: Base64.url.encode([0x81, 2]), as: UTF8.self)
    let request: JobRequest = catalog.isShared(shard) ? .detach(shard, table: table.name) : .split(shard, at: key)
    world.sendAsOperator(.job(request), of: machine, after: .microseconds(100))
    return nil
  }

  private func check(_ connection: SQLConnection) throws(SQLError) {
    try connection.query("begin isolation level repeatable read read only")
    let rows = try connection.query("select id, level from \(Self.table) order by id + 0")
    for level in 0..<4 {
      let found = try connection.query("select id, level from \(Self.table) where level = \(level) order by id + 0")
      if found != rows.filter({ $0[1] == "\(level)" }) {
        world.fail("an index matches its table", "level \(level): \(found), but the table has \(rows)")
      }
    }
    try connection.query("commit")
  }
}
