import FSPrimitives

// Checks for committed, applied and acknowledged entries.

extension InvariantTracker {
  mutating func committed(
    _ slot: Int, _ node: NodeID, _ index: LogIndex, _ entry: LogFact, _ term: Term
  ) -> Violation? {
    guard index == replicas[slot].committed.next else {
      return Violation(
        rule: "LogInv", detail: "\(node) committed \(index) after \(replicas[slot].committed)")
    }
    guard replicas[slot].entry(at: index) == entry else {
      return Violation(rule: "LogInv", detail: "\(node) committed an entry at \(index) that is not in its log")
    }
    replicas[slot].committed = index
    if index <= committedThrough { return committedAgain(node, index, entry, term) }
    committed.append(Committed(fact: entry, inTerm: term))
    lowerTerms(before: index, to: term)
    committedByDeciding()
    guard isQuorum({ $0.durable >= index && $0.entry(at: index) == entry }) else {
      return Violation(
        rule: "QuorumLogInv", detail: "\(node) committed \(index) in \(term), which is not durable on a quorum")
    }
    return laterLeadersHold(index, committed[Int(index.rawValue) - 1])
  }

  /// LogInv.
  private mutating func committedAgain(
    _ node: NodeID, _ index: LogIndex, _ entry: LogFact, _ term: Term
  ) -> Violation? {
    let first = committed[Int(index.rawValue) - 1]
    guard first.fact == entry else {
      return Violation(
        rule: "LogInv",
        detail: "\(node) committed an entry of \(entry.term) at \(index), where one of \(first.fact.term) was committed"
      )
    }
    lowerTerms(before: index.next, to: term)
    return nil
  }

  /// Lowers the commit terms before `index`. If a replica in `term` knows that an entry is committed, that entry and
  /// all earlier ones were committed no later than `term`.
  private mutating func lowerTerms(before index: LogIndex, to term: Term) {
    var slot = Int(index.rawValue) - 2
    while slot >= 0, committed[slot].inTerm > term {
      committed[slot].inTerm = term
      slot -= 1
    }
  }

  /// Checks QuorumLogInv for committed entries that have lost a copy.
  func stillOnQuorum(from first: LogIndex, through last: LogIndex, because reason: String) -> Violation? {
    let end = min(last, committedThrough)
    var index = first
    while index <= end {
      let entry = committed[Int(index.rawValue) - 1].fact
      if !wasQuorum({ $0.durable >= index && $0.entry(at: index) == entry }) {
        return Violation(
          rule: "QuorumLogInv", detail: "\(reason); now the committed \(index) is no longer durable on a quorum")
      }
      index = index.next
    }
    return nil
  }

  /// StateMachineSafety.
  mutating func applied(_ slot: Int, _ node: NodeID, _ index: LogIndex, _ checksum: UInt64) -> Violation? {
    let replica = replicas[slot]
    guard index == replica.applied.next else {
      return Violation(rule: "StateMachineSafety", detail: "\(node) applied \(index) after \(replica.applied)")
    }
    guard index <= replica.committed else {
      return Violation(
        rule: "StateMachineSafety", detail: "\(node) applied \(index) beyond its commit index \(replica.committed)")
    }
    guard committed[Int(index.rawValue) - 1].fact.checksum == checksum else {
      return Violation(
        rule: "StateMachineSafety", detail: "\(node) applied a command at \(index) that differs from the committed one")
    }
    replicas[slot].applied = index
    replicas[slot].appliedEver = max(replica.appliedEver, index)
    return nil
  }

  /// AckedIsCommitted.
  func acknowledged(_ index: LogIndex, _ checksum: UInt64?) -> Violation? {
    guard index > .zero, index <= committedThrough else {
      return Violation(
        rule: "AckedIsCommitted", detail: "\(index) was acknowledged, but the commit index is \(committedThrough)")
    }
    if let checksum, committed[Int(index.rawValue) - 1].fact.checksum != checksum {
      return Violation(
        rule: "AckedIsCommitted", detail: "the entry committed at \(index) differs from the acknowledged one")
    }
    return nil
  }
}
