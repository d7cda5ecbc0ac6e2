import FSSQLExecutor
import FSSQLPlanner
import FSSQLStorage

extension ExplainNode {
  /// `width` is the size of a row, in bytes.
  mutating func addEstimates(of plan: Plan, width: Int) {
    let numbers: [ExplainProperty] = [
      .number("Startup Cost", plan.cost?.startup ?? 0, digits: 2),
      .number("Total Cost", plan.cost?.total ?? 0, digits: 2),
      .number("Plan Rows", plan.estimatedRows ?? 1), .count("Plan Width", width),
    ]
    attributes += numbers
    title += "  (cost=\(numbers[0].plainValue)..\(numbers[1].plainValue) rows=\(numbers[2].plainValue) width=\(width))"
  }

  /// As in PostgreSQL, the rows and the times are the averages of all loops.
  mutating func add(_ actual: Profile.Measurement, showsTime: Bool) {
    let loops = max(1, actual.loops)
    var times = ""
    if showsTime {
      let startup = ExplainProperty.time("Actual Startup Time", actual.startupTime, loops: loops)
      let total = ExplainProperty.time("Actual Total Time", actual.time, loops: loops)
      attributes += [startup, total]
      times = "time=\(startup.plainValue)..\(total.plainValue) "
    }
    let rows = ExplainProperty.number("Actual Rows", Double(actual.rows) / Double(loops))
    attributes += [rows, .count("Actual Loops", actual.loops)]
    title += actual.loops == 0 ? " (never executed)" : " (actual \(times)rows=\(rows.plainValue) loops=\(loops))"
  }

  /// The text format omits the counts that are zero.
  mutating func addBuffers(_ traffic: DataTraffic, as format: ExplainOptions.Format) {
    let read = DataTraffic.blocks(traffic.temporaryBytesRead)
    let written = DataTraffic.blocks(traffic.temporaryBytesWritten)
    guard format == .text else {
      details.append(.count("Shared Hit Blocks", traffic.blocksReceived))
      details += [.count("Temp Read Blocks", read), .count("Temp Written Blocks", written)]
      return
    }
    var parts: [String] = []
    if traffic.blocksReceived > 0 { parts.append("shared hit=\(traffic.blocksReceived)") }
    if read + written > 0 { parts.append("temp read=\(read) written=\(written)") }
    if !parts.isEmpty { details.append(.list("Buffers", parts)) }
  }
}
