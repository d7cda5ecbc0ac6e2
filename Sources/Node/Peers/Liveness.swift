import FSPrimitives
import FSRaft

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

/// Sends node heartbeats and detects peers that have become silent.
///
/// Invariant: the next round of heartbeats is at most one interval away.
final class Liveness {
  private let lane: Lane
  private let peerSet: PeerSet

  private(set) var signs = SignsOfLife()

  init(lane: Lane, peerSet: PeerSet) {
    self.lane = lane
    self.peerSet = peerSet
  }

  /// Sends the node heartbeats that are due and detects silent peers. Returns false if it is not time for that yet.
  func giveSignsOfLife(hasRequests: Bool) -> Bool {
    guard lane.now >= signs.dueAt else { return false }
    // This process stood still: what others said meanwhile may wait to be read.
    let isLate = signs.dueAt > .zero && lane.now - signs.dueAt >= lane.settings.raft.heartbeatInterval
    let usesIdleHeartbeats = noteRest(hasRequests: hasRequests)
    signs.dueAt =
      lane.now + (usesIdleHeartbeats ? lane.settings.raft.idleHeartbeatInterval : lane.settings.raft.heartbeatInterval)
    if usesIdleHeartbeats, lane.system.isLeader, lane.system.raft.nextDeadline > lane.now {
      signs.dueAt = min(signs.dueAt, lane.system.raft.nextDeadline)
    }
    for peer in peerSet.peers where peer.isOpen {
      // At rest two looks are too long a silence: only heartbeats and their answers come often enough to stand in for a sign.
      let isOwed = usesIdleHeartbeats && !lane.system.isLeader && peer.node != lane.system.leader
      if isOwed || !peer.hasSpoken { peerSet.send(.alive, to: peer.node) }
      if !isLate, !peer.isSilent, lane.now - max(peer.heardAt, peer.openedAt) >= lane.settings.raft.electionTimeoutMin {
        peerSet.setSilent(peer.node, true)
        lane.hooks.peerFellSilent(peer.node)
      }
    }
    peerSet.forgetWhatWasSaid()
    return true
  }

  private func noteRest(hasRequests: Bool) -> Bool {
    let count = lane.statistics.replies &+ lane.statistics.entriesApplied
    if count != signs.work.count || hasRequests { signs.work = (count, lane.now) }
    lane.system.raft.usesIdleHeartbeats = lane.now - signs.work.since >= SignsOfLife.restAfter
    return lane.system.raft.usesIdleHeartbeats
  }

  func checkInvariants() {
    precondition(
      signs.dueAt <= lane.now + max(lane.settings.raft.idleHeartbeatInterval, lane.settings.raft.heartbeatInterval),
      "the next heartbeat is at most one interval away")
  }
}
