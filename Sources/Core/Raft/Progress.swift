// The leader's view of one follower's replication progress.
//
//     1 … match | match+1 … next-1 | next … lastIndex
//     durable   |    in flight     |  not sent yet
//
//            ┌── accepted ──────────────► replicate   pipelined, `next` runs ahead
//     probe ─┤                                │
//        ▲   └── rejected: `next` back        │ rejected, or the connection broke
//        └────────────────────────────────────┘       one message at a time
//
// Either state changes to *snapshot* when the next entry has been compacted, and back to *probe* once `match` advances.

import DequeModule
import FSPrimitives

struct Progress: Sendable {
  enum State: Equatable, Sendable {
    /// Searching for the index at which the logs diverge. `waiting` is true while the single probe is in flight.
    case probe(waiting: Bool)
    case replicate
    /// The follower needs a snapshot. `match` is its match index on entering this state.
    case snapshot(match: LogIndex)
  }

  private struct Sent: Sendable {
    var last: LogIndex
    var bytes: Int
  }

  let member: Member
  private(set) var state = State.probe(waiting: false)
  /// The index through which the follower's log is durable and matches the leader's.
  private(set) var match: LogIndex
  /// The index of the next entry to send.
  private(set) var next: LogIndex
  private var inflight: Deque<Sent> = []
  private(set) var inflightBytes = 0
  /// The send time of the newest message that the follower acknowledged in this term; zero before the first reply.
  private(set) var ackedSentAt = Instant.zero
  /// The latest ReadIndex round that the follower acknowledged.
  private(set) var ackedRound: UInt64 = 0
  /// The capacity that the follower last reported.
  private(set) var capacity = CapacityLevel.ample
  /// The follower's promise in its reply to the message of `ackedSentAt`.
  private(set) var promiseMilliseconds = AppendReply.standardPromiseMilliseconds
  /// The disk read in progress for this follower.
  var load: LoadRequest?
  /// The term of an entry that is no longer in memory, taken from the last load.
  var loadedPrevious: (index: LogIndex, term: Term)?
  /// When the follower was removed from the configuration, committed or not. It receives appends for a while longer so
  /// that it learns of its removal.
  var removedSince: Instant?
  /// Whether the caller reported that this removed follower is still needed.
  var isStillNeeded = false
  /// The follower's lag in entries when it returned, minus what it has been allowed to make up since
  /// (Raft+CatchingUp.swift).
  var lagAllowed: UInt64 = 0
  /// Whether the next message may reduce `lagAllowed`.
  var hasAllowance = false
  /// Whether the follower's node heartbeats stopped or its connection broke, and it has not replied since.
  var isUnreachable = false
  /// Whether the follower has accepted the current offer to quiesce.
  var isQuiescent = false
  /// The current catch-up round: the last index when the round started, and the start time.
  private var round: (target: LogIndex, startedAt: Instant)?
  /// Whether the last round took less than an election timeout.
  private var isCaughtUp = false

  /// Creates a progress that assumes nothing about the follower and probes the entry before `next`.
  init(member: Member, next: LogIndex) {
    self.member = member
    match = .zero
    self.next = next
  }

  var inflightCount: Int { inflight.count }
  var isProbing: Bool { if case .replicate = state { false } else { true } }
  var awaitsSnapshot: Bool { if case .snapshot = state { true } else { false } }
  var isAbsent: Bool { isUnreachable || isProbing }
  var wantsAllowance: Bool { lagAllowed > 0 && !hasAllowance && !isUnreachable }
  /// Whether the follower may receive snapshots. A follower that is only being notified of its removal does not.
  var getsSnapshots: Bool { removedSince == nil || isStillNeeded }
  var shouldSendSnapshot: Bool { awaitsSnapshot && getsSnapshots }

  @inline(__always) mutating func prefetchInflight() { prefetch(list: &inflight) }

  @inline(__always) func maySend(messagesMax: Int, bytesMax: Int) -> Bool {
    if !capacity.takesEntries { return false }
    return switch state {
    case .probe(let waiting): !waiting
    case .snapshot: false
    case .replicate: inflight.count < messagesMax && inflightBytes < bytesMax
    }
  }

