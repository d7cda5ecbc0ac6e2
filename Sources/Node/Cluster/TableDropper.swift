import FSPrimitives
import FSSchema
import FSTables

/// Closes the shards of dropped tables and then removes them from the catalog.
///
/// Invariant: only the system shard's leader has close requests in flight.
final class TableDropper {
  private let lane: Lane
  private let renderer: ReplyRenderer
  private let router: RequestRouter
  private let proposer: Proposer

  /// Those whose closing is asked for, by this leader of the system's shard.
  private var closing: Set<ShardID> = []
  /// When one that could not be closed is tried again.
  private var closeAgainAt = Instant.zero

  init(lane: Lane, renderer: ReplyRenderer, router: RequestRouter, proposer: Proposer) {
    self.lane = lane
    self.renderer = renderer
    self.router = router
    self.proposer = proposer
  }

  /// Closes the shards of the tables that are being dropped. Called at the end of each turn on the system shard's leader.
  func closeDroppedShards() {
    let leaving = lane.catalog.dropping
    guard !leaving.isEmpty, lane.now >= closeAgainAt else { return }
    // A shard that no checkpoint holds yet is made anew from its parent's log after a crash: it goes first.
    let parents = lane.catalog.jobs.filter {
      $0.kind == .split && $0.state != .done && lane.catalog.shard($0.other) != nil
    }.map(\.shard)
    for table in leaving {
      // Its first shard goes last.
      let shards = lane.catalog.shards(of: table)
      let due = shards.dropFirst(shards.count > 1 ? 1 : 0).lazy.filter { !parents.contains($0.id) }
      for shard in due.prefix(64) where closing.insert(shard.id).inserted {
        guard !shard.isPending else {
          shardClosed(shard.id, Reply(status: 204))
          continue
        }
        router.admit(
          PendingRequest(
            origin: .closing(shard.id), deadline: lane.now + .seconds(10), shard: shard.id,
            operation: .steer(shard.id, .close), stage: .waitingForLeader))
      }
    }
  }

  /// A shard of a table that is being dropped has answered.
  func shardClosed(_ shard: ShardID, _ reply: Reply) {
    guard lane.system.isLeader, closing.contains(shard) else { return }
    guard reply.problem == nil || reply.problem?.code == .tableNotFound else {
      closing.remove(shard)
      closeAgainAt = lane.now + .milliseconds(100)
      return
    }
    lane.commands.removeTable(TableID(of: shard))
    proposer.proposeOwn(lane.system)
  }

  /// Forgets which shards were asked to close, so that they are asked again.
  func forgetClosing() { if !closing.isEmpty { closing.removeAll() } }

  /// Another one goes on with what is being dropped.
  func lostSystem() {
    forgetClosing()
    let why = "The table is being dropped, and the leader that saw to it changed. It goes on by itself."
    for handle in router.requests.handles(where: { $0.stage.mayHaveExecuted(write: true) }) {
      switch router.requests[handle]?.stage {
      case .waitingForRemoval: router.finish(handle, Reply(.outcomeUnknown(why)))
      case .waitingForTable(let table): router.finish(handle, renderer.created(table))
      default: break
      }
    }
  }

  /// Who asked for it waits until it is gone.
  func tableRemoved(_ table: TableID) {
    closing.remove(table.shard)
    for handle in router.requests.handles(where: { $0.stage == .waitingForRemoval(table) }) {
      router.finish(handle, Reply(status: 204))
    }
    router.routeWaiting(lane.system)
  }

  func checkInvariants() {
    precondition(closing.isEmpty || lane.system.isLeader, "only the system shard's leader closes shards")
  }
}
