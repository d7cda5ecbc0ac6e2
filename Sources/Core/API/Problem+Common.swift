import FSPrimitives
import FSSchema
import FSTables

extension Problem {
  package static let overloaded = Problem(
    .overloaded, "Wait for the time in retry-after, then retry with fewer requests in flight.")
  package static let noQuorum = Problem(
    .noQuorum,
    "No leader was found before the deadline. `fscluster status` shows what has no quorum. Start or reconnect its nodes, "
      + "or use `fscluster recover` if they are lost for good.")
  package static func failed(_ text: String) -> Problem {
    Problem(.notReady, "This node is out of service: \(text). Try another node.")
  }
  package static func draining(leader: String?) -> Problem {
    var problem = Problem(.draining, "This node is shutting down. Try another node.")
    problem.leader = leader
    return problem
  }
  package static func restoring(leader: String?) -> Problem {
    var problem = Problem(
      .notReady, "This node's replica of the table is corrupt and is being rebuilt. Try another node.")
    problem.leader = leader
    return problem
  }
  package static func deadlinePassed(executed: Bool) -> Problem {
    executed
      ? Problem(
        .deadlineExceeded,
        "The deadline passed after the request was appended. Read the row to find out whether it was executed.",
        retry: .unknown)
      : Problem(.deadlineExceeded, "Nothing was executed. Retry with a longer fs-timeout-ms.")
  }
  package static func outcomeUnknown(_ why: String) -> Problem {
    Problem(.outcomeUnknown, "\(why) Read the row to find out whether it was executed.")
  }
}

extension Problem {
  /// Converts a rejection from Tables to an API error.
  package init(_ rejection: Rejection, of operation: Operation) {
    self.init(ErrorCode(rejection.code), rejection.detail)
    table = rejection.table ?? operation.table
    key = operation.keyText
    self.operation = rejection.operation
  }
}

extension ErrorCode {
  package init(_ code: Rejection.Code) {
    switch code {
    case .invalidJSON: self = .invalidJSON
    case .invalidKey: self = .invalidKey
    case .invalidRow: self = .invalidRow
    case .invalidArgument: self = .invalidArgument
    case .unknownColumn: self = .unknownColumn
    case .typeMismatch: self = .typeMismatch
    case .tableNotFound: self = .tableNotFound
    case .rowNotFound: self = .rowNotFound
    case .tooLarge: self = .tooLarge
    case .tableExists: self = .tableExists
    case .conditionFailed: self = .conditionFailed
    case .forbidden: self = .forbidden
    case .notSupported: self = .notSupported
    case .conflict: self = .conflict
    case .internal: self = .internalError
    case .snapshotTooOld: self = .snapshotTooOld
    case .idempotencyMismatch: self = .idempotencyMismatch
    case .overloaded: self = .overloaded
    }
  }
}

extension Problem {
  package static let snapshotNotPinned = Problem(
    .notFound, "The snapshot was released or has expired. GET /v1/snapshots lists the pinned snapshots.")
}

extension Problem {
  package static let notEnrolled = Problem(
    .nodeNotFound, "No node is known to have enrolled with this token. Call POST /v1/join first, then retry.")
}

extension Problem {
  package static func unrecoverable(_ shard: ShardID) -> Problem {
    Problem(.notReady, "Shard \(shard.rawValue) " + unrecoverableText)
  }

  /// Whether this is `unrecoverable` for any shard. No retry can succeed then.
  package var isUnrecoverable: Bool { code == .notReady && detail.hasSuffix(Self.unrecoverableText) }

  /// Nodes of release 1.1 recognize the problem by this text, so it must not change.
  private static let unrecoverableText =
    "was lost with the nodes that `recover` removed. Scan the other ranges of the table, then drop it."
}

extension Problem {
  /// Rejects a request because `audit_fail_closed` is on and the node cannot store its record.
  package static let auditUnavailable = Problem(
    .notReady,
    "The node cannot write an audit record, and audit_fail_closed is on. The request was not executed. Use another node.",
    retry: .elsewhere)
}
