import ArgumentParser
import Foundation

/// `fsbench api`: uses h2load to read and write one row of a running cluster. The reference for reads is nghttpd
/// serving the same bytes from a file.
struct APICommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "api", abstract: "Benchmark reads and writes of one row against nghttpd.",
    discussion: """
      Requests go directly to the leader, and writes store the row unchanged. api/read/CxM/nghttpd is the read rate \
      compared with nghttpd, and api/read/CxM/latency is the mean latency. api/write/CxM and its latency have no \
      reference. To compare whole clusters with etcd, use `Tests/Benchmarks/run etcd`.

      With --direct, direct/read/CxM and direct/write/CxM compare the rate at the leader with the rate through a \
      follower. The suffixes give the CPU time per request: /cpu for all voters, /cpu/leader for the leader and \
      /cpu/client for h2load. direct/first-try counts the Swift client calls that reached the leader on the first \
      attempt while leadership moved once per second.
      """)

  @OptionGroup var report: ReportOptions
  @OptionGroup var repetition: RoundsOptions
  @OptionGroup var target: TargetOptions
  @Option(help: ArgumentHelp("Length of one measurement.", valueName: "seconds")) var seconds = 2.0
  @Option(help: ArgumentHelp("Connections x streams, separated by commas.", valueName: "list"))
  var shapes = "1x1,16x1,16x16,32x32"
  @Flag(help: "Compare direct routing with forwarding instead. Transfers the table's leadership.")
  var direct = false
  @Option(help: ArgumentHelp("With --direct: number of leadership transfers.", valueName: "count")) var moves = 12

  private var parsedShapes: [Shape] { Shape.list(shapes) ?? [] }

  func validate() throws {
    guard seconds >= 0.1, seconds <= 30 else { throw ValidationError("--seconds must be between 0.1 and 30.") }
    guard (1...600).contains(moves) else { throw ValidationError("--moves must be between 1 and 600.") }
    guard Shape.list(shapes) != nil else { throw ValidationError("--shapes must be a list such as 1x1,16x16.") }
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let machine = Machine()
      if direct { return try compareRoutes(Target(target), machine) }
      let comparison = try APIComparison(Target(target), seconds: seconds, machine: machine)
      for _ in 0..<repetition.rounds {
        for shape in parsedShapes { try comparison.round(shape) }
      }
      try Report(options: report, prefix: "api/", machine: machine).print(
        parsedShapes.flatMap(comparison.measurements), remarks: [])
    }
  }

  private func compareRoutes(_ target: Target, _ machine: Machine) throws(BenchError) {
    let comparison = try DirectComparison(target, seconds: seconds, machine: machine)
    for _ in 0..<repetition.rounds {
      for shape in parsedShapes { try comparison.round(shape) }
    }
    let firstTry = try MovingLeader(target, moves: moves).measure()
    let percent = BenchMeasurement.number(100 * (firstTry.ratio ?? 0))
    try Report(options: report, prefix: "direct/", machine: machine).print(
      comparison.measurements + [firstTry],
      remarks: ["\(percent) % on the first attempt: \(MovingLeader.tasks) tasks, \(moves) leadership transfers."])
  }
}

/// Runs the rounds of `fsbench api` and collects their results.
final class APIComparison {
  private struct Round {
    var read: H2load.Result
    var reference: H2load.Result
    var write: H2load.Result
  }

  private let h2load: H2load
  private let nghttpd: Nghttpd
  private let scratch: Scratch
  private let read: H2load.Request
  private let write: H2load.Request
  private let seconds: Double
  private let machine: Machine
  private var rounds: [Shape: [Round]] = [:]

  init(_ target: Target, seconds: Double, machine: Machine) throws(BenchError) {
    self.seconds = seconds
    self.machine = machine
    h2load = try H2load()
    scratch = try Scratch(under: NSTemporaryDirectory())
    nghttpd = try Nghttpd(serving: target.row, isSecure: target.leader.isSecure, scratch: scratch)
    read = target.read
    write = target.write(bodyFile: "\(scratch.path)/row")
  }

  func round(_ shape: Shape) throws(BenchError) {
    let round = Round(
      read: try measure(read, shape), reference: try measure(H2load.Request(uri: nghttpd.uri), shape),
      write: try measure(write, shape))
    rounds[shape, default: []].append(round)
  }

  private func measure(_ request: H2load.Request, _ shape: Shape) throws(BenchError) -> H2load.Result {
    try machine.measure { () throws(BenchError) in try h2load.run(request, shape, seconds: seconds) }
  }

  func measurements(_ shape: Shape) -> [BenchMeasurement] {
    let all = rounds[shape] ?? []
    func median(_ value: (Round) -> Double) -> Double { all.map(value).median }
    let reference = BenchMeasurement.Reference(name: "nghttpd", value: median { $0.reference.perSecond })
    return [
      BenchMeasurement(
        name: "api/read/\(shape)/nghttpd", value: median { $0.read.perSecond }, unit: .perSecond, reference: reference),
      BenchMeasurement(name: "api/read/\(shape)/latency", value: median { $0.read.meanLatency }, unit: .seconds),
      BenchMeasurement(name: "api/write/\(shape)", value: median { $0.write.perSecond }, unit: .perSecond),
      BenchMeasurement(name: "api/write/\(shape)/latency", value: median { $0.write.meanLatency }, unit: .seconds),
    ]
  }
}
