import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Thrown when a statement was planned with a catalog that has changed. The session plans it again.
struct StaleCatalog: Error {}

/// A session's handle on one transaction of the node.
///
/// Every request wakes another thread, so calls whose results are not needed wait for the next request.
///
/// Invariant: if a deferred call fails, the transaction can only be rolled back.
final class StorageTransaction {
  private unowned let session: SessionState
  private let slot: SessionRequest.Slot
  let isolation: Isolation
  private(set) var beginTimestamp: Timestamp?
  /// Writes and savepoints of statements that have already succeeded.
  private var deferred: [SessionCall] = []
  private var deferredBytes = 0
  /// Calls that must precede the current statement's next read.
  private var preconditions: [SessionCall] = []
  private var needsSnapshot = false
  private var mustCommit = false
  private var failure: SQLError?

  private static let ended = SQLError(.inFailedTransaction, "the transaction has been rolled back")
  private static let deferredBytesMax = 256 << 10

  init(_ slot: SessionRequest.Slot, isolation: Isolation, _ session: SessionState) {
    (self.slot, self.isolation, self.session) = (slot, isolation, session)
  }

  var hasPreconditions: Bool { !preconditions.isEmpty }

  /// At read committed, makes the next read take a new snapshot. Drops the preconditions of the previous statement.
  func beginStatement() { (needsSnapshot, preconditions) = (isolation == .readCommitted, []) }

  /// Makes the next request throw `StaleCatalog` unless a row of the catalog is unchanged.
  func expect(_ key: [UInt8], row: [UInt8]?, locks: Bool) {
    preconditions.append(.expect(key, row: row, locks: locks))
    mustCommit = mustCommit || locks
  }

  func addDeferred(_ call: SessionCall, bytes: Int = 256) throws {
    deferred.append(call)
    deferredBytes += bytes
    if deferredBytes > Self.deferredBytesMax { try execute([], takesSnapshot: false) }
  }

  /// Executes calls after the deferred ones, and returns their results.
  @discardableResult
  func execute(_ calls: [SessionCall], takesSnapshot: Bool = true) throws -> [SessionResult] {
    if let failure { throw failure }
    let essential = (beginTimestamp == nil ? [SessionCall.begin(isolation, user: session.user)] : []) + deferred
    let refreshes = needsSnapshot && takesSnapshot
    let prefix = essential + (refreshes && beginTimestamp != nil ? [.takeSnapshot] : []) + preconditions
    let reply = session.send(SessionRequest(slot, prefix + calls))
    if case .began(let timestamp)? = reply.results.first { beginTimestamp = timestamp }
    (deferred, deferredBytes) = ([], 0)
    if reply.results.count >= prefix.count { (needsSnapshot, preconditions) = (needsSnapshot && !refreshes, []) }
    guard let cause = reply.failure else { return Array(reply.results.dropFirst(prefix.count)) }
    let error = session.error(for: cause)
    if reply.results.count < essential.count { failure = SQLError(error) }
    throw error
  }

  func get(_ keys: [[UInt8]]) throws -> [[UInt8]?] { try rows(keys) { .get($0) } }

  /// Locks rows and returns their latest versions.
  func lock(_ keys: [[UInt8]], _ lock: SessionLock) throws -> [[UInt8]?] {
    mustCommit = true
    return try rows(keys) { .lock($0, lock) }
  }

  /// Divides a call whose rows are too large for one reply.
  private func rows(_ keys: [[UInt8]], _ call: ([[UInt8]]) -> SessionCall) throws -> [[UInt8]?] {
    guard !keys.isEmpty else { return [] }
    do { return try execute([call(keys)])[0].rows } catch let error as SQLError
      where error.state == .programLimitExceeded && keys.count > 8
    {
      return try rows(Array(keys[..<(keys.count / 2)]), call) + rows(Array(keys[(keys.count / 2)...]), call)
    }
  }

  /// Calls `visit` with each page of a range.
  func scan(_ range: KeyRange, _ validation: ReadValidation, visit: ([KeyedRow]) throws -> Void) throws {
    var rest: KeyRange? = range
    while let range = rest {
      try session.checkInterrupt()
      let page = try execute([.scan(range, limit: Batch.sizeMax, validation)])[0].page
      rest = page.rest
      try visit(page.rows)
    }
  }

  /// Writes rows that are locked for update.
  func write(_ changes: [(key: [UInt8], row: [UInt8]?)]) throws {
    guard !changes.isEmpty else { return }
    try addDeferred(.write(changes), bytes: changes.reduce(0) { $0 + $1.key.count + ($1.row?.count ?? 0) + 64 })
  }

  func rollBack(toSavepoint name: String) throws {
    preconditions = []
    try execute([.rollBackTo(savepoint: name)], takesSnapshot: false)
  }

  /// Throws 40003 if the outcome is unknown. After any other error, the transaction was rolled back.
  func commit() throws {
    if let failure { throw failure }
    preconditions = []
    // Without locks or writes, there is nothing to validate.
    guard mustCommit else { return rollBack() }
    try execute([.commit], takesSnapshot: false)
    beginTimestamp = nil
  }

  func rollBack() {
    if beginTimestamp.take() != nil { session.host.rollBack(slot) }
    failure = failure ?? Self.ended
  }
}

extension SessionResult {
  var rows: [[UInt8]?] { if case .rows(let rows) = self { rows } else { preconditionFailure("the call returns rows") } }

  var page: (rows: [KeyedRow], rest: KeyRange?) {
    if case .page(let rows, let rest) = self { (rows, rest) } else { preconditionFailure("the call returns a page") }
  }
}

extension SQLError {
  /// Translates an error of the node. Only a commit can have an unknown outcome.
  init(_ problem: Problem) {
    let (state, message): (SQLState, String) =
      switch problem.code {
      case .outcomeUnknown: (.statementCompletionUnknown, "the outcome of the commit is unknown")
      case .serializationFailure, .conflict:
        (.serializationFailure, "could not serialize access due to concurrent update")
      case .tableNotFound: (.serializationFailure, "a table was dropped or rewritten concurrently")
      case .deadlock: (.deadlockDetected, "deadlock detected")
      case .transactionExpired, .transactionNotFound, .transactionFinished:
        (.serializationFailure, "the transaction was aborted")
      case .noQuorum, .notReady, .deadlineExceeded, .wrongNode: (.serializationFailure, "a shard is unavailable")
      case .snapshotTooOld: (.snapshotTooOld, "snapshot too old")
      case .standby: (.readOnlyTransaction, "cannot write to a standby cluster")
      case .diskFull: (.diskFull, "the disk is full")
      case .overloaded: (.insufficientResources, "the node is overloaded")
      case .tooLarge: (.programLimitExceeded, "a limit was exceeded")
      case .draining: (.adminShutdown, "terminating connection because the node is shutting down")
      default: (.internalError, problem.code.title)
      }
    self.init(state, message, detail: problem.detail)
    if state == .statementCompletionUnknown {
      hint = "Check whether the changes are present before running the transaction again."
    }
    if state == .adminShutdown { severity = .fatal }
  }
}
