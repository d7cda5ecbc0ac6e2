import DequeModule
import FSPrimitives
import FSStore
import FSTables

/// The state of `BulkPacer` for a shard that this lane leads, while large work is using it.
final class BulkQueue {
  /// A request whose command is not proposed yet.
  struct Waiter {
    let handle: RequestHandle
    let transaction: TransactionID
    /// The pages that were last requested for it.
    var pages: [PageID] = []
    /// Whether no further page is needed once those have arrived.
    var hasAllPages = false
    var readRounds = 0
    /// The number of its entries for which the pages were loaded.
    var countMax = Int.max

    init(_ handle: RequestHandle, of transaction: TransactionID) {
      self.handle = handle
      self.transaction = transaction
    }
  }

  /// The transactions take turns. Only the first waiters, for which the window has places, load their pages.
  var waiters: [Waiter] = []
  /// For each admitted command that may be unapplied, the number of its batch (`ReplicaProposals.finishedBatches`).
  var batches: Deque<UInt64> = []
  /// When the last command of a transaction was admitted, and the last one of the leader's own series. While the window is closed,
  /// each of the two has its own rare exceptions, so that the work that frees space does not wait for the work that fills it.
  var lastAdmittedAt = Instant.zero
  var seriesAdmittedAt = Instant.zero
  /// The transaction of the last admitted command. Its last few intents are paced like the others.
  var lastTransaction: TransactionID?
  var waitCredit: WaitCredit

  init(at now: Instant) { waitCredit = WaitCredit(at: now) }

  /// Adds a request, unless it is waiting already. The nth waiter of a transaction precedes the later ones of all others, so a load
  /// with eight requests delays another transaction by one command.
  func add(_ handle: RequestHandle, of transaction: TransactionID) {
    guard !waiters.contains(where: { $0.handle == handle }) else { return }
    let round = waiters.count { $0.transaction == transaction }
    // Never iterated.
    var rounds: [TransactionID: Int] = [:]
    var position = 0
    for (index, waiter) in waiters.enumerated() {
      if rounds[waiter.transaction, default: 0] <= round { position = index + 1 }
      rounds[waiter.transaction, default: 0] += 1
    }
    waiters.insert(Waiter(handle, of: transaction), at: position)
  }

  /// Returns the number of transactions that have waiters, but at most `limit`.
  func countTransactions(upTo limit: Int) -> Int {
    var seen: [TransactionID] = []
    for waiter in waiters where seen.count < limit && !seen.contains(waiter.transaction) {
      seen.append(waiter.transaction)
    }
    return seen.count
  }
}

/// Limits how long large work waits for a follower that the majority does not need: for 200 ms at a time, and for half of the time in
/// the long run. It is a token bucket that fills while the work runs, and drains while it waits.
struct WaitCredit {
  private static let creditMax: Int64 = 200_000_000

  /// In nanoseconds. It is negative after a wait that was noticed late.
  private var credit = creditMax
  private var isWaiting = false
  private var updatedAt: Instant

  init(at now: Instant) { updatedAt = now }

  /// Returns whether the work waits from now until the next call.
  mutating func waits(if isFollowerLagging: Bool, at now: Instant) -> Bool {
    let elapsed = Int64(clamping: (now - updatedAt).rawValue)
    updatedAt = now
    credit = isWaiting ? max(credit - elapsed, -Self.creditMax) : min(credit + elapsed, Self.creditMax)
    isWaiting = isFollowerLagging && credit > 0
    return isWaiting
  }
}
