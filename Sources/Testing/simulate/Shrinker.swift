import ArgumentParser
import FSSimulator
import Glibc

/// Reruns a failing seed with fewer and fewer faults. Each run has its own process, because a trap would end it.
struct Shrinker {
  let options: SimulationOptions
  let bug: String?
  private var seed: UInt64 { options.seed }

  func run() throws {
    let faults = SimulatorProgram.faults(options)
    guard let rule = try failure(Array(faults.indices)) else {
      print("seed \(seed) passes: there is nothing to shrink")
      return
    }
    let needed = try shrunkFaults(faults.count) { try failure($0) == rule }
    print("seed \(seed) \(rule). Of \(faults.count) faults it needs \(needed.count):")
    for number in needed { print("  \(number): \(faults[number])") }
    print("replay: \(command(needed)) --trace")
    throw ExitCode(1)
  }

  private func command(_ faults: [Int]) -> String {
    let list = faults.isEmpty ? "''" : faults.map(String.init).joined(separator: ",")
    return options.command + (bug.map { " --bug \($0)" } ?? "") + " --faults \(list)"
  }

  /// Runs with only these faults. Returns the failure, or nil if the run passes.
  private func failure(_ faults: [Int]) throws -> String? {
    let arguments = command(faults).dropFirst("simulate".count)
    guard let output = popen("exec /proc/\(getpid())/exe\(arguments) 2>&1", "r") else { throw ExitCode(2) }
    var found: String?
    var line = [CChar](repeating: 0, count: 4096)
    while fgets(&line, Int32(line.count), output) != nil {
      let text = String(decoding: line.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
      let parts = text.split(separator: ";")
      guard text.hasPrefix("seed \(seed) "), parts.count > 1 else { continue }
      found = String(parts[0].dropFirst("seed \(seed) ".count))
    }
    pclose(output)
    return found
  }
}
