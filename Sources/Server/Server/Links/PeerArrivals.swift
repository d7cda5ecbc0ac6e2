import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSTransport

/// The incoming links from other nodes. They deliver payloads; only hellos and pongs are sent back.
///
/// A peer is authenticated by its certificate, whose URI names the cluster and the node and which Transport verifies
/// against the node CA. Its hello must match. The node directory, which can change, determines which nodes are peers.
///
/// Each lane of a peer has one *current* connection. A new one replaces it only if it comes from the same process, or once the node has
/// accepted its process's data directory (Docs/Decisions/0319). Until then both deliver payloads, and the node ignores the newcomer's.
final class PeerArrivals {
  private let hello: Hello
  private let clusterID: String
  /// Empty until the first turn.
  private var peers: [NodeID] = []
  private let node: Node
  private let inbox: Inbox
  private let lanes: Lanes
  private let log: ThrottledLog
  private let connections: ConnectionTable
  private let faults: InjectedFaults?
  private(set) var rejected: UInt64 = 0
  /// By a peer's lane: the hello of its latest current connection. Never iterated.
  private var currentHellos: [NodeID: Hello] = [:]
  /// The connections of processes that the node has not accepted, oldest first. Some of them are current.
  private var unaccepted: [(connection: Connection, hello: Hello)] = []

  init(
    hello: Hello, node: Node, inbox: Inbox, lanes: Lanes, log: ThrottledLog, connections: ConnectionTable,
    faults: InjectedFaults?
  ) {
    self.hello = hello
    clusterID = node.settings.clusterID
    self.node = node
    self.inbox = inbox
    self.lanes = lanes
    self.log = log
    self.connections = connections
    self.faults = faults
  }

  /// Replaces the set of peers and closes the connections of the others, for the given reason.
  func follow(_ peers: [NodeID], reason: String) {
    for (gone, connection) in connections.peers where !peers.contains(gone.host) {
      log.unthrottled.info("closing a connection: \(reason)", metadata: ["peer": "\(gone)"])
      connections.end(number: connection)
    }
    for (connection, theirs) in unaccepted where !connection.isEnding && !peers.contains(theirs.node.host) {
      connections.end(connection)
    }
    self.peers = peers
  }

  /// Checks, after the TLS handshake, that the certificate belongs to a peer.
  func opened(_ connection: Connection) {
    guard connection.transport.isSecure else { return }
    guard case .node(let cluster, let id, let serial, _) = connection.transport.identity else {
      return reject(connection, "no node certificate")
    }
    guard cluster == clusterID else {
      return reject(connection, "the certificate is for cluster \(cluster)")
    }
    guard peers.contains(id) else { return rejectUnknownNode(id, connection) }
    if node.isRevoked(.certificate, serial: serial) {
      return reject(connection, "the certificate of \(id) was revoked")
    }
  }

  func takeFrames(_ connection: Connection) {
    while !connection.isEnding, !connection.isRejected, let frame = connection.transport.nextFrame() {
      do throws(DecodeError) {
        guard let kind = LinkFrame.kind(of: frame) else { throw .invalid("unknown frame kind") }
        try take(kind, LinkFrame.body(of: frame), connection)
      } catch { reject(connection, error.message) }
    }
  }

  private func take(_ kind: LinkFrame.Kind, _ body: UnsafeRawBufferPointer, _ connection: Connection)
    throws(DecodeError)
  {
    guard let peer = connection.peer else {
      guard kind == .hello else { throw .invalid("the first frame is not a hello") }
      let theirs = try Hello(decoding: body)
      if try !move(connection, of: theirs) { greet(theirs, connection) }
      return
    }
    switch kind {
    case .ping:
      if faults?.drops(from: peer) == true { return }
      [LinkFrame.Kind.pong.rawValue].withUnsafeBytes { connection.transport.sendFrame($0) }
    case .hello, .pong, .generation: throw .invalid("unexpected frame")
    case .payload, .part, .lastPart, .lane:
      guard let payload = try connection.peerReader.take(kind, body) else { return }
      if faults?.drops(from: peer) == true { return }
      if connection.peerReader.lane != lanes.own {
        return lanes.send(payload, from: peer, to: connection.peerReader.lane)
      }
      inbox.put(.received(from: peer, payload: payload))
    }
  }

  /// Passes a connection to the lane with the sender's number, for which most of its payloads are. The sender is waiting for
  /// the reply to its hello, so no bytes are in transit. Returns false if the connection stays here.
  private func move(_ connection: Connection, of theirs: Hello) throws(DecodeError) -> Bool {
    let lane = LaneID(index: theirs.node.lane.index % lanes.group.activeCount)
    guard lane != lanes.own, !connection.socket.isSending else { return false }
    guard connection.transport.nextFrame() == nil else { throw .invalid("a frame precedes the reply to the hello") }
    return connections.move(connection, to: lane, as: .peer(theirs))
  }

