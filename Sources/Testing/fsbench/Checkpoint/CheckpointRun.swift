import FSPrimitives
import FSTransport
import Foundation

/// Writes at a steady rate and measures how the leader's checkpoints affect the writes.
struct CheckpointRun {
  struct Settings {
    var shape: Shape
    var rows: UInt64
    var seed: UInt64
    var perSecond: Double
    var seconds: Double
    var fillSecondsMax: Double
  }

  /// The thresholds: the extra latency allowed during checkpoints, in seconds, and the minimum number of checkpoints.
  static let stallMax = 0.010
  static let checkpointsMin = 20.0
  private static let batchWindow = Nanoseconds.milliseconds(1)

  let address: FileStoreAddress
  let tls: TLSContext?
  let settings: Settings

  func fill() throws(BenchError) {
    let system = try address.open()
    let (call, groups) = system.filling(settings.rows)
    var plan = LoadPlan(shape: Shape(connections: 4, streams: 1), amount: .requests(groups.count))
    plan.secondsMax = settings.fillSecondsMax
    note("filling with \(settings.rows) rows")
    _ = try Load(system.endpoint, tls: tls, plan: plan).run(call, .sequence(0))
  }

  func run() throws(BenchError) -> CheckpointResult {
    let system = try address.open()
    try system.checkHolds(settings.rows)
    let watch = CheckpointWatch(address)
    let outcome = Result { () throws(BenchError) in try measure(system) }
    let timeline = try watch.stop()
    return try CheckpointResult(try outcome.get(), timeline)
  }

  private func measure(_ system: FileStoreSystem) throws(BenchError) -> CheckpointMeasurement {
    let load = try Load(system.endpoint, tls: tls, plan: plan)
    let (counters, before) = (try system.counters(.write), CheckpointCounters(try system.metrics()))
    var waits = Waits(start: load.now)
    load.observe = { arrived, respondedAt in waits.add(.init(arrived: arrived, respondedAt: respondedAt)) }
    let items = Items.random(SeededRandom(seed: settings.seed), count: settings.rows)
    let result = try load.run(system.call(.write), items)
    if let fault = Counter.fault(counters, try system.counters(.write), requests: result.requests) {
      throw .failed(fault)
    }
    return CheckpointMeasurement(
      load: result, waits: waits, before: before, after: CheckpointCounters(try system.metrics()))
  }

  private var plan: LoadPlan {
    var plan = LoadPlan(
      shape: settings.shape, amount: .seconds(settings.seconds), perSecond: settings.perSecond)
    plan.secondsMax = settings.seconds + 60
    plan.batchWindow = Self.batchWindow
    return plan
  }
}

/// A sample of the leader's cumulative counters.
struct CheckpointCounters {
  var checkpoints: Double
  /// Bytes written to pages and to the log.
  var written: Double
  /// Total duration of the turns that started a checkpoint, in seconds.
  var beginning: Double

  init(_ page: MetricsPage) {
    checkpoints = page.total("filestore_checkpoints_total")
    let pages = page.total("filestore_pages_written_total")
    written = pages * Double(16 << 10) + page.total("filestore_journal_bytes_written_total")
    beginning = page.total("filestore_checkpoint_begin_seconds_sum")
  }
}

/// The raw data of a run, from both the clients and the leader.
struct CheckpointMeasurement {
  var load: LoadResult
  var waits: Waits
  var before: CheckpointCounters
  var after: CheckpointCounters
}

/// The measurements derived from a run.
struct CheckpointResult {
  private let load: LoadResult
  private let during: Latencies
  private let outside: Latencies
  private let checkpoints: Double
  private let amplification: Double
  private let beginning: Double
  let uncertainty: Double

  /// - Throws: If there is nothing to compare, because no write fell during a checkpoint or none fell outside one.
  init(_ run: CheckpointMeasurement, _ timeline: CheckpointTimeline) throws(BenchError) {
    (during, outside) = run.waits.compared(timeline.spans)
    checkpoints = run.after.checkpoints - run.before.checkpoints
    guard during.count > 0, checkpoints > 0 else { throw .failed("no checkpoint ended during the run") }
    guard outside.count > 0 else { throw .failed("checkpoints left no time between them") }
    load = run.load
    amplification = (run.after.written - run.before.written) / (Double(load.requests) * Double(Key.rowByteCount))
    beginning = (run.after.beginning - run.before.beginning) / checkpoints
    uncertainty = timeline.uncertainty
  }

  var measurements: [BenchMeasurement] {
    func threshold(_ value: Double) -> BenchMeasurement.Reference { .init(name: "threshold", value: value) }
    return [
      BenchMeasurement(name: "checkpoint/rate", value: load.perSecond, unit: .perSecond),
      BenchMeasurement(
        name: "checkpoint/count", value: checkpoints, unit: .number, reference: threshold(CheckpointRun.checkpointsMin)),
      BenchMeasurement(name: "checkpoint/wait/during", value: during.maximum, unit: .seconds),
      BenchMeasurement(name: "checkpoint/wait/outside", value: outside.maximum, unit: .seconds),
      BenchMeasurement(
        name: "checkpoint/stall", value: max(0, during.maximum - outside.maximum), unit: .seconds,
        reference: threshold(CheckpointRun.stallMax)),
      BenchMeasurement(name: "checkpoint/wait/during/p99", value: during.percentile(0.99), unit: .seconds),
      BenchMeasurement(name: "checkpoint/wait/outside/p99", value: outside.percentile(0.99), unit: .seconds),
      BenchMeasurement(name: "checkpoint/wait/p99.9", value: load.latencies.percentile(0.999), unit: .seconds),
      BenchMeasurement(name: "checkpoint/begin", value: beginning, unit: .seconds),
      BenchMeasurement(name: "checkpoint/write-amplification", value: amplification, unit: .number),
    ]
  }
}
