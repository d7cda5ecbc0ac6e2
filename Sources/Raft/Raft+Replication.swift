// The leader's side of replication: what to send to whom, and what the answers mean.

import Primitives

/// What only a leader has.
struct Leadership: Sendable {
  /// It leads since then, or woke up.
  var awakeSince: Instant
  /// The entry that began the term.
  let firstIndex: LogIndex
  var heartbeatAt: Instant
  /// A quorum follows since this time at least; zero before a quorum answered in this term.
  var quorumSentAt = Instant.zero
  /// Told somebody to campaign: no lease for the rest of the term.
  var leaseEnded = false
  var reads = ReadQueue()
  var transfer: Transfer?
  /// Where the log ended since when, with nothing else to do.
  var idle: (index: LogIndex, since: Instant)
  /// Heartbeats offer quiescence since then.
  var offeredAt: Instant?
  var isQuiescent = false
  /// Where the log ended at the last two heartbeats.
  var endAtHeartbeats = (older: LogIndex.zero, newer: LogIndex.zero)

  init(awakeSince: Instant, firstIndex: LogIndex, heartbeatAt: Instant) {
    self.awakeSince = awakeSince
    idle = (firstIndex, awakeSince)
    self.firstIndex = firstIndex
    self.heartbeatAt = heartbeatAt
  }

  mutating func noteHeartbeat(logEnd: LogIndex) { endAtHeartbeats = (endAtHeartbeats.newer, logEnd) }
}

// MARK: Time

extension RaftGroup {
  var leaderDeadline: Instant {
    if leadership?.isQuiescent == true { return .never }
    return min(leadership?.heartbeatAt ?? .never, quorumDeadline, leadership?.transfer?.deadline ?? .never)
  }

  func tickLeader(into effects: inout RaftEffects) {
    if leadership?.isQuiescent == true { return }
    if clock >= quorumDeadline { return becomeFollower(in: term, leader: nil, into: &effects) }
    if let transfer = leadership?.transfer, clock >= transfer.deadline { abandonTransfer(into: &effects) }
    guard let due = leadership?.heartbeatAt, clock >= due else { return }
    leadership?.heartbeatAt = clock + (isResting ? settings.restingInterval : settings.heartbeatInterval)
    leadership?.noteHeartbeat(logEnd: log.lastIndex)
    forgetThoseWhoLeft()
    considerQuiescence()
    if leadership?.isQuiescent == true { return }
    heartbeatAll(into: &effects)
  }

  /// Entries stand in for a heartbeat as long as everybody answers them as soon as one. Who left is to be forgotten with the next.
  private var areAnswersFresh: Bool {
    let since = settings.pauseAfterEntries
    return progresses.allSatisfy { $0.leftAt == nil && !$0.isProbing && $0.answeredSentAt + since >= clock }
  }

  /// When the leader steps down unless a quorum answers. Counted from the time of sending, so that answers which lay
  /// around while this process was stopped prove nothing.
  private var quorumDeadline: Instant {
    guard let quorumSentAt = leadership?.quorumSentAt, let awakeSince = leadership?.awakeSince else { return .never }
    return max(quorumSentAt, awakeSince) + settings.quorumTimeout
  }

  /// A quorum has answered something sent at this time or later; the leader itself always has. Kept, since every leased
  /// read asks for it.
  func refreshQuorumSentAt() {
    let sentAt = configuration.quorumValue { member in
      member == me ? Instant.never.nanoseconds : progresses.value(of: member) { $0.answeredSentAt.nanoseconds }
    }
    leadership?.quorumSentAt = Instant(nanoseconds: sentAt)
  }

  func progress(of member: Member) -> Progress? {
    progresses.first { $0.member == member }
  }
}

// MARK: Sending

extension RaftGroup {
  @discardableResult
  func appendOwn(_ kind: EntryKind, _ payload: [UInt8]) -> LogIndex {
    wakeLeader()
    let entry = Entry(index: log.lastIndex.next, term: term, kind: kind, payload: payload)
    appendToLog([entry])
    return entry.index
  }

