import ArgumentParser
import FSPrimitives
import FSTransport
import FileStoreClient
import Foundation

/// `fsbench tables`: measures the cost of idle tables and of writes spread over many tables.
struct TablesCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "tables",
    abstract: "Measure the cost of thousands of idle tables, and of writing to many tables.",
    discussion: """
      Each table has its own Raft group. The nodes are measured while idle, before and after the tables are created. \
      The tables are not deleted. tables/idle/cpu is the fraction of one CPU that the busiest node uses, with the \
      earlier value as the reference. tables/idle/bytes is the memory that each replica adds to a node.

      Each round then compares single-row writes spread over many tables with writes to one table. Every write goes to \
      its table's leader. tables/write/CxM is the write rate, and tables/write/log-blocks is the total number of log \
      blocks per second that the voters of --table write.
      """)

  @OptionGroup var report: ReportOptions
  @OptionGroup var repetition: RoundsOptions
  @OptionGroup(title: "Cluster") var cluster: FileStoreOptions
  @Option(help: ArgumentHelp("Processes of the nodes, separated by commas.", valueName: "pids")) var filestorePids:
    String
  @Option(help: ArgumentHelp("Number of tables to create.", valueName: "count")) var tables = 5000
  @Option(help: ArgumentHelp("Number of tables to write to.", valueName: "count")) var active = 1000
  @Option(
    help: ArgumentHelp("Length of each idle period; 0 skips the idle measurements.", valueName: "seconds"))
  var rest = 10.0
  @Option(help: ArgumentHelp("Length of one run of writes.", valueName: "seconds")) var seconds = 3.0
  @Option(help: ArgumentHelp("Connections x streams.", valueName: "shape")) var shape = "16x16"

  func validate() throws {
    guard (1...100_000).contains(tables), (1...tables).contains(active) else {
      throw ValidationError("--tables must be between 1 and 100000, and --active must not exceed it.")
    }
    guard rest == 0 || rest >= 10, rest <= 600, seconds >= 0.1, seconds <= 60 else {
      throw ValidationError("--rest must be 0 or between 10 and 600, --seconds between 0.1 and 60.")
    }
    guard Shape.list(shape)?.count == 1 else { throw ValidationError("--shape must be a shape such as 16x16.") }
    guard KeysSystemsOptions.numbers(filestorePids)?.isEmpty == false else {
      throw ValidationError("--filestore-pids must be numbers, separated by commas.")
    }
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let machine = Machine()
      let address = try cluster.place()
      let system = try address.open(processes: KeysSystemsOptions.numbers(filestorePids) ?? [])
      let load = TablesLoad(
        system, tls: try cluster.makeTLS(), shape: Shape.list(shape)?.first ?? Shape(connections: 1, streams: 1))
      let place = FileStoreTarget(endpoint: system.endpoint, token: address.token, table: address.table)
      let all = ManyTables(count: tables, place: place)
      var measurements = rest == 0 ? [try load.create(all)] : try load.idle(all, seconds: rest)
      for _ in 0..<repetition.rounds {
        try machine.measure { () throws(BenchError) in
          try load.round(ManyTables(count: active, place: place), seconds: seconds)
        }
      }
      measurements += load.measurements
      try Report(options: report, prefix: "tables/", machine: machine).print(
        measurements,
        remarks: [load.remark])
    }
  }
}

final class TablesLoad {
  private struct Run {
    var perSecond: Double
    var blocksPerSecond: Double
  }

  private static let blocksMetric = "filestore_journal_blocks_written_total"

  private let system: FileStoreSystem
  private let tls: TLSContext?
  private let shape: Shape
  private var spread: [Run] = []
  private var single: [Run] = []
  /// The number of active tables that each node led in the last round.
  private var led: [Int] = []
  private var moved = 0

  init(_ system: FileStoreSystem, tls: TLSContext?, shape: Shape) {
    (self.system, self.tls, self.shape) = (system, tls, shape)
  }

  // MARK: Idle tables

  func create(_ tables: ManyTables) throws(BenchError) -> BenchMeasurement {
    note("creating \(tables.count) tables")
    var plan = LoadPlan(shape: Shape(connections: 1, streams: 32), amount: .requests(tables.count))
    plan.secondsMax = 600
    let made = try Load(system.endpoint, tls: tls, plan: plan).run(CreateTable(tables), .sequence(0))
    note(String(format: "created in %.1f s", made.seconds))
    return BenchMeasurement(name: "tables/created", value: made.perSecond, unit: .perSecond)
  }

