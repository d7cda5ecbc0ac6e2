import FSPrimitives
import FSRaft
import FSTables

/// Lists the states of this lane's replicas, so that a feed can skip the shards that have not changed.
///
/// The list only grows, and a reader asks for the entries after those that it has. A report examines only the replicas that
/// were active since the previous one, and wakes no Raft group. Nothing is recorded before the first request.
///
/// Invariant: after `update`, the last entry about each shard is its present state.
final class ChangeReporter {
  private let lane: Lane
  private let replicaSet: ReplicaSet

  private var edition: UInt64
  private var entries: [ChangeReport.Entry] = []
  /// The index of each shard's last entry. Never iterated.
  private var latest: [ShardID: Int] = [:]

  /// The list is compacted when it has this many entries for each replica, and for `spareReplicas` more.
  private static let entriesPerReplica = 4
  private static let spareReplicas = 64

  init(lane: Lane, replicaSet: ReplicaSet) {
    self.lane = lane
    self.replicaSet = replicaSet
    edition = lane.boot << 40
  }

  /// Returns the entries from a position on, or from the start if the position is not in this edition.
  func report(from position: ChangeReport.Position) -> ChangeReport {
    update()
    let start = position.edition == edition && position.count <= entries.count ? Int(position.count) : 0
    let part = entries[start...].prefix(ChangeReport.entriesMax)
    return ChangeReport(
      incarnation: lane.settings.me.incarnation, start: .init(edition: edition, count: UInt64(start)),
      entries: Array(part), isComplete: part.endIndex == entries.count)
  }

  private func update() {
    let countMax = Self.entriesPerReplica * (replicaSet.replicas.count + Self.spareReplicas)
    if let active = replicaSet.takeUnreported(), entries.count < countMax {
      for shard in active { record(shard) }
      return
    }
    edition += 1
    entries = []
    latest = [:]
    for replica in replicaSet.replicas { record(replica.shard) }
  }

  private func record(_ shard: ShardID) {
    let absent = ChangeReport.Entry(shard: shard)
    var entry = absent
    if let replica = replicaSet.replica(shard), replica !== lane.system {
      replica.scheduling.isReported = true
      if replica.raft.configuration.isVoter(lane.settings.me) {
        entry.term = replica.raft.term
        entry.rest = Self.rest(of: replica)
      }
    }
    guard entry != latest[shard].map({ entries[$0] }) ?? absent else { return }
    latest[shard] = entries.count
    entries.append(entry)
  }

  private static func rest(of replica: Replica) -> ChangeReport.Rest? {
    let raft = replica.raft
    let machine = replica.machine
    guard raft.isLeader, raft.committedInTerm != nil, raft.configuration.isSettled, !hasPendingCommands(replica),
      !replica.lacksState, !machine.span.isFrozen, machine.totals.changes.isCapturing,
      machine.totals.transactions.participants == 0
    else { return nil }
    return ChangeReport.Rest(
      since: max(replica.latestVersion, machine.totals.changes.completeAfter), spanEpoch: machine.spanEpoch,
      voters: raft.configuration.voters)
  }

  /// A batch outside the log counts too, because the oracle may already have issued its timestamps.
  private static func hasPendingCommands(_ replica: Replica) -> Bool {
    #if PLANTED_BUGS
      if PlantedBug.unchangedIgnoresPending.isPlanted { return false }
    #endif
    return !replica.proposals.batch.isEmpty || !replica.proposals.unstamped.isEmpty
      || replica.appliedIndex < replica.raft.lastIndex
  }
}
