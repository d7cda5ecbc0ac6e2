// Repair of a log that lost entries to disk damage.
//
//     before the damage    1 … … … applied … … … … last        acknowledged, so possibly committed
//     after the damage     1 … … … applied                     promised: last
//
// The replica acts as a lagging follower and gets the missing entries from the leader. However, it cannot retract its
// acknowledgement of the log through the last entry; that position is its *promise*. A log that is at least as up to
// date as the promise contains every entry committed with this replica's help. The replica therefore votes only for
// candidates with such a log, and does not campaign, until its own durable log is that up to date again. Like the vote,
// the promise is part of the hard state.
//
// If a majority has lost entries, a replica with an intact log can still be elected and repair the others. If no log is
// intact, there is no leader, and each replica requests its missing entries from its peers:
//
//     own log      checkpoint | 41 42 ‥ ‥ ‥ 46 47
//     request      43 through 46
//     replies      ‥ 44 45 46, then 43 44
//
// By the Log Matching Property, a run that ends with an entry of this log belongs to this log. Gaps are thus filled
// backward, from any peer and in as many steps as needed. Fetched entries stay in memory until the log is complete.
// They are then appended together, and the replica may lead again.

import FSPrimitives

/// A disk read for entries that another replica has lost.
struct RepairLoad {
  var request: LoadRequest
  var by: Member
  /// The last position requested.
  var through: LogPosition
  /// Set when only the last entry is being read, to check its term. If it matches, the entries from this index on are
  /// read next.
  var seenFirst: LogIndex?
}

extension RaftGroup {
  private static let repairPeersMax = 16

  /// Restarts a damaged log at startup. The first persist request records the promise before any message is sent.
  func restartDamagedLog(lacking lost: LogPosition, salvagedEntries: [Entry]) {
    precondition(log.lastIndex == log.appliedIndex, "a damaged log must end at the checkpoint")
    pendingRestart = LogPosition(index: log.appliedIndex, term: log.lastTerm)
    if let before = hardState.promised, before.isAtLeastAsUpToDate(as: lost) {
      // Entries of an older log do not belong to the promised log.
      if before == lost { storeSalvaged(salvagedEntries) }
      return
    }
    storeSalvaged(salvagedEntries)
    hardState.promised = lost
    hardStateChanged = true
    hardStatePersistID = lastPersistID + 1
  }

  private func storeSalvaged(_ salvagedEntries: [Entry]) {
    self.salvagedEntries = salvagedEntries
    checkpointMatchesLostLog = true
    let configurations = salvagedEntries.filter { $0.kind == .configuration }
    let members = configurations.compactMap { try? Configuration(decoding: $0.payload) }.flatMap { $0.peers(of: me) }
    repairPeers = Array(Set(members).sorted().suffix(Self.repairPeersMax))
  }

  /// Clears the promise once the durable log is at least as up to date as the promised position.
  func maybeClearPromise(into effects: inout RaftEffects) {
    guard let promised = hardState.promised, let term = log.term(at: log.durableIndex),
      LogPosition(index: log.durableIndex, term: term).isAtLeastAsUpToDate(as: promised)
    else { return }
    hardState.promised = nil
    hardStateChanged = true
    hardStatePersistID = lastPersistID + 1
    (salvagedEntries, repairPeers) = ([], [])
    noticeRemoval(into: &effects)
    markRemovedIfExcluded()
  }

  /// Returns whether the candidate's log is at least as up to date as both this replica's log and its promise.
  func isUpToDate(_ request: VoteRequest) -> Bool {
    let end = LogPosition(index: request.lastIndex, term: request.lastTerm)
    return log.isUpToDate(end.index, end.term) && hardState.promised.map { end.isAtLeastAsUpToDate(as: $0) } ?? true
  }

  // MARK: Repair without a leader

  func requestLostEntries(into effects: inout RaftEffects) {
    let members = configuration.peers(of: me)
    requestLostEntries(of: members + repairPeers.filter { !members.contains($0) }, into: &effects)
  }

  /// Requests entries from a candidate that was denied a vote. The candidate's configuration includes this replica,
  /// which may have lost that configuration.
  func addRepairPeer(of other: Member, into effects: inout RaftEffects) {
    guard leader == nil, !isRepairPeer(other), repairPeers.count < Self.repairPeersMax else { return }
    repairPeers.append(other)
    requestLostEntries(of: [other], into: &effects)
  }

  private func isRepairPeer(_ other: Member) -> Bool { configuration.contains(other) || repairPeers.contains(other) }

  private func requestLostEntries(of others: [Member], into effects: inout RaftEffects) {
    guard let missing = missingEntries else { return installSalvaged() }
    for other in others { send(.wanted(from: missing.from, through: missing.through), to: other, into: &effects) }
  }

