import FileStoreClient
import Foundation
import Primitives

/// Tables, shards and jobs, as an operator sees and changes them.
struct Steering {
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

  /// With a number `k` as key, and a text `v`.
  func createTable(_ name: String, autoSplits: Bool = false) throws(ChaosError) {
    let columns = #"[{"name":"k","type":"int64"},{"name":"v","type":"text"}]"#
    _ = try ask(
      Ignored.self, "/v1/tables",
      #"{"name":"\#(name)","columns":\#(columns),"primary_key":["k"],"auto_split":\#(autoSplits)}"#)
  }

  /// Rows of so many bytes, in one batch.
  func put(_ keys: Range<Int>, bytes: Int, in table: String) throws(ChaosError) {
    let text = String(repeating: "x", count: bytes)
    let puts = keys.map { #"{"op":"put","table":"\#(table)","key":\#($0),"row":{"v":"\#(text)"}}"# }
    _ = try ask(Ignored.self, "/v1/batch", #"{"operations":[\#(puts.joined(separator: ","))]}"#)
  }

  func shards(of table: String) throws(ChaosError) -> [Shard] {
    try ask(Lists.self, "/v1/shards?table=\(table)").shards ?? []
  }
  func running() throws(ChaosError) -> [Job] { try ask(Lists.self, "/v1/jobs").jobs ?? [] }

  /// How many were ever begun.
  func jobCount() throws(ChaosError) -> UInt64 {
    let running = try running()
    return (running + (try ask(Lists.self, "/v1/events").events ?? [])).map(\.id).max() ?? 0
  }

  func begin(_ verb: String, _ shard: UInt64, _ body: String = "{}") throws(ChaosError) -> Job {
    try ask(Job.self, "/v1/shards/\(shard)/\(verb)", body)
  }

  /// Throws unless it is done within half a minute.
  func awaitEnd(of begun: Job) throws(ChaosError) {
    let end = Clock.now() + .seconds(30)
    while case let job = try ask(Job.self, "/v1/jobs/\(begun.id)"), job.state != "done" {
      guard job.state != "cancelled", Clock.now() < end else {
        throw ChaosError(message: "job \(job.id) is \(job.state): \(job.reason)")
      }
      Clock.sleep(.milliseconds(20))
    }
  }

  private struct Ignored: Decodable {}

  private func ask<T: Decodable>(_: T.Type, _ path: String, _ body: String? = nil) throws(ChaosError) -> T {
    var request = ClientRequest(
      body == nil ? .get : .post, path, body: Array((body ?? "").utf8), mayRepeat: body == nil || path == "/v1/batch")
    if body != nil { request.headers = [Header("content-type", "application/json")] }
    let response: ClientResponse
    do throws(ClientError) { response = try client.send(request) } catch {
      throw ChaosError(message: "\(path): \(error)")
    }
    guard response.isSuccess, let answer = try? JSONDecoder().decode(T.self, from: Data(response.body)) else {
      throw ChaosError(message: "\(path): \(response.status) \(response.problem?.detail ?? "")")
    }
    return answer
  }
}
