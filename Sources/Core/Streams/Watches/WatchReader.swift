import FSAPI
import FSPrimitives
import FSSchema
import FSTables

/// The database, the schema and the user of a watch. Names are compared byte by byte.
struct WatchScope: Hashable {
  private let database: Name?
  private let schema: Name?
  private let user: Name?

  init(_ scope: TableScope) {
    database = scope.database.map { Name($0) }
    schema = scope.schema.map { Name($0) }
    user = scope.user.map { Name($0) }
  }
}

/// One feed of a table, and the watchers that get their changes from it.
///
/// Invariants:
/// - Each watcher has been assigned all of its changes that the feed has returned, or has got them from an earlier reader.
/// - The feed has returned no change after `horizon`.
/// - Only `recipients` can be queued or blocked.
final class WatchReader {
  /// The readers of one source return the same events, with the same privileges.
  struct Source: Hashable {
    let table: TableID
    let scope: WatchScope
  }

  /// The position of the feed.
  struct Position {
    /// Nil after the last page.
    var cursor: FeedCursor?
    /// The latest checkpoint.
    var checkpoint: TimeMark?
    /// Whether no page has followed that checkpoint.
    var isAtCheckpoint = false
    var horizon = Timestamp.zero
    var receivedAt = Instant.zero
  }

  /// The call for the next page.
  enum Fetch {
    case none
    case running(deadline: Instant)
    /// It has failed, and is repeated at that time.
    case paused(until: Instant, deadline: Instant)
  }

  let source: Source
  let scope: TableScope
  let claimant: Claimant
  private(set) var position = Position()
  /// The stored tables that the feed reads now. They differ from that of `source` if the table is partitioned or has got other storage.
  private(set) var tables: [TableID]
  var fetch = Fetch.none
  /// When the last round began, and whether the table may have changed since.
  var roundBegunAt = Instant.zero
  var isSignalled = false

  private var index: RangeIndex<Watcher>
  /// The watchers of the last batch, and those that need the next checkpoint. Both lists may have some that have left.
  private var recipients: [Watcher] = []
  private var awaitingCheckpoint: [Watcher] = []
  private var idleCheckpointAt: Instant
  private var keepAliveAt: Instant
  private(set) var queuedCount = 0
  private(set) var blockedCount = 0

  /// How often the watchers without changes get a checkpoint. Each costs about as much as a change.
  static let idleCheckpointInterval = Nanoseconds.seconds(10)
  /// A snapshot or a large transaction can delay that checkpoint for any time, and clients take a long silence for a failed node.
  private static let keepAliveInterval = Nanoseconds.seconds(15)

  init(of table: TableID, in scope: TableScope, for claimant: Claimant, seed: UInt64, at now: Instant) {
    index = RangeIndex(seed: seed)
    source = Source(table: table, scope: WatchScope(scope))
    tables = [table]
    self.scope = scope
    self.claimant = claimant
    idleCheckpointAt = now + Self.idleCheckpointInterval
    keepAliveAt = now + Self.keepAliveInterval
  }

  var watcherCount: Int { index.count }
  var watchers: [Watcher] { index.elements }
  var blockedWatchers: [Watcher] { recipients.filter { $0.state == .blocked && $0.membership?.reader === self } }

  // MARK: - Watchers

  func add(_ watcher: Watcher, for range: KeyRange) {
    precondition(watcher.membership == nil, "a watcher has one reader")
    watcher.membership = (self, index.insert(watcher, for: range), range)
    count(watcher.state, by: 1)
    if watcher.state != .idle { recipients.append(watcher) }
    if watcher.needsCheckpoint { awaitingCheckpoint.append(watcher) }
  }

  /// Returns the watcher's range.
  @discardableResult func remove(_ watcher: Watcher) -> KeyRange {
    guard let membership = watcher.membership.take(), membership.reader === self else {
      preconditionFailure("a watcher leaves its own reader")
    }
    index.remove(membership.entry)
    count(watcher.state, by: -1)
    return membership.range
  }

  func setState(_ state: Watcher.State, of watcher: Watcher) {
    count(watcher.state, by: -1)
    watcher.state = state
    count(state, by: 1)
  }

  private func count(_ state: Watcher.State, by change: Int) {
    switch state {
    case .idle: break
    case .queued: queuedCount += change
    case .blocked: blockedCount += change
    }
  }

  /// Moves the blocked watchers to a new reader at the same position.
  func splitOffBlocked(seed: UInt64, at now: Instant) -> WatchReader {
    let reader = WatchReader(of: source.table, in: scope, for: claimant, seed: seed, at: now)
    reader.position = position
    reader.tables = tables
    for watcher in blockedWatchers { reader.add(watcher, for: remove(watcher)) }
    return reader
  }

  /// Moves all watchers to a reader of the same source, unless that has already returned a change which they still need. They must
  /// be idle.
  func merge(into other: WatchReader) {
    var horizon: Timestamp {
      #if PLANTED_BUGS
        if PlantedBug.watcherJoinsEarly.isPlanted { return .zero }
      #endif
      return other.position.horizon
    }
    guard position.isAtCheckpoint, let through = position.checkpoint?.timestamp, through >= horizon else { return }
    for watcher in watchers {
      watcher.skipsThrough = max(watcher.skipsThrough, through)
      other.add(watcher, for: remove(watcher))
    }
  }

  // MARK: - Pages

  /// Assigns the feed's next page to the watchers that it concerns, and returns them. They are then queued.
  func distribute(_ page: FeedPage, at now: Instant) -> [Watcher] {
    let batch = WatchBatch(page, of: source.table)
    position = Position(
      cursor: page.next, checkpoint: batch.checkpoint ?? position.checkpoint, isAtCheckpoint: batch.checkpoint != nil,
      horizon: max(position.horizon, batch.latest), receivedAt: now)
    if let members = page.cursor.members?.tables {
      tables = members
    } else if let table = page.cursor.table, tables.count != 1 || tables[0] != table {
      tables = [table]
    }
    var matches: [(watcher: Watcher, rows: Range<Int>)] = []
    index.forEach(containing: batch.keys) { matches.append(($0, $1)) }
    recipients = []
    for (watcher, rows) in matches {
      assign(rows, of: batch, to: watcher)
      if !watcher.needsCheckpoint { awaitingCheckpoint.append(watcher) }
      watcher.needsCheckpoint = true
    }
    guard batch.checkpoint != nil || batch.isLast else {
      if now >= keepAliveAt { keepIdleWatchersAlive(at: now) }
      return recipients
    }
    if batch.isLast || now >= idleCheckpointAt {
      awaitingCheckpoint = watchers
      idleCheckpointAt = now + Self.idleCheckpointInterval
      keepAliveAt = now + Self.keepAliveInterval
    }
    for watcher in exchange(&awaitingCheckpoint, with: []) where watcher.membership?.reader === self {
      watcher.needsCheckpoint = false
      if watcher.state == .idle { assign(0..<0, of: batch, to: watcher) }
    }
    return recipients
  }

  private func keepIdleWatchersAlive(at now: Instant) {
    keepAliveAt = now + Self.keepAliveInterval
    for watcher in watchers where watcher.state == .idle { watcher.output?.keepAlive() }
  }

  private func assign(_ rows: Range<Int>, of batch: WatchBatch, to watcher: Watcher) {
    watcher.assign(rows, of: batch)
    setState(.queued, of: watcher)
    recipients.append(watcher)
  }
}
