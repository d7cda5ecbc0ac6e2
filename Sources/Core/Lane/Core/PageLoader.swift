import FSPrimitives
import FSStore

/// The purpose of a page read, which determines what is lost if the page is unreadable.
package enum PageUser: Equatable {
  /// The state of a shard, or a snapshot for it.
  case shard(ShardID)
  /// A tree that is being freed.
  case discarded
  /// The store as a whole.
  case store
}

/// Starts page reads and tracks the requests that wait for each page.
package final class PageLoader {
  private let lane: Lane

  private var waiting: [PageID: (user: PageUser, handles: [RequestHandle])] = [:]
  /// The number of reads that have completed or failed.
  private(set) var ended: UInt64 = 0

  package init(lane: Lane) {
    self.lane = lane
  }

  package var count: Int { waiting.count }
  /// The shards with reads in flight, in no particular order.
  var shards: [ShardID] { waiting.values.compactMap { if case .shard(let shard) = $0.user { shard } else { nil } } }
  package func isLoading(_ page: PageID) -> Bool { waiting[page] != nil }
  private func start(_ page: PageID, for user: PageUser) { waiting[page] = (user, []) }
  func add(_ handle: RequestHandle, to page: PageID) { waiting[page]?.handles.append(handle) }
  /// Reassigns a shard's reads after its tree was replaced. The old tree's pages are now needed only to free it.
  func discard(_ shard: ShardID) {
    for (page, wait) in waiting where wait.user == .shard(shard) { waiting[page]?.user = .discarded }
  }
  /// Empties a shard's tree in a batch of its own, and reassigns its reads. Throws like `Store.prepareReplace`.
  package func discardRows(of shard: ShardID) throws(PrepareFailure) {
    defer { lane.store.endWrite() }
    try lane.store.prepareReplace(shard)
    lane.store.discardRows(shard)
    discard(shard)
  }
  package func take(_ page: PageID) -> (user: PageUser, handles: [RequestHandle]) {
    ended += 1
    return waiting.removeValue(forKey: page) ?? (.store, [])
  }

  /// Starts reading a page, unless a read of it is already in flight.
  package func load(_ missing: PageMissing, for user: PageUser) {
    guard !isLoading(missing.page) else { return }
    lane.statistics.pageMisses += 1
    start(missing.page, for: user)
    lane.effects.pageReads.append(lane.store.pageRead(for: missing))
  }

  package func checkInvariants() {
    precondition(lane.statistics.pageMisses <= ended + UInt64(waiting.count), "every page read is listed until it ends")
  }
}