  /// Records that an append with `entries` was sent, either as the probe or in the pipeline.
  mutating func sent(_ entries: [Entry]) {
    precondition(!awaitsSnapshot, "no append may be sent while a follower awaits a snapshot")
    if isProbing { state = .probe(waiting: true) }
    guard !isProbing, let last = entries.last else { return }
    let bytes = entries.reduce(0) { $0 + $1.cost }
    inflight.append(Sent(last: last.index, bytes: bytes))
    inflightBytes += bytes
    next = last.index.next
  }

  /// Returns whether the follower reported `restoring` in a reply to the message sent at `sentAt`.
  func isRestoring(asOf sentAt: Instant) -> Bool { capacity == .restoring && ackedSentAt == sentAt }

  /// Records a reply to a message sent at `sentAt`. Late and duplicate replies never move the state backward.
  mutating func recordReply(
    sentAt: Instant, readRound: UInt64, capacity newCapacity: CapacityLevel, promiseMilliseconds promise: UInt16
  ) {
    isUnreachable = false
    if sentAt >= ackedSentAt {
      capacity = newCapacity
      promiseMilliseconds = promise
    }
    ackedSentAt = max(ackedSentAt, sentAt)
    ackedRound = max(ackedRound, readRound)
  }

  /// Records that the follower's log matches through `received` and is durable through `match`.
  mutating func accepted(match newMatch: LogIndex, received: LogIndex) {
    match = max(match, newMatch)
    while let first = inflight.first, first.last <= match {
      inflightBytes -= first.bytes
      inflight.removeFirst()
    }
    switch state {
    case .probe:
      state = .replicate
      next = max(match, received).next
    case .replicate: next = max(next, match.next)
    case .snapshot(let before): if match > before { probe(from: match.next) }
    }
  }

  /// Records that the next entry has been compacted.
  mutating func needsSnapshot() {
    probe(from: match.next)
    state = .snapshot(match: match)
    isCaughtUp = false
  }

  /// Measures catch-up speed in rounds (Raft dissertation, section 4.2.1). Each round replicates the log up to its last
  /// index at the start of the round.
  mutating func measure(lastIndex: LogIndex, at clock: Instant, roundMax: Nanoseconds) {
    if let round, match < round.target { return }
    if let round { isCaughtUp = clock <= round.startedAt + roundMax }
    round = (lastIndex, clock)
  }

  /// Returns whether the last round finished within `roundMax` and the current round has not exceeded it.
  func hasCaughtUp(at clock: Instant, roundMax: Nanoseconds) -> Bool {
    guard let round else { return false }
    return isCaughtUp && clock <= round.startedAt + roundMax
  }

  /// Records a rejected append. Stale rejections are ignored, except one at the match index, which means that disk
  /// damage destroyed that entry and possibly more.
  ///
  /// - Parameter agreed: The last index at which the logs may match, according to the hint and the leader's log.
  mutating func rejected(previousIndex: LogIndex, agreed: LogIndex) {
    switch state {
    case .probe:
      guard previousIndex == next.previous, previousIndex >= match else { return }
      if previousIndex == match { match = min(agreed, match.previous) }
    case .replicate:
      // With nothing in flight, this rejection is the only sign of lost entries. A probe will confirm it.
      let isOfMatch = previousIndex == match && next == match.next
      guard previousIndex > match || isOfMatch, previousIndex < next else { return }
    case .snapshot: return
    }
    probe(from: max(match, min(agreed, previousIndex.previous)).next)
  }

  /// Records a broken connection. Probing restarts after `match`, or at the current index if nothing has matched yet.
  mutating func unreachable() { if !awaitsSnapshot { probe(from: match == .zero ? next : match.next) } }

  private mutating func probe(from index: LogIndex) {
    state = .probe(waiting: false)
    next = index
    (lagAllowed, hasAllowance) = (0, false)
    inflight.removeAll()
    inflightBytes = 0
  }
}

extension [Progress] {
  func position(of member: Member) -> Int? { indices.first { self[$0].member == member } }

  /// Returns a field of the member's progress, or zero if the member has none.
  @inline(__always) func value(of member: Member, _ read: (borrowing Progress) -> UInt64) -> UInt64 {
    for i in indices where self[i].member == member { return read(self[i]) }
    return 0
  }
}
