// Placement decides where shards belong. It is a pure function from the reports of nodes and leaders to decisions, each
// with a reason:
//
//     LaneScheduler(nodes:shards:settings:).decisions()
//
// `Scheduler` chooses the nodes, and `LaneScheduler` wraps it to choose the lanes within each node.
//
// It makes at most one decision per shard, in this order of priority: repair (replica count, removed or dead nodes,
// datacenter and zone diversity), moving leaders off drained nodes, splits, merges, moving leaders to preferred nodes,
// moving leaders to their clients, moving replicas off nearly full disks, and then balancing replicas, bytes, load and
// leaders. The colocation groups that divide a database are counted apart from other shards (`GroupBalancer`).
//
// # Why it converges
//
// Running jobs count as finished, and each decision is applied to the scheduler's model before the next one is made.
// Each kind of balancing reduces the difference between two nodes without disturbing the earlier kinds: bytes are
// balanced by swapping replicas, load by moving the leaders of busy shards, and leader counts by moving the leaders of
// quiet shards. The merge threshold is far below the split threshold, and shards do not merge soon after a change. A
// disk stops receiving replicas well before it starts shedding them. A leader follows its clients only where no
// preference objects, and balancing never takes it away from them.
//
// # Limitations
//
// All nodes are assumed to be equally fast, and equally large until a disk is nearly full. Load and leader preference
// move leaders, not replicas.

import FSPrimitives
import FSRaft

package struct PlacementSettings: Sendable {
  /// Whether to split, merge and rebalance shards. If false, only repairs are made.
  package var balances = true
  /// How long a node must be down before its replicas are re-replicated elsewhere.
  package var deadAfter = Nanoseconds.seconds(300)
  /// A node that goes down again within this time of returning is suspect until it has been responsive for this long.
  package var suspectFor = Nanoseconds.seconds(30)
  /// The row bytes and the requests per second at which a shard is split, or a colocated table is detached.
  package var splitBytes: UInt64 = 64 << 20
  package var splitLoad: UInt64 = 10_000
  /// The shards of a large table grow beyond `splitBytes`, so that each node leads between this many and twice as many.
  package var shardsPerNode: UInt64 = 4
  /// The size of the parts in which a split counts its rows, in percent of that limit. A part can then grow by half before it is
  /// split, and two parts exceed the limit.
  package var partPercent: UInt64 = 67
  /// One in this many requests of a busy shard is sampled to find its split key. It is a power of two.
  package var loadSamplePeriod: UInt32 = 16
  /// The shard of an SQL database is divided only beyond this size, or when its lane has been saturated for this long. Without a
  /// size, the limit follows the disk space.
  package var databaseBytesMax: UInt64?
  package var saturatedFor = Nanoseconds.seconds(60)
  /// How long a database must have exceeded a third of the smallest node's space. A disk may be full only for a while.
  package var oversizedFor = Nanoseconds.seconds(600)
  /// The maximum size of a shard that is merged into its left neighbor. It is unavailable while its data moves.
  package var mergeBytes: UInt64 = 4 << 20
  /// The requests per second at which a shard counts as busy.
  package var busyLoad: UInt64 = 500
  /// The minimum time since a shard's last job before it is split or rebalanced, and for which it must have been busy before
  /// it is moved because of its load. By then a transaction that causes the load has been reported as long.
  package var coolDown = Nanoseconds.seconds(3)
  /// The minimum time since a shard last had a job or was busy before it is merged.
  package var mergeAfter = Nanoseconds.seconds(300)
  /// The period of the `ClientCensus`, and the transactions per second from which a database's leader follows its clients.
  package var clientPeriod = Nanoseconds.seconds(5)
  package var clientLoadMin = 5
  /// The size of the largest shard that gets a replica on its clients' node if it has none there.
  package var clientMoveBytes: UInt64 = 1 << 30
  /// The maximum number of concurrent moves of small shards to one node. Every 4 MiB counts as an additional move.
  package var movesPerNode = 48
  /// The disk usage, in percent, up to which a node receives replicas, and at which it sheds them.
  package var diskTakesUpTo = 80
  package var diskShedsFrom = 90
  /// Absolute differences up to these values are ignored, however large they are in relative terms.
  package var leadersSlack = 16
  package var bytesSlack: UInt64 = 4 << 20

  package init() {}

  /// How long a shard of an SQL database must have been busy before its load moves its leader. A burst must not move it there and
  /// back, and by then the `ClientCensus` knows whether the leader is beside its clients.
  var databaseBusyFor: Nanoseconds { Nanoseconds(10 * coolDown.rawValue) }

  /// Lowers the thresholds for load to their minimum, so that a few requests reach the code that runs only under load. For tests.
  package mutating func minimizeLoadThresholds() {
    splitLoad = 1
    busyLoad = 1
    loadSamplePeriod = 1
    saturatedFor = .zero
  }

  /// Returns the size of the rows at which a shard of a table with `tableBytes` of rows is split. Clusters of under three nodes
  /// count as three, so that they have shards for the nodes that join.
  ///
  /// For example, on three nodes the limit is 64 MiB for a table of up to 768 MiB, and 25 GB for one of 300 GB.
  package func splitBytes(tableBytes: UInt64, nodes: Int) -> UInt64 {
    max(splitBytes, tableBytes / (shardsPerNode * UInt64(max(nodes, 3))))
  }

  /// Returns the size of the rows at which the largest table is detached from the shard of an SQL database.
  ///
  /// A repair keeps the old tree beside the new one, and pages are not full, so the shard may take a third of the space of the
  /// smallest node.
  package func databaseBytes(smallestNodeBytes: UInt64) -> UInt64 {
    max(splitBytes, databaseBytesMax ?? smallestNodeBytes / 3)
  }
}

