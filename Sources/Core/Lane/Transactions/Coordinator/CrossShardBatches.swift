import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Runs each batch that spans shards as a transaction of its own, and runs it again after a conflict.
///
/// The first operation's shard is the anchor, so an idempotency key is recorded where it would be for one shard.
///
/// It has no state of its own.
package final class CrossShardBatches {
  private let lane: Lane
  private let renderer: ReplyRenderer
  private let router: RequestRouter
  private let writePath: WritePath
  private let client: ShardClient
  private let coordinator: TransactionCoordinator
  private let statements: StatementRunner

  private static let retryPause = Nanoseconds.milliseconds(10)

  init(
    lane: Lane, renderer: ReplyRenderer, router: RequestRouter, writePath: WritePath, client: ShardClient,
    coordinator: TransactionCoordinator, statements: StatementRunner
  ) {
    self.lane = lane
    self.renderer = renderer
    self.router = router
    self.writePath = writePath
    self.client = client
    self.coordinator = coordinator
    self.statements = statements
  }

  private struct Batch {
    let handle: RequestHandle
    let request: RoutedRequest
    let operations: [RowOperation]
    let recorded: RecordedResult?
    /// Whether the table names were resolved with a current catalog.
    let isConfirmed: Bool
  }

  package func run(_ handle: RequestHandle) {
    guard router.detach(handle) != nil else { return }
    lane.resumeSoon { self.attempt(handle, isConfirmed: false) }
  }

  private func attempt(_ handle: RequestHandle, isConfirmed: Bool) {
    guard let request = router.detach(handle) else { return }
    guard !coordinator.isOverMemory else {
      lane.statistics.overloaded += 1
      return router.finish(handle, Reply(.overloaded))
    }
    let batch: Batch
    do throws(Rejection) {
      try writePath.encode(lane.system, request.operation)
      let operations = lane.commands.rowOperations()
      let recorded = try lane.commands.takeRecordedResult(partOperations: lane.settings.limits.partOperations)
      batch = Batch(
        handle: handle, request: request, operations: operations, recorded: recorded, isConfirmed: isConfirmed)
    } catch { return fail(handle, renderer.problem(error, of: request.operation), isConfirmed: isConfirmed) }
    coordinator.begin(user: "", for: .batches, .readCommitted, isReadOnly: false, until: request.deadline) {
      [self] result in
      switch result {
      case .failure(let problem): router.finish(handle, Reply(problem))
      case .success(let transaction): write(batch, in: transaction)
      }
    }
  }

  private func write(_ batch: Batch, in transaction: Transaction) {
    transaction.isBusy = true
    transaction.obeysFences = lane.catalog.clusterVersion >= .third
    statements.write(batch.operations, in: transaction, until: batch.request.deadline) {
      self.router.requests[batch.handle] != nil
    } then: { [self] result in
      coordinator.recount(transaction)
      switch result {
      case .success(.applied(let outcomes)): commit(batch, outcomes, in: transaction)
      case .success(let failure): record(failure.result, of: batch, in: transaction)
      case .failure(let problem):
        coordinator.abort(transaction, because: problem)
        fail(batch.handle, problem, isConfirmed: batch.isConfirmed)
      }
    }
  }

  private func commit(_ batch: Batch, _ outcomes: [RowOutcome], in transaction: Transaction) {
    func reply(at timestamp: Timestamp) -> CommandResult { .batch(outcomes.map { $0.committed(at: timestamp) }) }
    let result = batch.recorded.map { recorded in { (timestamp: Timestamp) in recorded.with(reply(at: timestamp)) } }
    transaction.anchor = batch.operations[0].key
    router.setStage(.coordinating(mayTakeEffect: true), of: batch.handle)
    coordinator.commit(transaction, until: batch.request.deadline, result: result) { [self] end in
      switch end {
      case .committed(let timestamp): finish(batch, reply(at: timestamp))
      case .notExecuted(let earlier): finish(batch, earlier)
      case .aborted(let problem): fail(batch.handle, problem, isConfirmed: batch.isConfirmed)
      case .inDoubt, .rolledBack:
        router.finish(batch.handle, Reply(.outcomeUnknown("The shard that decides the batch did not respond.")))
      }
    }
  }

  /// Reports a failed operation. With an idempotency key, the failure is recorded first, unless an earlier attempt has a
  /// record: it may have succeeded and thereby caused this failure.
  private func record(_ failure: CommandResult, of batch: Batch, in transaction: Transaction) {
    guard let recorded = batch.recorded, failure.isRowOutcome else {
      coordinator.rollBack(transaction)
      return finish(batch, failure)
    }
    let decision = CommitDecision(
      anchor: batch.operations[0].key, timestamp: nil, participants: [], result: recorded.with(failure))
    let request = transaction.request(.decide(decision))
    client.send(request, until: batch.request.deadline) { [self] result in
      coordinator.rollBack(transaction)
      switch result {
      case .success(.done): finish(batch, failure)
      case .success(.notExecuted(let earlier)): finish(batch, earlier)
      default: fail(batch.handle, client.problem(result, for: request), isConfirmed: batch.isConfirmed)
      }
    }
  }

  private func finish(_ batch: Batch, _ result: CommandResult) {
    router.finish(batch.handle, renderer.reply(result, to: batch.request.operation))
  }

  /// Handles an attempt that has changed no row.
  private func fail(_ handle: RequestHandle, _ problem: Problem, isConfirmed: Bool) {
    guard let request = router.detach(handle) else { return }
    // An unknown outcome concerns only a request to a shard. The batch itself was certainly not executed.
    if problem.endsTransaction || problem.retry == .unknown && problem.code != .internalError {
      return lane.resume(at: lane.now + Self.retryPause) { self.attempt(handle, isConfirmed: isConfirmed) }
    }
    guard [.tableNotFound, .conflict].contains(problem.code), !isConfirmed else {
      return router.finish(handle, Reply(problem))
    }
    client.refreshCatalog(until: request.deadline) { [self] problem in
      if let problem { router.finish(handle, Reply(problem)) } else { attempt(handle, isConfirmed: true) }
    }
  }
}
