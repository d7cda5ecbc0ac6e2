import FSCheckers
import FSEncoding
import FSJournal
import FSNode
import FSPrimitives
import FSRaft

/// The last observed state of a replica, from which the next observation derives what changed.
final class LastSeen {
  /// The process generation of the observation.
  var generation: UInt64 = 0
  var marks: ReplicaView.Marks?
  var lastIndex = LogIndex.zero
  var facts: [LogFact] = []  // entry i is at [i - 1]
  var durable = LogIndex.zero
  var hardState = HardState()
  /// The last hard state that was not yet durable, and the ID of the write that persists it.
  var ordered: (hardState: HardState, order: PersistID)?
  var isLeader = false
  var isQuiescent = false
  var commit = LogIndex.zero
  var applied = LogIndex.zero
  var configuration = Configuration.unknown
  /// The hash of the last configuration compared, and that configuration.
  var votersHash: UInt64 = 0
  var hashed: (index: LogIndex, configuration: Configuration) = (.zero, .unknown)
  /// The last state that was compared with other replicas.
  var compared: StateHash?
  /// Whether corruption removed some of `facts` from the replica and it has not yet recovered them all.
  var lacksLog = false
  /// The number of snapshots that this process has installed.
  var installed: UInt64 = 0
  /// Set for a leader: its term, its last applied command, and the timestamp that it has closed.
  var closed: (term: Term, latestVersion: Timestamp, through: Timestamp)?

  /// Nil for an empty log.
  var end: LogPosition? { position(lastIndex) }
  var durableEnd: LogPosition? { position(durable) }
  private func position(_ index: LogIndex) -> LogPosition? {
    index == .zero ? nil : LogPosition(index: index, term: facts[Int(index.rawValue) - 1].term)
  }
}

/// An observation of one replica.
struct ReplicaSample {
  let machine: Machine
  let node: Node
  let shard: ShardID
  let view: ReplicaView
  /// The result of the previous observation.
  let seen: LastSeen
  var raft: RaftGroup { view.raft }
}

extension Simulation {
  /// Reports the changes of a node's last step to the trackers.
  func observe(_ machine: Machine, isTurnOver: Bool = false) {
    guard let node = machine.node, violation == nil else { return }
    guard machine.original == nil else { return observeOldCopy(machine, node) }
    node.forEachActive(isTurnOver: isTurnOver) { shard, view in
      let (seen, marks) = (machine.seen[shard] ?? LastSeen(), view.marks)
      if seen.generation == 0 { machine.seen[shard] = seen }
      // Most steps are heartbeats.
      guard seen.generation != machine.generation || seen.marks != marks else { return }
      seen.marks = marks
      observe(ReplicaSample(machine: machine, node: node, shard: shard, view: view, seen: seen))
    }
  }

  /// Reports the entries that a leader has sent in the turn in which it stepped down.
  ///
  /// One step handles all messages of a payload. The first may make the leader append an entry and send it, and the next may come
  /// from its successor and truncate that entry. No observation of the leader's log shows it, but its followers receive it.
  func observeLastAppends(of machine: Machine, in shard: ShardID, term: Term, _ effects: NodeEffects) {
    guard machine.original == nil else { return }
    let messages = effects.sends.flatMap {
      (try? PeerMessage.decodeAll($0.payload, from: PayloadEnvelope.byteCount)) ?? []
    }
    for case .raft(let message) in messages where message.shard == shard && message.term == term {
      guard case .append(let append) = message.body else { continue }
      var (index, previousTerm) = (append.previousIndex, append.previousTerm)
      for entry in append.entries {
        index = index.next
        if entry.term == term {
          trace.log(now, "\(machine.id) sent \(index) of \(shard) before it stepped down")
          note(.sent(machine.tracked, index, fact(entry), previousTerm: previousTerm), of: shard)
        }
        previousTerm = entry.term
      }
    }
  }