  /// The last gap, ending at an entry known to belong to this log; nil if there is no gap. Entries appended after the
  /// commit index since the damage are ignored, because they may belong to another history.
  private var missingEntries: (from: LogIndex, through: LogPosition)? {
    let end = LogPosition(index: log.lastIndex, term: log.lastTerm)
    guard let promised = hardState.promised, !end.isAtLeastAsUpToDate(as: promised) else { return nil }
    var (through, next) = (promised, promised.index)
    for entry in salvagedEntries.reversed() {
      guard entry.index == next else { return (entry.index.next, through) }
      through = LogPosition(index: entry.index, term: entry.term)
      next = entry.index.previous
    }
    return next > log.commitIndex ? (log.commitIndex.next, through) : nil
  }

  /// Handles a request for lost entries. Two logs that share an entry share all earlier entries. Also, a term has one
  /// leader, which creates one entry per index, so any earlier entry with the same term as `last` belongs to the
  /// requested log.
  func handleRepairRequest(
    from first: LogIndex, through last: LogPosition, by other: Member, into effects: inout RaftEffects
  ) {
    sendSalvaged(from: first, through: last, to: other, into: &effects)
    if last.index <= log.lastIndex, log.term(at: last.index) == nil {
      // The term of an entry that was applied long ago is unknown until the entry is read.
      let request = loadRequest(from: last.index, through: last.index)
      return load(RepairLoad(request: request, by: other, through: last, seenFirst: first), into: &effects)
    }
    guard let end = lastInLog(with: last), end >= first else { return }
    guard let newest = entry(at: end) else {
      return load(RepairLoad(request: loadRequest(from: first, through: end), by: other, through: last), into: &effects)
    }
    var (found, bytes) = ([newest], newest.cost)
    // The requester may already have the last entry, which marks the end of the gap, so never send only that one.
    while found[0].index > first, bytes < settings.appendBytesMax || found.count == 1,
      let before = entry(at: found[0].index.previous)
    {
      found.insert(before, at: 0)
      bytes += before.cost
    }
    sendRepairReply(
      found, previousTerm: log.term(at: found[0].index.previous), through: last, to: other, into: &effects)
    // Entries that were evicted from memory are durable and will not change.
    guard found.count == 1, end > first else { return }
    let request = loadRequest(from: first, through: end.previous)
    load(RepairLoad(request: request, by: other, through: last), into: &effects)
  }

  private func lastInLog(with last: LogPosition) -> LogIndex? {
    let end = log.terms.lastIndex(atOrBefore: min(last.index, log.lastIndex), termAtMost: last.term)
    if log.term(at: end) == last.term { return end }
    // This replica's own salvaged entries directly follow the checkpoint.
    if let pendingRestart, last.index == pendingRestart.index.next, let left = salvagedEntries.first,
      left.index == last.index,
      left.term == last.term
    {
      return pendingRestart.index
    }
    // An entry committed in some term is in every log that has a later entry of that or a higher term.
    return last.term >= term ? min(last.index.previous, log.commitIndex) : nil
  }

  private func sendSalvaged(
    from first: LogIndex, through last: LogPosition, to other: Member, into effects: inout RaftEffects
  ) {
    let before = salvagedEntries[..<salvagedPosition(last.index.next)]
    guard let place = before.lastIndex(where: { $0.term <= last.term }), salvagedEntries[place].term == last.term,
      salvagedEntries[place].index >= first
    else { return }
    var (start, bytes) = (place, salvagedEntries[place].cost)
    while let before = salvagedEntryBefore(start), salvagedEntries[start].index > first,
      bytes < settings.appendBytesMax || start == place
    {
      start -= 1
      bytes += before.cost
    }
    let isFirst = salvagedEntries[start].index.previous == pendingRestart?.index
    let previousTerm = isFirst ? pendingRestart?.term : salvagedEntryBefore(start)?.term
    sendRepairReply(
      Array(salvagedEntries[start...place]), previousTerm: previousTerm, through: last, to: other, into: &effects)
  }

  private func salvagedEntryBefore(_ place: Int) -> Entry? {
    place > 0 && salvagedEntries[place - 1].index.next == salvagedEntries[place].index
      ? salvagedEntries[place - 1] : nil
  }

  /// Returns a load request that includes the preceding entry, whose term is needed.
  private func loadRequest(from first: LogIndex, through last: LogIndex) -> LoadRequest {
    lastLoad += 1
    return LoadRequest(
      shard: shard, id: lastLoad, from: first == last ? last : max(first.previous, LogIndex(1)), through: last,
      bytesMax: 2 * settings.messageCostMax)
  }

  private func load(_ wanted: RepairLoad, into effects: inout RaftEffects) {
    guard !log.awaitsRestart, repairLoads.count < 8 else { return }
    repairLoads.append(wanted)
    effects.loads.append(wanted.request)
  }

