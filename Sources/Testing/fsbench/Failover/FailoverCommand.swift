import ArgumentParser
import Foundation

/// `fsbench failover`: measures how long writes are unavailable after the leader fails. Runs the `ChaosTests`
/// executable from this program's directory.
struct FailoverCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "failover",
    abstract: "Time to the next acknowledged write when the leader is killed, paused or partitioned.",
    discussion: """
      Runs three nodes in separate network namespaces (requires root) and 22 clients that write continuously. The \
      leader is killed (kill -9), paused (SIGSTOP) and partitioned from the other nodes, --count times each. Then \
      leadership is transferred --count times. Failover time runs from the fault to the response to the first write \
      that started after it. At the end, all data is read back.

      failover/FAULT/p50 and …/max are the failover times. …/lost counts lost acknowledged rows, stale reads and other \
      violations. failover/transfer/max is the highest write latency during a planned leadership transfer.
      """)

  @OptionGroup var report: ReportOptions
  @Option(help: ArgumentHelp("Faults of each kind.", valueName: "count")) var count = 50
  @Option(help: ArgumentHelp("Seed for the timing of faults.", valueName: "number")) var seed: UInt64 = 1

  func validate() throws {
    guard (1...1000).contains(count) else { throw ValidationError("--count must be between 1 and 1000.") }
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let machine = Machine()
      let printed = try runChaosTests()
      let measurements = try FailoverMeasurements(printed).measurements
      try Report(options: report, prefix: "failover/", machine: machine).print(
        measurements, remarks: printed.filter { $0.hasPrefix("failover/") || $0.hasPrefix("VIOLATION") })
    }
  }

  /// Runs `ChaosTests` and returns its output lines. Exit code 1 means a missed threshold, which the measurements also
  /// show.
  private func runChaosTests() throws(BenchError) -> [String] {
    let directory = Program.ownDirectory
    let program = directory + "/ChaosTests"
    guard FileManager.default.isExecutableFile(atPath: program) else {
      throw .usage("\(program) is missing: Cluster/build filestored fscluster ChaosTests")
    }
    let pipe = Pipe()
    let child = try Child(
      program, ["--failover", "\(count)", "--namespaces", "--seed", "\(seed)", "--binaries", directory],
      output: pipe.fileHandleForWriting.fileDescriptor)
    try? pipe.fileHandleForWriting.close()
    let text = String(decoding: pipe.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    let code = child.wait()
    let lines = text.split(separator: "\n").map(String.init)
    guard code == 0 || code == 1 else {
      throw .failed("\(program) exited with status \(code): \(lines.first { $0.hasPrefix("FAILED") } ?? "")")
    }
    return lines
  }
}

/// Extracts the measurements from the output of `ChaosTests --failover`.
struct FailoverMeasurements {
  static let faultKinds = ["kill", "pause", "cut"]

  let measurements: [BenchMeasurement]

  private struct Line: Decodable {
    var name: String
    var value: Double
  }

  init(_ printed: [String]) throws(BenchError) {
    let lines = printed.filter { $0.hasPrefix("{") }.compactMap {
      try? JSONDecoder().decode(Line.self, from: Data($0.utf8))
    }
    func value(_ name: String) throws(BenchError) -> Double {
      guard let line = lines.first(where: { $0.name == name }) else {
        throw .failed(
          "missing measurement \(name): \(printed.last { $0.hasPrefix("FAILED") } ?? "the test ended early")")
      }
      return line.value
    }
    let violations = Double(printed.count { $0.hasPrefix("VIOLATION") })
    var measurements: [BenchMeasurement] = []
    for kind in Self.faultKinds {
      measurements.append(
        BenchMeasurement(name: "failover/\(kind)/p50", value: try value("failover/\(kind)/p50"), unit: .seconds))
      measurements.append(
        BenchMeasurement(name: "failover/\(kind)/max", value: try value("failover/\(kind)/max"), unit: .seconds))
      let lost = try value("failover/\(kind)/lost") + value("failover/\(kind)/unanswered") + violations
      measurements.append(BenchMeasurement(name: "failover/\(kind)/lost", value: lost, unit: .number))
    }
    measurements.append(
      BenchMeasurement(
        name: "failover/transfer/max", value: try value("failover/transfer/longest-write"), unit: .seconds))
    self.measurements = measurements
  }
}
