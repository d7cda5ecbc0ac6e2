import FSAPI
import FSEncoding
import FSPrimitives
import FSSQLTypes

/// One node's transactions that have an ID: those that are running, and the outcomes of the most recent ones (Docs/Decisions/0229).
///
///     begin ─► awaiting its ID ─► running ─► committed, aborted or unknown ─► forgotten
///
/// A transaction is registered before it asks for its ID, so a report cannot miss an ID that has been taken. Nothing is durable.
package final class TransactionRegistry: Sendable {
  typealias Ticket = UInt64

  enum Outcome: Equatable {
    /// A transaction without writes has no timestamp.
    case committed(Timestamp?)
    case aborted
    /// The commit may have taken effect, or may still do so.
    case unknown
  }

  private struct Running {
    let database: OID
    let processID: Int32
    var id: Int64?
  }

  private struct Ended {
    let database: OID
    let id: Int64
    let outcome: Outcome
    /// In microseconds since 1970.
    let time: Int64
  }

  private struct State {
    /// Iterated only if followed by a sort, or for a search.
    var running: [Ticket: Running] = [:]
    var lastTicket: Ticket = 0
    /// Oldest first.
    var ended: [Ended] = []
    /// The latest commit among the forgotten transactions.
    var forgotten = Timestamp.zero
  }

  private let state = SessionMutex(State())

  private static let endedMax = 65_536
  /// An unknown outcome counts as running for this long, in microseconds. By then the shards have settled the transaction.
  private static let settlingTime: Int64 = 60_000_000

  // MARK: - Called by sessions

  func begin(in database: OID, processID: Int32) -> Ticket {
    state.withLock { state in
      state.lastTicket += 1
      state.running[state.lastTicket] = Running(database: database, processID: processID)
      return state.lastTicket
    }
  }

  func assign(_ id: Int64, to ticket: Ticket) { state.withLock { $0.running[ticket]?.id = id } }

  /// `time` is in microseconds since 1970.
  func end(_ ticket: Ticket, _ outcome: Outcome, at time: Int64) {
    state.withLock { state in
      guard let entry = state.running.removeValue(forKey: ticket), let id = entry.id else { return }
      if state.ended.count >= Self.endedMax {
        // Removing many at once keeps the cost per transaction low.
        for old in state.ended.prefix(Self.endedMax / 4) {
          if case .committed(let timestamp?) = old.outcome { state.forgotten = max(state.forgotten, timestamp) }
        }
        state.ended.removeFirst(Self.endedMax / 4)
      }
      state.ended.append(Ended(database: entry.database, id: id, outcome: outcome, time: time))
    }
  }

  /// Forgets the transaction of a session that has trapped.
  func forget(processID: Int32) {
    state.withLock { state in state.running = state.running.filter { $0.value.processID != processID } }
  }

  /// Returns the argument of `report`. The snapshot and the ID can be zero.
  static func argument(database: OID, snapshot: Timestamp, id: UInt64) -> [UInt8] {
    let halves = [snapshot.rawValue, id].flatMap { [UInt32($0 >> 32), UInt32(truncatingIfNeeded: $0)] }
    return DiagnosticRequest.argument(listing: [database] + halves)
  }

  // MARK: - Called by the node's thread

  /// The IDs of the running transactions by their sessions. Never iterated.
  var idsByProcessID: [Int32: Int64] {
    state.withLock { state in
      var ids: [Int32: Int64] = [:]
      for entry in state.running.values {
        if let id = entry.id { ids[entry.processID] = max(id, ids[entry.processID] ?? 0) }
      }
      return ids
    }
  }

  /// Answers `DiagnosticRequest.Kind.transactionIDs`. Times are in microseconds since 1970.
  ///
  /// | List | Members |
  /// |---|---|
  /// | `awaiting` | The `ticket` of each transaction that has yet to learn its ID |
  /// | `transactions` | The `id` and `status` of each that is running, that the snapshot cannot see, or that has the given ID |
  /// | `history` | One row: `uptime` in microseconds, and `is_complete`, which is 0 if a commit after the snapshot is forgotten |
  package func report(for argument: [UInt8], now: Int64, startedAt: Int64, to json: inout JSONObjectWriter) {
    let numbers = DiagnosticRequest.numbers(in: argument)
    guard numbers.count == 5 else { return }
    let database = numbers[0]
    let snapshot = Timestamp(UInt64(numbers[1]) << 32 | UInt64(numbers[2]))
    let wanted = Int64(numbers[3]) << 32 | Int64(numbers[4])
    var awaiting: [Ticket] = []
    var listed: [(id: Int64, status: TransactionStatusName)] = []
    let forgotten = state.withLock { state in
      for (ticket, entry) in state.running where entry.database == database {
        if let id = entry.id { listed.append((id, .running)) } else { awaiting.append(ticket) }
      }
      for entry in state.ended where entry.database == database {
        switch entry.outcome {
        case .committed(let timestamp):
          if entry.id == wanted || snapshot != .zero && timestamp ?? .zero > snapshot {
            listed.append((entry.id, .committed))
          }
        case .aborted: if entry.id == wanted { listed.append((entry.id, .aborted)) }
        case .unknown: if now - entry.time < Self.settlingTime { listed.append((entry.id, .unknown)) }
        }
      }
      return state.forgotten
    }
    func row(_ fill: (inout JSONObjectWriter) -> Void) -> [UInt8] {
      var writer = JSONObjectWriter()
      fill(&writer)
      return writer.finish()
    }
    json.add("awaiting", awaiting.sorted().map { ticket in row { $0.add("ticket", ticket) } })
    let transactions = listed.sorted { $0.id < $1.id }.map { entry in
      row {
        $0.add("id", integer: entry.id)
        $0.add("status", entry.status.rawValue)
      }
    }
    json.add("transactions", transactions)
    let history = row {
      $0.add("uptime", integer: now - startedAt)
      $0.add("is_complete", integer: forgotten <= snapshot ? 1 : 0)
    }
    json.add("history", [history])
  }
}

/// The results of `pg_xact_status`, which gives null for `unknown`.
package enum TransactionStatusName: String {
  case running = "in progress"
  case committed, aborted, unknown
}
