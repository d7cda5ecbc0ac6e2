import FSPrimitives
import FSRaft
import FSTables

// What a replica knows about its shard's members, from its log and from the leader's reports (`ShardPlace`).

extension Replica {
  /// Whether a configuration without this replica is committed and no later one is known. Indexes from different
  /// generations are not comparable.
  package var isRemovedFromShard: Bool {
    guard place.isElsewhere, !isLeader, let report = place.report else { return false }
    return report.isCommitted && Generation(of: report.term) >= Generation(of: raft.term)
      && (report.configurationIndex >= raft.configurationIndex || isConfigurationOverruled(in: report.term))
  }

  /// Whether this is a removed replica whose log has uncommitted entries, or has lost entries to damage.
  package var needsEmptySnapshot: Bool {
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
  package var members: Configuration {
    guard let report = place.report, place.isElsewhere || report.configurationIndex > raft.configurationIndex else {
      return raft.configuration
    }
    return report.configuration
  }

  /// Returns the lane of a node that is a member of the shard, or nil if the node has no replica.
  package func member(on host: NodeID) -> NodeID? { members.members.first { $0.node.host == host }?.node }

  /// Returns whether the shard's leader has reported a committed configuration with only members of `cluster`.
  package func hasSettledMembers(in cluster: Configuration) -> Bool {
    shard == ShardID.system
      || place.report.map { $0.isCommitted && $0.configuration.members.allSatisfy(cluster.contains) } == true
  }

  /// Returns whether such a replica may be a member. An uncommitted configuration can still revert to the previous one.
  package func mayHave(_ isWanted: (Member) -> Bool) -> Bool {
    place.report?.isCommitted != true || members.members.contains(where: isWanted)
  }

  /// Returns whether `survivors` are a majority of the voters, as far as the voters are known.
  package func hasMajority(in survivors: [Member]) -> Bool {
    !members.isKnown || raft.isRecovering || members.outcome(granted: survivors, rejected: []) == .won
  }
}

extension Replica {
  private static let dormantInterval = Nanoseconds.seconds(4)
  /// Dormant replicas are divided among this many turns, so that none of these is long.
  private static let dormantPhases: UInt64 = 7

  /// When the group needs its next tick, if this lane is not a member.
  ///
  /// Nobody quiesces such a replica, and with several lanes most replicas are of this kind. One that has nothing left to do is *dormant*:
  /// its ticks are rare, and share their turns with those of other shards. Any message or report that concerns it sets a new timer.
  @inline(never) package var raftDeadlineElsewhere: Instant {
    let due = raft.nextDeadline
    let isEmpty = raft.lastIndex <= appliedIndex && (isPlaceholder || raft.lastIndex == .zero)
    guard raft.isTimerIdle, isEmpty, !needsEmptySnapshot, !receiving.hasIncoming else { return due }
    let interval = Self.dormantInterval.rawValue
    let phase = shard.rawValue % Self.dormantPhases * (interval / Self.dormantPhases)
    return due + Nanoseconds(interval - (due.nanoseconds &+ phase) % interval)
  }
}
