import FSPrimitives
import FSSQLTypes

/// Decides when a client's statement has to stop: at a deadline, when the client cancels it, or when the session ends.
///
/// As in PostgreSQL, the statements that run inside a client's statement share its start time and its deadline.
///
/// The transaction has a deadline of its own, from `transaction_timeout`. It also runs between statements, and ends the session.
/// Every wait of a statement is limited by the earlier of the two.
///
/// It also counts the statement's work for the host (`WorkCounter`). A loop that checks for interrupts is thereby counted.
package final class StatementTimer {
  /// What `endScope` restores.
  package struct OuterScope {
    fileprivate let needsWorker: Bool
    fileprivate let memoryBytes: Int
  }

  private unowned(unsafe) let host: any SessionHost
  private let memory: MemoryAccount
  /// The start of the client's current or most recent statement, in microseconds since 2000.
  package private(set) var startTime: Int64 = 0
  private var statementDeadline = Instant.never
  /// `never` between transactions, and once the transaction has failed or its commit has been requested.
  package private(set) var transactionDeadline = Instant.never
  /// False while the transactions that begin are not the client's, as in a replication command.
  var limitsNewTransactions = true
  private var stepsUntilCheck = 0
  /// Zero once the statement has handled a value on which a single step can take long.
  private var checkInterval = StatementTimer.stepsBetweenChecks

  /// The work that has not been reported to the host.
  private var unreportedWork = 0
  private var unreportedCalls = 0
  /// Whether the statement has handled a value that is too large for the lane.
  private var hasLargeValue = false
  /// Whether the statement has called `leaveLane`.
  private var hasLeftLane = false
  /// The session's memory when the innermost scope began.
  private var outerMemoryBytes = 0
  /// What a unit of work counts, given the statement's largest value.
  private var weight = 1

  private static var turnTimeMax: Nanoseconds { .milliseconds(250) }
  private static let stepsBetweenChecks = 32
  private static let workOfCheck = 16
  private static let unreportedWorkMax = 256
  /// A single step on a larger value may take too long for the event loop.
  private static let laneValueBytesMax = 64 << 10
  /// Freeing memory is not counted, so short calls do not keep a scope with more than this on the lane.
  private static let laneMemoryBytesMax = 8 << 20
  /// A library can spend so long on a larger value that each step has to check for interrupts.
  private static let slowValueBytes = 256 << 10

  init(_ host: any SessionHost, _ memory: MemoryAccount) {
    self.host = host
    self.memory = memory
  }

  /// `time` is in microseconds since 2000. Without a timeout, the statement has no deadline.
  func start(at time: Int64, timeout: Nanoseconds?) {
    startTime = time
    weight = 1
    statementDeadline = timeout.map { host.now + $0 } ?? .never
  }

  package func stop() {
    statementDeadline = .never
    hasLargeValue = false
    hasLeftLane = false
    weight = 1
    checkInterval = Self.stepsBetweenChecks
    memory.releaseTransient()
  }

  // MARK: - The transaction's deadline

  /// Called when a transaction begins. Without a timeout, it has no deadline.
  @inline(__always) func startTransaction(timeout: Nanoseconds?) {
    transactionDeadline = .never
    if let timeout, limitsNewTransactions { transactionDeadline = host.now + timeout }
  }

  /// Called when the setting changes within a transaction. As in PostgreSQL, a timer that is running can be stopped, but not reset.
  func changeTransactionTimeout(to timeout: Nanoseconds?) {
    if timeout == nil || transactionDeadline == .never { startTransaction(timeout: timeout) }
  }

  /// Gives a transaction that the session retries by itself the deadline of the previous attempt.
  func continueTransaction(until deadline: Instant) { transactionDeadline = deadline }

  @inline(__always) func stopTransaction() { transactionDeadline = .never }

  /// Throws 25P04 if the transaction has exceeded its time.
  @inline(__always) func checkTransaction() throws {
    if transactionDeadline != .never, host.now >= transactionDeadline { throw SQLError.transactionTimedOut }
  }

  // MARK: - Interruptions

  @inline(__always) private var deadline: Instant { min(statementDeadline, transactionDeadline) }

  /// The time until the earlier deadline, or nil if there is none.
  var remaining: Nanoseconds? { deadline == .never ? nil : deadline - host.now }

  /// The error with which the statement has to stop, or nil if it may continue.
  var interruption: SQLError? {
    switch host.interruption {
    case .cancelled: SQLError(.queryCanceled, "canceling statement due to user request")
    case .terminated: .terminated
    case nil: deadline == .never ? nil : timeout(at: host.now)
    }
  }

  /// Like `interruption`, after the node has reported that a request's time is over. The node counts `remaining` from the start of
  /// its turn, so it can do that slightly early. A plain timeout would then let the session outlive its transaction's deadline.
  var interruptionAfterLateRequest: SQLError? {
    if let interruption { return interruption }
    let isDue = transactionDeadline <= statementDeadline && transactionDeadline - host.now <= Self.turnTimeMax
    return isDue ? .transactionTimedOut : nil
  }

  private func timeout(at now: Instant) -> SQLError? {
    if now >= transactionDeadline { return .transactionTimedOut }
    return now >= statementDeadline ? SQLError(.queryCanceled, "canceling statement due to statement timeout") : nil
  }

  /// Throws 57014, 57P01 or 25P04 if the statement has to stop.
  func check() throws {
    charge(work: Self.workOfCheck)
    guard host.interruption != nil || deadline != .never else { return }
    if let interruption { throw interruption }
  }

  /// Like `check`, for loops whose steps are short.
  func checkOccasionally() throws {
    stepsUntilCheck -= 1
    guard stepsUntilCheck < 0 else { return }
    stepsUntilCheck = checkInterval
    charge(work: Self.stepsBetweenChecks - Self.workOfCheck)
    try check()
  }

  // MARK: - Work

  func charge(work: Int) {
    unreportedWork += work * weight
    if unreportedWork >= Self.unreportedWorkMax { report() }
  }

  /// Like `charge`, after a direct call for a few rows.
  func chargeShortCall(work: Int) {
    unreportedCalls += 1
    charge(work: work)
  }

  @inline(never) private func report() {
    if case let calls = exchange(&unreportedCalls, with: 0), calls > 0, fitsLane { host.count(shortCalls: calls) }
    host.charge(work: exchange(&unreportedWork, with: 0))
  }

  /// Whether short calls may keep the session on the lane, or bring it back.
  var fitsLane: Bool { memory.used - outerMemoryBytes <= Self.laneMemoryBytesMax }

  func noteValue(bytes: Int) {
    guard bytes <= Self.laneValueBytesMax else {
      if bytes > Self.slowValueBytes {
        checkInterval = 0
        stepsUntilCheck = 0
      }
      hasLargeValue = true
      return host.leaveLane()
    }
    weight = max(weight, 1 + bytes / SQLLimits.smallValueBytes)
  }

  /// Returns how many units of work may pass between two checks, given the largest value that has been noted. On the lane, they
  /// must be a small part of a slice. On a worker, they only delay an interruption.
  package static func uncheckedWorkMax(valueBytes: Int) -> Int {
    valueBytes <= laneValueBytesMax ? laneValueBytesMax / max(valueBytes, 1 << 10) : (16 << 20) / valueBytes
  }

  func leaveLane() {
    hasLeftLane = true
    host.leaveLane()
  }

  /// Begins a part of the statement that decides by itself whether it needs a worker, such as a routine or a nested statement. An
  /// earlier `leaveLane` has no effect until `endScope`. The part must report the large values that it is given.
  package func beginScope() -> OuterScope {
    OuterScope(needsWorker: host.releaseWorker(), memoryBytes: exchange(&outerMemoryBytes, with: memory.used))
  }

  /// Ends the effect of `leaveLane` within the scope, unless the caller may have received a large value or a temporary file.
  package func endScope(_ outer: OuterScope) {
    outerMemoryBytes = outer.memoryBytes
    if outer.needsWorker { return host.leaveLane() }
    if hasLeftLane, !hasLargeValue, memory.temporaryFiles.isEmpty { _ = host.releaseWorker() }
  }

  /// Runs work that is not counted on a worker. The rest of the statement may return to the lane.
  package func onWorker<Result>(_ body: () throws -> Result) rethrows -> Result {
    let outer = beginScope()
    defer { endScope(outer) }
    leaveLane()
    return try body()
  }

  /// Waits for this long. Throws as `check` does, as soon as the statement has to stop.
  package func sleep(_ duration: Nanoseconds) throws {
    let end = host.now + duration
    while host.now < end {
      try check()
      host.sleep(min(end, deadline) - host.now)
    }
    try check()
  }
}

extension SQLError {
  package static let transactionTimedOut = SQLError(
    .transactionTimeout, "terminating connection due to transaction timeout"
  ).with(severity: .fatal)
}
