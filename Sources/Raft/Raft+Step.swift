// The one door, and what every way through it shares: dispatch, sending, the persist order at the end.

import Primitives

extension RaftGroup {
  /// Takes one fact. Appends to `effects`; never empties them.
  package func step(_ event: RaftEvent, at now: Instant, into effects: inout RaftEffects) {
    clock = max(clock, now)
    switch event {
    case .tick: handleTick(into: &effects)
    case .received(let message): handleMessage(message, into: &effects)
    case .persisted(let id): handlePersisted(id, into: &effects)
    case .applied(let index): handleApplied(index, into: &effects)
    case .entriesLoaded(let order, let entries): handleLoaded(order, entries, into: &effects)
    case .entriesGone(let order): handleGone(order)
    case .snapshotInstalled(let mark): handleInstalled(mark, into: &effects)
    case .knownCommitted(let position): handleKnownCommitted(position, into: &effects)
    case .readRequested(let id): handleReadRequested(id, into: &effects)
    case .transferRequested(let target): handleTransferRequested(target, into: &effects)
    case .roomChanged(let level):
      let hasRoomAgain = !room.isEnough && level.isEnough
      room = level
      // A leader that sleeps would go on to refuse writes by what it heard last.
      if hasRoomAgain { wakeFollower(into: &effects) }
      // The journal keeps no damaged log any more when that is in its way.
      if !level.isEnough, let position = beginsAnew { (unsavedInstalled, beginsAnew) = (position, nil) }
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

  /// Appends a command at the leader; this call's effects persist it and send it. Larger batches are the caller's doing.
  package func propose(
    _ payload: [UInt8], at now: Instant, into effects: inout RaftEffects
  ) throws(ProposeRefusal) -> Proposal {
    clock = max(clock, now)
    if let refusal = refusal(payload) { throw refusal }
    let index = appendOwn(.command, payload)
    feedAll(into: &effects)
    maybeCommit(into: &effects)
    finish(into: &effects)
    return Proposal(index: index, term: term)
  }

  private func refusal(_ payload: [UInt8]) -> ProposeRefusal? {
    if !isLeader { return .notLeader(leader) }
    if isTransferring { return .transferring }
    if payload.count > settings.entryBytesMax { return .tooLarge }
    if log.unappliedBytes > 0, log.unappliedBytes + payload.count > settings.unappliedBytesMax { return .overloaded }
    return nil
  }

  // MARK: Events that concern every role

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
      handleWanted(from: index, through: position, by: message.from, into: &effects)
    case .found(let found, let asked): handleFound(found, through: asked, by: message.from, into: &effects)
    case .preVoteReply, .voteReply, .appendReply: handleAnswer(message, into: &effects)
    }
  }

  /// An answer counts only from a member, or from one that has just left and is still told.
  private func handleAnswer(_ message: RaftMessage, into effects: inout RaftEffects) {
    guard progresses.position(of: message.from) != nil || electorate.contains(message.from) else { return }
    switch message.body {
    case .preVoteReply(let granted): handlePreVoteReply(message, granted: granted, into: &effects)
    case .voteReply(let granted): handleVoteReply(message, granted: granted, into: &effects)
    case .appendReply(let reply): handleAppendReply(message, reply, into: &effects)
    default: break
    }
  }

  private func handlePersisted(_ id: PersistID, into effects: inout RaftEffects) {
    precondition(id <= lastOrder, "only what was ordered is persisted")
    guard id > persistedOrder else { return }
    persistedOrder = id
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
    if isMembershipMoving { noticeRemoval(into: &effects) }
    maybeTakeEntriesAgain(into: &effects)
  }

  /// Those before the last applied one.
  func forgetConfigurations(appliedThrough index: LogIndex) {
    while configurations.count > 1, configurations[1].index <= index { configurations.removeFirst() }
  }

  // MARK: The log and its configurations

  /// Appends entries that this step's order will persist.
  func appendToLog(_ entries: ArraySlice<Entry>) {
    guard let first = entries.first else { return }
    if let position = beginsAnew { (unsavedInstalled, beginsAnew) = (position, nil) }
    if configurationIndex >= first.index, configurations.count > 1 {
      while configurations.count > 1, configurationIndex >= first.index { configurations.removeLast() }
      configurationChanged()
    }
    log.append(entries, order: lastOrder + 1)
    for entry in entries where entry.kind == .configuration { adopt(entry) }
    unsaved = unsaved.isEmpty ? Array(entries) : unsaved.filter { $0.index < first.index } + entries
  }

  /// A configuration is in force from the moment it is appended.
  func adopt(_ entry: Entry) {
    guard var configuration = try? Configuration(decoding: entry.payload) else {
      preconditionFailure("a configuration entry that was checked before it was appended")
    }
    // One copy is enough.
    if configuration == self.configuration { configuration = self.configuration }
    configurations.append(ConfigurationAt(index: entry.index, configuration: configuration))
    configurationChanged()
  }

  // MARK: What leaves

  func setHardState(_ new: HardState) {
    precondition(new.term >= hardState.term, "the term never falls")
    precondition(
      new.term > hardState.term || hardState.vote == nil || new.vote == hardState.vote, "a vote stands for its term")
    var new = new
    new.promised = hardState.promised
    guard new != hardState else { return }
    if new.term > hardState.term { held.removeAll(keepingCapacity: true) }
    hardState = new
    hardStateChanged = true
    hardStateOrder = lastOrder + 1
  }

  package var isHardStateDurable: Bool { hardStateOrder <= persistedOrder }

  /// Sends now if the present hard state is durable, and as soon as it is otherwise.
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

  /// Gives out what this call changed: one order for all of it, and who leads.
  func finish(into effects: inout RaftEffects) {
    if isMembershipMoving { advanceMembership(into: &effects) }
    if hardState.promised != nil { maybeKeepPromise(into: &effects) }
    if hardStateChanged || !unsaved.isEmpty || unsavedInstalled != nil {
      lastOrder += 1
      effects.persist.append(
        PersistOrder(
          id: lastOrder, hardState: hardStateChanged ? writtenHardState : nil, installed: unsavedInstalled,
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
  /// Means something only while its sender is a candidate.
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