  func greet(_ theirs: Hello, _ connection: Connection) {
    do throws(DecodeError) { try accept(theirs, connection) } catch {
      reject(connection, error.message)
    }
  }

  private func accept(_ theirs: Hello, _ connection: Connection) throws(DecodeError) {
    guard theirs.cluster == hello.cluster else {
      throw .invalid("the peer belongs to cluster \(Hex.encode(theirs.cluster))")
    }
    guard theirs.to == hello.node else { throw .invalid("the peer expected \(theirs.to), but this is \(hello.node)") }
    guard peers.contains(theirs.node.host) else { return rejectUnknownNode(theirs.node.host, connection) }
    if case .node(_, let id, _, _) = connection.transport.identity, id != theirs.node.host {
      throw .invalid("the certificate is for \(id), but the hello is from \(theirs.node)")
    }
    if faults?.drops(from: theirs.node) == true { return }
    var hello = hello
    hello.versions = node.versionClaim
    // A rejected peer also gets the hello, from which it learns the reason.
    hello.encoded(to: theirs.node).withUnsafeBytes { connection.transport.sendFrame($0) }
    // A clone may belong to a copy of the cluster that has been upgraded since.
    if !hasRival(theirs) { inbox.put(.clusterVersionHeard(theirs.versions.finalized)) }
    if let conflict = hello.versions.conflict(withPeer: theirs.versions) {
      throw .invalid("\(theirs.node): \(conflict)")
    }
    connection.isOpened = true
    connection.peer = theirs.node
    if theirs.node.isHost {
      log.unthrottled.info(
        "a peer connected",
        metadata: ["peer": "\(theirs.node)", "boot": "\(theirs.boot)", "address": "\(theirs.address)"])
    }
    review(connection, theirs)
  }

  /// Returns whether the current connection of the hello's lane is that of another process.
  private func hasRival(_ theirs: Hello) -> Bool {
    guard connections.peers[theirs.node] != nil, let current = currentHellos[theirs.node] else { return false }
    return current.incarnation != theirs.incarnation || current.nonce != theirs.nonce
  }

  /// Follows the node's verdicts on new processes, and the ends of their rivals' connections. Call it after the node's turn.
  @inline(__always) func reviewUnaccepted() {
    guard !unaccepted.isEmpty else { return }
    for (connection, theirs) in exchange(&unaccepted, with: []) where !connection.isEnding && !connection.isRejected {
      review(connection, theirs)
    }
  }

  private func review(_ connection: Connection, _ theirs: Hello) {
    // The hellos of all lanes name the start of lane 0.
    let isAccepted = node.hasAccepted(theirs.nonce, of: theirs.node.host, theirs.incarnation)
    let becomesCurrent = connections.peers[theirs.node] != connection.number && (isAccepted || !hasRival(theirs))
    if becomesCurrent {
      connections.assign(connection, to: theirs.node)
      currentHellos[theirs.node] = theirs
      inbox.put(.clusterVersionHeard(theirs.versions.finalized))
    }
    if !isAccepted { unaccepted.append((connection, theirs)) }
    guard theirs.node.isHost, becomesCurrent || isAccepted else { return }
    lanes.runInAll { $0.greeted(by: theirs, isAccepted: isAccepted) }
  }

  /// Performs one of `NodeEffects.directReplies`. The payload is dropped unless this lane has such a connection.
  func replyDirectly(_ payload: [UInt8], to peer: NodeID) {
    let frame = [LinkFrame.Kind.pong.rawValue, UInt8(lanes.own.rawValue)] + payload
    for (connection, theirs) in unaccepted where theirs.node == peer && !connection.isEnding {
      frame.withUnsafeBytes { connection.transport.sendFrame($0) }
      connections.markDirty(connection)
    }
  }

  /// Rejects a node that is not a peer. It may have been declared lost and still consider itself a member.
  private func rejectUnknownNode(_ unknownNode: NodeID, _ connection: Connection) {
    guard !node.isRejected else { return reject(connection, "this node's data directory was rejected") }
    if node.appliedGeneration > .zero {
      [LinkFrame.Kind.generation.rawValue, node.appliedGeneration.rawValue].withUnsafeBytes {
        connection.transport.sendFrame($0)
      }
    }
    reject(connection, "\(unknownNode) is not in this node's directory")
  }

  private func reject(_ connection: Connection, _ reason: String) {
    rejected += 1
    connection.isRejected = true
    log.write(.warning, "rejected a peer connection", ["reason": "\(reason)"])
    connection.transport.finish()
    connections.markDirty(connection)
  }
}
