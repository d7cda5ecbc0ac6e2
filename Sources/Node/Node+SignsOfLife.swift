import Primitives
import Raft

// Quiescent groups send no heartbeats (Raft+Quiescence.swift): one message between two nodes stands in for those of all their groups.
//
// Whoever has sent a peer nothing for a heartbeat's time sends it a sign of life. A peer that was silent for an election timeout is
// gone, as far as the groups are concerned; so is one whose link broke. A node that failed, or closes, gives no sign.
//
// A node that has answered and applied nothing for a second is *at rest*: signs, and heartbeats of the system's shard, come less often and
// in one turn. They are most of what it costs then.

struct SignsOfLife {
  static let restAfter = Nanoseconds.seconds(1)

  /// Answers and applied entries, as last seen; and since when.
  var work: (count: UInt64, since: Instant) = (.max, .zero)
  /// When peers are looked at next.
  var dueAt = Instant.zero
}

extension Node {
  func giveSignsOfLife() {
    guard now >= signs.dueAt else { return }
    // This process stood still: what others said meanwhile may wait to be read.
    let isLate = signs.dueAt > .zero && now - signs.dueAt >= settings.raft.heartbeatInterval
    let isResting = noteRest()
    signs.dueAt = now + (isResting ? settings.raft.restingInterval : settings.raft.heartbeatInterval)
    if isResting, system.isLeader, system.raft.nextDeadline > now {
      signs.dueAt = min(signs.dueAt, system.raft.nextDeadline)
    }
    for peer in peers where peer.isOpen {
      // At rest two looks are too long a silence: only heartbeats and their answers come often enough to stand in for a sign.
      let isOwed = isResting && !system.isLeader && peer.node != system.leader
      if isOwed || !peer.hasSpoken { send(.alive, to: peer.node) }
      if !isLate, !peer.isSilent, now - max(peer.heardAt, peer.openedAt) >= settings.raft.electionTimeoutMin {
        setSilent(peer.node, true)
        tellGroups(of: peer.node) { .silent($0) }
      }
    }
    forgetWhatWasSaid()
    findWayToOracle()
  }

  private func noteRest() -> Bool {
    let count = statistics.replies &+ statistics.entriesApplied
    if count != signs.work.count || requests.count > 0 { signs.work = (count, now) }
    system.raft.isResting = now - signs.work.since >= SignsOfLife.restAfter
    return system.raft.isResting
  }

  /// It said something.
  func heard(_ node: NodeID) {
    if setHeard(node) { tellGroups(of: node) { .reachable($0) } }
  }

  /// All groups here that have a member on this node.
  func tellGroups(of node: NodeID, _ event: (Member) -> RaftEvent) {
    guard fault == nil else { return }
    for replica in replicas {
      for member in replica.raft.configuration.peers(of: settings.me) where member.node == node {
        stepRaft(replica, event(member))
      }
    }
  }

  /// A new leader expects nothing of nodes that are not there.
  func tellWhoIsAway(_ replica: Replica) {
    for member in replica.raft.configuration.peers(of: settings.me) where !isHeard(member.node) {
      stepRaft(replica, .silent(member))
    }
  }
}
