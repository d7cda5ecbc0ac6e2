import FSPrimitives
import FSTables

/// Decides who may take row locks while a lane has more than `TransactionSettings.locksMax`, which is the share of a role that is alone.
///
/// Below that number every request fits in its share, so the path of a lock counts nothing by role. Above it, the locks are counted
/// from their holders at intervals. A shard knows only a hash of a transaction's user, which therefore names the claimant.
struct LockShares {
  private struct Census {
    var pool: FairPool
    /// The values of `TransactionID.owner` that superusers have.
    let superusers: [UInt32]
    let takenAt: Instant

    func claimant(_ id: TransactionID) -> Claimant {
      Claimant(String(id.owner), superusers.contains(id.owner) ? .superuser : .ordinary)
    }
  }

  private var census: Census?

  private static let censusInterval = Nanoseconds.milliseconds(100)

  /// Returns whether a transaction may take this many locks, and counts them if so. `replicas` are those with lock tables.
  @inline(never) mutating func take(_ count: Int, for id: TransactionID, in replicas: [Replica], _ lane: Lane) -> Bool {
    if let census, lane.now - census.takenAt >= Self.censusInterval { self.census = nil }
    var current = census.take() ?? Self.takeCensus(of: replicas, lane)
    let claimant = current.claimant(id)
    let isAllowed = current.pool.allows(claimant, units: count)
    if isAllowed { current.pool.add(count, for: claimant) }
    census = current
    return isAllowed
  }

  private static func takeCensus(of replicas: [Replica], _ lane: Lane) -> Census {
    let locksMax = lane.settings.transactions.locksMax
    let limit = PoolLimit(
      "locks", unit: "row locks in this lane", shared: locksMax + locksMax / 3, reserved: locksMax / 32)
    var census = Census(
      pool: FairPool(limit), superusers: lane.roles.superusers().map(TransactionID.owner), takenAt: lane.now)
    for replica in replicas {
      // The order of the holders does not change the counts.
      for holder in (replica.locks?.holders ?? [:]).values {
        census.pool.add(holder.grantCount, for: census.claimant(holder.id))
      }
    }
    return census
  }
}
