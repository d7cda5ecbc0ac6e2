import FSPrimitives
import FSTables

/// The server's identifier for a pending request. It is opaque to the node.
package struct RequestID: Hashable, Sendable {
  package var rawValue: UInt64
  package init(_ rawValue: UInt64) { self.rawValue = rawValue }
}

/// A row: the name of its table, and its key as a path key (see `URLText`).
package struct RowPath: Equatable, Sendable {
  package var table: String
  package var key: [UInt8]
  package init(table: String, key: [UInt8]) {
    self.table = table
    self.key = key
  }
}

/// The parameters of a scan, not yet checked against the table. `ScanParameters` describes their forms.
package struct ScanQuery: Equatable, Sendable {
  package var table: String
  package var start: [UInt8]?
  package var end: [UInt8]?
  package var prefix: [UInt8]?
  package var limit: [UInt8]?
  package var order: [UInt8]?
  package var columns: [UInt8]?
  package var cursor: [UInt8]?
  /// The index whose order and key columns are used instead of the primary key's.
  package var index: String?
  /// Whether to return one row per line instead of an object with an array. Streamed scans use this format.
  package var lines = false
  /// See `ScanParameters.hasTextBounds`.
  package var hasTextBounds = false
  package init(table: String) { self.table = table }
}

package enum Operation: Equatable, Sendable {
  /// `columns` is a comma-separated list of names, as in the URL.
  case get(RowPath, columns: [UInt8]?)
  case put(RowPath, body: [UInt8], Condition)
  case patch(RowPath, body: [UInt8], Condition)
  case delete(RowPath, Condition)
  /// It is indirect, because the largest case determines what copying any operation costs.
  indirect case scan(ScanQuery)
  case lookup(body: [UInt8])
  /// A get, lookup or scan, and a row write or batch, with encoded keys and rows instead of JSON.
  indirect case read(TypedRead)
  indirect case write(TypedWrite)
  /// An increment, an insert with a generated key, the deletion of a range, or a batch with one of them.
  indirect case compute(ComputedWrite)
  /// Lookups in several tables at one timestamp: 1 to `lookupsMax` JSON lookups, or as many typed ones. The reply is
  /// `{"results":[…]}` for the former, and all rows in order for the latter.
  case lookups([Operation])
  /// A get, scan or lookup that reads the rows as of this timestamp.
  indirect case snapshot(Timestamp, Operation)
  /// A get, scan or lookup served from the receiving node's own replica. The reply includes a bound on staleness.
  indirect case follower(Operation)
  /// A write of rows that takes effect once, no matter how often it is sent.
  indirect case idempotent(IdempotencyKey, Operation)
  /// An operation whose tables are in another database or schema. It is always the outermost one.
  indirect case scoped(TableScope, Operation)
  /// A call to a transaction's coordinator.
  indirect case transaction(TransactionCall)
  /// A transaction's request to a shard. The reply's body is an encoded `ShardResponse`.
  indirect case shard(ShardRequest)
  /// A call to a change feed. A page is in `Reply.page`.
  indirect case feed(FeedCall)
  /// A feed's request to a shard. The reply's body is an encoded `ChangeResponse`.
  indirect case changes(ChangeRequest)
  indirect case subscription(SubscriptionCommand)
  /// A call about the link to another datacenter.
  indirect case link(LinkCall)
  /// A change for the link. With a Raft term, only the system shard's leader of that term proposes it.
  indirect case linkCommand(LinkCommand, Term?)
  /// Asks the system shard's leader for the progress of a copy, and for the link's problem.
  case linkActivity
  /// A request about the primary's lease.
  indirect case lease(LeaseCall)
  /// A call about the leases of clients.
  indirect case clientLease(ClientLeaseCall)
  /// A call about the cluster version.
  indirect case upgrade(UpgradeCall)
  indirect case upgradeCommand(UpgradeCommand)
  /// Changes the scheduler's copy of a number of replicas. Only SQL sends it.
  indirect case replicaRule(ReplicaRuleCommand)
  /// Lists the cluster settings as JSON, after the change if there is one. The receiving node handles it.
  indirect case settings(change: SettingCommand?)
  indirect case settingCommand(SettingCommand)
  /// Describes one named subscription, or all of them.
  case listSubscriptions(name: String?)
  /// Returns the version of the last command that the leader has applied.
  case latestVersion
  /// Returns the commit index of a shard's leader, so that a follower can serve linearizable reads.
  case readIndex(ReadIndexRequest)
  /// Allocates this many consecutive timestamps. Served by the system shard.
  case takeTimestamps(UInt32)
  case batch(body: [UInt8])
  case createTable(body: [UInt8])
  indirect case alterTable(String, body: [UInt8])
  case listTables
  case describeTable(String)
  /// Lists the shards of one table, or of all tables, with their leaders.
  case listShards(table: String?)
  case dropTable(String)
  /// Revokes a token or client certificate by its serial, which need not be normalized.
  case revoke(kind: Revocation.Kind, serial: String)
  /// Sets a node's entry in the node directory, when the node joins, changes its address or is removed.
  case setNode(NodeRecord)
  /// Removes a node that has no replicas left from the cluster.
  case removeNode(NodeID)
  case changeMembers(NodesChange)
  /// A join step by the holder of the token with this serial.
  indirect case join(token: String, JoinStep)
  /// Pins a snapshot of the latest version for `milliseconds`.
  ///
  /// With `past`, which needs cluster version 4, it pins that timestamp or prolongs its pin. What has been collected stays unreadable.
  case pinSnapshot(owner: String, milliseconds: UInt32, past: Timestamp? = nil)
  /// Makes a pinned snapshot expire `milliseconds` from now.
  case renewSnapshot(Timestamp, milliseconds: UInt32)
  case releaseSnapshot(Timestamp)
  case listSnapshots
  /// A command from the system shard's leader to a user shard.
  indirect case shardAdmin(ShardID, ShardAdminCommand)
  /// Starts or cancels a job.
  case job(JobRequest)
  case listJobs(JobQuery)
  /// Transfers the shard's leadership to a node.
  case transferLeadership(ShardID, to: NodeID)
  /// `/v1/cluster` and `/v1/nodes`. Any node serves them by collecting the status of all nodes.
  case clusterStatus
  case nodesStatus
  /// Asks the driver of one node, or those of all nodes, for a report.
  indirect case diagnostics(DiagnosticRequest)
  /// Recovers the cluster without the `lost` nodes, even though they were a majority. With nil, only returns the
  /// recovery plan. With a `generation`, no node may be lost, and the cluster begins a new history in that generation.
  case recover(lost: [NodeID]?, generation: Generation? = nil)

  /// The largest count of `takeTimestamps`.
  package static let timestampsMax = 1 << 18
  package static let lookupsMax = 64

  /// Whether the operation changes state. Writes other than `idempotent` are never resent, so their outcome is unknown
  /// after a lost connection.
  package var isWrite: Bool {
    switch self {
    case .get, .scan, .lookup, .read, .lookups, .snapshot, .follower, .latestVersion, .takeTimestamps, .listTables,
      .describeTable, .linkActivity, .lease,
      .listShards, .listSnapshots, .listSubscriptions, .listJobs, .clusterStatus, .nodesStatus, .recover:
      false
    case .diagnostics, .readIndex: false
    case .scoped(_, let operation): operation.isWrite
    case .shardAdmin(_, let command): command.isWrite
    case .transaction(let call): call.isWrite
    case .shard(let request): request.isWrite
    case .changes(let request): request.isWrite
    case .link(let call): call.isWrite
    case .clientLease(let call): call.isWrite
    case .upgrade(let call): call != .status
    case .settings(let change): change != nil
    case .feed(let call): call.isWrite
    default: true
    }
  }

  /// Whether the operation concerns nodes rather than a shard. Any node serves it, even a failed or draining one.
  package var isNodeLevel: Bool {
    switch self {
    case .clusterStatus, .nodesStatus, .recover, .diagnostics: true
    default: false
    }
  }

  package var isTransactionCall: Bool { if case .transaction = unscoped { true } else { false } }

  /// Whether the node that receives the operation handles it, whichever shards it concerns.
  package var isCoordinated: Bool {
    switch self {
    case .transaction, .feed, .link, .scoped, .alterTable: true
    case .upgrade, .settings: true
    default: false
    }
  }

  /// Whether only a primary accepts the operation.
  package var needsPrimary: Bool {
    switch self {
    case .idempotent, .createTable, .alterTable, .dropTable, .clientLease: true
    case .transaction(let call): call.statement?.isWrite == true || call.lock != nil
    default: isRowWrite
    }
  }

  /// Whether the operation finds its tables by their names.
  package var namesTables: Bool {
    switch self {
    case .snapshot, .follower, .idempotent: true
    default: isRowWrite || supportsSnapshots
    }
  }

  /// Whether a shard's leader can serve the operation from its applied state alone.
  package var isRowRead: Bool {
    switch self {
    case .get: true
    case .transaction, .scoped, .lookups, .feed, .link, .linkActivity, .lease: false
    case .upgrade, .settings, .clientLease: false
    case .snapshot(_, let read), .follower(let read): read.isRowRead
    case .shard(let request): request.isPlainRead
    default: !isWrite && !isNodeLevel
    }
  }

  /// Whether a leader executes the operation by reading the rows or the description of tables that it names.
  package var isTableRead: Bool {
    switch self {
    case .snapshot, .describeTable: true
    default: supportsSnapshots
    }
  }

  /// Whether the operation can read from a snapshot.
  package var supportsSnapshots: Bool {
    switch self {
    case .get, .scan, .lookup, .read, .lookups: true
    default: false
    }
  }

  /// Whether the operation reads a list of rows of one table by their keys.
  package var isLookup: Bool {
    switch self {
    case .lookup: true
    case .read(let read): if case .rows = read.target { true } else { false }
    default: false
    }
  }

  /// Whether the operation writes rows, and so can have an idempotency key.
  package var isRowWrite: Bool {
    switch self {
    case .put, .patch, .delete, .batch, .write, .compute: true
    default: false
    }
  }

  /// The approximate memory that the pending request holds, in bytes. It counts against the request budget.
  package var byteCount: Int {
    switch self {
    case .get(let path, _), .delete(let path, _): path.key.count + 64
    case .put(let path, let body, _), .patch(let path, let body, _): path.key.count + body.count + 64
    case .lookup(let body), .batch(let body), .createTable(let body), .alterTable(_, let body): body.count + 64
    case .scan(let query): (query.start?.count ?? 0) + (query.end?.count ?? 0) + (query.cursor?.count ?? 0) + 128
    case .read(let read): read.byteCount
    case .write(let write): write.byteCount
    case .compute(let write): write.byteCount
    case .lookups(let lookups): lookups.reduce(0) { $0 + $1.byteCount }
    case .snapshot(_, let read), .follower(let read), .scoped(_, let read): read.byteCount
    case .idempotent(let key, let write): write.byteCount + key.key.count + 64
    case .transaction(let call): call.statement?.byteCount ?? 64
    case .shard(let request): request.byteCount
    case .changes(let request): 4 * request.span.tables.count + 256
    case .setNode(let record): record.address.utf8.count + 64
    case .pinSnapshot(let owner, _, _): owner.utf8.count + 64
    default: 64
    }
  }
}

package struct Request: Equatable, Sendable {
  package var id: RequestID
  package var deadline: Instant
  package var operation: Operation
  /// Whether the client does its own routing. If so, the node replies with the leader's name instead of forwarding.
  package var isDirect: Bool
  /// The response limit of a get, scan or lookup, in bytes. A scan page ends at about this size. A read that cannot return
  /// anything within it gets a reply with `responseBytesNeeded`. Single rows are measured by their stored size.
  package var responseBytesMax = Int.max
  /// Nil unless the request is traced.
  package var trace: RequestTrace?
  package init(
    id: RequestID, deadline: Instant, operation: Operation, isDirect: Bool = false, trace: RequestTrace? = nil
  ) {
    self.trace = trace
    self.isDirect = isDirect
    self.id = id
    self.deadline = deadline
    self.operation = operation
  }
}
