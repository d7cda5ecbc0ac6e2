import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSTransport

/// The incoming links from other nodes. They deliver payloads; only hellos and pongs are sent back.
///
/// A peer is authenticated by its certificate, whose URI names the cluster and the node and which Transport verifies
/// against the node CA. Its hello must match. The node directory, which can change, determines which nodes are peers. A
/// new link from a lane replaces the previous one, which is closed.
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

  /// Replaces the set of peers and closes the connections of removed ones.
  func follow(_ peers: [NodeID]) {
    for (gone, connection) in connections.peers where !peers.contains(gone.host) {
      log.unthrottled.info("closing a connection: the peer was removed from the cluster", metadata: ["peer": "\(gone)"])
      connections.end(number: connection)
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
    inbox.put(.clusterVersionHeard(theirs.versions.finalized))
    if let conflict = hello.versions.conflict(withPeer: theirs.versions) {
      throw .invalid("\(theirs.node): \(conflict)")
    }
    connection.isOpened = true
    connections.assign(connection, to: theirs.node)
    guard theirs.node.isHost else { return }
    log.unthrottled.info("a peer connected", metadata: ["peer": "\(theirs.node)", "boot": "\(theirs.boot)"])
    lanes.runInAll { $0.greeted(by: theirs) }
  }

  /// Rejects a node that is not a peer. It may have been declared lost and still consider itself a member.
  private func rejectUnknownNode(_ unknownNode: NodeID, _ connection: Connection) {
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
