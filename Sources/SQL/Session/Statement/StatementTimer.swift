import FSPrimitives
import FSSQLTypes

/// Decides when a client's statement has to stop: at its deadline, when the client cancels it, or when the session ends.
///
/// As in PostgreSQL, the statements that run inside a client's statement share its start time and its deadline.
///
/// It also counts the statement's work for the host (`WorkCounter`). A loop that checks for interrupts is thereby counted.
package final class StatementTimer {
  private unowned(unsafe) let host: any SessionHost
  private let memory: MemoryAccount
  /// The start of the client's current or most recent statement, in microseconds since 2000.
  package private(set) var startTime: Int64 = 0
  private var deadline: Instant?
  private var stepsUntilCheck = 0
  /// Zero once the statement has handled a value on which a single step can take long.
  private var checkInterval = StatementTimer.stepsBetweenChecks

  /// The work that has not been reported to the host.
  private var unreportedWork = 0
  /// What a unit of work counts, given the statement's largest value.
  private var weight = 1

  private static let stepsBetweenChecks = 32
  private static let workOfCheck = 16
  private static let unreportedWorkMax = 256
  /// A single step on a larger value may take too long for the event loop.
  private static let laneValueBytesMax = 64 << 10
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
    deadline = timeout.map { host.now + $0 }
  }

  package func stop() {
    deadline = nil
    weight = 1
    checkInterval = Self.stepsBetweenChecks
    memory.releaseTransient()
  }

  /// The time until the deadline, or nil if there is none.
  var remaining: Nanoseconds? { deadline.map { $0 - host.now } }

  /// The error with which the statement has to stop, or nil if it may continue.
  var interruption: SQLError? {
    switch host.interruption {
    case .cancelled: SQLError(.queryCanceled, "canceling statement due to user request")
    case .terminated: .terminated
    case nil:
      deadline.flatMap {
        host.now >= $0 ? SQLError(.queryCanceled, "canceling statement due to statement timeout") : nil
      }
    }
  }

  /// Throws 57014 or 57P01 if the statement has to stop.
  func check() throws {
    charge(work: Self.workOfCheck)
    guard host.interruption != nil || deadline != nil else { return }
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

  func charge(work: Int) {
    unreportedWork += work * weight
    if unreportedWork >= Self.unreportedWorkMax { host.charge(work: exchange(&unreportedWork, with: 0)) }
  }

  func noteValue(bytes: Int) {
    guard bytes <= Self.laneValueBytesMax else {
      if bytes > Self.slowValueBytes {
        checkInterval = 0
        stepsUntilCheck = 0
      }
      return host.leaveLane()
    }
    weight = max(weight, 1 + bytes / SQLLimits.smallValueBytes)
  }

  func leaveLane() { host.leaveLane() }

  /// Waits for this long. Throws as `check` does, as soon as the statement has to stop.
  package func sleep(_ duration: Nanoseconds) throws {
    let end = host.now + duration
    while host.now < end {
      try check()
      host.sleep(min(end, deadline ?? end) - host.now)
    }
    try check()
  }
}
