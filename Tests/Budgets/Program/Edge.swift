import FSNode
import FSPrimitives
import FSRing
import FSSQLCatalog
import FSServer
import FSServerSQL
import FSTransport
import Logging

/// The client-facing edge of a `Trio`'s leader, assembled as in `Boot`, with a copy of the `Server` loop.
final class Edge {
  private let trio: Trio
  private let leader: Machine
  private let ring: Ring
  private let inbox = Inbox()
  private let clients: Clients
  private var events: [NodeEvent] = []
  private var sleepsUntil = Instant.zero

  /// If `context` is nil, connections are unencrypted.
  init(_ trio: Trio, context: TLSContext?) {
    self.trio = trio
    leader = trio.leader
    ring = mustSucceed("io_uring") { () throws(RingError) in try Ring(entries: 64) }
    ring.provideReceiveBuffers()
    let verifier = mustSucceed("the authority") { () throws(TLSError) in
      try TokenVerifier(authority: .text(Credential.authority), cluster: Trio.clusterID)
    }
    let hello = Hello(
      cluster: Array(1...16), node: leader.id, to: leader.id, incarnation: Incarnation(17), boot: 1, nonce: 1)
    let log = Logger(label: "budgets") { _ in SwiftLogNoOpLogHandler() }
    clients = mustSucceed("the connections") { [ring, inbox, node = leader.node] () throws(SystemError) in
      try Clients(
        ring: ring, node: node, inbox: inbox, log: log, context: context,
        responder: Responder(prefix: "n1-1", addresses: []),
        authenticator: Authenticator(verifier, node: node), hello: hello, policy: Self.policy,
        sql: SharedSessionState.self)
    }
  }

  /// The token's user is not a superuser, so the budgets include the check of its privileges.
  private static var policy: AccessPolicy {
    let memberships = ["pg_read_all_data", "pg_write_all_data"].map {
      #"{"role":"\#($0)","grantor":"admin","isAdministrator":false}"#
    }
    let role = """
      {"role":{"name":"writer","incarnation":1,"isSuperuser":false,"inherits":true,"createsRoles":false,\
      "createsDatabases":false,"canLogIn":true,"memberships":[\(memberships.joined(separator: ","))]}}
      """
    return mustSucceed("the policy") { try AccessPolicy(rows: [("role/writer", Array(role.utf8)), ("version", [1])]) }
  }

  func accept(_ descriptor: Int32) {
    clients.beginTurn(trio.nextTime())
    clients.followNode()
    clients.accepted(descriptor)
  }

  /// Runs one turn of `Server.run`, without files and peer links. It polls for completions instead of sleeping.
  func turn() {
    let completions = ring.wait(until: .zero)
    let now = trio.nextTime()
    clients.beginTurn(now)
    for completion in completions { complete(completion) }
    clients.sweep()
    if leader.node.isTickDue(at: now) { step(.tick, now) }
    while clients.hasQueuedInput { clients.handleQueuedInput() }
    inbox.take(into: &events)
    for event in events { step(event, now) }
    events.removeAll(keepingCapacity: true)
    step(.turnEnded, now)
    for (id, reply) in leader.effects.replies { clients.reply(id, reply) }
    leader.effects.replies.removeAll(keepingCapacity: true)
    clients.followNode()
    clients.flush()
    sleepsUntil = min(leader.node.nextDeadline, clients.nextDeadline)
  }

  private func step(_ event: NodeEvent, _ now: Instant) { leader.node.step(event, at: now, into: &leader.effects) }

  private func complete(_ completion: Completion) {
    let index = Token.index(of: completion.token)
    switch Token.kind(of: completion.token) {
    case .receive: clients.received(index, completion)
    case .send: clients.sent(index, completion.result)
    default: fatalError("only a socket's completions come here")
    }
  }
}
