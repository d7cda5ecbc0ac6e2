import FSPrimitives
import FSRaft
import FSTables

// Every node has a `Replica` of every shard, with its term and vote, for as long as the shard exists. Only members have
// the rows (Docs/Decisions/0028). A replica without rows is a *placeholder*: Raft treats it like any other replica, but
// it applies nothing.
//
//     created for a split ─► placeholder ── its parent applies the split locally ────────► has the rows
//                              ▲  └─── as a member, it requests and installs a snapshot ──►   │
//                              └────── a leader reports that it is no longer a member ◄───────┘
//
// A removed replica may be left with entries that it does not know to be committed. No leader replicates to it any
// more, so they would pin the lane's log forever. It cannot simply discard them, because its votes must still account
// for what it has acknowledged. Instead, it requests a snapshot, and the leader offers a former member an *empty
// snapshot*: a committed position without rows. If the replica's log leads up to that position, its entries are
// committed and skipped. Otherwise the empty snapshot is installed like any other, and the log restarts there.

extension Replica {
  /// Whether a configuration without this replica is committed and no later one is known. Indexes from different
  /// generations are not comparable.
  var isRemovedFromShard: Bool {
    guard place.isElsewhere, !isLeader, let report = place.report else { return false }
    return report.isCommitted && Generation(of: report.term) >= Generation(of: raft.term)
      && (report.configurationIndex >= raft.configurationIndex || isConfigurationOverruled(in: report.term))
  }

  /// Whether this is a removed replica whose log has uncommitted entries, or has lost entries to damage.
  var needsEmptySnapshot: Bool {
    isPlaceholder && (raft.lastIndex > raft.commitIndex || raft.hardState.promised != nil) && isRemovedFromShard
  }

  /// Returns whether the local configuration is an uncommitted entry of an earlier leader that the leader of `term`
  /// lacks. No leader will truncate that entry here. A leader of a still later term might have the entry and rely on
  /// this replica's rows, so no later term may be known.
  private func isConfigurationOverruled(in term: Term) -> Bool {
    guard raft.configurationIndex > raft.commitIndex, let made = raft.term(at: raft.configurationIndex) else {
      return false
    }
    return made < term && raft.term <= term
  }

  /// Whether a majority has the rows in a checkpoint. Valid on the leader; a follower without such a checkpoint reports
  /// itself as restoring.
  var isSavedByMajority: Bool {
    let saved = raft.followers.filter(\.hasState).map(\.member)
    return raft.configuration.outcome(
      granted: checkpoints.checkpointsToKeep == 0 ? saved + [raft.me] : saved, rejected: []) == .won
  }

  /// The newest configuration that this node knows, from the log or from a report.
  var members: Configuration {
    guard let report = place.report, place.isElsewhere || report.configurationIndex > raft.configurationIndex else {
      return raft.configuration
    }
    return report.configuration
  }
}

extension SnapshotOffer {
  /// Creates the offer of an empty snapshot that ends at `mark`.
  init(emptyAt mark: SnapshotMark, isHeldByAll: Bool) {
    var record = ReplicaRecord(
      appliedIndex: mark.position.index, appliedTerm: mark.position.term, totals: ShardTotals(),
      configurationIndex: mark.configurationIndex, configuration: mark.configuration, hardState: HardState())
    record.isPlaceholder = true
    self.init(id: isHeldByAll ? 0 : 1, record: record, entries: 0, bytes: 0)
  }

  /// Whether the snapshot is only a log position, for a former member.
  var isEmpty: Bool { record.isPlaceholder }
  /// Whether all members have the last entry of an empty snapshot. Its ID says so, because it identifies no transfer.
  var isHeldByAll: Bool { id == 0 }
}

extension RaftGroup.FollowerStatus {
  /// Whether the follower has confirmed that it has the state in a checkpoint. The capacity levels that reject entries
  /// carry no such information.
  var hasState: Bool { ackedSentAt > .zero && (capacity == .ample || capacity == .scarce) }
}

extension Member {
  init(_ initialVoter: InitialPlacement.InitialVoter) {
    self.init(node: initialVoter.node, incarnation: initialVoter.incarnation)
  }

  var initialVoter: InitialPlacement.InitialVoter {
    InitialPlacement.InitialVoter(node: node, incarnation: incarnation)
  }
}
