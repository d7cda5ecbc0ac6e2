import ArgumentParser
import FSRing
import FileStoreClient
import Foundation

/// `fsbench cores`: measures how the reads of one node scale with its lanes.
struct CoresCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cores", abstract: "Reads of one node with one, two and four lanes.",
    discussion: """
      Starts three single-node clusters on loopback, with the fscluster and filestored next to this program, in plain text and \
      without busy polling. Each has 8 tables. 16 connections with 100 streams each read their rows. Like the Swift \
      client, a connection asks for a lane, and reads the tables that the shard map places there. A generator in this process replays prepared \
      frames, and takes only a small part of the CPU time.

      cores/scaling is the rate with two lanes, and cores/cpu the node's CPU time per request with four. The reference of \
      both is one lane. cores/generator is the generator's CPU time per request, with the node's as its reference. \
      cores/forwarded is the share of reads that four lanes forward to each other. cores/cpu-any-lane is like cores/cpu, for \
      connections that ask for no lane and read all tables.
      """)

  @OptionGroup var report: ReportOptions
  @OptionGroup var repetition: RoundsOptions
  @Option(help: ArgumentHelp("Length of one run.", valueName: "seconds")) var seconds = 2.0
  @Option(help: ArgumentHelp("The first of three ports.", valueName: "port")) var port: UInt16 = 7641
  @Option(help: ArgumentHelp("The directory for temporary data.", valueName: "dir")) var directory = "/var/tmp"

  func validate() throws {
    guard seconds >= 0.1, seconds <= 60 else { throw ValidationError("--seconds must be between 0.1 and 60.") }
    guard (1...65_530).contains(port) else { throw ValidationError("--port must be between 1 and 65530.") }
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let machine = Machine()
      let nodes = try [1, 2, 4].enumerated().map { (index, lanes) throws(BenchError) in
        try LoadedNode(lanes: lanes, port: port + UInt16(index), under: directory)
      }
      var runs: [[LoadedNode.Run]] = nodes.map { _ in [] }
      var anyLaneRuns: [LoadedNode.Run] = []
      for _ in 0..<repetition.rounds {
        for (index, node) in nodes.enumerated() {
          runs[index].append(try machine.measure { () throws(BenchError) in try node.run(seconds: seconds) })
        }
        anyLaneRuns.append(
          try machine.measure { () throws(BenchError) in try nodes[2].run(seconds: seconds, asksForLanes: false) })
      }
      func compare(_ name: String, _ unit: BenchMeasurement.Unit, _ values: [Double], with own: [Double])
        -> BenchMeasurement
      {
        BenchMeasurement(
          name: "cores/\(name)", value: values.median, unit: unit, reference: .init(name: "1 lane", value: own.median))
      }
      let measurements = [
        compare("scaling", .perSecond, runs[1].map(\.rate), with: runs[0].map(\.rate)),
        compare("cpu", .seconds, runs[2].map(\.nodeCPU), with: runs[0].map(\.nodeCPU)),
        compare("cpu-any-lane", .seconds, anyLaneRuns.map(\.nodeCPU), with: runs[0].map(\.nodeCPU)),
        BenchMeasurement(name: "cores/forwarded", value: runs[2].map(\.forwardedShare).median, unit: .number),
        compare("generator", .seconds, runs[0].map(\.generatorCPU), with: runs[0].map(\.nodeCPU)),
      ]
      try Report(options: report, prefix: "cores/", machine: machine).print(measurements, remarks: [])
    }
  }
}

/// A single node whose tables are spread over its lanes.
private final class LoadedNode {
  /// Requests per second, and CPU seconds per request.
  struct Run {
    let rate: Double
    let nodeCPU: Double
    let generatorCPU: Double
    let forwardedShare: Double
  }

  private struct ShardMap: Decodable {
    struct Shard: Decodable { let leaderLane: UInt32? }
    let shards: [Shard]
  }

  private static let tableCount = 8
  private static let rowCount = 100
  private static let connectionCount = 16

  private let cluster: LocalCluster
  private let token: String
  private let client: Client

