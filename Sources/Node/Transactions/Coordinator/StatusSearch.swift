import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// Finds the outcome of a transaction without its coordinator, which alone knew the anchor.
///
/// Every shard is asked to abort the transaction. One that has committed it says so, and the others record that it
/// cannot commit there any more. The answer is therefore final, even if the coordinator is still running.
///
/// It has no state of its own.
final class StatusSearch {
  private let lane: Lane
  private let client: ShardClient

  init(lane: Lane, client: ShardClient) {
    self.lane = lane
    self.client = client
  }

  private final class Findings {
    var committed: TransactionStatus?
    var isForgotten = false
    var failure: Problem?
  }

  func find(
    _ id: TransactionID, until deadline: Instant, then done: @escaping (Result<TransactionStatus, Problem>) -> Void
  ) {
    let findings = Findings()
    // The record in the system shard covers tables that are created after the catalog was read.
    abort(id, from: StateKey.systemShardKey, before: [], findings, until: deadline) { [self] in
      client.refreshCatalog(until: deadline) { [self] problem in
        findings.failure = findings.failure ?? problem
        client.forEach(lane.catalog.shards.filter { !$0.isPending }) { [self] shard, next in
          let start = StateKey.rowPrefix(shard.table) + shard.span.start
          abort(id, from: start, before: shard.span.end, findings, until: deadline) {
            // Any problem stops the search.
            next(findings.committed == nil ? nil : .unexpectedResponse)
          }
        } then: { _ in
          if let committed = findings.committed { return done(.success(committed)) }
          done(findings.failure.map { .failure($0) } ?? .success(findings.isForgotten ? .forgotten : .aborted))
        }
      }
    }
  }

  /// Asks the shards that now cover a range of one table. An empty `end` is unbounded.
  private func abort(
    _ id: TransactionID, from start: [UInt8], before end: [UInt8], _ findings: Findings, until deadline: Instant,
    then done: @escaping () -> Void
  ) {
    let request = ShardRequest(id, .abort(start))
    client.send(request, until: deadline) { [self] result in
      switch result {
      case .success(.status(let status, let next)):
        if case .committed = status { findings.committed = status }
        if status == .forgotten { findings.isForgotten = true }
        guard findings.committed == nil, !next.isEmpty, end.isEmpty || next.lexicographicallyPrecedes(end) else {
          break
        }
        return abort(
          id, from: StateKey.rowPrefix(request.table) + next, before: end, findings, until: deadline, then: done)
      case .success(.tableDropped), .success(.shardLost): findings.isForgotten = true
      case .failure(let problem) where problem.code == .outcomeUnknown && lane.now < deadline:
        return abort(id, from: start, before: end, findings, until: deadline, then: done)
      default:
        let cause = client.problem(result, for: request)
        findings.failure = Problem(
          .notReady, "A shard could not be asked about the transaction (\(cause.code.name)). Retry.")
      }
      done()
    }
  }
}
