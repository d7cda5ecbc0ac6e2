import FSAPI
import FSPrimitives
import FSTables

/// A period in which this lane leads the system shard, and the link's record does not change. No continuation runs after its end.
final class FailoverTenure {
  let lane: Lane
  let witness: WitnessClient
  let record: LinkRecord
  let settings: FailoverRecord
  let peer: LinkRecord.Peer
  let term: Term
  let startedAt: Instant
  private let client: ShardClient

  private(set) var hasCheckedWitness = false
  private var witnessProblem: String?
  private var peerProblem: String?

  private static let stepTime = Nanoseconds.seconds(2)

  init(
    _ record: LinkRecord, _ settings: FailoverRecord, _ peer: LinkRecord.Peer, lane: Lane, client: ShardClient,
    witness: WitnessClient
  ) {
    self.record = record
    self.settings = settings
    self.peer = peer
    self.lane = lane
    self.client = client
    self.witness = witness
    term = lane.system.raft.term
    startedAt = lane.now
  }

  var isCurrent: Bool { lane.leadsCatalog && lane.system.raft.term == term && lane.catalog.linkEpoch == record.epoch }
  var clusterID: String { lane.settings.clusterID }

  // MARK: - Reports

  var problem: String? { witnessProblem ?? peerProblem }

  func log(_ event: String) { lane.effects.notices.append(.failover(event)) }

  /// Records the outcome of the latest request to the witness. Nil means that all is well.
  func noteWitness(problem: String?) {
    if let problem, witnessProblem == nil, settings.stage == .active { log(problem) }
    witnessProblem = problem
    hasCheckedWitness = true
  }

  /// Like `noteWitness`, for the other cluster.
  func notePeer(problem: String?) {
    if let problem, peerProblem == nil, settings.stage == .active { log(problem) }
    peerProblem = problem
  }

  // MARK: - Steps

  func after(_ pause: Nanoseconds, _ action: @escaping () -> Void) {
    lane.tasks.at(lane.now + pause) { if self.isCurrent { action() } }
  }

  /// Takes a timestamp, however long that takes. This also confirms with a quorum that the tenure has not ended.
  func takeTimestamp(then done: @escaping (Timestamp) -> Void) {
    client.takeTimestamp(until: lane.now + Self.stepTime) { [self] result in
      guard isCurrent else { return }
      guard case .success(let timestamp) = result else {
        return after(Failover.urgentInterval) { self.takeTimestamp(then: done) }
      }
      done(timestamp)
    }
  }

  /// Changes the record, which ends this tenure. `retry` runs if that has failed.
  func change(because event: String, _ edit: (inout LinkRecord) -> Void, orElse retry: @escaping () -> Void) {
    var next = record
    edit(&next)
    next.epoch += 1
    client.call(.linkCommand(.set(next), term), until: lane.now + Self.stepTime) { [self] reply in
      if reply.problem == nil { log(event) } else { after(Failover.urgentInterval, retry) }
    }
  }

  /// Reads the witness's row, which is nil if there is none. After a failure and a pause, `retry` runs instead of `done`.
  func read(then done: @escaping (WitnessRow?) -> Void, orElse retry: @escaping () -> Void) {
    witness.read(for: record) { self.proceed($0, done, retry) }
  }

  /// Replaces the witness's row if it has not changed. Failures are handled as in `read`.
  func replace(
    _ old: WitnessRow?, with new: WitnessRecord, then done: @escaping (WitnessRow) -> Void,
    orElse retry: @escaping () -> Void
  ) {
    witness.replace(old, with: new, for: record) { self.proceed($0, done, retry) }
  }

  private func proceed<Value>(_ result: Result<Value, Problem>, _ done: (Value) -> Void, _ retry: @escaping () -> Void)
  {
    guard isCurrent else { return }
    switch result {
    case .success(let value): done(value)
    case .failure(let problem) where problem.code == .conditionFailed: after(Failover.urgentInterval, retry)
    case .failure(let problem):
      noteWitness(problem: "The witness is unavailable. \(problem.detail)")
      after(Failover.interval, retry)
    }
  }
}
