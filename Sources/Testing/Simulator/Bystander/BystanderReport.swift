import FSCheckers
import FSPrimitives

/// The measurements of one `BystanderRun`. A run that fails has those up to its failure.
struct BystanderReport {
  private let options: BystanderOptions
  var alone: BystanderClient.Measurement?
  var beside: BystanderClient.Measurement?
  /// The virtual time until the operation's client had its reply, and until the leftover work had ended.
  var replyTime = Nanoseconds.zero
  var duration = Nanoseconds.zero
  /// The pages that all nodes have read in that time.
  var pagesRead = 0
  var backlog = BacklogMonitor.Peak()

  /// An operation that reads fewer pages does not test what it should.
  private static let pagesReadMin = 100
  /// The line names the cause of a backlog that is older than this many page reads, even if no bound applies.
  private static let notableBacklogReads: UInt64 = 20

  init(_ options: BystanderOptions) { self.options = options }

  /// The bound that the measurements exceed, if any.
  var violation: Violation? {
    guard let alone, let beside else { return nil }
    var lines: [String] = []
    for (position, probe) in BystanderClient.Probe.allCases.enumerated() {
      let usual = alone.longest[position].time
      let wait = beside.longest[position]
      guard let extraMax = options.extraWaitMax, wait.time > usual + extraMax else { continue }
      lines.append(
        "  a \(probe.rawValue) took \(wait.time.millisecondsText) ms, and \(usual.millisecondsText) ms alone")
      lines += wait.explanation.map { "    " + $0 }
    }
    guard lines.isEmpty else {
      return Violation(rule: "large work does not delay small work", detail: "\n" + lines.joined(separator: "\n"))
    }
    guard pagesRead < Self.pagesReadMin else { return nil }
    return Violation(rule: "the large operation misses pages", detail: "the nodes have read \(pagesRead) pages")
  }

  static let heading = [
    "The longest waits are in ms, with those of the client alone in parentheses. Times are virtual.",
    row([
      "operation", "leader read", "leader write", "follower read", "follower write", "lease wait", "reply s", "end s",
      "pages read", "backlog", "its age ms",
    ]),
  ]

  /// One row below `heading`.
  var line: String {
    guard let alone, let beside else { return Self.row([options.operation.rawValue, "not measured"]) }
    let waits = zip(beside.longest, alone.longest).map { "\($0.time.millisecondsText) (\($1.time.millisecondsText))" }
    let seconds = [replyTime, duration].map { Nanoseconds($0.rawValue / 1_000).millisecondsText }
    var cells = [options.operation.rawValue] + waits + [beside.leaseWait.millisecondsText]
    cells += seconds
    cells += ["\(pagesRead)", "\(backlog.entries)", backlog.age.millisecondsText]
    guard backlog.age.rawValue > Self.notableBacklogReads * options.pageRead.rawValue else { return Self.row(cells) }
    return Self.row(cells) + "  (\(backlog.description))"
  }

  private static func row(_ cells: [String]) -> String {
    let widths = [17, 15, 15, 15, 15, 11, 8, 7, 11, 8, 11]
    return zip(cells, widths).enumerated().map { position, column in
      let padding = String(repeating: " ", count: max(0, column.1 - column.0.count))
      return position == 0 ? column.0 + padding : padding + column.0
    }.joined()
  }
}
