import FSPrimitives
import FSStore

/// What a page is wanted for: so much is lost if it cannot be had.
enum PageUser: Equatable {
  /// The state of a shard, or a snapshot for it.
  case shard(ShardID)
  /// A tree that is being freed.
  case discarded
  /// The store as a whole.
  case store
}

/// Starts page reads and remembers who waits for each page.
///
/// Invariant: a page has at most one read in flight, and stays listed until that read ends.
final class PageLoader {
  private let lane: Lane

  private var waiting: [PageID: (user: PageUser, handles: [RequestHandle])] = [:]
  /// How many have come, or failed.
  private(set) var ended: UInt64 = 0

  init(lane: Lane) {
    self.lane = lane
  }

  var count: Int { waiting.count }
  /// Whose they are, in any order.
  var shards: [ShardID] { waiting.values.compactMap { if case .shard(let shard) = $0.user { shard } else { nil } } }
  func isLoading(_ page: PageID) -> Bool { waiting[page] != nil }
  private func start(_ page: PageID, for user: PageUser) { waiting[page] = (user, []) }
  func add(_ handle: RequestHandle, to page: PageID) { waiting[page]?.handles.append(handle) }
  /// The shard has another tree: what the old one wants is wanted only to free it.
  func discard(_ shard: ShardID) {
    for (page, wait) in waiting where wait.user == .shard(shard) { waiting[page]?.user = .discarded }
  }
  func take(_ page: PageID) -> (user: PageUser, handles: [RequestHandle]) {
    ended += 1
    return waiting.removeValue(forKey: page) ?? (.store, [])
  }

  /// Orders the page once, however many wait for it.
  func load(_ missing: PageMissing, for user: PageUser) {
    guard !isLoading(missing.page) else { return }
    lane.statistics.pageMisses += 1
    start(missing.page, for: user)
    lane.effects.pageReads.append(lane.store.pageRead(for: missing))
  }

  func checkInvariants() {
    precondition(lane.statistics.pageMisses <= ended + UInt64(waiting.count), "every page read is listed until it ends")
  }
}
