import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Writes rows with large values through SQL and the row API, while their table is split, rewritten and followed by feeds. The
/// limits are scaled down, so that a few hundred bytes take the paths of many megabytes.
///
/// The `body` of each document is its `label`, repeated `copies` times. It checks that:
/// - every read, every locked read and every line of a feed has the body that belongs to its row;
/// - at every snapshot, the table has exactly the chunks to which its rows point.
final class LargeValueWorkload {
  private unowned let clients: SQLClients

  /// The stored tables that remain at the end, apart from an index.
  static let storedTables = 1
  static let table = "documents"
  private static let rows: UInt64 = 5
  static let schema = """
    create table if not exists \(table) (id integer primary key, label text not null, copies integer not null,
      body text not null, revision integer not null default 0);
    create index if not exists by_length on \(table) (length(body))
    """
  /// Returns all rows, for a comparison between clusters.
  static let contents = "select id, label, copies, md5(body), revision from \(table) order by id"

  init(_ clients: SQLClients) { self.clients = clients }

  /// The shortest chunks cannot be compressed, and the longest hold a whole value.
  static func settings(seed: UInt64) -> LargeValueSettings {
    LargeValueSettings(
      inlineRowBytes: SQLLimits.smallValueBytes, chunkBytes: [48, 150, 400, 2_000][Int(seed % 73 % 4)])
  }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func act(_ connection: SQLConnection) throws(SQLError) {
    switch below(16) {
    case 0..<4: try connection.query(change())
    case 4, 5: try changeInBlock(connection)
    case 6..<9: try contend(connection)
    case 9: callRowAPI(connection)
    case 10, 11: try followFeed(connection)
    case 12: try changeStorage(connection)
    default: try check(connection)
    }
  }

  // MARK: - Writes

  /// Most of these bodies are large.
  private func newDocument() -> (label: String, copies: Int) {
    (Hex.encode(number: clients.random.next()) + Hex.encode(number: clients.random.next()), 4 + Int(below(20)))
  }

  private func replacement(of id: UInt64) -> String {
    let (label, copies) = newDocument()
    return """
      insert into \(Self.table) values (\(id), '\(label)', \(copies), repeat('\(label)', \(copies)))
      on conflict (id) do update set label = excluded.label, copies = excluded.copies, body = excluded.body
      """
  }

  private func change() -> String {
    let id = below(Self.rows)
    return switch below(10) {
    case 0..<4: replacement(of: id)
    case 4, 5: "update \(Self.table) set revision = revision + 1 where id >= \(id)"
    case 6: "update \(Self.table) set body = body || label, copies = copies + 1 where id = \(id) and copies < 30"
    case 7: "update \(Self.table) set id = \(below(Self.rows)) where id = \(id)"
    case 8: "insert into \(Self.table) values (\(id), '', 0, '') on conflict (id) do update set revision = 0"
    default: "delete from \(Self.table) where id = \(id)"
    }
  }

  private func changeInBlock(_ connection: SQLConnection) throws(SQLError) {
    let id = below(Self.rows)
    try connection.query("begin isolation level \(clients.pick(["read committed", "repeatable read", "serializable"]))")
    // The chunks of the second statement can make the node store the buffered row of the first.
    try connection.query("update \(Self.table) set revision = revision + 1 where id = \(id); \(replacement(of: id))")
    if below(2) == 0 { try connection.query("savepoint s; \(change()); \(change()); rollback to s") }
    try checkBodies("", connection)
    try connection.query("\(change()); \(below(5) == 0 ? "rollback" : "commit")")
  }

  /// Replaces a body while another session waits for the row's lock, and then needs a version that its snapshot lacks.
  private func contend(_ connection: SQLConnection) throws(SQLError) {
    let id = below(Self.rows)
    try connection.query("begin; " + replacement(of: id))
    clients.inAnotherSession { [self] (other) throws(SQLError) in
      guard below(2) == 0 else { return try checkBodies("where id >= \(id) for share", other) }
      try other.query("update \(Self.table) set revision = length(body) where id between \(id) and \(id)")
    }
    connection.sleep(.milliseconds(below(150)))
    try connection.query("commit")
  }

  /// Rewrites or truncates the table, or separates its chunks from its rows, or from each other.
  private func changeStorage(_ connection: SQLConnection) throws(SQLError) {
    guard below(4) > 0 else {
      let rewrite = "alter table \(Self.table) alter column revision type integer using revision + 1"
      try connection.query(below(3) == 0 ? "truncate \(Self.table)" : rewrite)
      return
    }
    guard world.traits.hasPlacement, let machine = world.leader(of: Node.systemShard),
      let catalog = machine.node?.catalog, let table = Self.storage(among: catalog.userTables).last
    else { return }
    guard let rows = storedRows(of: table, connection), !rows.isEmpty else { return }
    let values = clients.pick(rows).key.withBytes { table.values(key: $0.rest(StateKey.rowPrefixBytes)) }
    guard case .bytes(let key) = values[0] else { return }
    let shard = catalog.shard(of: table.id, .at(table.key([.bytes(key)])))
    let request: JobRequest =
      catalog.isShared(shard)
      ? .detach(shard, table: table.name) : .split(shard, at: String(decoding: Base64.url.encode(key), as: UTF8.self))
    world.sendAsOperator(.job(request), of: machine, after: .microseconds(100))
  }

  // MARK: - The row API and feeds

  private func serve(_ operation: ClientOperation, _ connection: SQLConnection) -> NodeReply {
    connection.serve(SQLTableRequest(operation, in: TableScope(user: Role.administratorName), timeout: .seconds(5)))
  }

