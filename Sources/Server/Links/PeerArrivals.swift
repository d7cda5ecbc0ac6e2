import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSRing
import FSTransport

/// The incoming links from other nodes. They deliver payloads; only hellos and pongs are sent back.
///
/// A peer is authenticated by its certificate, whose URI names the cluster and the node and which Transport verifies
/// against the node CA. Its hello must match. The node directory, which can change, determines which nodes are peers. A
/// new link from a lane replaces the previous one, which is closed.
package final class PeerArrivals {
  private let hello: Hello
  private let clusterID: String
  private var peers: [NodeID]
  private let node: Node
  private let inbox: Inbox
  /// The number of each peer's current connection.
  private var currentConnections: [NodeID: UInt64] = [:]
  private(set) var rejected: UInt64 = 0
  private(set) var payloads: UInt64 = 0
  /// Receives each hello of a lane 0 that has passed all checks. Set by the server.
  var greeted: (Hello) -> Void = { _ in }

  package init(hello: Hello, clusterID: String, peers: [NodeID], node: Node, inbox: Inbox) {
    self.hello = hello
    self.clusterID = clusterID
    self.peers = peers
    self.node = node
    self.inbox = inbox
  }

  var count: Int { currentConnections.count }

  /// Replaces the set of peers and closes the connections of removed ones.
  func follow(_ peers: [NodeID], _ clients: Clients) {
    for (gone, connection) in currentConnections where !peers.contains(gone.host) {
      clients.log.info("closing a connection: the peer was removed from the cluster", metadata: ["peer": "\(gone)"])
      clients.endConnection(connection)
    }
    self.peers = peers
  }

  /// Checks, after the TLS handshake, that the certificate belongs to a peer.
  func opened(_ connection: Connection, _ clients: Clients) {
    guard connection.transport.isSecure else { return }
    guard case .node(let cluster, let id, let serial, _) = connection.transport.identity else {
      return reject(connection, clients, "no node certificate")
    }
    guard cluster == clusterID else {
      return reject(connection, clients, "the certificate is for cluster \(cluster)")
    }
    guard peers.contains(id) else { return rejectUnknownNode(id, connection, clients) }
    if node.isRevoked(.certificate, serial: serial) {
      return reject(connection, clients, "the certificate of \(id) was revoked")
    }
  }

  func takeFrames(_ connection: Connection, _ clients: Clients) {
    while !connection.isEnding, !connection.isRejected, let frame = connection.transport.nextFrame() {
      do throws(DecodeError) {
        guard let kind = LinkFrame.kind(of: frame) else { throw .invalid("unknown frame kind") }
        try take(kind, LinkFrame.body(of: frame), connection, clients)
      } catch { reject(connection, clients, error.message) }
    }
  }

  private func take(
    _ kind: LinkFrame.Kind, _ body: UnsafeRawBufferPointer, _ connection: Connection, _ clients: Clients
  ) throws(DecodeError) {
    guard let peer = connection.peer else {
      guard kind == .hello else { throw .invalid("the first frame is not a hello") }
      let theirs = try Hello(decoding: body)
      if try !move(connection, of: theirs, clients) { greet(theirs, connection, clients) }
      return
    }
    switch kind {
    case .ping:
      if clients.faults?.drops(from: peer) == true { return }
      [LinkFrame.Kind.pong.rawValue].withUnsafeBytes { connection.transport.sendFrame($0) }
    case .hello, .pong, .generation: throw .invalid("unexpected frame")
    case .payload, .part, .lastPart, .lane:
      guard let payload = try connection.peerReader.take(kind, body) else { return }
      if clients.faults?.drops(from: peer) == true { return }
      payloads += 1
      if let lanes = clients.lanes, connection.peerReader.lane != lanes.own {
        return lanes.send(payload, from: peer, to: connection.peerReader.lane)
      }
      inbox.put(.received(from: peer, payload: payload))
    }
  }

  /// Passes a connection to the lane with the sender's number, for which most of its payloads are. The sender is waiting for
  /// the reply to its hello, so no bytes are in transit. Returns false if the connection stays here.
  private func move(_ connection: Connection, of theirs: Hello, _ clients: Clients) throws(DecodeError) -> Bool {
    guard let lanes = clients.lanes, case let lane = LaneID(index: theirs.node.lane.index % lanes.group.activeCount),
      lane != lanes.own, !connection.socket.isSending
    else { return false }
    guard connection.transport.nextFrame() == nil else { throw .invalid("a frame precedes the reply to the hello") }
    guard let descriptor = Sockets.duplicate(connection.socket.descriptor) else { return false }
    connection.move = MovedConnection(
      lane: lane, descriptor: descriptor, transport: connection.transport, hello: theirs)
    clients.end(connection)
    return true
  }

  func greet(_ theirs: Hello, _ connection: Connection, _ clients: Clients) {
    do throws(DecodeError) { try accept(theirs, connection, clients) } catch {
      reject(connection, clients, error.message)
    }
  }

  private func accept(_ theirs: Hello, _ connection: Connection, _ clients: Clients) throws(DecodeError) {
    guard theirs.cluster == hello.cluster else {
      throw .invalid("the peer belongs to cluster \(Hex.encode(theirs.cluster))")
    }
    guard theirs.to == hello.node else { throw .invalid("the peer expected \(theirs.to), but this is \(hello.node)") }
    guard peers.contains(theirs.node.host) else { return rejectUnknownNode(theirs.node.host, connection, clients) }
    if case .node(_, let id, _, _) = connection.transport.identity, id != theirs.node.host {
      throw .invalid("the certificate is for \(id), but the hello is from \(theirs.node)")
    }
    if clients.faults?.drops(from: theirs.node) == true { return }
    var hello = hello
    hello.versions = node.versionClaim
    // A rejected peer also gets the hello, from which it learns the reason.
    hello.encoded(to: theirs.node).withUnsafeBytes { connection.transport.sendFrame($0) }
    inbox.put(.clusterVersionHeard(theirs.versions.finalized))
    if let conflict = hello.versions.conflict(withPeer: theirs.versions) {
      throw .invalid("\(theirs.node): \(conflict)")
    }
    connection.isOpened = true
    connection.peer = theirs.node
    if let older = currentConnections.updateValue(connection.number, forKey: theirs.node) {
      clients.endConnection(older)
    }
    guard theirs.node.isHost else { return }
    clients.log.info("a peer connected", metadata: ["peer": "\(theirs.node)", "boot": "\(theirs.boot)"])
    greeted(theirs)
  }

  func ended(_ peer: NodeID, _ connection: UInt64) {
    if currentConnections[peer] == connection { currentConnections[peer] = nil }
  }

  /// Rejects a node that is not a peer. It may have been declared lost and still consider itself a member.
  private func rejectUnknownNode(_ unknownNode: NodeID, _ connection: Connection, _ clients: Clients) {
    if node.appliedGeneration > .zero {
      [LinkFrame.Kind.generation.rawValue, node.appliedGeneration.rawValue].withUnsafeBytes {
        connection.transport.sendFrame($0)
      }
    }
    reject(connection, clients, "\(unknownNode) is not in this node's directory")
  }

  private func reject(_ connection: Connection, _ clients: Clients, _ reason: String) {
    rejected += 1
    connection.isRejected = true
    clients.logThrottled(.warning, "rejected a peer connection", ["reason": "\(reason)"])
    connection.transport.finish()
    clients.markDirty(connection)
  }
}

extension Clients {
  /// Closes the connection with this number, if it is still open.
  func endConnection(_ number: UInt64) {
    for case let connection? in connections where connection.number == number { end(connection) }
  }
}