  /// Reports the recovered state of a replica that is observed for the first time in this process.
  private func begin(_ sample: ReplicaSample) {
    let (machine, raft) = (sample.machine, sample.raft)
    let found = machine.found[sample.shard]
    var log = found.map { $0.entries.map { fact($0) } } ?? []
    var applied = found.map { LogIndex($0.lastIndex.rawValue - UInt64($0.entries.count)) } ?? .zero
    // A start may find a promise in a checkpoint even though it has since been fulfilled.
    let end = LogPosition(index: raft.lastIndex, term: raft.lastTerm)
    let lacksLog = raft.hardState.promised.map { !end.isAtLeastAsUpToDate(as: $0) } ?? false
    if lacksLog {
      // The replica has promised to hold everything it had, and the others rely on that.
      (log, applied) = (trackers[sample.shard]?.durableFacts(of: machine.tracked) ?? [], .zero)
    }
    // A newly created replica may know a term that is not durable yet.
    let hardState = found?.hardState ?? (raft.isHardStateDurable ? raft.hardState : HardState())
    if trackers[sample.shard] == nil {
      let voters =
        raft.configuration.isKnown ? sets(raft.configuration).voters : cluster.initialVoters.voters.map(\.node)
      trackers[sample.shard] = InvariantTracker(voters: voters)
    }
    let vote = hardState.vote.flatMap { trackedNames[$0.incarnation] }
    note(.recovered(machine.tracked, Recovery(term: hardState.term, vote: vote, applied: applied, log: log)), sample)
    let seen = sample.seen
    seen.facts.removeLast(max(0, seen.facts.count - Int(applied.rawValue)))
    seen.facts.append(contentsOf: log)
    seen.lastIndex = applied + UInt64(log.count)
    seen.durable = seen.lastIndex
    (seen.hardState, seen.ordered, seen.isLeader, seen.installed) = (hardState, nil, false, 0)
    (seen.commit, seen.applied) = (applied, applied)
    (seen.configuration, seen.compared) = (raft.configuration, nil)
    seen.closed = nil
    (seen.generation, seen.lacksLog) = (machine.generation, lacksLog)
  }

  private func observe(_ sample: ReplicaSample) {
    let (machine, raft, seen) = (sample.machine, sample.raft, sample.seen)
    if seen.generation != machine.generation { begin(sample) }
    observeMembers(sample)
    if sample.view.installed != seen.installed { observeInstalled(sample) }
    if !raft.isLeader || seen.isLeader { observeEntries(sample) }
    observeVote(sample)
    if !seen.lacksLog, raft.durableIndex != seen.durable {
      seen.durable = raft.durableIndex
      note(.logPersisted(machine.tracked, through: raft.durableIndex), sample)
    }
    if raft.isLeader, !seen.isLeader { note(.becameLeader(machine.tracked, raft.term), sample) }
    if seen.isLeader, !raft.isLeader, raft.lastIndex > raft.commitIndex { counters.count(.leaderDeposed) }
    if raft.isLeader, raft.isQuiescent, !seen.isQuiescent { counters.count(.groupQuiescent) }
    (seen.isLeader, seen.isQuiescent) = (raft.isLeader, raft.isQuiescent)
    observeEntries(sample)
    observeProgress(sample)
  }

  /// Reports a durable vote. The step that makes one hard state durable may already create the next, for example when a
  /// promise is fulfilled.
  private func observeVote(_ sample: ReplicaSample) {
    let (raft, seen) = (sample.raft, sample.seen)
    let earlier = seen.ordered.flatMap { $0.order <= raft.durablePersistID ? $0.hardState : nil }
    seen.ordered = raft.isHardStateDurable ? nil : (raft.hardState, raft.hardStatePersistID)
    guard let durable = raft.isHardStateDurable ? raft.hardState : earlier, durable != seen.hardState else { return }
    seen.hardState = durable
    let vote = durable.vote.flatMap { trackedNames[$0.incarnation] }
    note(.votePersisted(sample.machine.tracked, durable.term, vote: vote), sample)
  }

