import FSPrimitives

/// An event at a replica of a shard. Facts must be reported in the order in which they happened. Within one step of a
/// replica, the order is: durability, leadership, log changes, commits, applied entries, acknowledgements.
package enum RaftFact: Equatable, Sendable {
  /// The replica's log now ends with `entry` at `index`. Any previous entries from that index on were truncated. Not
  /// reported for entries that were already in the log.
  case appended(NodeID, LogIndex, LogFact)
  /// A leader sent `entry` of its own term, which follows one of `previousTerm`. It is needed only for an entry that the leader
  /// appended, sent and truncated between two observations.
  case sent(NodeID, LogIndex, LogFact, previousTerm: Term)
  /// The current log is durable through the given index.
  case logPersisted(NodeID, through: LogIndex)
  /// Term and vote are on the replica's disk.
  case votePersisted(NodeID, Term, vote: NodeID?)
  case becameLeader(NodeID, Term)
  /// The replica, in `term`, knows that the entry at `index` is committed. Reported in order, once per entry between
  /// restarts.
  case committed(NodeID, LogIndex, LogFact, in: Term)
  case applied(NodeID, LogIndex, checksum: UInt64)
  /// A client received an acknowledgement for the command at `index`.
  case acknowledged(LogIndex, checksum: UInt64?)
  /// A snapshot or checkpoint from a peer durably replaced the log and state through `index`.
  case installed(NodeID, through: LogIndex, Term)
  /// The process crashed. Data that was not durable may be lost.
  case crashed(NodeID)
  /// The process recovered.
  case recovered(NodeID, Recovery)
  /// The configurations that decide from now on. There are several if the configuration changed during a step and the
  /// observer cannot tell which one applied.
  case configured([VoterSets])
}

/// The voters of a configuration; `outgoing` is not empty in a joint one.
package struct VoterSets: Equatable, Sendable {
  package var voters: [NodeID]
  package var outgoing: [NodeID]

  package init(voters: [NodeID], outgoing: [NodeID] = []) {
    self.voters = voters
    self.outgoing = outgoing
  }

  /// Checks QuorumsMeet: every quorum of this configuration intersects every quorum of `other`. Otherwise, each could
  /// elect its own leader during a change between them. Enumerates all subsets, so it suits only a few nodes.
  package func quorumsMeet(those other: VoterSets) -> Bool {
    let nodes = Array(Set(voters + outgoing + other.voters + other.outgoing)).sorted()
    precondition(nodes.count < 16, "few nodes")
    for bits in 0..<1 << nodes.count {
      func isIn(_ node: NodeID) -> Bool { nodes.firstIndex(of: node).map { bits >> $0 & 1 == 1 } ?? false }
      if isQuorum(isIn), other.isQuorum({ !isIn($0) }) { return false }
    }
    return true
  }

  private func isQuorum(_ holds: (NodeID) -> Bool) -> Bool {
    [voters, outgoing].allSatisfy { $0.isEmpty || $0.count(where: holds) > $0.count / 2 }
  }
}

/// The state that a replica recovered from its disk.
package struct Recovery: Equatable, Sendable {
  package var term: Term
  package var vote: NodeID?
  /// The applied index of the checkpoint.
  package var applied: LogIndex
  /// The entries above `applied`.
  package var log: [LogFact]

  package init(term: Term, vote: NodeID?, applied: LogIndex, log: [LogFact]) {
    self.term = term
    self.vote = vote
    self.applied = applied
    self.log = log
  }
}
