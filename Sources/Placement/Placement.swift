// Placement: where shards should be. A pure function from what nodes and leaders have said to decisions, each with its reason:
//
//     Scheduler(nodes:shards:settings:).decisions()
//
// In this order, one decision for a shard at most: repair (count of replicas, nodes that left or died, datacenters and zones), leaders off drained nodes,
// split, merge, leaders to preferred nodes, replicas off nearly full disks, then balance of replicas, bytes, load and leaders.
//
// # Why it comes to rest
//
// Jobs under way count as done, and each decision is carried out on the scheduler's own picture before the next one is taken. Each kind of
// balance makes the difference between two nodes smaller and leaves alone what the kinds before it look at: bytes are evened by swaps, load by
// busy shards, the count of leaders by quiet ones. Shards merge far below where they split, and not soon after anything happened to them.
// A disk gets no more replicas well before it gives some up.
//
// # What it does not do
//
// All nodes count as equally fast, and as equally large until a disk is nearly full. Load and preference move leaders, not replicas.

import Primitives
import Raft

package struct PlacementSettings: Sendable {
  /// False: only what is broken is mended; nothing is split, merged or evened out.
  package var balances = true
  /// The replicas of a node that was silent for so long are made anew elsewhere.
  package var deadAfter = Nanoseconds.seconds(300)
  /// A node that falls silent again within this time of its return is suspect, until it has answered for so long.
  package var suspectFor = Nanoseconds.seconds(30)
  /// Bytes of rows, and requests a second, from which a shard is split.
  package var splitBytes: UInt64 = 64 << 20
  package var splitLoad: UInt64 = 10_000
  /// A shard is merged into its left neighbour up to so many bytes: it serves nobody while they go there.
  package var mergeBytes: UInt64 = 4 << 20
  /// Requests a second from which a shard counts as busy.
  package var busyLoad: UInt64 = 500
  /// Time since its last job before a shard is split or evened out; and since that, or being busy, before it is merged.
  package var coolDown = Nanoseconds.seconds(3)
  package var mergeAfter = Nanoseconds.seconds(300)
  /// Moves to one node at a time, of small shards; each 4 MiB count as one more.
  package var movesPerNode = 48
  /// Percent of a disk up to which it is given replicas, and from which it gives some up.
  package var diskTakesUpTo = 80
  package var diskShedsFrom = 90
  /// Differences up to these are left alone, however large a share they are.
  package var leadersSlack = 16
  package var bytesSlack: UInt64 = 4 << 20

  package init() {}
}

/// What a node says of itself.
package struct NodeLabels: Equatable, Sendable {
  /// Nodes of one zone may fail together, and so may the zones of a datacenter: a shard's replicas are in as many datacenters as can be,
  /// and then in as many zones.
  package var datacenter: String
  package var zone: String
  /// It leads the shards that it has, rather than a node that does not say so.
  package var prefersLeading: Bool

  package init(datacenter: String = "", zone: String = "", prefersLeading: Bool = false) {
    (self.datacenter, self.zone, self.prefersLeading) = (datacenter, zone, prefersLeading)
  }

  func isBeside(_ other: NodeLabels) -> Bool { (datacenter, zone) == (other.datacenter, other.zone) }
  /// No preference speaks against a leader going from here to there.
  func mayHandOver(to other: NodeLabels) -> Bool { other.prefersLeading || !prefersLeading }
}

/// Over how much of what may fail together replicas are spread. Greater is better.
struct Spread: Comparable, CustomStringConvertible {
  var datacenters: Int
  var zones: Int

  init(_ labels: [NodeLabels]) {
    datacenters = Set(labels.map(\.datacenter)).count
    zones = Set(labels.map { [$0.datacenter, $0.zone] }).count
  }

  /// What so many replicas can have of it.
  func limited(to count: Int) -> Spread {
    var spread = self
    (spread.datacenters, spread.zones) = (min(datacenters, count), min(zones, count))
    return spread
  }

  var score: Int { datacenters * (Configuration.membersMax + 1) + zones }
  var description: String { "\(zones) zones" + (datacenters > 1 ? " of \(datacenters) datacenters" : "") }
  static func < (a: Spread, b: Spread) -> Bool { a.score < b.score }
}

/// How full the room for a node's data is. It is coarse, so that it seldom changes.
package struct DiskUse: Equatable, Sendable {
  /// 0 to 100.
  package var percent: UInt8
  /// One percent is at least 2 to this power in bytes, and less than twice that.
  package var scale: UInt8

  package init(percent: UInt8, scale: UInt8) { (self.percent, self.scale) = (percent, scale) }

  /// In bytes.
  package init(used: UInt64, free: UInt64) {
    let onePercent = max(1, (used + free) / 100)
    self.init(percent: UInt8(min(100, used / onePercent)), scale: UInt8(63 - onePercent.leadingZeroBitCount))
  }
}

/// A member of the cluster.
package struct NodeView: Equatable, Sendable {
  package enum State: Comparable, Sendable {
    case up
    /// It answers, and was silent more than once of late. It gets what has to go somewhere, and nothing for the sake of balance.
    case suspect
    /// It answers, and is short of room, slow or stopping; or is drained. It gets nothing more.
    case strained, drained
    /// It does not answer; for too long.
    case down, dead
  }

  package var member: Member
  package var state: State
  package var labels: NodeLabels
  /// Nil: it has not said.
  package var disk: DiskUse?

  package init(_ member: Member, _ state: State = .up, labels: NodeLabels = NodeLabels(), disk: DiskUse? = nil) {
    (self.member, self.state, self.labels, self.disk) = (member, state, labels, disk)
  }
}

/// A shard, as it will be when its job is done.
package struct ShardView: Equatable, Sendable {
  package var id: ShardID
  package var voters: [Member]
  /// Nil: nobody who answers.
  package var leader: NodeID?
  package var replicasWanted = 3
  /// Of rows; requests a second, of which a large one counts once more for each KiB.
  package var bytes: UInt64 = 0
  package var load: UInt64 = 0
  /// Of older versions, and of outcomes of writes.
  package var keptBytes: UInt64 = 0
  package var hasJob = false
  /// Those of `voters` that its job is bringing it to, and those that it takes it from.
  package var arriving: [Member] = []
  package var leaving: [Member] = []
  /// Its members are changing.
  package var isUnsettled = false
  package var sinceJob = Nanoseconds(.max)
  package var sinceBusy = Nanoseconds(.max)
  /// Where its leader would have it split; empty: nowhere.
  package var splitKey: [UInt8] = []
  /// Where its table's description has it split, whatever its size; empty: nowhere.
  package var plannedKey: [UInt8] = []
  /// It may be merged into the shard that stands before it in the list.
  package var mayMerge = false

  package init(_ id: ShardID, voters: [Member], leader: NodeID?) {
    (self.id, self.voters, self.leader) = (id, voters, leader)
  }

  var storedBytes: UInt64 { bytes + keptBytes }

  /// A job is bringing it to these.
  package mutating func move(to goal: [Member]) {
    (arriving, leaving, voters) = (goal.filter { !voters.contains($0) }, voters.filter { !goal.contains($0) }, goal)
  }
}

package struct Decision: Equatable, Sendable {
  package enum Action: Equatable, Sendable {
    case move(voters: [Member])
    case lead(Member)
    case split(at: [UInt8])
    case merge(right: ShardID)
  }

  package var shard: ShardID
  package var action: Action
  /// With the figures that decided it.
  package var reason: String

  package init(shard: ShardID, action: Action, reason: String) {
    (self.shard, self.action, self.reason) = (shard, action, reason)
  }
}
