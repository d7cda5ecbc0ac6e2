import Checkers
import Journal
import Node
import Primitives
import Raft

/// What was last seen of a machine's replica, so that the next look tells what changed.
final class LastSeen {
  /// The process that it was seen in.
  var life: UInt64 = 0
  var marks: ReplicaView.Marks?
  var lastIndex = LogIndex.zero
  var facts: [LogFact] = []  // of entry i at [i - 1]
  var durable = LogIndex.zero
  var hardState = HardState()
  /// The last one that was not durable yet, and the order that persists it.
  var ordered: (hardState: HardState, order: PersistID)?
  var isLeader = false
  var isQuiescent = false
  var commit = LogIndex.zero
  var applied = LogIndex.zero
  var configuration = Configuration.unknown
  /// Of the last configuration that was compared, and whose.
  var votersHash: UInt64 = 0
  var hashed: (index: LogIndex, configuration: Configuration) = (.zero, .unknown)
  /// The last state that was compared with those of others.
  var compared: StateHash?
  /// Damage took some of `facts` from it, and it has not got all of that back yet.
  var lacksLog = false
  /// Snapshots that took the state's place in this process.
  var installed: UInt64 = 0

  /// Nil for an empty log.
  var end: LogPosition? { position(lastIndex) }
  var durableEnd: LogPosition? { position(durable) }
  private func position(_ index: LogIndex) -> LogPosition? {
    index == .zero ? nil : LogPosition(index: index, term: facts[Int(index.rawValue) - 1].term)
  }
}

/// One replica, looked at.
struct Sight {
  let machine: Machine
  let node: Node
  let shard: ShardID
  let view: ReplicaView
  /// What the look before it saw.
  let seen: LastSeen
  var raft: RaftGroup { view.raft }
}

extension Simulation {
  /// After a step of the node: tells the trackers what changed.
  func observe(_ machine: Machine, isTurnOver: Bool = false) {
    guard let node = machine.node, violation == nil else { return }
    guard machine.original == nil else { return observeOldCopy(machine, node) }
    node.forEachActive(isTurnOver: isTurnOver) { shard, view in
      let (seen, marks) = (machine.seen[shard] ?? LastSeen(), view.marks)
      if seen.life == 0 { machine.seen[shard] = seen }
      // Most steps are heartbeats.
      guard seen.life != machine.life || seen.marks != marks else { return }
      seen.marks = marks
      observe(Sight(machine: machine, node: node, shard: shard, view: view, seen: seen))
    }
  }

  /// A replica of this process that was not seen before: what it found on its disk.
  private func begin(_ sight: Sight) {
    let (machine, raft) = (sight.machine, sight.raft)
    let found = machine.found[sight.shard]
    var log = found.map { $0.entries.map { fact($0) } } ?? []
    var applied = found.map { LogIndex($0.lastIndex.rawValue - UInt64($0.entries.count)) } ?? .zero
    // A start may find a promise again that was kept, in a checkpoint.
    let end = LogPosition(index: raft.lastIndex, term: raft.lastTerm)
    let lacksLog = raft.hardState.promised.map { !end.isAsNew(as: $0) } ?? false
    if lacksLog {
      // It has promised to hold all that it had, and others count on that.
      (log, applied) = (trackers[sight.shard]?.durableFacts(of: machine.tracked) ?? [], .zero)
    }
    // One that was made a moment ago may have heard of a term that is not durable yet.
    let hardState = found?.hardState ?? (raft.isHardStateDurable ? raft.hardState : HardState())
    if trackers[sight.shard] == nil {
      let voters = raft.configuration.isKnown ? sets(raft.configuration).voters : cluster.founders.voters.map(\.node)
      trackers[sight.shard] = InvariantTracker(voters: voters)
    }
    let vote = hardState.vote.flatMap { trackedNames[$0.incarnation] }
    note(.recovered(machine.tracked, Recovery(term: hardState.term, vote: vote, applied: applied, log: log)), sight)
    let seen = sight.seen
    seen.facts.removeLast(max(0, seen.facts.count - Int(applied.rawValue)))
    seen.facts.append(contentsOf: log)
    seen.lastIndex = applied + UInt64(log.count)
    seen.durable = seen.lastIndex
    (seen.hardState, seen.ordered, seen.isLeader, seen.installed) = (hardState, nil, false, 0)
    (seen.commit, seen.applied) = (applied, applied)
    (seen.configuration, seen.compared) = (raft.configuration, nil)
    (seen.life, seen.lacksLog) = (machine.life, lacksLog)
  }

