import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Closes the shards of dropped tables and then removes them from the catalog.
///
/// Invariant: only the system shard's leader has close requests in flight.
package final class TableDropper {
  private let lane: Lane
  private let renderer: ReplyRenderer
  private let router: RequestRouter
  private let proposer: Proposer

  /// The shards that this node, as the system shard's leader, has requested to close. A colocated table is listed under
  /// its own number.
  private var closing: Set<ShardID> = []
  /// The time at which a failed close is retried.
  private var closeAgainAt = Instant.zero

  package init(lane: Lane, renderer: ReplyRenderer, router: RequestRouter, proposer: Proposer) {
    self.lane = lane
    self.renderer = renderer
    self.router = router
    self.proposer = proposer
  }

  /// Closes the shards of the tables that are being dropped. Called at the end of each turn on the system shard's
  /// leader.
  package func closeDroppedShards() {
    let leaving = lane.catalog.dropping
    guard !leaving.isEmpty else { return forgetClosing() }
    guard lane.now >= closeAgainAt else { return }
    // After a crash, a shard that is not in a checkpoint yet is rebuilt from its parent's log, so it must be removed
    // before its parent.
    let parents = lane.catalog.jobs.filter {
      $0.createsShard && $0.state != .done && lane.catalog.shard($0.other) != nil
    }.map(\.shard)
    // Only the end of a detach shows which shard has the table.
    for table in leaving where !lane.catalog.isDetaching(table) {
      if let shared = lane.catalog.sharedShard(of: table), closing.insert(table.shard).inserted {
        close(table.shard, by: .sharedTable(.close(table)), in: shared)
      }
      // The table's first shard is removed last.
      let shards = lane.catalog.shards(of: table)
      let due = shards.dropFirst(shards.count > 1 ? 1 : 0).lazy.filter { !parents.contains($0.id) }
      for shard in due.prefix(64) where closing.insert(shard.id).inserted {
        guard !shard.isPending else {
          shardClosed(shard.id, Reply(outcome: .done))
          continue
        }
        close(shard.id, by: .close, in: shard.id)
      }
    }
  }

  private func close(_ number: ShardID, by command: ShardAdminCommand, in shard: ShardID) {
    router.admit(
      RoutedRequest(
        origin: .closing(number), deadline: lane.now + .seconds(10), shard: shard,
        operation: .shardAdmin(shard, command), stage: .waitingForLeader))
  }

  /// Handles a shard's reply to a close command.
  package func shardClosed(_ shard: ShardID, _ reply: Reply) {
    guard lane.system.isLeader, closing.contains(shard) else { return }
    guard reply.problem == nil || reply.problem?.code == .tableNotFound else {
      closing.remove(shard)
      closeAgainAt = lane.now + .milliseconds(100)
      return
    }
    lane.commands.removeTable(TableID(of: shard))
    proposer.proposeInternal(lane.system)
  }

  /// Forgets the close requests in flight, so that they are sent again.
  package func forgetClosing() { if !closing.isEmpty { closing.removeAll() } }

  /// Ends the waiting requests after this node has lost the system shard's leadership. The next leader continues the
  /// drops.
  package func lostSystem() {
    forgetClosing()
    let why = "The leader changed while the table was being dropped. The new leader continues the drop."
    for handle in router.requests.handles(where: { $0.stage.mayHaveExecuted(write: true) }) {
      switch router.requests[handle]?.stage {
      case .waitingForRemoval: router.finish(handle, Reply(.outcomeUnknown(why)))
      case .waitingForTable(let table): router.finish(handle, renderer.created(table))
      default: break
      }
    }
  }

  /// Replies to the drop requests that were waiting for the table's removal.
  package func tableRemoved(_ table: TableID) {
    closing.remove(table.shard)
    for handle in router.requests.handles(where: { $0.stage == .waitingForRemoval(table) }) {
      router.finish(handle, Reply(outcome: .done))
    }
    router.routeWaiting(lane.system)
  }

  package func checkInvariants() {
    precondition(closing.isEmpty || lane.system.isLeader, "only the system shard's leader closes shards")
  }
}
