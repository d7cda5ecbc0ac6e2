import FSAPI
import FSNode
import FSPrimitives
import FSSchema
import FSTables
import Logging

/// Keeps this node's copy of the cluster's `TrafficHistory`, for the console's charts of the last day (Docs/Decisions/0392).
///
/// At the start of each interval it requests the totals of all nodes, with a diagnostic request. That touches no shard, and needs no
/// quorum. Only lane 0 has a recorder.
///
/// Invariants: at most one request is pending. Before cluster version 4, nothing is requested or written.
final class TrafficRecorder {
  /// An ID that `PendingTable` never issues, and that neither `AddressPublisher` nor `WatchHub` uses.
  private static let requestID = RequestID(0xFFFF_FFFD)
  private static let timeout = Nanoseconds.seconds(5)

  private let node: Node
  private let inbox: Inbox
  private let lanes: Lanes
  private let sql: any SQLReports
  private let file: TrafficFile
  private let process = UInt64.random(in: .min ... .max)
  private var history: TrafficHistory
  /// The interval of the last request.
  private var requestedInterval: UInt64?
  private var pending: (interval: UInt64, time: Instant)?

  init(_ configuration: ServerConfiguration, node: Node, inbox: Inbox, lanes: Lanes, sql: any SQLReports, log: Logger) {
    self.node = node
    self.inbox = inbox
    self.lanes = lanes
    self.sql = sql
    file = TrafficFile(directory: configuration.data, log: log)
    history = TrafficHistory(
      intervalSeconds: configuration.testSwitches.trafficIntervalSeconds ?? TrafficHistory.standardIntervalSeconds)
    file.load(into: &history)
  }

  var awaitsReply: Bool { pending != nil }

  private var wallSeconds: UInt64 { UInt64(clamping: node.wallTime.microseconds / 1_000_000) }

  /// Call about once a second while the node serves.
  func tick(at now: Instant) {
    file.reportFailure()
    let interval = history.interval(at: wallSeconds)
    guard interval != requestedInterval, pending == nil, node.catalog.clusterVersion >= .fourth else { return }
    requestedInterval = interval
    pending = (interval, now)
    let operation = Operation.diagnostics(DiagnosticRequest(.trafficTotals, of: nil))
    inbox.put(.requested(Request(id: Self.requestID, deadline: now + Self.timeout, operation: operation)))
  }

  /// Removes the reply to this component's request from `replies`, if it is there, and records it.
  @inline(never) func takeReply(from replies: inout [(id: RequestID, reply: Reply)]) {
    guard let index = replies.firstIndex(where: { $0.id == Self.requestID }), let request = pending.take() else {
      return
    }
    let reply = replies.remove(at: index).reply
    guard reply.problem == nil, let answers = try? DiagnosticAnswer.decodeAll(reply.body) else { return }
    let readings: [(node: NodeID, reading: TrafficReading?)] = answers.map { answer in
      (answer.node, answer.reply.problem == nil ? try? TrafficReading(decoding: answer.reply.body) : nil)
    }
    let round = TrafficHistory.Round(interval: request.interval, time: request.time, readings: readings)
    if history.add(round) { file.save(history) }
  }

  /// Answers the diagnostic request `trafficTotals`. Throws while a lane hangs.
  func reportTotals(then finish: @escaping (Reply) -> Void) throws(Problem) {
    try lanes.gather({ TrafficTotals($0.clients.counters) }) { [process, sql] (parts: [TrafficTotals]) in
      var totals = TrafficTotals(sql.statementTraffic)
      for part in parts { totals.add(part) }
      finish(Reply(outcome: .result, body: TrafficReading(process: process, totals: totals).encoded))
    }
  }

  /// The answer to the diagnostic request `trafficHistory`.
  func reportHistory() -> Reply {
    do throws(Rejection) { try node.catalog.require(.fourth, for: "The traffic history") } catch {
      return Reply(Problem(.notSupported, error.detail))
    }
    return Reply(outcome: .result, body: history.json(at: wallSeconds))
  }
}
