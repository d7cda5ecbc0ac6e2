import FSEncoding
import FSPrimitives
import FSSchema
import FSTables

/// A complete reply. It says what happened; the server chooses the status code and the headers of its protocol.
package struct Reply: Equatable, Sendable {
  package enum Outcome: UInt8, CaseIterable, Sendable {
    /// The request succeeded, and `body` or the other fields have its result.
    case result = 1
    /// The request created a row, a table, a pinned snapshot, a transaction or a subscription.
    case created
    /// The request started work that continues in the background.
    case started
    /// The request succeeded and has no result.
    case done
    /// All operations of a batch succeeded. `batchOutcomes` lists their outcomes.
    case batch
    /// `problem` says why the request failed.
    case failed
    /// The shard does not own the rows, and nothing was executed. Only nodes see this outcome.
    case staleRoute
    /// `body` is an encoded `LinkResponse`.
    case linkPage
    /// `body` is plain text.
    case text = 60

    /// Creates the outcome of a row operation that succeeded.
    package init(_ row: RowOutcome) {
      switch row {
      case .created: self = .created
      case .deleted: self = .done
      default: self = .result
      }
    }
  }

  /// What a request has created.
  package enum Resource: Equatable, Sendable {
    case row(RowPath)
    case table(String)
    case snapshot(Timestamp)
    case transaction(TransactionID)
    case subscription(String)
  }

  /// What a call about rows has done to its transaction besides running in it.
  package enum TransactionChange: Equatable, Sendable {
    /// The call has begun this transaction, which is open even if the call has failed. Such a reply never leaves its node.
    case began(TransactionID)
    case committed(Timestamp)
  }

  package var outcome: Outcome
  /// Whether this is the stored reply to an earlier request with the same idempotency key.
  package var isReplayed = false
  /// Set if a request with `Request.isDirect` belongs to another lane of its node. It is never encoded.
  package var servingLane: LaneID?
  package var etag: Timestamp?
  package var resource: Resource?
  /// The cursor at which a scan continues. A JSON page has it in the body instead.
  package var cursor: [UInt8]?
  /// The read timestamp of a scan or lookup: the version of the last command that it reflects.
  package var snapshot: Timestamp?
  /// An upper bound on the age of the data. Set only for follower reads.
  package var staleness: Nanoseconds?
  /// The rows of a typed read in `ResultFormat`, the encoded response to an internal request, or else JSON.
  package var body: [UInt8]
  package var problem: Problem?
  /// The events of a change feed. Such a reply never leaves its node.
  package var page: FeedPage?
  /// Set if the read exceeded `Request.responseBytesMax`: the limit in bytes to try next.
  package var responseBytesNeeded: Int?
  package var transactionChange: TransactionChange?

  package init(outcome: Outcome, etag: Timestamp? = nil, body: [UInt8] = []) {
    self.outcome = outcome
    self.etag = etag
    self.body = body
  }

  package init(_ problem: Problem) {
    outcome = .failed
    body = []
    etag = problem.currentETag
    self.problem = problem
  }

  /// The reply to a read that exceeded its response limit. A caller that cannot retry passes it on as `overloaded`.
  package init(responseBytesNeeded: Int) {
    self.init(Problem(.overloaded, "The node has no memory for this response now. Retry the request."))
    self.responseBytesNeeded = responseBytesNeeded
  }

  /// The reply to a lookup that exceeded its response limit. Its size is unknown, so the next limit is four times as large.
  package static func lookupTooLarge(for responseBytesMax: Int) -> Reply {
    Reply(responseBytesNeeded: 4 * min(responseBytesMax, TableLimits.pageBytesMax / 4))
  }

  /// The outcome of each operation of a successful batch, in order; empty for any other reply. A write that is not
  /// committed yet has version zero.
  package var batchOutcomes: [RowOutcome] {
    guard outcome == .batch,
      case .batch(let outcomes)? = try? decode(
        body, { (reader) throws(DecodeError) in try CommandResult(from: &reader) })
    else { return [] }
    return outcomes
  }
}