  /// Returns true if the loaded entries were for a repair request, after continuing that request.
  func continueRepairLoad(_ request: LoadRequest, _ entries: [Entry], into effects: inout RaftEffects) -> Bool {
    guard let place = repairLoads.firstIndex(where: { $0.request == request }) else { return false }
    let wanted = repairLoads.remove(at: place)
    guard let last = entries.last else { return true }
    guard let first = wanted.seenFirst else {
      let previousTerm = log.term(at: entries[0].index.previous)
      sendRepairReply(entries, previousTerm: previousTerm, through: wanted.through, to: wanted.by, into: &effects)
      return true
    }
    if last.index == wanted.through.index, last.term == wanted.through.term {
      let request = loadRequest(from: first, through: last.index)
      load(RepairLoad(request: request, by: wanted.by, through: wanted.through), into: &effects)
    }
    return true
  }

  /// Sends entries in reply to a repair request. `previousTerm` is nil if unknown.
  private func sendRepairReply(
    _ entries: [Entry], previousTerm: Term?, through last: LogPosition, to other: Member,
    into effects: inout RaftEffects
  ) {
    let append = Append(
      previousIndex: entries[0].index.previous, previousTerm: previousTerm ?? .zero, entries: entries, commit: .zero,
      heldByAll: .zero, sentAt: .zero, readRound: 0)
    send(.found(append, through: last), to: other, into: &effects)
  }

  /// Returns the position of the first salvaged entry at or after `index`.
  private func salvagedPosition(_ index: LogIndex) -> Int {
    var (low, high) = (0, salvagedEntries.count)
    while low < high {
      let middle = (low + high) / 2
      if salvagedEntries[middle].index < index { low = middle + 1 } else { high = middle }
    }
    return low
  }

  func handleRepairReply(
    _ found: Append, through requested: LogPosition, by other: Member, into effects: inout RaftEffects
  ) {
    guard isRepairPeer(other), leader == nil, let missing = missingEntries, capacity.takesEntries,
      found.isWellFormed(in: term),
      isPromised(requested)
    else { return }
    let place = salvagedPosition(missing.from)
    let end = place < salvagedEntries.count ? salvagedEntries[place].index : missing.through.index.next
    let new = found.entries.filter { $0.index >= missing.from && $0.index < end }
    guard let first = new.first else { return }
    // The committed prefix may belong to a later history than the promised log, in which case these entries do not
    // follow it.
    if first.index == log.commitIndex.next {
      let before = found.entries.last { $0.index < first.index }
      let isKnown = before != nil || found.previousIndex == log.commitIndex
      let here = log.term(at: log.commitIndex)
      // The checkpoint belongs to the lost log until other entries follow it. Entries of the same term also match,
      // because a term has one leader.
      let isChecked = checkpointMatchesLostLog && pendingRestart?.index == log.commitIndex || first.term == here
      guard isChecked || isKnown && before?.term ?? found.previousTerm == here else { return }
    }
    salvagedEntries.insert(contentsOf: new, at: place)
    requestLostEntries(of: [other], into: &effects)
  }

  /// Returns whether `position` is in the promised log. A reply to a request for an earlier promise may belong to
  /// another history.
  private func isPromised(_ position: LogPosition) -> Bool {
    if position == hardState.promised { return true }
    let place = salvagedPosition(position.index)
    return place < salvagedEntries.count && salvagedEntries[place].index == position.index
      && salvagedEntries[place].term == position.term
  }

  /// Adopts the salvaged entries between the checkpoint and the first gap, when no peer can fill the gaps.
  func installSalvagedBeforeGap() {
    guard checkpointMatchesLostLog, pendingRestart?.index == log.lastIndex else { return }
    salvagedEntries = zip(salvagedEntries, 1...).prefix { $0.index == log.lastIndex + UInt64($1) }.map(\.0)
    installSalvaged()
  }

  /// Appends the salvaged entries once they are contiguous from the commit index.
  private func installSalvaged() {
    // Entries appended since the damage are never retracted, so they must be part of the repaired log.
    let place = salvagedPosition(log.lastIndex)
    let isThere = place < salvagedEntries.count && salvagedEntries[place].index == log.lastIndex
    let isPart = isThere ? salvagedEntries[place].term == log.lastTerm : log.lastIndex == log.commitIndex
    guard capacity.takesEntries, isPart else { return }
    let whole = salvagedEntries.drop { $0.index <= log.lastIndex }
    salvagedEntries = []
    guard let first = whole.first, first.term >= log.lastTerm,
      zip(whole, whole.dropFirst()).allSatisfy({ $0.term <= $1.term })
    else { return }
    appendToLog(whole)
  }

  /// Whether a peer may have the lost entries. False if no readable configuration names another member.
  package var hasRepairSource: Bool {
    !configuration.isKnown || !repairPeers.isEmpty || !configuration.peers(of: me).isEmpty
  }
}
