// A commit across shards in one replication round, after CockroachDB's parallel commits (Docs/Internals/Commits.md).
//
// The coordinator sends one prepare, a *part*, to each shard. The anchor's part lists the others.
//
//     coordinator              anchor                 other shard
//          │── part 0, with list ─►│                       │
//          │── part 1 ─────────────┼──────────────────────►│
//          │◄─ prepared at 7 ──────│                       │
//          │◄─ prepared at 9 ──────┼───────────────────────│     committed at 9: the client gets its response
//          │── decide at 9 ───────►│── resolve at 9 ──────►│
//
// The decision only writes down what is already true. If the coordinator fails before it, `CommitRecovery` reaches the same one.
//
// A busy lane saves the anchor's intents and the decision, and waits for a second round instead (Docs/Internals/Commits.md). The anchor gets no
// part. As the *last agent*, it commits in one phase once the others are prepared. Until then, anyone may abort the transaction there.
//
//          │── part 1 ─────────────┼──────────────────────►│
//          │◄─ prepared at 9 ──────┼───────────────────────│
//          │── commit, with list ─►│── resolve at 12 ─────►│
//          │◄─ committed at 12 ────│                       │
//
// # Invariants
//
// 1. The coordinator reports a commit only if all parts are prepared or the anchor has applied the commit. Both have the same timestamp.
// 2. Others abort at an anchor that has its part only after they have prevented another part for good.
// 3. A coordinator that has not reported the commit may abort at the anchor without that. Everyone else learns the outcome from the
//    anchor, so its log settles a race with a recovery.
// 4. A part that no shard has accepted is never sent again. The list is then incomplete for good, and the transaction is an ordinary
//    one that can be rolled back, or committed in two phases.

import FSAPI
import FSPrimitives
import FSTables

/// Prepares the parts of one transaction, and sends its decision unless it has a last agent.
final class ParallelCommit {
  enum Outcome {
    /// All parts are prepared, and this is the largest of their timestamps. Without a last agent, the transaction is committed.
    case prepared(Timestamp)
    /// A part will never be prepared, but the transaction may still commit in two phases.
    case declined(CommitDecline)
    /// A part will never be prepared, and the transaction has to be rolled back.
    case rejected(Problem)
    /// All parts may be prepared, now or later. The caller has to send `forceAbort`.
    case unknown(Problem)
  }

  private let lane: Lane
  private let client: ShardClient
  private let transaction: Transaction
  private let parts: [WriteRequest]
  /// The request for each of `parts`. Completions capture a position, because a copy of a request is expensive.
  private let requests: [ShardRequest]
  private let hasLastAgent: Bool

  private var runningCount: Int
  /// The outcome if the running parts are prepared.
  private var outcome = Outcome.prepared(.zero)
  /// The keys of the parts that may be prepared although no response has said so.
  private var keysInDoubt: [[UInt8]] = []

  private static let retryPause = Nanoseconds.milliseconds(20)
  /// How long the decision is sent. Afterwards, the shards recover the transaction.
  private static let decisionTime = Nanoseconds.seconds(5)

  init(_ plan: ParallelCommitPlan, of transaction: Transaction, lane: Lane, client: ShardClient) {
    self.lane = lane
    self.client = client
    self.transaction = transaction
    parts = plan.parts
    requests = plan.parts.map { transaction.request(.write($0)) }
    hasLastAgent = plan.lastAgentCommit != nil
    runningCount = plan.parts.count
  }

  /// Call once. The shards that have prepared their parts are the transaction's participants by the time that `done` is called.
  func run(until deadline: Instant, then done: @escaping (Outcome) -> Void) {
    transaction.anchor = parts[0].anchor
    for position in parts.indices {
      lane.budget.spend(rows: parts[position].rowCount)
      perform(step: position) { [self] in prepare(at: position, doubt: nil, until: deadline, then: done) }
    }
  }

  private func partEnded(at position: Int, _ result: Outcome, then done: @escaping (Outcome) -> Void) {
    if case .unknown = result { keysInDoubt.append(parts[position].key) }
    note(result)
    runningCount -= 1
    guard runningCount == 0 else { return }
    switch outcome {
    // A rollback should reach these parts too. A commit must not rely on the local catalog's idea of their shards.
    case .rejected, .unknown: for key in keysInDoubt { transaction.noteIntents(in: client.shard(of: key), key: key) }
    case .prepared, .declined: break
    }
    guard case .prepared(let timestamp) = outcome else { return done(outcome) }
    if hasLastAgent { return perform(step: parts.count) { done(.prepared(timestamp)) } }
    done(outcome)
    perform(step: parts.count) { [self] in decide(at: timestamp, until: lane.now + Self.decisionTime) }
  }

  /// Calls `body` at once, except in the simulator: see `TransactionSettings.parallelCommitStall`.
  private func perform(step: Int, _ body: @escaping () -> Void) {
    guard let stall = lane.settings.transactions.parallelCommitStall, transaction.id.begin.rawValue % 11 == UInt64(step)
    else { return body() }
    lane.resume(at: lane.now + stall, body)
  }

  /// `doubt` is the failure of an earlier copy of the request that may have been applied. No rejection is final after that.
  private func prepare(
    at position: Int, doubt: Problem?, until deadline: Instant, then done: @escaping (Outcome) -> Void
  ) {
    client.send(requests[position], until: deadline) { [self] result in
      switch result {
      case .success(.written(_, let shard, let timestamp)):
        transaction.noteIntents(in: shard, key: parts[position].key)
        partEnded(at: position, .prepared(timestamp), then: done)
      case .success(.commitDeclined(let reason)):
        partEnded(at: position, doubt.map { .unknown($0) } ?? .declined(reason), then: done)
      case .failure(let problem) where problem.retry == .unknown:
        guard lane.now + Self.retryPause < deadline else {
          return partEnded(at: position, .unknown(problem), then: done)
        }
        lane.resume(at: lane.now + Self.retryPause) {
          self.prepare(at: position, doubt: problem, until: deadline, then: done)
        }
      default:
        let problem = client.problem(result, for: requests[position])
        partEnded(at: position, doubt == nil ? .rejected(problem) : .unknown(problem), then: done)
      }
    }
  }

  /// Combines one part's result with the others. One part that will never be prepared ends the doubt about the rest.
  private func note(_ result: Outcome) {
    switch (outcome, result) {
    case (.prepared(let earlier), .prepared(let timestamp)):
      outcome = .prepared(max(earlier, timestamp))
      #if PLANTED_BUGS
        if PlantedBug.commitTimestampTooLow.isPlanted { outcome = result }
      #endif
    case (.prepared, _), (.unknown, .declined), (.unknown, .rejected), (.declined, .rejected): outcome = result
    default: break
    }
  }

  private func decide(at timestamp: Timestamp, until deadline: Instant) {
    let keys = parts.map { StateKey.routingPrefix($0.key) }
    let decision = CommitDecision(anchor: parts[0].anchor, timestamp: timestamp, participants: keys, result: nil)
    client.send(ShardRequest(transaction.id, .decide(decision)), until: deadline) { [self] result in
      guard case .failure(let problem) = result, problem != .removed, lane.now + Self.retryPause < deadline else {
        return
      }
      lane.resume(at: lane.now + Self.retryPause) { self.decide(at: timestamp, until: deadline) }
    }
  }
}
