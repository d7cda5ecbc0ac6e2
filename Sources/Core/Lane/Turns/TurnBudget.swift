import FSPrimitives
import FSTables

/// The sources of background work. They take turns when the allowance does not suffice for all of them.
package enum BackgroundSource: UInt8, CaseIterable {
  /// The fibers of large SQL statements.
  case statements
  /// The background tasks of `TaskQueue`, such as large requests.
  case tasks
  case sendingSnapshots, receivingSnapshots, splitCopy, reclaiming, compaction, reencryption
}

/// Divides the work of each turn between applying the log, clients and background work (Docs/Decisions/0278).
///
///     guard budget.admits(.compaction) else { return }            // if not, another turn follows at once
///     let count = budget.backgroundStep(of: Self.leavesPerStep)   // smaller while clients are active
///     …
///     budget.spendInBackground(.pages(count))
///
/// Background work has an *allowance* in each turn: an eighth of the budget while clients are active, and all of it otherwise,
/// less what applying has taken. A step is never interrupted. Its excess is a *debt*, which the allowances of later turns repay.
///
/// Invariants:
/// - Small requests never wait for the budget, and every turn can apply at least one command.
/// - The allowance is at least a seventh of the turn's other work, so background work keeps an eighth of a saturated lane.
/// - A source that keeps asking is admitted before any other source is admitted twice in its place.
package final class TurnBudget {
  /// What one turn has done.
  private struct Turn {
    var total = Work.zero
    var background = Work.zero
    var applied = Work.zero
    /// The part of `applied` that was for large commands, or for catching up.
    var appliedInBulk = Work.zero
    // A driver with a clock reports these, which include work that nothing counts.
    var elapsed = Work.zero
    var clientTime = Work.zero
  }

  /// The work of a whole turn.
  package let limit: Work
  /// More work than this in one request or command is large.
  private let smallWorkMax: Work

  @exclusivity(unchecked) private var turn = Turn()
  @exclusivity(unchecked) private var clients = ClientActivity()
  @exclusivity(unchecked) private var debt = Work.zero
  /// The moving average of the work for clients in a turn.
  @exclusivity(unchecked) private var usualClientWork = Work.zero
  /// The sources that have been denied since they were last admitted, one bit for each.
  @exclusivity(unchecked) private var denied: UInt8 = 0
  /// The source that gets this turn's first step. No other is admitted before.
  @exclusivity(unchecked) private var favored: BackgroundSource?
  @exclusivity(unchecked) private var lastFavored = BackgroundSource.statements
  /// The number of turns in a row in which the debt has kept the denied sources waiting.
  @exclusivity(unchecked) private var turnsInDebt = 0
  /// `Turn.background` when the running step began. Nil outside `beginStep` and `endStep`.
  @exclusivity(unchecked) private var stepStart: Work?

  @exclusivity(unchecked) private(set) var isRenewedByDriver = false

  /// Bounds the delay after a step that was far too large, or during which the thread was descheduled.
  private var debtMax: Work { limit * 2 }
  /// Work that cannot wait may add to the debt as fast as it is repaid. A denied source is then admitted after this many turns.
  private static let turnsInDebtMax = 24
  /// A request is not made smaller than this, so that it still counts as large and its overhead stays low.
  static let requestRowsMin = 64

  init(limit: Work) {
    precondition(limit > .zero, "a turn can do some work")
    self.limit = limit
    smallWorkMax = max(limit / 32, .rows(1))
  }

  // MARK: - Clients

  /// Whether a small request has arrived within `ClientActivity.window`.
  package var areClientsActive: Bool { clients.isActive }

  /// For a client that cannot be identified.
  func noteSmallRequest() { clients.noteSmallRequest() }
  func noteLargeRequest(of client: ClientActivity.Client) { clients.noteLargeRequest(of: client) }

  /// Within a step of background work, the request belongs to a large statement.
  func noteSmallRequest(of client: ClientActivity.Client) {
    if stepStart == nil { clients.noteSmallRequest(of: client) } else { clients.noteLargeRequest(of: client) }
  }

  // MARK: - Charging

  /// Everything that this turn has been charged.
  var spent: Work { turn.total }
  var spentInBackground: Work { turn.background }

  func isLarge(_ work: Work) -> Bool { work > smallWorkMax }

  /// Charges the work of one request. It is background work if it is large, or part of a background step.
  func spend(_ work: Work) {
    turn.total += work
    if isLarge(work) || stepStart != nil { turn.background += work }
  }

  package func spend(rows: Int) { spend(.rows(rows)) }

  package func spendInBackground(_ work: Work) {
    turn.total += work
    turn.background += work
  }

  /// Reports the time since the turn began, so that background work keeps its share of work that is not counted.
  package func noteElapsed(_ time: Nanoseconds) { turn.elapsed = min(Work(time), limit * 2) }

  /// Reports time in which the driver has served the input and the small statements of clients.
  package func noteClientTime(_ time: Nanoseconds) { turn.clientTime += Work(time) }

  /// Returns until when the driver may serve clients: to the end of the turn, but for at least half a turn.
  package func clientDeadline(turnBeganAt: Instant, now: Instant) -> Instant {
    max(turnBeganAt + limit.time, now + (limit / 2).time)
  }

  // MARK: - Applying

  /// Whether the turn may apply another command. Applying is never background work, but a series of large commands is spread over
  /// several turns, so that the lane serves its other shards and acknowledges entries in between.
  var allowsApplying: Bool {
    guard turn.applied > .zero else { return true }
    return turn.applied + turn.background < limit && turn.appliedInBulk < stepWork * 2
  }

  func spendOnApplying(_ work: Work, isCatchingUp: Bool) {
    turn.total += work
    turn.applied += work
    if isCatchingUp || isLarge(work) { turn.appliedInBulk += work }
  }

  // MARK: - Background work

  /// The part of a turn that background work and applying share.
  private var share: Work { areClientsActive ? max(limit / 8, Work(units: 1)) : limit }

  private var allowance: Work {
    let otherWork = max(turn.total, turn.elapsed) - turn.background
    return max(share - turn.applied, otherWork / 7, Work(units: 1))
  }
  private var hasAllowance: Bool { debt + turn.background < allowance }

  /// The work that one step should take. Steps grow if clients make the turns long anyway, because most steps need a turn or two
  /// of their own.
  var stepWork: Work { max(share, usualClientWork / 2) }

  /// Returns the size that a step of background work should have now, which is at least 1 and a sixteenth of the full size.
  ///
  /// - Parameter fullSize: The size, in any unit, of a step that takes about a whole turn. It is the result while no clients are active.
  package func backgroundStep(of fullSize: Int) -> Int { backgroundStep(of: fullSize, costing: limit) }

  /// The same for a step whose full size takes `work`.
  package func backgroundStep(of fullSize: Int, costing work: Work) -> Int {
    guard areClientsActive, stepWork < work else { return fullSize }
    return max(1, fullSize / 16, Int(Double(fullSize) * Double(stepWork.units) / Double(work.units)))
  }

  /// The rows of a transaction that one step should handle.
  package var stepRows: Int { stepWork.units }

  /// The rows that one step should take from a transaction's buffer. They fill several requests, which keeps the shard's log busy.
  var bufferRows: Int { stepRows * (areClientsActive ? 2 : 4) }

  /// Returns how many rows one request to a shard should have, if it may have `fullCount`. Both the sender and the shard handle them.
  func requestRows(of fullCount: Int) -> Int {
    areClientsActive ? min(fullCount, max(stepRows / 2, Self.requestRowsMin)) : fullCount
  }

  /// Returns whether a source may take a step now. If not, `hasDeniedWork` requests another turn, in which the source must ask again.
  package func admits(_ source: BackgroundSource) -> Bool {
    guard favored == source || favored == nil && hasAllowance else {
      denied |= source.bit
      return false
    }
    favored = nil
    denied &= ~source.bit
    return true
  }

  /// Whether a source of the node waits for a later turn. The driver itself knows whether statements do.
  package var hasDeniedWork: Bool { (denied | (favored?.bit ?? 0)) & ~BackgroundSource.statements.bit != 0 }

  /// Begins a step that `admits` has allowed. Everything that is charged until `endStep` is background work.
  package func beginStep() {
    precondition(stepStart == nil, "steps of background work do not nest")
    stepStart = turn.background
  }

  /// - Parameter time: The step's duration, if the driver has measured it. It replaces the counted work.
  package func endStep(after time: Nanoseconds? = nil) {
    guard let start = stepStart.take() else { preconditionFailure("only a step that has begun can end") }
    guard let time else { return }
    let correction = start + max(Work(time), Work(units: 1)) - turn.background
    turn.background += correction
    turn.total += correction
  }

  /// Returns whether a request has to wait in the background tasks of `TaskQueue`. The first request of a step never has to.
  func defers(_ work: Work) -> Bool {
    isLarge(work) && stepStart != turn.background && (favored != nil || !hasAllowance)
  }

  func defers(_ request: ShardRequest) -> Bool { defers(request.work) }

  /// Whether a large request that another request is waiting for may run although `defers` it. Such work has two steps of each turn,
  /// which is as much as the clients have of a saturated lane.
  var admitsAwaitedWork: Bool { turn.background < stepWork * 2 }

  // MARK: - Turns

  /// Begins a turn of the driver, which has just looked for input. From the first call on, `.turnEnded` no longer renews the budget,
  /// because a driver may omit that event or send it several times in one turn.
  package func beginTurn(at now: Instant) {
    isRenewedByDriver = true
    renew(at: now)
  }

  /// Ends a turn and begins the next one.
  func renew(at now: Instant) {
    clients.advance(to: now)
    let clientWork = min(max(turn.total - turn.background - turn.appliedInBulk, turn.clientTime), limit)
    usualClientWork += (clientWork - usualClientWork) / 8
    if turn.background > .zero || debt > .zero || denied != 0 || favored != nil { settleBackgroundWork() }
    turn = Turn()
  }

  @inline(never) private func settleBackgroundWork() {
    debt = areClientsActive ? min(max(debt + turn.background - allowance, .zero), debtMax) : .zero
    favored = nil
    turnsInDebt = denied != 0 && debt >= share ? (turnsInDebt + 1) % Self.turnsInDebtMax : 0
    guard denied != 0, turnsInDebt == 0 else { return }
    let sources = BackgroundSource.allCases
    for offset in 1...sources.count {
      let source = sources[(Int(lastFavored.rawValue) + offset) % sources.count]
      guard denied & source.bit != 0 else { continue }
      denied &= ~source.bit
      favored = source
      lastFavored = source
      return
    }
  }
}

extension BackgroundSource {
  fileprivate var bit: UInt8 { 1 << rawValue }
}
