import FSAPI
import FSEncoding
import FSSchema
import FSTables
import FSTransport

// How HTTP presents the node's replies: status codes, `location` and the results of a batch.

extension ErrorCode {
  /// The HTTP status that carries this code.
  package var status: UInt16 {
    switch self {
    case .invalidJSON, .invalidKey, .invalidRow, .invalidArgument, .unknownColumn, .typeMismatch: 400
    case .unauthenticated: 401
    case .forbidden: 403
    case .notFound, .tableNotFound, .rowNotFound, .nodeNotFound, .jobNotFound, .transactionNotFound, .savepointNotFound,
      .subscriptionNotFound, .leaseNotFound:
      404
    case .methodNotAllowed: 405
    case .tableExists, .conflict, .nodeInUse, .serializationFailure, .deadlock, .transactionExpired,
      .transactionFinished, .transactionBusy, .readOnlyTransaction, .subscriptionExists, .standby:
      409
    case .snapshotTooOld, .cursorTooOld: 410
    case .conditionFailed: 412
    case .tooLarge: 413
    case .unsupportedType: 415
    case .wrongNode: 421
    case .idempotencyMismatch: 422
    case .overloaded: 429
    case .internalError: 500
    case .notSupported: 501
    case .noQuorum, .notReady, .diskFull, .draining, .outcomeUnknown: 503
    case .deadlineExceeded: 504
    }
  }
}

extension Reply.Outcome {
  fileprivate var status: UInt16 {
    switch self {
    case .result, .batch, .linkPage, .text: 200
    case .created: 201
    case .started: 202
    case .done: 204
    case .failed, .staleRoute: 500
    }
  }
}

extension Reply {
  /// The HTTP status of the reply.
  package var status: UInt16 { outcome == .result ? 200 : problem?.code.status ?? outcome.status }
}

extension Reply.Resource {
  /// Returns the value of the `location` header for the request on this stream.
  func location(for handle: StreamHandle, of session: ServerSession) -> [UInt8] {
    switch self {
    case .row(let path): URLText.rowTarget(table: path.table, pathKey: path.key)
    case .table(let name): Array(URLText.tablePath(name).utf8)
    case .snapshot(let timestamp): Array("/v1/snapshots/\(timestamp.rawValue)".utf8)
    case .transaction(let id): Array("/v1/transactions/\(id)".utf8)
    case .subscription(let name): BookmarkNames.location(of: name, for: session.request(handle))
    }
  }
}

/// Returns `{"results":[{"status":201,"etag":"7"},…]}` for a successful batch. A write that is not committed yet has no
/// etag.
func batchResultsJSON(_ outcomes: [RowOutcome]) -> [UInt8] {
  var out: [UInt8] = []
  out.reserveCapacity(16 + 40 * outcomes.count)
  append("{\"results\":[", to: &out)
  for (i, outcome) in outcomes.enumerated() {
    append(i == 0 ? "{\"status\":" : ",{\"status\":", to: &out)
    appendDecimalDigits(UInt64(Reply.Outcome(outcome).status), to: &out)
    if let etag = outcome.etag, etag.rawValue > 0 {
      append(",\"etag\":\"", to: &out)
      appendDecimalDigits(etag.rawValue, to: &out)
      out.append(UInt8(ascii: "\""))
    }
    out.append(UInt8(ascii: "}"))
  }
  append("]}", to: &out)
  return out
}
