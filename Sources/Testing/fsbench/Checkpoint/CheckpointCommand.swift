import ArgumentParser
import Foundation

/// `fsbench checkpoint`: writes random rows of a running cluster at a steady rate and measures how much latency the
/// leader's checkpoints add.
struct CheckpointCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "checkpoint", abstract: "Compare write latency during and between checkpoints.",
    discussion: """
      First loads all rows in key order (unless --filled). Then writes random rows at --rate, regardless of how fast \
      responses arrive. Writes that arrive in the same millisecond are sent together. Keys have 16 bytes and values \
      100; https:// uses TLS 1.3. Latency is measured from a write's scheduled arrival.

      The leader's metrics are polled ten times per second to find when checkpoints begin and end. A write that \
      overlaps a checkpoint counts as during it. The run fails if the leader changes or if its count of applied \
      commands does not rise by the number of writes.

      checkpoint/wait/during and …/outside are the maximum latencies, and checkpoint/stall is their difference (its \
      reference is the threshold). …/p99.9 covers all writes. Because a single disk pause can decide the maximum, \
      …/during/p99 and …/outside/p99 compare the per-millisecond maxima. checkpoint/count is the number of completed \
      checkpoints. checkpoint/begin is the mean duration of the event-loop turn that starts a checkpoint. \
      checkpoint/write-amplification is the page and log bytes that the leader wrote per byte of keys and values.

      Checkpoint frequency depends on the nodes' memory: a checkpoint starts when up to two thirds of the page cache \
      are dirty, or after up to a sixth of log-limit.
      """)

  @OptionGroup var report: ReportOptions
  @OptionGroup(title: "Cluster") var cluster: FileStoreOptions
  @Option(help: ArgumentHelp("Writes per second.", valueName: "count")) var rate = 20_000.0
  @Option(help: ArgumentHelp("Duration of the load.", valueName: "seconds")) var seconds = 300.0
  @Option(help: ArgumentHelp("Number of rows.", valueName: "count")) var rows = 2_000_000
  @Option(
    help: ArgumentHelp(
      "Connections x streams: the limit on requests in flight. Further requests queue in the client.",
      valueName: "CxS"))
  var shape = "64x100"
  @Option(help: ArgumentHelp("Seed for choosing rows.", valueName: "number")) var seed: UInt64 = 1
  @Flag(help: "Skip loading the rows.") var filled = false
  @Option(help: ArgumentHelp("Time limit for loading the rows.", valueName: "seconds")) var fillSeconds = 300.0

  func validate() throws {
    guard (1...1_000_000).contains(rate) else { throw ValidationError("--rate must be between 1 and 1000000.") }
    guard seconds >= 0.1, seconds <= 3600 else { throw ValidationError("--seconds must be between 0.1 and 3600.") }
    guard (1...100_000_000).contains(rows) else { throw ValidationError("--rows must be between 1 and 100000000.") }
    guard Shape(shape) != nil else { throw ValidationError("--shape must be a shape such as 16x32.") }
    guard fillSeconds >= 1, fillSeconds <= 3600 else {
      throw ValidationError("--fill-seconds must be between 1 and 3600.")
    }
  }

  var settings: CheckpointRun.Settings {
    .init(
      shape: Shape(shape) ?? .single, rows: UInt64(rows), seed: seed, perSecond: rate, seconds: seconds,
      fillSecondsMax: fillSeconds)
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let run = CheckpointRun(address: try cluster.place(), tls: try cluster.makeTLS(), settings: settings)
      if !filled { try run.fill() }
      let (machine, ticks) = (Machine(), Ticks.now())
      let result = try run.run()
      let steal = String(format: "%.1f", 100 * Ticks.now().steal(since: ticks))
      let edge = String(format: "%.1f", 1000 * result.uncertainty / 2)
      try Report(options: report, prefix: "checkpoint/", machine: machine).print(
        result.measurements,
        remarks: ["CPU steal \(steal) %; checkpoint times are accurate to within \(edge) ms"])
    }
  }
}
