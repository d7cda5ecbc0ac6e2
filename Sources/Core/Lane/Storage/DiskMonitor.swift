import FSJournal
import FSPrimitives
import FSRaft
import FSStore

/// Measures how long the leader's disk takes to persist entries that are already durable on a majority.
///
/// Such entries commit without the leader's own write, so at first a slow disk delays no request. But everything that
/// waits for the disk stays in memory, until the leader has to reject writes. Leadership should move before that
/// happens.
struct DiskLag {
  /// The disk counts as slow if the mean wait reaches `meanMax` or a single wait reaches `waitMax`.
  static let meanMax = Nanoseconds.milliseconds(50)
  static let waitMax = Nanoseconds.milliseconds(500)

  private struct Wait {
    /// The commit index when the wait began.
    let index: LogIndex
    let since: Instant
  }

  private var wait: Wait?
  private var durable = LogIndex.zero
  /// Tracks the page read that blocks applying. There may be no further entry that would reveal the slow disk.
  var applying = Stall<PageID>()
  /// The exponential moving average of the waits. The newest has a weight of 1/8.
  private(set) var mean = Nanoseconds.zero

  /// Records the current indexes. Returns true if leadership should be transferred.
  mutating func observe(committed: LogIndex, durable: LogIndex, now: Instant) -> Bool {
    if let begun = wait, durable >= begun.index {
      count(now - begun.since)
      wait = nil
    } else if wait == nil, durable > self.durable {
      count(.zero)
    }
    self.durable = durable
    if wait == nil, committed > durable { wait = Wait(index: committed, since: now) }
    if let begun = wait, now - begun.since >= Self.waitMax { return true }
    return mean >= Self.meanMax
  }

  private mutating func count(_ time: Nanoseconds) {
    mean = Nanoseconds((mean.rawValue * 7 + time.rawValue) / 8)
  }
}

/// Detects that a wait for the same thing does not end.
struct Stall<Awaited: Equatable> {
  private var awaited: Awaited?
  private(set) var since = Instant.zero

  /// Records what is awaited now. Returns true once for each `DiskLag.waitMax` that the same wait lasts.
  mutating func observe(awaiting new: Awaited?, now: Instant) -> Bool {
    if new != awaited { (awaited, since) = (new, now) }
    guard new != nil, now - since >= DiskLag.waitMax else { return false }
    since = now
    return true
  }
}

/// Tracks whether disk reads still complete.
///
/// A long queue that advances is not a stall, because another leader would get the same load. Neither is a single
/// hanging page while other reads complete, unless it blocks applying; requests for its rows time out.
struct ReadStalls {
  fileprivate var pages = Stall<UInt64>()
  fileprivate var log = Stall<ReadID>()
}

/// Detects a slow or hanging disk and moves leadership away from it.
///
/// It owns `Replica.diskLag`.
///
/// Invariant: no stall begins in the future.
package final class DiskMonitor {
  private let lane: Lane
  private let journal: Journal
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let leadership: LeadershipTransfer

  private var readStalls = ReadStalls()

  package init(lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, leadership: LeadershipTransfer) {
    self.lane = lane
    journal = lane.journal
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.leadership = leadership
  }

  /// Transfers leadership if the disk is slow. This runs at every heartbeat, so it also detects a disk that hangs.
  func watchDisk(_ replica: Replica) {
    guard replica.isLeader else { return replica.diskLag = DiskLag() }
    let raft = replica.raft
    let isLogSlow = replica.diskLag.observe(committed: raft.commitIndex, durable: raft.durableIndex, now: lane.now)
    guard replica.diskLag.applying.observe(awaiting: replica.apply.awaitedPage, now: lane.now) || isLogSlow else {
      return
    }
    leadership.offerLeadership(replica, because: .slowDisk)
  }

  /// Transfers the leadership of shards whose reads hang. Without writes, only reads reveal a hanging disk.
  func watchReads() {
    if readStalls.pages.observe(awaiting: pageLoader.count > 0 ? pageLoader.ended : nil, now: lane.now) {
      transferLeadership(pageLoader.shards)
    }
    if readStalls.log.observe(awaiting: journal.oldestRead, now: lane.now) {
      transferLeadership(journal.shardsBeingRead)
    }
  }

  private func transferLeadership(_ shards: [ShardID]) {
    for shard in Set(shards).sorted() {
      guard let replica = replicaSet.replica(shard), replica.isLeader else { continue }
      // A lagging follower might need the very reads that hang in order to catch up.
      let current = replica.raft.followers.filter { $0.match >= replica.raft.commitIndex }
      leadership.offerLeadership(replica, because: .slowDisk, among: current.map(\.member))
    }
  }

  package func checkInvariants() {
    precondition(max(readStalls.pages.since, readStalls.log.since) <= lane.now, "no stall begins in the future")
  }
}
