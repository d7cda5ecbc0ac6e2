import FSPrimitives
import FSSQLTypes

/// Inserts `readings` through a partitioned table and into its default partition, while other partitions are attached and detached.
///
/// The transaction that attaches or detaches a partition also moves the rows of its bucket from or to the default partition.
///
/// - At any snapshot, each row is in the partition in which a pruned query looks for it.
/// - The partitioned table has every acknowledged row, once.
/// - An aggregate and a top-N have the same results whether or not the partitions' shards compute a part of them.
/// - An update finds the only row of `ferry`, although other updates keep moving it between two partitions.
final class PartitionWorkload {
  private unowned let clients: SQLClients
  private var lastID = 0
  private var acknowledged: [Int] = []

  static let tables = ["readings", "readings_other", "readings_0", "readings_1", "ferry", "ferry_0", "ferry_1"]

  static let schema = """
    create table if not exists readings (id integer, bucket integer, primary key (bucket, id)) partition by list (bucket);
    create table if not exists readings_other partition of readings default;
    create table if not exists readings_0 (id integer, bucket integer, primary key (bucket, id));
    create table if not exists readings_1 (bucket integer, id integer, primary key (bucket, id));
    create table if not exists ferry (side integer primary key) partition by list (side);
    create table if not exists ferry_0 partition of ferry for values in (0);
    create table if not exists ferry_1 partition of ferry for values in (1);
    insert into ferry select 0 where not exists (select from ferry) on conflict do nothing
    """

  init(_ clients: SQLClients) { self.clients = clients }

  func act(_ connection: SQLConnection) throws(SQLError) {
    let bucket = clients.random.below(2)
    let partition = "readings_\(bucket)"
    func move(from source: String, to target: String) -> String {
      "with moved as (delete from \(source) where bucket = \(bucket) returning id, bucket) insert into \(target) (id, bucket) table moved"
    }
    switch clients.random.below(10) {
    case 0, 1: try check(connection)
    case 2:
      let attach = "alter table readings attach partition \(partition) for values in (\(bucket))"
      _ = try commit(
        move(from: "readings_other", to: partition) + "; " + attach, [.checkViolation, .wrongObjectType], connection)
    case 3:
      // At an old snapshot, the move would leave newer rows behind.
      let detach = "set transaction isolation level read committed; alter table readings detach partition \(partition)"
      _ = try commit(detach + "; " + move(from: partition, to: "readings"), [.undefinedTable], connection)
    case 4, 5: try moveFerry(connection)
    default:
      lastID += 1
      let id = lastID
      let target = clients.pick(["readings", "readings_other"])
      let rejections: [SQLState] = target == "readings" ? [] : [.checkViolation]
      if try commit("insert into \(target) values (\(id), \(bucket))", rejections, connection) {
        acknowledged.append(id)
      }
    }
  }

  private func moveFerry(_ connection: SQLConnection) throws(SQLError) {
    try connection.query("begin isolation level read committed")
    let rows = try connection.query("update ferry set side = 1 - side returning side")
    if rows.count != 1 { clients.world.fail("an update does not skip a moved row", "\(rows)") }
    connection.sleep(.milliseconds(clients.random.below(100)))
    try connection.query("commit")
  }

  /// Returns false if a statement fails with one of the `rejections`.
  private func commit(_ statements: String, _ rejections: [SQLState], _ connection: SQLConnection) throws(SQLError)
    -> Bool
  {
    let level = clients.pick(["read committed", "read committed", "repeatable read", "serializable"])
    do { try connection.query("begin isolation level \(level); \(statements)") } catch {
      guard rejections.contains(error.state) else { throw error }
      try connection.query("rollback")
      return false
    }
    connection.sleep(.milliseconds(clients.random.below(30)))
    try connection.query("commit")
    clients.world.counters.count(.sqlCommitted)
    return true
  }

  /// OFFSET keeps the work above it from being pushed down.
  private func checkPushdown(_ connection: SQLConnection) throws(SQLError) {
    func sums(over source: String) -> String {
      """
      (select coalesce(sum(id), 0) from \(source) where id % 3 <> 0),
      (select coalesce(sum(id), 0) from (select id from \(source) where id % 3 <> 0 order by id desc limit 2) best)
      """
    }
    let row = try connection.query(
      "select \(sums(over: "readings")), \(sums(over: "(table readings offset 0) plain"))")[0]
    if row[0] != row[2] || row[1] != row[3] { clients.world.fail("pushdown does not change a result", "\(row)") }
  }

  func check(_ connection: SQLConnection) throws(SQLError) {
    if clients.world.traits.groupsTables { try checkPushdown(connection) }
    let expected = acknowledged
    let rows = try connection.query(
      """
      select false as is_pruned, id from readings union all select true, id from readings where bucket = 0
      union all select true, id from readings where bucket = 1 order by 2
      """)
    let all: [Int] = rows.filter { $0[0] == "false" }.compactMap { Int($0[1]) }
    let pruned: [Int] = rows.filter { $0[0] == "true" }.compactMap { Int($0[1]) }
    if all != pruned { clients.world.fail("each row is in its partition", "\(pruned) of \(all)") }
    // With a second cluster, a promotion may lose commits.
    guard clients.world.site == nil, Set(all).count != all.count || !Set(all).isSuperset(of: expected) else { return }
    clients.world.fail("a partitioned table keeps each row once", "\(all) after \(expected)")
  }
}
