import FSAPI
import FSTables

// The names of spans, as Docs/Operating/Tracing.md lists them.

extension Operation {
  var spanName: String {
    switch self {
    case .get: "get"
    case .put: "put"
    case .patch: "patch"
    case .delete: "delete"
    case .scan: "scan"
    case .lookup, .lookups: "lookup"
    case .batch: "batch"
    case .compute(let write): write.name
    case .read(let read):
      switch read.target {
      case .row: "get"
      case .rows: "lookup"
      case .page: "scan"
      }
    case .write: kind.map { $0 == .put ? "put" : $0 == .patch ? "patch" : "delete" } ?? "batch"
    case .snapshot(_, let inner), .follower(let inner), .idempotent(_, let inner), .scoped(_, let inner): inner.spanName
    case .transaction(let call): call.action.spanName
    case .shard(let request): "shard " + request.action.spanName
    case .latestVersion: "catalog refresh"
    case .createTable: "create table"
    case .alterTable: "alter table"
    case .dropTable: "drop table"
    default: "request"
    }
  }
}

extension TransactionCall.Action {
  fileprivate var spanName: String {
    switch self {
    case .begin: "begin"
    case .on(_, .execute(let operation, _)), .beginWith(let operation, _, _, _): operation.spanName
    case .on(_, .commit): "commit"
    case .on(_, .rollback): "rollback"
    case .on(_, .savepoint), .on(_, .rollBackTo), .on(_, .release): "savepoint"
    case .list, .on(_, .status): "request"
    }
  }
}

extension ShardRequest.Action {
  fileprivate var spanName: String {
    switch self {
    case .get: "get"
    case .scan, .scanRanges, .evaluate, .survey, .readRecords: "scan"
    case .lock, .lockTable, .raiseSchemaEpoch, .changeFence: "lock"
    case .check, .checkRange, .checkTable, .listChanges, .checkActive: "validate"
    case .write(let write): write.prepares ? "prepare" : "write"
    case .reclaim: "reclaim locks"
    case .stage: "write"
    case .commit: "commit"
    case .decide: "decide"
    case .abort, .forceAbort, .preventPrepare: "abort"
    case .sequence: "sequence"
    case .takeSnapshot: "snapshot read"
    case .leaseVersion, .leaseTable: "lease"
    case .revokeLeases: "revoke leases"
    case .resolve, .forget, .forgetAll, .releaseTable: "resolve"
    }
  }
}

/// The names of the spans that are not simply a `RequestStage`.
enum SpanName {
  static let admissionWait = "admission wait"
  static let timestampWait = "timestamp wait"
  static let pageRead = "page read"
  static let replicate = "raft replicate"
  static let apply = "raft apply"
  static let logWrite = "log write"
}

extension RequestStage {
  /// Nil for the stages in which the spans of other requests show what happens.
  var spanName: String? {
    switch self {
    case .waitingForLeader, .waitingForTable, .transferring: "leader wait"
    case .waitingForRoute: "route wait"
    case .waitingForRead, .waitingForFreshness, .waitingForReadIndex: "raft read index"
    case .waitingForApply: SpanName.apply
    case .waitingForPage: SpanName.pageRead
    case .waitingToStage, .waitingToForward, .waitingForTurn, .waitingForPacer: "queue wait"
    case .batched, .waitingForTimestamp: SpanName.timestampWait
    case .appended: SpanName.replicate
    case .forwarded: "forward"
    case .waitingForLock: "lock wait"
    case .gathering, .coordinating, .waitingForParts, .waitingForStatus, .waitingForRemoval: nil
    }
  }
}
