import FSPrimitives
import FSTransport

/// Alternates between finding a system's peak rate and offering it a multiple of that rate.
final class OverloadComparison {
  struct Settings {
    var peakShapes = [Shape(connections: 16, streams: 16), Shape(connections: 32, streams: 64)]
    var shape: Shape
    var factor: Double
    var deadline: Nanoseconds
    var seconds: Double
    var keys: UInt64
  }

  /// One overload. The rates are per second.
  private struct Run {
    var peak, offered, goodput, rejected, late, unsent: Double
    /// Seconds.
    var p99: Double
  }

  private static let sendTimeout = Nanoseconds.milliseconds(10)
  private static let batchWindow = Nanoseconds.microseconds(100)

  private let system: any LoadedSystem
  private let tls: TLSContext?
  private let settings: Settings
  private let machine: Machine
  private var runs: [KeyTask: [Run]] = [:]

  init(_ system: any LoadedSystem, tls: TLSContext?, settings: Settings, machine: Machine) {
    (self.system, self.tls, self.settings, self.machine) = (system, tls, settings, machine)
  }

  private var items: Items { .random(SeededRandom(seed: 1), count: settings.keys) }

  /// Puts every key once.
  func fill() throws(BenchError) {
    let (call, groups) = system.filling(settings.keys)
    let plan = LoadPlan(shape: .single, amount: .requests(groups.count))
    _ = try Load(system.endpoint, tls: tls, plan: plan).run(call, .sequence(0))
  }

  func round() throws(BenchError) {
    for task in KeyTask.allCases {
      note("round \((runs[task]?.count ?? 0) + 1): \(task.rawValue)")
      let run = try machine.measure { () throws(BenchError) in try self.overload(task, peak: try self.peak(task)) }
      runs[task, default: []].append(run)
    }
  }

  private func peak(_ task: KeyTask) throws(BenchError) -> Double {
    var peak = 0.0
    for shape in settings.peakShapes {
      let plan = LoadPlan(shape: shape, amount: .seconds(settings.seconds))
      peak = max(peak, try Load(system.endpoint, tls: tls, plan: plan).run(system.call(task), items).perSecond)
    }
    return peak
  }

  private func overload(_ task: KeyTask, peak: Double) throws(BenchError) -> Run {
    let offered = peak * settings.factor
    var plan = LoadPlan(shape: settings.shape, amount: .seconds(settings.seconds), perSecond: offered)
    (plan.sendTimeout, plan.batchWindow) = (Self.sendTimeout, Self.batchWindow)
    let call = DeadlineCall(system.call(task), deadline: settings.deadline)
    let load = try Load(system.endpoint, tls: tls, plan: plan)
    load.observe = { arrived, respondedAt in call.count(latency: respondedAt - arrived) }
    let result = try load.run(call, items)
    // This throws if the node is no longer the leader.
    _ = try system.counters(task)
    // The responses to the last requests arrive after the arrivals have ended.
    let seconds = max(result.seconds, settings.seconds)
    return Run(
      peak: peak, offered: offered, goodput: Double(call.successes.count) / seconds,
      rejected: Double(call.rejected) / seconds, late: Double(call.late) / seconds,
      unsent: max(0, offered - Double(result.requests) / settings.seconds), p99: call.successes.percentile(0.99))
  }

  var measurements: [BenchMeasurement] { measurements(.read, "overload") + measurements(.write, "overload/write") }

  private func measurements(_ task: KeyTask, _ prefix: String) -> [BenchMeasurement] {
    func median(_ value: (Run) -> Double) -> Double { (runs[task] ?? []).map(value).median }
    func rate(_ name: String, _ value: (Run) -> Double, _ reference: BenchMeasurement.Reference) -> BenchMeasurement {
      BenchMeasurement(name: "\(prefix)/\(name)", value: median(value), unit: .perSecond, reference: reference)
    }
    let offered = BenchMeasurement.Reference(name: "offered", value: median(\.offered))
    return [
      rate("goodput", \.goodput, .init(name: "peak", value: median(\.peak))),
      rate("rejected", \.rejected, offered), rate("late", \.late, offered), rate("unsent", \.unsent, offered),
      BenchMeasurement(name: "\(prefix)/latency/p99", value: median(\.p99), unit: .seconds),
    ]
  }
}
