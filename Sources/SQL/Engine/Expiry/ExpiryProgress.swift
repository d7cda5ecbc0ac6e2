import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSTables

/// One column by which the rows of one stored table expire.
package struct ExpiryTarget: Hashable, Sendable {
  package let database: DatabaseDescriptor
  package let table: OID
  let column: UInt16
}

/// How far the expiry of one target has come. It is only in memory, and losing it costs one pass.
///
/// A *pass* reads the index from its first entry up to the present time, and then keeps following that time:
///
///     index:   │ deleted, or left for the next pass │ due │ not due yet
///                                          position ┘     └ the present
///
/// A row that is locked or cannot be deleted stays before the position. So does a row that is written with a time in the past. The next
/// pass finds both. It begins after a rest in proportion to the time that this one has wasted.
///
/// Many such rows make a pass slow. Each turn of a worker then first *reads ahead*, with a second cursor that follows the present:
///
///     index:   │ left again │ left by earlier passes │ deleted │ due │ not due yet
///                      pass ┘                            ahead ┘     └ the present
///
/// The batch is halved after each failure and doubled after each quick success, which isolates a failing row in a logarithmic number
/// of transactions.
package struct ExpiryProgress: Sendable {
  package struct Failure: Sendable {
    /// The latest SQLSTATE, or the raw value of a `Stop`. The message is not kept, because it can contain the values of rows.
    package var code: String
    fileprivate let firstAt: Instant
    fileprivate var lastAt: Instant

    /// Whether it has outlasted the errors of an election.
    package var isLasting: Bool { lastAt - firstAt >= ExpiryProgress.retryTime }
  }

  /// Why a table has no job. The raw values are those of `GET /v1/diagnostics`.
  package enum Stop: String, Sendable {
    /// A change of owners has removed its expiry column.
    case revoked = "paused"
    case paused = "expiry_paused"
  }

  private struct Cursor {
    /// Nil at the start of the index.
    var position: [UInt8]?
    var batchRows = ExpiryProgress.batchRowsMax
  }

  /// The table's name as users know it, and the role that deletes its rows (`TableOwners`).
  package var name: String
  package var role: String
  /// Nil for a table that is only reported.
  let rule: ExpiryRule?
  /// The stored table of the index.
  let indexStorage: String
  /// Nil if the last complete pass had no error, and there has been none since.
  package private(set) var failure: Failure?
  private(set) var isReadingAhead = false

  private var pass = Cursor()
  /// It has no position while the pass is at the present.
  private var ahead = Cursor()
  /// Nil until the pass has reached the present.
  private var nextPassAt: Instant?
  private var pausedUntil = Instant.zero
  private var wastedTime = Nanoseconds.zero
  private var hasFailedInPass = false

  private static let batchRowsMax = 256
  /// The batch grows only while its transaction is shorter than this, and shrinks otherwise.
  private static let transactionTime = Nanoseconds.milliseconds(500)
  /// The least time before a failed deletion is tried again.
  fileprivate static let retryTime = Nanoseconds.seconds(5)
  private static let restTimeMax = Nanoseconds.seconds(60)
  private static let restPerWastedTime: UInt64 = 10
  /// A pass that has wasted this much is slow.
  private static let slowPassTime = Nanoseconds.seconds(1)

  init(name: String, role: String, rule: ExpiryRule?, indexStorage: String) {
    self.name = name
    self.role = role
    self.rule = rule
    self.indexStorage = indexStorage
  }

  /// Creates the state of a table that is only reported.
  init(stoppedTable name: String, _ stop: Stop) {
    self.init(name: name, role: "", rule: nil, indexStorage: "")
    failure = Failure(code: stop.rawValue, firstAt: .zero, lastAt: .zero + Self.retryTime)
  }

  private var cursor: Cursor {
    get { isReadingAhead ? ahead : pass }
    set { if isReadingAhead { ahead = newValue } else { pass = newValue } }
  }

  var batchRows: Int { cursor.batchRows }
  var isAtStart: Bool { pass.position == nil }

  /// Begins the next pass if its time has come. Returns false if the target is to be left alone for now.
  mutating func wake(at now: Instant) -> Bool {
    isReadingAhead = false
    guard now >= pausedUntil else { return false }
    guard let nextPassAt, now >= nextPassAt else { return true }
    if ahead.position == nil { ahead.position = pass.position }
    pass.position = nil
    self.nextPassAt = nil
    wastedTime = .zero
    hasFailedInPass = false
    return true
  }

  /// Returns the part of the due entries that the current cursor has not read, or nil if there is none.
  func unread(of due: KeyRange) -> KeyRange? {
    guard let position = cursor.position else { return due }
    return position.lexicographicallyPrecedes(due.upper) ? KeyRange(lower: position, upper: due.upper) : nil
  }

  // MARK: - Events

  mutating func noteWaste(_ time: Nanoseconds) { wastedTime = wastedTime + time }

  /// The job has seen a change that has made rows due at once.
  mutating func begin(_ wait: ExpiryWait, at now: Instant) {
    pausedUntil = now + .milliseconds(UInt64(wait.milliseconds))
  }

  mutating func beginTurn() { isReadingAhead = ahead.position != nil && wastedTime >= Self.slowPassTime }

  /// No entry ahead is due.
  mutating func returnToPass() { isReadingAhead = false }

  /// The entries before `key` are due. The later ones need not wait for them.
  mutating func noteBacklog(until key: [UInt8]) { if ahead.position == nil { ahead.position = key } }

  /// The entries before `key` have been dealt with.
  mutating func advance(to key: [UInt8]) { cursor.position = key }

  mutating func noteCommit(after time: Nanoseconds) {
    let rows = time < Self.transactionTime ? min(2 * batchRows, Self.batchRowsMax) : max(1, batchRows / 2)
    cursor.batchRows = rows
  }

  /// The deletion of several rows has failed, so the next attempt has only some of them.
  mutating func narrow(from rows: Int) { cursor.batchRows = max(1, rows / 2) }

  /// A row cannot be deleted.
  mutating func noteFailure(_ error: SQLError, at now: Instant) {
    hasFailedInPass = true
    failure = failure ?? Failure(code: error.state.code, firstAt: now, lastAt: now)
    failure?.code = error.state.code
    failure?.lastAt = now
  }

  /// No row can be deleted now.
  package mutating func pause(after error: SQLError, at now: Instant) {
    noteFailure(error, at: now)
    pausedUntil = now + Self.retryTime
  }

  /// No entry is due that the pass has not read.
  mutating func noteCaughtUp(at now: Instant) {
    ahead = Cursor()
    guard nextPassAt == nil else { return }
    if !hasFailedInPass { failure = nil }
    let rest = min(Nanoseconds(Self.restPerWastedTime * wastedTime.rawValue), Self.restTimeMax)
    nextPassAt = now + max(rest, hasFailedInPass ? Self.retryTime : .zero)
  }
}
