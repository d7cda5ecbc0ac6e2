import FSAPI
import FSNode
import FSPrimitives
import FSRaft
import FSSQLTypes
import FSTables

/// Holds transaction-level advisory locks while the leader of their shard changes, and while the holder's node is cut off.
///
/// No row version protects such a lock, so only the rules of reclaiming keep two holders from both committing. `AdvisoryLockWorkload`
/// checks that.
final class ReclaimWorkload {
  private unowned let clients: SQLClients
  private let locks: AdvisoryLockWorkload
  /// One holder at a time causes faults, so that the others can take its lock.
  private var isDisturbing = false

  /// Longer than an election and the hold after it, but shorter than the silence that a leader allows by default.
  private static let shortOutage = Nanoseconds.milliseconds(1_300)
  private static let longOutage = Nanoseconds.milliseconds(3_300)

  init(_ clients: SQLClients, locks: AdvisoryLockWorkload) {
    self.clients = clients
    self.locks = locks
  }

  private var world: Simulation { clients.world }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func act(_ connection: SQLConnection) throws(SQLError) {
    try locks.holdLock(connection, isForSession: false) { () throws(SQLError) in
      if !isDisturbing, below(6) == 0 { disturb(connection) }
      connection.sleep(.milliseconds(below(30)))
    }
  }

  private func disturb(_ connection: SQLConnection) {
    isDisturbing = true
    defer { isDisturbing = false }
    let holder = Victim.node(connection.machine.index)
    switch below(4) {
    case 0:
      // The holder misses the change of leader, and reclaims when others have had its lock.
      world.inject(.isolate(holder, Self.shortOutage))
      connection.sleep(.milliseconds(350))
      transferLeadership(avoiding: connection.machine)
      connection.sleep(Self.shortOutage)
    case 1:
      // The leader takes the lock away. Its successor has granted nothing when the holder reclaims.
      world.inject(.isolate(holder, Self.longOutage))
      connection.sleep(Self.longOutage + .milliseconds(400))
      transferLeadership(avoiding: nil)
    case 2: transferLeadership(avoiding: nil)
    default:
      guard let leader = lockShard.flatMap({ world.leader(of: $0) }) else { return }
      let victim = Victim.node(leader.index)
      world.inject(
        below(2) == 0 ? .pause(victim, .milliseconds(800)) : .crash(victim, .atOnce, restartAfter: .seconds(1)))
    }
    connection.sleep(.milliseconds(below(600)))
  }

  /// Advisory locks are keys of the database's catalog.
  private var lockShard: ShardID? {
    guard let catalog = world.leader(of: Node.systemShard)?.node?.catalog else { return nil }
    return catalog.table(named: "sql.catalog").map { catalog.firstShard(of: $0.id) }
  }

  private func transferLeadership(avoiding unreachable: Machine?) {
    guard let shard = lockShard, let leader = world.leader(of: shard), leader.id.host != unreachable?.id.host,
      let voters = leader.node?.view(of: shard)?.raft.configuration.voters
    else { return }
    let targets = voters.map { $0.node }.filter { $0 != leader.id && $0.host != unreachable?.id.host }
    guard !targets.isEmpty else { return }
    world.sendAsOperator(.transferLeadership(shard, to: clients.pick(targets)), of: leader, after: .microseconds(100))
  }
}
