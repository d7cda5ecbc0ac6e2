import FSPrimitives
import FSTransport
import FileStoreClient
import Foundation

/// The workloads of `fsbench dc` on two clusters. The first is the primary, except during `switchoverPause`.
final class LinkLoad {
  private let primary: LocalCluster
  private let standby: LocalCluster
  private let address: FileStoreAddress
  private let plan: LoadPlan

  private static let table = "fsbench_keys"
  private static let probePath = "/v1/tables/\(table)/rows/probe"

  init(_ primary: LocalCluster, _ standby: LocalCluster, rate: Double, seconds: Double) throws(BenchError) {
    (self.primary, self.standby) = (primary, standby)
    let token = try primary.run(["token", "--user", "admin"])
    address = FileStoreAddress(
      endpoint: primary.endpoints[0], authority: primary.authority, token: token, table: Self.table)
    plan = LoadPlan(
      shape: Shape(connections: 4, streams: 128), amount: .seconds(seconds), perSecond: rate,
      batchWindow: .milliseconds(1))
  }

  private func configuration(_ cluster: LocalCluster) -> ClientConfiguration {
    ClientConfiguration(endpoints: cluster.endpoints, authority: cluster.authority, identity: .token(address.token))
  }

  func link(delayMilliseconds: Int) throws(BenchError) {
    try standby.run([
      "dc", "link", "--primary", primary.endpoints[0].authority, "--token", try primary.run(["dc", "token"]),
    ])
    let body = Array(#"{"datacenter_delay":"\#(delayMilliseconds)ms"}"#.utf8)
    for cluster in [primary, standby] {
      for node in cluster.endpoints.indices {
        var request = ClientRequest(.put, "/v1/faults", body: body)
        request.endpoint = node
        try CheckedClient(configuration(cluster)).succeed(request)
      }
    }
  }

  // MARK: Writes

  private static func write(at address: FileStoreAddress, _ plan: LoadPlan) throws(BenchError) -> LoadResult {
    let system = try address.open()
    let load = try Load(system.endpoint, tls: try address.makeTLS(), plan: plan)
    return try load.run(system.call(.write), .random(SeededRandom(seed: 1), count: 100_000))
  }

  /// Returns the primary's CPU time per write, in seconds.
  func cpuPerWrite() throws(BenchError) -> Double {
    let before = try Counting.cpuTime(primary.processes)
    let result = try Self.write(at: address, plan)
    return (try Counting.cpuTime(primary.processes) - before) / (result.perSecond * result.seconds)
  }

  /// Returns the 99th percentile of the lag in seconds. Alongside the load, a counter is written to the primary and read
  /// from the standby about every 10 ms.
  func lag() throws(BenchError) -> Double {
    let (writer, reader) = (try CheckedClient(configuration(primary)), try CheckedClient(configuration(standby)))
    let first = try Self.readProbe(writer) + 1
    var (acknowledged, lags) = ([Double](), Latencies())
    var seen = 0
    let load = Background { [address, plan] () throws(BenchError) in
      let result = try Self.write(at: address, plan)
      // A machine that cannot keep up the planned rate understates the lag.
      note("writes per second while the lag was measured: \(BenchMeasurement.number(result.perSecond))")
    }
    let deadline = Clock.wall.seconds + plan.secondsMax
    while load.isRunning || seen < acknowledged.count {
      guard Clock.wall.seconds < deadline else { throw .failed("the standby does not catch up") }
      if load.isRunning {
        try Self.writeProbe(first + acknowledged.count, writer)
        acknowledged.append(Clock.wall.seconds)
      }
      let visible = try Self.readProbe(reader) - first + 1
      while seen < visible {
        lags.add(UInt64((Clock.wall.seconds - acknowledged[seen]) * 1e9))
        seen += 1
      }
      Thread.sleep(forTimeInterval: 0.01)
    }
    try load.finish()
    return lags.percentile(0.99)
  }

  private static func writeProbe(_ number: Int, _ client: CheckedClient) throws(BenchError) {
    try client.succeed(
      ClientRequest(.put, probePath, body: Array(#"{"value":"\#(number)"}"#.utf8), isSafeToRetry: true))
  }

  /// Returns zero if there is no probe yet.
  private static func readProbe(_ client: CheckedClient) throws(BenchError) -> Int {
    let response = try client.succeed(ClientRequest(.get, probePath), allowing: "row-not-found")
    let row = try? JSONDecoder().decode([String: String].self, from: Data(response.body))
    return row?["value"].flatMap { Int($0) } ?? 0
  }

  // MARK: Switchover

  /// Switches over and back. Returns the longest time between two acknowledged writes, in seconds.
  func switchoverPause() throws(BenchError) -> Double {
    var both = configuration(primary)
    both.endpoints += standby.endpoints
    (both.otherAuthority, both.followsPrimary) = (standby.authority, true)
    let client = try CheckedClient(both)
    var (longest, last) = (0.0, Clock.wall.seconds)
    nonisolated(unsafe) let cluster = standby
    let switching = Background { () throws(BenchError) in
      for _ in 0..<2 {
        Thread.sleep(forTimeInterval: 1)
        try cluster.run(["dc", "switchover", "--yes"])
      }
    }
    var isLast = false
    while !isLast {
      isLast = !switching.isRunning
      try Self.writeProbe(0, client)
      (longest, last) = (max(longest, Clock.wall.seconds - last), Clock.wall.seconds)
      Thread.sleep(forTimeInterval: 0.002)
    }
    try switching.finish()
    return longest
  }

  // MARK: Idle tables

  /// Creates the tables, and returns the fraction of a CPU that the busiest node uses afterwards.
  func idleShare(tables count: Int) throws(BenchError) -> Double {
    let system = try address.open(processes: primary.processes + standby.processes)
    let load = TablesLoad(system, tls: try address.makeTLS(), shape: plan.shape)
    let place = FileStoreTarget(endpoint: system.endpoint, token: address.token, table: Self.table)
    _ = try load.create(ManyTables(count: count, place: place))
    let (writer, reader) = (try CheckedClient(configuration(primary)), try CheckedClient(configuration(standby)))
    try Self.writeProbe(-1, writer)
    let deadline = Clock.wall.seconds + 900
    while try Self.readProbe(reader) != -1 {
      guard Clock.wall.seconds < deadline else { throw .failed("the standby does not catch up") }
      Thread.sleep(forTimeInterval: 0.5)
    }
    // Elections and checkpoints follow the creation.
    Thread.sleep(forTimeInterval: 20)
    return try load.share(10)
  }
}

/// Work on a thread of its own.
private final class Background: @unchecked Sendable {
  private let group = DispatchGroup()
  /// Read only after the work has ended.
  private var error: BenchError?

  init(_ work: @escaping @Sendable () throws(BenchError) -> Void) {
    group.enter()
    Thread.detachNewThread { [self] in
      do throws(BenchError) { try work() } catch { self.error = error }
      group.leave()
    }
  }

  var isRunning: Bool { group.wait(timeout: .now()) == .timedOut }

  func finish() throws(BenchError) {
    group.wait()
    if let error { throw error }
  }
}

/// A client that reports failures as `BenchError`.
private struct CheckedClient {
  private let client: Client

  init(_ configuration: ClientConfiguration) throws(BenchError) {
    do throws(ClientError) { client = try Client(configuration) } catch { throw .failed(error.description) }
  }

  @discardableResult
  func succeed(_ request: ClientRequest, allowing code: String? = nil) throws(BenchError) -> ClientResponse {
    let response: ClientResponse
    do throws(ClientError) { response = try client.send(request) } catch { throw .failed("\(request.path): \(error)") }
    if let problem = response.problem, problem.code != code { throw .failed("\(request.path): \(problem.detail)") }
    return response
  }
}
