import FSPrimitives
import FSRaft
import FSTables

// Every node has a `Replica` of every shard, with its term and vote, for as long as the shard lasts. Only members have its rows
// (Docs/Decisions/0028). Without rows a replica is *vacant*: to Raft a replica like any other, which applies nothing.
//
//     made for a split ─► vacant ── its parent applies the split here ───────────────► has a state
//                           ▲  └─── it is a member: asks for a snapshot, installs it ──►    │
//                           └────── a leader says that it is no member any more ◄───────────┘

extension Replica {
  /// A configuration without it is committed, and it knows of no later one. Indexes of another generation say nothing.
  var isDismissed: Bool {
    guard place.isElsewhere, !isLeader, let report = place.report else { return false }
    return report.isCommitted && Generation(of: report.term) >= Generation(of: raft.term)
      && (report.configurationIndex >= raft.configurationIndex || isConfigurationOverruled(in: report.term))
  }

  /// The configuration here is an earlier leader's, and the leader of this term lacks it: nobody will come to take it out of the log.
  /// A leader of a still later term might have it and count on this replica's rows, so none must have been heard of.
  private func isConfigurationOverruled(in term: Term) -> Bool {
    guard raft.configurationIndex > raft.commitIndex, let made = raft.term(at: raft.configurationIndex) else {
      return false
    }
    return made < term && raft.term <= term
  }

  /// At the leader. Whoever has its rows in no checkpoint calls itself restoring.
  var isSavedByMajority: Bool {
    let saved = raft.followers.filter(\.hasState).map(\.member)
    return raft.configuration.outcome(
      granted: checkpoints.checkpointsToKeep == 0 ? saved + [raft.me] : saved, rejected: []) == .won
  }

  /// The newest that is known here.
  var members: Configuration {
    guard let report = place.report, place.isElsewhere || report.configurationIndex > raft.configurationIndex else {
      return raft.configuration
    }
    return report.configuration
  }
}

extension RaftGroup.FollowerStatus {
  /// It has said so, and that a checkpoint holds it. The levels that take no entries say nothing of that.
  var hasState: Bool { ackedSentAt > .zero && (capacity == .ample || capacity == .scarce) }
}

extension Member {
  init(_ founder: InitialPlacement.InitialVoter) { self.init(node: founder.node, incarnation: founder.incarnation) }

  var founder: InitialPlacement.InitialVoter { InitialPlacement.InitialVoter(node: node, incarnation: incarnation) }
}
