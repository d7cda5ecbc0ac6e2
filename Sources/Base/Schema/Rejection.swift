/// A deterministic error in a request, which the client must correct. It becomes a problem+json response (API.md,
/// section 4).
package struct Rejection: Error, Equatable, Sendable {
  package enum Code: UInt8, Sendable, CaseIterable {
    case invalidJSON = 1
    case invalidKey = 2
    case invalidRow = 3
    case invalidArgument = 4
    case unknownColumn = 5
    case typeMismatch = 6
    case tableNotFound = 7
    case rowNotFound = 8
    case tooLarge = 9
    case tableExists = 10
    case conditionFailed = 11
    case forbidden = 12
    case notSupported = 13
    case conflict = 14
    case `internal` = 15
    case snapshotTooOld = 16
    case idempotencyMismatch = 18
    case overloaded = 19
  }

  package var code: Code
  package var table: String?
  package var column: String?
  /// The zero-based position in the batch.
  package var operation: Int?
  /// The limit that was exceeded, in the unit that `detail` names.
  package var limit: Int?
  /// What is wrong and what to do next.
  package var detail: String

  package init(
    _ code: Code, _ detail: String, table: String? = nil, column: String? = nil, operation: Int? = nil,
    limit: Int? = nil
  ) {
    self.code = code
    self.detail = detail
    self.table = table
    self.column = column
    self.operation = operation
    self.limit = limit
  }

  /// Returns a copy with `table` and `operation` filled in where they are not already set.
  package func of(table: String, operation: Int? = nil) -> Rejection {
    var copy = self
    copy.table = copy.table ?? table
    copy.operation = copy.operation ?? operation
    return copy
  }

  package func of(operation: Int) -> Rejection {
    var copy = self
    copy.operation = copy.operation ?? operation
    return copy
  }
}

extension Rejection.Code {
  /// The code's name in API.md.
  package var name: String {
    switch self {
    case .invalidJSON: "invalid-json"
    case .invalidKey: "invalid-key"
    case .invalidRow: "invalid-row"
    case .invalidArgument: "invalid-argument"
    case .unknownColumn: "unknown-column"
    case .typeMismatch: "type-mismatch"
    case .tableNotFound: "table-not-found"
    case .rowNotFound: "row-not-found"
    case .tooLarge: "too-large"
    case .tableExists: "table-exists"
    case .conditionFailed: "condition-failed"
    case .forbidden: "forbidden"
    case .notSupported: "not-supported"
    case .conflict: "conflict"
    case .internal: "internal"
    case .snapshotTooOld: "snapshot-too-old"
    case .idempotencyMismatch: "idempotency-mismatch"
    case .overloaded: "overloaded"
    }
  }
}
