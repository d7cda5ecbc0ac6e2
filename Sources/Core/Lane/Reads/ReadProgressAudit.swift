import FSStore

/// Checks that a read which is retried after a page miss or a yield continues where it was (Docs/Decisions/0281).
///
/// It compares the leaves that consecutive attempts of one request have read before they had to stop. Some repetition is normal,
/// because each attempt finds its position again. A loop that starts again repeats more leaves with each attempt. The number of
/// attempts is not limited, so injected misses and small caches raise no alarm.
///
/// It exists only if the store traces its leaves, as in the simulator.
///
/// Invariant: at most `restartsMax` attempts of a read repeat more than `repeatedLeavesMax` leaves and then stop again.
final class ReadProgressAudit {
  private struct Attempts {
    /// The leaves of the last attempt.
    var leaves: Set<PageID> = []
    var restarts = 0
  }

  private static let repeatedLeavesMax = 32
  /// A read with several bounded passes repeats its first pass once for each page on the paths to the later ones.
  private static let restartsMax = 16
  /// The size from which the requests that have timed out are removed.
  private static let waitingMax = 256

  private let store: Store
  private let router: RequestRouter
  /// Iterated only where the order does not matter.
  private var waiting: [RequestHandle: Attempts] = [:]
  private var mostRestarts = 0

  init?(store: Store, router: RequestRouter) {
    guard store.limits.tracesLeaves else { return nil }
    self.store = store
    self.router = router
  }

  /// Runs one more attempt of a read that has waited.
  func observe(_ handle: RequestHandle, attempt: () -> Void) {
    let leaves = store.leavesRead(by: attempt)
    var attempts = waiting.removeValue(forKey: handle) ?? Attempts()
    switch router.requests[handle]?.stage {
    case .waitingForPage?, .waitingForTurn?: break
    default: return
    }
    if leaves.intersection(attempts.leaves).count > Self.repeatedLeavesMax { attempts.restarts += 1 }
    attempts.leaves = leaves
    mostRestarts = max(mostRestarts, attempts.restarts)
    if waiting.count >= Self.waitingMax { waiting = waiting.filter { router.requests[$0.key] != nil } }
    waiting[handle] = attempts
  }

  func checkInvariants() {
    precondition(mostRestarts <= Self.restartsMax, "a read that is retried after a miss continues where it was")
  }
}
