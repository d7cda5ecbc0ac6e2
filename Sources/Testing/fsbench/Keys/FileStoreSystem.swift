import FileStoreClient

/// The leader of a FileStore cluster. Creates the table if it does not exist.
final class FileStoreSystem: LoadedSystem {
  let name: String
  let endpoint: Endpoint
  let processes: [Int32]
  private let client: Client
  private let place: FileStoreTarget
  private let shard: UInt64
  private let followers: [Endpoint]

  init(
    _ first: Endpoint, authority: String?, token: String, table: String, processes: [Int32], name: String = "FileStore"
  ) throws(BenchError) {
    self.name = name
    self.processes = processes
    do throws(ClientError) {
      var configuration = ClientConfiguration(endpoints: [first], authority: authority, identity: .token(token))
      let any = try Client(configuration)
      try FileStoreSystem.makeTable(table, any)
      let leader = try LeaderFinder(client: any).leader(of: table)
      (endpoint, shard, followers) = (leader.endpoint, leader.shard, leader.followers.map(\.endpoint))
      configuration.endpoints = [endpoint]
      client = try Client(configuration)
    } catch { throw .usage("\(first): \(error)") }
    place = FileStoreTarget(endpoint: endpoint, token: token, table: table)
  }

  private static func makeTable(_ table: String, _ client: Client) throws(ClientError) {
    let columns = #"[{"name":"key","type":"text"},{"name":"value","type":"text"}]"#
    // The load goes to one leader, and its counters must match.
    let description = #"{"name":"\#(table)","columns":\#(columns),"primary_key":["key"],"auto_split":false}"#
    let response = try client.send(ClientRequest(.post, "/v1/tables", body: Array(description.utf8)))
    if let problem = response.problem, problem.code != "table-exists" {
      throw .configuration("could not create table \(table): \(problem.detail)")
    }
  }

  private func send(_ request: ClientRequest) throws(BenchError) -> ClientResponse {
    do throws(ClientError) { return try client.send(request) } catch { throw .failed("\(endpoint): \(error)") }
  }

  func metrics() throws(BenchError) -> MetricsPage {
    MetricsPage(String(decoding: try send(ClientRequest(.get, "/metrics")).body, as: UTF8.self))
  }

  func metricsOfVoters() throws(BenchError) -> [MetricsPage] {
    do throws(ClientError) {
      return try ([endpoint] + followers).map { (node) throws(ClientError) in
        var configuration = client.configuration
        configuration.endpoints = [node]
        let response = try Client(configuration).send(ClientRequest(.get, "/metrics"))
        guard response.status == 200 else { throw .configuration("\(node): status \(response.status)") }
        return MetricsPage(String(decoding: response.body, as: UTF8.self))
      }
    } catch { throw .failed("metrics: \(error)") }
  }

  /// Returns the leader's endpoint for each table.
  func leaders(of tables: [String]) throws(BenchError) -> [Endpoint] {
    do throws(ClientError) { return try LeaderFinder(client: client).leaders(of: tables) } catch {
      throw .failed("\(endpoint): \(error)")
    }
  }

  // MARK: Load

  func call(_ task: KeyTask) -> any Call {
    switch task {
    case .write: FileStorePut(place)
    case .read: FileStoreGet(place)
    }
  }

  func filling(_ keys: UInt64) -> (call: any Call, groups: KeyGroups) {
    let groups = KeyGroups(keys: keys, size: FileStoreBatch.rowsMax)
    return (FileStoreBatch(place, groups), groups)
  }

  // MARK: Counters

  func checkHolds(_ keys: UInt64) throws(BenchError) {
    let rows = try metrics().total("filestore_rows")
    guard rows >= Double(keys) else { throw .failed("FileStore holds \(Int(rows)) rows, fewer than \(keys) keys") }
  }

  func counters(_ task: KeyTask) throws(BenchError) -> [Counter] {
    let page = try metrics()
    guard page.total("filestore_raft_role", #"shard="\#(shard)",role="leader""#) == 1 else {
      throw .failed("\(endpoint) is no longer the leader")
    }
    let (name, metric) =
      switch task {
      case .write: ("commands applied", "filestore_commands_applied_total")
      case .read: ("reads", "filestore_reads_total")
      }
    // A node also reads and writes by itself, for example in the catalog.
    return [Counter(name: name, value: page.total(metric), countsOwnWork: true)]
  }
}
