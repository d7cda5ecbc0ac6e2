import FSSQLTypes

/// The durable record of an online rewrite (Docs/Decisions/0334). It is the row `CatalogKey.rewrite` of its database, stored as JSON.
///
///     start ─► copy ─► compare ─► exchange ─► done
///       └────────┴────────┴──────────┴──────► cancelling ─► cancelled or failed
///
/// Invariants:
/// - The record changes in the same transaction as the work that it describes.
/// - Every change raises `revision`, and a finished record never changes.
package struct RewriteJob: Codable, Sendable {
  package enum Phase: String, Codable, Sendable, CaseIterable, Comparable {
    case start, copy, compare, exchange

    package static func < (a: Phase, b: Phase) -> Bool { allCases.prefix { $0 != b }.contains(a) }
  }

  package enum State: String, Sendable, CaseIterable {
    case queued, running, paused, cancelling, done, failed, cancelled
  }

  /// Where the user wants the job to pause.
  package struct Hold: Codable, Sendable {
    package var beforePhase: Phase?
    package var afterRows: Int64?

    package init(beforePhase: Phase? = nil, afterRows: Int64? = nil) {
      self.beforePhase = beforePhase
      self.afterRows = afterRows
    }
  }

  /// What keeps the job from advancing. It continues by itself when that is over.
  package struct Delay: Codable, Sendable, Equatable {
    package enum Cause: String, Codable, Sendable {
      case retention, space
      /// A step keeps failing with a transient error, such as a lock timeout.
      case retries
    }

    package var cause: Cause
    /// Follows "waiting for". It has no row data.
    package var subject: String

    package init(_ cause: Cause, waitingFor subject: String) {
      self.cause = cause
      self.subject = subject
    }
  }

  package struct Failure: Codable, Sendable {
    package var code: String
    package var message: String
    package var detail: String?
    package var hint: String?

    /// A message can quote a value of any size.
    private static let charactersMax = 2_000

    package init(_ error: SQLError) {
      code = error.state.code
      message = String(error.message.prefix(Self.charactersMax))
      let details: [String] = [error.detail, error.context].compactMap { $0 }
      detail = details.isEmpty ? nil : String(details.joined(separator: "\n").prefix(Self.charactersMax))
      hint = error.hint.map { String($0.prefix(Self.charactersMax)) }
    }

    package var error: SQLError { SQLError(SQLState(code), message, detail: detail, hint: hint) }
  }

  package enum Ending: Codable, Sendable {
    case done
    case cancelled(Failure)
    case failed(Failure)
  }

  /// What gives the text of a request its meaning. The job reads that text again, later and in another session.
  package struct Context: Codable, Sendable {
    /// The session's parameters, by their lower-case names. They are independent of each other.
    package var settings: [String: String]
    /// The value of the literal `'now'`, in microseconds since 2000.
    package var time: Int64

    package init(settings: [String: String], time: Int64) {
      self.settings = settings
      self.time = time
    }
  }

  /// What was requested, and by whom. It never changes.
  package struct Order: Codable, Sendable {
    package var request: RewriteRequest
    /// The request in words.
    package var summary: String
    /// The qualified names of the tables that the request names.
    package var tableNames: [String]
    /// All tables that the job marks.
    package var tables: [OID]
    /// The owners of those tables, each once.
    package var tableOwners: [String]
    /// The role that has made the request, and as which the job runs.
    package var role: String
    package var context: Context
    /// The stored size of the rows to copy and of their indexes.
    package var estimatedBytes: Int64

    package init(
      _ request: RewriteRequest, summary: String, tableNames: [String], tables: [OID], tableOwners: [String],
      role: String, context: Context, estimatedBytes: Int64
    ) {
      self.request = request
      self.summary = summary
      self.tableNames = tableNames
      self.tables = tables
      self.tableOwners = tableOwners
      self.role = role
      self.context = context
      self.estimatedBytes = estimatedBytes
    }
  }

  package let id: OID
  package let order: Order
  package var revision: UInt64 = 0
  package var phase = Phase.start
  /// The number of the sources that the current phase has completed. The sources are the marked tables that have a target, by OID.
  package var completedSources = 0
  /// The copier's position in the next source, as JSON. Nil at its start.
  package var position: String?
  package var rowsCopied: Int64 = 0
  package var bytesCopied: Int64 = 0
  package var rowsCompared: Int64 = 0
  package var hold: Hold
  package var delay: Delay?
  /// Once this is set, the job only cleans up.
  package var ending: Ending?
  /// In microseconds since 1970.
  package let startedAt: Int64
  package var updatedAt: Int64
  /// Set when nothing of the job is left but its result.
  package var finishedAt: Int64?

  package init(id: OID, _ order: Order, hold: Hold, at time: Int64) {
    self.id = id
    self.order = order
    self.hold = hold
    startedAt = time
    updatedAt = time
  }

  package var isFinished: Bool { finishedAt != nil }

  /// Whether the job has reached the place at which the user wants it to pause.
  package var isHeld: Bool {
    guard ending == nil else { return false }
    if let first = hold.beforePhase, phase >= first { return true }
    guard let rows = hold.afterRows else { return false }
    return phase != .start && rowsCopied >= rows
  }

  /// `request`, `retention` or `space`. Nil unless the job is paused.
  package var pauseReason: String? {
    if isHeld { return "request" }
    guard ending == nil, let delay, delay.cause != .retries else { return nil }
    return delay.cause.rawValue
  }

  package var state: State {
    switch ending {
    case nil: pauseReason != nil ? .paused : phase == .start ? .queued : .running
    case .done?: .done
    case .cancelled?: isFinished ? .cancelled : .cancelling
    case .failed?: isFinished ? .failed : .cancelling
    }
  }

  /// Why the job has failed or was cancelled.
  package var failure: Failure? {
    switch ending {
    case .cancelled(let failure)?, .failed(let failure)?: failure
    case .done?, nil: nil
    }
  }

  /// Whether a role may see, pause, resume and cancel the job.
  package func isManaged(by principal: Principal, in database: DatabaseDescriptor) -> Bool {
    principal.inherits(order.role) || order.tableOwners.allSatisfy { principal.inherits($0, in: database.oid) }
  }
}

extension RewriteRequest {
  /// The name of the command of `fscluster`.
  package var kind: String {
    switch self {
    case .alter: "rewrite"
    case .distribute: "distribute"
    case .undistribute: "undistribute"
    case .splitGroup: "split-group"
    case .isolate: "isolate"
    }
  }
}
