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
/// A row that is locked or cannot be deleted stays before the position, where it delays no other row. So does a row that is written
/// with a time in the past. The next pass finds both. It begins after a rest in proportion to the time that this one has wasted.
///
/// The batch is halved after each failure and doubled after each quick success, which isolates a failing row in a logarithmic number
/// of transactions.
package struct ExpiryProgress: Sendable {
  package struct Failure: Sendable {
    /// The latest SQLSTATE, or `paused`. The message is not kept, because it can contain the values of rows.
    package var code: String
    fileprivate let firstAt: Instant
    fileprivate var lastAt: Instant

    /// Whether it has outlasted the errors of an election.
    package var isLasting: Bool { lastAt - firstAt >= ExpiryProgress.retryTime }
  }

  /// The table's name as users know it, and the role that deletes its rows (`TableOwners`).
  package var name: String
  package var role: String
  /// The stored table of the index.
  let indexStorage: String
  /// Nil if the last complete pass had no error, and there has been none since.
  package private(set) var failure: Failure?
  private(set) var batchRows = Self.batchRowsMax

  /// Nil at the start of a pass.
  private var position: [UInt8]?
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

  init(name: String, role: String, indexStorage: String) {
    self.name = name
    self.role = role
    self.indexStorage = indexStorage
  }

  /// Creates the state of a table whose expiry a change of owners has paused. It is only reported.
  init(pausedTable name: String) {
    self.init(name: name, role: "", indexStorage: "")
    failure = Failure(code: "paused", firstAt: .zero, lastAt: .zero + Self.retryTime)
  }

  var isAtStart: Bool { position == nil }

  /// Begins the next pass if its time has come. Returns false if the target is to be left alone for now.
  mutating func wake(at now: Instant) -> Bool {
    guard now >= pausedUntil else { return false }
    guard let nextPassAt, now >= nextPassAt else { return true }
    position = nil
    self.nextPassAt = nil
    wastedTime = .zero
    hasFailedInPass = false
    return true
  }

  /// Returns the part of the due entries that the pass has not read, or nil if there is none.
  func unread(of due: KeyRange) -> KeyRange? {
    guard let position else { return due }
    return position.lexicographicallyPrecedes(due.upper) ? KeyRange(lower: position, upper: due.upper) : nil
  }

  // MARK: - Events

  mutating func noteWaste(_ time: Nanoseconds) { wastedTime = wastedTime + time }

  /// The entries before `key` have been dealt with.
  mutating func advance(to key: [UInt8]) { position = key }

  mutating func noteCommit(after time: Nanoseconds) {
    batchRows = time < Self.transactionTime ? min(2 * batchRows, Self.batchRowsMax) : max(1, batchRows / 2)
  }

  /// The deletion of several rows has failed, so the next attempt has only some of them.
  mutating func narrow(from rows: Int) { batchRows = max(1, rows / 2) }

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

  /// No unread entry is due.
  mutating func noteCaughtUp(at now: Instant) {
    guard nextPassAt == nil else { return }
    if !hasFailedInPass { failure = nil }
    let rest = min(Nanoseconds(Self.restPerWastedTime * wastedTime.rawValue), Self.restTimeMax)
    nextPassAt = now + max(rest, hasFailedInPass ? Self.retryTime : .zero)
  }
}