  private func callRowAPI(_ connection: SQLConnection) {
    let path = RowPath(table: Self.table, key: Array("\(below(Self.rows))".utf8))
    let (label, copies) = newDocument()
    let row = #"{"label":"\#(label)","copies":\#(copies),"body":"\#(String(repeating: label, count: copies))"}"#
    _ = serve(.put(path, body: Array(row.utf8), .none), connection)
    _ = serve(.patch(path, body: Array(#"{"revision":1}"#.utf8), .none), connection)
    let reply = serve(.get(path, columns: nil), connection)
    guard reply.problem == nil, let found = try? JSONValue.parse(reply.body) else { return }
    guard let label = found["label"]?.text, let body = found["body"]?.text,
      case .number(let digits)? = found["copies"], let copies = Int(String(decoding: digits, as: UTF8.self)),
      body == String(repeating: label, count: copies)
    else { return world.fail("a large value belongs to its row", String(decoding: reply.body, as: UTF8.self)) }
  }

  /// Reads changes only after later ones have replaced some of their values.
  private func followFeed(_ connection: SQLConnection) throws(SQLError) {
    let storage = Self.storage(among: connection.engine.directory.tables).map { $0.id }
    guard let start = readFeed(after: nil, connection).checkpoint else { return }
    let id = below(Self.rows)
    try connection.query("update \(Self.table) set revision = revision + 1")
    try connection.query(replacement(of: id))
    try connection.query(change())
    guard let problem = readFeed(after: start, connection).problem, problem.detail.contains("large values"),
      storage.count == 1, Self.storage(among: connection.engine.directory.tables).map({ $0.id }) == storage
    else { return }
    world.fail("a feed finds the large values of its rows", problem.detail)
  }

  /// Checks the rows of a feed up to the present.
  private func readFeed(after start: Timestamp?, _ connection: SQLConnection) -> (
    checkpoint: Timestamp?, problem: Problem?
  ) {
    var options = FeedOptions(table: Self.table, after: start)
    options.follows = false
    var call = FeedCall.open(options)
    while connection.isUsable {
      let reply = serve(.feed(call), connection)
      guard let page = reply.page else { return (nil, reply.problem) }
      for case .sql(let change) in page.events {
        guard case .row(_, let before, let after, _) = change.content else { continue }
        for case let row? in [before, after] { check(row) }
      }
      guard let cursor = page.next else { return (page.cursor.after, nil) }
      call = .next(cursor)
    }
    return (nil, nil)
  }

  private func check(_ row: SQLChange.Row) {
    guard case .text(let label) = row[1].value, case .int64(let copies) = row[2].value,
      row[3].value == .text(Array(repeatElement(label, count: Int(copies)).joined()))
    else { return world.fail("a large value belongs to its row", "in a feed: \(row)") }
    world.counters.count(.largeValueInFeed)
  }

  // MARK: - Checks

  func check(_ connection: SQLConnection) throws(SQLError) {
    try checkBodies("where id = \(below(Self.rows))", connection)
    try connection.query("begin isolation level repeatable read read only")
    try checkBodies("", connection)
    let indexed = try connection.query("select id from \(Self.table) where length(body) = 320 order by id + 0")
    let expected = try connection.query("select id from \(Self.table) where length(label) * copies = 320 order by id")
    if indexed != expected { world.fail("an index matches its table", "\(indexed), but the table has \(expected)") }
    try connection.query("commit")
    for table in Self.storage(among: connection.engine.directory.tables) {
      if let rows = storedRows(of: table, connection) { checkChunks(rows, of: table) }
    }
  }

  private func checkBodies(_ clauses: String, _ connection: SQLConnection) throws(SQLError) {
    let rows = try connection.query("select body = repeat(label, copies), id from \(Self.table) \(clauses)")
    if rows.contains(where: { $0[0] != "true" }) {
      world.fail("a large value belongs to its row", "\(clauses): \(rows)")
    }
  }

  private func checkChunks(_ rows: [KeyedRow], of table: Table) {
    let chunkRange = TableLayout.chunkRange(of: table.id)
    var chunks = 0
    var expected = 0
    for row in rows {
      if row.key.starts(with: chunkRange.lower) {
        chunks += 1
      } else {
        let pointers = row.row.withBytes { PointerRow(KeyValueTable.value(in: $0))?.pointers ?? [] }
        expected += pointers.reduce(0) { $0 + $1.chunkCount }
      }
    }
    guard chunks == expected else {
      return world.fail(
        "a table has exactly the chunks of its rows", "\(table.name) has \(chunks) instead of \(expected)")
    }
    if chunks > 0 { world.counters.count(.chunksChecked) }
  }

  /// Returns the table's storage, and that which it has had or is about to get.
  private static func storage(among tables: [Table]) -> [Table] {
    tables.filter { SQLWorkload.isStorage($0.name) && $0.name.hasSuffix("." + table) }
  }

  /// Returns the rows and the chunks of a stored table at one snapshot, or nil if they cannot be read.
  private func storedRows(of table: Table, _ connection: SQLConnection) -> [KeyedRow]? {
    defer { connection.rollBack(.autonomous) }
    var calls = [SessionCall.begin(.repeatableRead, user: connection.user)]
    var rest: KeyRange? = KeyRange(lower: StateKey.rowPrefix(table.id), upper: StateKey.rowsEnd(of: table.id))
    var rows: [KeyedRow] = []
    while let range = rest {
      let reply = connection.execute(SessionRequest(.autonomous, calls + [.scan(range, limit: 1_000, .never)]))
      guard reply.failure == nil, case .page(let page, let remainder)? = reply.results.last else { return nil }
      rows += page
      rest = remainder
      calls = []
    }
    return rows
  }
}
