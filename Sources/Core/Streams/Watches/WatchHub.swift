// Watches of a key, a prefix or a range (Docs/Decisions/0218).
//
//     request ─► WatchQueue ─► a feed of its own ─► caught up ─► the table's shared reader ─► RangeIndex ─► Watcher ─► client
//                                      ▲                                     │
//                                      └──── the client reads too slowly ◄───┘
//
// Every watcher starts with an ordinary change feed, which resolves the table's name and checks the privileges and the checkpoint. When
// that feed has caught up with the shared one, the watcher moves there. A watcher whose client falls behind continues from a copy of the
// shared cursor, at its own pace.
//
// # Invariants
//
// 1. A watcher is sent each change of its keys once, and a checkpoint only after all changes up to it and before any later one.
// 2. A shared reader waits for no client while it has other watchers.
// 3. A reader holds at most one page, and `WatchLimits` bounds the readers. No role can take all readers or all watchers.
// 4. After each check, the pages of blocked watchers fit in `WatchLimits.blockedBytesMax`, or there is only one.

import DequeModule
import FSAPI
import FSPrimitives
import FSSchema

/// The limits of watches in one lane.
package struct WatchLimits: Sendable {
  package var watchersMax = 20_000
  /// The feeds that serve them: one for each table and user, and those of the watchers that are starting or behind.
  package var readersMax = 256
  /// The feeds that are being opened at the same time.
  var openingMax = 16
  /// A watcher is ended if its client reads nothing for this long while events are waiting.
  package var stallTime = Nanoseconds.seconds(10)
  /// The memory of the pages that are held for clients that have yet to read them.
  package var blockedBytesMax = 128 << 20
  /// The output of one turn.
  package var turnBytes = 1 << 20
  /// The time that the node has for a page. It covers a failover.
  var pageTime = Nanoseconds.seconds(30)

  package init() {}
}

