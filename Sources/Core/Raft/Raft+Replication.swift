// The leader's side of replication: sending appends and handling their replies.

import FSPrimitives

/// The state that only a leader has.
struct Leadership: Sendable {
  /// When the replica became leader or last woke from quiescence.
  var awakeSince: Instant
  /// The index of the first entry of the term.
  let firstIndex: LogIndex
  var heartbeatAt: Instant
  /// The latest send time that a quorum has acknowledged; zero before a quorum has replied in this term.
  var quorumSentAt = Instant.zero
  /// The end of the lease that those acknowledgements support.
  var leaseExpiry = Instant.zero
  /// Whether the lease is disabled for the rest of the term, for example after sending TimeoutNow.
  var leaseEnded = false
  var reads = ReadQueue()
  var transfer: Transfer?
  /// The last index of the log, and the time since which the leader has been idle at that index.
  var idle: (index: LogIndex, since: Instant)
  /// When heartbeats began offering to quiesce.
  var offeredAt: Instant?
  var isQuiescent = false
  /// The last index of the log at each of the last two heartbeats.
  var endAtHeartbeats = (older: LogIndex.zero, newer: LogIndex.zero)

  init(awakeSince: Instant, firstIndex: LogIndex, heartbeatAt: Instant) {
    self.awakeSince = awakeSince
    idle = (firstIndex, awakeSince)
    self.firstIndex = firstIndex
    self.heartbeatAt = heartbeatAt
  }

  mutating func noteHeartbeat(logEnd: LogIndex) { endAtHeartbeats = (endAtHeartbeats.newer, logEnd) }
}

// MARK: Timers

extension RaftGroup {
  var leaderDeadline: Instant {
    if leadership?.isQuiescent == true { return .never }
    let transferDeadline = leadership?.transfer?.deadline ?? .never
    return min(min(leadership?.heartbeatAt ?? .never, quorumDeadline), min(transferDeadline, followerLeaseDeadline))
  }

  func tickLeader(into effects: inout RaftEffects) {
    if leadership?.isQuiescent == true { return }
    if clock >= quorumDeadline { return stepDownWithoutQuorum(into: &effects) }
    if let transfer = leadership?.transfer, clock >= transfer.deadline { abandonTransfer(into: &effects) }
    expireLeases(into: &effects)
    guard let due = leadership?.heartbeatAt, clock >= due else { return }
    leadership?.heartbeatAt = clock + (usesIdleHeartbeats ? settings.idleHeartbeatInterval : settings.heartbeatInterval)
    leadership?.noteHeartbeat(logEnd: log.lastIndex)
    dropRemovedFollowers()
    considerQuiescence()
    if leadership?.isQuiescent == true { return }
    broadcastHeartbeat(into: &effects)
  }

  /// Followers may have accepted an offer to quiesce although their replies were lost. They then have no election timer, and this
  /// node may still seem alive to them. A request for their pre-votes wakes them.
  private func stepDownWithoutQuorum(into effects: inout RaftEffects) {
    let hasOfferedToQuiesce = leadership?.offeredAt != nil
    becomeFollower(in: term, leader: nil, into: &effects)
    guard hasOfferedToQuiesce else { return }
    electionDeadline = clock
    handleTick(into: &effects)
  }

  /// Whether appends can replace the next heartbeat, because all followers have replied recently. They cannot while a
  /// removed member is tracked, because heartbeats drop its progress.
  private var areRepliesFresh: Bool {
    let since = settings.pauseAfterEntries
    return progresses.allSatisfy { $0.removedSince == nil && !$0.isProbing && $0.ackedSentAt + since >= clock }
  }

  /// The CheckQuorum deadline, at which the leader steps down unless a quorum replies. It is measured from the send
  /// time, so replies that were queued while this process was paused do not extend it.
  private var quorumDeadline: Instant {
    guard let quorumSentAt = leadership?.quorumSentAt, let awakeSince = leadership?.awakeSince else { return .never }
    return max(quorumSentAt, awakeSince) + settings.quorumTimeout
  }

  /// Recomputes the latest send time acknowledged by a quorum, which always includes the leader, and the lease that
  /// follows from it. The values are cached because every lease read needs them.
  func refreshQuorumSentAt() {
    let sentAt = configuration.quorumValue { member in
      member == me ? Instant.never.nanoseconds : progresses.value(of: member) { $0.ackedSentAt.nanoseconds }
    }
    let quorumSentAt = Instant(nanoseconds: sentAt)
    let lease = settings.leaseDuration(promiseMilliseconds: shortestPromise(since: quorumSentAt))
    leadership?.quorumSentAt = quorumSentAt
    leadership?.leaseExpiry = quorumSentAt + lease
  }