/// The placement labels that a node reports.
package struct NodeLabels: Equatable, Sendable {
  /// The node's failure domains. A shard's replicas are spread over as many datacenters as possible, and then over as
  /// many zones.
  package var datacenter: String
  package var zone: String
  /// Whether this node is preferred as the leader of its shards.
  package var prefersLeading: Bool

  package init(datacenter: String = "", zone: String = "", prefersLeading: Bool = false) {
    (self.datacenter, self.zone, self.prefersLeading) = (datacenter, zone, prefersLeading)
  }

  func isInSameZone(_ other: NodeLabels) -> Bool { (datacenter, zone) == (other.datacenter, other.zone) }
  /// Returns whether the leader preferences allow a leadership transfer from this node to `other`.
  func mayTransferLeadership(to other: NodeLabels) -> Bool { other.prefersLeading || !prefersLeading }
}

/// The number of failure domains that a set of replicas covers. Greater is better.
struct Spread: Comparable, CustomStringConvertible {
  var datacenters: Int
  var zones: Int

  init(_ labels: [NodeLabels]) {
    datacenters = Set(labels.map(\.datacenter)).count
    zones = Set(labels.map { [$0.datacenter, $0.zone] }).count
  }

  /// Returns the part of this spread that `count` replicas can achieve.
  func limited(to count: Int) -> Spread {
    var spread = self
    (spread.datacenters, spread.zones) = (min(datacenters, count), min(zones, count))
    return spread
  }

  var score: Int { datacenters * (Configuration.membersMax + 1) + zones }
  var description: String { "\(zones) zones" + (datacenters > 1 ? " of \(datacenters) datacenters" : "") }
  static func < (a: Spread, b: Spread) -> Bool { a.score < b.score }
}

/// The usage of a node's disk space. It is coarse so that it rarely changes.
package struct DiskUse: Equatable, Sendable {
  /// 0 to 100.
  package var percent: UInt8
  /// The base-2 logarithm, rounded down, of the number of bytes in one percent.
  package var scale: UInt8

  package init(percent: UInt8, scale: UInt8) { (self.percent, self.scale) = (percent, scale) }

  /// Creates a value from byte counts.
  package init(used: UInt64, free: UInt64) {
    let onePercent = max(1, (used + free) / 100)
    self.init(percent: UInt8(min(100, used / onePercent)), scale: UInt8(63 - onePercent.leadingZeroBitCount))
  }

  /// Combines the equal shares of a node's lanes. Returns nil if there are none.
  package init?(shares: [DiskUse]) {
    guard let scale = shares.map(\.scale).min() else { return nil }
    let doublings = UInt8(63 - UInt64(shares.count).leadingZeroBitCount)
    self.init(
      percent: UInt8(shares.reduce(0) { $0 + Int($1.percent) } / shares.count), scale: min(57, scale + doublings))
  }
}

