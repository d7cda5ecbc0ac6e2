import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLTypes

/// The replies of all nodes to one diagnostic request. Each is a JSON object whose members are lists of rows.
package struct ClusterReport {
  /// One row of one node.
  package struct Record {
    package let node: NodeID
    fileprivate let members: [JSONValue.Member]

    subscript(name: String) -> JSONValue { members.first { $0.name == name }?.value ?? .null }

    package func text(_ name: String) -> String? { if case .string(let text) = self[name] { text } else { nil } }

    package func texts(_ name: String) -> [String] {
      guard case .array(let elements) = self[name] else { return [] }
      return elements.compactMap { if case .string(let text) = $0 { text } else { nil } }
    }

    package func integer(_ name: String) -> Int64? {
      if case .number(let digits) = self[name] { Int64(String(utf8: digits)) } else { nil }
    }

    /// Converts the members that are named after these columns. The other columns are null.
    package func row(_ columns: [Field]) -> [String: Datum] {
      var row = [String: Datum]()
      for column in columns {
        switch self[column.name] {
        case .string(let text): row[column.name] = .text(text)
        case .number(let digits) where column.type.isFloat:
          row[column.name] = Double(String(utf8: digits)).map(Datum.float) ?? .null
        default:
          let epoch = column.type == .timestamptz ? Microseconds.unixEpoch : 0
          row[column.name] = integer(column.name).map { .int($0 - epoch) } ?? .null
        }
      }
      row["node"] = .text(node.description)
      return row
    }
  }

  private var reports: [Record] = []
  /// The nodes without a report.
  package private(set) var skippedNodes: [NodeID] = []
  private let memory: MemoryReservation

  /// An estimate for a report, its parsed form and its rows.
  private static let bytesPerByte = 8

  /// Asks all nodes. If it `warns`, the session gets a warning for each node that does not reply.
  package init(
    _ kind: DiagnosticRequest.Kind, argument: [UInt8] = [], warns: Bool = true, _ node: NodeClient, _ notices: Notices
  ) throws {
    memory = MemoryReservation(node.memory)
    let body = try Self.send(DiagnosticRequest(kind, of: nil, argument: argument), node).body
    try memory.add(body.count * Self.bytesPerByte)
    guard let answers = try? DiagnosticAnswer.decodeAll(body) else {
      throw SQLError(.internalError, "could not read the reports of the nodes")
    }
    for answer in answers {
      if answer.reply.problem == nil,
        case .object(let members)? = answer.reply.body.withUnsafeBytes({ try? JSONValue(parsing: $0) })
      {
        reports.append(Record(node: answer.node, members: members))
      } else {
        skippedNodes.append(answer.node)
        guard warns else { continue }
        let reason = answer.reply.problem?.detail ?? "Its report is malformed."
        notices.add("node \(answer.node) was skipped. \(reason)", .warning, severity: .warning)
      }
    }
  }

  /// Throws the reply's problem, if it has one.
  package static func send(_ request: DiagnosticRequest, _ node: NodeClient) throws -> Reply {
    guard case .reply(let reply) = try node.perform(.perform(.diagnostics(request))) else {
      preconditionFailure("an operation has a reply")
    }
    if let problem = reply.problem { throw node.error(for: .problem(problem)) }
    return reply
  }

  /// Whether a node has replied without this list, as one of an earlier release may.
  func hasReply(without list: String) -> Bool {
    reports.contains { report -> Bool in
      if case .array = report[list] { return false }
      return true
    }
  }

  /// Returns the rows of one list, ordered by node.
  package func records(_ list: String = "rows") -> [Record] {
    reports.flatMap { report -> [Record] in
      guard case .array(let rows) = report[list] else { return [] }
      return rows.compactMap { if case .object(let row) = $0 { Record(node: report.node, members: row) } else { nil } }
    }
  }
}

/// The sessions, transactions and lock waits of the cluster. A transaction waits on the node that leads the row's shard, which
/// need not be the node of its session.
package struct ClusterActivity {
  package let sessions: [ClusterReport.Record]
  package let transactions: [ClusterReport.Record]
  package let lockWaits: [ClusterReport.Record]
  /// The awaited locks with their `LockTarget`s, and the held ones if they were requested.
  package let locks: [ClusterReport.Record]
  /// Never iterated.
  private var transactionsByID: [String: ClusterReport.Record] = [:]
  /// Never iterated.
  private var waitsByProcessID: [Int64: [ClusterReport.Record]] = [:]

  package init(_ node: NodeClient, _ notices: Notices, includesHeldLocks: Bool = false) throws {
    let report = try ClusterReport(.activity, argument: includesHeldLocks ? [1] : [], node, notices)
    for lane in report.records("omitted_locks") {
      guard let count = lane.integer("count"), count > 0 else { continue }
      notices.add("\(count) more locks on node \(lane.node) are not listed", .warning, severity: .warning)
    }
    locks = report.records("locks")
    sessions = report.records("sessions")
    transactions = report.records("transactions")
    lockWaits = report.records("lock_waits")
    for transaction in transactions { transactionsByID[transaction.text("id") ?? ""] = transaction }
    for wait in lockWaits {
      if let processID = waiter(of: wait)?.integer("pid") { waitsByProcessID[processID, default: []].append(wait) }
    }
  }

  /// Returns the waiting transaction, or nil for a request outside a transaction.
  package func waiter(of wait: ClusterReport.Record) -> ClusterReport.Record? {
    wait.text("transaction_id").flatMap { transactionsByID[$0] }
  }

  package func processID(ofTransaction id: String?) -> Int64? { id.flatMap { transactionsByID[$0] }?.integer("pid") }

  package func processID(ofLock lock: ClusterReport.Record) -> Int64? {
    lock.integer("pid") ?? processID(ofTransaction: lock.text("transaction_id"))
  }

  package func waits(of processID: Int64?) -> [ClusterReport.Record] {
    processID.flatMap { waitsByProcessID[$0] } ?? []
  }

  /// Returns the sessions whose transactions block these waits, as an `integer[]`.
  package func blockingProcessIDs(_ waits: [ClusterReport.Record]) -> Datum {
    let processIDs = waits.flatMap { $0.texts("blocked_by") }.compactMap { transactionsByID[$0]?.integer("pid") }
    return .list(Set(processIDs).sorted().map(Datum.int), of: .int4)
  }
}
