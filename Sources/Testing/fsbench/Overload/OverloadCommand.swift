import ArgumentParser
import FSPrimitives

/// `fsbench overload`: measures how much useful work a running cluster does when it is offered far more than it can
/// serve.
struct OverloadCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "overload", abstract: "Goodput of a running cluster at ten times its peak load.",
    discussion: """
      Each round first finds the peak, which is the best rate of closed loops of several shapes. Requests then arrive \
      at --factor times that rate, regardless of responses. A request is dropped if no stream of --shape is free \
      within 10 ms of its arrival, because HTTP/2 does not allow a client to send it. Rejected requests are not \
      retried, but the client ignores retry-after and keeps sending.

      overload/goodput is the rate of reads that succeeded within --deadline of their arrival, with the peak as its \
      reference. overload/rejected counts status 429, overload/late all other responses after the deadline or with \
      status 503 or 504, and overload/unsent the dropped requests. Their reference is the arrival rate. \
      overload/latency/p99 is that of the successful reads. overload/write/… are the same for writes. A run fails if \
      the table has another leader afterwards.
      """)

  @OptionGroup var report: ReportOptions
  @OptionGroup var repetition: RoundsOptions
  @OptionGroup(title: "Cluster") var cluster: FileStoreOptions
  @Option(help: ArgumentHelp("Arrival rate as a multiple of the peak.", valueName: "number")) var factor = 10.0
  @Option(help: ArgumentHelp("Connections x streams of the overload.", valueName: "shape")) var shape = "256x100"
  @Option(help: ArgumentHelp("Timeout of each request.", valueName: "ms")) var deadline: UInt64 = 1000
  @Option(help: ArgumentHelp("Length of one run.", valueName: "seconds")) var seconds = 3.0
  @Option(help: ArgumentHelp("Number of keys.", valueName: "count")) var keys: UInt64 = 10_000

  func validate() throws {
    guard factor >= 0.1, factor <= 100 else { throw ValidationError("--factor must be between 0.1 and 100.") }
    guard Shape(shape) != nil else { throw ValidationError("--shape must be between 1x1 and 1000x100.") }
    guard (1...10_000).contains(deadline) else { throw ValidationError("--deadline must be between 1 and 10000.") }
    guard seconds >= 0.1, seconds <= 60 else { throw ValidationError("--seconds must be between 0.1 and 60.") }
    guard (1...10_000_000).contains(keys) else { throw ValidationError("--keys must be between 1 and 10000000.") }
  }

  var settings: OverloadComparison.Settings {
    .init(
      shape: Shape(shape) ?? .single, factor: factor, deadline: .milliseconds(deadline), seconds: seconds, keys: keys)
  }

  func run() throws {
    try reportingErrors { () throws(BenchError) in
      let machine = Machine()
      let comparison = OverloadComparison(
        try cluster.place().open(), tls: try cluster.makeTLS(), settings: settings, machine: machine)
      try comparison.fill()
      for _ in 0..<repetition.rounds { try comparison.round() }
      try Report(options: report, prefix: "overload/", machine: machine).print(comparison.measurements, remarks: [])
    }
  }
}
