import FSPlacement
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// Chooses the initial voters of the colocation groups that divide an SQL database, on the system shard's leader (Docs/Decisions/0209).
///
/// A schema change can start many groups at once, so a choice counts before the catalog has it.
final class GroupPlacer {
  private struct Pending {
    let table: TableDescription
    let view: ShardView
    let until: Instant
  }

  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let router: RequestRouter

  /// Oldest first.
  private var pending: [Pending] = []

  private static let pendingMax = 256
  /// After this time, a group that is not in the catalog has probably failed.
  private static let pendingTime = Nanoseconds.seconds(5)

  init(lane: Lane, replicaSet: ReplicaSet, router: RequestRouter) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.router = router
  }

  /// Returns the voters, with the first leader first. Returns nil unless the new table starts such a group. It takes time in proportion
  /// to the number of tables and groups that have shards.
  func initialVoters(_ count: Int, for table: TableDescription, among nodes: [NodeView]) -> [Member]? {
    let catalog = lane.catalog
    guard let family = table.groupFamily, catalog.startsGroup(table) else { return nil }
    func groupName(_ description: TableDescription) -> Name? { description.colocation.map { Name($0.group) } }
    pending.removeAll {
      lane.now >= $0.until || !catalog.startsGroup($0.table) || groupName($0.table) == groupName(table)
    }
    let shards = catalog.sharedShards.compactMap(view) + pending.map(\.view)
    let voters = NewGroup(family: family, among: nodes, beside: shards).voters(count)
    var view = ShardView(ShardID(0), voters: voters, leader: voters.first?.node)
    view.family = family
    if pending.count == Self.pendingMax { pending.removeFirst() }
    pending.append(Pending(table: table, view: view, until: lane.now + Self.pendingTime))
    return voters
  }

  private func view(of shard: ShardID) -> ShardView? {
    let catalog = lane.catalog
    guard let record = catalog.shard(shard), !catalog.dropping.contains(record.table) else { return nil }
    let known = replicaSet.replica(shard)?.members.voters ?? []
    let voters = known.isEmpty ? record.initialVoters.map(Member.init) : known
    let leader = known.isEmpty ? nil : router.liveLeader(of: shard)
    var view = ShardView(shard, voters: voters, leader: leader ?? record.initialVoters.first?.node)
    view.family = catalog.table(record.table)?.description.groupFamily
    return view
  }
}
