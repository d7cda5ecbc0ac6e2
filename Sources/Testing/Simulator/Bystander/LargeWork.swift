import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSQL
import FSSQLCatalog
import FSSQLDefinitions
import FSSQLTypes
import FSSchema
import FSTables

/// Prepares, performs and verifies one `LargeOperation`. Its methods are called by the coroutine of its connection.
///
/// The table `orders` has two secondary indexes on random values, each larger than the cache. Its keys are long, so that a few rows
/// touch as many pages as they would in a table of gigabytes. Most operations change a quarter of the rows.
final class LargeWork {
  private unowned let run: BystanderRun
  private let connection: SQLConnection
  private let operation: LargeOperation
  private let rowCount: Int
  private var changedCount: Int { rowCount / 4 }
  private var world: Simulation { run.world }
  private var requests: OperatorRequests { OperatorRequests(run.clients, connection) }

  /// The session with the long snapshot.
  private var reader: SQLConnection?
  /// The size of the old versions that the snapshot has retained.
  private var retainedBytes: UInt64 = 0
  private var scannedRows = 0

  private static let customerCount = 100

  init(_ options: BystanderOptions, on connection: SQLConnection, in run: BystanderRun) {
    self.run = run
    self.connection = connection
    operation = options.operation
    rowCount = options.rowCount
  }

  // MARK: - Before the measurement

  func createTables() throws(SQLError) {
    let cascades = operation == .cascade
    if cascades {
      try connection.query(
        """
        create table customers (id integer primary key);
        insert into customers select generate_series(0, \(Self.customerCount - 1))
        """)
    }
    try connection.query(
      """
      create table orders (id integer primary key,
        customer integer not null \(cascades ? "references customers on delete cascade" : ""),
        token text not null, reference text not null, ends timestamptz, note text not null)
        \(operation == .expiry ? "with (expiry_column = 'ends')" : "");
      create index orders_token on orders (token);
      create index orders_reference on orders (reference)
      """)
    if cascades { try connection.query("create index orders_customer on orders (customer)") }
    try insertRows(1...rowCount)
  }

  private func insertRows(_ ids: ClosedRange<Int>) throws(SQLError) {
    let seed = world.options.seed
    try connection.query(
      """
      insert into orders select id, id % \(Self.customerCount), repeat(md5('t\(seed) ' || id), 6),
        repeat(md5('r\(seed) ' || id), 6), case when id % 4 = 0 then 'epoch'::timestamptz end, repeat('n', 500)
      from generate_series(\(ids.lowerBound), \(ids.upperBound)) id
      """)
  }

  private var updateOfTokens: String { "update orders set token = repeat(md5(token), 6) where id <= \(changedCount)" }
  private var deletion: String { "delete from orders where id <= \(changedCount)" }

  /// Creates the state from which the operation starts. `spare` is the follower that the bystander does not use.
  func prepare(spare: Machine) throws(SQLError) {
    switch operation {
    case .garbageCollection:
      reader = run.connect(to: connection.machine, connection.coroutine)
      try reader?.query("begin isolation level repeatable read; select note from orders where id = 1")
      try connection.query(deletion)
      try run.waitForIntents(connection)
      connection.sleep(.seconds(15))
      retainedBytes = connection.machine.node?.retained.versionBytes ?? 0
    case .split:
      try detach()
      try run.waitForLeftoverWork(connection)
    case .catchUp, .snapshotCatchUp:
      run.stopUntilFurtherNotice(spare)
      try connection.query(updateOfTokens)
      if operation == .snapshotCatchUp { try outgrowLog() }
      try run.waitForLeftoverWork(connection)
    default: break
    }
  }

  /// Writes more than the log can hold, in transactions of 1 MB.
  private func outgrowLog() throws(SQLError) {
    for part in 0..<40 {
      let first = part * 1_000 % rowCount
      try connection.query(
        "update orders set note = repeat('\(part % 10)', 500) where id between \(first + 1) and \(first + 1_000)")
    }
  }

  // MARK: - The operation

