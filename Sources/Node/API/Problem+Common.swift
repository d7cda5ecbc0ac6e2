import FSPrimitives
import FSSchema
import FSTables

extension Problem {
  static let overloaded = Problem(
    .overloaded, "Wait as long as retry-after says, then repeat, with fewer requests in flight.")
  static let noQuorum = Problem(
    .noQuorum,
    "No leader was found before the deadline. Check that a majority of the nodes runs and reaches each other.")
  static func failed(_ text: String) -> Problem {
    Problem(.notReady, "This node serves no more: \(text). Ask another node.")
  }
  static func draining(leader: String?) -> Problem {
    var problem = Problem(.draining, "This node is stopping. Ask another node.")
    problem.leader = leader
    return problem
  }
  static func restoring(leader: String?) -> Problem {
    var problem = Problem(
      .notReady, "This node's copy of the table was damaged and is being made anew. Ask another node.")
    problem.leader = leader
    return problem
  }
  package static func deadlinePassed(executed: Bool) -> Problem {
    executed
      ? Problem(
        .deadlineExceeded, "The deadline passed after the request was appended: read the row to find out.",
        retry: .unknown)
      : Problem(.deadlineExceeded, "Nothing was executed. Repeat with a longer fs-timeout-ms.")
  }
  static func outcomeUnknown(_ why: String) -> Problem {
    Problem(.outcomeUnknown, "\(why) Read the row to find out whether it was executed.")
  }
}

extension Problem {
  /// What Tables refused, as the API says it.
  init(_ rejection: Rejection, of operation: Operation) {
    self.init(ErrorCode(rejection.code), rejection.detail)
    table = rejection.table ?? operation.table
    key = operation.keyText
    self.operation = rejection.operation
  }
}

extension ErrorCode {
  init(_ code: Rejection.Code) {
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
    case .crossShard: self = .crossShard
    case .idempotencyMismatch: self = .idempotencyMismatch
    case .overloaded: self = .overloaded
    }
  }
}

extension Problem {
  static let snapshotNotKept = Problem(
    .notFound, "No such snapshot is kept: it was released, or its time has passed. GET /v1/snapshots lists them.")
}

extension Problem {
  package static let notEnrolled = Problem(
    .nodeNotFound, "This node knows of none that joins with this token: POST /v1/join comes first, a moment before.")
}

extension Problem {
  static func forfeit(_ shard: ShardID) -> Problem {
    Problem(
      .notReady,
      "Shard \(shard.rawValue) was lost with the nodes that `recover` gave up. Scan the table's other ranges, then drop it."
    )
  }
}
