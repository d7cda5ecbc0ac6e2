import FSPrimitives
import FSRaft
import FSTables

// Two nodes that cannot reach each other exchange their payloads through a third one (Docs/Decisions/0201).
//
// Only a receiver knows that a direction of a link is cut, so the receiver asks for the detour:
//
//     A has not heard B directly for an election timeout
//     A ── probe ──► C ── probe ──► B     in every round of heartbeats, until A hears B directly again
//     A ◄─ payload ─ C ◄─ payload ─ B     for as long as the probes arrive
//     A ◄─────────── payload ────── B     also, if the link is open
//
// The copies share an envelope, so A executes a request only once, and a needless detour loses nothing. The direct copies show A
// when the link works again. The other components see an open link to a peer that is heard.
//
// The relay names the origin, which its own link has authenticated. A node can thus speak for another one, which adds nothing to
// what its certificate already allows (Docs/Operating/Threat-model.md).

/// A peer's direct link, and the way around it.
package struct PeerRoute {
  /// The relay through which the peer has asked for its payloads.
  package struct Detour {
    var relay: NodeID
    /// The boot nonce of the peer's process.
    var nonce: UInt64
    let since: Instant
    var until: Instant
  }

  /// Whether the driver's link to the peer is open.
  var isLinked = false
  /// When the last payload arrived that no relay had carried.
  package var heardDirectlyAt = Instant.zero
  /// The rounds of heartbeats in which such a payload has arrived since the link opened.
  var roundsHeard = 0
  package var detour: Detour?
}

/// Asks for, maintains and serves the detours around cut links.
///
/// Invariants:
/// - A payload passes at most one relay, and the origin, the relay and the destination are three different nodes.
/// - A peer is open exactly while it is linked or has a detour.
package final class PeerRelay {
  /// What the dispatcher has to do after a message.
  package enum Action {
    /// The peer had no open link, and can be reached now.
    case open(NodeID)
    case receive([UInt8], from: NodeID)
  }

  /// A detour that lasts this long is reported. A peer that has restarted may have a shorter one while its links open.
  private static let reportedAfter = Nanoseconds.seconds(3)

  private let lane: Lane
  private let peerSet: PeerSet
  private let host: NodeID
  private let startedAt: Instant
  /// By origin: the relay that has carried its latest payload. Never iterated.
  private var lastRelays: [NodeID: NodeID] = [:]
  /// The number of rounds so far, for rotating through the possible relays.
  private var rounds = 0

  package init(lane: Lane, peerSet: PeerSet) {
    self.lane = lane
    self.peerSet = peerSet
    host = lane.settings.me.node.host
    startedAt = lane.now
  }

  private var isEnabled: Bool { lane.catalog.clusterVersion >= .third && !lane.isClosing }

  /// Sends the probes, and ends the detours whose probes have stopped. Returns the peers that can no longer be reached. Call it
  /// with the node heartbeats.
  package func runRound() -> [NodeID] {
    rounds += 1
    var lost: [NodeID] = []
    for index in peerSet.peers.indices {
      let (node, route) = (peerSet.peers[index].node, peerSet.peers[index].route)
      guard node.host != host else { continue }
      if let detour = route.detour, detour.until <= lane.now {
        peerSet.setDetour(nil, to: node)
        if !route.isLinked { lost.append(node) }
      }
      if directSilence(on: route) >= lane.settings.raft.electionTimeoutMin, isEnabled, let relay = relay(for: node) {
        peerSet.send(.relay(RelayMessage(.toRelay, node, nonce: peerSet.ownMark.nonce, payload: [])), to: relay)
      }
    }
    return lost
  }

  private func directSilence(on route: PeerRoute) -> Nanoseconds { lane.now - max(route.heardDirectlyAt, startedAt) }

  /// Keeps a relay that works, and otherwise tries another node in each round. The lanes of a node use different lanes of it.
  private func relay(for node: NodeID) -> NodeID? {
    if let last = lastRelays[node], peerSet.isHeard(node), peerSet.isDirect(last) { return last }
    let others = peerSet.peers.lazy.map(\.node).filter { [host] in $0.isHost && $0 != host && $0 != node.host }
    let candidates = Array(others).filter(peerSet.isDirect)
    guard !candidates.isEmpty else { return nil }
    let chosen = candidates[rounds % candidates.count]
    let sameLane = chosen.with(lane.settings.me.node.lane)
    return peerSet.isDirect(sameLane) ? sameLane : chosen
  }

  /// Handles a message that has arrived directly from `sender`.
  package func received(_ message: RelayMessage, from sender: NodeID) -> Action? {
    let other = message.node
    guard isEnabled, other.host != host, sender.host != host, other.host != sender.host else { return nil }
    switch message.hop {
    case .toRelay:
      guard peerSet.isDirect(other) else { return nil }
      lane.statistics.payloadsRelayed += message.payload.isEmpty ? 0 : 1
      peerSet.send(.relay(RelayMessage(.fromRelay, sender, nonce: message.nonce, payload: message.payload)), to: other)
      return nil
    case .fromRelay:
      guard peerSet.admits(other) else { return nil }
      if message.payload.isEmpty { return probed(by: other, nonce: message.nonce, through: sender) }
      // An earlier process may have executed the direct copy, and this one would not recognize the duplicate.
      guard message.nonce == peerSet.ownMark.nonce else { return nil }
      lastRelays[other] = sender
      return .receive(message.payload, from: other)
    }
  }

  private func probed(by origin: NodeID, nonce: UInt64, through relay: NodeID) -> Action? {
    guard let peer = peerSet.peer(origin) else { return nil }
    if peer.route.detour == nil {
      // Without a link, no hello has named the origin's other lanes.
      for member in lane.system.raft.configuration.lanes(of: origin.host) { _ = peerSet.admits(member.node) }
    }
    let lifetime = max(.seconds(1), lane.settings.raft.electionTimeoutMin + lane.settings.raft.electionTimeoutMin)
    let detour = PeerRoute.Detour(
      relay: relay, nonce: nonce, since: peer.route.detour?.since ?? lane.now, until: lane.now + lifetime)
    peerSet.setDetour(detour, to: origin)
    return peer.isOpen ? nil : .open(origin)
  }

  /// The nodes with which this one has long exchanged payloads through a relay, in either direction.
  package var relayedNodes: [NodeID] {
    peerSet.peers.filter { peer in
      guard peer.node.isHost, peer.node != host, peerSet.isHeard(peer.node) else { return false }
      return directSilence(on: peer.route) >= Self.reportedAfter
        || peer.route.detour.map { lane.now - $0.since >= Self.reportedAfter } == true
    }.map(\.node)
  }

  package func checkInvariants() {
    for peer in peerSet.peers {
      let detour = peer.route.detour
      precondition(peer.isOpen == (peer.route.isLinked || detour != nil), "an open peer has a link or a detour")
      guard let relay = detour?.relay.host else { continue }
      precondition(relay != host && relay != peer.node.host, "a relay is a third node")
    }
  }
}
