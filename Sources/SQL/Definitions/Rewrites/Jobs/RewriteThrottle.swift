import FSAPI
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// Decides how long a job rests after a step. It leaves three fifths of the time to busy clients, whom the job's work slows much more
/// than their own mirrored writes do (Docs/Decisions/0342).
package struct RewriteThrottle: Sendable {
  /// The rows that the sessions of each node have changed in the job's tables. The job's own writes do not count.
  package typealias Counts = [NodeID: Int64]

  /// The counts are iterated only for a sum.
  private var lastSample: (time: Instant, counts: Counts)?
  private var nextSampleTime = Instant.zero
  private var areClientsBusy = false

  private static let busyRowsPerSecond = 200.0
  private static let sampleInterval = Nanoseconds.milliseconds(250)
  /// The time between two samples is also this multiple of the time that one takes, which is long while a node does not reply.
  private static let sampleTimeFactor: UInt64 = 10
  private static let restMax = Nanoseconds.milliseconds(250)
  /// A slow step with few rows has mostly waited for round trips, which takes nothing from the clients.
  private static let restPerRowMax = Nanoseconds.microseconds(200)

  package init() {}

  package func needsSample(at time: Instant) -> Bool { time >= nextSampleTime }

  /// Records the counts that were requested at `start`, and have arrived at `end`.
  package mutating func note(_ counts: Counts, from start: Instant, to end: Instant) {
    if let last = lastSample {
      var changedRows: Int64 = 0
      // A node may have missed one of the samples, or have restarted in between.
      for (node, count) in counts { changedRows += max(count - (last.counts[node] ?? count), 0) }
      let seconds = Double((end - last.time).rawValue) / 1e9
      areClientsBusy = Double(changedRows) > Self.busyRowsPerSecond * seconds
    }
    lastSample = (end, counts)
    nextSampleTime = end + max(Self.sampleInterval, Nanoseconds((end - start).rawValue * Self.sampleTimeFactor))
  }

  /// Returns the rest after a step that has taken this long for this many rows.
  package func rest(after duration: Nanoseconds, rows: Int) -> Nanoseconds {
    guard areClientsBusy else { return .zero }
    let share = Nanoseconds(duration.rawValue * 3 / 2)
    return min(share, Nanoseconds(Self.restPerRowMax.rawValue * UInt64(rows)), Self.restMax)
  }

  /// Asks all nodes for their counts.
  static func counts(in tables: [OID], of database: OID, _ node: NodeClient, _ notices: Notices) throws -> Counts {
    let pairs: [OID] = tables.flatMap { [database, $0] }
    var counts = Counts()
    for start in stride(from: 0, to: pairs.count, by: DiagnosticRequest.numbersMax) {
      let argument = DiagnosticRequest.argument(listing: Array(pairs[start...].prefix(DiagnosticRequest.numbersMax)))
      let report = try node.retrying { try ClusterReport(.usage, argument: argument, warns: false, node, notices) }
      for record in report.records() {
        for name in ["n_tup_ins", "n_tup_upd", "n_tup_del"] {
          counts[record.node, default: 0] += record.integer(name) ?? 0
        }
      }
    }
    return counts
  }
}
