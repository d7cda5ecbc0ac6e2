import FSNode
import FSPrimitives
import FSServer

/// Keeps each SQL connection in the lane that `SessionPlacement` chooses, and its transactions in the one that `StorageLanes` does
/// (Docs/Decisions/0121, 0186 and 0374).
///
///     this lane       a round proposes the move ─► the session is between transactions, and calls `depart` ─► its fiber waits
///     next lane       `PostgreSQLHandler.install` ─► the fiber continues
///     storage lane    `SQLSessions.admit`, unless it is the same lane ─► the session uses this lane's node and engine
///
/// The session's state is on its fiber, so none of it is copied. A proposal lasts until the next round.
final class SessionMover {
  private let node: Node
  private let lanes: Lanes
  private let connections: ConnectionTable
  private let sql: SQLSessions
  private var lastRound = Instant.zero

  init(node: Node, lanes: Lanes, connections: ConnectionTable, sql: SQLSessions) {
    self.node = node
    self.lanes = lanes
    self.connections = connections
    self.sql = sql
  }

  /// Publishes this lane's utilization since the last round, and proposes moves. Call it once a second if there are several lanes.
  func runRound(utilizationPercent: Int, at now: Instant) {
    let slots = lanes.group.slots
    let average = (slots[lanes.own.index].utilizationPercent.load(ordering: .relaxed) + utilizationPercent) / 2
    slots[lanes.own.index].utilizationPercent.store(average, ordering: .relaxed)
    let since = exchange(&lastRound, with: now)
    guard sql.count(of: .connection) > 0 else { return }
    // In a fixed order, a session that cannot move would be chosen again in every round.
    let candidates = connections.clientConnections.filter { $0.postgreSQL?.hasSession == true }.shuffled()
    let loads = slots.map { slot -> SessionPlacement.LaneLoad? in
      guard slot.isServing.load(ordering: .relaxed) else { return nil }
      return .init(
        percent: slot.utilizationPercent.load(ordering: .relaxed), connections: slot.connectionCount,
        attracts: slot.attractsSessionsAt.load(ordering: .relaxed) <= now.nanoseconds)
    }
    var placement = SessionPlacement(
      own: lanes.own, mode: sql.shared.sessionLanes, loads: loads,
      activeCount: candidates.count { $0.lastReceived > since })
    var outdated = Set<LaneID>()
    for connection in candidates {
      guard let state = PostgreSQLConnection.of(connection), let fiber = state.fiber, let catalog = fiber.catalogName
      else {
        continue
      }
      fiber.withdrawMove()
      let hasGroups = sql.storageLanes.hasGroups(catalog: catalog)
      let followsCatalog = fiber.catalogAffinity.review(databaseHasGroups: hasGroups, at: now)
      let storageLane = followsCatalog ? sql.storageLanes.lane(forCatalog: catalog) : nil
      let isActive = connection.lastReceived > since
      let destination =
        followsCatalog
        ? placement.takeDestination(leader: node.servingLane(ofTable: catalog), isActive: isActive)
        : placement.takeDestinationWithoutAffinity(isActive: isActive)
      if let lane = destination {
        // A policy from before the login may lack the session's role or token, and the lane would then end the session.
        if slots[lane.index].policyReadAt.load(ordering: .relaxed) >= state.loggedInAt.nanoseconds {
          fiber.propose(SessionMove(storageLane: storageLane ?? lane) { [self] in depart(connection, to: lane) })
          continue
        }
        outdated.insert(lane)
      }
      if case let lane = storageLane ?? lanes.own, lane != fiber.storageLane {
        fiber.propose(SessionMove(storageLane: lane))
      }
    }
    for (lane, time) in placement.pauses {
      _ = slots[lane.index].attractsSessionsAt.max((now + time).nanoseconds, ordering: .relaxed)
    }
    for lane in outdated {
      lanes.run(in: lane) { _ = $0.clients.access.lease.isConfirmed(since: now, at: $0.clients.now) }
    }
  }

  /// Returns false if the session has to stay for now.
  private func depart(_ connection: Connection, to lane: LaneID) -> Bool {
    guard let state = PostgreSQLConnection.of(connection), let fiber = state.fiber,
      connections.moveClient(connection, to: lane, as: .session(state))
    else { return false }
    sql.release(fiber)
    return true
  }
}