  private func observe(_ sight: Sight) {
    let (machine, raft, seen) = (sight.machine, sight.raft, sight.seen)
    if seen.life != machine.life { begin(sight) }
    observeMembers(sight)
    if sight.view.installed != seen.installed { observeInstalled(sight) }
    if !raft.isLeader || seen.isLeader { observeEntries(sight) }
    observeVote(sight)
    if !seen.lacksLog, raft.durableIndex != seen.durable {
      seen.durable = raft.durableIndex
      note(.logPersisted(machine.tracked, through: raft.durableIndex), sight)
    }
    if raft.isLeader, !seen.isLeader { note(.becameLeader(machine.tracked, raft.term), sight) }
    if seen.isLeader, !raft.isLeader, raft.lastIndex > raft.commitIndex { counters.count(.leaderDeposed) }
    if raft.isLeader, raft.isQuiescent, !seen.isQuiescent { counters.count(.groupQuiescent) }
    (seen.isLeader, seen.isQuiescent) = (raft.isLeader, raft.isQuiescent)
    observeEntries(sight)
    observeProgress(sight)
  }

  /// The step in which a hard state becomes durable, and its vote leaves, may make the next one: that a promise is kept, for one.
  private func observeVote(_ sight: Sight) {
    let (raft, seen) = (sight.raft, sight.seen)
    let earlier = seen.ordered.flatMap { $0.order <= raft.persistedOrder ? $0.hardState : nil }
    seen.ordered = raft.isHardStateDurable ? nil : (raft.hardState, raft.hardStateOrder)
    guard let durable = raft.isHardStateDurable ? raft.hardState : earlier, durable != seen.hardState else { return }
    seen.hardState = durable
    let vote = durable.vote.flatMap { trackedNames[$0.incarnation] }
    note(.votePersisted(sight.machine.tracked, durable.term, vote: vote), sight)
  }

  /// A snapshot took the place of state and log: what led to it is what others committed.
  private func observeInstalled(_ sight: Sight) {
    let (machine, raft, applied) = (sight.machine, sight.raft, sight.view.appliedIndex)
    if sight.seen.lacksLog, applied <= sight.seen.lastIndex,
      raft.term(at: applied) == sight.seen.facts[Int(applied.rawValue) - 1].term
    {
      sight.seen.installed = sight.view.installed
      return
    }
    sight.seen.lacksLog = false
    guard let term = raft.term(at: applied) else {
      return fail("a snapshot ends with an entry", "\(machine.id) at \(applied)")
    }
    counters.count(.snapshotInstalled)
    note(.installed(machine.tracked, through: applied, term), sight)
    let facts = trackers[sight.shard]?.committedFacts(through: applied) ?? []
    let seen = sight.seen
    (seen.installed, seen.facts, seen.lastIndex) = (sight.view.installed, facts, applied)
    (seen.durable, seen.commit, seen.applied) = (raft.durableIndex, applied, applied)
  }

