import FSAPI
import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// Answers the requests of change feeds on a shard's leader.
///
/// It has no state of its own.
package struct ChangeReader {
  let lane: Lane
  let replicaSet: ReplicaSet
  let raftDriver: RaftDriver

  /// Executes a read against the applied state. Throws if a page has to be loaded first.
  func read(_ request: ChangeRequest, at replica: Replica) throws(PageMissing) -> Reply {
    var local = request
    switch covering(request.span, at: replica) {
    case .here(let span): local.span = span
    case .failed(let reply): return reply
    }
    // The changes of a feed have to keep up with the writes, but its first scan is background work.
    let isScan = if case .scan = request.action { true } else { false }
    if isScan {
      local.entriesMax = lane.budget.backgroundStep(of: request.entriesMax, costing: .rows(request.entriesMax) / 2)
      local.bytesMax = lane.budget.backgroundStep(of: request.bytesMax, costing: .entries(bytes: request.bytesMax))
    }
    switch try replica.machine.read(local, store: lane.store) {
    case .response(var response):
      if replica === lane.system {
        response.catalogVersion = replica.latestVersion
        announceCommit(of: replica)
      }
      let body = response.encoded
      if isScan { lane.budget.spend(.entries(bytes: body.count)) }
      return Reply(outcome: .result, body: body)
    case .blocked: return .staleRoute
    case .tooOld: return Reply(tooOld(request, at: replica))
    }
  }

  /// Sends the system shard's commit index to its followers, unless they have been sent this one already.
  ///
  /// A feed's round waits until its node has the catalog version that the leader has reported. The follower would learn of the last
  /// commit only with the next heartbeat, and the system shard commits a time mark every second (Docs/Decisions/0282).
  private func announceCommit(of system: Replica) {
    guard system.reads.announcedCommit < system.raft.commitIndex else { return }
    system.reads.announcedCommit = system.raft.commitIndex
    lane.tasks.soon { [raftDriver] in if system.isLeader { raftDriver.stepRaft(system, .commitUrgent) } }
  }

  /// Returns the reply to a request to start capturing, or nil if that takes a command.
  package func replyToStart(_ span: ChangeSpan, for created: Timestamp, at replica: Replica) -> Reply? {
    let index = replica.machine.totals.changes
    switch covering(span, at: replica) {
    case .failed(let reply): return reply
    case .here where index.catalogVersion < created: return nil
    case .here where !index.isCapturing: return Reply(.cursorTooOld(because: "the recording of changes has ended"))
    case .here(let covered): return Reply(outcome: .result, body: ChangeResponse(covered: covered).encoded)
    }
  }

  private enum Coverage {
    case here(ChangeSpan)
    case failed(Reply)
  }

  private func covering(_ span: ChangeSpan, at replica: Replica) -> Coverage {
    let catalog = lane.catalog
    guard let table = span.tables.first else { return replica === lane.system ? .here(span) : .failed(.staleRoute) }
    if table < catalog.nextTable, catalog.placement(table)?.isDropping ?? true {
      return .failed(Reply(.droppedChangesAreGone))
    }
    guard replica !== lane.system else { return .failed(.staleRoute) }
    guard !replicaSet.isUnrecoverable(replica) else { return .failed(Reply(.unrecoverable(replica.shard))) }
    // Once a dropped table has no job left, it stays where it is.
    let covered = replica.machine.covering(span) {
      catalog.isRetained($0) && !catalog.isResharding($0) && catalog.sharedShard(of: $0) == replica.shard
    }
    return covered.map { .here($0) } ?? .failed(.staleRoute)
  }

  private func tooOld(_ request: ChangeRequest, at replica: Replica) -> Problem {
    var problem =
      if case .scan = request.action {
        Problem(
          .snapshotTooOld, "The feed's snapshot was released, or a table in it was dropped. Start the feed again.")
      } else {
        Problem.cursorTooOld(
          because: "shard \(replica.shard.rawValue) had no consumer at that time, or has reached the limit of "
            + "`change-retention` or `change-retention-size`, or was short of disk space")
      }
    problem.table = lane.catalog.table(request.span.tables[0])?.name
    return problem
  }
}
