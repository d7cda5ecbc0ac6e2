import ArgumentParser
import Foundation

/// `fsbench dc`: measures a standby datacenter and a restore.
struct DatacenterCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "dc", abstract: "The lag and the cost of a standby, a switchover, and the speed of a restore.",
    discussion: """
      Starts two clusters of three nodes on loopback, with the fscluster and filestored next to this program.

      dc/lag is the 99th percentile of the time from the acknowledgement of a write to its visibility on the standby, \
      while the primary receives --rate writes per second. dc/primary-cpu is the CPU time of the primary's nodes per \
      write, and its reference is measured before the clusters are linked. dc/switchover is the longest time between two \
      acknowledgements for a client that follows the primary. dc/idle/cpu is the fraction of a CPU that the busiest node \
      of either cluster uses with --tables idle tables.

      backup/restore is the rate at which a backup of 200 000 rows is restored into a new cluster. Its reference is \
      the restore of the same backup by the build in --reference. backup/restore-sql has the rows in a table of SQL.
      """)

  @OptionGroup var report: ReportOptions
  @Option(help: ArgumentHelp("Rounds of each measurement.", valueName: "count")) var rounds = 3
  @Option(help: ArgumentHelp("Length of one run of writes.", valueName: "seconds")) var seconds = 4
  @Option(help: ArgumentHelp("Writes per second.", valueName: "count")) var rate = 10_000
  @Option(help: ArgumentHelp("One-way delay between the clusters.", valueName: "milliseconds")) var delay = 50
  @Option(help: ArgumentHelp("Number of idle tables; 0 skips that measurement.", valueName: "count")) var tables = 1000
  @Option(help: ArgumentHelp("The first of six ports.", valueName: "port")) var port: UInt16 = 7621
  @Option(help: ArgumentHelp("The directory with another build's programs (default: this build's).", valueName: "dir"))
  var reference: String?
  @Flag(help: "Measure only the restores.") var onlyRestore = false
  @Option(help: ArgumentHelp("The directory for temporary data.", valueName: "dir")) var directory = "/var/tmp"

  func validate() throws {
    guard (1...100).contains(rounds), (1...60).contains(seconds), (1...1_000_000).contains(rate),
      (0...1000).contains(delay), (0...5000).contains(tables), (1...65_530).contains(port)
    else {
      throw ValidationError(
        "The limits are 100 rounds, 60 seconds, a rate of 1000000, a delay of 1000, 5000 tables and port 65530.")
    }
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let machine = Machine()
      let restores = RestoreBenchmark(
        reference: reference ?? Program.ownDirectory, rounds: rounds, port: port, directory: directory)
      let measurements = try (onlyRestore ? [] : measureLink()) + restores.run()
      try Report(options: report, prefix: "dc/", machine: machine).print(measurements, remarks: [])
    }
  }

  private func measureLink() throws(BenchError) -> [BenchMeasurement] {
    let primary = try LocalCluster(programs: Program.ownDirectory, port: port, under: directory)
    let standby = try LocalCluster(programs: Program.ownDirectory, port: port + 3, under: directory)
    let load = try LinkLoad(primary, standby, rate: Double(rate), seconds: Double(seconds))
    func median(_ name: String, _ round: () throws(BenchError) -> Double) throws(BenchError) -> Double {
      let values = try (1...rounds).map { (_) throws(BenchError) in try round() }
      note("\(name): \(values.map(BenchMeasurement.number).joined(separator: ", "))")
      return values.median
    }
    let alone = try median("CPU per write without a link") { () throws(BenchError) in try load.cpuPerWrite() }
    try load.link(delayMilliseconds: delay)
    let linked = try median("CPU per write") { () throws(BenchError) in try load.cpuPerWrite() }
    let lag = try median("lag") { () throws(BenchError) in try load.lag() }
    let pause = try median("switchover") { () throws(BenchError) in try load.switchoverPause() }
    let measurements = [
      BenchMeasurement(
        name: "dc/lag", value: lag, unit: .seconds, reference: .init(name: "delay", value: Double(delay) / 1000)),
      BenchMeasurement(
        name: "dc/primary-cpu", value: linked, unit: .seconds, reference: .init(name: "no link", value: alone)),
      BenchMeasurement(name: "dc/switchover", value: pause, unit: .seconds),
    ]
    guard tables > 0 else { return measurements }
    return measurements + [
      BenchMeasurement(name: "dc/idle/cpu", value: try load.idleShare(tables: tables), unit: .number)
    ]
  }
}
