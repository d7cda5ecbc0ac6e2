import Foundation

/// Measures the gain from client-side routing. Sends the same requests to the leader with `fs-route: direct` and to a
/// follower without it.
final class DirectComparison {
  private struct Run {
    var perSecond: Double
    /// CPU seconds per request, for h2load and for each voter (leader first).
    var client: Double
    var voters: [Double]
  }

  private let h2load: H2load
  private let system: FileStoreSystem
  private let scratch: Scratch
  private let target: Target
  private let seconds: Double
  private let machine: Machine
  private var runs: [String: [(direct: Run, forwarded: Run)]] = [:]

  init(_ target: Target, seconds: Double, machine: Machine) throws(BenchError) {
    guard !target.place.followers.isEmpty else { throw .usage("--direct requires a cluster with more than one node") }
    self.target = target
    self.seconds = seconds
    self.machine = machine
    h2load = try H2load()
    system = try FileStoreSystem(
      target.leader, authority: target.authority, token: target.token, table: target.table, processes: [])
    scratch = try Scratch(under: NSTemporaryDirectory())
    guard FileManager.default.createFile(atPath: "\(scratch.path)/row", contents: Data(target.row)) else {
      throw .failed("could not write \(scratch.path)/row")
    }
  }

  /// Runs one round. Fails if leadership has moved, because the direct requests, which run last, are then rejected.
  func round(_ shape: Shape) throws(BenchError) {
    for (kind, request) in [("read", target.read), ("write", target.write(bodyFile: "\(scratch.path)/row"))] {
      var (direct, forwarded) = (request, request)
      direct.headers.append("fs-route: direct")
      forwarded.uri = "\(target.place.followers[0].endpoint)\(target.path)"
      let reference = try run(forwarded, shape)
      runs["direct/\(kind)/\(shape)", default: []].append((try run(direct, shape), reference))
    }
  }

  private func run(_ request: H2load.Request, _ shape: Shape) throws(BenchError) -> Run {
    try machine.measure { () throws(BenchError) in
      let count = try h2load.count(of: request, shape, seconds: seconds)
      let (client, voters) = (Child.cpuSeconds, try cpuTimes())
      let result = try h2load.run(request, shape, count: count)
      return Run(
        perSecond: result.perSecond, client: (Child.cpuSeconds - client) / Double(count),
        voters: zip(try cpuTimes(), voters).map { ($0 - $1) / Double(count) })
    }
  }

  private func cpuTimes() throws(BenchError) -> [Double] {
    try system.metricsOfVoters().map { $0.total("filestore_process_cpu_seconds_total") }
  }

  var measurements: [BenchMeasurement] {
    runs.sorted { $0.key < $1.key }.flatMap { name, rounds in
      func measurement(_ suffix: String, _ unit: BenchMeasurement.Unit, _ value: (Run) -> Double) -> BenchMeasurement {
        BenchMeasurement(
          name: name + suffix, value: rounds.map { value($0.direct) }.median, unit: unit,
          reference: .init(name: "forwarded", value: rounds.map { value($0.forwarded) }.median))
      }
      return [
        measurement("", .perSecond, \.perSecond), measurement("/cpu", .seconds) { $0.voters.reduce(0, +) },
        measurement("/cpu/leader", .seconds) { $0.voters[0] }, measurement("/cpu/client", .seconds, \.client),
      ]
    }
  }
}
