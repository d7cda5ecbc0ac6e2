// Placement: where shards should be. A pure function from what nodes and leaders have said to decisions, each with its reason:
//
//     Scheduler(nodes:shards:settings:).decisions()
//
// In this order, one decision for a shard at most: repair (count of replicas, nodes that left or died, zones), leaders off drained nodes,
// split, merge, then balance of replicas, bytes, load and leaders.
//
// # Why it comes to rest
//
// Jobs under way count as done, and each decision is carried out on the scheduler's own picture before the next one is taken. Each kind of
// balance makes the difference between two nodes smaller and leaves alone what the kinds before it look at: bytes are evened by swaps, load by
// busy shards, the count of leaders by quiet ones. Shards merge far below where they split, and not soon after anything happened to them.
//
// # What it does not do
//
// All nodes count as equally large and fast. Load moves leaders, not replicas. No datacenters, no preferred leaders.

import Primitives
import Raft

package struct PlacementSettings: Sendable {
  /// False: only what is broken is mended; nothing is split, merged or evened out.
  package var balances = true
  /// The replicas of a node that was silent for so long are made anew elsewhere.
  package var deadAfter = Nanoseconds.seconds(300)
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
  /// Differences up to these are left alone, however large a share they are.
  package var leadersSlack = 16
  package var bytesSlack: UInt64 = 4 << 20

  package init() {}
}

/// A member of the cluster.
package struct NodeView: Equatable, Sendable {
  package enum State: Comparable, Sendable {
    case up
    /// It answers, and is short of room, slow or stopping; or is drained. It gets nothing more.
    case strained, drained
    /// It does not answer; for too long.
    case down, dead
  }

  package var member: Member
  package var state: State
  /// Nodes of one zone may fail together.
  package var zone: String

  package init(_ member: Member, _ state: State = .up, zone: String = "") {
    (self.member, self.state, self.zone) = (member, state, zone)
  }
}

/// A shard, as it will be when its job is done.
package struct ShardView: Equatable, Sendable {
  package var id: ShardID
  package var voters: [Member]
  /// Nil: nobody who answers.
  package var leader: NodeID?
  package var replicasWanted = 3
  /// Of rows; requests a second.
  package var bytes: UInt64 = 0
  package var load: UInt64 = 0
  package var hasJob = false
  /// Those of `voters` that its job is bringing it to.
  package var arriving: [Member] = []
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
