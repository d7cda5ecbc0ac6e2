import FSTransport
import FileStoreClient

/// The leader of an etcd cluster, at the endpoint that the user specified.
final class EtcdSystem: LoadedSystem {
  let name = "etcd"
  let endpoint: Endpoint
  let processes: [Int32]
  private let tls: TLSContext?
  private let metricsEndpoint: Endpoint
  private let place: EtcdTarget

  /// - Parameter metrics: The unencrypted HTTP endpoint that serves etcd's metrics.
  init(_ endpoint: Endpoint, tls: TLSContext?, metrics: Endpoint, processes: [Int32]) {
    self.endpoint = endpoint
    self.tls = tls
    self.processes = processes
    metricsEndpoint = metrics
    place = EtcdTarget(endpoint: endpoint)
  }

  func call(_ task: KeyTask) -> any Call {
    switch task {
    case .write: EtcdPut(place)
    case .read: EtcdRange(place)
    }
  }

  func filling(_ keys: UInt64) -> (call: any Call, groups: KeyGroups) {
    let groups = KeyGroups(keys: keys, size: EtcdTxn.putsMax)
    return (EtcdTxn(place, groups), groups)
  }

  /// Verifies the number of keys with a count-only range request.
  func checkHolds(_ keys: UInt64) throws(BenchError) {
    let plan = LoadPlan(shape: .single, amount: .requests(1))
    _ = try Load(endpoint, tls: tls, plan: plan).run(EtcdCount(place, atLeast: keys), .sequence(0))
  }

  /// Returns the node's metrics. Throws if the node is not the leader.
  @discardableResult func leaderMetrics() throws(BenchError) -> MetricsPage {
    let page = MetricsPage(try PlainHTTP.get(metricsEndpoint, "/metrics"))
    guard page.total("etcd_server_is_leader") == 1 else { throw .failed("\(endpoint) is not etcd's leader") }
    return page
  }

  func counters(_ task: KeyTask) throws(BenchError) -> [Counter] {
    let page = try leaderMetrics()
    let method = task == .write ? "Put" : "Range"
    let responses = Counter(
      name: "OK responses to \(method)",
      value: page.total("grpc_server_handled_total", "grpc_method=\"\(method)\"", #"grpc_code="OK""#))
    let revision = Counter(name: "the revision", value: page.total("etcd_debugging_mvcc_current_revision"))
    return task == .write ? [responses, revision] : [responses]
  }
}
