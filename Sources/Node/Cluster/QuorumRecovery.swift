import FSPrimitives
import FSRaft
import FSTables

// Going on without a majority that is lost for good (Docs/Decisions/0027).
//
//     an operator names the lost ─► this node takes the next generation ─► the other survivors hear of it with their next message
//     the system's shard recovers (Raft+Recovery.swift) ─► all tables that its log has made are here ─► their shards recover
//
// Nodes of different generations tell each other how they are, and nothing else: their logs have other committed entries at the same
// places, and their catalogs other tables under the same numbers.

/// What this process was told of the node's generation.
struct Recovery {
  var survivors: [Member] = []
  var areTablesUntold = false
}

/// Restarts the cluster in a new generation after the permanent loss of a quorum.
///
/// Invariant: this node recovers user shards only if it is one of the survivors.
final class QuorumRecovery {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let peerSet: PeerSet
  private let raftDriver: RaftDriver
  private let lifecycle: ShardLifecycle

  private(set) var recovery = Recovery()

  init(lane: Lane, replicaSet: ReplicaSet, peerSet: PeerSet, raftDriver: RaftDriver, lifecycle: ShardLifecycle) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.peerSet = peerSet
    self.raftDriver = raftDriver
    self.lifecycle = lifecycle
  }

  /// The answer to `Operation.recover`, when the others have said how they are.
  func recover(without lost: [NodeID]?, heard: [NodeStatus]) -> Reply {
    if let fault = lane.fault { return Reply(.failed(fault.text)) }
    if lane.isDraining { return Reply(.draining(leader: nil)) }
    do throws(Problem) {
      let plan = try RecoveryPlan(lane: lane, replicaSet: replicaSet, heard: heard)
      guard let lost else { return Reply(status: 200, body: plan.json) }
      try plan.check(lost: lost)
      beginRecovery(plan.generation, plan.survivors)
      return Reply(status: 202, body: plan.json)
    } catch { return Reply(error) }
  }

  func beginRecovery(_ generation: Generation, _ survivors: [Member]) {
    lane.effects.notices.append(.recoveryBegan(generation, survivors: survivors.map(\.node)))
    recovery = Recovery(survivors: survivors, areTablesUntold: true)
    enter(generation)
    raftDriver.stepRaft(lane.system, .majorityLost(generation, survivors: survivors))
  }

  private func enter(_ generation: Generation) {
    // What was said before is of the generation before.
    peerSet.sendOutboxes()
    // Their shards may never be made, and their numbers be given out again.
    lifecycle.forgetEarlyReports()
    // A snapshot may end behind all logs that are left, where other entries will stand.
    for replica in replicaSet.replicas where replica.receiving.hasIncoming {
      replica.receiving.giveUp()
      replicaSet.touch(replica)
    }
    raftDriver.stepRaft(lane.system, .generationBegan(generation))
  }

  func recoverTables() {
    guard lane.appliedGeneration == lane.generation, replicaSet.catalogSeen == lane.catalog.generation
    else {
      return
    }
    recovery.areTablesUntold = false
    // This node was away meanwhile, and nodes have joined since: tables that have them have lost nobody.
    guard lane.system.raft.configuration.members.allSatisfy(recovery.survivors.contains) else { return }
    for replica in replicaSet.replicas {
      // A group that has lost nobody goes on as it is, and those outside of it have no say.
      if replica.place.isElsewhere,
        replica.place.report?.configuration.members.allSatisfy(recovery.survivors.contains) == true
      {
        continue
      }
      raftDriver.stepRaft(replica, .majorityLost(lane.generation, survivors: recovery.survivors))
    }
  }

  /// For the status: it is frozen, or has grown, for a merge whose job was lost. Asked for again, that goes on where it was.
  func lostMerge(of replica: Replica) -> String? {
    let (catalog, span) = (lane.catalog, replica.machine.span)
    guard lane.appliedGeneration > .zero, replica.isLeader, let record = catalog.shard(replica.shard),
      span.epoch > record.span.epoch, span.isFrozen || span.end != record.span.end,
      !catalog.jobs.contains(where: { !$0.isOver && $0.shards.contains(replica.shard) })
    else { return nil }
    let left = span.isFrozen ? catalog.shard(of: record.table, .before(span.start)) : replica.shard
    return
      "shard \(replica.shard.rawValue) was in a job that `recover` has not kept: `fscluster merge \(left.rawValue)` "
      + "finishes it. If that does not end as done, export the table and make it anew"
  }

  /// Informs a peer of an earlier generation, or adopts a peer's later generation if this node is about to join.
  func reconcileGeneration(with envelope: PayloadEnvelope, from node: NodeID) {
    guard lane.fault == nil else { return }
    if envelope.generation < lane.generation {
      tellGeneration(to: Member(node: node, incarnation: envelope.incarnation))
    } else if !lane.system.raft.configuration.isKnown {
      // It is about to join, and has nothing of any generation.
      enter(envelope.generation)
    }
  }

  /// After a restart nobody is told that it has survived: the list may be gone, and then the recovery is to be asked for again.
  private func tellGeneration(to member: Member) {
    let isMember = lane.system.raft.configuration.contains(member)
    if recovery.survivors.isEmpty, isMember || lane.system.raft.isRecovering { return }
    peerSet.send(.recovery(survivors: Configuration(voters: recovery.survivors)), to: member.node)
  }

  /// Nothing is changed on its disk: it may have the only copy of what was lost.
  func leftBehind(by node: NodeID, in later: Generation) {
    guard later > lane.generation, lane.system.raft.configuration.isKnown else { return }
    lane.fail(
      "the cluster was recovered without it (\(node) is of generation \(later), this node of \(lane.generation)). Stop it; "
        + "`fscluster join` makes a new node")
  }

  func checkInvariants() {
    precondition(
      !recovery.areTablesUntold || recovery.survivors.contains(lane.settings.me), "only a survivor recovers shards")
  }
}
