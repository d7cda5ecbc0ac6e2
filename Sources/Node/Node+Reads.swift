import Primitives
import Raft
import Store
import Tables

// Linearizable reads: on the leader, from the applied state, once it is certain that nothing newer exists.

extension Node {
  /// Answers a read without keeping it; false when a page is missing, a batch is written in part, or its rows are elsewhere.
  func serveNow(_ replica: Replica, _ request: PendingRequest) -> Bool {
    guard !replica.isInBatch else { return false }
    var partial = PartialRead()
    do throws(PageMissing) {
      let reply = try perform(replica, request.operation, bytesMax: request.responseBytesMax, &partial)
      guard !reply.isStaleRoute else { return false }
      statistics.reads += 1
      answer(request.origin, reply)
      return true
    } catch {
      // The page is loaded and the read goes on when the request has its place in the table.
      return false
    }
  }

  /// It is of a moment later than all that is applied here, and some of that may yet come.
  func isOfUnsureMoment(_ replica: Replica, _ request: PendingRequest) -> Bool {
    guard case .snapshot(let moment, _) = request.operation else { return false }
    return !request.isPrepared && moment > replica.newestMoment()
  }

  /// Brings a kept read (or the resolving of a name) forward: runs it, or asks Raft to confirm first.
  func read(_ replica: Replica, _ handle: RequestHandle) {
    guard !replica.canRead(at: now) else { return runRead(handle) }
    if replica.raft.canServeRead(at: now) {
      return waitForApply(replica, handle, through: replica.raft.commitIndex)
    }
    requests.setStage(.waitingForRead, of: handle)
    statistics.readRounds += 1
    stepRaft(replica, .readRequested(handle.rawValue))
  }

  func readReady(_ replica: Replica, _ handle: RequestHandle, at index: LogIndex) {
    guard requests[handle]?.stage == .waitingForRead else { return }
    if replica.appliedIndex >= index { return runRead(handle) }
    waitForApply(replica, handle, through: index)
  }

  func readRefused(_ replica: Replica, _ handle: RequestHandle) {
    guard requests[handle]?.stage == .waitingForRead else { return }
    // Raft refuses when leadership is gone (then it is asked elsewhere) or when too many wait.
    guard replica.isLeader else { return route(handle) }
    statistics.overloaded += 1
    finish(handle, Reply(.overloaded))
  }

  func waitForApply(_ replica: Replica, _ handle: RequestHandle, through index: LogIndex) {
    requests.setStage(.waitingForApply(index), of: handle)
    replica.waitingForApply.append((index, handle))
  }

  /// Runs what waited for an index that is applied now.
  func runWaitingReads(_ replica: Replica) {
    guard !replica.waitingForApply.isEmpty else { return }
    let waiting = replica.waitingForApply
    replica.waitingForApply.removeAll(keepingCapacity: true)
    for (index, handle) in waiting {
      guard requests[handle]?.stage == .waitingForApply(index) else { continue }
      if replica.appliedIndex >= index {
        runRead(handle)
      } else {
        replica.waitingForApply.append((index, handle))
      }
    }
  }

  /// The state is current enough for this request: answer from it. Writes come here when their table was not known.
  func runRead(_ handle: RequestHandle) {
    guard let request = requests[handle] else { return }
    guard let replica = replica(request.shard), isHere(request), !replica.hasLostState else { return route(handle) }
    if request.operation.isWrite { return planConfirmed(replica, handle, request) }
    if replica.isInBatch { return waitForApply(replica, handle, through: replica.appliedIndex.next) }
    if isOfUnsureMoment(replica, request) { return awaitMoment(handle) }
    var partial = requests.takePartial(of: handle) ?? PartialRead()
    do throws(PageMissing) {
      let reply = try perform(replica, request.operation, bytesMax: request.responseBytesMax, &partial)
      statistics.reads += 1
      finish(handle, reply)
    } catch {
      requests.setPartial(partial, of: handle)
      waitForPage(error, handle)
    }
  }
}

