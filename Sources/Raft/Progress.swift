// What the leader knows about one follower.
//
//     1 … match | match+1 … next-1 | next … lastIndex
//     durable   |   on the way     |  to be sent
//     there     |   (inflight)     |
//
//            ┌── accepted ──────────────► replicate   pipelined, `next` runs ahead
//     probe ─┤                                │
//        ▲   └── rejected: `next` back        │ rejected, or the link broke
//        └────────────────────────────────────┘       one message at a time
//
//     Either one becomes *snapshot* when the log lacks what comes next, and *probe* when the follower has got ahead since.

import DequeModule
import Primitives

struct Progress: Sendable {
  enum State: Equatable, Sendable {
    /// Looking for the place where the logs part. `waiting`: the one message that may be out is out.
    case probe(waiting: Bool)
    case replicate
    /// Only a snapshot helps. It had `match` when that was found.
    case snapshot(match: LogIndex)
  }

  private struct Sent: Sendable {
    var last: LogIndex
    var bytes: Int
  }

  let member: Member
  private(set) var state = State.probe(waiting: false)
  /// The follower's log is durable and equal to ours through here.
  private(set) var match: LogIndex
  /// The first entry to be sent next.
  private(set) var next: LogIndex
  private var inflight: Deque<Sent> = []
  private(set) var inflightBytes = 0
  /// The newest of our times of sending that it answered in this term; zero before the first.
  private(set) var answeredSentAt = Instant.zero
  /// The newest round of read confirmations that it answered.
  private(set) var answeredRound: UInt64 = 0
  /// What it last said of its room.
  private(set) var room = RoomLevel.ample
  /// Entries for it are being read from disk.
  var load: LoadOrder?
  /// The term of an entry that is no longer in memory, known from the last load.
  var loadedPrevious: (index: LogIndex, term: Term)?
  /// A member no more, by a configuration that was committed then, or will be: it is told for a while.
  var leftAt: Instant?
  /// Though it has left, as the caller has said.
  var isStillNeeded = false
  /// It came back so many entries behind, less what it has been allowed to gain since (Raft+CatchingUp.swift).
  var lagAllowed: UInt64 = 0
  /// Its next message may shorten that.
  var hasAllowance = false
  /// Its node is silent, or the link to it broke, and it has not answered since.
  var isAway = false
  /// It sleeps by the offer that stands.
  var isQuiescent = false
  /// What it has to have by when, to count as caught up: a round in which it got all that there was.
  private var round: (target: LogIndex, startedAt: Instant)?
  /// The last round took less than an election timeout.
  private var isCaughtUp = false

  /// Nothing is taken for granted of it: it begins by probing before `next`.
  init(member: Member, next: LogIndex) {
    self.member = member
    match = .zero
    self.next = next
  }

  var inflightCount: Int { inflight.count }
  var isProbing: Bool { if case .replicate = state { false } else { true } }
  var awaitsSnapshot: Bool { if case .snapshot = state { true } else { false } }
  var isAbsent: Bool { isAway || isProbing }
  var wantsAllowance: Bool { lagAllowed > 0 && !hasAllowance && !isAway }
  /// Who is only told that it has left gets none.
  var getsSnapshots: Bool { leftAt == nil || isStillNeeded }
  var isToGetSnapshot: Bool { awaitsSnapshot && getsSnapshots }

  @inline(__always) mutating func prefetchInflight() { prefetch(list: &inflight) }

  @inline(__always) func maySend(messagesMax: Int, bytesMax: Int) -> Bool {
    if !room.takesEntries { return false }
    return switch state {
    case .probe(let waiting): !waiting
    case .snapshot: false
    case .replicate: inflight.count < messagesMax && inflightBytes < bytesMax
    }
  }

  /// An append with `entries` has left; it is the probe, or one more in the pipeline.
  mutating func sent(_ entries: [Entry]) {
    precondition(!awaitsSnapshot, "nothing is sent while a snapshot is awaited")
    if isProbing { state = .probe(waiting: true) }
    guard !isProbing, let last = entries.last else { return }
    let bytes = entries.reduce(0) { $0 + $1.cost }
    inflight.append(Sent(last: last.index, bytes: bytes))
    inflightBytes += bytes
    next = last.index.next
  }

  /// It has said so in an answer to what was sent then.
  func isRestoring(asOf sentAt: Instant) -> Bool { room == .restoring && answeredSentAt == sentAt }

  /// It answered something that was sent at `sentAt`; late and repeated answers move nothing back.
  mutating func heard(sentAt: Instant, readRound: UInt64, room newRoom: RoomLevel) {
    isAway = false
    if sentAt >= answeredSentAt { room = newRoom }
    answeredSentAt = max(answeredSentAt, sentAt)
    answeredRound = max(answeredRound, readRound)
  }

  /// Its log equals ours through `received`, durably through `match`.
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

  /// The log lacks what comes next.
  mutating func needsSnapshot() {
    probe(from: match.next)
    state = .snapshot(match: match)
    isCaughtUp = false
  }

  /// How fast it catches up (Raft's dissertation, section 4.2.1): round by round, each up to where the log ended at its start.
  mutating func measure(lastIndex: LogIndex, at clock: Instant, roundMax: Nanoseconds) {
    if let round, match < round.target { return }
    if let round { isCaughtUp = clock <= round.startedAt + roundMax }
    round = (lastIndex, clock)
  }

  /// It got all that there was within a round, and is in time with the present one.
  func hasCaughtUp(at clock: Instant, roundMax: Nanoseconds) -> Bool {
    guard let round else { return false }
    return isCaughtUp && clock <= round.startedAt + roundMax
  }

  /// It has not what stood before a message. Old news changes nothing, but that it lacks the last entry that it had: a damaged disk took
  /// it, and perhaps more.
  ///
  /// - Parameter agreed: the last index at which the logs may agree, by its hint and our log.
  mutating func rejected(previousIndex: LogIndex, agreed: LogIndex) {
    switch state {
    case .probe:
      guard previousIndex == next.previous, previousIndex >= match else { return }
      if previousIndex == match { match = min(agreed, match.previous) }
    case .replicate:
      // With nothing in flight only this tells that something was lost: a probe will see.
      let isOfMatch = previousIndex == match && next == match.next
      guard previousIndex > match || isOfMatch, previousIndex < next else { return }
    case .snapshot: return
    }
    probe(from: max(match, min(agreed, previousIndex.previous)).next)
  }

  /// The link broke: begin again behind what is surely there, or where it was probed if nothing is known.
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

  /// Something that is known of a member; zero of any other.
  @inline(__always) func value(of member: Member, _ read: (borrowing Progress) -> UInt64) -> UInt64 {
    for i in indices where self[i].member == member { return read(self[i]) }
    return 0
  }
}