  /// Entries of followers are seen before their persistence; a new leader's own first entry after its election.
  private func observeEntries(_ sight: Sight) {
    let (raft, seen) = (sight.raft, sight.seen)
    if seen.lacksLog {
      // What it gets back is what it had, until something else takes its place.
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
    if common < seen.lastIndex { counters.count(.logCutOff) }
    seen.facts.removeLast(seen.facts.count - Int(common.rawValue))
    var index = common.next
    while index <= raft.lastIndex {
      let fact = fact(sight, index, seen)
      note(.appended(sight.machine.tracked, index, fact), sight)
      seen.facts.append(fact)
      index = index.next
    }
    seen.lastIndex = raft.lastIndex
  }

  private func observeProgress(_ sight: Sight) {
    let (machine, raft, view, seen) = (sight.machine, sight.raft, sight.view, sight.seen)
    if raft.isLeader, raft.commitIndex > seen.commit, fact(sight, raft.commitIndex, seen).term != raft.term {
      fail(
        "CommitsOwnTerm", "\(machine.id) leads in \(raft.term) and committed up to \(raft.commitIndex), of another term"
      )
    }
    while seen.commit < raft.commitIndex {
      seen.commit = seen.commit.next
      note(.committed(machine.tracked, seen.commit, fact(sight, seen.commit, seen), in: raft.term), sight)
    }
    while seen.applied < view.appliedIndex {
      seen.applied = seen.applied.next
      note(.applied(machine.tracked, seen.applied, checksum: fact(sight, seen.applied, seen).checksum), sight)
      story.feed(UInt64(machine.index), seen.applied.rawValue)
    }
    if view.appliedIndex < raft.commitIndex { counters.count(sight.node.hasMoreToApply ? .applyGoesOn : .applyWaits) }
    if raft.followersHeldBack > 0 { counters.count(.followerHeldBack) }
    if view.appliedOrdinal > 0 { counters.count(.entryInParts) }
    compareState(sight)
  }

  private func compareState(_ sight: Sight) {
    let (machine, view) = (sight.machine, sight.view)
    guard !view.isVacant else { return }
    if view.isBetweenEntries, view.stateHash != view.totals.stateHash {
      fail("the state hash is that of the applied index", "\(machine.id) \(sight.shard) at \(view.appliedIndex)")
    }
    guard let hash = view.stateHash, machine !== badMachine else { return }
    let state = StateHash(index: view.appliedIndex, hash: hash)
    guard state != sight.seen.compared else { return }
    if view.isBetweenEntries { sight.seen.compared = state }
    let found = equality.observe(node: machine.tracked, shard: sight.shard, applied: view.appliedIndex, stateHash: hash)
    if let found { fail(found.rule, found.detail) }
    compareConfiguration(sight)
  }

  /// Whoever has applied as much goes by the same voters.
  private func compareConfiguration(_ sight: Sight) {
    let applied = sight.raft.appliedConfiguration
    guard applied.configuration.isKnown, sight.view.isBetweenEntries else { return }
    let seen = sight.seen
    if seen.hashed.index != applied.index || seen.hashed.configuration != applied.configuration {
      seen.hashed = (applied.index, applied.configuration)
      seen.votersHash = applied.configuration.encoded().withUnsafeBytes { stableHash($0, seed: applied.index.rawValue) }
    }
    let found = votersEquality.observe(
      node: sight.machine.tracked, shard: sight.shard, applied: sight.view.appliedIndex, stateHash: seen.votersHash)
    if let found { fail("one configuration for an index", found.detail) }
  }

  /// An entry that is not in memory is the one that was found at the start.
  private func fact(_ sight: Sight, _ index: LogIndex, _ seen: LastSeen) -> LogFact {
    if let entry = sight.raft.entry(at: index) { return fact(entry) }
    guard index <= sight.raft.cacheFloor, index.rawValue <= UInt64(seen.facts.count) else {
      fail("the simulator sees the log", "entry \(index) of \(sight.shard) is not in memory")
      return LogFact(term: .zero, checksum: 0)
    }
    return seen.facts[Int(index.rawValue) - 1]
  }

  private func fact(_ entry: Entry) -> LogFact {
    if traits.hasBadMemory { return LogFact(term: entry.term, checksum: UInt64(entry.payload.count)) }
    let checksum = entry.payload.withUnsafeBytes { stableHash($0, seed: UInt64(entry.kind.rawValue)) }
    return LogFact(term: entry.term, checksum: checksum)
  }

  func note(_ fact: RaftFact, _ sight: Sight) { note(fact, of: sight.shard) }

  func note(_ fact: RaftFact, of shard: ShardID) {
    guard violation == nil, let found = trackers[shard]?.observe(fact) else { return }
    fail(found.rule, "\(shard): \(found.detail)")
  }
}