  func feedAll(into effects: inout RaftEffects) {
    let before = effects.messages.count
    for i in progresses.indices { feed(i, into: &effects) }
    guard effects.messages.count - before >= progresses.count, areAnswersFresh else { return }
    leadership?.heartbeatAt = clock + settings.pauseAfterEntries
  }

  /// Sends follower `i` all that it may be sent now; orders from disk what is not in memory.
  func feed(_ i: Int, into effects: inout RaftEffects) {
    while let next = nextToSend(i) {
      guard let previousTerm = previousTerm(i), next > log.floor else { return feedFromDisk(i, into: &effects) }
      let isNewest = unsaved.count == 1 && next == log.lastIndex
      let entries = isNewest ? unsaved : log.entries(from: next, bytesMax: settings.appendBytesMax)
      sendAppend(i, previousTerm, entries, into: &effects)
    }
  }

  /// The next index for follower `i`, if something may and need be sent.
  private func nextToSend(_ i: Int) -> LogIndex? {
    let next = progresses[i].next
    guard next <= log.lastIndex || progresses[i].isProbing, progresses[i].load == nil, maySend(i) else {
      return nil
    }
    return isHeldBack(i, next: next) ? nil : next
  }

  func maySend(_ i: Int) -> Bool {
    // Read first: the progress would be copied to outlast a look at the settings.
    let (messagesMax, bytesMax) = (settings.inflightMessagesMax, settings.inflightBytesMax)
    return progresses[i].maySend(messagesMax: messagesMax, bytesMax: bytesMax)
  }

  /// The term of the entry before the next one for follower `i`, if it is known.
  private func previousTerm(_ i: Int) -> Term? {
    let previous = progresses[i].next.previous
    if let term = log.term(at: previous) { return term }
    guard let loaded = progresses[i].loadedPrevious, loaded.index == previous else { return nil }
    return loaded.term
  }

  private func sendAppend(_ i: Int, _ previousTerm: Term, _ entries: [Entry], into effects: inout RaftEffects) {
    let next = progresses[i].next
    progresses[i].sent(entries)
    if progresses[i].lagAllowed != 0 { noteGain(i, entries: entries.count) }
    send(i, after: next.previous, previousTerm, entries, into: &effects)
  }

  func heartbeatAll(into effects: inout RaftEffects) {
    for i in progresses.indices { heartbeat(i, into: &effects) }
  }

  /// An append without entries, whatever is in flight: it carries commit, lease and read round, is answered at once, and
  /// a rejection of it shows that something was lost. Then what else may be sent. A new probe takes its place.
  private func heartbeat(_ i: Int, into effects: inout RaftEffects) {
    let sent = effects.messages.count
    if progresses[i].isProbing { feed(i, into: &effects) }
    if effects.messages.count > sent { return }
    if let previousTerm = previousTerm(i) {
      send(i, after: progresses[i].next.previous, previousTerm, [], into: &effects)
    } else {
      send(i, after: .zero, .zero, [], into: &effects)
    }
    feed(i, into: &effects)
  }

  private func send(
    _ i: Int, after previous: LogIndex, _ previousTerm: Term, _ entries: [Entry], into effects: inout RaftEffects
  ) {
    guard let round = leadership?.reads.round else { return }
    let append = Append(
      previousIndex: previous, previousTerm: previousTerm, entries: entries, commit: log.commitIndex,
      heldByAll: heldByAll, sentAt: clock, readRound: round,
      quiesces: leadership?.offeredAt != nil && previous == log.lastIndex)
    send(.append(append), to: progresses[i].member, into: &effects)
  }
}

// MARK: Entries from disk

