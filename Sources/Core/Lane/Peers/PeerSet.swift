import FSEncoding
import FSJournal
import FSPrimitives
import FSRaft
import FSTables

/// The other nodes of the cluster: their addresses, the state of their links, and the messages that wait for them.
///
/// The other lanes of this node and of the others are peers too. Such a lane is added when it is first heard of.
///
/// Invariants:
/// - Peers are sorted by node. This node and former peers are not among them.
/// - A closed link has an empty outbox.
package final class PeerSet {
  private let lane: Lane
  /// The node to which this lane belongs.
  private let host: NodeID

  /// The nodes and their addresses, as of this node's applied state.
  package private(set) var nodeDirectory: NodeDirectory
  /// The other nodes in the directory, sorted by node, and the nodes that were removed from it.
  package private(set) var peers: [Peer]
  private var formerPeers: [Peer] = []
  /// Identifies this start of the data directory, and its newest durable log block, in every payload.
  private(set) var ownMark: DirectoryMark
  private var heartbeatIntervalBeganAt = Instant.zero

  package init(lane: Lane, boot: Boots.Boot) {
    self.lane = lane
    host = lane.settings.me.node.host
    nodeDirectory = NodeDirectory(lane.settings, lane.catalog)
    peers = nodeDirectory.addresses.map { Peer(node: $0.node) }.filter { $0.node != lane.settings.me.node.host }
    ownMark = DirectoryMark(boot: boot.number, nonce: boot.nonce, sequence: 0)
  }

  private func peerIndex(_ node: NodeID) -> Int? {
    var (low, high) = (0, peers.count)
    while low < high {
      let middle = (low + high) / 2
      if peers[middle].node == node { return middle }
      if peers[middle].node < node { low = middle + 1 } else { high = middle }
    }
    return nil
  }

  package func peer(_ node: NodeID) -> Peer? { peerIndex(node).map { peers[$0] } }

  package func isLinkOpen(_ node: NodeID) -> Bool { peerIndex(node).map { peers[$0].isOpen } ?? false }

  /// Returns whether the link is open and the peer has sent a message within an election timeout.
  package func isHeard(_ node: NodeID) -> Bool {
    isLinkOpen(node) && wasHeard(node, within: lane.settings.raft.electionTimeoutMin)
  }

  /// Returns whether the direct link works in both directions, as far as this node knows.
  func isDirect(_ node: NodeID) -> Bool {
    guard let index = peerIndex(node), case let route = peers[index].route else { return false }
    return route.isLinked && route.detour == nil
      && lane.now - route.heardDirectlyAt < lane.settings.raft.electionTimeoutMin
  }

  /// Returns whether the peer has been heard for a while on the direct link, which has not closed since. The late payloads of a process
  /// that has exited arrive together, and so do not suffice.
  func isHeardSteadily(_ node: NodeID) -> Bool {
    peerIndex(node).map { peers[$0].route.isLinked && peers[$0].route.roundsHeard >= 3 } ?? false
  }

  package func wasHeard(_ node: NodeID, within time: Nanoseconds) -> Bool {
    peerIndex(node).map { lane.now - peers[$0].heardAt < time } ?? false
  }

  /// Queues a message for a peer. Without an open link the message is dropped, which the network may do at any time.
  package func send(_ message: PeerMessage, to node: NodeID) {
    guard let index = peerToSend(node) else { return }
    lane.noteWork()
    guard node.host != host else { return pass(message, toLaneAt: index) }
    peers[index].outbox.append(message, payloadBytes: lane.settings.limits.payloadBytes)
  }

  func send(_ message: RaftMessage) {
    guard let index = peerToSend(message.to.node) else { return }
    guard message.to.node.host != host else { return pass(.raft(message), toLaneAt: index) }
    peers[index].outbox.append(message, payloadBytes: lane.settings.limits.payloadBytes)
  }

  @inline(never) private func pass(_ message: PeerMessage, toLaneAt index: Int) {
    switch message {
    case .forward(_, _, _, _, .takeTimestamps): break
    case .forward: lane.statistics.forwardedBetweenLanes += 1
    default: break
    }
    peers[index].outbox.append(value: message)
  }

  private func peerToSend(_ node: NodeID) -> Int? {
    guard let index = peerIndex(node), peers[index].isOpen else { return nil }
    return peers[index].outbox.bytes < lane.settings.limits.outboxBytesMax ? index : nil
  }

  package var hasOutput: Bool { peers.contains { !$0.outbox.isEmpty } }

  package func sendOutboxes() {
    for index in peers.indices where !peers[index].outbox.isEmpty { sendOutbox(at: index) }
  }

  package func sendOutbox(to node: NodeID) {
    if let index = peerIndex(node), !peers[index].outbox.isEmpty { sendOutbox(at: index) }
  }

  private func sendOutbox(at index: Int) {
    let node = peers[index].node
    guard node.host != host else {
      let batch = peers[index].takeBatch(of: lane.settings.me, at: ownMark, in: lane.generation)
      return lane.effects.laneSends.append(batch)
    }
    if let detour = peers[index].route.detour { return sendOutbox(at: index, alsoThrough: detour) }
    peers[index].takePayloads(of: lane.settings.me.incarnation, at: ownMark, in: lane.generation) {
      lane.effects.sends.append((node, $0))
    }
  }

  @inline(never) private func sendOutbox(at index: Int, alsoThrough detour: PeerRoute.Detour) {
    let (node, relay) = (peers[index].node, detour.relay)
    var payloads: [[UInt8]] = []
    peers[index].takePayloads(of: lane.settings.me.incarnation, at: ownMark, in: lane.generation) {
      payloads.append($0)
    }
    if peers[index].route.isLinked { for payload in payloads { lane.effects.sends.append((node, payload)) } }
    // The relay would take the message as a heartbeat of a node that has failed.
    guard lane.fault == nil, isDirect(relay) else { return }
    for payload in payloads {
      send(.relay(RelayMessage(.toRelay, node, nonce: detour.nonce, payload: payload)), to: relay)
    }
    sendOutbox(to: relay)
  }

  /// Returns a payload that is older than every session of this start, so that it moves no replay window. The messages must be idempotent.
  func payloadWithoutSession(_ messages: [PeerMessage]) -> [UInt8] {
    var envelope = PayloadEnvelope(incarnation: lane.settings.me.incarnation, session: ownMark.boot << 24, sequence: 0)
    envelope.nonce = ownMark.nonce
    envelope.blockSequence = ownMark.sequence
    envelope.generation = lane.generation
    var writer = ByteWriter()
    PayloadEnvelope.reserve(in: &writer)
    for message in messages { message.encode(into: &writer) }
    envelope.patch(into: &writer)
    return writer.bytes
  }

  /// Drops all messages that wait to be sent.
  package func clearOutboxes() { for index in peers.indices { peers[index].outbox.clear() } }

  /// Makes later payloads name the newest durable block of the log.
  func noteLogDurable() { ownMark.sequence = lane.journal.watermark }

  package func isPeer(_ node: NodeID) -> Bool { peerIndex(node) != nil }

  /// Returns whether `node` is a peer, after adding it if it is a lane of this node or of a peer.
  package func admits(_ node: NodeID) -> Bool {
    if isPeer(node) { return true }
    let me = lane.settings.me.node
    guard node != me, node.lane.index < LaneID.countMax, node.host == me.host || isPeer(node.host) else { return false }
    addPeer(node)
    return true
  }

  /// Records a received payload. Returns false if it may be a duplicate.
  package func acceptPayload(_ envelope: PayloadEnvelope, from node: NodeID, isRelayed: Bool) -> Bool {
    guard let index = peerIndex(node) else { return false }
    if !isRelayed { peers[index].route.heardDirectlyAt = lane.now }
    return peers[index].received.accept(envelope)
  }

  /// Stores what a peer has reported about itself.
  package func noteReport(_ report: NodeReport, of node: NodeID) {
    if let index = peerIndex(node) {
      peers[index].labels = report.labels
      peers[index].isDegraded = report.isDegraded
      peers[index].disk = report.disk
      peers[index].spaceBytes = report.spaceBytes
      peers[index].hasSpareCapacity = report.hasSpareCapacity
    }
  }

  package func setLinked(_ node: NodeID, _ isLinked: Bool) {
    guard let index = peerIndex(node) else { return }
    peers[index].route.isLinked = isLinked
    peers[index].route.roundsHeard = 0
  }

  package func setDetour(_ detour: PeerRoute.Detour?, to node: NodeID) {
    if let index = peerIndex(node) { peers[index].route.detour = detour }
  }

  /// Starts a new session with a peer, unless a detour has kept the last one alive. Returns false if the node is not a peer.
  package func markOpen(_ node: NodeID) -> Bool {
    guard let index = peerIndex(node) else { return false }
    if peers[index].isOpen, peers[index].route.detour != nil { return true }
    peers[index].isOpen = true
    peers[index].opened += 1
    peers[index].sent = 0
    peers[index].sentBefore = 0
    peers[index].openedAt = lane.now
    peers[index].isSilent = false
    return true
  }

  /// Ends the session with a peer. Returns false if the node is not a peer.
  package func markClosed(_ node: NodeID) -> Bool {
    guard let index = peerIndex(node) else { return false }
    peers[index].isOpen = false
    peers[index].outbox.clear()
    return true
  }

  func setSilent(_ node: NodeID, _ isSilent: Bool) {
    guard let index = peerIndex(node) else { return }
    peers[index].isSilent = isSilent
  }

  /// Records a message from a peer. Returns true if the peer was marked as silent.
  package func setHeard(_ node: NodeID) -> Bool {
    guard let index = peerIndex(node) else { return false }
    peers[index].heardAt = lane.now
    defer { peers[index].isSilent = false }
    return peers[index].isSilent
  }

  func beginHeartbeatInterval() {
    for index in peers.indices {
      peers[index].sentBefore = peers[index].sent
      if peers[index].route.heardDirectlyAt >= heartbeatIntervalBeganAt { peers[index].route.roundsHeard += 1 }
    }
    heartbeatIntervalBeganAt = lane.now
  }

  // MARK: - The node directory

  /// Rebuilds the node directory from the catalog. Returns true if it changed.
  package func updateDirectory() -> Bool { nodeDirectory.follow(lane.settings, lane.catalog) }

  package func installDirectory(_ directory: NodeDirectory) { nodeDirectory.install(directory) }

  /// Makes the next turn rebuild the node directory, because a snapshot has replaced the catalog.
  func forgetCatalog() { nodeDirectory.forgetCatalog() }

  /// Moves a peer to the former peers.
  package func retire(_ node: NodeID) {
    if let index = peerIndex(node) { formerPeers.append(peers.remove(at: index)) }
  }

  package func addPeer(_ node: NodeID) {
    let former = formerPeers.firstIndex { $0.node == node }
    let peer = former.map { formerPeers.remove(at: $0) } ?? Peer(node: node)
    peers.insert(peer, at: peers.firstIndex { $0.node > node } ?? peers.count)
  }

  package func checkInvariants() {
    precondition(zip(peers, peers.dropFirst()).allSatisfy { $0.node < $1.node }, "peers are sorted by node")
    precondition(
      !isPeer(lane.settings.me.node) && !formerPeers.contains { isPeer($0.node) }, "peers are other, current nodes")
    precondition(peers.allSatisfy { $0.isOpen || $0.outbox.isEmpty }, "a closed link has an empty outbox")
  }
}
