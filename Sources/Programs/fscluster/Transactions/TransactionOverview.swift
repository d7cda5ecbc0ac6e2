import FSAdmin

/// `GET /v1/transactions` on one node.
struct NodeTransactions: Decodable {
  struct Transaction: Codable, Equatable {
    /// The coordinator. The response omits it, and `TransactionOverview` fills it in.
    var node: String?
    var id: String
    var user: String
    var isolation: String
    /// `idle`, `running` or `committing`.
    var state: String
    var ageMilliseconds: UInt64
    var locks: Int
    var writtenBytes: UInt64

    enum CodingKeys: String, CodingKey {
      case node, id, user, isolation, state, locks
      case ageMilliseconds = "age_ms"
      case writtenBytes = "written_bytes"
    }
  }

  struct LockWait: Codable, Equatable {
    /// The leader of the row's shard. The response omits it, and `TransactionOverview` fills it in.
    var node: String?
    /// Nil for a request outside a transaction.
    var transaction: String?
    var table: String?
    var key: String?
    var blockedBy: [String]
    var waitMilliseconds: UInt64

    enum CodingKeys: String, CodingKey {
      case node, transaction, table, key
      case blockedBy = "blocked_by"
      case waitMilliseconds = "wait_ms"
    }
  }

  var node: String
  /// The timestamp of the oldest transaction that the node knows of, in decimal.
  var oldestSnapshot: String?
  var transactions: [Transaction]
  var lockWaits: [LockWait]

  enum CodingKeys: String, CodingKey {
    case node, transactions
    case oldestSnapshot = "oldest_snapshot"
    case lockWaits = "lock_waits"
  }
}

/// The transactions of all nodes. The nodes respond at slightly different times, so a wait may name a transaction that
/// is not listed.
struct TransactionOverview: Encodable {
  struct Unreachable: Encodable {
    var node: String
    var reason: String
  }

  /// The timestamp from which old row versions are retained for a transaction; nil if no transaction is open.
  let oldestSnapshot: String?
  /// Oldest first.
  let transactions: [NodeTransactions.Transaction]
  /// Longest first.
  let lockWaits: [NodeTransactions.LockWait]
  let unreachable: [Unreachable]

  init(_ responses: [NodeTransactions], unreachable: [Unreachable]) {
    var open: [NodeTransactions.Transaction] = []
    var waits: [NodeTransactions.LockWait] = []
    for response in responses {
      for var transaction in response.transactions {
        transaction.node = response.node
        open.append(transaction)
      }
      for var wait in response.lockWaits {
        wait.node = response.node
        waits.append(wait)
      }
    }
    let snapshots: [UInt64] = responses.compactMap(\.oldestSnapshot).compactMap { UInt64($0) }
    oldestSnapshot = snapshots.min().map { String($0) }
    transactions = open.sorted { $0.ageMilliseconds > $1.ageMilliseconds }
    lockWaits = waits.sorted { $0.waitMilliseconds > $1.waitMilliseconds }
    self.unreachable = unreachable
  }

  var lines: [String] {
    var lines: [String] = transactions.isEmpty ? ["No open transactions."] : transactionTable
    if !lockWaits.isEmpty { lines += [""] + waitTable }
    if let oldestSnapshot { lines += ["", "oldest snapshot: \(oldestSnapshot)"] }
    return lines + unreachable.map { "The transactions of \($0.node) are missing: \($0.reason)" }
  }

  private var transactionTable: [String] {
    var rows = [["transaction", "node", "user", "isolation", "state", "age", "locks", "written"]]
    for one in transactions {
      let sizes = [Self.time(one.ageMilliseconds), Pretty.count(one.locks), Pretty.bytes(one.writtenBytes)]
      rows.append([one.id, one.node ?? "-", one.user, one.isolation, one.state] + sizes)
    }
    return Pretty.table(rows, right: [5, 6, 7])
  }

  private var waitTable: [String] {
    var rows = [["waiter", "table", "key", "waiting", "blocked by"]]
    for wait in lockWaits {
      let names: [String?] = [wait.transaction, wait.table, wait.key]
      let holders = wait.blockedBy.isEmpty ? "-" : wait.blockedBy.joined(separator: ", ")
      rows.append(names.map { $0 ?? "-" } + [Self.time(wait.waitMilliseconds), holders])
    }
    return Pretty.table(rows, right: [3])
  }

  private static func time(_ milliseconds: UInt64) -> String { Pretty.seconds(Double(milliseconds) / 1000) }
}
