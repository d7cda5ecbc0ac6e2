import FSAPI
import FSTables
import FSTransport

/// The credentials that accepted connections are checked against: this cluster's, and those of a linked cluster.
final class ClientTrust {
  private let log: ThrottledLog
  private let connections: ConnectionTable
  let authenticator: Authenticator
  /// The TLS context for new connections. Nil with `insecure`.
  private(set) var context: TLSContext?
  /// The other datacenter, whose credentials are accepted too.
  private(set) var linkedCluster: LinkRecord.Peer?

  init(log: ThrottledLog, connections: ConnectionTable, authenticator: Authenticator, context: TLSContext?) {
    self.log = log
    self.connections = connections
    self.authenticator = authenticator
    self.context = context
  }

  /// Switches to reloaded credentials. Tokens are verified again, and connections whose certificate came from a CA that
  /// is no longer trusted are closed. Doing this here keeps both checks off the request path.
  func install(_ credentials: NodeCredentials) {
    context = credentials.server
    addLinkedCluster(to: credentials)
    authenticator.install(credentials.verifier)
    for case let connection? in connections.slots where !connection.isEnding {
      connection.cachedToken = Authenticator.CachedToken()
      guard let context, !connection.transport.install(context) else { continue }
      log.write(
        .info, "closed a connection: the CA of its certificate is no longer trusted",
        ["peer": connection.peer.map { "\($0)" } ?? "client"])
      connections.end(connection)
    }
  }

  /// Accepts the nodes and the clients of the linked cluster, and no longer those of an earlier one.
  func link(_ peer: LinkRecord.Peer?, credentials: NodeCredentials) {
    linkedCluster = peer
    install(credentials)
  }

  /// Adds the linked cluster's CAs to new credentials. They were validated before they entered the catalog.
  private func addLinkedCluster(to credentials: NodeCredentials) {
    let authorities = linkedCluster.map { peer in
      (nodes: PEMSource.text(Array(peer.nodeAuthority.utf8)), clients: PEMSource.text(Array(peer.clientAuthority.utf8)))
    }
    credentials.server?.trustLinkedCluster(nodeAuthority: authorities?.nodes, clientAuthority: authorities?.clients)
    authenticator.linked = linkedCluster.flatMap { peer in
      authorities.flatMap { try? TokenVerifier(authority: $0.clients, cluster: peer.clusterID) }
    }
  }
}
