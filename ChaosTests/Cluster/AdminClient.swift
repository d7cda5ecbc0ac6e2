import FSPrimitives
import FileStoreClient
import Foundation

/// A client for the administration of tables, shards and jobs.
struct AdminClient {
  struct Shard: Decodable {
    struct Replica: Decodable { var node: String }
    var id: UInt64
    var leader: String?
    var replicas: [Replica]?
  }

  struct Job: Decodable {
    var id: UInt64
    var state, reason: String
    var shards: [UInt64]
  }

  private struct Lists: Decodable {
    var shards: [Shard]?
    var jobs, events: [Job]?
  }

  private let client: Client

  init(_ cluster: LocalCluster) throws(ChaosError) { client = try cluster.client() }

  /// Creates a table with an integer key `k` and a text column `v`.
  func createTable(_ name: String, autoSplits: Bool = false) throws(ChaosError) {
    let columns = #"[{"name":"k","type":"int64"},{"name":"v","type":"text"}]"#
    _ = try request(
      Ignored.self, "/v1/tables",
      #"{"name":"\#(name)","columns":\#(columns),"primary_key":["k"],"auto_split":\#(autoSplits)}"#)
  }

  /// Writes rows of the given size in one batch.
  func put(_ keys: Range<Int>, bytes: Int, in table: String) throws(ChaosError) {
    let text = String(repeating: "x", count: bytes)
    let puts = keys.map { #"{"op":"put","table":"\#(table)","key":\#($0),"row":{"v":"\#(text)"}}"# }
    _ = try request(Ignored.self, "/v1/batch", #"{"operations":[\#(puts.joined(separator: ","))]}"#)
  }

  func shards(of table: String) throws(ChaosError) -> [Shard] {
    try request(Lists.self, "/v1/shards?table=\(table)").shards ?? []
  }
  func running() throws(ChaosError) -> [Job] { try request(Lists.self, "/v1/jobs").jobs ?? [] }

  /// Returns the number of jobs ever started.
  func jobCount() throws(ChaosError) -> UInt64 {
    let running = try running()
    return (running + (try request(Lists.self, "/v1/events").events ?? [])).map(\.id).max() ?? 0
  }

  func begin(_ verb: String, _ shard: UInt64, _ body: String = "{}") throws(ChaosError) -> Job {
    try request(Job.self, "/v1/shards/\(shard)/\(verb)", body)
  }

  /// Waits for a job. Throws unless it finishes within 30 seconds.
  func awaitEnd(of begun: Job) throws(ChaosError) {
    let end = Clock.now() + .seconds(30)
    while case let job = try request(Job.self, "/v1/jobs/\(begun.id)"), job.state != "done" {
      guard job.state != "cancelled", Clock.now() < end else {
        throw ChaosError(message: "job \(job.id) is \(job.state): \(job.reason)")
      }
      Clock.sleep(.milliseconds(20))
    }
  }

  private struct Ignored: Decodable {}

  private func request<T: Decodable>(_: T.Type, _ path: String, _ body: String? = nil) throws(ChaosError) -> T {
    var message = ClientRequest(
      body == nil ? .get : .post, path, body: Array((body ?? "").utf8),
      isSafeToRetry: body == nil || path == "/v1/batch")
    if body != nil { message.headers = [Header("content-type", "application/json")] }
    let response: ClientResponse
    do throws(ClientError) { response = try client.send(message) } catch {
      throw ChaosError(message: "\(path): \(error)")
    }
    guard response.isSuccess, let decoded = try? JSONDecoder().decode(T.self, from: Data(response.body)) else {
      throw ChaosError(message: "\(path): \(response.status) \(response.problem?.detail ?? "")")
    }
    return decoded
  }
}
