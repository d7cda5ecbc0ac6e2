import FSPrimitives
import FSTables

// What a client asks and what it gets, free of HTTP: the edge translates both ways, the simulator speaks this directly.

/// The edge's name of a request that waits for its reply. Opaque to the node.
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
  /// One row a line instead of an object with an array: what a stream of pages is made of.
  package var lines = false
  /// See `ScanParameters.hasTextBounds`.
  package var hasTextBounds = false
  package init(table: String) { self.table = table }
}

package enum Operation: Equatable, Sendable {
  /// `columns` as in the URL: names with commas between.
  case get(RowPath, columns: [UInt8]?)
  case put(RowPath, body: [UInt8], Condition)
  case patch(RowPath, body: [UInt8], Condition)
  case delete(RowPath, Condition)
  case scan(ScanQuery)
  case lookup(body: [UInt8])
  /// A get, scan or lookup of the rows as the command with this version left them.
  indirect case snapshot(Timestamp, Operation)
  /// A get, scan or lookup of the rows as the node that is asked has them, with how old they can be.
  indirect case follower(Operation)
  /// A put, patch, delete or batch that takes effect once, however often it is sent.
  indirect case once(IdempotencyKey, Operation)
  /// The version of the last command that the leader has applied.
  case presentVersion
  /// So many timestamps that follow each other. Of the system's shard.
  case takeTimestamps(UInt32)
  case batch(body: [UInt8])
  case createTable(body: [UInt8])
  case listTables
  case describeTable(String)
  /// Where the tables are led; or one of them.
  case listShards(table: String?)
  case dropTable(String)
  /// Tokens and client certificates are revoked by serial (in any spelling).
  case revoke(kind: Revocation.Kind, serial: String)
  /// A node joins, is reached elsewhere, or is removed: what the address book says of it from now on.
  case setNode(NodeRecord)
  /// The node, which has no replica any more, does not belong to the cluster.
  case removeNode(NodeID)
  case changeMembers(NodesChange)
  /// By the holder of the token with this serial.
  indirect case join(token: String, JoinStep)
  /// Keeps the present for reads of the past, for so many milliseconds.
  case pinSnapshot(owner: String, milliseconds: UInt32)
  /// Makes a pinned snapshot expire `milliseconds` from now.
  case renewSnapshot(Timestamp, milliseconds: UInt32)
  case releaseSnapshot(Timestamp)
  case listSnapshots
  /// What a table's shard is asked by the system's.
  indirect case steer(ShardID, ShardOrder)
  /// Begins or cancels a job.
  case job(JobOrder)
  case listJobs(JobQuery)
  /// Hand the shard's leadership to a node.
  case transferLeadership(ShardID, to: NodeID)
  /// `/v1/cluster` and `/v1/nodes`: answered by any node from what the nodes say of themselves.
  case clusterStatus
  case nodesStatus
  /// The cluster goes on without these nodes, though they were a majority. Nil: only what that would mean.
  case recover(lost: [NodeID]?)

  /// The largest count of `takeTimestamps`.
  static let timestampsMax = 1 << 18

  /// Writes are not sent twice, but for `once`: after a lost connection their outcome is unknown.
  package var isWrite: Bool {
    switch self {
    case .get, .scan, .lookup, .snapshot, .follower, .presentVersion, .takeTimestamps, .listTables, .describeTable,
      .listShards, .listSnapshots, .listJobs, .clusterStatus, .nodesStatus, .recover:
      false
    case .steer(_, let order): order.isWrite
    default: true
    }
  }

  /// Asked of the nodes, not of a shard: any node answers, also one that failed or drains.
  package var isAboutNodes: Bool {
    switch self {
    case .clusterStatus, .nodesStatus, .recover: true
    default: false
    }
  }

  /// Never sent on to another node.
  package var isAnsweredHere: Bool { if case .follower = self { true } else { isAboutNodes } }

  var isReadOfRows: Bool { !isWrite && !isAboutNodes }

  /// Whether it can be asked of a snapshot.
  package var hasSnapshots: Bool {
    switch self {
    case .get, .scan, .lookup: true
    default: false
    }
  }

  /// Whether it can have an idempotency key.
  package var isWriteOfRows: Bool {
    switch self {
    case .put, .patch, .delete, .batch: true
    default: false
    }
  }

  /// Bytes that the request holds while it waits, for the budget.
  package var byteCount: Int {
    switch self {
    case .get(let path, _), .delete(let path, _): path.key.count + 64
    case .put(let path, let body, _), .patch(let path, let body, _): path.key.count + body.count + 64
    case .lookup(let body), .batch(let body), .createTable(let body): body.count + 64
    case .scan(let query): (query.start?.count ?? 0) + (query.end?.count ?? 0) + (query.cursor?.count ?? 0) + 128
    case .snapshot(_, let read), .follower(let read): read.byteCount
    case .once(let key, let write): write.byteCount + key.key.count + 64
    case .setNode(let record): record.address.utf8.count + 64
    case .pinSnapshot(let owner, _): owner.utf8.count + 64
    default: 64
    }
  }
}

package struct Request: Equatable, Sendable {
  package var id: RequestID
  package var deadline: Instant
  package var operation: Operation
  /// Its client routes itself: where it would be forwarded, the answer says who leads.
  package var isDirect: Bool
  /// The response limit of a get, scan or lookup, in bytes. A scan page ends at about this size. A read that cannot return
  /// anything within it gets a reply with `responseBytesNeeded`. Single rows are measured by their stored size.
  package var responseBytesMax = Int.max
  package init(id: RequestID, deadline: Instant, operation: Operation, isDirect: Bool = false) {
    self.isDirect = isDirect
    self.id = id
    self.deadline = deadline
    self.operation = operation
  }
}

/// A finished answer. `body` is JSON (or lines of it); headers stand in fields of their own.
package struct Reply: Equatable, Sendable {
  package var status: UInt16
  /// It is the answer to an earlier request with the same idempotency key.
  package var isReplayed = false
  package var etag: Timestamp?
  package var location: [UInt8]?
  /// Where a scan goes on; only with `lines`, otherwise it stands in the body.
  package var cursor: [UInt8]?
  /// The moment that a scan or a lookup shows: the version of the last command that counted.
  package var snapshot: Timestamp?
  /// How old what is shown can be; only of reads that a follower answers.
  package var staleness: Nanoseconds?
  package var body: [UInt8]
  package var problem: Problem?
  /// Set if the read exceeded `Request.responseBytesMax`: the limit in bytes to try next.
  package var responseBytesNeeded: Int?

  package init(status: UInt16, etag: Timestamp? = nil, body: [UInt8] = []) {
    self.status = status
    self.etag = etag
    self.body = body
  }

  package init(_ problem: Problem) {
    status = problem.code.status
    body = []
    etag = problem.currentETag
    self.problem = problem
  }

  /// The reply to a read that exceeded its response limit. A caller that cannot retry passes it on as a 429.
  package init(responseBytesNeeded: Int) {
    self.init(Problem(.overloaded, "The node has no memory for this response now. Retry the request."))
    self.responseBytesNeeded = responseBytesNeeded
  }
}
