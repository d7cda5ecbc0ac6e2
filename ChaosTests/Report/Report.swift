import FSCheckers
import FSPrimitives
import Foundation

/// A measured value and its threshold.
struct ChaosMeasurement {
  enum Threshold {
    case atMost(Double)
    case atLeast(Double)
    /// Informational only.
    case none
  }

  var name: String
  var value: Double
  var unit: String
  var threshold = Threshold.none

  var isMet: Bool {
    switch threshold {
    case .atMost(let limit): value <= limit
    case .atLeast(let limit): value >= limit
    case .none: true
    }
  }

  var thresholdText: String {
    switch threshold {
    case .atMost(let limit): "at most \(Self.text(limit))"
    case .atLeast(let limit): "at least \(Self.text(limit))"
    case .none: ""
    }
  }

  /// Formats an integer without decimals and any other value with four.
  static func text(_ value: Double) -> String {
    value == value.rounded() && abs(value) < 1e15 ? String(Int64(value)) : String(format: "%.4f", value)
  }

  var json: String {
    var line = "{\"name\":\"\(name)\",\"value\":\(Self.text(value)),\"unit\":\"\(unit)\""
    switch threshold {
    case .atMost(let limit): line += ",\"at_most\":\(Self.text(limit)),\"met\":\(isMet)"
    case .atLeast(let limit): line += ",\"at_least\":\(Self.text(limit)),\"met\":\(isMet)"
    case .none: break
    }
    return line + "}"
  }
}

/// The results of a run. Prints a timeline during the run and, at the end, a table of measurements, the violations and
/// one JSON line per measurement. The report goes to standard output; standard error only shows progress.
final class Report {
  private let seed: UInt64
  private let begun = Clock.now()
  private let machine = MachineSample()
  private var measurements: [ChaosMeasurement] = []
  private var violations: [Violation] = []
  private var failure: String?
  private var countsForThresholds = true
  /// The directory in which the output and charts are saved, if any.
  private let directory: String?
  private var lines: [String] = []

  init(seed: UInt64, directory: String?) {
    self.seed = seed
    self.directory = directory
    printLine("seed \(seed)")
  }

  var hasViolations: Bool { !violations.isEmpty }
  var allThresholdsMet: Bool { failure == nil && violations.isEmpty && measurements.allSatisfy(\.isMet) }

  /// Prints a line of the timeline.
  func printLine(_ line: String) { out(line) }

  func add(_ name: String, _ value: Double, _ unit: String, _ threshold: ChaosMeasurement.Threshold = .none) {
    measurements.append(ChaosMeasurement(name: name, value: value, unit: unit, threshold: threshold))
  }

  func add(_ found: [Violation]) { violations += found }
  func fail(_ reason: String) { failure = reason }

  /// Records how links are cut in this run.
  func noteCuts(inNamespaces: Bool) {
    countsForThresholds = inNamespaces
    printLine(inNamespaces ? "links are cut in network namespaces" : "links are cut by the nodes' fault layer")
    add("namespaces", inNamespaces ? Double(LocalCluster.nodes.count) : 0, "namespaces")
  }

  func print() {
    let now = MachineSample()
    out("")
    let stolen = now.stolenShare(since: machine) * 100
    out(
      String(
        format:
          "seed %llu, %.0f s, load average %.1f at the start and %.1f at the end, %.1f %% of the CPU stolen",
        seed, (Clock.now() - begun).seconds, machine.loadAverage, now.loadAverage, stolen))
    if stolen > 5 { out("CPU steal was above 5 %, so the timings are unreliable. Run the test again.") }
    printMeasurements()
    for violation in violations.prefix(40) { out("VIOLATION \(violation)") }
    if violations.count > 40 { out("and \(violations.count - 40) more violations") }
    if let failure { out("FAILED \(failure)") }
    out(allThresholdsMet ? "All thresholds were met." : "Some thresholds were missed.")
    if !countsForThresholds { out("This run had no network namespaces: it does not count toward the thresholds.") }
    for measurement in measurements { out(measurement.json) }
    keep("report.txt", lines.joined(separator: "\n") + "\n")
  }

  /// Saves a chart of the run and its faults.
  func draw(_ scenario: String, _ log: Log, _ marks: [Mark]) {
    let chart = Chart(title: "\(scenario), seed \(seed)", spans: log.acknowledged, marks: marks)
    guard directory != nil, let picture = chart.svg() else { return }
    keep(scenario.replacing("/", with: "-") + ".svg", picture)
  }

  private func keep(_ name: String, _ text: String) {
    guard let directory else { return }
    do {
      try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
      try text.write(toFile: "\(directory)/\(name)", atomically: true, encoding: .utf8)
      if name.hasSuffix(".svg") { printLine("chart: \(directory)/\(name)") }
    } catch { printProgress("could not write \(directory)/\(name): \(error)") }
  }

  private func printMeasurements() {
    let width = measurements.map(\.name.count).max() ?? 0
    for measurement in measurements {
      let name = measurement.name.padding(toLength: width, withPad: " ", startingAt: 0)
      let mark = measurement.isMet ? "" : "   MISSED"
      out(
        "  \(name)  \(ChaosMeasurement.text(measurement.value)) \(measurement.unit)   \(measurement.thresholdText)\(mark)"
      )
    }
  }

  /// Prints a line without buffering, even to a pipe.
  private func out(_ line: String) {
    lines.append(line)
    FileHandle.standardOutput.write(Data((line + "\n").utf8))
  }
}
