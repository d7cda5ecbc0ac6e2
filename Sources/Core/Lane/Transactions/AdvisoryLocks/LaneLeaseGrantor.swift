import FSPrimitives
import FSRaft
import FSTables

/// Proposes the renewal and the expiry of lanes' leases, while this lane leads the system shard.
///
/// A lease expires once this lane has seen the same renewal for a quarter more than the lease's time, which covers the drift of
/// clocks. It cannot have seen a renewal before the holder requested it, so a new leader needs nothing from the previous one.
package final class LaneLeaseGrantor {
  private let lane: Lane
  private let spaceBudget: SpaceBudget
  private let proposer: Proposer
  private let timestamps: TimestampClient

  /// The last renewal of each lease, and when it was first seen. Never iterated.
  private var sightings: [Timestamp: (renewedAt: Instant, seenAt: Instant)] = [:]
  private var isWatching = false

  private static let checkInterval = Nanoseconds.milliseconds(250)

  init(lane: Lane, spaceBudget: SpaceBudget, proposer: Proposer, timestamps: TimestampClient) {
    self.lane = lane
    self.spaceBudget = spaceBudget
    self.proposer = proposer
    self.timestamps = timestamps
  }

  /// Drops the command if it cannot be proposed now. Its sender repeats it.
  package func propose(_ command: LaneLeaseCommand) {
    let system = lane.system
    guard system.isLeader, !system.raft.isTransferring, lane.fault == nil, !lane.isClosing,
      spaceBudget.hasSpaceForInternalCommands(of: system)
    else { return }
    lane.commands.laneLease(command)
    proposer.proposeInternal(system)
  }

  /// Starts the timer, which runs for as long as this lane leads and there are leases.
  package func watch() {
    guard !isWatching, lane.system.isLeader, !lane.catalog.laneLeases.isEmpty else { return }
    isWatching = true
    lane.tasks.at(lane.now + Self.checkInterval) { [self] in
      isWatching = false
      expireSilentLeases()
      watch()
    }
  }

  private func expireSilentLeases() {
    let earlier = exchange(&sightings, with: [:])
    let leases = lane.catalog.laneLeases
    var hasPassedDeadlines = false
    for lease in leases {
      let seenAt = earlier[lease.id].flatMap { $0.renewedAt == lease.renewedAt ? $0.seenAt : nil } ?? lane.now
      sightings[lease.id] = (lease.renewedAt, seenAt)
      guard lane.now - seenAt >= silenceMax else { continue }
      // The holder no longer relies on the lease, but one of its commits may still be on its way.
      if !hasPassedDeadlines {
        guard lane.system.isLeader, timestamps.takeTimestamps(Int(CommitDeadline.span), for: lane.system) != nil else {
          continue
        }
        hasPassedDeadlines = true
      }
      propose(LaneLeaseCommand(.expire, lease.holder, renewedAt: lease.renewedAt))
    }
  }

  private var silenceMax: Nanoseconds {
    let time = lane.settings.transactions.laneLeaseTime.rawValue
    #if PLANTED_BUGS
      if PlantedBug.advisoryLeaseExpiresEarly.isPlanted { return Nanoseconds(time / 4) }
    #endif
    return Nanoseconds(time + time / 4)
  }
}
