import FoundationEssentials

/// The members of one node's `GET /v1/diagnostics` that `WorkloadRules` needs. Docs/API.md describes them.
///
/// Each member that release 1.0 does not send is optional. The lists of the node's lanes are concatenated.
package struct WorkloadReport: Decodable {
  /// A transaction, or a session that reads at a snapshot without one.
  struct Holder: Decodable {
    /// The transaction's ID.
    var id: String?
    /// Nil unless a client's SQL session is the holder.
    var pid: Int32?
    /// `session`, `advisory-lock`, `row-api` or `internal`.
    var origin: String?
    var user: String
    var state: String
    var ageMs: UInt64
    var locks: UInt64?
    /// How long the session's current request to its node has been running.
    var requestMs: UInt64?
    /// False for an advisory lock, and for a read committed transaction between two statements.
    var holdsSnapshot: Bool?
  }

  struct LockWait: Decodable {
    var transaction: String?
    /// The stored table.
    var table: String?
    /// `row`, `table`, `advisory` or `catalog`.
    var lock: String?
    /// Refers to an `ObjectName` in the report of the waiter's node.
    var object: String?
    var blockedBy: [String]
    var waitMs: UInt64
  }

  struct ObjectName: Decodable {
    var object: String
    var table: String
  }

  struct Pin: Decodable {
    var snapshot: String
    var owner: String
    var ageMs: UInt64
  }

  /// What a subscription retains in one lane, where no other subscription is further behind.
  struct Backlog: Decodable {
    var subscription: String
    var owner: String
    /// The changes in the shard that is closest to discarding them, and the size at which it does.
    var bytes: UInt64
    var bytesMax: UInt64
    var droppedTables: UInt64
    /// The time since the first of these drops.
    var droppedMs: UInt64
  }

  struct Usage: Decodable {
    var limit: String
    var used: UInt64
    var max: UInt64
    /// If set, `used` is what this role holds, and the role may take no more.
    var role: String?
    /// Only for the limit `database-shard`. The node may not know the database's name.
    var shard: UInt64?
    var database: String?
  }

  struct UserSessions: Decodable {
    var user: String
    var count: UInt64
    var idle: UInt64
  }

  /// A limit has removed some of the tables that a role had dropped or replaced in a database.
  package struct Eviction: Decodable, Equatable {
    package var user: String
    package var database: String
  }

  struct Disk: Decodable {
    var shortage: String?
    var dataBytes: UInt64
    var availableBytes: UInt64?
  }

  struct Keys: Decodable {
    /// In the order of `WorkloadReport.lockWaits`.
    var lockWaits: [String]
  }

  var node: String
  var leader: String?
  var disk: Disk
  var transactions: [Holder]
  var readers: [Holder]?
  var lockWaits: [LockWait]
  var objectNames: [ObjectName]?
  var snapshots: [Pin]
  var retainedBytes: UInt64
  /// How far back all shards of the lane can be read.
  package var historyMs: UInt64?
  package var evictedTables: [Eviction]?
  var backlogs: [Backlog]?
  var usage: [Usage]?
  var failingSubscriptions: [FailingSubscription]?
  var failingExpiry: [FailingExpiry]?
  var troubledRewrites: [TroubledRewrite]?
  var lostConsumers: [LostConsumer]?
  var failedBackups: [FailedBackup]?
  var stuckLeases: [StuckLease]?
  var applyDelays: [DelayedReplica]?
  var containedTraps: [ContainedTraps]?
  var failingLogins: [FailingLogins]?
  var wrongClock: WrongClock?
  var standby: LinkReport?
  var mostSessions: UserSessions?
  var mostSqlMemory: MemoryHolder?
  var keys: Keys?

  /// Returns nil if the JSON text is not a report.
  package init?(body: [UInt8]) {
    let decoder = JSONDecoder()
    decoder.keyDecodingStrategy = .convertFromSnakeCase
    guard let report = try? decoder.decode(Self.self, from: Data(body)) else { return nil }
    self = report
  }
}

extension WorkloadReport.Holder {
  /// The same for all transactions and snapshots of one session.
  var identity: String { pid.map { "\($0)" } ?? id ?? "" }

  var isAdvisoryLock: Bool { origin == "advisory-lock" }

  /// The holder's name at the start of a sentence.
  var title: String { pid.map { "Session \($0)" } ?? "Transaction \(id ?? "")" }

  /// How to make the holder release its locks and its snapshot.
  var remedy: String {
    guard let pid else {
      guard origin == "internal" else { return Self.remedy(forTransaction: id ?? "") }
      return
        "The node runs this transaction for a request or for maintenance. `transaction-timeout` limits its duration."
    }
    let terminate = "or run `select pg_terminate_backend(\(pid))`."
    if isAdvisoryLock { return "Make the application call pg_advisory_unlock, \(terminate)" }
    guard state == "idle" else { return "Find its statement in pg_stat_activity. Let it finish, \(terminate)" }
    return "Make the application end the transaction, \(terminate) "
      + "`idle_in_transaction_session_timeout` does that automatically."
  }

  static func remedy(forTransaction id: String) -> String {
    "Make the application end the transaction, or roll it back with POST /v1/transactions/\(id)/rollback. "
      + "`transaction-idle-timeout` and `transaction-timeout` do that automatically."
  }
}
