import FSAPI
import FSEncoding
import FSRaft
import FSSchema
import FSTables

// Writes on the leader are encoded as commands, batched into one entry per turn, and replied to when applied.

/// Encodes a write request as a command for `Proposer`, and replies once the command is applied.
///
/// It has no state of its own.
package final class WritePath {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let activity: ShardActivity
  private let renderer: ReplyRenderer
  private let router: RequestRouter
  private let readPath: ReadPath
  private let proposer: Proposer

  package init(
    lane: Lane, replicaSet: ReplicaSet, activity: ShardActivity, renderer: ReplyRenderer, router: RequestRouter,
    readPath: ReadPath, proposer: Proposer
  ) {
    self.lane = lane
    self.replicaSet = replicaSet
    self.activity = activity
    self.renderer = renderer
    self.router = router
    self.readPath = readPath
    self.proposer = proposer
  }

  /// Encodes a write and adds it to this turn's batch. An encoding error is returned only once the catalog is known to
  /// be current.
  package func plan(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest) {
    if replica.raft.isTransferring { return router.setStage(.waitingForLeader, of: handle) }
    if !proposer.staged.isEmpty, proposer.waitsToStage(handle, request.operation) { return }
    do throws(Rejection) {
      try encode(replica, request.operation)
      proposer.append(replica, handle)
    } catch {
      if passesOn(handle, after: error, replica) { return }
      guard replica.canRead(at: lane.now) else { return readPath.read(replica, handle) }
      router.finish(handle, Reply(renderer.problem(error, of: request.operation)))
    }
  }

  /// Like `plan`, after the catalog has been confirmed as current, so that an encoding error is final.
  package func planConfirmed(_ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest) {
    do throws(Rejection) {
      try encode(replica, request.operation)
      proposer.append(replica, handle)
    } catch {
      if passesOn(handle, after: error, replica) { return }
      router.finish(handle, Reply(renderer.problem(error, of: request.operation)))
    }
  }

  /// Encodes the operation into `Lane.commands`, with the tables of the replica's catalog.
  func encode(_ replica: Replica, _ operation: Operation) throws(Rejection) {
    let catalog = replica.machine.catalog
    switch operation {
    case .put(let path, let body, let condition):
      let table = try catalog.find(path.table)
      try withBytes(path.key, body) { (key, body) throws(Rejection) in
        try lane.commands.put(table, path: key, json: body, condition: condition)
      }
    case .patch(let path, let body, let condition):
      let table = try catalog.find(path.table)
      try withBytes(path.key, body) { (key, body) throws(Rejection) in
        try lane.commands.patch(table, path: key, json: body, condition: condition)
      }
    case .delete(let path, let condition):
      let table = try catalog.find(path.table)
      try withBytes(path.key, []) { (key, _) throws(Rejection) in
        try lane.commands.delete(table, path: key, condition: condition)
      }
    case .batch(let body):
      try withBytes(body, []) { (body, _) throws(Rejection) in try lane.commands.batch(json: body, catalog: catalog) }
    case .write(let write): try lane.commands.write(write, catalog: catalog)
    case .compute: throw Rejection(.notSupported, "This write needs an SQL session.")
    case .idempotent(let key, let write):
      try encode(replica, write)
      proposer.makeIdempotent(key)
    default: try lane.hooks.encodeCatalogChange(replica, operation, catalog)
    }
  }

  /// Passes on a request that failed to encode because a table is not in this shard, or is behind a fence. Returns false for any other.
  private func passesOn(_ handle: RequestHandle, after rejection: Rejection, _ replica: Replica) -> Bool {
    if replica.machine.hasRaisedFences, let table = rejection.table.flatMap(replica.machine.catalog.table(named:)),
      replica.machine.fence(of: table.id) != .open
    {
      // The request may be valid for the table's descriptor, which can have other names and defaults.
      router.finish(handle, Reply(.behindFence(nothingWas: "executed")))
      return true
    }
    guard rejection.code == .tableNotFound, replica !== lane.system else { return false }
    if rejection.operation ?? 0 > 0 {
      lane.hooks.runAcrossShards(handle)
    } else if replica.machine.isShared {
      router.finish(handle, .staleRoute)
    } else {
      return false
    }
    return true
  }

  // MARK: - Replies

  /// Continues or finishes a request whose command was applied.
  package func commandApplied(_ replica: Replica, _ handle: RequestHandle, _ outcome: CommandResult) {
    // The reply to the most frequent outcome does not depend on the request, which is expensive to copy.
    if case .row(.replaced(let version)) = outcome {
      return router.finish(handle, Reply(outcome: .result, etag: version))
    }
    guard let request = router.requests[handle] else { return }
    switch outcome {
    case .row(.schemaChanged), .batchFailed(_, .schemaChanged):
      // The schema changed and nothing was written, so encode the request again.
      router.setStage(.waitingForLeader, of: handle)
      router.route(handle)
    case .row(.locked(let begin)), .batchFailed(_, .locked(let begin)):
      lane.hooks.waitForIntents(replica, handle, .begunAt(begin))
    case .batchFailed(_, .otherShard): lane.hooks.runAcrossShards(handle)
    case .partStaged: router.setStage(.waitingToStage, of: handle)
    case .held, .splitMergeApplied, .splitPending: router.finish(handle, shardCommandReply(request))
    case .tableCreated(let description): router.setStage(.waitingForTable(description.id), of: handle)
    case .captured:
      // A feed's request is answered from the state that results.
      guard case .changes = request.operation else { return router.finish(handle, Reply(outcome: .done)) }
      router.setStage(.waitingForLeader, of: handle)
      router.route(handle)
    case .tableDropped(let table) where request.operation.replacesTable:
      // A client's drop has waited for the transaction, and now concerns the table that has taken the name.
      for waiting in router.requests.handles(where: { $0.stage == .waitingForRemoval(table) }) {
        router.finish(waiting, Reply(Problem(.tableNotFound, "The table was replaced concurrently.")))
      }
      router.finish(handle, Reply(outcome: .done))
    case .tableDropped(let table) where !request.operation.releasesTable:
      router.setStage(.waitingForRemoval(table), of: handle)
    default: router.finish(handle, renderer.reply(outcome, to: request.operation))
    }
  }

  private func shardCommandReply(_ request: RoutedRequest) -> Reply {
    guard let replica = replicaSet.replica(request.shard) else { return Reply(.noQuorum) }
    if case .shardAdmin(_, .hold(_, let epoch)) = request.operation, epoch != replica.machine.span.epoch {
      return Reply(Problem(.conflict, "A shard is being split or merged."))
    }
    activity.noteChanged(replica)
    var writer = ByteWriter()
    ShardLayout(replica.machine).encode(into: &writer)
    return Reply(outcome: .result, body: writer.bytes)
  }
}

extension Operation {
  /// Whether the operation only starts the removal of a table that was dropped earlier.
  fileprivate var releasesTable: Bool { if case .subscription = self { true } else { false } }

  fileprivate var replacesTable: Bool { if case .subscription(.replace) = self { true } else { false } }
}