  /// Returns when the operation's client has its reply. The nodes may have much left to do.
  func perform(spare: Machine) throws(SQLError) {
    switch operation {
    case .load: try insertRows(rowCount + 1...rowCount + changedCount)
    case .delete: try connection.query(deletion)
    case .batches: try deleteInBatches()
    case .update: try connection.query(updateOfTokens)
    case .cascade: try connection.query("delete from customers where id < \(Self.customerCount / 4)")
    case .rollback: try connection.query("begin; \(updateOfTokens); rollback")
    case .index: try connection.query("create index built on orders (reference, customer)")
    case .concurrentIndex: try connection.query("create index concurrently built on orders (reference, customer)")
    case .rewrite: try rewrite("fs_rewrite", "'orders', 'alter id type bigint'")
    case .distribute: try rewrite("fs_distribute", "'{orders}', 'id', 2")
    case .analyze: try connection.query("analyze orders")
    case .truncate: try connection.query("truncate orders")
    case .drop: try connection.query("drop table orders")
    case .expiry: try expireRows()
    case .garbageCollection: try reader?.query("commit")
    case .detach: try detach()
    case .split: try split()
    case .backup: try scanForBackup()
    case .check: try checkIntegrity()
    case .catchUp, .snapshotCatchUp: try run.catchUp(spare, connection)
    }
  }

  private func deleteInBatches() throws(SQLError) {
    let sizes = [20, 60, 100, 160, 400, 1_000]
    var deleted = 0
    for number in 0..<changedCount where deleted < changedCount {
      let last = min(changedCount, deleted + sizes[number % sizes.count])
      try connection.query("delete from orders where id between \(deleted + 1) and \(last)")
      deleted = last
    }
  }

  /// Does the work of `ExpiryScheduler` until no row is due.
  private func expireRows() throws(SQLError) {
    var progress: [ExpiryTarget: ExpiryProgress] = [:]
    while true {
      let poll: ExpiryPoll.Result
      do { poll = try ExpiryPoll(engine: connection.engine, host: connection).run(from: progress, skipping: []) } catch
      {
        throw SQLError(error)
      }
      progress = poll.progress
      guard let target = poll.due.first else { return }
      while let start = progress[target] {
        let result = ExpiryWorker(target, from: start, engine: connection.engine, host: connection).run()
        progress[target] = result.progress
        if !result.hasMore { break }
      }
      try run.pause(.seconds(1), connection)
    }
  }

  /// The stored table with the rows of `orders`, and the shard of its first row.
  private func locateOrders() throws(SQLError) -> (table: Table, shard: ShardID, catalog: Catalog) {
    guard let catalog = connection.machine.node?.catalog,
      let table = catalog.userTables.last(where: { $0.name.hasSuffix(".orders") })
    else { throw SQLError(.internalError, "the large table is not stored") }
    return (table, catalog.shard(of: table.id, .at([])), catalog)
  }

  private func detach() throws(SQLError) {
    let (table, shard, _) = try locateOrders()
    try runJob(.detach(shard, table: table.name))
  }

  private func split() throws(SQLError) {
    // An integer in a key is its length, followed by its significant bytes.
    let digits = withUnsafeBytes(of: (rowCount / 2).bigEndian) { Array($0.drop { $0 == 0 }) }
    let key = [0x80 + UInt8(digits.count)] + digits
    try runJob(.split(try locateOrders().shard, at: String(decoding: Base64.url.encode(key), as: UTF8.self)))
  }

  private func runJob(_ request: JobRequest) throws(SQLError) {
    _ = try requests.call(.job(request))
    try run.pause(.milliseconds(10), connection)
    try run.wait(connection) { connection.machine.node?.catalog.jobs.allSatisfy(\.isOver) == true }
  }

  /// Makes the requests of `fscluster backup`, but with the largest pages that a client may ask for.
  private func scanForBackup() throws(SQLError) {
    let snapshot = try requests.pinSnapshot()
    for table in try locateOrders().catalog.userTables where !table.description.isParent {
      var query = ScanQuery(table: table.name)
      query.limit = Array("10000".utf8)
      query.lines = true
      repeat {
        let reply = try requests.call(.snapshot(snapshot, .scan(query)))
        scannedRows += Self.countLines(reply.body)
        query.cursor = reply.cursor
      } while query.cursor != nil
    }
    _ = try requests.call(.releaseSnapshot(snapshot))
  }

