// The entry points and their shared code: event dispatch, sending, and the persist request that ends each step.

import FSPrimitives

extension RaftGroup {
  /// Processes one event. Appends to `effects` and never empties it.
  package func step(_ event: RaftEvent, at now: Instant, into effects: inout RaftEffects) {
    clock = max(clock, now)
    switch event {
    case .tick: handleTick(into: &effects)
    case .received(let message): handleMessage(message, into: &effects)
    case .persisted(let id): handlePersisted(id, into: &effects)
    case .applied(let index): handleApplied(index, into: &effects)
    case .entriesLoaded(let request, let entries): handleLoaded(request, entries, into: &effects)
    case .entriesGone(let request): handleGone(request)
    case .snapshotInstalled(let mark): handleInstalled(mark, into: &effects)
    case .knownCommitted(let position): handleKnownCommitted(position, into: &effects)
    case .leaderCommitted(let index): handleLeaderCommitted(index, into: &effects)
    case .readRequested(let id): handleReadRequested(id, into: &effects)
    case .transferRequested(let target): handleTransferRequested(target, into: &effects)
    case .ownRemovalAllowed: if isReadyForOwnRemoval { advanceMembership(allowsOwnRemoval: true, into: &effects) }
    case .capacityChanged(let level):
      let hasCaughtUp = capacity == .applying && level == .ample
      let isRestored = capacity == .restoring && level != .restoring
      let hasCapacityAgain = !capacity.isEnough && level.isEnough || hasCaughtUp || isRestored
      capacity = level
      // The leader holds back large work for a follower that lags, and may have nothing else to send.
      if hasCaughtUp, !isQuiescent { acknowledge(into: &effects) }
      // A quiescent leader would keep rejecting writes, or transfers, based on the last capacity that it received.
      if hasCapacityAgain { wakeFollower(into: &effects) }
      // Let the journal discard the damaged log when space is short.
      if !level.isEnough, let position = pendingRestart { (unsavedInstalled, pendingRestart) = (position, nil) }
      maybeTakeEntriesAgain(into: &effects)
    case .unreachable(let member): handleUnreachable(member, into: &effects)
    case .silent(let member): handleSilent(member, into: &effects)
    case .reachable(let member): handleReachable(member, into: &effects)
    case .catchUpAllowed: handleCatchUpAllowed(into: &effects)
    case .commitUrgent: if isLeader { wakeAll(into: &effects) }
    case .stillNeeded(let member): handleStillNeeded(member)
    case .majorityLost(let generation, let survivors): handleMajorityLost(generation, survivors, into: &effects)
    case .generationBegan(let generation): handleGenerationBegan(generation, into: &effects)
    case .leaderWanted:
      guard !isLeader, leader == nil else { break }
      electionDeadline = clock
      handleTick(into: &effects)
    }
    finish(into: &effects)
  }

  /// Appends a command on the leader and emits the effects that persist and replicate it. Batching is up to the caller.
  package func propose(
    _ payload: [UInt8], at now: Instant, into effects: inout RaftEffects
  ) throws(ProposalError) -> Proposal {
    try propose(.command, payload, at: now, into: &effects)
  }

  /// Like `propose`, for an entry without a command. Its only effect is a greater commit index.
  package func proposeNoOp(at now: Instant, into effects: inout RaftEffects) throws(ProposalError) {
    _ = try propose(.noop, [], at: now, into: &effects)
  }

  @inline(__always) private func propose(
    _ kind: EntryKind, _ payload: [UInt8], at now: Instant, into effects: inout RaftEffects
  ) throws(ProposalError) -> Proposal {
    clock = max(clock, now)
    if let proposalError = proposalError(payload) { throw proposalError }
    let index = appendOwn(kind, payload)
    broadcastAppends(into: &effects)
    maybeCommit(into: &effects)
    finish(into: &effects)
    return Proposal(index: index, term: term)
  }

  private func proposalError(_ payload: [UInt8]) -> ProposalError? {
    if !isLeader { return .notLeader(leader) }
    if isTransferring { return .transferring }
    if payload.count > settings.entryBytesMax { return .tooLarge }
    if log.unappliedBytes > 0, log.unappliedBytes + payload.count > settings.unappliedBytesMax { return .overloaded }
    return nil
  }

  // MARK: Events common to all roles

  private func handleMessage(_ message: RaftMessage, into effects: inout RaftEffects) {
    guard message.shard == shard, message.to == me, message.from != me else { return }
    switch message.body {
    case .preVote(let request):
      wakeForCandidate(into: &effects)
      handlePreVote(message, request, into: &effects)
    case .vote(let request):
      wakeForCandidate(into: &effects)
      handleVote(message, request, into: &effects)
    case .append(let append): handleAppend(message, append, into: &effects)
    case .timeoutNow(let target): handleTimeoutNow(message, target: target, into: &effects)
    case .removed(let index, let configuration): handleRemoved(at: index, by: configuration, into: &effects)
    case .wanted(let index, let position):
      handleRepairRequest(from: index, through: position, by: message.from, into: &effects)
    case .found(let found, let requested):
      handleRepairReply(found, through: requested, by: message.from, into: &effects)
    case .preVoteReply, .voteReply, .appendReply: handleReply(message, into: &effects)
    }
  }

  /// Dispatches a reply if it comes from a member, or from a removed member that is still tracked.
  private func handleReply(_ message: RaftMessage, into effects: inout RaftEffects) {
    guard progresses.position(of: message.from) != nil || electorate.contains(message.from) else { return }
    switch message.body {
    case .preVoteReply(let granted): handlePreVoteReply(message, granted: granted, into: &effects)
    case .voteReply(let granted): handleVoteReply(message, granted: granted, into: &effects)
    case .appendReply(let reply): handleAppendReply(message, reply, into: &effects)
    default: break
    }
  }

