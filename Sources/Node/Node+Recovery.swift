import Primitives
import Raft
import Tables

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

extension Node {
  package var generation: Generation { Generation(of: system.raft.term) }

  /// That of the catalog here: whom its address book lacks has not survived into it.
  package var appliedGeneration: Generation { Generation(of: system.appliedTerm) }

  /// The answer to `Operation.recover`, when the others have said how they are.
  func recover(without lost: [NodeID]?, heard: [NodeStatus]) -> Reply {
    if let fault { return Reply(.failed(fault.text)) }
    if isDraining { return Reply(.draining(leader: nil)) }
    do throws(Problem) {
      let plan = try RecoveryPlan(node: self, heard: heard)
      guard let lost else { return Reply(status: 200, body: plan.json) }
      try plan.check(lost: lost)
      beginRecovery(plan.generation, plan.survivors)
      return Reply(status: 202, body: plan.json)
    } catch { return Reply(error) }
  }

  private func beginRecovery(_ generation: Generation, _ survivors: [Member]) {
    effects.notices.append(.recoveryBegan(generation, survivors: survivors.map(\.node)))
    recovery = Recovery(survivors: survivors, areTablesUntold: true)
    enter(generation)
    stepRaft(system, .majorityLost(generation, survivors: survivors))
  }

  private func enter(_ generation: Generation) {
    // What was said before is of the generation before.
    sendOutboxes()
    // Their shards may never be made, and their numbers be given out again.
    reporting.early = [:]
    // A snapshot may end behind all logs that are left, where other entries will stand.
    for replica in replicas where replica.receiving.hasIncoming {
      replica.receiving.giveUp()
      touch(replica)
    }
    stepRaft(system, .generationBegan(generation))
  }

  func recoverTables() {
    guard appliedGeneration == generation, tables.catalogSeen == system.machine.catalog.generation
    else {
      return
    }
    recovery.areTablesUntold = false
    // This node was away meanwhile, and nodes have joined since: tables that have them have lost nobody.
    guard system.raft.configuration.members.allSatisfy(recovery.survivors.contains) else { return }
    for replica in replicas {
      // A group that has lost nobody goes on as it is, and those outside of it have no say.
      if replica.place.isElsewhere,
        replica.place.report?.configuration.members.allSatisfy(recovery.survivors.contains) == true
      {
        continue
      }
      stepRaft(replica, .majorityLost(generation, survivors: recovery.survivors))
    }
  }

  /// At its leader: no survivor had its rows, or the last split or merge of it that the catalog knows. Its table cannot be scanned, and can be dropped.
  func isForfeit(_ replica: Replica) -> Bool {
    guard Generation(of: replica.raft.term) > .zero, replica.isLeader,
      let record = system.machine.catalog.shard(replica.shard), !record.isPending
    else { return false }
    if replica.isVacant { return replica.raft.followers.allSatisfy { $0.room == .restoring } }
    return replica.raft.committedInTerm.map { replica.appliedIndex >= $0 } == true
      && replica.machine.span.epoch < record.span.epoch
  }

  // MARK: Shards that are ahead of the catalog

  /// Its job was lost with the end of the catalog's log. The split is passed over, at every replica and in every replay: none has applied it, as
  /// that waits for the catalog, and the number may be another table's by now.
  func wasNeverMade(_ child: ShardID, namedIn generation: Generation) -> Bool {
    generation < appliedGeneration && child >= system.machine.catalog.nextTable(after: generation).shard
  }

  /// A state with this span is from behind a split that the catalog here has not heard of. As the command does, a snapshot waits for that.
  func isBehindUnknownSplit(_ span: ShardSpan, of shard: ShardID) -> Bool {
    let catalog = system.machine.catalog
    guard let record = catalog.shard(shard), span.epoch > record.span.epoch, !span.end.isEmpty,
      record.span.holds(span.end), !catalog.leaving.contains(record.table)
    else { return false }
    return !catalog.jobs.contains { !$0.isOver && $0.kind == .split && $0.shard == shard && $0.key == span.end }
  }

  /// For the status: it is frozen, or has grown, for a merge whose job was lost. Asked for again, that goes on where it was.
  func lostMerge(of replica: Replica) -> String? {
    let (catalog, span) = (system.machine.catalog, replica.machine.span)
    guard appliedGeneration > .zero, replica.isLeader, let record = catalog.shard(replica.shard),
      span.epoch > record.span.epoch, span.isFrozen || span.end != record.span.end,
      !catalog.jobs.contains(where: { !$0.isOver && $0.shards.contains(replica.shard) })
    else { return nil }
    let left = span.isFrozen ? catalog.shard(of: record.table, .before(span.start)) : replica.shard
    return
      "shard \(replica.shard.rawValue) was in a job that `recover` has not kept: `fscluster merge \(left.rawValue)` "
      + "finishes it. If that does not end as done, export the table and make it anew"
  }

  // MARK: Other generations

  func heardAcrossGenerations(_ envelope: PayloadEnvelope, _ messages: [PeerMessage], from node: NodeID) {
    for message in messages {
      switch message {
      case .statusRequest, .statusReply, .admission: handle(message, from: node)
      case .recovery(let survivors) where envelope.generation > generation && fault == nil:
        if survivors.contains(settings.me) {
          beginRecovery(envelope.generation, survivors.voters)
        } else {
          leftBehind(by: node, in: envelope.generation)
        }
      default: break
      }
    }
    guard fault == nil else { return }
    if envelope.generation < generation {
      tellGeneration(to: Member(node: node, incarnation: envelope.incarnation))
    } else if !system.raft.configuration.isKnown {
      // It is about to join, and has nothing of any generation.
      enter(envelope.generation)
    }
  }

  /// After a restart nobody is told that it has survived: the list may be gone, and then the recovery is to be asked for again.
  private func tellGeneration(to member: Member) {
    let isMember = system.raft.configuration.contains(member)
    if recovery.survivors.isEmpty, isMember || system.raft.isRecovering { return }
    send(.recovery(survivors: Configuration(voters: recovery.survivors)), to: member.node)
  }

  /// Nothing is changed on its disk: it may have the only copy of what was lost.
  func leftBehind(by node: NodeID, in later: Generation) {
    guard later > generation, system.raft.configuration.isKnown else { return }
    fail(
      "the cluster was recovered without it (\(node) is of generation \(later), this node of \(generation)). Stop it; "
        + "`fscluster join` makes a new node")
  }
}

extension Problem {
  static func forfeit(_ shard: ShardID) -> Problem {
    Problem(
      .notReady,
      "Shard \(shard.rawValue) was lost with the nodes that `recover` gave up. Scan the table's other ranges, then drop it."
    )
  }
}
