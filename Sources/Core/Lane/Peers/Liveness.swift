import FSPrimitives
import FSRaft

// Quiescent groups send no heartbeats (Raft+Quiescence.swift). One node heartbeat replaces those of all groups that two
// nodes share.
//
// A node sends a heartbeat to each peer to which it has sent nothing for a heartbeat interval. The groups treat a peer
// as down (*silent*) if nothing has arrived from it for an election timeout or its link has closed. A failed or closing
// node sends no heartbeats.
//
// A node is *idle* when it has replied to nothing and applied nothing for a second. Node heartbeats and the system
// shard's heartbeats are then less frequent and share one turn, because they are the main cost of an idle node.

package struct HeartbeatState {
  static let idleAfter = Nanoseconds.seconds(1)

  /// The count of replies and applied entries, and when it last changed.
  var work: (count: UInt64, since: Instant) = (.max, .zero)
  /// When the peers are checked next.
  package var dueAt = Instant.zero
}

/// Sends node heartbeats and detects peers that have become silent.
///
/// Invariant: the next round of heartbeats is at most one interval away.
package final class Liveness {
  private let lane: Lane
  private let peerSet: PeerSet

  package private(set) var heartbeats = HeartbeatState()

  package init(lane: Lane, peerSet: PeerSet) {
    self.lane = lane
    self.peerSet = peerSet
  }

  /// Sends the node heartbeats that are due and detects silent peers. Returns false if it is not time for that yet.
  package func sendNodeHeartbeats(hasRequests: Bool) -> Bool {
    guard lane.now >= heartbeats.dueAt else { return false }
    // If this process was paused, messages from peers may still be waiting to be read.
    let isLate = heartbeats.dueAt > .zero && lane.now - heartbeats.dueAt >= lane.settings.raft.heartbeatInterval
    let usesIdleHeartbeats = updateIdleState(hasRequests: hasRequests)
    heartbeats.dueAt = nextRound(
      within: usesIdleHeartbeats ? lane.settings.raft.idleHeartbeatInterval : lane.settings.raft.heartbeatInterval)
    if usesIdleHeartbeats, lane.system.isLeader, lane.system.raft.nextDeadline > lane.now {
      heartbeats.dueAt = min(heartbeats.dueAt, lane.system.raft.nextDeadline)
    }
    for peer in peerSet.peers where peer.isOpen {
      // Two idle intervals of silence would be too long. Only the system shard's heartbeats and their replies are
      // regular enough to replace a node heartbeat.
      let needsHeartbeat = usesIdleHeartbeats && !lane.system.isLeader && peer.node != lane.system.leader
      if needsHeartbeat || !peer.hasSentInInterval { peerSet.send(.alive, to: peer.node) }
      if !isLate, !peer.isSilent, lane.now - max(peer.heardAt, peer.openedAt) >= lane.settings.raft.electionTimeoutMin {
        peerSet.setSilent(peer.node, true)
        lane.hooks.peerFellSilent(peer.node)
      }
    }
    peerSet.beginHeartbeatInterval()
    return true
  }

  /// Brings the next round forward, because the interval may have become shorter.
  func intervalChanged() { heartbeats.dueAt = min(heartbeats.dueAt, lane.now + lane.settings.raft.heartbeatInterval) }

  /// The lanes of a node share a clock, and all choose the next multiple of the interval. A peer then gets their heartbeats together,
  /// and is woken once for each node instead of once for each lane.
  private func nextRound(within interval: Nanoseconds) -> Instant {
    guard peerSet.peers.contains(where: { $0.node.host == lane.settings.me.node.host }) else {
      return lane.now + interval
    }
    return lane.now + Nanoseconds(interval.rawValue - lane.now.nanoseconds % interval.rawValue)
  }

  private func updateIdleState(hasRequests: Bool) -> Bool {
    let count = lane.statistics.replies &+ lane.statistics.entriesApplied
    if count != heartbeats.work.count || hasRequests { heartbeats.work = (count, lane.now) }
    lane.system.raft.usesIdleHeartbeats = lane.now - heartbeats.work.since >= HeartbeatState.idleAfter
    return lane.system.raft.usesIdleHeartbeats
  }

  package func checkInvariants() {
    precondition(
      heartbeats.dueAt <= lane.now
        + max(lane.settings.raft.idleHeartbeatInterval, lane.settings.raft.heartbeatInterval),
      "the next heartbeat is at most one interval away")
  }
}
