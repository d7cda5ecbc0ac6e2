import Foundation

/// Tracks CPU steal and load average during a benchmark.
final class Machine {
  /// A round with a higher fraction of CPU steal is discarded.
  static let stealMax = 0.05
  /// The number of retries after which a round is accepted despite CPU steal.
  static let repeatsMax = 5

  private(set) var repeats = 0
  private(set) var noisyRounds = 0
  private let startLoad = Machine.load()
  private let ticks: () -> Ticks

  init(ticks: @escaping () -> Ticks = Ticks.now) { self.ticks = ticks }

  /// Runs one round of one system, and retries if there was too much CPU steal.
  func measure<R>(_ body: () throws(BenchError) -> R) throws(BenchError) -> R {
    for _ in 0..<Machine.repeatsMax {
      let before = ticks()
      let result = try body()
      if ticks().steal(since: before) <= Machine.stealMax { return result }
      repeats += 1
    }
    noisyRounds += 1
    return try body()
  }

  var summary: String {
    var text = "load average \(startLoad) before, \(Machine.load()) after; \(repeats) rounds repeated for CPU steal"
    if noisyRounds > 0 { text += "; \(noisyRounds) accepted despite it" }
    return text
  }

  private static func load() -> String {
    let text = (try? String(contentsOfFile: "/proc/loadavg", encoding: .utf8)) ?? "?"
    return String(text.prefix { $0 != " " })
  }
}

/// The first line of /proc/stat: `cpu user nice system idle iowait irq softirq steal …`.
struct Ticks {
  var total: Double
  var stolen: Double

  static func now() -> Ticks { Ticks((try? String(contentsOfFile: "/proc/stat", encoding: .utf8)) ?? "") }

  init(_ stat: String) {
    let line = stat.prefix { $0 != "\n" }
    let fields = line.split(separator: " ").dropFirst().prefix(8).compactMap { Double($0) }
    self.init(total: fields.reduce(0, +), stolen: fields.count == 8 ? fields[7] : 0)
  }

  init(total: Double, stolen: Double) { (self.total, self.stolen) = (total, stolen) }

  func steal(since before: Ticks) -> Double {
    total > before.total ? (stolen - before.stolen) / (total - before.total) : 0
  }
}

/// A temporary directory that is deleted when this object is released.
final class Scratch {
  let path: String

  init(under parent: String) throws(BenchError) {
    var template = Array("\(parent)/fsbench.XXXXXX".utf8CString)
    guard let made = mkdtemp(&template) else {
      throw .usage("\(parent): \(String(cString: strerror(errno))); specify another --directory")
    }
    path = String(cString: made)
  }

  deinit { try? FileManager.default.removeItem(atPath: path) }
}
