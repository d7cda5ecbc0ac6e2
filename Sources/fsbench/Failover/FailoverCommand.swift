import ArgumentParser
import Foundation

/// `fsbench failover`: how long nobody can write when the leader is gone, by `ChaosTests`, which stands beside this program.
struct FailoverCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "failover",
    abstract: "Time to the next acknowledged write when the leader is killed, stopped or cut off.",
    discussion: """
      Three nodes, each in a network namespace of its own (which takes root), and 22 clients that write all the time. The \
      leader is killed (kill -9), stopped (SIGSTOP) and cut off from the others, --count times each; then it hands over as often. \
      A time runs from the fault to the answer of the first write that was begun after it. Afterwards all is read back.

      failover/WAY/p50 and …/max are those times, …/lost counts acknowledged rows that are gone, stale reads and other violations. \
      failover/hand-over/max is the longest that a write took while leadership was handed over as planned.
      """)

  @OptionGroup var report: ReportOptions
  @Option(help: ArgumentHelp("Faults of each kind.", valueName: "count")) var count = 50
  @Option(help: ArgumentHelp("Chooses moments and lengths.", valueName: "number")) var seed: UInt64 = 1

  func validate() throws {
    guard (1...1000).contains(count) else { throw ValidationError("--count is between 1 and 1000.") }
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let machine = Machine()
      let printed = try harm()
      let figures = try FailoverFigures(printed).figures
      try Report(options: report, prefix: "failover/", machine: machine).print(
        figures, remarks: printed.filter { $0.hasPrefix("failover/") || $0.hasPrefix("VIOLATION") })
    }
  }

  /// All lines that the test prints. It ends with 1 when a bar of its own is missed: the figures say so too.
  private func harm() throws(BenchError) -> [String] {
    let own = (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")) ?? CommandLine.arguments[0]
    let directory = URL(fileURLWithPath: own).deletingLastPathComponent().path
    let program = directory + "/ChaosTests"
    guard FileManager.default.isExecutableFile(atPath: program) else {
      throw .usage("\(program) is missing: swift build -c release --static-swift-stdlib")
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
      throw .failed("\(program) ended with \(code): \(lines.first { $0.hasPrefix("FAILED") } ?? "")")
    }
    return lines
  }
}

/// The figures among what `ChaosTests --failover` prints.
struct FailoverFigures {
  static let ways = ["kill", "pause", "cut"]

  let figures: [Figure]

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
        throw .failed("there is no \(name): \(printed.last { $0.hasPrefix("FAILED") } ?? "the test ended early")")
      }
      return line.value
    }
    let violations = Double(printed.count { $0.hasPrefix("VIOLATION") })
    var figures: [Figure] = []
    for way in Self.ways {
      figures.append(Figure(name: "failover/\(way)/p50", value: try value("failover/\(way)/p50"), unit: .seconds))
      figures.append(Figure(name: "failover/\(way)/max", value: try value("failover/\(way)/max"), unit: .seconds))
      let lost = try value("failover/\(way)/lost") + value("failover/\(way)/unanswered") + violations
      figures.append(Figure(name: "failover/\(way)/lost", value: lost, unit: .number))
    }
    figures.append(
      Figure(name: "failover/hand-over/max", value: try value("failover/hand-over/longest-write"), unit: .seconds))
    self.figures = figures
  }
}