/// Serves the watchers of one lane from as few feeds as possible. It does no I/O: the caller passes its requests to the node.
package final class WatchHub {
  private enum Call {
    case open(WatchQueue.Group)
    case next(WatchReader)
  }

  /// The page that the blocked watchers of one reader have yet to send.
  private struct BlockedPage {
    let watchers: [Watcher]
    let role: Name
    let bytes: Int
    /// Since when none of the watchers has sent anything.
    let since: Instant

    init(of reader: WatchReader) {
      let blocked = reader.blockedWatchers
      watchers = blocked
      role = reader.claimant.name
      bytes = blocked.first?.batchBytes ?? 0
      since = blocked.compactMap { $0.blockedSince }.max() ?? Instant.zero
    }
  }

  private let limits: WatchLimits
  private var random: SeededRandom
  private var queue = WatchQueue()
  private var readers: [WatchReader] = []
  /// Never iterated.
  private var shared: [WatchReader.Source: WatchReader] = [:]
  /// The calls that have no reply yet. Iterated only where the order does not matter.
  private var calls: [RequestID: Call] = [:]
  private var openings: FairPool
  private var watchers: FairPool
  private var lastCall: UInt32 = 0
  private var requests: [Request] = []
  /// The watchers that can send. Some may have ended.
  private var ready: Deque<Watcher> = []
  private var nextCheck = Instant.zero
  /// The watchers that were ended because they had fallen behind.
  package private(set) var evictedCount: UInt64 = 0
  /// When `advance` has work to do.
  package private(set) var nextDeadline = Instant.never

  /// The slot of all request IDs. The table of pending requests never has it.
  private static let requestSlot: UInt64 = 0xFFFF_FFFE
  private static let tooManyReaders = Problem(
    .overloaded,
    "The node is overloaded: too many watches are starting or behind. Retry after the time given in retry-after.")
  private static let checkInterval = Nanoseconds.milliseconds(100)
  /// The least time between two rounds of a reader, for each reader that competes with it.
  private static let roundSpacing = Nanoseconds.milliseconds(1)
  /// How long a reader that is not shared waits for its slower watchers.
  private static let slowWatcherWait = Nanoseconds.seconds(1)
  /// A shared reader whose checkpoint is this much older than another's is replaced by that one.
  private static let lagMicrosecondsMax: Int64 = 2_000_000

  /// The seed must be random, so that no client can choose ranges that make an index slow.
  package init(limits: WatchLimits, seed: UInt64) {
    self.limits = limits
    openings = FairPool(PoolLimit("watch-openings", unit: "watches that are starting", shared: limits.openingMax))
    watchers = FairPool(PoolLimit("watchers", unit: "watches of keys in this lane", shared: limits.watchersMax))
    random = SeededRandom(seed: seed)
  }

  package var watcherCount: Int { watchers.count }
  package var readerCount: Int { readers.count + openings.count }
  package var usage: [LimitUsage] { watchers.usage + readerPool.usage }
  package var awaitsReplies: Bool { !calls.isEmpty }
  /// The tables whose changes `noteChange` should report, in order.
  package var tables: [TableID] { Set(readers.lazy.flatMap(\.tables)).sorted() }

  package static func isOwn(_ id: RequestID) -> Bool { id.rawValue & 0xFFFF_FFFF == requestSlot }

  /// Returns why another watcher of this claimant cannot be accepted, or nil if it can.
  package func obstacle(toWatcherOf claimant: Claimant) -> Problem? {
    watchers.allows(claimant)
      ? nil : watchers.rejection(of: claimant, .overloaded, remedy: "Close some, or use another node.")
  }

  /// The readers, including those that are being opened.
  private var readerPool: FairPool {
    let limit = PoolLimit("watch-readers", unit: "readers for watches in this lane", shared: limits.readersMax)
    var pool = FairPool(limit, holders: readers.map(\.claimant))
    pool.add(openings)
    return pool
  }

  // MARK: - Events

  /// Accepts a watcher that has an output. `scope.user` must be set unless its privileges need no check. `timeout` applies until the
  /// response begins.
  package func add(
    _ watcher: Watcher, _ options: FeedOptions, in scope: TableScope, for claimant: Claimant, timeout: Nanoseconds,
    at now: Instant
  ) {
    watchers.add(1, for: claimant)
    watcher.claimant = claimant
    queue.add(watcher, options, in: scope, for: claimant, timeout: timeout, at: now)
    nextDeadline = .zero
  }

  /// Forgets a watcher whose client has gone.
  package func remove(_ watcher: Watcher) {
    guard watcher.output.take() != nil else { return }
    if let claimant = watcher.claimant.take() { watchers.release(for: claimant) }
    watcher.membership?.reader.remove(watcher)
    watcher.dropDelivery()
    nextDeadline = .zero
  }

  /// Continues a watcher whose client has read its events.
  package func resume(_ watcher: Watcher) {
    guard watcher.state == .blocked, let reader = watcher.membership?.reader else { return }
    reader.setState(.queued, of: watcher)
    ready.append(watcher)
    nextDeadline = .zero
  }

  /// Has the readers of a table start a round soon. Without this call, they poll.
  package func noteChange(of table: TableID) {
    for reader in readers where !reader.isSignalled && reader.tables.contains(table) {
      reader.isSignalled = true
      nextDeadline = .zero
    }
  }

  /// Handles the node's reply to a request of `advance`.
  package func received(_ reply: Reply, to id: RequestID, at now: Instant) {
    nextDeadline = .zero
    switch calls.removeValue(forKey: id) {
    case .open(let group)?:
      openings.release(for: group.claimant)
      opened(group, reply, at: now)
    case .next(let reader)?: fetched(reader, reply, at: now)
    case nil: preconditionFailure("the node replies to each request once")
    }
  }

  /// Ends the watchers that are queued or have a reader.
  package func endAll(_ problem: Problem) {
    for watcher in queue.removeExpired(at: .never) + readers.flatMap(\.watchers) { end(watcher, problem) }
  }

  private func end(_ watcher: Watcher, _ problem: Problem?) {
    guard let output = watcher.output else { return }
    remove(watcher)
    output.end(problem, checkpoint: watcher.checkpoint)
  }

  private func evict(_ watcher: Watcher, because reason: String) {
    evictedCount += 1
    let remedy = watcher.checkpoint.map { "Resume it with `after=\($0.rawValue)`." } ?? "Start it again."
    end(watcher, Problem(.overloaded, "The watch was ended, because \(reason). \(remedy)"))
  }

  // MARK: - Replies

  private static let unexpectedReply = Problem(.internalError, "The reply for a watch has no page of its table.")

  private func opened(_ group: WatchQueue.Group, _ reply: Reply, at now: Instant) {
    guard let page = reply.page, let table = page.cursor.table, page.ranges.count == group.watchers.count else {
      for watcher in group.watchers { end(watcher, reply.problem ?? Self.unexpectedReply) }
      return
    }
    let reader = WatchReader(of: table, in: group.scope, for: group.claimant, seed: random.next(), at: now)
    for (watcher, range) in zip(group.watchers, page.ranges) where watcher.output != nil {
      switch range {
      case .failure(let problem): end(watcher, problem)
      case .success(let keys):
        watcher.output?.begin()
        reader.add(watcher, for: keys)
      }
    }
    readers.append(reader)
    ready += reader.distribute(page, at: now)
  }

  private func fetched(_ reader: WatchReader, _ reply: Reply, at now: Instant) {
    guard case .running(let deadline) = reader.fetch else { preconditionFailure("a reader has one call at a time") }
    reader.fetch = .none
    if let page = reply.page {
      if page.isLast { resign(reader) }
      ready += reader.distribute(page, at: now)
    } else if reply.problem?.retry == .later, now + Self.checkInterval < deadline {
      reader.fetch = .paused(until: now + Self.checkInterval, deadline: deadline)
    } else {
      resign(reader)
      for watcher in reader.watchers { end(watcher, reply.problem ?? Self.unexpectedReply) }
    }
  }

  private func isShared(_ reader: WatchReader) -> Bool { shared[reader.source] === reader }
  private func resign(_ reader: WatchReader) { if isShared(reader) { shared[reader.source] = nil } }

  // MARK: - Work

  /// Does the work that is due, and returns the requests for the node.
  package func advance(at now: Instant) -> [Request] {
    if now >= nextCheck { check(at: now) }
    send(at: now)
    // No watcher may move to a shared reader that has stopped for lack of watchers.
    removeUnusedReaders()
    var deadline = Instant.never
    let signalledCount = max(1, readers.count { $0.isSignalled && $0.blockedCount == 0 })
    // Of two rounds that start in one turn, the later one has the later checkpoint. Only that one can join the other.
    let ordered = readers.filter(isShared) + readers.filter { !isShared($0) }
    for reader in ordered { deadline = min(deadline, advance(reader, signalledCount: signalledCount, at: now)) }
    removeUnusedReaders()
    while let group = nextGroup() { open(group) }
    if !queue.isEmpty || readers.contains(where: { $0.blockedCount > 0 }) { deadline = min(deadline, nextCheck) }
    nextDeadline = ready.isEmpty ? deadline : .zero
    return exchange(&requests, with: [])
  }

  private func nextGroup() -> WatchQueue.Group? {
    guard !queue.isEmpty else { return nil }
    let readers = readerPool
    return queue.popFirst { [openings] in openings.allows($0) && readers.allows($0) }
  }

  /// Ends the watchers that have waited too long. The other blocked ones try again, because not every cause is reported when it ends.
  private func check(at now: Instant) {
    nextCheck = now + Self.checkInterval
    for watcher in queue.removeExpired(at: now) { end(watcher, Self.tooManyReaders) }
    limitBlockedPages()
    for reader in readers where reader.blockedCount > 0 {
      for watcher in reader.blockedWatchers {
        if now - (watcher.blockedSince ?? now) >= limits.stallTime {
          evict(watcher, because: "its client had stopped reading")
        } else {
          resume(watcher)
        }
      }
    }
  }

  /// Ends blocked watchers until their pages fit in the limit. The role that holds the most loses the page that has waited longest.
  /// The last page always stays, so a change that exceeds the limit by itself can be delivered.
  private func limitBlockedPages() {
    var pages = readers.filter { $0.blockedCount > 0 }.map { BlockedPage(of: $0) }
    var bytes: Int = pages.reduce(0) { $0 + $1.bytes }
    while bytes > limits.blockedBytesMax, pages.count > 1 {
      // Never iterated.
      var roleBytes: [Name: Int] = [:]
      for page in pages { roleBytes[page.role, default: 0] += page.bytes }
      let held: [Int] = pages.map { roleBytes[$0.role] ?? 0 }
      var chosen = 0
      for position in pages.indices where held[position] >= held[chosen] {
        if held[position] > held[chosen] || pages[position].since < pages[chosen].since { chosen = position }
      }
      let page = pages.remove(at: chosen)
      bytes -= page.bytes
      for watcher in page.watchers { evict(watcher, because: "too many changes are waiting for slow clients") }
    }
  }

  private func send(at now: Instant) {
    var budgetBytes = limits.turnBytes
    while budgetBytes > 0, let watcher = ready.popFirst() {
      guard let reader = watcher.membership?.reader else { continue }
      do throws(Problem) {
        switch try watcher.send(budgetBytes: &budgetBytes) {
        case .interrupted: ready.append(watcher)
        case .blocked:
          reader.setState(.blocked, of: watcher)
          watcher.blockedSince = watcher.blockedSince ?? now
        case .finished:
          reader.setState(.idle, of: watcher)
          if reader.position.cursor == nil { end(watcher, nil) }
        }
      } catch { end(watcher, error) }
    }
  }

  private func removeUnusedReaders() {
    var used: [WatchReader] = []
    for reader in readers {
      if case .running = reader.fetch {
        used.append(reader)
      } else if reader.watcherCount > 0 {
        used.append(reader)
      } else {
        resign(reader)
      }
    }
    readers = used
  }

  /// Fetches the reader's next page if that is due. Returns when it has to be called again, unless an event comes first.
  private func advance(_ reader: WatchReader, signalledCount: Int, at now: Instant) -> Instant {
    guard reader.watcherCount > 0, reader.queuedCount == 0, let cursor = reader.position.cursor else { return .never }
    switch reader.fetch {
    case .running: return .never
    case .paused(let time, let deadline):
      guard now >= time else { return time }
      fetch(reader, from: cursor, until: deadline)
      return .never
    case .none: break
    }
    let isBetweenRounds = reader.position.isAtCheckpoint && cursor.follows
    if isBetweenRounds {
      if reader.blockedCount == 0 { share(reader) }
      let spacing = Nanoseconds(
        Self.roundSpacing.rawValue * UInt64(reader.isSignalled ? signalledCount : readers.count))
      let due = max(reader.isSignalled ? .zero : cursor.pollAt, reader.roundBegunAt + spacing)
      guard reader.watcherCount > 0 else { return .never }
      guard now >= due else { return due }
    }
    guard reader.blockedCount == 0 || leaveBlocked(of: reader, at: now) else { return .never }
    if isBetweenRounds {
      reader.roundBegunAt = now
      reader.isSignalled = false
    }
    fetch(reader, from: cursor, until: now + limits.pageTime)
    return .never
  }

  /// Makes a reader at a checkpoint the shared one of its source, or moves its watchers there once it has caught up.
  private func share(_ reader: WatchReader) {
    guard let current = shared[reader.source], let theirs = current.position.checkpoint,
      let own = reader.position.checkpoint, own.time.microseconds - theirs.time.microseconds <= Self.lagMicrosecondsMax
    else { return shared[reader.source] = reader }
    if current !== reader { reader.merge(into: current) }
  }

  /// Separates a reader from its blocked watchers. Returns false if it waits for them instead.
  private func leaveBlocked(of reader: WatchReader, at now: Instant) -> Bool {
    guard reader.blockedCount < reader.watcherCount else {
      resign(reader)
      return false
    }
    guard isShared(reader) || now >= reader.position.receivedAt + Self.slowWatcherWait else { return false }
    if readerPool.allows(reader.claimant) {
      readers.append(reader.splitOffBlocked(seed: random.next(), at: now))
    } else {
      for watcher in reader.blockedWatchers { evict(watcher, because: "too many clients are behind") }
    }
    return true
  }

  // MARK: - Requests

  /// The call is always scoped, because only a session can encode the keys of every kind of table.
  private func open(_ group: WatchQueue.Group) {
    var options = group.options
    options.selections = group.watchers.map(\.selection)
    openings.add(1, for: group.claimant)
    submit(.scoped(group.scope, .feed(.open(options))), as: .open(group), until: group.deadline)
  }

  private func fetch(_ reader: WatchReader, from position: FeedCursor, until deadline: Instant) {
    var cursor = position
    cursor.isForWatchers = true
    if cursor.follows {
      // The node then runs one round at once, and returns its checkpoint even if nothing has changed.
      cursor.pollAt = .zero
      cursor.checkpointAt = .zero
    }
    reader.fetch = .running(deadline: deadline)
    let operation = Operation.feed(.next(cursor)).scoped(reader.scope == TableScope() ? nil : reader.scope)
    submit(operation, as: .next(reader), until: deadline)
  }

  private func submit(_ operation: Operation, as call: Call, until deadline: Instant) {
    lastCall &+= 1
    let id = RequestID(UInt64(lastCall) << 32 | Self.requestSlot)
    calls[id] = call
    requests.append(Request(id: id, deadline: deadline, operation: operation))
  }
}