  /// Reports a snapshot that replaced the state and log. The entries it covers are those that others committed.
  private func observeInstalled(_ sample: ReplicaSample) {
    let (machine, raft, applied) = (sample.machine, sample.raft, sample.view.appliedIndex)
    if sample.seen.lacksLog, applied <= sample.seen.lastIndex,
      raft.term(at: applied) == sample.seen.facts[Int(applied.rawValue) - 1].term
    {
      sample.seen.installed = sample.view.installed
      return
    }
    sample.seen.lacksLog = false
    guard let term = raft.term(at: applied) else {
      return fail("a snapshot ends with an entry", "\(machine.id) at \(applied)")
    }
    counters.count(.snapshotInstalled)
    note(.installed(machine.tracked, through: applied, term), sample)
    let facts = trackers[sample.shard]?.committedFacts(through: applied) ?? []
    let seen = sample.seen
    (seen.installed, seen.facts, seen.lastIndex) = (sample.view.installed, facts, applied)
    (seen.durable, seen.commit, seen.applied) = (raft.durableIndex, applied, applied)
  }

  /// Reports log changes. It runs before persistence is reported for followers, and after the election for a new
  /// leader's first entry.
  private func observeEntries(_ sample: ReplicaSample) {
    let (raft, seen) = (sample.raft, sample.seen)
    if seen.lacksLog {
      // The recovered entries are those that the replica already had, until a different entry replaces one.
      let last = raft.lastIndex
      if last == .zero || last < seen.lastIndex && raft.term(at: last) == seen.facts[Int(last.rawValue) - 1].term {
        return
      }
      seen.lacksLog = false
    }
    guard seen.lastIndex != raft.lastIndex || raft.term(at: seen.lastIndex) != seen.facts.last?.term else { return }
    var common = min(seen.lastIndex, raft.lastIndex)
    while common > seen.commit, raft.term(at: common) != seen.facts[Int(common.rawValue) - 1].term {
      common = common.previous
    }
    guard common < raft.lastIndex || common < seen.lastIndex else { return }
    if common < seen.lastIndex { counters.count(.logTruncated) }
    seen.facts.removeLast(seen.facts.count - Int(common.rawValue))
    var index = common.next
    while index <= raft.lastIndex {
      let fact = fact(sample, index, seen)
      note(.appended(sample.machine.tracked, index, fact), sample)
      seen.facts.append(fact)
      index = index.next
    }
    seen.lastIndex = raft.lastIndex
  }

  private func observeProgress(_ sample: ReplicaSample) {
    let (machine, raft, view, seen) = (sample.machine, sample.raft, sample.view, sample.seen)
    if raft.isLeader, raft.commitIndex > seen.commit, fact(sample, raft.commitIndex, seen).term != raft.term {
      fail(
        "CommitsOwnTerm",
        "\(machine.id) leads in \(raft.term) and committed up to \(raft.commitIndex), which is from another term"
      )
    }
    if raft.isLeader, raft.commitIndex > seen.commit { checkFollowerLeases(sample) }
    while seen.commit < raft.commitIndex {
      seen.commit = seen.commit.next
      note(.committed(machine.tracked, seen.commit, fact(sample, seen.commit, seen), in: raft.term), sample)
    }
    while seen.applied < view.appliedIndex {
      seen.applied = seen.applied.next
      note(.applied(machine.tracked, seen.applied, checksum: fact(sample, seen.applied, seen).checksum), sample)
      trace.feed(UInt64(machine.index), seen.applied.rawValue)
    }
    if view.appliedIndex < raft.commitIndex {
      counters.count(sample.node.hasMoreToApply ? .applyContinues : .applyWaits)
    }
    if raft.throttledFollowerCount > 0 { counters.count(.followerHeldBack) }
    if view.appliedOrdinal > 0 { counters.count(.entryInParts) }
    checkClosedTimestamp(sample)
    compareState(sample)
  }

