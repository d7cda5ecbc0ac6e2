import FSPrimitives

// # Raft's invariants over a whole run
//
// The tracker receives facts about the replicas of one shard. It stores enough history to check each fact on arrival,
// in time proportional to the change:
//
// | Rule | Check |
// | --- | --- |
// | MoreThanOneLeaderInv | A permanent table records the leader of each term. |
// | ElectedByDurableVotes | A leader has durable votes from a majority of the voters. |
// | ElectionSafetyInv | No entry of term t lies beyond what the leader of t appended. |
// | LogMatchingInv | Each (index, term) has one checksum and one previous term, so logs match by induction. |
// | LogInv | Every commit is compared with one global committed log, so no commit is undone. |
// | QuorumLogInv | An entry is durable on a majority when first committed and whenever a copy is lost. |
// | LeaderCompletenessInv | A leader has all entries committed in earlier terms, including late commits. |
// | StateMachineSafety | Committed entries are applied in order, exactly once, and only after their commit. |
// | TermAndVoteDurability | Durable terms and votes never regress, even across a crash. |
// | PersistedIsRecovered | Data reported as durable is present after a crash. |
// | AckedIsCommitted | Every write acknowledged to a client is in the committed log. |
//
// CommittedIsDurableInv follows from QuorumLogInv, because only durable copies count. The tracker does not check that a
// voter's log contains the committed prefix of the candidate it voted for, because that is not an invariant. It does
// not model wiped disks or durable entries lost to corruption; report such a replica under a new node ID.
//
// Memory grows by about 100 bytes per entry and replica, which suits runs of thousands of entries.

/// Checks facts about the replicas of one shard as they arrive. A violation is returned once, for the fact that reveals
/// it. The tracker must not be used afterwards.
package struct InvariantTracker: Sendable {
  struct Replica: Sendable {
    /// Entry i is stored at `log[i - 1]`. It is nil below a snapshot whose entries the tracker has not seen.
    var log: [LogFact?] = []
    var durable = LogIndex.zero
    var committed = LogIndex.zero
    var applied = LogIndex.zero
    /// The highest index ever applied, which is an upper bound for a checkpoint.
    var appliedEver = LogIndex.zero
    var durableTerm = Term.zero
    var durableVote: NodeID?
    /// Durable votes given, by term.
    var votes: [Term: NodeID] = [:]
    var isUp = true
  }

  struct Leadership: Sendable {
    let term: Term
    let node: NodeID
    /// The end of the log at the time of the election.
    let lastIndex: LogIndex
    let lastTerm: Term
    /// The last index appended as leader.
    var appended: LogIndex
  }

  struct Committed: Sendable {
    let fact: LogFact
    /// An upper bound on the term in which the entry was first committed.
    var inTerm: Term
  }

  struct Position: Hashable, Sendable {
    let index: LogIndex
    let term: Term
  }

  struct Origin: Sendable {
    let checksum: UInt64
    let previousTerm: Term
    let node: NodeID
  }

  var replicas: [Replica] = []
  /// Ascending by term.
  var leaders: [Leadership] = []
  /// Entry i is stored at `committed[i - 1]`.
  var committed: [Committed] = []
  var origins: [Position: Origin] = [:]
  private var deciding: [VoterSets]
  /// The configurations that committed the last entry. As long as one of their quorums has the entry, so does a quorum
  /// of any configuration that can follow.
  private var decided: [VoterSets]
  private var slots: [NodeID: Int] = [:]

  package init(voters: [NodeID]) {
    deciding = [VoterSets(voters: voters)]
    decided = deciding
  }

  /// The last index that any replica reported as committed.
  package var committedThrough: LogIndex { LogIndex(UInt64(committed.count)) }
  /// Returns the committed entries through `index`.
  package func committedFacts(through index: LogIndex) -> [LogFact] {
    committed.prefix(Int(index.rawValue)).map(\.fact)
  }
  /// Returns the entries that a replica is known to hold durably, starting with the first.
  package func durableFacts(of node: NodeID) -> [LogFact] {
    guard let slot = slots[node] else { return [] }
    let replica = replicas[slot]
    return replica.log.prefix(Int(replica.durable.rawValue)).compactMap { $0 }
  }
  /// How many elections were won.
  package var elections: Int { leaders.count }

  /// Records one fact and returns the violation that it causes, if any.
  package mutating func observe(_ fact: RaftFact) -> Violation? {
    switch fact {
    case .appended(let node, let index, let entry): appended(slot(of: node), node, index, entry)
    case .sent(let node, let index, let entry, let previousTerm): sent(node, index, entry, previousTerm)
    case .logPersisted(let node, let index): logPersisted(slot(of: node), node, index)
    case .votePersisted(let node, let term, let vote): votePersisted(slot(of: node), node, term, vote)
    case .becameLeader(let node, let term): becameLeader(slot(of: node), node, term)
    case .committed(let node, let index, let entry, let term): committed(slot(of: node), node, index, entry, term)
    case .applied(let node, let index, let checksum): applied(slot(of: node), node, index, checksum)
    case .acknowledged(let index, let checksum): acknowledged(index, checksum)
    case .installed(let node, let index, let term): installed(slot(of: node), node, index, term)
    case .crashed(let node): crashed(slot(of: node))
    case .recovered(let node, let recovery): recovered(slot(of: node), node, recovery)
    case .configured(let sets): configured(sets)
    }
  }

  /// Records facts up to the first violation.
  package mutating func observe(all facts: [RaftFact]) -> Violation? {
    for fact in facts {
      if let violation = observe(fact) { return violation }
    }
    return nil
  }

  private mutating func slot(of node: NodeID) -> Int {
    if let slot = slots[node] { return slot }
    slots[node] = replicas.count
    replicas.append(Replica())
    return replicas.count - 1
  }

  private mutating func configured(_ sets: [VoterSets]) -> Violation? {
    deciding = sets
    return nil
  }

  /// Returns whether the voters that satisfy `holds` form a quorum: a majority of the voters and of the outgoing
  /// voters.
  func isQuorum(_ holds: (Replica) -> Bool) -> Bool { isQuorum(deciding, holds) }

  /// Like `isQuorum`, but for the configurations that committed the last entry.
  func wasQuorum(_ holds: (Replica) -> Bool) -> Bool { isQuorum(decided, holds) }

  mutating func committedByDeciding() { decided = deciding }

  private func isQuorum(_ sets: [VoterSets], _ holds: (Replica) -> Bool) -> Bool {
    sets.contains { isMajority($0.voters, holds) && ($0.outgoing.isEmpty || isMajority($0.outgoing, holds)) }
  }

  private func isMajority(_ group: [NodeID], _ holds: (Replica) -> Bool) -> Bool {
    let count = group.count { node in slots[node].map { holds(replicas[$0]) } ?? false }
    return count > group.count / 2
  }
}

extension InvariantTracker.Replica {
  /// Returns the entry at `index`, or nil if there is none or it is unknown.
  func entry(at index: LogIndex) -> LogFact? {
    index.rawValue >= 1 && index.rawValue <= UInt64(log.count) ? log[Int(index.rawValue) - 1] : nil
  }

  var lastIndex: LogIndex { LogIndex(UInt64(log.count)) }
}
