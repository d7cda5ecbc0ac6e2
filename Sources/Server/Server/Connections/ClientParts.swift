import FSNode
import FSRing
import FSSQLCatalog
import FSTransport
import Logging

/// What `Clients` and its handlers need from the rest of their lane.
struct ClientParts {
  let ring: Ring
  let node: Node
  let inbox: Inbox
  let lanes: Lanes
  let log: Logger
  let limits: EdgeLimits
  /// The TLS context for new connections. Nil with `insecure`.
  let context: TLSContext?
  let scratch: TransportScratch
  let responder: Responder
  let authenticator: Authenticator
  /// This node's reply to the hello of a peer.
  let hello: Hello
  let sql: LaneSQL
  /// The directory given by the setting `ca`.
  let authorities: String
  /// Nil in benchmarks, which have no certificate files.
  let certificates: Certificates?
  /// Nil unless the setting `otlp-endpoint` is given.
  let tracing: Tracing?
  /// Nil unless the setting `faults` is on.
  let faults: InjectedFaults?
}

extension Clients {
  /// For benchmarks: the connections of a node with one lane and no `Server`. No SQL session runs, so `policy` applies for ever.
  package convenience init(
    ring: Ring, node: Node, inbox: Inbox, log: Logger, context: TLSContext?, responder: Responder,
    authenticator: Authenticator, hello: Hello, policy: AccessPolicy, sql provider: any SQLProvider.Type
  ) throws(SystemError) {
    let limits = EdgeLimits()
    let me = node.settings.me.node
    let auditQueue = AuditQueue(directory: nil)
    let group = try LaneGroup(
      count: 1, activeCount: 1, eventLog: EventLog(), auditQueue: auditQueue,
      sql: provider.init(SQLSettings(limits: limits), auditQueue: auditQueue))
    let lanes = Lanes(me.lane, in: group, ring: ring, inbox: inbox, queuedBytesMax: 0)
    let sql = group.sql.makeLane(ring: ring, inbox: inbox, node: node, lanes: lanes, tracing: nil, log: log)
    self.init(
      ClientParts(
        ring: ring, node: node, inbox: inbox, lanes: lanes, log: log, limits: limits, context: context,
        scratch: TransportScratch(), responder: responder, authenticator: authenticator, hello: hello, sql: sql,
        authorities: "", certificates: nil, tracing: nil, faults: nil))
    access.lease.install(policy, readAt: .never)
  }
}