/// A member of the cluster.
package struct NodeView: Equatable, Sendable {
  package enum State: Comparable, Sendable {
    case up
    /// The node responds but was recently down more than once. It receives replicas for repair but not for balancing.
    case suspect
    /// The node responds but receives nothing new. It is either degraded (low on space, slow or stopping) or drained.
    case degraded, drained
    /// The node does not respond. It is dead if that has lasted too long.
    case down, dead
  }

  package var member: Member
  package var state: State
  package var labels: NodeLabels
  /// The disk usage; nil if not reported.
  package var disk: DiskUse?
  /// The node's lanes, starting with lane 0.
  package var lanes: [LaneView]

  package init(_ member: Member, _ state: State = .up, labels: NodeLabels = NodeLabels(), disk: DiskUse? = nil) {
    (self.member, self.state, self.labels, self.disk) = (member, state, labels, disk)
    lanes = [LaneView(member)]
  }

  /// Returns whether `replica` is the node or one of its lanes.
  package func has(_ replica: Member) -> Bool { lanes.contains { $0.member == replica } }
}

/// A lane that may have replicas.
package struct LaneView: Equatable, Sendable {
  package var member: Member
  /// Whether it can take another replica now.
  package var isAvailable: Bool

  package init(_ member: Member, isAvailable: Bool = true) { (self.member, self.isAvailable) = (member, isAvailable) }
}

extension [NodeView] {
  /// Returns the node on which a replica is. A lane that no longer belongs to the cluster still counts as being on its
  /// node, where another lane can take its place.
  package func host(of replica: Member) -> NodeView? {
    first { replica.node.isHost ? $0.member == replica : $0.member.node == replica.node.host }
  }

  /// Replaces each lane with its node. The result is sorted and has no duplicates.
  package func hosts(of replicas: [Member]) -> [Member] {
    replicas.allSatisfy(\.node.isHost) ? replicas : Set(replicas.map { host(of: $0)?.member ?? $0 }).sorted()
  }
}

/// A shard as it will be when its job has finished.
package struct ShardView: Equatable, Sendable {
  package var id: ShardID
  package var voters: [Member]
  /// The leader; nil if there is no responsive leader.
  package var leader: NodeID?
  package var replicasWanted = 3
  /// The size of the rows in bytes, and the requests per second. A large request counts once more for each KiB.
  package var bytes: UInt64 = 0
  package var load: UInt64 = 0
  /// The size of the retained versions and the recorded write outcomes, in bytes.
  package var retainedBytes: UInt64 = 0
  package var hasJob = false
  /// The voters that the shard's job is adding, and those that it is removing.
  package var arriving: [Member] = []
  package var leaving: [Member] = []
  /// Whether a membership change is in progress.
  package var isUnsettled = false
  /// Whether a transaction has held locks for long. A new leader would abort it, so balancing keeps the leader where it is.
  package var hasLongTransaction = false
  package var sinceJob = Nanoseconds(.max)
  package var sinceBusy = Nanoseconds(.max)
  /// The time since the shard last became busy.
  package var busyFor = Nanoseconds(.max)
  /// The split key that the leader proposes; empty if none.
  package var splitKey: [UInt8] = []
  /// The size limit of the table's shards, if there is a split key. Nil stands for `PlacementSettings.splitBytes`.
  package var splitBytes: UInt64?
  /// Whether colocated tables share the shard. `splitKey` then identifies a table to detach.
  package var isShared = false
  /// Whether those tables belong to an SQL database.
  package var isDatabase = false
  /// Set if that database's catalog is in another group. The groups that divide a database in the same way have the same value.
  package var family: String?
  /// The node of that database's clients, if most of them are on one.
  package var clientHome: ClientHome?
  /// The split key that the table's definition requires regardless of size; empty if none.
  package var plannedKey: [UInt8] = []
  /// Whether the shard may be merged into the preceding shard in the list.
  package var mayMerge = false

  package init(_ id: ShardID, voters: [Member], leader: NodeID?) {
    (self.id, self.voters, self.leader) = (id, voters, leader)
  }

  var storedBytes: UInt64 { bytes + retainedBytes }
  /// Whether the shard has the catalog of an SQL database.
  var holdsCatalog: Bool { isDatabase && family == nil }

  /// Records that a job is moving the shard to the voters in `goal`.
  package mutating func move(to goal: [Member]) {
    (arriving, leaving, voters) = (goal.filter { !voters.contains($0) }, voters.filter { !goal.contains($0) }, goal)
  }
}

package struct Decision: Equatable, Sendable {
  package enum Action: Equatable, Sendable {
    case move(voters: [Member])
    case lead(Member)
    case split(at: [UInt8])
    case detach([UInt8])
    case merge(right: ShardID)
  }

  package var shard: ShardID
  package var action: Action
  /// The reason, including the measurements that led to the decision.
  package var reason: String

  package init(shard: ShardID, action: Action, reason: String) {
    (self.shard, self.action, self.reason) = (shard, action, reason)
  }
}
