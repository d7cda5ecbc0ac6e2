import FSPrimitives
import FSTransport
import Foundation

/// Loads the same keys into FileStore and a reference system, then alternates between them with random writes and
/// reads.
final class KeysComparison {
  struct Settings {
    var shapes: [Shape]
    var keys: UInt64
    var seed: UInt64
    var amount: LoadPlan.Amount
    var perSecond: Double?
    var fillSecondsMax: Double
    /// Whether each round ends with reads that arrive at half of each system's own peak rate.
    var includesHalfLoad = false
  }

  /// One run against one system.
  private struct Run {
    var load: LoadResult
    /// CPU seconds per request, if the system's processes are known.
    var cpu: Double?
  }

  private struct Place: Hashable {
    var task: KeyTask
    var shape: Shape
    var system: String
  }

  /// Four requests of hundreds of rows in flight keep both sides busy.
  private static let fillShape = Shape(connections: 4, streams: 1)

  private let systems: [any LoadedSystem]
  private let tls: TLSContext?
  private let settings: Settings
  private let machine: Machine
  /// The prefix of the measurement names.
  private let prefix: String
  private let flushes: () -> UInt64
  private var runs: [Place: [Run]] = [:]
  /// By the system's name.
  private var halfLoadRuns: [String: [Run]] = [:]
  private var rounds: UInt64 = 0

  /// - Parameter systems: FileStore, followed by the reference if there is one.
  init(
    _ systems: [any LoadedSystem], tls: TLSContext?, settings: Settings, machine: Machine, prefix: String = "keys",
    flushes: @escaping () -> UInt64 = Counting.flushes
  ) {
    self.systems = systems
    self.tls = tls
    self.settings = settings
    self.machine = machine
    self.prefix = prefix
    self.flushes = flushes
  }

  // MARK: Filling

  /// Puts every key once into each system, one system after the other.
  func fill() throws(BenchError) {
    for system in systems {
      let (call, groups) = system.filling(settings.keys)
      var plan = LoadPlan(shape: Self.fillShape, amount: .requests(groups.count))
      plan.secondsMax = settings.fillSecondsMax
      note("filling \(system.name) with \(settings.keys) keys, \(groups.size) in a request")
      let result = try Load(system.endpoint, tls: tls, plan: plan).run(call, .sequence(0))
      note(String(format: "filled in %.1f s", result.seconds))
    }
  }

  func checkFilled() throws(BenchError) {
    for system in systems { try system.checkHolds(settings.keys) }
  }

  // MARK: Rounds

  /// Writes and reads with each shape. The systems take turns going first and get the same keys in the same order.
  func round() throws(BenchError) {
    for shape in settings.shapes {
      for task in KeyTask.allCases {
        let seed = settings.seed &+ rounds &* 2 &+ (task == .write ? 0 : 1)
        note("round \(rounds + 1): \(task.rawValue) \(shape)")
        for system in rounds % 2 == 0 ? systems : systems.reversed() {
          let plan = LoadPlan(shape: shape, amount: settings.amount, perSecond: settings.perSecond)
          let run = try machine.measure { () throws(BenchError) in try self.run(system, task, plan, seed: seed) }
          runs[Place(task: task, shape: shape, system: system.name), default: []].append(run)
        }
      }
    }
    if settings.includesHalfLoad {
      for system in rounds % 2 == 0 ? systems : systems.reversed() { try readAtHalfLoad(system) }
    }
    rounds += 1
  }

  /// The peak is the best rate of reads in this round, and the load has the shape that reached it.
  private func readAtHalfLoad(_ system: any LoadedSystem) throws(BenchError) {
    let rates = settings.shapes.map { shape in
      (shape: shape, perSecond: runs[Place(task: .read, shape: shape, system: system.name)]?.last?.load.perSecond ?? 0)
    }
    guard let peak = rates.max(by: { $0.perSecond < $1.perSecond }) else { return }
    note("round \(rounds + 1): read at half of the peak of \(system.name)")
    let plan = LoadPlan(shape: peak.shape, amount: settings.amount, perSecond: peak.perSecond / 2)
    let seed = ~(settings.seed &+ rounds)
    let run = try machine.measure { () throws(BenchError) in try self.run(system, .read, plan, seed: seed) }
    halfLoadRuns[system.name, default: []].append(run)
  }

  private func run(
    _ system: any LoadedSystem, _ task: KeyTask, _ plan: LoadPlan, seed: UInt64
  ) throws(BenchError) -> Run {
    let (counters, flushesBefore) = (try system.counters(task), flushes())
    let cpu = try Counting.cpuTime(system.processes)
    let inFlight = plan.shape.inFlight
    let items = Items.random(SeededRandom(seed: seed), count: settings.keys)
    let load = try Load(system.endpoint, tls: tls, plan: plan).run(system.call(task), items)
    let used = try Counting.cpuTime(system.processes) - cpu
    let flushed = flushes() - flushesBefore
    if let fault = Counter.fault(counters, try system.counters(task), requests: load.requests)
      ?? (task == .write ? Counter.flushFault(rose: flushed, requests: load.requests, inFlight: inFlight) : nil)
    {
      throw .failed("\(system.name): \(fault)")
    }
    return Run(load: load, cpu: system.processes.isEmpty ? nil : used / Double(load.requests))
  }

  // MARK: Measurements

  var measurements: [BenchMeasurement] {
    settings.shapes.flatMap { shape in KeyTask.allCases.flatMap { measurements($0, shape) } }
      + measurements("half-load/read") { halfLoadRuns[$0] }
  }

  private func measurements(_ task: KeyTask, _ shape: Shape) -> [BenchMeasurement] {
    let rate = settings.perSecond.map { "/rate-\(Int($0))" } ?? ""
    return measurements("\(prefix)/\(task.rawValue)/\(shape)\(rate)") {
      runs[Place(task: task, shape: shape, system: $0)]
    }
  }

  /// `runs` returns the runs of the system with the given name. The result is empty if there are none.
  private func measurements(_ name: String, runs: (String) -> [Run]?) -> [BenchMeasurement] {
    let runsBySystem = systems.map { runs($0.name) ?? [] }
    func measurement(_ suffix: String, _ unit: BenchMeasurement.Unit, _ value: (Run) -> Double?) -> BenchMeasurement? {
      let medians = runsBySystem.map { $0.compactMap(value).median }
      guard let ours = medians.first, ours > 0 else { return nil }
      let reference = systems.count > 1 ? BenchMeasurement.Reference(name: systems[1].name, value: medians[1]) : nil
      return BenchMeasurement(name: name + suffix, value: ours, unit: unit, reference: reference)
    }
    return [
      measurement("", .perSecond) { $0.load.perSecond },
      measurement("/latency", .seconds) { $0.load.latencies.mean },
      measurement("/latency/p50", .seconds) { $0.load.latencies.percentile(0.5) },
      measurement("/latency/p99", .seconds) { $0.load.latencies.percentile(0.99) },
      measurement("/latency/p99.9", .seconds) { $0.load.latencies.percentile(0.999) },
      measurement("/latency/max", .seconds) { $0.load.latencies.maximum },
      measurement("/cpu", .seconds) { $0.cpu },
    ].compactMap { $0 }
  }
}