  /// Checks that no command precedes a timestamp at which its leader has already served a read. A client would notice that only by
  /// reading the command's rows.
  private func checkClosedTimestamp(_ sample: ReplicaSample) {
    let view = sample.view
    let earlier = sample.seen.closed
    sample.seen.closed = sample.raft.isLeader ? (sample.raft.term, view.latestVersion, view.closedThrough) : nil
    guard let earlier, sample.raft.isLeader, sample.raft.term == earlier.term,
      view.latestVersion > earlier.latestVersion, view.latestVersion <= earlier.through
    else { return }
    fail(
      "a closed timestamp gets no further command",
      "\(sample.machine.id) has applied \(view.latestVersion) in \(sample.shard) after closing \(earlier.through)")
  }

  /// Checks a leader's commit against the leases of all voters. A stale read would need a client to arrive at just that time.
  private func checkFollowerLeases(_ sample: ReplicaSample) {
    let raft = sample.raft
    guard !sample.machine.wasSuspended else { return }
    for voter in raft.configuration.voters where voter != raft.me {
      let holder = machine(named: voter.node)
      guard !holder.wasSuspended, let follower = holder.node?.view(of: sample.shard)?.raft,
        follower.hasFollowerLease(at: holder.clock(now)), follower.lastIndex < raft.commitIndex
      else { continue }
      fail(
        "a follower with a lease has every committed entry",
        "\(sample.machine.id) has committed \(raft.commitIndex) in \(sample.shard), which \(holder.id) lacks")
    }
  }

  private func compareState(_ sample: ReplicaSample) {
    let (machine, view) = (sample.machine, sample.view)
    guard !view.isPlaceholder else { return }
    if view.isBetweenEntries, view.stateHash != view.totals.stateHash {
      fail("the state hash is that of the applied index", "\(machine.id) \(sample.shard) at \(view.appliedIndex)")
    }
    guard let hash = view.stateHash, machine !== badMachine else { return }
    let state = StateHash(index: view.appliedIndex, hash: hash)
    guard state != sample.seen.compared else { return }
    if view.isBetweenEntries { sample.seen.compared = state }
    let found = equality.observe(
      node: machine.tracked, shard: sample.shard, applied: view.appliedIndex, stateHash: hash)
    if let found { fail(found.rule, found.detail) }
    compareConfiguration(sample)
  }

  /// Checks that replicas with the same applied index have the same voters.
  private func compareConfiguration(_ sample: ReplicaSample) {
    let applied = sample.raft.appliedConfiguration
    guard applied.configuration.isKnown, sample.view.isBetweenEntries else { return }
    let seen = sample.seen
    if seen.hashed.index != applied.index || seen.hashed.configuration != applied.configuration {
      seen.hashed = (applied.index, applied.configuration)
      seen.votersHash = applied.configuration.encoded().withUnsafeBytes { stableHash($0, seed: applied.index.rawValue) }
    }
    let found = votersEquality.observe(
      node: sample.machine.tracked, shard: sample.shard, applied: sample.view.appliedIndex, stateHash: seen.votersHash)
    if let found { fail("one configuration for an index", found.detail) }
  }

  /// Returns the fact for an entry. An entry that is not in memory is the one recovered at startup.
  private func fact(_ sample: ReplicaSample, _ index: LogIndex, _ seen: LastSeen) -> LogFact {
    if let entry = sample.raft.entry(at: index) { return fact(entry) }
    guard index <= sample.raft.cacheFloor, index.rawValue <= UInt64(seen.facts.count) else {
      fail("the simulator sees the log", "entry \(index) of \(sample.shard) is not in memory")
      return LogFact(term: .zero, checksum: 0)
    }
    return seen.facts[Int(index.rawValue) - 1]
  }

  private func fact(_ entry: Entry) -> LogFact {
    if traits.hasBadMemory { return LogFact(term: entry.term, checksum: UInt64(entry.payload.count)) }
    let checksum = entry.payload.withUnsafeBytes { stableHash($0, seed: UInt64(entry.kind.rawValue)) }
    return LogFact(term: entry.term, checksum: checksum)
  }

  func note(_ fact: RaftFact, _ sample: ReplicaSample) { note(fact, of: sample.shard) }

  func note(_ fact: RaftFact, of shard: ShardID) {
    guard violation == nil, let found = trackers[shard]?.observe(fact) else { return }
    fail(found.rule, "\(shard): \(found.detail)")
  }
}
