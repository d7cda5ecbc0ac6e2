import FSAPI
import FSEncoding
import FSNode
import FSPrimitives
import FSSchema
import FSTables

/// Finds the shards of the tables that a run concentrates on, splits them, and disturbs their leaders.
final class SQLShards {
  private unowned let clients: SQLClients

  init(_ clients: SQLClients) { self.clients = clients }

  private var world: Simulation { clients.world }
  private var focus: SQLFocus { world.traits.focus }
  private func below(_ limit: UInt64) -> UInt64 { clients.random.below(limit) }

  func start() {
    if world.traits.hasPlacement { splitTables() }
    // `SnapshotWorkload`, `ReclaimWorkload` and `LeaseWorkload` disturb the leaders themselves.
    if focus != .mixed, focus != .pauses, focus != .reclaims, focus != .clientLeases {
      clients.after(.seconds(3), disturb)
    }
  }

  /// Returns the leader of the first shard of one of the tables.
  func someLeader() -> Machine? { someShard().flatMap { world.leader(of: $0) } }

  private func tables(in catalog: Catalog) -> [Table] {
    let names = focus.tables
    return catalog.userTables.filter { table in
      guard SQLWorkload.isStorage(table.name) else { return names.contains(table.name) }
      if focus == .rewrites { return RewriteWorkload.owns(storage: table.name) }
      return names.isEmpty || names.contains { table.name.hasSuffix("." + $0) }
    }
  }

  private func someShard() -> ShardID? {
    guard let catalog = world.leader(of: Node.systemShard)?.node?.catalog else { return nil }
    let tables = tables(in: catalog)
    return tables.isEmpty ? nil : catalog.shard(of: clients.pick(tables).id, .at([]))
  }

  /// Starts to move a table of SQL to a shard of its own. Returns false if it has one already, or if the run has no placement.
  func detach(_ name: String) -> Bool {
    guard world.traits.hasPlacement, clients.isActive, !clients.isPreparing,
      let machine = world.leader(of: Node.systemShard), let catalog = machine.node?.catalog,
      let table = tables(in: catalog).last(where: { $0.name.hasSuffix("." + name) }),
      case let shard = catalog.firstShard(of: table.id), catalog.isShared(shard)
    else { return false }
    world.sendAsOperator(.job(.detach(shard, table: table.name)), of: machine, after: .microseconds(100))
    return true
  }

  /// Moves a stored table or index to a shard of its own, or splits it at a small integer key.
  private func splitTables() {
    guard clients.isActive else { return }
    clients.after(.milliseconds(below(focus.readsSnapshots || focus == .exclusion ? 600 : 3_000)), splitTables)
    guard let machine = world.leader(of: Node.systemShard), let catalog = machine.node?.catalog else { return }
    let stored = tables(in: catalog).filter { SQLWorkload.isStorage($0.name) && KeyValueTable.matches($0.description) }
    guard !stored.isEmpty, !clients.isPreparing else { return }
    let table = clients.pick(stored)
    var key: [UInt8] = [0x81, UInt8(1 + below(1 << below(5)))]
    if table.name.hasSuffix(ExclusionWorkload.indexes[0]) { key = ExclusionWorkload.splitKey(choosing: below(6)) }
    let shard = catalog.shard(of: table.id, .at(table.key([.bytes(key)])))
    // Only a whole table has local snapshots, so splits wait for the second half of the run.
    let keepsWhole =
      (focus.readsSnapshots || focus.usesCachedTable) && world.now.nanoseconds < world.traits.duration.rawValue / 2
    guard catalog.isShared(shard) || !keepsWhole else { return }
    let request: JobRequest =
      catalog.isShared(shard)
      ? .detach(shard, table: table.name) : .split(shard, at: String(decoding: Base64.url.encode(key), as: UTF8.self))
    world.sendAsOperator(.job(request), of: machine, after: .microseconds(100))
  }

  /// The fault plan knows only the leaders of the system shard and of the row API's table.
  private func disturb() {
    guard clients.isActive else { return }
    let gap: UInt64 =
      switch focus {
      case .leases, .sequences: 200 + below(2_000)
      case .snapshots, .fences, .cached, .lists, .rewrites: 3_000 + below(5_000)
      default: 1_000 + below(3_000)
      }
    clients.after(.milliseconds(gap), disturb)
    guard !clients.isPreparing else { return }
    if below(2) == 0 { world.targetedCrashesLeft = 1 }
    guard let shard = someShard(), let leader = world.leader(of: shard) else { return }
    let victim = Victim.node(leader.index)
    switch below(focus == .exclusion ? 4 : 10) {
    case 0: world.inject(.crash(victim, .atOnce, restartAfter: .milliseconds(100 + below(900))))
    case 1: world.inject(.isolate(victim, .milliseconds(400 + below(1_000))))
    case 2: world.inject(.pause(victim, .milliseconds(below(1_200))))
    default:
      let target = world.machines[clients.anyNode()].id
      world.sendAsOperator(.transferLeadership(shard, to: target), after: .microseconds(100))
    }
  }
}
