import FSAPI
import FSPrimitives
import FSStore

/// Borrows the space for a lane's page file from its node's pool, and repays what the lane no longer needs.
///
/// The lane wants to hold these pages, and one growth step more:
///
///     live and pending free    the trees, and what the two superblocks still reference
///     unapplied                the estimate for the commands that are in the log
///     free                     the reserves for writes, deletes and checkpoints, or the need of the largest command
///
/// The store counts the rest of the pool as free space too. That is safe because the lane borrows before each decision
/// about space: afterwards it either holds all of the above, or the pool is empty. A write is thus rejected only if the
/// whole node lacks space, and two lanes never count on the same page for their reserves or their unapplied commands. Only
/// the worst case of a very large command is not held in full, as long as the pool has twice that.
///
/// Invariants:
/// - The lane holds at least its minimum and its file, including a truncation that has not completed.
/// - The file grows only into pages that the lane holds.
package final class DiskLoan {
  private let lane: Lane
  private let store: Store
  private let pool: (any DiskPool)?
  /// What the lane never repays: enough for its reserves, so that it can always delete and checkpoint.
  private let minimum: Int

  /// False for the only lane of a node, which has no pool.
  let isBorrowing: Bool
  /// When `review` is due. It needs no timer, because the lanes exchange heartbeats.
  private(set) var reviewAt: Instant
  /// As of the last request. Nil unless the lane borrows.
  package private(set) var pooledSpace: PooledSpace?
  /// The part of the store's free space that is not to be used in choosing the size of a command. A command that is cut to fit
  /// would otherwise claim the whole pool, and could not be applied once another lane has borrowed a little.
  private(set) var pagesLeftToOthers = 0
  /// The largest needs of the commands that were admitted since the last review, and of older ones that may be unapplied.
  private var promised = (recent: 0, older: 0)
  private var isFileSystemScarce = false
  /// Whether the lane has taken its reserve for deletes, which it gets once after startup even from an empty pool.
  private var hasReserveForDeletes = false
  private var agingAt = Instant.zero
  private var hasForgottenNeed = false

  private static let reviewInterval = Nanoseconds.milliseconds(100)
  private static let agingInterval = Nanoseconds.seconds(2)
  /// The minimum is at least one of this many parts of the lane's equal part.
  private static let minimumParts = 16
  /// A command is cut to fit into one of this many parts of the pool.
  private static let commandParts = 4
  /// The most that is held for one command while the pool is ample. A load's estimates would otherwise empty the pool.
  private static let promisedMax = 8192

  package init(lane: Lane) {
    self.lane = lane
    store = lane.store
    pool = lane.settings.diskPool
    let (part, reserves) = (Int(store.limits.pagesMax), store.freeSpace.high)
    minimum = min(part, max(reserves + Int(store.limits.growPages), part / Self.minimumParts))
    reviewAt = pool == nil ? .never : .zero
    isBorrowing = pool != nil
    guard isBorrowing else { return }
    let held = UInt32(max(minimum, store.fileDemand.occupied))
    store.setQuota(FileQuota(pagesMax: held, cap: held))
  }

  private var held: Int { Int(store.quota.cap) }

  /// Returns the pages that the lane needs to hold, without a step to grow into.
  private func need(unapplied: Int, commandPages: Int = 0) -> Int {
    let demand = store.fileDemand
    let command = max(commandPages, promised.recent, promised.older)
    return demand.used + unapplied + max(demand.wantedFree, store.freeSpace.low + command)
  }

  /// Borrows if the lane holds less than it needs. `unapplied` is the estimate for the commands in its log, in pages.
  func borrowIfShort(unapplied: Int) {
    let need = need(unapplied: unapplied)
    if need > held { settle(need: need) }
  }

  /// Reads the state of the pool again if a command that needs `commandPages` would have to borrow. Other lanes may have borrowed since
  /// the last request, and a command that is cut to fit the earlier pool would be rejected.
  func refresh(forCommandPages commandPages: Int, unapplied: Int) {
    if need(unapplied: unapplied, commandPages: commandPages) > held { settle(need: need(unapplied: unapplied)) }
  }

  /// Borrows for a command that needs at most `commandPages`, and returns the result of `check`, which decides whether the
  /// command fits. If it does, the lane holds the pages until its log has been applied.
  func admit(commandPages: Int, unapplied: Int, check: () -> Problem?) -> Problem? {
    let isPoolAmple = 2 * commandPages <= Int(store.quota.pagesMax) - held
    let commandPages = isPoolAmple ? min(commandPages, Self.promisedMax) : commandPages
    let (heldBefore, needWithCommand) = (held, need(unapplied: unapplied, commandPages: commandPages))
    if needWithCommand > heldBefore { settle(need: needWithCommand) }
    guard let problem = check() else {
      promised.recent = max(promised.recent, commandPages)
      return nil
    }
    // A client that retries a large batch must not keep the last pages from the other lanes.
    if held > heldBefore { settle(need: need(unapplied: unapplied)) }
    return problem
  }

  /// Reports the lane's use to the pool, and repays its surplus. `fileSystemPages` is the free space of the file system.
  func review(unapplied: Int, isLogApplied: Bool, fileSystemPages: Int) {
    reviewAt = lane.now + Self.reviewInterval
    promised = (recent: 0, older: isLogApplied ? promised.recent : max(promised.recent, promised.older))
    isFileSystemScarce = fileSystemPages < (pooledSpace?.livePages ?? 0) / DiskLedger.scarceParts
    settle(need: need(unapplied: unapplied))
  }

  /// While space is scarce, stops preallocating for large commands that have not recurred. Returns true if the caller must
  /// retry the commands that wait for space.
  ///
  /// Two lanes can each hold half of what their next commands need. Both then repay it, and retry one interval later. The
  /// intervals differ between lanes, so that one of them finds the whole space free.
  func agePreallocation() -> Bool {
    guard isBorrowing, lane.now >= agingAt else { return false }
    let stagger = Nanoseconds(Self.reviewInterval.rawValue * UInt64(lane.settings.me.node.lane.index))
    agingAt = lane.now + Self.agingInterval + stagger
    let mustRetry = hasForgottenNeed
    hasForgottenNeed = !mustRetry && store.quota.isContended && store.forgetOldNeed()
    return mustRetry
  }

  /// Borrows or repays so that the lane holds one growth step more than `need`, and sets the store's quota. The lane keeps up
  /// to two steps more.
  private func settle(need: Int) {
    guard let pool else { preconditionFailure("a lane that borrows has a pool") }
    let (demand, pages, reserves) = (store.fileDemand, store.statistics, store.freeSpace.high)
    let isAdequate = (need...need + 2 * demand.growthStep).contains(held)
    var request = DiskLedger.Request(
      kept: max(minimum, demand.occupied), wanted: isAdequate ? held : need + demand.growthStep)
    if !hasReserveForDeletes, store.knowsUsage {
      let free = store.freeSpace
      request.kept = max(request.kept, pages.livePages + free.lowest + free.high - free.low)
      hasReserveForDeletes = true
    }
    #if PLANTED_BUGS
      if PlantedBug.loanIgnoresFile.isPlanted { request.kept = minimum }
    #endif
    request.live = pages.livePages
    request.committed = max(minimum, pages.livePages + reserves)
    request.unusedInFile = max(0, pages.filePages - pages.livePages - reserves)
    let statement = pool.settle(request)
    // An overdraft lowers the limit for writes, but not that for deletes.
    let reachable = min(max(minimum, statement.held + statement.free), DiskLedger.lanePagesMax)
    var quota = FileQuota(pagesMax: UInt32(reachable), cap: UInt32(statement.held))
    quota.isContended = statement.isScarce || isFileSystemScarce
    #if PLANTED_BUGS
      if PlantedBug.loanIgnoresFile.isPlanted { quota.cap = max(quota.cap, UInt32(demand.occupied)) }
    #endif
    store.setQuota(quota)
    pagesLeftToOthers = max(0, reachable - statement.held) / Self.commandParts * (Self.commandParts - 1)
    pooledSpace = statement.space
  }

  package func checkInvariants() {
    guard isBorrowing else { return precondition(store.quota.pagesMax == store.limits.pagesMax, "a lane has its part") }
    precondition(held >= max(minimum, store.fileDemand.occupied), "a lane holds its minimum and its file")
  }
}
