import ArgumentParser
import Foundation

/// Options of every command.
struct ReportOptions: ParsableArguments {
  @Flag(help: "Print one JSON object per line instead of a table.") var json = false
  @Flag(help: "Exit with 1 if a threshold is missed.") var check = false
  @Option(help: ArgumentHelp("The thresholds file.", valueName: "file")) var thresholds = "Docs/Thresholds.json"
}

/// Options of every command that has a reference.
struct RoundsOptions: ParsableArguments {
  @Option(help: ArgumentHelp("Rounds that alternate between FileStore and the reference.", valueName: "count"))
  var rounds = 5

  func validate() throws {
    guard (1...100).contains(rounds) else { throw ValidationError("--rounds must be between 1 and 100.") }
  }
}

/// Prints measurements and checks them against the thresholds.
struct Report {
  let options: ReportOptions
  /// The common prefix of the command's measurement names.
  let prefix: String
  let machine: Machine

  /// - Throws: `.failed` if `--check` is given and a threshold is missed.
  func print(_ measurements: [BenchMeasurement], remarks: [String]) throws(BenchError) {
    for measurement in measurements where options.json { Output.line(measurement.json) }
    if !options.json { printTable(measurements, remarks: remarks) }
    note(machine.summary)
    guard options.check else { return }
    let missed = try Thresholds(path: options.thresholds).missed(by: measurements, prefix: prefix)
    if !missed.isEmpty { throw .failed("missed:\n" + missed.map { "  \($0)" }.joined(separator: "\n")) }
    note("All \(prefix)… thresholds are met.")
  }

  private func printTable(_ measurements: [BenchMeasurement], remarks: [String]) {
    let width = max(24, (measurements.map(\.name.count).max() ?? 0) + 1)
    Output.line(pad("", width) + row("FileStore", "reference", "", "ratio"))
    for measurement in measurements {
      let reference = measurement.reference.map { measurement.readable($0.value) } ?? ""
      let ratio = measurement.ratio.map { String(format: "%.2f", $0) } ?? ""
      Output.line(
        pad(measurement.name, width)
          + row(measurement.readable(measurement.value), reference, measurement.reference?.name ?? "", ratio))
    }
    for remark in remarks { Output.line(remark) }
  }

  private func row(_ ours: String, _ reference: String, _ whose: String, _ ratio: String) -> String {
    pad(ours, 12, right: true) + pad(reference, 12, right: true) + "  " + pad(whose, 10) + pad(ratio, 7, right: true)
  }

  private func pad(_ text: String, _ width: Int, right: Bool = false) -> String {
    let space = String(repeating: " ", count: max(0, width - text.count))
    return right ? space + text : text + space
  }
}
