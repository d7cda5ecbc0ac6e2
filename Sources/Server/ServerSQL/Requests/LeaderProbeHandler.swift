import FSAPI
import FSNode
import FSPrimitives
import FSSQLCatalog
import FSSQLSession
import FSServer
import FSTables
import FSTransport

/// Serves `GET /leaderz`, with which a proxy finds the node that leads a database (Docs/Decisions/0201).
///
/// Only the default database's catalog knows the other databases, and a node to which the proxy sends no session would never read it.
/// The handler therefore refreshes the lane's copy itself. The probe needs no credentials, so a lane does that at most once a second.
final class LeaderProbeHandler {
  private static let refreshInterval = Nanoseconds.seconds(1)

  private let node: Node
  private let lanes: Lanes
  private let clock: TurnClock
  private let sql: SQLSessions
  /// `never` while a refresh is in progress.
  private var nextRefreshAt = Instant.zero

  init(node: Node, lanes: Lanes, clock: TurnClock, sql: SQLSessions) {
    self.node = node
    self.lanes = lanes
    self.clock = clock
    self.sql = sql
  }

  /// `name` is nil for the default database.
  @inline(never) func serve(database name: String?, _ handle: StreamHandle, _ connection: Connection) {
    let request = PendingRequest(handle, of: connection, at: clock.now)
    guard let name, name != DatabaseDescriptor.standard.name else {
      return lanes.respond(reply(for: .standard), to: request)
    }
    // A probe waits only for a name that is unknown, so that an outage of the default database does not fail the others.
    let isKnown = database(named: name) != nil
    let isRefreshing = refresh { [self] in
      if !isKnown { lanes.respond(reply(for: database(named: name)), to: request) }
    }
    if isKnown || !isRefreshing { lanes.respond(reply(for: database(named: name)), to: request) }
  }

  private func database(named name: String) -> DatabaseDescriptor? {
    StorageNames(cachedIn: sql.engine).catalog(of: .standard).database(named: name)
  }

  /// Returns false, and does not call `done`, if no refresh is due or possible.
  private func refresh(then done: @escaping () -> Void) -> Bool {
    guard clock.now >= nextRefreshAt else { return false }
    nextRefreshAt = .never
    let hasStarted = sql.call(for: .task("leader probe")) { fiber, engine in
      let session = SQLSessions.systemSession(on: fiber, engine)
      _ = StorageNames(refreshingIn: session).catalog(of: .standard)
      return Reply(outcome: .done)
    } then: { [self] _ in
      nextRefreshAt = clock.now + Self.refreshInterval
      done()
    }
    if !hasStarted { nextRefreshAt = clock.now + Self.refreshInterval }
    return hasStarted
  }

  /// A database that does not exist gets the same reply as one that another node leads.
  private func reply(for database: DatabaseDescriptor?) -> Reply {
    guard let database, leads(database) else {
      return Reply(Problem(.notReady, "The node does not lead this database."))
    }
    return Reply(outcome: .text, body: Array("leader\n".utf8))
  }

  /// A database has no shard until its first object is created. Until then, the leader of the system shard counts as its leader.
  private func leads(_ database: DatabaseDescriptor) -> Bool {
    guard let table = node.table(named: database.catalogName) else {
      return node.leader?.host == node.settings.me.node.host
    }
    return node.view(of: node.catalog.firstShard(of: table.id))?.leader?.host == node.settings.me.node.host
  }
}
