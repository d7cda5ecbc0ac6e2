import FSPrimitives

/// The error codes of the API, each with retry advice. Codes are stable: they appear in
/// `urn:filestore:<code>`, and clients depend on them.
package enum ErrorCode: UInt8, CaseIterable, Sendable {
  case invalidJSON = 1
  case invalidKey, invalidRow, invalidArgument, unknownColumn, typeMismatch
  case unauthenticated, forbidden
  case notFound, tableNotFound, rowNotFound, nodeNotFound
  case methodNotAllowed, tooLarge, unsupportedType
  case tableExists, conflict
  case conditionFailed
  case wrongNode
  case overloaded
  case internalError
  case notSupported
  case noQuorum, notReady, diskFull, draining, outcomeUnknown
  case deadlineExceeded
  case snapshotTooOld
  case serializationFailure
  case idempotencyMismatch
  case nodeInUse
  case jobNotFound
  case deadlock, transactionExpired, transactionNotFound, transactionFinished, transactionBusy
  case readOnlyTransaction, savepointNotFound
  case cursorTooOld, subscriptionNotFound, subscriptionExists
  case standby
  case leaseNotFound

  package var name: String {
    switch self {
    case .invalidJSON: "invalid-json"
    case .invalidKey: "invalid-key"
    case .invalidRow: "invalid-row"
    case .invalidArgument: "invalid-argument"
    case .unknownColumn: "unknown-column"
    case .typeMismatch: "type-mismatch"
    case .unauthenticated: "unauthenticated"
    case .forbidden: "forbidden"
    case .notFound: "not-found"
    case .tableNotFound: "table-not-found"
    case .rowNotFound: "row-not-found"
    case .nodeNotFound: "node-not-found"
    case .methodNotAllowed: "method-not-allowed"
    case .tooLarge: "too-large"
    case .unsupportedType: "unsupported-type"
    case .tableExists: "table-exists"
    case .conflict: "conflict"
    case .conditionFailed: "condition-failed"
    case .wrongNode: "wrong-node"
    case .overloaded: "overloaded"
    case .internalError: "internal"
    case .notSupported: "not-supported"
    case .noQuorum: "no-quorum"
    case .notReady: "not-ready"
    case .diskFull: "disk-full"
    case .draining: "draining"
    case .outcomeUnknown: "outcome-unknown"
    case .deadlineExceeded: "deadline-exceeded"
    case .snapshotTooOld: "snapshot-too-old"
    case .serializationFailure: "serialization-failure"
    case .deadlock: "deadlock"
    case .transactionExpired: "transaction-expired"
    case .transactionNotFound: "transaction-not-found"
    case .transactionFinished: "transaction-finished"
    case .transactionBusy: "transaction-busy"
    case .readOnlyTransaction: "read-only-transaction"
    case .savepointNotFound: "savepoint-not-found"
    case .idempotencyMismatch: "idempotency-mismatch"
    case .nodeInUse: "node-in-use"
    case .jobNotFound: "job-not-found"
    case .cursorTooOld: "cursor-too-old"
    case .subscriptionNotFound: "subscription-not-found"
    case .subscriptionExists: "subscription-exists"
    case .standby: "standby"
    case .leaseNotFound: "lease-not-found"
    }
  }

  package var title: String {
    switch self {
    case .invalidJSON: "The body is not valid JSON"
    case .invalidKey: "The key is not valid"
    case .invalidRow: "The row is not valid"
    case .invalidArgument: "An argument is not valid"
    case .unknownColumn: "The table has no such column"
    case .typeMismatch: "A value has the wrong type"
    case .unauthenticated: "Authentication is required"
    case .forbidden: "Permission denied"
    case .notFound: "Not found"
    case .tableNotFound: "Table not found"
    case .rowNotFound: "Row not found"
    case .nodeNotFound: "Node not found"
    case .jobNotFound: "Job not found"
    case .methodNotAllowed: "The method is not allowed for this path"
    case .tooLarge: "A limit was exceeded"
    case .unsupportedType: "The content type is not supported"
    case .tableExists: "The table already exists"
    case .conflict: "The request conflicts with the current state"
    case .conditionFailed: "The condition failed"
    case .wrongNode: "This node does not lead the shard"
    case .overloaded: "The node is overloaded"
    case .internalError: "Internal server error"
    case .notSupported: "Not supported"
    case .noQuorum: "A majority of the replicas is unreachable"
    case .notReady: "The node is not ready"
    case .diskFull: "The log or the disk is full"
    case .draining: "The node is shutting down"
    case .outcomeUnknown: "The request may or may not have been executed"
    case .deadlineExceeded: "The deadline was exceeded"
    case .snapshotTooOld: "The snapshot is too old"
    case .serializationFailure: "The transaction conflicts with another one"
    case .deadlock: "The transaction was part of a deadlock"
    case .transactionExpired: "The transaction has expired"
    case .transactionNotFound: "Transaction not found"
    case .transactionFinished: "The transaction has ended"
    case .transactionBusy: "The transaction has a request in progress"
    case .readOnlyTransaction: "The transaction is read-only"
    case .savepointNotFound: "Savepoint not found"
    case .idempotencyMismatch: "The idempotency key belongs to another request"
    case .nodeInUse: "The node name or address is already in use"
    case .cursorTooOld: "The changes after the cursor are not available"
    case .subscriptionNotFound: "Bookmark not found"
    case .subscriptionExists: "The bookmark already exists"
    case .standby: "The cluster is not the primary"
    case .leaseNotFound: "Lease not found"
    }
  }

  /// The default retry advice. A problem overrides it if the advice depends on whether the command was appended.
  package var retry: Retry {
    switch self {
    case .overloaded, .noQuorum, .notReady, .diskFull, .conflict, .deadlineExceeded: .later
    case .serializationFailure, .deadlock, .transactionExpired, .transactionBusy: .later
    case .wrongNode, .draining, .standby: .elsewhere
    case .outcomeUnknown, .internalError: .unknown
    default: .never
    }
  }
}

/// The way in which a client may retry after an error (the field `retry` of every problem).
package enum Retry: UInt8, Sendable {
  /// The request is invalid; do not retry it.
  case never
  /// The request was not executed; wait, then retry.
  case later
  /// The request was not executed; send it to the node named in `leader`.
  case elsewhere
  /// The request may or may not have been executed.
  case unknown

  package var name: String {
    switch self {
    case .never: "never"
    case .later: "later"
    case .elsewhere: "elsewhere"
    case .unknown: "unknown"
    }
  }
}

/// An API error (RFC 9457). The server adds the request ID and writes the JSON.
package struct Problem: Error, Equatable, Sendable {
  package var code: ErrorCode
  package var retry: Retry
  /// Explains the error and what to do next.
  package var detail: String
  package var leader: String?
  package var table: String?
  /// The key as written in a path, if the error concerns a single row.
  package var key: String?
  /// The position in a batch of the operation that failed.
  package var operation: Int?
  package var currentETag: Timestamp?
  /// The suggested delay before a retry. Set when `retry` is `later`.
  package var retryAfterSeconds: UInt32?
  /// Only for `wrongNode`. Such a problem is never sent to another node.
  package var redirection: Redirection?

  package init(_ code: ErrorCode, _ detail: String, retry: Retry? = nil) {
    self.code = code
    self.retry = retry ?? code.retry
    self.detail = detail
    if self.retry == .later { retryAfterSeconds = 1 }
  }
}
