import FSAPI
import FSPrimitives
import FSTables

/// A version of the witness's record.
struct WitnessRow {
  let record: WitnessRecord
  let etag: Timestamp
  /// When this lane first saw the version. Every lease that the witness has granted up to it was requested before then.
  let seenAt: Instant
}

/// Sends the requests of automatic failover to the other two sites. Every completion is called once, from the task queue.
package final class WitnessClient {
  private let lane: Lane
  /// Never iterated.
  private var calls: [UInt64: (Reply) -> Void] = [:]
  private var lastCall: UInt64 = 0
  private var latest: (witness: String, row: WitnessRow)?

  private static let malformed = Problem(.notReady, "Its record is malformed. Run `fscluster dc witness` again.")

  init(lane: Lane) { self.lane = lane }

  func send(_ message: FailoverSend.Message, then done: @escaping (Reply) -> Void) {
    lastCall += 1
    // A reply may outlive the process that sent its request.
    let id = lane.boot << 40 | lastCall
    calls[id] = done
    lane.effects.failoverSends.append(FailoverSend(id: id, message: message))
    lane.tasks.at(lane.now + FailoverSend.timeout + .milliseconds(100)) {
      self.replied(to: id, Reply(Problem(.deadlineExceeded, "It did not respond in time.")))
    }
  }

  package func replied(to id: UInt64, _ reply: Reply) {
    if let done = calls.removeValue(forKey: id) { lane.tasks.soon { done(reply) } }
  }

  /// Drops all completions, which hold references to the components that are waiting.
  package func cancelAll() { calls = [:] }

  // MARK: - The record

  private func address(of link: LinkRecord) -> (witness: FailoverRecord.Witness, key: String) {
    guard let witness = link.failover?.witness, let peer = link.peer else {
      preconditionFailure("only a link with automatic failover has a witness")
    }
    return (witness, FailoverRecord.Witness.key(lane.settings.clusterID, peer.clusterID))
  }

  private func observe(_ record: WitnessRecord, _ etag: Timestamp, at witness: FailoverRecord.Witness) -> WitnessRow {
    if let latest, latest.witness == witness.clusterID, latest.row.etag == etag { return latest.row }
    let row = WitnessRow(record: record, etag: etag, seenAt: lane.now)
    latest = (witness.clusterID, row)
    return row
  }

  /// The result is nil if the witness has no record of the link.
  func read(for link: LinkRecord, then done: @escaping (Result<WitnessRow?, Problem>) -> Void) {
    let (witness, key) = address(of: link)
    send(.read(witness, key: key)) { [self] reply in
      if let problem = reply.problem { return done(problem.code == .rowNotFound ? .success(nil) : .failure(problem)) }
      guard let record = WitnessRecord(json: reply.body), let etag = reply.etag else {
        return done(.failure(Self.malformed))
      }
      done(.success(observe(record, etag, at: witness)))
    }
  }

  /// Replaces the record unless it has changed. A write that has failed may still have been executed, or be executed later.
  func replace(
    _ old: WitnessRow?, with new: WitnessRecord, for link: LinkRecord,
    then done: @escaping (Result<WitnessRow, Problem>) -> Void
  ) {
    let (witness, key) = address(of: link)
    send(.write(witness, key: key, row: new.json, replacing: old?.etag)) { [self] reply in
      guard reply.problem == nil, let etag = reply.etag else { return done(.failure(reply.problem ?? Self.malformed)) }
      done(.success(observe(new, etag, at: witness)))
    }
  }

  /// Records a switchover. The primary has fenced itself, so its lease need not expire. The result is nil after a success.
  func claimDrained(_ link: LinkRecord, then done: @escaping (Problem?) -> Void) {
    func fail(_ reason: String) { done(Problem(.notReady, "The witness has not recorded the switchover. \(reason)")) }
    let cluster = lane.settings.clusterID
    read(for: link) { [self] result in
      switch result {
      case .failure(let problem): fail(problem.detail)
      case .success(nil): fail(WitnessRecord.missing)
      case .success(let row?):
        guard !row.record.isClaimed(by: cluster, with: link) else { return done(nil) }
        guard let claim = row.record.claimed(by: cluster, with: link) else { return fail(row.record.mismatch) }
        replace(row, with: claim, for: link) { [self] result in
          guard case .failure(let problem) = result else { return done(nil) }
          // The fenced primary keeps renewing its lease.
          let hasLostRace = problem.code == .conditionFailed && lane.catalog.linkEpoch == link.epoch
          if hasLostRace { claimDrained(link, then: done) } else { fail(problem.detail) }
        }
      }
    }
  }
}
