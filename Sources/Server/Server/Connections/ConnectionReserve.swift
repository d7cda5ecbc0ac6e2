import FSAPI
import FSPrimitives
import FSTransport

/// The connections that were accepted beyond the limits for clients, so that probes, peers and operators get through.
///
/// The purpose of a connection is unknown until its first request, so anyone gets in. A peer leaves the reserve with
/// its hello. A client leaves it with its next request once there is capacity; until then a data request is rejected
/// and closes the connection.
///
/// While the reserve is full, the node accepts nothing. New connections wait in the kernel's backlog, in order, and
/// those in the reserve that have had their turn are evicted. Clients that reconnect in a loop can therefore delay a
/// probe, but cannot displace it. See Docs/Decisions/0045.
package struct ConnectionReserve {
  private let capacity: Int
  /// May still contain connections that have turned out to be peers.
  private var connections: [Connection] = []

  /// How long a connection is safe from eviction: before its first byte, after its latest bytes, and in total.
  static let silentTime = Nanoseconds.milliseconds(250)
  private static let idleTime = Nanoseconds.milliseconds(500)
  private static let totalTime = Nanoseconds.seconds(2)

  /// As with PostgreSQL's `superuser_reserved_connections`.
  static let superuserSessionsMax = 3

  init(capacity: Int) { self.capacity = capacity }

  var count: Int { connections.count { $0.peer == nil } }
  var isFull: Bool { count >= capacity }

  /// Whether another operator request may start. Such a request protects its connection from eviction for as long as it
  /// waits, so half of the reserve is left to probes and peers.
  var admitsOperatorRequest: Bool { connections.count(where: \.awaitsReply) <= capacity / 2 }

  /// Whether another superuser may start an SQL session, which then stays in the reserve until it ends.
  package var admitsSuperuserSession: Bool {
    admitsOperatorRequest && connections.count { $0.postgreSQL?.hasSession == true } < Self.superuserSessionsMax
  }

  mutating func add(_ connection: Connection) {
    connection.isInReserve = true
    connections.append(connection)
  }

  mutating func remove(_ connection: Connection) {
    connection.isInReserve = false
    connections.removeAll { $0 === connection }
  }

  /// Returns the connections that have had their turn. Idle ones are spared while there are silent ones to evict, so
  /// that a slow probe keeps its full time.
  func evictable(at now: Instant) -> [Connection] {
    let open = connections.filter { $0.peer == nil && !$0.isEnding }
    // A request whose body never arrives is not subject to `admitsOperatorRequest`, so the limit applies here too.
    let unprotected = Array(open.filter(\.awaitsReply).dropFirst(capacity / 2))
    let candidates: [Connection] = open.filter { !$0.awaitsReply } + unprotected
    let idleMax = candidates.contains(where: \.isSilent) ? Self.totalTime : Self.idleTime
    return candidates.filter {
      now - $0.lastReceived >= ($0.isSilent ? Self.silentTime : idleMax) || now - $0.acceptedAt >= Self.totalTime
    }
  }

  /// Returns whether a request is about the cluster rather than its data. Watches are not, because they never end. A
  /// superuser's SQL is served too, because that is how sessions are ended and users are locked out.
  static func serves(_ view: RequestView, isSuperuser: Bool) -> Bool {
    if CallFraming.hasCallType(view) { return view.path.starts(with: "/filestore.v1.Cluster/") }
    switch Router.route(RequestHead(view)) {
    case .operation(let operation): return serves(operation)
    case .probe, .certificates, .encryption, .linkIdentity, .faults, .diagnostics, .warnings, .check(.lastResult):
      return true
    case .confirmClock: return true
    case .sql, .access: return isSuperuser
    case .stream, .watchShards, .feed, .watch, .openAPI, .profile, .restore, .restoreStorage, .check, .rejected:
      return false
    }
  }

  private static func serves(_ operation: Operation) -> Bool {
    switch operation {
    case .clusterStatus, .nodesStatus, .listShards, .listJobs, .job, .transferLeadership, .setNode, .removeNode,
      .changeMembers, .recover, .revoke, .listTables, .listSnapshots, .releaseSnapshot, .diagnostics:
      true
    case .transaction(let call): call.action == .list
    case .scan(let query): query.table == "fs_nodes"
    default: false
    }
  }
}

extension Connection {
  fileprivate var isSilent: Bool { lastReceived == acceptedAt }
  fileprivate var awaitsReply: Bool { isAuthenticated && openStreams > 0 }
}