extension RaftGroup {
  /// Orders the next entries, with the one before them when its term is not known.
  private func feedFromDisk(_ i: Int, into effects: inout RaftEffects) {
    // Until it is durable that the log began anew, the journal still has what is void.
    guard !log.awaitsRestart else { return }
    let next = progresses[i].next
    let from = previousTerm(i) == nil ? next.previous : next
    precondition(from <= log.floor, "terms are known from the floor on")
    lastLoad += 1
    let order = LoadOrder(
      shard: shard, id: lastLoad, from: from, through: log.floor, bytesMax: settings.appendBytesMax)
    progresses[i].load = order
    effects.loads.append(order)
  }

  func handleLoaded(_ order: LoadOrder, _ entries: [Entry], into effects: inout RaftEffects) {
    if !answering.isEmpty, answersWanted(order, entries, into: &effects) { return }
    guard let i = progresses.firstIndex(where: { $0.load == order }) else { return }
    progresses[i].load = nil
    // An empty answer is asked for again with the next heartbeat, not at once: the disk has trouble.
    guard let first = entries.first, first.index == order.from else { return }
    sendLoaded(i, entries[...], into: &effects)
    feed(i, into: &effects)
  }

  /// Sends loaded entries if they are still what comes next; what is stale is dropped.
  private func sendLoaded(_ i: Int, _ loaded: ArraySlice<Entry>, into effects: inout RaftEffects) {
    let next = progresses[i].next
    var rest = loaded
    if let first = rest.first, first.index.next == next, previousTerm(i) == nil {
      progresses[i].loadedPrevious = (first.index, first.term)
      rest = rest.dropFirst()
    }
    guard let first = rest.first, let last = rest.last, first.index == next, let previousTerm = previousTerm(i),
      maySend(i)
    else { return }
    sendAppend(i, previousTerm, Array(rest), into: &effects)
    progresses[i].loadedPrevious = (last.index, last.term)
  }
}

// MARK: Answers

extension RaftGroup {
  func handleAppendReply(_ message: RaftMessage, _ reply: AppendReply, into effects: inout RaftEffects) {
    if message.term > term { return becomeFollower(in: message.term, leader: nil, into: &effects) }
    guard message.term == term, let i = progresses.position(of: message.from) else { return }
    guard reply.sentAt <= clock else { return }
    let provenAt = provenTime(reply)
    let wasAbsent = progresses[i].isAbsent
    // Answers to the same message may overtake each other: of those, the one that keeps a learner from voting counts.
    let isDoubted = isMembershipMoving && progresses[i].isRestoring(asOf: provenAt)
    progresses[i].heard(
      sentAt: provenAt, readRound: reply.readRound, room: isDoubted ? .restoring : reply.room)
    if provenAt > leadership?.quorumSentAt ?? .zero { refreshQuorumSentAt() }
    heardOfQuiescence(i, reply, into: &effects)
    switch reply.outcome {
    case .accepted(let match, let received):
      guard match <= received, received <= log.lastIndex else { return }
      progresses[i].accepted(match: match, received: received)
      if wasAbsent { followerCameBack(i) }
      if isMembershipMoving {
        progresses[i].measure(
          lastIndex: log.lastIndex, at: clock, roundMax: settings.electionTimeoutMin)
      }
      maybeCommit(into: &effects)
      maybeHandOver(into: &effects)
    case .rejected(let previousIndex, let hintIndex, let hintTerm):
      let agreed = log.terms.lastIndex(atOrBefore: hintIndex, termAtMost: hintTerm)
      progresses[i].rejected(previousIndex: previousIndex, agreed: agreed)
    }
    maybeAnswerReads(into: &effects)
    feed(i, into: &effects)
  }

  /// The time at which the sender of an answer certainly followed: when what it answers was sent.
  private func provenTime(_ reply: AppendReply) -> Instant {
    #if PLANTED_BUGS
      if PlantedBug.leaseFromReceipt.isPlanted { return clock }
    #endif
    return reply.sentAt
  }

  func handleUnreachable(_ member: Member, into effects: inout RaftEffects) {
    if let i = progresses.position(of: member) { progresses[i].unreachable() }
    handleSilent(member, into: &effects)
  }
}
