import FSPrimitives

// Checks for appends, durability and recovery of logs.

extension InvariantTracker {
  mutating func appended(_ slot: Int, _ node: NodeID, _ index: LogIndex, _ entry: LogFact) -> Violation? {
    let last = replicas[slot].lastIndex
    guard index > .zero, index <= last.next else {
      return Violation(rule: "LogMatchingInv", detail: "\(node) appended at \(index), its log ended at \(last)")
    }
    let truncates = index <= last
    let before = index == LogIndex(1) ? LogFact(term: .zero, checksum: 0) : replicas[slot].entry(at: index.previous)
    replicas[slot].log.removeSubrange(Int(index.rawValue) - 1..<replicas[slot].log.count)
    replicas[slot].log.append(entry)
    replicas[slot].durable = min(replicas[slot].durable, index.previous)
    if let violation = matchOrigin(node, index, entry, before: before) { return violation }
    if let violation = followsLeader(node, index, entry) { return violation }
    return truncates ? stillOnQuorum(from: index, through: last, because: "\(node) truncated its log at \(index)") : nil
  }

  mutating func sent(_ node: NodeID, _ index: LogIndex, _ entry: LogFact, _ previousTerm: Term) -> Violation? {
    matchOrigin(node, index, entry, before: LogFact(term: previousTerm, checksum: 0))
      ?? followsLeader(node, index, entry)
  }

  /// LogMatchingInv.
  private mutating func matchOrigin(
    _ node: NodeID, _ index: LogIndex, _ entry: LogFact, before: LogFact?
  ) -> Violation? {
    guard let before else { return nil }
    if before.term > entry.term {
      return Violation(rule: "LogMatchingInv", detail: "\(node) has \(entry.term) at \(index) after \(before.term)")
    }
    let position = Position(index: index, term: entry.term)
    guard let origin = origins[position] else {
      origins[position] = Origin(checksum: entry.checksum, previousTerm: before.term, node: node)
      return nil
    }
    if origin.checksum == entry.checksum, origin.previousTerm == before.term { return nil }
    let what = origin.checksum == entry.checksum ? "a different previous term" : "different content"
    return Violation(
      rule: "LogMatchingInv",
      detail: "\(node) has the entry of \(entry.term) at \(index) with \(what) than on \(origin.node)")
  }

  /// ElectionSafetyInv.
  private mutating func followsLeader(_ node: NodeID, _ index: LogIndex, _ entry: LogFact) -> Violation? {
    guard let leader = leaders.lastIndex(where: { $0.term == entry.term }) else {
      return Violation(rule: "ElectionSafetyInv", detail: "\(node) has an entry of \(entry.term), which had no leader")
    }
    if leaders[leader].node == node {
      leaders[leader].appended = max(leaders[leader].appended, index)
      return nil
    }
    if index <= leaders[leader].appended { return nil }
    return Violation(
      rule: "ElectionSafetyInv",
      detail:
        "\(node) has an entry of \(entry.term) at \(index), its leader \(leaders[leader].node) appended only up to "
        + "\(leaders[leader].appended)")
  }

  mutating func logPersisted(_ slot: Int, _ node: NodeID, _ index: LogIndex) -> Violation? {
    guard index <= replicas[slot].lastIndex else {
      return Violation(
        rule: "PersistedIsRecovered",
        detail: "\(node) reports \(index) as durable, its log ends at \(replicas[slot].lastIndex)")
    }
    replicas[slot].durable = max(replicas[slot].durable, index)
    return nil
  }

  mutating func crashed(_ slot: Int) -> Violation? {
    replicas[slot].isUp = false
    return nil
  }

  mutating func recovered(_ slot: Int, _ node: NodeID, _ recovery: Recovery) -> Violation? {
    if let violation = recoveredVote(replicas[slot], node, recovery) { return violation }
    if let violation = recoveredLog(replicas[slot], node, recovery) { return violation }
    var replica = replicas[slot]
    let (appliedCount, last) = (Int(recovery.applied.rawValue), replica.lastIndex)
    replica.log = replica.log.prefix(appliedCount) + recovery.log.map(Optional.some)
    replica.durable = replica.lastIndex
    (replica.committed, replica.applied) = (recovery.applied, recovery.applied)
    replica.appliedEver = max(replica.appliedEver, recovery.applied)
    (replica.durableTerm, replica.durableVote) = (recovery.term, recovery.vote)
    if let vote = recovery.vote { replica.votes[recovery.term] = vote }
    replica.isUp = true
    replicas[slot] = replica
    return stillOnQuorum(from: recovery.applied.next, through: last, because: "\(node) recovered")
  }

  /// PersistedIsRecovered.
  private func recoveredLog(_ replica: Replica, _ node: NodeID, _ recovery: Recovery) -> Violation? {
    if let violation = recoveredState(replica, node, recovery.applied) { return violation }
    for (offset, entry) in recovery.log.enumerated() {
      let index = recovery.applied + UInt64(offset + 1)
      if index <= replica.durable, let had = replica.entry(at: index), had != entry {
        return Violation(
          rule: "PersistedIsRecovered",
          detail: "\(node) recovered an entry of \(entry.term) at \(index), where one of \(had.term) was durable")
      }
    }
    let end = recovery.applied + UInt64(recovery.log.count)
    if end >= replica.durable { return nil }
    return Violation(
      rule: "PersistedIsRecovered",
      detail: "\(node) recovered a log that ends at \(end), it was durable up to \(replica.durable)")
  }

  /// Checks the recovered state. Any entries beyond those that the replica had applied before must match the committed
  /// log.
  private func recoveredState(_ replica: Replica, _ node: NodeID, _ applied: LogIndex) -> Violation? {
    if applied > replica.lastIndex {
      return Violation(
        rule: "PersistedIsRecovered",
        detail: "\(node) recovered a state of \(applied), its log ended at \(replica.lastIndex)")
    }
    var index = replica.appliedEver
    while index < applied {
      index = index.next
      guard index <= committedThrough, replica.entry(at: index) == committed[Int(index.rawValue) - 1].fact else {
        return Violation(
          rule: "PersistedIsRecovered", detail: "\(node) applied \(index) at its start, which is not what was committed"
        )
      }
    }
    return nil
  }

  /// Returns the last index up to which the durable log matches the committed log.
  private func durablePrefix(_ replica: Replica, through index: LogIndex) -> LogIndex {
    var end = min(replica.durable, index)
    while end > replica.committed, replica.entry(at: end) != committed[Int(end.rawValue) - 1].fact {
      end = end.previous
    }
    return end
  }

  mutating func installed(_ slot: Int, _ node: NodeID, _ index: LogIndex, _ term: Term) -> Violation? {
    guard index <= committedThrough, committed[Int(index.rawValue) - 1].fact.term == term else {
      return Violation(
        rule: "LogInv", detail: "\(node) installed a snapshot through \(index) of \(term), which is not committed")
    }
    var replica = replicas[slot]
    let matches = replica.entry(at: index)?.term == term
    let suffix = matches ? replica.log[Int(index.rawValue)...] : []
    // Until the snapshot is reported as durable, the disk still holds the old log.
    if !matches { replica.durable = durablePrefix(replica, through: index) }
    replica.log = committed.prefix(Int(index.rawValue)).map { $0.fact } + suffix
    replica.committed = max(replica.committed, index)
    replica.applied = index
    replica.appliedEver = max(replica.appliedEver, index)
    replicas[slot] = replica
    return nil
  }
}
