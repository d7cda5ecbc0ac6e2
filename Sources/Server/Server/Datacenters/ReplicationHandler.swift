import FSAPI
import FSEncoding
import FSNode
import FSTransport

/// Serves the requests about a link that do not come from an ordinary client: those with a link token, and those of the linked
/// cluster's nodes.
final class ReplicationHandler {
  private let node: Node
  private let clock: TurnClock
  private let authenticator: Authenticator
  private let authorizer: RequestAuthorizer
  private let replies: ReplyWriter
  private let submitter: RequestSubmitter
  /// Nil in benchmarks, which have no certificate files.
  private let certificates: Certificates?

  init(
    node: Node, clock: TurnClock, authenticator: Authenticator, authorizer: RequestAuthorizer, replies: ReplyWriter,
    submitter: RequestSubmitter, certificates: Certificates?
  ) {
    self.node = node
    self.clock = clock
    self.authenticator = authenticator
    self.authorizer = authorizer
    self.replies = replies
    self.submitter = submitter
    self.certificates = certificates
  }

  /// Serves such a request. Returns false if this is not one, in which case `rejection` applies.
  @inline(never)
  func serve(
    _ rejection: Problem, _ view: RequestView, _ handle: StreamHandle, _ connection: Connection,
    _ session: ServerSession
  ) -> Bool {
    let head = RequestHead(view)
    let target = Target(view.path)
    guard !CallFraming.isCall(view), target.count == 3, target[0].equals("v1"), target[1].equals("replication") else {
      return false
    }
    let token = authenticator.restrictedToken(rejection, connection.cachedToken).flatMap { $0.isForLinking ? $0 : nil }
    do throws(Problem) {
      let operation: Operation
      switch (head.method, target[2].text, token) {
      case (.post, "peer", nil), (.post, "lease", nil):
        guard authenticator.isLinkedNode(connection.transport.identity, now: clock.wallSeconds) else { return false }
        guard connection.isAdmitted || authorizer.admit(view, handle, connection, session) else { return true }
        operation = target[2].equals("peer") ? .link(.peer(Array(head.body))) : .lease(try FailoverRoutes.renewal(head))
      case (.get, "identity", .some):
        describeIdentity(to: handle, session)
        return true
      case (.post, "standby", let token?):
        let standby = try ReplicationRoutes.link(head, target)
        operation = .link(.attach(standby.peer, token: token.serial, standbyVersion: standby.version))
      case (.post, "primary", .some): operation = .link(try ReplicationRoutes.follow(head, target, hasLinkToken: true))
      default: return false
      }
      if let problem = Router.checkHeaders(head) { throw problem }
      submitter.submit(operation, head, view.startedAt, handle, connection, session)
    } catch { replies.respond(error, to: handle, session) }
    return true
  }

  /// Serves `GET /v1/replication/identity`: what another cluster needs in order to reach and to trust this one.
  func describeIdentity(to handle: StreamHandle, _ session: ServerSession) {
    guard let credentials = certificates?.current, credentials.server != nil else {
      return replies.respond(
        Problem(.conflict, "A cluster without TLS cannot be linked. Remove `insecure`."), to: handle, session)
    }
    let files = credentials.files
    var json = JSONObjectWriter()
    json.add("cluster_id", node.settings.clusterID)
    json.add("cluster_version", node.versionClaim.finalized.description)
    json.add("endpoints", replies.http.addresses.map(\.address).joined(separator: ","))
    for (name, source) in [("nodes_authority", files.nodeAuthority), ("clients_authority", files.clientAuthority)] {
      json.add(name, String(decoding: (try? Certificate.publicPEM(of: source)) ?? [], as: UTF8.self))
    }
    replies.respond(Reply(outcome: .result, body: json.finish()), to: handle, session)
  }

  /// Rejects `fs-read: linearizable` unless this cluster is the primary, because the other one may have later writes.
  @inline(never) func standbyRejection(ofRead read: UnsafeRawBufferPointer) -> Problem? {
    node.rejectsClientWrites && read.equals("linearizable")
      ? .standby(node.catalog.link, rejects: "linearizable reads") : nil
  }
}
