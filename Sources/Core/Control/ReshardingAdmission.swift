import FSAPI
import FSPrimitives
import FSSchema
import FSStore
import FSTables

/// Proposes the command of a split, a detach or a merge when it can abort no transaction (Docs/Decisions/0113), and
/// will block the shard only briefly (Docs/Decisions/0190). Its pages are loaded first (Docs/Decisions/0285).
///
/// A request waits for `LockDrain.renewalTime` at most. Its job then learns what it waits for, and repeats it unless the job has
/// been cancelled.
///
/// It has no state of its own.
package final class ReshardingAdmission {
  private let lane: Lane
  private let router: RequestRouter
  private let writePath: WritePath
  private let placementAdvisor: PlacementAdvisor
  private let participant: TransactionParticipant
  private let lockDrain: LockDrain
  private let splitCopier: SplitCopier
  private let pageLoader: PageLoader
  private let pacer: BulkPacer

  /// How often a command that waits for pages is looked at.
  private static let pageInterval = Nanoseconds.milliseconds(1)
  /// A command with less time than this left is proposed without waiting, so that its job advances in any case.
  private static let proposalTime = Nanoseconds.seconds(1)

  package init(
    lane: Lane, router: RequestRouter, writePath: WritePath, placementAdvisor: PlacementAdvisor,
    participant: TransactionParticipant, lockDrain: LockDrain, splitCopier: SplitCopier,
    pageLoader: PageLoader, pacer: BulkPacer
  ) {
    self.lane = lane
    self.router = router
    self.writePath = writePath
    self.placementAdvisor = placementAdvisor
    self.participant = participant
    self.lockDrain = lockDrain
    self.splitCopier = splitCopier
    self.pageLoader = pageLoader
    self.pacer = pacer
  }

  /// Handles a job's request on the shard's leader.
  package func execute(
    _ command: SplitMergeCommand, _ replica: Replica, _ handle: RequestHandle, _ request: RoutedRequest
  ) {
    if let problem = obstacleToCopy(for: command, replica) { return router.finish(handle, Reply(problem)) }
    let checked: SplitMergeCommand
    do throws(Rejection) { checked = try placementAdvisor.checked(command, replica) } catch {
      return router.finish(handle, Reply(Problem(error, of: request.operation)))
    }
    if lane.now + Self.proposalTime < request.deadline, let delay = delay(of: checked, at: replica) {
      return hold(handle, for: delay)
    }
    // A standby's writers take no locks. `TransactionParticipant.drain` holds them back once the command has been rejected.
    guard !lane.catalog.rejectsClientWrites, let change = change(by: checked, in: replica) else {
      return writePath.plan(replica, handle, request)
    }
    router.setStage(.waitingForLock, of: handle)
    lockDrain.drain(replica, for: change, .renewed, until: lane.now + LockDrain.renewalTime) {
      [unowned self] outcome in
      guard router.requests[handle]?.stage == .waitingForLock else { return }
      guard outcome == .timedOut else { return writePath.plan(replica, handle, request) }
      router.finish(
        handle, Reply(.awaitingTransactions(in: replica.shard, oldest: lockDrain.oldestAwaited(in: replica))))
    } isUnderWay: { [router] in
      // If the request expires first, lock requests still wait for the command, as for any write that took no locks.
      router.requests[handle]?.stage.isProposed == true
    }
    if lockDrain.awaitsLoad(in: replica) { participant.drain(replica) }
  }

  /// Requests the command's missing pages. Returns how long the command should stay out of the log, or nil if it can be proposed.
  private func delay(of command: SplitMergeCommand, at replica: Replica) -> Nanoseconds? {
    let pages = lane.store.mayMissPages ? replica.machine.missingPages(for: command, store: lane.store) : []
    for page in pages { pageLoader.load(page, for: .shard(replica.shard)) }
    guard pages.isEmpty else { return Self.pageInterval }
    guard case .tally = command.step else { return nil }
    return pacer.admitsNextCommand(at: replica) ? nil : BulkPacer.retryInterval
  }

  private func hold(_ handle: RequestHandle, for delay: Nanoseconds) {
    router.setStage(.waitingForPacer, of: handle)
    lane.tasks.at(lane.now + delay) { [router] in
      if router.requests[handle]?.stage == .waitingForPacer { router.route(handle) }
    }
  }

  /// Returns the reply to a split or a detach whose new shard still lacks some old versions and records. The job repeats the command.
  private func obstacleToCopy(for command: SplitMergeCommand, _ replica: Replica) -> Problem? {
    switch command.step {
    case .split, .detach: guard change(by: command, in: replica) != nil else { return nil }
    case .fence, .freeze, .absorb, .tally: return nil
    }
    switch splitCopier.status(of: replica) {
    case .ready, .lacksSpace: return nil
    case .copying(let bytes):
      let shard = replica.shard.rawValue
      return Problem(
        .conflict, "Shard \(shard) is copying its old versions and records, and keeps serving: \(bytes) bytes so far.")
    case .awaitsIntents:
      participant.drain(replica)
      return .awaitingTransactions(in: replica.shard, oldest: nil)
    }
  }

  /// Returns nil if applying the command will move no rows away.
  private func change(by command: SplitMergeCommand, in replica: Replica) -> PlannedChange? {
    guard command.epoch == replica.machine.span.epoch, let own = replica.machine.catalog.ownTable?.id else {
      return nil
    }
    switch command.step {
    case .split(let key, _): return isSealed(own, in: replica) ? nil : .rows(from: StateKey.rowPrefix(own) + key)
    case .freeze: return isSealed(own, in: replica) ? nil : .rows(from: StateKey.rowPrefix(own))
    case .detach(let table, _): return isSealed(table, in: replica) ? nil : .table(table)
    case .fence, .absorb, .tally: return nil
    }
  }

  /// The transaction that has sealed a table waits for the table's jobs, which their commands then cancel.
  private func isSealed(_ table: TableID, in replica: Replica) -> Bool {
    let locks = (try? replica.machine.tableLocks(lane.store)) ?? []
    return locks.contains { $0.table == table && $0.state != .held }
  }
}
