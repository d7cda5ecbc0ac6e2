import FSPrimitives
import FSRaft
import FSSchema
import FSTables

// Writes on the leader: planned into commands, gathered into one entry a turn, answered when applied.

/// Encodes a write request as a command for `Proposer`, and replies once the command is applied.
///
/// It has no state of its own.
final class WritePath {
  private let lane: Lane
  private let replicaSet: ReplicaSet
  private let activity: ShardActivity
  private let renderer: ReplyRenderer
  private let router: RequestRouter
  private let readPath: ReadPath
  private let proposer: Proposer

  init(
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

  /// Makes a write's command and puts it into the turn's batch. What the catalog refuses is refused only when the
  /// catalog is certainly current.
  func plan(_ replica: Replica, _ handle: RequestHandle, _ request: PendingRequest) {
    if replica.raft.isTransferring { return router.setStage(.waitingForLeader, of: handle) }
    if !proposer.staged.isEmpty, proposer.waitsToStage(handle, request.operation) { return }
    do throws(Rejection) {
      try encode(replica, request.operation)
      proposer.append(replica, handle)
    } catch {
      guard replica.canRead(at: lane.now) else { return readPath.read(replica, handle) }
      router.finish(handle, Reply(renderer.problem(error, of: request.operation)))
    }
  }

  /// The catalog is current: what it refuses now is refused.
  func planConfirmed(_ replica: Replica, _ handle: RequestHandle, _ request: PendingRequest) {
    do throws(Rejection) {
      try encode(replica, request.operation)
      proposer.append(replica, handle)
    } catch {
      router.finish(handle, Reply(renderer.problem(error, of: request.operation)))
    }
  }

  /// Leaves the command in `commands.bytes`.
  private func encode(_ replica: Replica, _ operation: Operation) throws(Rejection) {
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
      do throws(Rejection) {
        try withBytes(body, []) { (body, _) throws(Rejection) in try lane.commands.batch(json: body, catalog: catalog) }
      } catch { throw crossShard(replica, error) ?? error }
    case .once(let key, let write):
      try encode(replica, write)
      proposer.makeIdempotent(key)
    default: try lane.hooks.encodeCatalogChange(replica, operation, catalog)
    }
  }

  /// Another table than that of the first operation is in another shard.
  private func crossShard(_ replica: Replica, _ rejection: Rejection) -> Rejection? {
    guard rejection.code == .tableNotFound, let name = rejection.table, replica !== lane.system,
      let other = lane.catalog.table(named: name)
    else { return nil }
    if other.id.isSystem {
      return Rejection(
        .forbidden, "Table \(name) belongs to the system and is changed by the cluster only.", table: name,
        operation: rejection.operation)
    }
    return Rejection(
      .crossShard,
      "\(name) is in shard \(other.id.shard.rawValue), the table of the first operation in shard \(replica.shard.rawValue): "
        + "send a batch for each table.", table: name, operation: rejection.operation)
  }

  // MARK: - Answers

  /// The command of a request was applied: answers it.
  func commandApplied(_ handle: RequestHandle, _ outcome: FSTables.Reply) {
    guard let request = router.requests[handle] else { return }
    switch outcome {
    case .row(.schemaChanged), .batchFailed(_, .schemaChanged):
      // Nothing was changed, and the catalog now knows better: encode it again.
      router.setStage(.waitingForLeader, of: handle)
      router.route(handle)
    case .partStaged: router.setStage(.waitingToStage, of: handle)
    case .held, .splitMergeApplied, .splitPending: router.finish(handle, steered(request))
    case .tableCreated(let description): router.setStage(.waitingForTable(description.id), of: handle)
    case .tableDropped(let table): router.setStage(.waitingForRemoval(table), of: handle)
    default: router.finish(handle, renderer.reply(outcome, to: request.operation))
    }
  }

  private func steered(_ request: PendingRequest) -> Reply {
    guard let replica = replicaSet.replica(request.shard) else { return Reply(.noQuorum) }
    if case .steer(_, .hold(_, let epoch)) = request.operation, epoch != replica.machine.span.epoch {
      return Reply(Problem(.conflict, "A shard is being split or merged."))
    }
    activity.noteChanged(replica)
    var writer = ByteWriter()
    replica.machine.span.encode(into: &writer)
    return Reply(status: 200, body: writer.bytes)
  }
}
