import FSPrimitives
import FSStore
import FSTables

/// Makes a read wait for its missing pages, or for a later turn after it has yielded, and accounts for the attempt that follows.
///
/// Invariants:
/// - A read that is retried continues where it was (`ReadProgressAudit`).
/// - Only a background task renews the budget of a shard's `VersionSearches`, so the turn's budget accounts for all their steps.
final class ReadRetries {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let router: RequestRouter
  private let audit: ReadProgressAudit?

  /// The steps along a version chain that cost as much as reading one row for a transaction.
  private static let searchStepsPerRow = 8

  init(lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, router: RequestRouter) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.router = router
    audit = ReadProgressAudit(store: lane.store, router: router)
  }

  /// Parks a read that has thrown `missing`. After a yield, `attempt` runs from the task queue. Otherwise the read is retried by the
  /// receiver of its page.
  func wait(for missing: PageMissing, _ handle: RequestHandle, attempt: @escaping () -> Void) {
    let shard = router.requests[handle]?.shard ?? lane.system.shard
    let ahead = lane.store.takeReadAhead()
    if !missing.isYield { pageLoader.load(missing, for: .shard(shard)) }
    for page in ahead { pageLoader.load(page, for: .shard(shard)) }
    guard !missing.isYield else { return continueSearch(of: handle, in: shard, attempt) }
    // Pages arrive roughly in order. Waiting for the last one makes the read run once per group of pages, not per page.
    let awaited = (ahead.last ?? missing).page
    router.setStage(.waitingForPage(awaited), of: handle)
    pageLoader.add(handle, to: awaited)
  }

  /// Runs the next attempt of a read that has waited.
  func retry(_ handle: RequestHandle, attempt: () -> Void) {
    guard let audit else { return attempt() }
    audit.observe(handle, attempt: attempt)
  }

  private func continueSearch(of handle: RequestHandle, in shard: ShardID, _ attempt: @escaping () -> Void) {
    let stage = RequestStage.waitingForTurn(isReadable: true)
    router.setStage(stage, of: handle)
    lane.tasks.inBackground { [self] in
      guard router.requests[handle]?.stage == stage else { return }
      replicaSet.replica(shard)?.machine.versionSearches?.renewBudget()
      retry(handle, attempt: attempt)
      lane.budget.spend(rows: VersionSearches.budgetSteps / Self.searchStepsPerRow)
    }
  }

  func checkInvariants() { audit?.checkInvariants() }
}
