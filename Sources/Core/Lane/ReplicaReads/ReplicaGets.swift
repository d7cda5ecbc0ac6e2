import FSEncoding
import FSPrimitives
import FSTables

/// Reads the latest versions of a few rows from a follower's replica for a session, as a select by primary key does.
///
/// It is a shortcut for the most common read. `ReplicaReader` gives the same result, but a request in the router costs more than the
/// read itself. Whatever this path declines, the caller therefore sends as a request.
package final class ReplicaGets {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let activity: ShardActivity
  private let readIndexes: ReadIndexClient

  /// A row, and the version of its catalog.
  private static let keysMax = 2

  package init(lane: Lane, replicaSet: ReplicaSet, activity: ShardActivity, readIndexes: ReadIndexClient) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.activity = activity
    self.readIndexes = readIndexes
  }

  /// Returns the follower that has all these state keys, or nil if they need a request.
  func replica(for keys: [[UInt8]], until deadline: Instant) -> Replica? {
    guard (1...Self.keysMax).contains(keys.count), lane.tracer.current == nil, !lane.catalog.wasLinked,
      deadline > lane.now + readIndexes.requestTimeout,
      let replica = replicaSet.replica(lane.catalog.firstShard(of: StateKey.table(of: keys[0]))),
      replicaSet.canReadFollower(replica), readIndexes.isPromising(replica),
      keys.allSatisfy({ replica.machine.owns($0) })
    else { return nil }
    return replica
  }

  /// Calls `done` from the task queue, with the state of each key or with nil to decline.
  func get(_ keys: [[UInt8]], from replica: Replica, then done: @escaping ([RowState]?) -> Void) {
    readIndexes.add(to: replica, closing: nil) { [self] isCurrent in done(isCurrent ? read(keys, at: replica) : nil) }
  }

  private func read(_ keys: [[UInt8]], at replica: Replica) -> [RowState]? {
    let request = ShardRequest(.placeholder(on: lane.settings.me.node), .get(keys, at: nil))
    guard replicaSet.canReadFollower(replica),
      case .rows(let states, _)? = try? replica.machine.read(request, store: lane.store), states.count == keys.count
    else { return nil }
    lane.statistics.reads += 1
    lane.statistics.replicaTransactionReads += 1
    keys[keys.count - 1].withBytes { activity.countReplicaRead(replica, key: $0) }
    return states
  }
}
