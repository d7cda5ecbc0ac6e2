import FSAPI
import FSTables

// MARK: - Activity

// These requests show that clients are active. Those of the system's own work, and of administrators, do not.

extension TurnBudget {
  /// The largest body of a batch or lookup, in bytes, and the most rows of a shard request, that are a sign of an interactive client.
  private static let smallBodyBytesMax = 16 << 10
  private static let smallRowsMax = 32

  /// Notes a request of a client of this lane, or one that another lane has sent.
  func noteRequest(_ operation: Operation) {
    switch operation {
    case .get, .put, .patch, .delete, .transaction, .readIndex, .clientLease: noteSmallRequest()
    case .lookup, .batch, .write, .compute: if operation.byteCount <= Self.smallBodyBytesMax { noteSmallRequest() }
    case .scan, .read: if !isLarge(operation.readWork) { noteSmallRequest() }
    case .snapshot(_, let inner), .follower(let inner), .idempotent(_, let inner), .scoped(_, let inner):
      noteRequest(inner)
    case .shard(let request): noteRequest(request)
    default: break
    }
  }

  private func noteRequest(_ request: ShardRequest) {
    let client = request.transaction.begin.rawValue
    guard request.rowCount <= Self.smallRowsMax else { return noteLargeRequest(of: client) }
    switch request.action {
    case .get, .scan, .lock, .commit, .takeSnapshot: noteSmallRequest(of: client)
    default: break
    }
  }

  /// Notes the first call of a session's request.
  func noteCall(_ call: SessionCall, of session: SessionID) {
    // Sessions and timestamps are numbered separately.
    let client = ~session.rawValue
    switch call {
    case .begin, .beginWithoutSnapshot, .takeSnapshot, .takeLeaderSnapshot, .getLatest: noteSmallRequest(of: client)
    case .stage, .storeWrites, .awaitRuns, .evaluate, .survey: noteLargeRequest(of: client)
    case .get(let keys), .inspect(let keys, _), .lock(let keys, _):
      if keys.count > Self.smallRowsMax { noteLargeRequest(of: client) }
    case .write(let changes): if changes.count > Self.smallRowsMax { noteLargeRequest(of: client) }
    default: break
    }
  }

  /// Notes a statement that may need no request at all.
  func noteStatement(of session: SessionID) { noteSmallRequest(of: ~session.rawValue) }

  /// Notes that a session has read rows directly.
  func noteRead(rows: Int, of session: SessionID) {
    if rows >= TransactionLimits.keysMax { noteLargeRequest(of: ~session.rawValue) }
  }
}

// MARK: - Large requests

extension TurnBudget {
  /// Returns whether a request for a shard that this lane leads has to wait for a later turn. A transaction that holds up another
  /// request gets that request's priority.
  @inline(__always) func defers(_ request: ShardRequest, at replica: Replica) -> Bool {
    defers(request) && !(admitsAwaitedWork && replica.locks?.isAwaited(request.transaction) == true)
  }

  /// Returns `ShardRequest.effortPercent` for a request to evaluate a program.
  func effortPercent(for request: ShardRequest) -> Int { backgroundStep(of: 100, costing: request.work) }

  /// Charges a read of a transaction.
  func spend(on response: ShardResponse, to request: ShardRequest) {
    let work = Work.rows(response.rowCount(for: request))
    if case .evaluate = request.action { spend(work * effortPercent(for: request) / 100) } else { spend(work) }
  }

  /// Like `defers(_:at:)`, for any read.
  @inline(__always) func defers(read: Operation, at replica: Replica) -> Bool {
    switch read {
    case .get: false
    case .shard(let request): defers(request, at: replica)
    default: defers(read.readWork)
    }
  }
}

extension Operation {
  /// The work that a read may take, as far as the request shows it. A scan with the default limit counts as small.
  var readWork: Work {
    switch self {
    case .shard(let request): request.work
    // The limit is still text, and three digits are below 1,000.
    case .scan(let query): query.lines || query.limit?.count ?? 0 > 3 ? Self.largeScanWork : .rows(1)
    case .read(let read):
      if case .page(let scan) = read.target, scan.limit >= 1_000 { Self.largeScanWork } else { .rows(1) }
    case .changes(let request): if case .scan = request.action { Self.largeScanWork } else { .rows(1) }
    case .snapshot(_, let read), .follower(let read): read.readWork
    default: .rows(1)
    }
  }

  private static var largeScanWork: Work { .rows(1_000) }
}
