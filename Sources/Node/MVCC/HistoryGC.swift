import FSPrimitives
import FSRaft
import FSTables

// `/v1/snapshots`: moments that are kept on request, with who asked for them and how old they are. The system's shard has the list
// (`Tables/MVCC/ShardMachine+Pins.swift`), and they are of all tables:
//
//     asked for ─► every table's shard holds: it keeps what is replaced from here on ─► pinned, later than all of that
//
// From then on the leader of each shard tells it of the oldest moment that is pinned, as it says that time has passed.

/// Garbage-collects old MVCC versions through the log, and protects the versions that pinned snapshots need.
///
/// It owns `Replica.history`.
///
/// Invariant: only a leader has an advance command in flight.
final class HistoryGC {
  private let lane: Lane
  private let spaceBudget: SpaceBudget
  private let router: RequestRouter
  private let timestamps: TimestampClient
  private let readPath: ReadPath
  private let proposer: Proposer

  init(
    lane: Lane, spaceBudget: SpaceBudget, router: RequestRouter, timestamps: TimestampClient, readPath: ReadPath,
    proposer: Proposer
  ) {
    self.lane = lane
    self.spaceBudget = spaceBudget
    self.router = router
    self.timestamps = timestamps
    self.readPath = readPath
    self.proposer = proposer
  }

  /// As long as the request may take, and a minute for every leader to hear of the pin.
  private var holdMilliseconds: UInt32 {
    min(lane.settings.limits.deadlineMax + .seconds(60), .seconds(600)).wholeMilliseconds
  }

  /// What comes before a moment is pinned.
  func holdTables(_ handle: RequestHandle, _ request: PendingRequest) {
    let shards = lane.catalog.servingShards
    router.setStage(.waitingForParts(shards.count), of: handle)
    guard !shards.isEmpty else { return goOn(handle) }
    for shard in shards {
      router.admit(
        PendingRequest(
          origin: .whole(handle), deadline: request.deadline, shard: shard.id,
          operation: .steer(shard.id, .hold(milliseconds: holdMilliseconds, epoch: shard.span.epoch)),
          stage: .waitingForLeader))
    }
  }

  func partAnswered(_ handle: RequestHandle, _ reply: Reply) {
    guard case .waitingForParts(let count) = router.requests[handle]?.stage else { return }
    // A shard that is gone meanwhile has nothing to keep.
    if let problem = reply.problem, problem.code != .tableNotFound {
      let why =
        "A table did not say in time that it keeps what it replaces. Nothing was done: repeat it. (\(problem.detail))"
      return router.finish(handle, Reply(Problem(.notReady, why)))
    }
    router.setStage(.waitingForParts(count - 1), of: handle)
    if count == 1 { goOn(handle) }
  }

  private func goOn(_ handle: RequestHandle) {
    router.setPrepared(handle)
    router.route(handle)
  }

  private func isShortOfPages(_ replica: Replica) -> Bool {
    spaceBudget.room.pages != nil || replica.votersRoom.isMajorityShort
  }

  /// What is kept for somebody is not worth that everybody's writes are refused: while room is short the oldest goes, then the next.
  func giveUpKeptWhenShort(_ replica: Replica) {
    guard isShortOfPages(replica), let oldest = replica.machine.catalog.pins.first, replica.isLeader,
      lane.now >= replica.history.giveUpKeptAt, !replica.raft.isTransferring,
      spaceBudget.hasRoomForOwnWork(of: replica)
    else { return }
    replica.history.giveUpKeptAt = lane.now + Self.giveUpInterval
    lane.effects.notices.append(.keptSnapshotGivenUp(oldest.version, owner: oldest.owner))
    lane.commands.release(oldest.version)
    proposer.proposeOwn(replica)
  }

  /// In which the room of what only one snapshot needed comes back.
  private static let giveUpInterval = Nanoseconds.seconds(5)

  // MARK: - Garbage collection

  /// Older versions age by the log: the leader says how much time has passed, and drops what is old a bounded step at a
  /// time. While there is nothing old, nothing is said.
  func proposeAdvance(_ replica: Replica) {
    guard lane.now >= replica.history.advanceAt, replica.isLeader else { return }
    replica.history.advanceAt = lane.now + lane.settings.advanceInterval
    guard !replica.raft.isTransferring, !replica.history.advanceInFlight, spaceBudget.hasRoomForOwnWork(of: replica)
    else { return }
    guard isHistoryAging(replica) else {
      _ = replica.takeElapsed(lane.now)
      return
    }
    // What goes is no kept snapshot's by the list that this node has: after a start, or away from the others, that may be an old one.
    guard replica === lane.system || readPath.staleness(of: lane.system) != nil else {
      replica.history.advanceAt = lane.now + .seconds(1)
      return readPath.askHowFresh(lane.system)
    }
    proposeAdvanceNow(replica)
  }

  private func proposeAdvanceNow(_ replica: Replica) {
    replica.history.advanceInFlight = true
    if replica.machine.totals.history.isHeld, isShortOfPages(replica), lane.catalog.pins.isEmpty {
      lane.commands.hold(milliseconds: 0)
      proposer.proposeOwn(replica)
    }
    lane.commands.advance(
      elapsed: replica.takeElapsed(lane.now), retention: lane.settings.historyRetention.wholeMilliseconds,
      pinned: replica === lane.system ? nil : lane.catalog.pins.first?.version)
    proposer.proposeOwn(replica)
  }

  /// There is something old, or what is kept is not what shall be.
  func isHistoryAging(_ replica: Replica) -> Bool {
    // The log of a new shard has no command that is older than its rows.
    guard !replica.isVacant else { return false }
    let history = replica.machine.totals.history
    let pins = lane.catalog.pins
    return history.records > 0 || history.isRetained != (lane.settings.historyRetention > .zero || !pins.isEmpty)
      || replica === lane.system && !pins.isEmpty
  }

  /// Notes that an advance command was applied. If it left old versions behind, the next one is due at once.
  func advanceApplied(_ replica: Replica, isFinished: Bool) {
    replica.history.advanceInFlight = false
    if !isFinished { replica.history.advanceAt = lane.now }
  }

  /// While tables are written and the system's shard is not, nothing is committed there: then a small command is.
  func renewTimestamps() {
    guard let committed = lane.system.raft.committedInTerm, timestamps.isLow(at: committed),
      !lane.system.history.advanceInFlight,
      !lane.system.raft.isTransferring, spaceBudget.hasRoomForOwnWork(of: lane.system)
    else { return }
    proposeAdvanceNow(lane.system)
  }

  func checkInvariants(of replica: Replica) {
    precondition(!replica.history.advanceInFlight || replica.isLeader, "only a leader has an advance command in flight")
  }
}
