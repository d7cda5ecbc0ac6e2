import FSAPI
import FSPrimitives
import FSTables

/// Aborts a transaction without its coordinator, unless it has committed. ParallelCommit.swift describes the protocol.
///
/// An anchor that has its part of a parallel commit responds with the list of the other parts. Each of their shards then reports the
/// part's timestamp, or records that it will never accept it. Both answers are final, so all recoveries and the coordinator agree.
///
/// It has no state of its own.
struct CommitRecovery {
  let lane: Lane
  let client: ShardClient

  private final class Findings {
    /// The largest timestamp of the prepared parts so far.
    var timestamp: Timestamp
    var lacksPart = false

    init(timestamp: Timestamp) { self.timestamp = timestamp }
  }

  /// Like sending `abort` to the key's shard, but the response is never `undecided`. After a failure, it can be repeated.
  func abort(
    _ id: TransactionID, at key: [UInt8], until deadline: Instant, then done: @escaping ShardClient.ResponseHandler
  ) {
    client.send(ShardRequest(id, .abort(key)), until: deadline) { result in
      guard case .success(.undecided(let commit)) = result else { return done(result) }
      recover(commit, of: id, until: deadline, then: done)
    }
  }

  private func recover(
    _ commit: UndecidedCommit, of id: TransactionID, until deadline: Instant,
    then done: @escaping ShardClient.ResponseHandler
  ) {
    let findings = Findings(timestamp: commit.preparedAt)
    client.forEach(Array(commit.otherKeys.indices), width: commit.otherKeys.count) { position, next in
      let request = ShardRequest(id, .preventPrepare(commit.otherKeys[position], part: position + 1))
      client.send(request, until: deadline) { next(note($0, to: request, in: findings)) }
    } then: { problem in
      if let problem, !findings.lacksPart { return done(.failure(problem)) }
      let decision = CommitDecision(
        anchor: commit.anchor, timestamp: findings.timestamp, participants: commit.otherKeys, result: nil)
      let request = ShardRequest(id, findings.lacksPart ? .forceAbort(commit.anchor) : .decide(decision))
      client.send(request, until: deadline) { result in
        if case .success(.status(.committed, _)) = result { lane.statistics.commitsRecovered += 1 }
        if case .success(.status(.aborted, _)) = result { lane.statistics.commitsPrevented += 1 }
        done(result)
      }
    }
  }

  /// Returns the problem if the result does not tell whether the part is prepared.
  private func note(_ result: Result<ShardResponse, Problem>, to request: ShardRequest, in findings: Findings)
    -> Problem?
  {
    switch result {
    case .success(.written(_, _, let timestamp)): findings.timestamp = max(findings.timestamp, timestamp)
    // A part is resolved only after the anchor's decision, which `forceAbort` then returns. A table is closed only after that too.
    case .success(.status), .success(.tableDropped): findings.lacksPart = true
    case .success(.shardLost):
      findings.lacksPart = true
      lane.effects.notices.append(
        .transactionDamaged(request.transaction, lostShard: client.shard(of: request.key), isCommitted: false))
    default: return client.problem(result, for: request)
    }
    return nil
  }
}
