import FSAPI
import FSNode
import FSPrimitives
import FSSQLTypes

/// What the clients know about the tables that they convert. Only the last table is still written through the row API.
final class ConversionLog {
  fileprivate struct Table {
    var isCreated = false
    var pendingCreations = 0
    /// Whether the write of each key has taken effect; nil if that is unknown.
    var outcomes: [Bool?] = []
  }

  fileprivate var tables = [Table()]
}

/// Copies tables from typed to key-value storage while the row API and SQL insert rows, and while their shards are split.
/// Adding a column does that, by a rewrite.
///
/// In the end each table has every acknowledged row, no row that failed for certain, and only one of its two forms.
final class ConversionWorkload {
  private unowned let clients: SQLClients
  private let log: ConversionLog

  private static let prefix = "converted"
  private static let tablesMax = 8
  private static let rowsMax = 300
  /// Selects the tables that have been converted.
  private static let converted =
    "select relname from pg_class c join pg_attribute on attrelid = c.oid where relname like '\(prefix)%' and attname = 'extra'"

  init(_ clients: SQLClients, log: ConversionLog) { (self.clients, self.log) = (clients, log) }

  static func owns(_ table: String) -> Bool { table.hasPrefix(prefix) }

  private var world: Simulation { clients.world }
  private var current: Int { log.tables.count - 1 }
  private func name(_ number: Int) -> String { "\(Self.prefix)\(number)" }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  // MARK: - The row API

  /// Sends one request, without waiting for its reply.
  func callRowAPI() {
    let number = current
    guard log.tables[number].isCreated else { return create(number) }
    guard below(25) > 0 else { return reshard(number) }
    guard log.tables[number].outcomes.count < Self.rowsMax else { return }
    let keys = (0..<(below(4) == 0 ? 2 : 1)).map { _ in newKey(in: number) }
    let puts = keys.map { #"{"op":"put","table":"\#(name(number))","key":\#(Self.stored($0)),"row":{}}"# }
    let operation: ClientOperation =
      keys.count > 1
      ? .batch(body: Array(#"{"operations":[\#(puts.joined(separator: ","))]}"#.utf8))
      : .put(RowPath(table: name(number), key: Array("\(Self.stored(keys[0]))".utf8)), body: Array("{}".utf8), .none)
    clients.call(operation, at: clients.anyNode()) { [log] reply in
      guard let reply, reply.problem?.retry != .unknown else { return }
      for key in keys { log.tables[number].outcomes[key] = reply.problem == nil }
    }
  }

  private func newKey(in number: Int) -> Int {
    log.tables[number].outcomes.append(nil)
    return log.tables[number].outcomes.count - 1
  }

  /// Spreads consecutive keys over both signs, and so over the shards.
  private static func stored(_ key: Int) -> Int { key % 2 == 0 ? key : -key }

  private func create(_ number: Int) {
    let options = number % 2 == 0 ? "" : #","colocation":"\#(Self.prefix)""#
    let json = #"{"name":"\#(name(number))","columns":[{"name":"k","type":"int64"}],"primary_key":["k"]\#(options)}"#
    log.tables[number].pendingCreations += 1
    clients.call(.createTable(body: Array(json.utf8)), at: clients.anyNode()) { [log] reply in
      log.tables[number].pendingCreations -= 1
      if let reply, reply.problem?.code ?? .tableExists == .tableExists { log.tables[number].isCreated = true }
    }
  }

  private func reshard(_ number: Int) {
    guard world.traits.hasPlacement, let machine = world.leader(of: Node.systemShard),
      let catalog = machine.node?.catalog, let table = catalog.table(named: name(number))
    else { return }
    let key = Int64(below(40)) - 20
    let shard = catalog.shard(of: table.id, .at(table.key([.int64(key)])))
    let request: JobRequest =
      catalog.isShared(shard)
      ? .detach(shard, table: table.name) : below(3) == 0 ? .merge(shard) : .split(shard, at: "\(key)")
    world.sendAsOperator(.job(request), of: machine, after: .microseconds(100))
  }

  // MARK: - SQL

  func act(_ connection: SQLConnection) throws(SQLError) {
    let number = current
    // A server orders a creation and a conversion by SQL's lock on the name. These creations bypass SQL.
    guard log.tables[number].isCreated, log.tables[number].pendingCreations == 0 else { return }
    guard below(3) > 0 else { return try insert(into: number, connection) }
    let alter = "alter table \(name(number)) add column if not exists extra integer"
    let undoes = below(5) == 0
    try connection.query("begin; savepoint s; \(alter)\(undoes ? "; rollback to s" : "")")
    // The pause lets writes and jobs meet the lock.
    connection.sleep(.milliseconds(below(200)))
    guard below(5) > 0 else {
      try connection.query("rollback")
      return
    }
    if below(6) == 0 { world.crashSoonIfEnabled(world.machines[clients.anyNode()], within: 2) }
    try connection.query("commit")
    guard !undoes else { return }
    world.counters.count(.tableConverted)
    if number == current, log.tables.count < Self.tablesMax { log.tables.append(.init()) }
  }

  private func insert(into number: Int, _ connection: SQLConnection) throws(SQLError) {
    let key = newKey(in: number)
    log.tables[number].outcomes[key] = false
    try connection.query("begin; insert into \(name(number)) (k) values (\(Self.stored(key)))")
    connection.sleep(.milliseconds(below(300)))
    log.tables[number].outcomes[key] = nil
    do { try connection.query("commit") } catch {
      if error.state != .statementCompletionUnknown { log.tables[number].outcomes[key] = false }
      throw error
    }
    log.tables[number].outcomes[key] = true
  }

  // MARK: - Checks

  /// Returns the names of the converted tables, as JSON.
  func convertedTables(_ connection: SQLConnection) throws(SQLError) -> [String] {
    try connection.query(Self.converted + " order by 1").map { $0[0] }
  }

  /// Whether the cluster still has the typed storage of a converted table.
  func hasBothForms(_ connection: SQLConnection) throws(SQLError) -> Bool {
    let converted = try convertedTables(connection)
    return connection.machine.node?.tableNames.contains { converted.contains("\"\($0)\"") } ?? false
  }

  func checkAtTheEnd(_ connection: SQLConnection, mayHaveLosses: Bool) throws(SQLError) {
    for _ in 0..<100 where try hasBothForms(connection) { connection.sleep(.milliseconds(200)) }
    if try hasBothForms(connection), connection.isUsable {
      world.fail("a conversion drops the typed storage", "\(try convertedTables(connection))")
    }
    for (number, table) in log.tables.enumerated() where table.isCreated {
      if mayHaveLosses, try connection.query("select to_regclass('\(name(number))')") == [["null"]] { continue }
      let found = Set(try connection.query("select abs(k)::integer from \(name(number))").compactMap { Int($0[0]) })
      for case (let key, let isWritten?) in table.outcomes.enumerated()
      where found.contains(key) != isWritten && (!isWritten || !mayHaveLosses) {
        return world.fail("a conversion keeps exactly the acknowledged writes", "\(name(number)) \(key): \(isWritten)")
      }
    }
  }
}
