import ArgumentParser
import FileStoreClient
import Foundation
import Primitives
import Transport

/// `fsbench tables`: what tables cost that nobody uses, and writes that are spread over many.
struct TablesCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "tables",
    abstract: "What thousands of idle tables cost, and writes into many tables beside writes into one.",
    discussion: """
      Each table has a Raft group of its own. First the nodes rest, then the tables are made (they stay), then the nodes rest \
      again: tables/idle/cpu is the share of a processor that the busiest node uses meanwhile, its reference the share before; \
      tables/idle/bytes what each replica has added to a node's memory. Then rounds of writes of one row each, into one table \
      after the other and into one table alone, each sent to the node that leads its table: tables/write/CxM, and \
      tables/write/log-blocks, those that the voters of --table together write in a second.
      """)

  @OptionGroup var report: ReportOptions
  @OptionGroup var repetition: RoundsOptions
  @OptionGroup(title: "Cluster") var cluster: FileStoreOptions
  @Option(help: ArgumentHelp("Processes of the nodes, separated by commas.", valueName: "pids")) var filestorePids:
    String
  @Option(help: ArgumentHelp("How many tables are made.", valueName: "count")) var tables = 5000
  @Option(help: ArgumentHelp("How many of them are written to.", valueName: "count")) var active = 1000
  @Option(
    help: ArgumentHelp("How long the nodes rest each time; 0: idle tables are not measured.", valueName: "seconds"))
  var rest = 10.0
  @Option(help: ArgumentHelp("Length of one run of writes.", valueName: "seconds")) var seconds = 3.0
  @Option(help: ArgumentHelp("Connections x streams.", valueName: "shape")) var shape = "16x16"

  func validate() throws {
    guard (1...100_000).contains(tables), (1...tables).contains(active) else {
      throw ValidationError("--tables is between 1 and 100000, --active not above it.")
    }
    guard rest == 0 || rest >= 10, rest <= 600, seconds >= 0.1, seconds <= 60 else {
      throw ValidationError("--rest is 0 or between 10 and 600, --seconds between 0.1 and 60.")
    }
    guard Shape.list(shape)?.count == 1 else { throw ValidationError("--shape is one such as 16x16.") }
    guard KeysSystemsOptions.numbers(filestorePids)?.isEmpty == false else {
      throw ValidationError("--filestore-pids are numbers, separated by commas.")
    }
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let machine = Machine()
      let address = try cluster.place()
      let system = try address.open(processes: KeysSystemsOptions.numbers(filestorePids) ?? [])
      let load = TablesLoad(
        system, tls: try cluster.makeTLS(), shape: Shape.list(shape)?.first ?? Shape(connections: 1, streams: 1))
      let place = FileStorePlace(endpoint: system.endpoint, token: address.token, table: address.table)
      let all = ManyTables(count: tables, place: place)
      var figures = rest == 0 ? [try load.create(all)] : try load.idle(all, seconds: rest)
      for _ in 0..<repetition.rounds {
        try machine.measure { () throws(BenchError) in
          try load.round(ManyTables(count: active, place: place), seconds: seconds)
        }
      }
      figures += load.figures
      try Report(options: report, prefix: "tables/", machine: machine).print(
        figures,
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
  /// How many of the active tables each node led in the last round.
  private var led: [Int] = []
  private var moved = 0

  init(_ system: FileStoreSystem, tls: TLSContext?, shape: Shape) {
    (self.system, self.tls, self.shape) = (system, tls, shape)
  }

  // MARK: idle

  func create(_ tables: ManyTables) throws(BenchError) -> Figure {
    note("making \(tables.count) tables")
    var plan = LoadPlan(shape: Shape(connections: 1, streams: 32), amount: .requests(tables.count))
    plan.secondsMax = 600
    let made = try Load(system.endpoint, tls: tls, plan: plan).run(CreateTable(tables), .sequence(0))
    note(String(format: "made in %.1f s", made.seconds))
    return Figure(name: "tables/created", value: made.perSecond, unit: .perSecond)
  }

  func idle(_ tables: ManyTables, seconds: Double) throws(BenchError) -> [Figure] {
    let (cpuBefore, memoryBefore) = (try share(seconds), try memory())
    let created = try create(tables)
    // What was begun with them ends: elections, the spreading of leaders, checkpoints, quiescence.
    pause(20)
    let cpu = try share(seconds)
    let bytes = (try memory() - memoryBefore) / Double(tables.count)
    return [
      created,
      Figure(
        name: "tables/idle/cpu", value: cpu, unit: .number,
        reference: Figure.Reference(name: "without", value: cpuBefore)),
      Figure(name: "tables/idle/bytes", value: bytes, unit: .number),
    ]
  }

  /// Of one processor, at the busiest node.
  private func share(_ seconds: Double) throws(BenchError) -> Double {
    func times() throws(BenchError) -> [Double] {
      try system.processes.map { (process) throws(BenchError) in try Counting.processorTime([process]) }
    }
    let before = try times()
    pause(seconds)
    return (zip(try times(), before).map(-).max() ?? 0) / seconds
  }

  /// Resident bytes, the mean of the nodes.
  private func memory() throws(BenchError) -> Double {
    var sum = 0.0
    for process in system.processes {
      guard let bytes = Counting.residentBytes(process) else { throw .failed("there is no process \(process)") }
      sum += bytes
    }
    return sum / Double(system.processes.count)
  }

  private func pause(_ seconds: Double) { Thread.sleep(forTimeInterval: seconds) }

  // MARK: writes

  /// Who comes first alternates.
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
      // Of all voters: how many blocks one of them writes depends on whether it leads the one table.
      let blocks = zip(after, before).map { $0.total(Self.blocksMetric) - $1.total(Self.blocksMetric) }.reduce(0, +)
      moved += zip(leaders, try system.leaders(of: names)).count { $0 != $1 }
      let run = Run(perSecond: result.perSecond, blocksPerSecond: blocks / result.seconds)
      if isSpread { spread.append(run) } else { single.append(run) }
    }
  }

  var remark: String {
    "Active tables by the node that led them and got their writes: \(led.map(String.init).joined(separator: ", "))."
      + (moved > 0 ? " \(moved) leaders moved during a run, and writes were forwarded to them." : "")
  }

  var figures: [Figure] {
    func figure(_ name: String, _ value: (Run) -> Double) -> Figure {
      Figure(
        name: "tables/write/\(name)", value: spread.map(value).median, unit: .perSecond,
        reference: Figure.Reference(name: "one table", value: single.map(value).median))
    }
    return [figure("\(shape)") { $0.perSecond }, figure("log-blocks") { $0.blocksPerSecond }]
  }
}

extension Counting {
  /// What is resident of a process (VmRSS) but for its program's files: the kernel drops those and reads them again as it likes, by
  /// megabytes.
  static func residentBytes(_ process: Int32) -> Double? {
    let status = (try? String(contentsOfFile: "/proc/\(process)/status", encoding: .utf8)) ?? ""
    let lines = status.split(separator: "\n").filter { $0.hasPrefix("RssAnon:") || $0.hasPrefix("RssShmem:") }
    let kibibytes = lines.compactMap {
      $0.split(whereSeparator: \.isWhitespace).dropFirst().first.flatMap { Double($0) }
    }
    return kibibytes.isEmpty ? nil : kibibytes.reduce(0, +) * 1024
  }
}
