import FSPrimitives

// Votes and leaders.

extension InvariantTracker {
  /// TermAndVoteDurability.
  mutating func votePersisted(_ slot: Int, _ node: NodeID, _ term: Term, _ vote: NodeID?) -> Violation? {
    if let violation = checkTermAndVote(replicas[slot], node, term, vote) { return violation }
    replicas[slot].durableTerm = term
    replicas[slot].durableVote = vote
    if let vote { replicas[slot].votes[term] = vote }
    return nil
  }

  func recoveredVote(_ replica: Replica, _ node: NodeID, _ recovery: Recovery) -> Violation? {
    checkTermAndVote(replica, node, recovery.term, recovery.vote)
  }

  private func checkTermAndVote(_ replica: Replica, _ node: NodeID, _ term: Term, _ vote: NodeID?) -> Violation? {
    let had = "\(node) had persisted \(replica.durableTerm), vote \(shown(replica.durableVote))"
    if term < replica.durableTerm {
      return Violation(rule: "TermAndVoteDurability", detail: "\(had), and went back to \(term)")
    }
    if term == replica.durableTerm, let before = replica.durableVote, before != vote {
      return Violation(rule: "TermAndVoteDurability", detail: "\(had), and changed the vote to \(shown(vote))")
    }
    return nil
  }

  private func shown(_ vote: NodeID?) -> String { vote.map { "\($0)" } ?? "none" }

  mutating func becameLeader(_ slot: Int, _ node: NodeID, _ term: Term) -> Violation? {
    if let other = leaders.last(where: { $0.term == term }) {
      return Violation(
        rule: "MoreThanOneLeaderInv", detail: "\(node) became leader in \(term), which \(other.node) led already")
    }
    guard isQuorum({ $0.votes[term] == node }) else {
      return Violation(
        rule: "ElectedByDurableVotes", detail: "\(node) became leader in \(term) without a quorum of durable votes")
    }
    let leadership = Leadership(
      term: term, node: node, lastIndex: replicas[slot].lastIndex, lastTerm: replicas[slot].log.last??.term ?? .zero,
      appended: replicas[slot].lastIndex)
    leaders.insert(leadership, at: leaders.lastIndex { $0.term < term }.map { $0 + 1 } ?? 0)
    return holdsCommitted(replicas[slot], leadership)
  }

  /// Checks LeaderCompletenessInv for a new leader. By log matching, it is enough to check the last entry that the
  /// leader must have.
  private func holdsCommitted(_ replica: Replica, _ leader: Leadership) -> Violation? {
    guard let last = committed.lastIndex(where: { $0.inTerm < leader.term }) else { return nil }
    let index = LogIndex(UInt64(last + 1))
    if replica.entry(at: index)?.term == committed[last].fact.term { return nil }
    return lacks(leader, index, committed[last])
  }

  /// Checks LeaderCompletenessInv for a late commit, against the leaders already elected in later terms.
  func laterLeadersHold(_ index: LogIndex, _ entry: Committed) -> Violation? {
    for leader in leaders.reversed() {
      if leader.term <= entry.inTerm { return nil }
      if term(at: index, inLogOf: leader) != entry.fact.term { return lacks(leader, index, entry) }
    }
    return nil
  }

  /// Returns the term at `index` in the log with which `leader` was elected, by walking back from its last entry.
  private func term(at index: LogIndex, inLogOf leader: Leadership) -> Term? {
    var (position, term) = (leader.lastIndex, leader.lastTerm)
    if index > position { return nil }
    while position > index {
      guard let origin = origins[Position(index: position, term: term)] else { return nil }
      (position, term) = (position.previous, origin.previousTerm)
    }
    return term
  }

  private func lacks(_ leader: Leadership, _ index: LogIndex, _ entry: Committed) -> Violation {
    Violation(
      rule: "LeaderCompletenessInv",
      detail: "\(leader.node) became leader in \(leader.term) without the entry of \(entry.fact.term) at \(index), "
        + "committed in \(entry.inTerm)")
  }
}
