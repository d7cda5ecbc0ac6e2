import FSAPI
import FSPrimitives
import FSTables

/// Follows the primary: it fetches the next rounds while one is being applied (Docs/Decisions/0117).
///
///     fetch    [ round 1 ][ round 2 ][ round 3 ][ round 4 ]
///     apply               [ store 1, commit      ][ store 2, store 3, commit ]
///
/// One transaction is open at a time, and it ends at a checkpoint. If applying is the slower stage, the rounds that have arrived
/// meanwhile share a commit. Only the applying stage acts on a response, so the link's record changes between its steps.
final class LinkPipeline {
  enum Ending {
    /// In a switchover, everything before the primary's fence is committed.
    case drained
    /// The primary no longer has the changes.
    case tooOld
  }

  private enum State { case waitingForPages, applying, ended }

  private let session: LinkSession
  private let lane: Lane
  private let onEnd: (Ending) -> Void

  private var state = State.waitingForPages
  private var queue: RoundQueue
  /// When the next round may be requested, and when any request may be, under the bandwidth limit.
  private var roundAt = Instant.zero
  private var requestAt = Instant.zero
  private var changedAt: Instant
  /// What the next commit records, the rounds that it covers, and the primary's fence.
  private var reached: LinkProgress
  private var roundCount = 0
  private var fence: Timestamp?
  private var committedAt = Instant.zero

  /// The least time between rounds with rows. It matters only if the datacenters are close to each other.
  private static let busyInterval = Nanoseconds.milliseconds(20)
  /// After `quietTime` without a change, the link pauses for `quietPause` between rounds.
  private static let quietTime = Nanoseconds.seconds(5)
  private static let quietPause = Nanoseconds.milliseconds(250)

  init(_ session: LinkSession, after position: Timestamp, onEnd: @escaping (Ending) -> Void) {
    self.session = session
    self.onEnd = onEnd
    lane = session.lane
    queue = RoundQueue(after: position, width: session.record.bytesPerSecond == 0 ? RoundQueue.requestsMax : 1)
    changedAt = lane.now
    reached = LinkProgress(session: session.record.session, position: nil)
  }

  /// Sends the requests that are due, and applies the pages that have arrived.
  func advance() {
    if state == .waitingForPages { applyNext() }
    while state != .ended, !session.isStopped, lane.now >= requestAt,
      let fetch = queue.nextFetch(mayBeginRound: lane.now >= roundAt)
    {
      send(fetch)
    }
  }

  private func end(_ ending: Ending) {
    state = .ended
    onEnd(ending)
  }

  // MARK: - Fetching

  private func send(_ fetch: RoundQueue.Fetch) {
    let sentAt = lane.now
    let beginsRound = if case .after = fetch.pull { true } else { false }
    session.request(fetch.pull, mayUseWorker: !beginsRound && session.record.bytesPerSecond == 0) { [self] result in
      queue.received(result, for: fetch)
      if case .success(let page) = result {
        requestAt = sentAt + session.pause(forBytes: page.byteCount)
        if page.rowCount > 0 { changedAt = lane.now }
        if beginsRound { roundAt = timeOfRound(after: page, sentAt: sentAt) }
        for time in [requestAt, roundAt] where time > lane.now { session.after(time - lane.now, advance) }
      }
      advance()
    }
  }

  private func timeOfRound(after page: LinkPage, sentAt: Instant) -> Instant {
    let response = page.response
    // A change of tables ends a round early, so more changes may be waiting.
    guard session.record.phase != .switching, response.next == nil, response.events.count == page.rowCount else {
      return lane.now
    }
    guard page.rowCount == 0 else { return sentAt + Self.busyInterval }
    let interval = lane.settings.changes.pollInterval
    return lane.now - changedAt < Self.quietTime ? sentAt + interval : lane.now + max(interval, Self.quietPause)
  }

  // MARK: - Applying

  private func applyNext() {
    do throws(Problem) {
      guard let (pages, endsRound) = try queue.take() else { return }
      state = .applying
      session.each(pages, prepare) { [self] in
        session.write(pages: pages) { if endsRound { self.finishRound() } else { self.resume() } }
      }
    } catch {
      if error.code == .cursorTooOld { end(.tooOld) } else { session.fail(error) }
    }
  }

  private func resume() {
    state = .waitingForPages
    advance()
  }

  /// Handles everything in a page but its rows.
  private func prepare(_ page: LinkPage, then done: @escaping () -> Void) {
    let response = page.response
    session.accept(response, isPull: true) { [self] in
      reached.position = response.checkpoint ?? reached.position
      fence = fence ?? response.fence
      session.each(response.events.filter { !$0.isRow }, changeTable, then: done)
    }
  }

  private func changeTable(_ event: LinkResponse.Event, then done: @escaping () -> Void) {
    if case .dropped(let lineage) = event { reached.dropped.append(lineage) }
    guard case .created(let description, let lineage) = event else { return done() }
    reached.published.append(lineage)
    session.create(description, lineage: lineage, then: done)
  }

  private func finishRound() {
    guard let checkpoint = reached.position?.timestamp else { return session.fail(.unexpectedResponse) }
    let isDrained = isDrained(at: checkpoint)
    if session.transaction != nil { roundCount += 1 }
    guard isDrained || !canPostponeCommit else { return resume() }
    committedAt = lane.now
    session.commit(reached) { [self] in
      reached = LinkProgress(session: session.record.session, position: nil)
      roundCount = 0
      if isDrained { end(.drained) } else { resume() }
    }
  }

  private var canPostponeCommit: Bool {
    guard reached.published.isEmpty, reached.dropped.isEmpty else { return false }
    guard let open = session.transaction else { return lane.now < committedAt + LinkSession.heartbeatInterval }
    return queue.hasCompleteRound && roundCount < RoundQueue.roundsMax
      && open.participants.count < ChangeFeeds.linkShardsMax
  }

  private func isDrained(at checkpoint: Timestamp) -> Bool {
    guard session.record.phase == .switching else { return false }
    #if PLANTED_BUGS
      if PlantedBug.switchoverNotDrained.isPlanted { return true }
    #endif
    return fence.map { checkpoint >= $0 } == true
  }
}
