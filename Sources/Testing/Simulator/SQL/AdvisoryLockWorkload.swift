import FSNode
import FSPrimitives
import FSSQLTypes

/// Takes advisory locks of both levels and modes, and checks that none is held twice.
///
/// After a fault, a client can believe in a lock that it has lost, but its next commit must then fail. A successful commit thus
/// proves a *tenure*: the client held the lock from the reply that granted it until it sent the commit. Two conflicting tenures
/// must not overlap.
final class AdvisoryLockWorkload {
  private struct Tenure {
    let key: UInt64
    let isShared: Bool
    let period: Range<Instant>
    let statement: String
  }

  private unowned let clients: SQLClients
  private var tenures: [Tenure] = []

  /// The time of a lane's lease in runs with this focus. It is short, so that leases often expire.
  static let leaseTime = Nanoseconds.milliseconds(1_600)
  private static let keys: UInt64 = 2

  init(_ clients: SQLClients) { self.clients = clients }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func act(_ connection: SQLConnection) throws(SQLError) {
    do throws(SQLError) {
      try holdLock(connection) { () throws(SQLError) in
        if clients.focus == .advisory, below(12) == 0 { disturbHolder(connection) }
        connection.sleep(.milliseconds(below(80)))
      }
    } catch {
      // Ending the session releases what it may still hold.
      connection.terminate()
      if error.state != .connectionFailure { throw error }
    }
  }

  /// Runs `body` under a lock, unless an attempt without a wait fails. With a session-level lock, `body` runs outside a transaction.
  func holdLock(_ connection: SQLConnection, isForSession: Bool? = nil, _ body: () throws(SQLError) -> Void)
    throws(SQLError)
  {
    let key = below(Self.keys)
    let isShared = below(3) == 0
    let isForSession = isForSession ?? (below(3) != 0)
    let waits = below(3) != 0
    let ending = "lock\(isShared ? "_shared" : "")(\(key))"
    let statement = "select pg_\(waits ? "" : "try_")advisory_\(isForSession ? "" : "xact_")\(ending)"
    let reply = try connection.query(isForSession ? statement : "begin; " + statement)
    guard waits || reply == [["true"]] else {
      try connection.query("rollback")
      return
    }
    let start = world.now
    try body()
    let end = world.now
    try connection.query(isForSession ? "select 1" : "commit")
    add(Tenure(key: key, isShared: isShared, period: start..<end, statement: statement))
    if isForSession, try connection.query("select pg_advisory_un\(ending)") != [["true"]] {
      world.fail("a session keeps its advisory lock", statement)
    }
  }

  /// Pauses or isolates the holder's node for less or more than its lease.
  private func disturbHolder(_ connection: SQLConnection) {
    let victim = Victim.node(connection.machine.index)
    let time = Nanoseconds(Self.leaseTime.rawValue / 2 + below(2 * Self.leaseTime.rawValue))
    world.inject(below(3) == 0 ? .pause(victim, time) : .isolate(victim, time))
    connection.sleep(below(2) == 0 ? time : Nanoseconds(Self.leaseTime.rawValue * 2 / 3))
  }

  private func add(_ new: Tenure) {
    world.counters.count(.advisoryLockHeld)
    for old in tenures where old.key == new.key && !(old.isShared && new.isShared) && old.period.overlaps(new.period) {
      world.fail(
        "no advisory lock is held twice", "\(old.statement) in \(old.period), \(new.statement) in \(new.period)")
    }
    tenures.append(new)
  }

  /// Returns only once every lock of an ended session or process has been released.
  func checkAtTheEnd(_ connection: SQLConnection) throws(SQLError) {
    guard !tenures.isEmpty else { return }
    for key in 0..<Self.keys { try connection.query("select pg_advisory_xact_lock(\(key))") }
  }
}