  private func checkIntegrity() throws(SQLError) {
    let result = try requests.checkIntegrity()
    expect(result.messages.isEmpty, "the check reports nothing, but it says \(result.messages)")
    scannedRows = result.scannedRows
  }

  /// Calls a procedure that starts an online rewrite, and runs the job to its end.
  private func rewrite(_ procedure: String, _ arguments: String) throws(SQLError) {
    try connection.query("call \(procedure)(\(arguments), wait => false)")
    let turns = RewriteTurns()
    while true {
      let job = turns.run(on: connection).first
      if let failure = job?.failure { throw failure.error }
      if job?.isFinished == true { return }
      try run.pause(.milliseconds(1), connection)
    }
  }

  private static func countLines(_ text: [UInt8]) -> Int {
    text.withUnsafeBytes { bytes in
      var count = 0
      var position = 0
      while position < bytes.count {
        if bytes[position] == UInt8(ascii: "\n") { count += 1 }
        position += 1
      }
      return count
    }
  }

  // MARK: - After the measurement

  /// Fails the run unless the operation has had its effect.
  func verify(spare: Machine) throws(SQLError) {
    let unchanged = "select count(*) from orders where token = repeat(md5('t\(world.options.seed) ' || id), 6)"
    switch operation {
    case .load: try expect(rowCount + changedCount, from: "select count(*) from orders")
    case .delete, .batches, .cascade, .expiry: try expect(rowCount - changedCount, from: "select count(*) from orders")
    case .update: try expect(rowCount - changedCount, from: unchanged)
    case .rollback:
      try expect(rowCount, from: unchanged)
      expect(run.monitor.hasSeenIntents, "the transaction has stored intents")
    case .index, .concurrentIndex:
      try expect(1, from: "select count(*) from pg_index where indexrelid = 'built'::regclass and indisvalid")
      expect(storedRows(on: spare) >= 4 * rowCount, "the index has an entry for each row")
    case .rewrite:
      try expect(rowCount, from: unchanged + " and pg_typeof(id) = 'bigint'::regtype")
    case .distribute:
      try expect(rowCount, from: unchanged)
      try expect(2, from: "select count(distinct tableoid) from orders")
    case .analyze: try expect(1, from: "select count(*) from pg_stats where tablename = 'orders' and attname = 'token'")
    case .truncate, .drop:
      let livePages = world.machines.map { $0.node?.storeStatistics.livePages ?? .max }
      expect(livePages.allSatisfy { $0 < run.options.cachePages }, "the pages are free, but \(livePages) are in use")
    case .garbageCollection:
      let left = connection.machine.node?.retained.versionBytes ?? .max
      expect(left < retainedBytes / 10, "old versions are removed, but \(left) of \(retainedBytes) bytes are left")
    case .detach:
      let (_, shard, catalog) = try locateOrders()
      expect(!catalog.isShared(shard), "the table has a shard of its own")
    case .split:
      let (table, _, catalog) = try locateOrders()
      expect(catalog.shards(of: table.id).count >= 2, "the table has several shards")
    case .backup, .check: expect(scannedRows >= 3 * rowCount, "all rows and index entries are read, not \(scannedRows)")
    case .catchUp, .snapshotCatchUp:
      let hasSnapshot = spare.node?.statistics.snapshotsInstalled ?? 0 > 0
      expect(
        hasSnapshot == (operation == .snapshotCatchUp), "the follower \(hasSnapshot ? "needs no" : "needs a") snapshot")
    }
  }

  private func storedRows(on machine: Machine) -> Int {
    guard let node = machine.node else { return 0 }
    return node.shards.reduce(0) { $0 + Int(node.view(of: $1)?.totals.rows ?? 0) }
  }

  private func expect(_ expected: Int, from query: String) throws(SQLError) {
    let found = try connection.number(query)
    expect(found == expected, "`\(query)` returns \(expected), not \(found)")
  }

  private func expect(_ condition: Bool, _ expectation: String) {
    if !condition { world.fail("the large operation takes place", "expected that \(expectation)") }
  }
}
