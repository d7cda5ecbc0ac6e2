import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// What the system shard's leader knows about the link beyond its record.
package struct LinkActivity: Sendable {
  /// On a standby with a complete copy: the primary's timestamp whose state it has.
  package var position: TimeMark?
  /// Whether a recovery from quorum loss may have lost some rows of that state, until they have been copied again.
  var mayLackRows = false
  /// The size of the primary's changes after that position, as of about a second ago. Nil if the primary does not report it.
  package var backlogBytes: UInt64?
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
package final class LinkRunner {
  let lane: Lane
  package let client: ShardClient
  let coordinator: TransactionCoordinator
  package let witness: WitnessClient
  package let remote: LinkClient
  let writer: IntentWriter
  package let workers: LinkWorkers
  private let backlog: BacklogProbe

  private var session: LinkSession?
  private var restartAt = Instant.zero
  /// The latest record's epoch, and when this node first worked under it.
  private var latest = (epoch: UInt64(0), since: Instant.zero)
  /// Empty unless this node leads the system shard.
  package private(set) var activity = LinkActivity()

  /// The number of consecutive sessions that have failed without progress.
  private var failures = 0

  private static let retryPause = Nanoseconds.milliseconds(100)
  private static let doublingsMax = 4

  package init(lane: Lane, peerSet: PeerSet, client: ShardClient, coordinator: TransactionCoordinator) {
    self.lane = lane
    self.client = client
    self.coordinator = coordinator
    witness = WitnessClient(lane: lane)
    remote = LinkClient(lane: lane)
    writer = IntentWriter(lane: lane, client: client)
    workers = LinkWorkers(lane: lane, peerSet: peerSet, remote: remote, writer: writer)
    backlog = BacklogProbe(lane: lane, remote: remote)
  }

  /// Starts and stops sessions. Called at the end of each turn if the cluster has ever been linked.
  package func work(_ record: LinkRecord) {
    let system = lane.system
    let isLeading = lane.leadsCatalog
    if let running = session, !isLeading || running.record.epoch != record.epoch || running.term != system.raft.term {
      running.stop()
      (session, restartAt, activity.copiedRows) = (nil, lane.now, nil)
    }
    if !isLeading || record.peer == nil { activity = LinkActivity() }
    if !record.phase.isStandby { activity.position = nil }
    if let position = activity.position {
      backlog.measureWhenDue(record, at: position.timestamp)
    } else {
      backlog.forget()
    }
    activity.backlogBytes = backlog.bytes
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
  func notePosition(_ position: TimeMark?, mayLackRows: Bool) {
    activity.position = position
    activity.mayLackRows = mayLackRows
  }
  /// Nil ends a copy.
  func noteCopiedRows(_ count: UInt64?) { activity.copiedRows = count }

  /// Drops all completions, which hold references to the components that are waiting.
  package func cancelAll() {
    session = nil
    remote.cancelAll()
    workers.cancelAll()
  }

  /// Reads the row of `fs_replication`, with its version. The result is nil if there is none.
  func readProgress(
    in table: Table, at snapshot: Timestamp?, until deadline: Instant,
    then done: @escaping (Result<(progress: LinkProgress, version: Timestamp?)?, Problem>) -> Void
  ) {
    let request = ShardRequest(.linkProgressReader, .get([LinkProgress.stateKey(in: table)], at: snapshot))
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