/// What a page is wanted for: so much is lost if it cannot be had.
enum PageUser: Equatable {
  /// The state of a shard, or a snapshot for it.
  case shard(ShardID)
  /// A tree that is being freed.
  case discarded
  /// The store as a whole.
  case store
}

/// Pages on their way, and the requests that wait for each.
struct PageWaits {
  private var waiting: [PageID: (user: PageUser, handles: [RequestHandle])] = [:]
  /// How many have come, or failed.
  private(set) var ended: UInt64 = 0

  var count: Int { waiting.count }
  /// Whose they are, in any order.
  var shards: [ShardID] { waiting.values.compactMap { if case .shard(let shard) = $0.user { shard } else { nil } } }
  func isLoading(_ page: PageID) -> Bool { waiting[page] != nil }
  mutating func start(_ page: PageID, for user: PageUser) { waiting[page] = (user, []) }
  mutating func add(_ handle: RequestHandle, to page: PageID) { waiting[page]?.handles.append(handle) }
  /// The shard has another tree: what the old one wants is wanted only to free it.
  mutating func discard(_ shard: ShardID) {
    for (page, wait) in waiting where wait.user == .shard(shard) { waiting[page]?.user = .discarded }
  }
  mutating func take(_ page: PageID) -> (user: PageUser, handles: [RequestHandle]) {
    ended += 1
    return waiting.removeValue(forKey: page) ?? (.store, [])
  }
}

extension Node {
  func waitForPage(_ missing: PageMissing, _ handle: RequestHandle) {
    let user = PageUser.shard(requests[handle]?.shard ?? system.shard)
    load(missing, for: user)
    for ahead in store.takeMissesAhead() { load(ahead, for: user) }
    requests.setStage(.waitingForPage(missing.page), of: handle)
    pages.add(handle, to: missing.page)
  }

  /// Orders the page once, however many wait for it.
  func load(_ missing: PageMissing, for user: PageUser) {
    guard !pages.isLoading(missing.page) else { return }
    statistics.pageMisses += 1
    pages.start(missing.page, for: user)
    effects.pageReads.append(store.loadOrder(for: missing))
  }

  /// Memory for so many pages on their way from the disk (`pageLoaded(_:in:at:into:)`).
  package func lendFrames(_ count: Int) -> [LentFrame] { store.lendFrames(count) }

  /// The driver read a page. The bytes are checked before anybody sees them.
  package func pageLoaded(
    _ read: PageRead, bytes: UnsafeRawBufferPointer, at time: Instant, into output: inout NodeEffects
  ) {
    pageCame(read, at: time, into: &output) { () throws(PageDamage) in try store.pageLoaded(read, bytes) }
  }

  /// The same, of one that was read into a lent frame. Another one stands there afterwards.
  package func pageLoaded(
    _ read: PageRead, in frame: inout LentFrame, at time: Instant, into output: inout NodeEffects
  ) {
    pageCame(read, at: time, into: &output) { () throws(PageDamage) in try store.pageLoaded(read, in: &frame) }
  }

  private func pageCame(
    _ read: PageRead, at time: Instant, into output: inout NodeEffects, _ take: () throws(PageDamage) -> Void
  ) {
    now = max(now, time)
    swap(&effects, &output)
    defer { swap(&effects, &output) }
    guard fault == nil else { return }
    let page = read.page
    do throws(PageDamage) { try take() } catch { return pageLost(read.missing, error.description) }
    if checkpoint.awaitsPage == page { room.mayHaveChanged = true }
    let waiting = pages.take(page).handles
    // A snapshot may wait for it, of a group to which nothing else happens.
    for replica in attention.moving where replica.awaitsPageToMove(page) { touch(replica) }
    for replica in attention.unapplied where replica.awaitedPage == page {
      replica.awaitedPage = nil
      applyCommitted(replica)
    }
    for handle in waiting where requests[handle]?.stage == .waitingForPage(page) { runRead(handle) }
  }

}
