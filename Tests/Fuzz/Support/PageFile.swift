import FSPrimitives

@testable import FSStore

/// An in-memory page file. Copies share their pages until they are written.
struct PageFile: PageSource {
  var pages: [[UInt8]]
  let identity: StoreIdentity

  static let identity = StoreIdentity(
    cluster: Array(1...16), node: NodeID(1), lane: LaneID(0), incarnation: Incarnation(17), directory: 1000)

  init(_ image: [UInt8], identity: StoreIdentity = PageFile.identity) {
    pages = stride(from: 0, to: image.count, by: Page.byteCount).map { Array(image[$0..<$0 + Page.byteCount]) }
    self.identity = identity
  }

  /// Creates an empty page file.
  init() {
    let (first, second) = Store.format(identity: PageFile.identity)
    self.init(first + second)
  }

  var byteCount: UInt64 { UInt64(pages.count * Page.byteCount) }

  mutating func read(_ page: PageID, into buffer: UnsafeMutableRawBufferPointer) -> Bool {
    guard Int(page.rawValue) < pages.count else { return false }
    buffer.copyBytes(from: pages[Int(page.rawValue)])
    return true
  }

  // MARK: Stores

  func open(framesMax: Int = 2048) throws(StoreError) -> Store {
    var limits = StoreLimits(framesMax: framesMax, pagesMax: 20_000)
    limits.growPages = 4
    limits.memory = FramePool.memory
    return try pages[0].withBytes { first throws(StoreError) in
      try pages[1].withBytes { second throws(StoreError) in
        try Store(superblocks: first, second, fileBytes: byteCount, identity: identity, limits: limits)
      }
    }
  }

  /// Loads the page that `store` is missing.
  func load(_ missing: PageMissing, into store: Store) throws(PageDamage) {
    guard !missing.isYield else { return }
    let request = store.pageRead(for: missing)
    guard Int(request.page.rawValue) < pages.count else { throw PageDamage(page: request.page, reason: .notAPage) }
    try pages[Int(request.page.rawValue)].withBytes { raw throws(PageDamage) in try store.pageLoaded(request, raw) }
  }

  /// Retries `body` until no page is missing.
  func reading<T>(_ store: Store, _ body: () throws(PageMissing) -> T) throws(PageDamage) -> T {
    while true {
      do throws(PageMissing) { return try body() } catch { try load(error, into: store) }
    }
  }

  /// Like `reading`, for a body that prepares a change. Returns nil if the store is out of space.
  func preparing<T>(_ store: Store, _ body: () throws(PrepareFailure) -> T) throws(PageDamage) -> T? {
    while true {
      do throws(PrepareFailure) { return try body() } catch {
        guard case .missing(let missing) = error else { return nil }
        try load(missing, into: store)
      }
    }
  }

  /// Runs one complete checkpoint of `store`.
  mutating func checkpoint(_ store: Store) {
    var pendingEffects: [CheckpointEffect] = []
    store.beginCheckpoint(into: &pendingEffects)
    while !pendingEffects.isEmpty {
      if let event = perform(pendingEffects.removeFirst(), bytes: { store.bytes(of: $0) }) {
        store.step(event, into: &pendingEffects)
      }
    }
  }

  /// Performs one checkpoint request, and returns the result to report.
  mutating func perform(
    _ request: CheckpointEffect, bytes: (PageID) -> UnsafeRawBufferPointer
  ) -> CheckpointEvent? {
    switch request {
    case .grow(let count):
      while byteCount < count { pages.append([UInt8](repeating: 0, count: Page.byteCount)) }
      return .grown
    case .writePage(let page, _):
      pages[Int(page.rawValue)] = Array(bytes(page))
      return .written(page)
    case .shrink(let count):
      pages.removeLast(Int(byteCount - count) / Page.byteCount)
      return .shrunk
    case .sync: return .synced
    case .awaitLog: return .logDurable
    case .writeSuperblock(let page, _):
      pages[Int(page.rawValue)] = Array(bytes(page))
      return .superblockWritten
    case .finished: return nil
    case .awaitDiskSpace: fatalError("an in-memory checkpoint ran out of space")
    case .failed(let fault): fatalError("a checkpoint in memory failed: \(fault)")
    }
  }
}

/// Frame chunks that are reused by every run's store. Allocating 2 MiB would cost more than the run itself.
enum FramePool {
  nonisolated(unsafe) private static var free: [UnsafeMutableRawPointer] = []
  private static let chunkBytes = FrameArenas.chunkFrames * Page.byteCount

  static let memory = PageMemory(
    allocate: { count, alignment in
      if count == chunkBytes, let chunk = free.popLast() { return chunk }
      return .allocate(byteCount: count, alignment: alignment)
    },
    deallocate: { chunk, count in
      if count == chunkBytes { free.append(chunk) } else { chunk.deallocate() }
    })
}
