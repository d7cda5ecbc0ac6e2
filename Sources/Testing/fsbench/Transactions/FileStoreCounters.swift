import FSPrimitives
import FSTransport
import FileStoreClient
import Foundation

/// Runs and verifies the transaction workloads on a FileStore cluster. Each table has a single shard.
struct FileStoreCounters {
  private struct Page: Decodable {
    struct Row: Decodable { var value: UInt64 }
    var rows: [Row]
    var cursor: String?
  }

  private let client: Client
  private let token: String
  private let tls: TLSContext?
  private let settings: CounterSettings
  private let counterTable: String
  /// The two tables of `insertRows`.
  private let insertTables: [String]

  /// Creates the tables if they are missing, and sets the counters to zero.
  init(_ address: FileStoreAddress, tls: TLSContext?, settings: CounterSettings) throws(BenchError) {
    do throws(ClientError) {
      client = try Client(
        ClientConfiguration(
          endpoints: [address.endpoint], authority: address.authority, identity: .token(address.token)))
    } catch { throw .usage("\(address.endpoint): \(error)") }
    self.tls = tls
    self.settings = settings
    token = address.token
    counterTable = "\(address.table)_counters"
    insertTables = ["\(address.table)_first", "\(address.table)_second"]
    for table in [counterTable] + insertTables { try create(table) }
    try resetCounters()
  }

  // MARK: Workloads

  func incrementRandomRows(_ method: FileStoreIncrement.Method, seed: UInt64) throws(BenchError) -> LoadResult {
    try run(
      method, tables: [counterTable], rows: settings.randomRows(seed: seed),
      clients: CounterSettings.randomRowClients)
  }

  func incrementHotRow() throws(BenchError) -> LoadResult {
    let firstRow = Items.random(SeededRandom(seed: 1), count: 1)
    return try run(.locking, tables: [counterTable], rows: firstRow, clients: CounterSettings.hotRowClients)
  }

  /// Inserts rows with one client. `method` is `.insert` or `.twoShardInsert`.
  func insertRows(_ method: FileStoreIncrement.Method) throws(BenchError) -> LoadResult {
    try separateLeaders()
    // Both methods write consecutive rows to the first table, so its size is the first row that neither table has.
    let unused = try sum(of: insertTables[0]).rows
    return try run(
      method, tables: method == .insert ? [insertTables[0]] : insertTables, rows: .sequence(unused), clients: 1)
  }

  /// Sends the load to the first table's leader.
  ///
  /// - Throws: `.failed` if the leader changes, or if a table's sum does not rise by the number of commits.
  private func run(
    _ method: FileStoreIncrement.Method, tables: [String], rows: Items, clients: Int
  ) throws(BenchError) -> LoadResult {
    let sums = try tables.map { (table) throws(BenchError) in try sum(of: table) }
    let endpoint = try leader(of: tables[0]).endpoint
    let targets = tables.map { FileStoreTarget(endpoint: endpoint, token: token, table: $0) }
    let call = FileStoreIncrement(method, tables: targets, rows: rows, clients: clients)
    let result = try Load(endpoint, tls: tls, plan: settings.plan(clients: clients)).run(call, .connection)
    guard try leader(of: tables[0]).endpoint == endpoint else { throw .failed("\(endpoint) is no longer the leader") }
    for (table, before) in zip(tables, sums) {
      try sum(of: table).verify(since: before, commits: result.requests, in: "table \(table)")
    }
    return result
  }

  // MARK: Tables

  private func create(_ table: String) throws(BenchError) {
    let columns = #"[{"name":"key","type":"text"},{"name":"value","type":"int64"}]"#
    let description = #"{"name":"\#(table)","columns":\#(columns),"primary_key":["key"],"auto_split":false}"#
    try send(.post, "/v1/tables", description, accepting: "table-exists")
  }

  private func resetCounters() throws(BenchError) {
    let groups = KeyGroups(keys: settings.rows, size: FileStoreBatch.rowsMax)
    for group in 0..<UInt64(groups.count) {
      let operations = groups.range(group).map {
        #"{"op":"put","table":"\#(counterTable)","key":"\#(Key.text($0))","row":{"value":0}}"#
      }
      try send(.post, "/v1/batch", #"{"operations":[\#(operations.joined(separator: ","))]}"#)
    }
  }

  /// Gives the two insert tables different leaders, as most pairs of shards in a balanced cluster have.
  private func separateLeaders() throws(BenchError) {
    let (first, second) = (try leader(of: insertTables[0]), try leader(of: insertTables[1]))
    guard first.node == second.node, let follower = second.followers.first else { return }
    try send(.post, "/v1/shards/\(second.shard)/leader", #"{"to":"\#(follower.node)"}"#)
  }

  private func sum(of table: String) throws(BenchError) -> CounterSum {
    var (sum, continuation) = (CounterSum(), "")
    while true {
      let body = try send(.get, "/v1/tables/\(table)/rows?columns=value&limit=10000\(continuation)")
      guard let page = try? JSONDecoder().decode(Page.self, from: Data(body)) else {
        throw .failed("table \(table) does not contain counters")
      }
      for row in page.rows { sum.add(row.value) }
      guard let cursor = page.cursor else { return sum }
      continuation = "&cursor=\(cursor)"
    }
  }

  private func leader(of table: String) throws(BenchError) -> TableLeader {
    do throws(ClientError) { return try LeaderFinder(client: client).leader(of: table) } catch {
      throw .failed("\(error)")
    }
  }

  /// Returns the body of the response. Throws for any error whose code is not `code`.
  @discardableResult private func send(
    _ method: ClientRequest.Method, _ path: String, _ body: String = "", accepting code: String? = nil
  ) throws(BenchError) -> [UInt8] {
    let response: ClientResponse
    do throws(ClientError) { response = try client.send(ClientRequest(method, path, body: Array(body.utf8))) } catch {
      throw .failed("\(path): \(error)")
    }
    if let problem = response.problem, problem.code != code { throw .failed("\(path): \(problem.detail)") }
    return response.body
  }
}