  private func handlePersisted(_ id: PersistID, into effects: inout RaftEffects) {
    precondition(id <= lastPersistID, "a persisted id must have been requested")
    guard id > durablePersistID else { return }
    durablePersistID = id
    log.persisted(through: id)
    log.evict(cacheBytesMax: settings.cacheBytesMax)
    releaseHeld(into: &effects)
    switch state {
    case .follower: maybeAcknowledge(into: &effects)
    case .preCandidate: break
    case .candidate: checkTally(into: &effects)
    case .leader: maybeCommit(into: &effects)
    }
  }

  private func handleApplied(_ index: LogIndex, into effects: inout RaftEffects) {
    guard index > log.appliedIndex else { return }
    log.applied(through: index)
    log.evict(cacheBytesMax: settings.cacheBytesMax)
    log.forgetTerms(heldByAll: heldByAll, runsMax: settings.termRunsMax)
    forgetConfigurations(appliedThrough: index)
    if isMembershipChanging { noticeRemoval(into: &effects) }
    maybeTakeEntriesAgain(into: &effects)
  }

  /// Drops the configurations before the last applied one.
  func forgetConfigurations(appliedThrough index: LogIndex) {
    while configurations.count > 1, configurations[1].index <= index { configurations.removeFirst() }
  }

  // MARK: The log and its configurations

  /// Appends entries, which this step's persist request will write.
  func appendToLog(_ entries: ArraySlice<Entry>) {
    guard let first = entries.first else { return }
    if let position = pendingRestart { (unsavedInstalled, pendingRestart) = (position, nil) }
    if configurationIndex >= first.index, configurations.count > 1 {
      while configurations.count > 1, configurationIndex >= first.index { configurations.removeLast() }
      configurationChanged()
    }
    log.append(entries, request: lastPersistID + 1)
    for entry in entries where entry.kind == .configuration { install(entry) }
    unsaved = unsaved.isEmpty ? Array(entries) : unsaved.filter { $0.index < first.index } + entries
  }

  /// Installs a configuration entry. It takes effect as soon as it is appended.
  func install(_ entry: Entry) {
    guard var configuration = try? Configuration(decoding: entry.payload) else {
      preconditionFailure("a configuration entry must be validated before it is appended")
    }
    // Share the storage of an equal configuration.
    if configuration == self.configuration { configuration = self.configuration }
    configurations.append(ConfigurationAt(index: entry.index, configuration: configuration))
    configurationChanged()
  }

  // MARK: Output

  func setHardState(_ new: HardState) {
    precondition(new.term >= hardState.term, "the term must not decrease")
    precondition(
      new.term > hardState.term || hardState.vote == nil || new.vote == hardState.vote,
      "a vote must not change within a term")
    var new = new
    new.promised = hardState.promised
    guard new != hardState else { return }
    if new.term > hardState.term { held.removeAll(keepingCapacity: true) }
    hardState = new
    hardStateChanged = true
    hardStatePersistID = lastPersistID + 1
  }

  package var isHardStateDurable: Bool { hardStatePersistID <= durablePersistID }

  /// Sends a message now if the current hard state is durable, and otherwise holds it until then.
  func send(_ body: RaftMessage.Body, to: Member, in other: Term? = nil, into effects: inout RaftEffects) {
    let message = RaftMessage(shard: shard, from: me, to: to, term: other ?? term, body: body)
    if isHardStateDurable {
      effects.messages.append(message)
    } else if let i = held.firstIndex(where: { $0.to == to && $0.body.isSameKind(as: body) }) {
      held[i] = message
    } else {
      held.append(message)
    }
  }

  private func releaseHeld(into effects: inout RaftEffects) {
    guard isHardStateDurable, !held.isEmpty else { return }
    effects.messages.append(contentsOf: held)
    held = []
  }

  private var writtenHardState: HardState {
    #if PLANTED_BUGS
      if PlantedBug.voteNotPersisted.isPlanted {
        return HardState(term: hardState.term, promised: hardState.promised)
      }
    #endif
    return hardState
  }

  /// Ends a step: emits one persist request for all of its changes, and reports any change of leader.
  func finish(into effects: inout RaftEffects) {
    if isMembershipChanging { advanceMembership(into: &effects) }
    if hardState.promised != nil { maybeClearPromise(into: &effects) }
    if hardStateChanged || !unsaved.isEmpty || unsavedInstalled != nil {
      lastPersistID += 1
      effects.persist.append(
        PersistRequest(
          id: lastPersistID, hardState: hardStateChanged ? writtenHardState : nil, installed: unsavedInstalled,
          entries: unsaved))
      hardStateChanged = false
      unsavedInstalled = nil
      unsaved = []
    }
    if leader != announcedLeader || term != announcedTerm {
      (announcedLeader, announcedTerm) = (leader, term)
      effects.changes.append(.leaderKnown(leader, term))
    }
  }
}

extension RaftMessage.Body {
  /// Whether the message is meaningful only while its sender is a candidate.
  var isElectionRequest: Bool {
    switch self {
    case .preVote, .vote: true
    default: false
    }
  }

  func isSameKind(as other: RaftMessage.Body) -> Bool {
    switch (self, other) {
    case (.preVote, .preVote), (.preVoteReply, .preVoteReply), (.vote, .vote), (.voteReply, .voteReply),
      (.append, .append), (.appendReply, .appendReply), (.timeoutNow, .timeoutNow), (.removed, .removed),
      (.wanted, .wanted), (.found, .found):
      true
    default: false
    }
  }
}
