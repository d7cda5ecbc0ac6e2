import FSAPI
import FSPrimitives
import FSRaft
import FSSchema
import FSTables

/// A request to the other cluster. The driver answers with `NodeEvent.linkReplied`, or not at all.
package struct LinkSend: Sendable {
  package let id: UInt64
  package let peer: LinkRecord.Peer
  /// An encoded `LinkRequest`, for `LinkCall.peer`.
  package let payload: [UInt8]
  package let timeout: Nanoseconds
}

/// What the system shard's leader knows about the link beyond its record.
package struct LinkActivity: Sendable {
  /// On a standby with a complete copy: the primary's timestamp whose state it has.
  package var position: TimeMark?
  /// The rows that a running copy has compared.
  package var copiedRows: UInt64?
  /// Why the link last failed, until it works again.
  package var problem: String?
}

extension TimeMark {
  /// The time from this mark to `now`, which includes the difference between the clocks of the datacenters.
  package func lagMilliseconds(at now: DateTime) -> UInt64 {
    UInt64(max(0, now.microseconds - time.microseconds) / 1000)
  }
}

/// Runs this cluster's side of the link on the system shard's leader.
///
/// All durable state is in the link's record, the catalog and `fs_replication`. The work is done by one `LinkSession` at a
/// time, which is replaced after any failure and whenever the record or the leader changes.
final class LinkRunner {
  let lane: Lane
  let client: ShardClient
  let coordinator: TransactionCoordinator

  private var session: LinkSession?
  private var restartAt = Instant.zero
  /// The completions of the requests to the other cluster. Never iterated.
  private var calls: [UInt64: (Result<[UInt8], Problem>) -> Void] = [:]
  private var lastCall: UInt64 = 0
  /// The latest record's epoch, and when this node first worked under it.
  private var latest = (epoch: UInt64(0), since: Instant.zero)
  /// Empty unless this node leads the system shard.
  private(set) var activity = LinkActivity()
  /// The uncompressed size of all responses.
  private(set) var receivedBytes: UInt64 = 0

  /// The number of consecutive sessions that have failed without progress.
  private var failures = 0

  private static let retryPause = Nanoseconds.milliseconds(100)
  private static let doublingsMax = 4

  init(lane: Lane, client: ShardClient, coordinator: TransactionCoordinator) {
    self.lane = lane
    self.client = client
    self.coordinator = coordinator
  }

  /// Starts and stops sessions. Called at the end of each turn if the cluster has ever been linked.
  func work(_ record: LinkRecord) {
    let system = lane.system
    let isLeading = system.isLeader && system.appliedTerm == system.raft.term && !system.lacksState
    if let running = session, !isLeading || running.record.epoch != record.epoch || running.term != system.raft.term {
      running.stop()
      (session, restartAt, activity.copiedRows) = (nil, lane.now, nil)
    }
    if !isLeading || record.peer == nil { activity = LinkActivity() }
    if !record.phase.isStandby { activity.position = nil }
    guard isLeading, session == nil, record.peer != nil || record.phase.isStandby else { return }
    if latest.epoch != record.epoch { (latest, restartAt, failures) = ((record.epoch, lane.now), lane.now, 0) }
    guard lane.now >= restartAt else { return }
    let new = LinkSession(self, record, term: system.raft.term, switchingSince: latest.since)
    session = new
    lane.tasks.soon(new.start)
  }

  func failed(_ failed: LinkSession, _ problem: Problem) {
    guard failed === session else { return }
    failed.stop()
    (session, restartAt) = (nil, lane.now + Nanoseconds(Self.retryPause.rawValue << min(failures, Self.doublingsMax)))
    failures += 1
    // Wakes the node.
    lane.tasks.at(restartAt) {}
    if activity.problem != problem.detail { lane.effects.notices.append(.linkFailed(problem.detail)) }
    (activity.problem, activity.copiedRows) = (problem.detail, nil)
  }

  // MARK: - Reports from the session

  func noteResponse() { activity.problem = nil }
  func noteSuccess() { failures = 0 }
  func notePosition(_ position: TimeMark?) { activity.position = position }
  /// Nil ends a copy.
  func noteCopiedRows(_ count: UInt64?) { activity.copiedRows = count }

  // MARK: - The other cluster

  func send(_ request: LinkRequest, to peer: LinkRecord.Peer, then done: @escaping (Result<[UInt8], Problem>) -> Void) {
    lastCall += 1
    // A reply may outlive the process that sent its request.
    let (id, timeout) = (lane.boot << 40 | lastCall, lane.settings.changes.linkTimeout)
    calls[id] = done
    var request = request
    request.versions = VersionClaim(supported: lane.settings.supportedVersions, finalized: lane.catalog.clusterVersion)
    lane.effects.linkSends.append(LinkSend(id: id, peer: peer, payload: request.encoded, timeout: timeout))
    lane.tasks.at(lane.now + timeout + .milliseconds(500)) {
      self.replied(to: id, .failure(Problem(.deadlineExceeded, "The other datacenter did not respond in time.")))
    }
  }

  func replied(to id: UInt64, _ result: Result<[UInt8], Problem>) {
    guard let done = calls.removeValue(forKey: id) else { return }
    if case .success(let bytes) = result { receivedBytes += UInt64(bytes.count) }
    lane.tasks.soon { done(result) }
  }

  /// Drops all completions, which hold references to the components that are waiting.
  func cancelAll() { (calls, session) = ([:], nil) }

  /// Reads the row of `fs_replication`, with its version. The result is nil if there is none.
  func readProgress(
    in table: Table, at snapshot: Timestamp?, until deadline: Instant,
    then done: @escaping (Result<(progress: LinkProgress, version: Timestamp?)?, Problem>) -> Void
  ) {
    let reader = TransactionID(begin: .zero + 1, coordinator: NodeID(1), user: LinkRecord.subscription)
    let request = ShardRequest(reader, .get([LinkProgress.stateKey(in: table)], at: snapshot))
    client.send(request, until: deadline) { [client] result in
      guard case .success(.rows(let rows, _)) = result else {
        return done(.failure(client.problem(result, for: request)))
      }
      guard let row = rows[0].row else { return done(.success(nil)) }
      guard let progress = try? LinkProgress(row: row, in: table) else { return done(.failure(.unexpectedResponse)) }
      done(.success((progress, rows[0].version)))
    }
  }
}