  init(lanes: Int, port: UInt16, under directory: String) throws(BenchError) {
    cluster = try LocalCluster(
      programs: Program.ownDirectory, port: port, under: directory, count: 1, isSecure: false,
      flags: ["--cores", "\(lanes)", "--memory", "1GiB", "--busy-poll", "off"])
    token = try cluster.run(["token", "--user", "admin"])
    let client: Client
    do {
      client = try Client(ClientConfiguration(endpoints: cluster.endpoints, authority: nil, identity: .token(token)))
    } catch { throw .failed("\(error)") }
    self.client = client
    func send(_ method: ClientRequest.Method, _ path: String, _ body: String = "") throws(BenchError) -> String {
      let response: ClientResponse
      do { response = try client.send(ClientRequest(method, path, body: Array(body.utf8), isSafeToRetry: true)) } catch
      {
        throw .failed("\(path): \(error)")
      }
      guard response.status < 300 else { throw .failed("\(path) returned status \(response.status)") }
      return String(decoding: response.body, as: UTF8.self)
    }
    let deadline = Clock.wall.seconds + 60
    while try !send(.get, "/v1/nodes").contains("\"lanes\":\(lanes)") {
      guard Clock.wall.seconds < deadline else { throw .failed("the node does not use \(lanes) lanes") }
      Thread.sleep(forTimeInterval: 0.1)
    }
    let columns = #"[{"name":"k","type":"int64"},{"name":"v","type":"text"}]"#
    for table in 0..<Self.tableCount {
      _ = try send(.post, "/v1/tables", #"{"name":"t\#(table)","columns":\#(columns),"primary_key":["k"]}"#)
      for key in 0..<Self.rowCount {
        _ = try send(.put, "/v1/tables/t\(table)/rows/\(key)", #"{"v":"\#(String(repeating: "x", count: 64))"}"#)
      }
    }
  }

  /// Returns the lane that leads a table, or nil if the node has only one.
  private func lane(ofTable number: Int) throws(BenchError) -> UInt32? {
    let decoder = JSONDecoder()
    decoder.keyDecodingStrategy = .convertFromSnakeCase
    do {
      let body = try client.send(ClientRequest(.get, "/v1/shards?table=t\(number)")).body
      return try decoder.decode(ShardMap.self, from: Data(body)).shards.first?.leaderLane
    } catch { throw .failed("could not read the shard map: \(error)") }
  }

  func run(seconds: Double, asksForLanes: Bool = true) throws(BenchError) -> Run {
    guard let address = SocketAddress(numeric: cluster.endpoints[0].authority) else {
      preconditionFailure("loopback is numeric")
    }
    let lanes = try (0..<Self.tableCount).map { (table) throws(BenchError) -> UInt32? in
      asksForLanes ? try lane(ofTable: table) : nil
    }
    let floods = try (0..<Self.connectionCount).map { (connection) throws(BenchError) in
      let lane = lanes[connection % Self.tableCount]
      let tables = lanes.indices.filter { lanes[$0] == lane }
      let paths = (0..<ReadFlood.batchCount).map {
        "/v1/tables/t\(tables[$0 % tables.count])/rows/\(($0 + 7 * connection) % Self.rowCount)"
      }
      return try ReadFlood(to: address, lane: lane, paths: paths, token: token)
    }
    let (before, start, startCPU) = (try metrics(), Clock.wall.seconds, Clock.cpu.seconds)
    var (batches, isLast) = (0, false)
    for flood in floods { try flood.sendBatch() }
    while !isLast {
      isLast = Clock.wall.seconds >= start + seconds
      for flood in floods {
        try flood.receiveBatch()
        if !isLast { try flood.sendBatch() }
      }
      batches += floods.count
    }
    let (elapsed, ownCPU, count) = (
      Clock.wall.seconds - start, Clock.cpu.seconds - startCPU, Double(batches * ReadFlood.batchCount)
    )
    let after = try metrics()
    func growth(_ name: String, _ label: String = "") -> Double {
      label.isEmpty ? after.total(name) - before.total(name) : after.total(name, label) - before.total(name, label)
    }
    guard growth("filestore_http_responses_total", #"class="2xx""#) >= count else { throw .failed("some reads failed") }
    return Run(
      rate: count / elapsed, nodeCPU: growth("filestore_process_cpu_seconds_total") / count,
      generatorCPU: ownCPU / count, forwardedShare: growth("filestore_lane_forwarded_total") / count)
  }

  private func metrics() throws(BenchError) -> MetricsPage {
    MetricsPage(try PlainHTTP.get(cluster.endpoints[0], "/metrics"))
  }
}
