import FSJournal
import FSPrimitives
import FSRaft
import FSStore

/// How long this leader's disk takes for what a majority of the others has durably already.
///
/// Such entries are committed without it (the leader's own write is one vote of several), so at first a slow disk costs nobody
/// anything. But all that waits for it stays in memory, and in the end nothing more is taken: before that somebody else leads.
struct DiskLag {
  /// The mean of the waits from which the disk counts as slow, and a single wait that says so by itself.
  static let meanMax = Nanoseconds.milliseconds(50)
  static let waitMax = Nanoseconds.milliseconds(500)

  private struct Wait {
    /// The last entry that was committed when it began.
    let index: LogIndex
    let since: Instant
  }

  private var wait: Wait?
  private var durable = LogIndex.zero
  /// Of the page that applying waits for. No entry need follow that would show the disk to be slow.
  var applying = Stall<PageID>()
  /// Of the waits so far; the newest counts an eighth.
  private(set) var mean = Nanoseconds.zero

  /// True when somebody else should lead.
  mutating func look(committed: LogIndex, durable: LogIndex, now: Instant) -> Bool {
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

/// Notices that the same thing is waited for all the time.
struct Stall<Awaited: Equatable> {
  private var awaited: Awaited?
  private(set) var since = Instant.zero

  /// True once for each `DiskLag.waitMax` that it lasts.
  mutating func look(awaiting new: Awaited?, now: Instant) -> Bool {
    if new != awaited { (awaited, since) = (new, now) }
    guard new != nil, now - since >= DiskLag.waitMax else { return false }
    since = now
    return true
  }
}

/// Whether reads still end. A long queue that moves is no stall: another leader would only get the same load. Nor is one page
/// that hangs while others come, unless applying waits for it: the reads of its rows run into their deadlines.
struct ReadStalls {
  fileprivate var pages = Stall<UInt64>()
  fileprivate var log = Stall<ReadID>()
}

/// Detects a slow or hanging disk and moves leadership away from it.
///
/// It owns `Replica.diskLag`.
///
/// Invariant: no stall begins in the future.
final class DiskMonitor {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let pageLoader: PageLoader
  private let leadership: LeadershipTransfer

  private var readStalls = ReadStalls()

  init(lane: Lane, replicaSet: ReplicaSet, pageLoader: PageLoader, leadership: LeadershipTransfer) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.pageLoader = pageLoader
    self.leadership = leadership
  }

  /// A leader hears of time passing at every heartbeat, so it also notices a disk that says nothing at all.
  func watchDisk(_ replica: Replica) {
    guard replica.isLeader else { return replica.diskLag = DiskLag() }
    let raft = replica.raft
    let isLogSlow = replica.diskLag.look(committed: raft.commitIndex, durable: raft.durableIndex, now: lane.now)
    guard replica.diskLag.applying.look(awaiting: replica.apply.awaitedPage, now: lane.now) || isLogSlow else { return }
    leadership.offerLeadership(replica, because: .slowDisk)
  }

  /// Where nobody writes, only reads show that the disk hangs. The shards that wait for one get another leader.
  func watchReads() {
    if readStalls.pages.look(awaiting: pageLoader.count > 0 ? pageLoader.ended : nil, now: lane.now) {
      handOver(pageLoader.shards)
    }
    if readStalls.log.look(awaiting: lane.journal.oldestRead, now: lane.now) { handOver(lane.journal.shardsBeingRead) }
  }

  private func handOver(_ shards: [ShardID]) {
    for shard in Set(shards).sorted() {
      guard let replica = replicaSet.replica(shard), replica.isLeader else { continue }
      // Who lacks entries might need the very reads that hang.
      let current = replica.raft.followers.filter { $0.match >= replica.raft.commitIndex }
      leadership.offerLeadership(replica, because: .slowDisk, among: current.map(\.member))
    }
  }

  func checkInvariants() {
    precondition(max(readStalls.pages.since, readStalls.log.since) <= lane.now, "no stall begins in the future")
  }
}