  func idle(_ tables: ManyTables, seconds: Double) throws(BenchError) -> [BenchMeasurement] {
    let (cpuBefore, memoryBefore) = (try share(seconds), try memory())
    let created = try create(tables)
    // Wait for the follow-up work to finish: elections, leader balancing, checkpoints and quiescence.
    pause(20)
    let cpu = try share(seconds)
    let bytes = (try memory() - memoryBefore) / Double(tables.count)
    return [
      created,
      BenchMeasurement(
        name: "tables/idle/cpu", value: cpu, unit: .number,
        reference: BenchMeasurement.Reference(name: "without", value: cpuBefore)),
      BenchMeasurement(name: "tables/idle/bytes", value: bytes, unit: .number),
    ]
  }

  /// Returns the CPU use of the busiest node, as a fraction of one CPU.
  func share(_ seconds: Double) throws(BenchError) -> Double {
    func times() throws(BenchError) -> [Double] {
      try system.processes.map { (process) throws(BenchError) in try Counting.cpuTime([process]) }
    }
    let before = try times()
    pause(seconds)
    return (zip(try times(), before).map(-).max() ?? 0) / seconds
  }

  /// Returns the mean resident memory of the nodes, in bytes.
  private func memory() throws(BenchError) -> Double {
    var sum = 0.0
    for process in system.processes {
      guard let bytes = Counting.residentBytes(process) else { throw .failed("no such process: \(process)") }
      sum += bytes
    }
    return sum / Double(system.processes.count)
  }

  private func pause(_ seconds: Double) { Thread.sleep(forTimeInterval: seconds) }

  // MARK: Writes

  /// Runs one round. The two loads take turns going first.
  func round(_ tables: ManyTables, seconds: Double) throws(BenchError) {
    for isSpread in spread.count % 2 == 0 ? [true, false] : [false, true] {
      let names = (0..<(isSpread ? tables.count : 1)).map(ManyTables.name)
      let leaders = try system.leaders(of: names)
      let routes = try ItemRoutes(
        isSpread ? leaders : Array(repeating: leaders[0], count: tables.count), connections: shape.connections)
      if isSpread { led = routes.counts }
      let before = try system.metricsOfVoters()
      let plan = LoadPlan(shape: shape, amount: .seconds(seconds))
      let result = try Load(routes.endpoints, tls: tls, plan: plan).run(
        PutIntoTable(tables, isSpread: isSpread), .routed(routes))
      let after = try system.metricsOfVoters()
      // Sum over all voters, because a node's block count depends on whether it leads the single table.
      let blocks = zip(after, before).map { $0.total(Self.blocksMetric) - $1.total(Self.blocksMetric) }.reduce(0, +)
      moved += zip(leaders, try system.leaders(of: names)).count { $0 != $1 }
      let run = Run(perSecond: result.perSecond, blocksPerSecond: blocks / result.seconds)
      if isSpread { spread.append(run) } else { single.append(run) }
    }
  }

  var remark: String {
    "Active tables per leader: \(led.map(String.init).joined(separator: ", "))."
      + (moved > 0 ? " \(moved) leaders moved during a run, and writes were forwarded to them." : "")
  }

  var measurements: [BenchMeasurement] {
    func measurement(_ name: String, _ value: (Run) -> Double) -> BenchMeasurement {
      BenchMeasurement(
        name: "tables/write/\(name)", value: spread.map(value).median, unit: .perSecond,
        reference: BenchMeasurement.Reference(name: "one table", value: single.map(value).median))
    }
    return [measurement("\(shape)") { $0.perSecond }, measurement("log-blocks") { $0.blocksPerSecond }]
  }
}

extension Counting {
  /// Returns a process's resident memory (VmRSS) without file-backed pages, which the kernel drops and reloads by the
  /// megabyte.
  static func residentBytes(_ process: Int32) -> Double? {
    let status = (try? String(contentsOfFile: "/proc/\(process)/status", encoding: .utf8)) ?? ""
    let lines = status.split(separator: "\n").filter { $0.hasPrefix("RssAnon:") || $0.hasPrefix("RssShmem:") }
    let kibibytes = lines.compactMap {
      $0.split(whereSeparator: \.isWhitespace).dropFirst().first.flatMap { Double($0) }
    }
    return kibibytes.isEmpty ? nil : kibibytes.reduce(0, +) * 1024
  }
}
