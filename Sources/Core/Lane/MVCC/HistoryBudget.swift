import FSAPI
import FSPrimitives
import FSTables

/// Decides how much history the disk can afford (Docs/Decisions/0312).
///
///     state                                     old versions are retained for      retired tables
///     enough space                              `history-retention`                the same, within `RetirementLimits`
///     a shard exceeds its part of the share     1 s, until it no longer does       the same
///     the disk of any node is short             10 s                               are removed
///
/// It only computes. What a transaction or a pinned snapshot needs is retained in addition.
package final class HistoryBudget {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let spaceBudget: SpaceBudget
  private let peerSet: PeerSet

  /// The most that one shard may retain, as last computed. That computation visits every replica.
  private var shardBytesMax = UInt64.max
  private var isAnyDiskShort = false
  private var reviewAt = Instant.zero

  /// The shares of the disk for old versions, and for retired tables.
  private static let versionPercent: UInt64 = 10
  private static let retiredPercent: UInt64 = 25
  /// Old versions of this size fit on any disk.
  private static let versionBytesMin: UInt64 = 16 << 20
  /// A disk is short from this usage on.
  private static let shortPercent: UInt8 = 80
  /// A full disk protects no transaction's snapshot, so the statements that free space depend on this time.
  private static let retentionWhileShort = Nanoseconds.seconds(10)
  /// A snapshot is reported within this time, and is protected from then on.
  private static let retentionOverShare = Nanoseconds.seconds(1)
  /// The default before cluster version 4.
  private static let earlierDefault = Nanoseconds.seconds(10)
  private static let reviewInterval = Nanoseconds.milliseconds(500)

  package init(lane: Lane, replicaSet: ReplicaSet, spaceBudget: SpaceBudget, peerSet: PeerSet) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.spaceBudget = spaceBudget
    self.peerSet = peerSet
  }

  /// Before cluster version 4, the row API lets every reader of a table read all its versions, so the longer default waits for it.
  private var wantedRetention: Nanoseconds {
    let retention = lane.settings.historyRetention
    guard lane.catalog.clusterVersion < .fourth, lane.settings.hasDefaultRetention, !lane.system.lacksState,
      lane.catalog.clusterSettings[.historyRetention] == nil
    else { return retention }
    return min(retention, Self.earlierDefault)
  }

  /// Returns the age from which a shard's old versions are collected now.
  func retention(of replica: Replica) -> Nanoseconds {
    let wanted = wantedRetention
    guard !spaceBudget.isShortOfPages(replica) else { return min(wanted, Self.retentionWhileShort) }
    reviewIfDue()
    guard replica.machine.totals.history.bytes <= shardBytesMax else { return min(wanted, Self.retentionOverShare) }
    return isAnyDiskShort ? min(wanted, Self.retentionWhileShort) : wanted
  }

  /// Returns what may be kept now of the tables that were dropped, truncated or rewritten.
  package func retirementLimits() -> RetirementLimits {
    guard lane.settings.retiredTablesMax > 0, lane.catalog.clusterVersion >= .fourth else { return RetirementLimits() }
    reviewIfDue()
    guard !isAnyDiskShort, !spaceBudget.lacksDiskSpace, lane.catalog.capacity.warning == nil else {
      return RetirementLimits()
    }
    return RetirementLimits(
      time: lane.settings.historyRetention, count: lane.settings.retiredTablesMax,
      bytes: spaceBudget.capacityBytes / 100 * Self.retiredPercent)
  }

  /// Returns how far back the rows of all this lane's shards can be read. Returns nil before cluster version 4, or if the time mark
  /// after the newest horizon is not in memory yet.
  package func reach() -> Nanoseconds? {
    guard lane.catalog.clusterVersion >= .fourth, !lane.system.lacksState else { return nil }
    let shards = replicaSet.replicas.filter { $0 !== lane.system && !$0.lacksState && !$0.machine.isClosed }
    let horizon = shards.map(\.machine.totals.history.horizon).max() ?? .zero
    let request = ChangeRequest(ChangeSpan([]), .resolve(after: horizon, through: horizon))
    guard case .response(let response)? = try? lane.system.machine.read(request, store: lane.store),
      let mark = response.marks.first
    else { return nil }
    let age = UInt64(clamping: lane.wallTime.microseconds - mark.time.microseconds)
    return .microseconds(min(age, lane.settings.historyRetention.rawValue / 1_000))
  }

  private func reviewIfDue() {
    guard lane.now >= reviewAt else { return }
    reviewAt = lane.now + Self.reviewInterval
    let share = spaceBudget.equalPart(
      of: max(Self.versionBytesMin, spaceBudget.capacityBytes / 100 * Self.versionPercent))
    shardBytesMax = Self.fairLimit(of: replicaSet.replicas.map(\.machine.totals.history.bytes), within: share)
    isAnyDiskShort =
      spaceBudget.diskUse.percent >= Self.shortPercent
      || peerSet.peers.contains { $0.disk?.percent ?? 0 >= Self.shortPercent && peerSet.isHeard($0.node) }
  }

  /// Returns the largest size to which `sizes` can be cut so that their sum is within `total`. Sizes below it stay as they are, so a
  /// busy shard does not shorten the history of a quiet one. If all fit, it is the size to which the largest can grow.
  static func fairLimit(of sizes: [UInt64], within total: UInt64) -> UInt64 {
    var left = total
    let ascending = sizes.filter { $0 > 0 }.sorted()
    for (position, size) in ascending.dropLast().enumerated() {
      let equalPart = left / UInt64(ascending.count - position)
      guard size <= equalPart else { return equalPart }
      left -= size
    }
    return left
  }
}
