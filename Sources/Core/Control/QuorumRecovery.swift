import FSAPI
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

// Recovery from the permanent loss of a quorum (Docs/Decisions/0027).
//
//     an operator names the lost nodes ─► this node enters the next generation
//       ─► the other survivors learn of it with their next message ─► the system shard recovers (Raft+Recovery.swift)
//       ─► all tables in its log exist locally ─► their shards recover
//
// Nodes of different generations exchange only their status. Their logs have different committed entries at the same
// indexes, and their catalogs have different tables under the same IDs.

/// This process's record of the recovery that started the node's generation.
package struct RecoveryState {
  var survivors: [Member] = []
  package var hasPendingShards = false
}

/// Restarts the cluster in a new generation after the permanent loss of a quorum.
///
/// Invariant: this node recovers user shards only if it is one of the survivors.
package final class QuorumRecovery {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let peerSet: PeerSet
  private let raftDriver: RaftDriver
  private let lifecycle: ShardLifecycle

  package private(set) var recovery = RecoveryState()

  package init(lane: Lane, replicaSet: ReplicaSet, peerSet: PeerSet, raftDriver: RaftDriver, lifecycle: ShardLifecycle)
  {
    self.lane = lane
    self.replicaSet = replicaSet
    self.peerSet = peerSet
    self.raftDriver = raftDriver
    self.lifecycle = lifecycle
  }

  /// Returns the reply to `Operation.recover`, given the statuses collected from the nodes.
  package func recover(without lost: [NodeID]?, into generation: Generation?, heard: [NodeStatus]) -> Reply {
    if let fault = lane.fault { return Reply(.failed(fault.text)) }
    if lane.isDraining { return Reply(.draining(leader: nil)) }
    do throws(Problem) {
      let linked = peerSet.peers.filter(\.isOpen).map(\.node)
      let plan = try RecoveryPlan(lane: lane, replicaSet: replicaSet, heard: heard, linked: linked)
      if let generation { return try beginHistory(in: generation, plan) }
      guard let lost else { return Reply(outcome: .result, body: plan.json) }
      try plan.check(lost: lost)
      beginRecovery(plan.generation, plan.survivors)
      return Reply(outcome: .started, body: plan.json)
    } catch { return Reply(error) }
  }

  /// Recovers with all nodes, which loses nothing and changes only the system shard (Docs/Decisions/0316). It can be repeated.
  private func beginHistory(in wanted: Generation, _ plan: RecoveryPlan) throws(Problem) -> Reply {
    do throws(Rejection) { try lane.catalog.require(.fourth, for: "A new history") } catch {
      throw Problem(error, of: .recover(lost: [], generation: wanted))
    }
    if lane.catalog.rejectsClientWrites { throw .standby(lane.catalog.link) }
    guard lane.generation < wanted else { return Reply(outcome: .result, body: plan.json) }
    var plan = plan
    plan.generation = wanted
    try plan.checkNothingIsLost()
    beginRecovery(plan.generation, plan.survivors)
    return Reply(outcome: .started, body: plan.json)
  }

  package func beginRecovery(_ generation: Generation, _ survivors: [Member]) {
    lane.effects.notices.append(.recoveryBegan(generation, survivors: survivors.map(\.node).filter(\.isHost)))
    recovery = RecoveryState(survivors: survivors, hasPendingShards: true)
    enter(generation)
    // Another survivor may start a shard's election before `recoverTables` runs here. The replica would then no longer be unused.
    for replica in replicaSet.replicas where hasLostAllMembers(replica) {
      lifecycle.convertUnusedToPlaceholder(replica)
    }
    raftDriver.stepRaft(lane.system, .majorityLost(generation, survivors: survivors))
  }

  private func enter(_ generation: Generation) {
    // Queued messages belong to the previous generation.
    peerSet.sendOutboxes()
    // The shards of these reports may never be created, and their IDs may be reused.
    lifecycle.forgetEarlyReports()
    // A snapshot may extend past all surviving logs, to indexes that will hold different entries.
    for replica in replicaSet.replicas where replica.receiving.hasIncoming {
      replica.receiving.abort()
      replicaSet.touch(replica)
    }
    raftDriver.stepRaft(lane.system, .generationBegan(generation))
  }

  package func recoverTables() {
    guard lane.appliedGeneration == lane.generation, replicaSet.catalogSeen == lane.catalog.generation
    else {
      return
    }
    recovery.hasPendingShards = false
    // If nodes have joined while this node was away, the recovery is over: shards that include them have lost no voter.
    guard lane.system.raft.configuration.members.filter(\.node.isHost).allSatisfy(recovery.survivors.contains) else {
      return
    }
    for replica in replicaSet.replicas {
      // A group that has lost no member continues unchanged, and non-members must not interfere.
      if replica.place.isElsewhere,
        replica.place.report?.configuration.members.allSatisfy(recovery.survivors.contains) == true
      {
        continue
      }
      if hasLostAllMembers(replica) { lifecycle.convertUnusedToPlaceholder(replica) }
      raftDriver.stepRaft(replica, .majorityLost(lane.generation, survivors: recovery.survivors))
    }
  }

  /// Returns whether no survivor is known to be a member. The shard must then become unrecoverable instead of continuing from the empty
  /// state of a node that has never been one, or its tables would silently be empty. A member that this node does not know of sends it a
  /// snapshot.
  ///
  /// The shard with the roles is exempt, because no request can be authorized without it.
  private func hasLostAllMembers(_ replica: Replica) -> Bool {
    guard replica !== lane.system, let record = lane.catalog.shard(replica.shard),
      let table = lane.catalog.table(record.table)?.description,
      !table.holdsMetadata || table.databaseGroup != KeyValueTable.defaultDatabase
    else { return false }
    let members = replica.members.isKnown ? replica.members.members : record.initialVoters.map(Member.init)
    return !members.contains(where: recovery.survivors.contains)
  }

  /// Returns a status message if the shard is frozen or has grown for a merge whose job was lost. Requesting the merge
  /// again resumes it.
  package func lostMerge(of replica: Replica) -> String? {
    let (catalog, span) = (lane.catalog, replica.machine.span)
    guard lane.appliedGeneration > .zero, replica.isLeader, let record = catalog.shard(replica.shard),
      span.epoch > record.span.epoch, span.isFrozen || span.end != record.span.end,
      !catalog.jobs.contains(where: { !$0.isOver && $0.shards.contains(replica.shard) })
    else { return nil }
    let left = span.isFrozen ? catalog.shard(of: record.table, .before(span.start)) : replica.shard
    return
      "shard \(replica.shard.rawValue) was in a job that `recover` lost. Run `fscluster merge \(left.rawValue)` "
      + "to finish it. If the merge fails, export the table and create it again"
  }

  /// Informs a peer of an earlier generation, or adopts a peer's later generation if this node is about to join.
  package func reconcileGeneration(with envelope: PayloadEnvelope, from node: NodeID) {
    guard lane.fault == nil else { return }
    if envelope.generation < lane.generation {
      sendGeneration(to: Member(node: node, incarnation: envelope.incarnation))
    } else if !lane.system.raft.configuration.isKnown {
      // This node is about to join and has no data from any generation.
      enter(envelope.generation)
    }
  }

  /// Sends the list of survivors to a node of an earlier generation. The list does not survive a restart; survivors are
  /// then not notified, and the operator has to request the recovery again.
  private func sendGeneration(to member: Member) {
    let isMember = lane.system.raft.configuration.contains(member)
    if recovery.survivors.isEmpty, isMember || lane.system.raft.isRecovering { return }
    peerSet.send(.recovery(survivors: Configuration(voters: recovery.survivors)), to: member.node)
  }

  /// Takes this node out of service because the cluster was recovered without it. Its disk is left unchanged, since it
  /// may hold the only copy of lost data.
  package func leftBehind(by node: NodeID, in later: Generation) {
    guard later > lane.generation, lane.system.raft.configuration.isKnown else { return }
    lane.fail(
      "the cluster was recovered without this node (\(node) is in generation \(later), "
        + "this node in \(lane.generation)). Stop it and create a new node with `fscluster join`")
  }

  package func checkInvariants() {
    precondition(
      !recovery.hasPendingShards || recovery.survivors.contains(lane.settings.me), "only a survivor recovers shards")
  }
}
