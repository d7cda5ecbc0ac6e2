import FSAPI
import FSTransport

extension Clients {
  /// Switches to reloaded credentials. Tokens are verified again, and connections whose certificate came from a CA that
  /// is no longer trusted are closed. Doing this here keeps both checks off the request path.
  func adopt(_ credentials: NodeCredentials) {
    context = credentials.server
    addLinkedCluster(to: credentials)
    authenticator.adopt(credentials.verifier)
    for case let connection? in connections where !connection.isEnding {
      connection.cachedToken = Authenticator.CachedToken()
      guard let context, !connection.transport.adopt(context) else { continue }
      logThrottled(
        .info, "closed a connection: the CA of its certificate is no longer trusted",
        ["peer": connection.peer.map { "\($0)" } ?? "client"])
      end(connection)
    }
  }

  /// Serves `/v1/certificates`, which concerns only this node and needs no quorum.
  @inline(never)
  func serveCertificates(
    _ view: RequestView, _ handle: StreamHandle, _ connection: Connection, _ session: ServerSession
  ) {
    let head = RequestHead(view)
    guard head.method == .put else {
      return serveInFirstLane(handle, connection) { (server, _) throws(Problem) in
        Reply(outcome: .result, body: try server.certificates.describe())
      }
    }
    do throws(Problem) {
      let fields = try FlatObject(
        head.body, names: ["certificate", "nodes_authority", "clients_authority", "signature"])
      guard let signature = fields["signature"] else { throw Problem(.invalidArgument, "`signature` is required.") }
      func bytes(_ name: String) -> [UInt8]? { fields[name].map { Array($0.utf8) } }
      let update = CertificateUpdate(
        certificate: bytes("certificate"), nodeAuthority: bytes("nodes_authority"),
        clientAuthority: bytes("clients_authority"))
      serveInFirstLane(handle, connection) { (server, request) throws(Problem) in
        try server.certificates.install(update, signature: signature, for: request)
        return nil
      }
    } catch { respond(error, to: handle, session) }
  }
}