  /// Returns the shortest promise, in milliseconds, of this replica and the followers that have acknowledged a message
  /// sent at `time` or later.
  @inline(__always) private func shortestPromise(since time: Instant) -> UInt16 {
    #if PLANTED_BUGS
      if PlantedBug.leaseExceedsPromise.isPlanted { return UInt16(settings.electionTimeoutMin.wholeMilliseconds) }
    #endif
    var shortest = sharedSettings.promiseMilliseconds
    for i in progresses.indices where progresses[i].ackedSentAt >= time {
      shortest = min(shortest, progresses[i].promiseMilliseconds)
    }
    return shortest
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

  func broadcastAppends(into effects: inout RaftEffects) {
    let before = effects.messages.count
    for i in progresses.indices { sendAppends(i, into: &effects) }
    guard effects.messages.count - before >= progresses.count, areRepliesFresh else { return }
    leadership?.heartbeatAt = clock + settings.pauseAfterEntries
  }

  /// Sends follower `i` as much as flow control allows, and requests entries that are not in memory from disk.
  func sendAppends(_ i: Int, into effects: inout RaftEffects) {
    while let next = nextToSend(i) {
      guard let previousTerm = previousTerm(i), next > log.floor else { return loadForFollower(i, into: &effects) }
      let isNewest = unsaved.count == 1 && next == log.lastIndex
      let entries = isNewest ? unsaved : log.entries(from: next, bytesMax: settings.appendBytesMax)
      sendAppend(i, previousTerm, entries, into: &effects)
    }
  }

  /// Returns the next index for follower `i` if there is something to send and it may be sent now.
  private func nextToSend(_ i: Int) -> LogIndex? {
    let next = progresses[i].next
    guard next <= log.lastIndex || progresses[i].isProbing, progresses[i].load == nil, maySend(i) else {
      return nil
    }
    return isThrottled(i, next: next) ? nil : next
  }

  func maySend(_ i: Int) -> Bool {
    // Read the settings first. Otherwise the compiler copies the progress to keep it alive across that access.
    let (messagesMax, bytesMax) = (settings.inflightMessagesMax, settings.inflightBytesMax)
    return progresses[i].maySend(messagesMax: messagesMax, bytesMax: bytesMax)
  }

  /// Returns the term of the entry before follower `i`'s next index, if known.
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

  func broadcastHeartbeat(into effects: inout RaftEffects) {
    for i in progresses.indices { heartbeat(i, into: &effects) }
  }

  /// Sends an empty append regardless of flow control, followed by any entries that may be sent. It carries the commit
  /// index, lease time and read round, and gets an immediate reply; a rejection reveals a lost append. A new probe
  /// replaces it.
  private func heartbeat(_ i: Int, into effects: inout RaftEffects) {
    let sent = effects.messages.count
    if progresses[i].isProbing { sendAppends(i, into: &effects) }
    if effects.messages.count > sent { return }
    if let previousTerm = previousTerm(i) {
      send(i, after: progresses[i].next.previous, previousTerm, [], into: &effects)
    } else {
      send(i, after: .zero, .zero, [], into: &effects)
    }
    sendAppends(i, into: &effects)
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
  /// Requests the next entries from disk, including the preceding entry if its term is unknown.
  private func loadForFollower(_ i: Int, into effects: inout RaftEffects) {
    // Until the log restart is durable, the journal still returns discarded entries.
    guard !log.awaitsRestart else { return }
    let next = progresses[i].next
    let from = previousTerm(i) == nil ? next.previous : next
    precondition(from <= log.floor, "terms are known from the floor on")
    lastLoad += 1
    let request = LoadRequest(
      shard: shard, id: lastLoad, from: from, through: log.floor, bytesMax: settings.appendBytesMax)
    progresses[i].load = request
    effects.loads.append(request)
  }

  func handleLoaded(_ request: LoadRequest, _ entries: [Entry], into effects: inout RaftEffects) {
    if !repairLoads.isEmpty, continueRepairLoad(request, entries, into: &effects) { return }
    guard let i = progresses.firstIndex(where: { $0.load == request }) else { return }
    progresses[i].load = nil
    // An empty reply means a disk problem, so retry with the next heartbeat instead of immediately.
    guard let first = entries.first, first.index == request.from else { return }
    sendLoaded(i, entries[...], into: &effects)
    sendAppends(i, into: &effects)
  }

  /// Sends loaded entries if they still start at the follower's next index, and drops them otherwise.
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

// MARK: Replies

extension RaftGroup {
  func handleAppendReply(_ message: RaftMessage, _ reply: AppendReply, into effects: inout RaftEffects) {
    if message.term > term { return becomeFollower(in: message.term, leader: nil, into: &effects) }
    guard message.term == term, let i = progresses.position(of: message.from) else { return }
    guard reply.sentAt <= clock else { return }
    let provenAt = provenTime(reply)
    let wasAbsent = progresses[i].isAbsent
    // Replies to the same message may be reordered. If they disagree, use the one that keeps a learner from being
    // promoted.
    let keepsRestoring = isMembershipChanging && progresses[i].isRestoring(asOf: provenAt)
    progresses[i].recordReply(
      sentAt: provenAt, readRound: reply.readRound, capacity: keepsRestoring ? .restoring : reply.capacity,
      promiseMilliseconds: reply.promiseMilliseconds)
    if provenAt > leadership?.quorumSentAt ?? .zero { refreshQuorumSentAt() }
    recordQuiescence(i, reply, into: &effects)
    switch reply.outcome {
    case .accepted(let match, let received):
      guard match <= received, received <= log.lastIndex else { return }
      progresses[i].accepted(match: match, received: received)
      if hasLeaseHolders { endLeases(of: (message.from, received)) }
      if wasAbsent { followerReturned(i) }
      if isMembershipChanging {
        progresses[i].measure(
          lastIndex: log.lastIndex, at: clock, roundMax: settings.electionTimeoutMin)
      }
      maybeCommit(into: &effects)
      maybeSendTimeoutNow(into: &effects)
    case .rejected(let previousIndex, let hintIndex, let hintTerm):
      let agreed = log.terms.lastIndex(atOrBefore: hintIndex, termAtMost: hintTerm)
      progresses[i].rejected(previousIndex: previousIndex, agreed: agreed)
    }
    maybeReleaseReads(into: &effects)
    sendAppends(i, into: &effects)
  }

  /// Returns the time at which the replying follower is known to have followed this leader: the send time of the
  /// append.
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
