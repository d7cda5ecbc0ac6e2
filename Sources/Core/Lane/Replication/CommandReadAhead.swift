import DequeModule
import FSEncoding
import FSPrimitives
import FSRaft
import FSStore
import FSTables

/// Loads the pages of a replica's commands before they are applied (Docs/Decisions/0275).
///
/// Applying is serial, so every command of a shard waits for each page that one of them misses. A disk reads many pages in little
/// more time than one. Therefore:
///
///     a command misses a page     all of its pages are requested, and it is retried once they have arrived
///     for a second afterwards     each entry is examined as soon as it is in the log, before it is committed
///
/// A replica whose pages are in memory examines nothing. This component owns `ReplicaApply.readAhead`.
///
/// Invariant: the pages that were requested for unapplied commands take a bounded part of the cache, so that they do not evict
/// each other.
package final class CommandReadAhead {
  private let lane: Lane
  private let store: Store
  private let pageLoader: PageLoader

  /// How long entries are examined after the last missing page.
  private static let coldTime = Nanoseconds.seconds(1)
  /// No further command is examined while this many pages are being read, so that the reads of clients do not queue behind more.
  private static let readsInFlightMax = 128
  /// The pages, in memory or not, that one turn examines for one replica.
  private static let pagesPerTurn = 512
  /// A command that continues the work of its predecessors is examined once it is at most this many entries from being applied.
  private static let nearEntries: UInt64 = 8
  /// The number of such commands that one examination covers. It exceeds `BulkPacer`'s window beside clients.
  static let commandsCovered = 4

  package init(lane: Lane, pageLoader: PageLoader) {
    self.lane = lane
    store = lane.store
    self.pageLoader = pageLoader
  }

  /// The pages that unapplied commands may have requested.
  private var pagesAheadMax: Int { min(store.usableFrames / 6, 2_048) }

  /// Requests the other pages of the command at `cursor`, which has just missed one.
  func commandMissed(at cursor: EntryCursor, of entry: Entry, in replica: Replica) {
    let state = replica.apply.readAhead ?? ReadAheadState()
    replica.apply.readAhead = state
    state.coldUntil = lane.now + Self.coldTime
    guard let range = try? cursor.current() else { return }
    let isFirstMiss = state.lastMiss != (entry.index, cursor.ordinal)
    state.lastMiss = (entry.index, cursor.ordinal)
    cursor.payload.withBytes { payload in
      let command = UnsafeRawBufferPointer(rebasing: payload[range])
      // More pages would evict each other, and the command would miss an early one at every retry.
      let pages = load(
        command, commandCount: 1, pagesMax: min(3 * pagesAheadMax, store.cleanFrames / 2 + 1), in: replica)
      state.awaited = pages.missing.map(\.page)
      // Doing this at every miss could evict the command's own pages again and again.
      guard isFirstMiss, ShardMachine.dependsOnPredecessors(command) else { return }
      _ = load(command, commandCount: Self.commandsCovered, pagesMax: pagesAheadMax, in: replica)
    }
    guard (state.next.index, state.next.cursor?.ordinal ?? 0) <= (entry.index, cursor.ordinal) else { return }
    var following = cursor
    following.advance(over: range)
    state.next = (entry.index, following)
  }

  /// Returns a page that the replica's next command needs and that is still being read. Retrying the command before would be in vain.
  func pendingPage(of replica: Replica) -> PageID? {
    guard let state = replica.apply.readAhead else { return nil }
    state.awaited.removeAll { !pageLoader.isLoading($0) }
    return state.awaited.first
  }

  /// Examines the commands in the log that follow the last one examined. Called at the end of each turn in which the replica was active.
  @inline(__always) package func examineLog(of replica: Replica) {
    if let state = replica.apply.readAhead { examineLog(of: replica, state) }
  }

  @inline(never) private func examineLog(of replica: Replica, _ state: ReadAheadState) {
    guard lane.now < state.coldUntil, !replica.lacksState, !replica.isGone else { return replica.apply.readAhead = nil }
    state.forgetRequests(through: replica.appliedIndex)
    // A new leader may have truncated the log.
    if state.next.index <= replica.appliedIndex || state.next.index > replica.raft.lastIndex.next {
      state.next = (replica.appliedIndex.next, nil)
    }
    var examined = 0
    while examined < Self.pagesPerTurn, pageLoader.count < Self.readsInFlightMax, state.requestedPages < pagesAheadMax,
      var cursor = nextCommand(of: replica, state), let range = try? cursor.current()
    {
      let pageCount = cursor.payload.withBytes { examine(UnsafeRawBufferPointer(rebasing: $0[range]), replica, state) }
      guard let pageCount else { return }
      examined += max(1, pageCount)
      cursor.advance(over: range)
      state.next.cursor = cursor
    }
  }

  /// Moves `state.next` to a command, and returns its cursor. Returns nil if no further entry is in memory.
  private func nextCommand(of replica: Replica, _ state: ReadAheadState) -> EntryCursor? {
    while true {
      if let cursor = state.next.cursor {
        guard cursor.isAtEnd else { return cursor }
        state.next = (state.next.index.next, nil)
      }
      let index = state.next.index
      guard let entry = replica.committedEntry(index) ?? replica.raft.entry(at: index) else { return nil }
      let cursor = entry.kind == .command ? try? EntryCursor(entry.payload) : nil
      state.next = cursor == nil ? (index.next, nil) : (index, cursor)
    }
  }

  /// Returns the number of pages that it has looked at, or nil if the command is still too far ahead.
  private func examine(_ command: UnsafeRawBufferPointer, _ replica: Replica, _ state: ReadAheadState) -> Int? {
    // `BulkPacer` has loaded the pages of the large ones, and the transaction's locks those of the others.
    if replica.isLeader, ShardMachine.movesIntents(command) { return 0 }
    let distance = state.next.index.rawValue - replica.appliedIndex.rawValue
    if distance > Self.nearEntries, ShardMachine.dependsOnPredecessors(command) { return nil }
    let pages = load(command, commandCount: Self.commandsCovered, pagesMax: pagesAheadMax, in: replica)
    if !pages.missing.isEmpty {
      state.coldUntil = lane.now + Self.coldTime
      state.noteRequest(of: pages.missing.count, for: state.next.index)
    }
    return pages.pageCount
  }

  private func load(_ command: UnsafeRawBufferPointer, commandCount: Int, pagesMax: Int, in replica: Replica)
    -> PagePrefetch
  {
    #if PLANTED_BUGS
      if PlantedBug.bulkCommandsMissSerially.isPlanted { return PagePrefetch(store, replica.shard, pagesMax: 0) }
    #endif
    let pages = replica.machine.pages(for: command, commandCount: commandCount, pagesMax: pagesMax, store: store)
    for missing in pages.missing { pageLoader.load(missing, for: .shard(replica.shard)) }
    lane.budget.spend(.examining(pages: pages.pageCount))
    return pages
  }
}

/// The state of `CommandReadAhead` for a replica whose commands have missed pages lately.
final class ReadAheadState {
  fileprivate var coldUntil = Instant.zero
  /// The next command to examine. Without a cursor, it is the first of its entry.
  fileprivate var next: (index: LogIndex, cursor: EntryCursor?) = (.zero, nil)
  /// The last command that has missed a page while it was applied, and the pages that were requested for it.
  fileprivate var lastMiss: (LogIndex, UInt32) = (.zero, 0)
  fileprivate var awaited: [PageID] = []
  /// The pages that were requested for unapplied entries, in the order of the entries, and their sum.
  private var requests: Deque<(index: LogIndex, pages: Int)> = []
  fileprivate private(set) var requestedPages = 0

  fileprivate func noteRequest(of pages: Int, for index: LogIndex) {
    requests.append((index, pages))
    requestedPages += pages
  }

  fileprivate func forgetRequests(through index: LogIndex) {
    while let first = requests.first, first.index <= index { requestedPages -= requests.removeFirst().pages }
  }
}
