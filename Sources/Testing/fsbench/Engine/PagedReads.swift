import FSPrimitives
import FSRing
import FSStore

/// Reads random rows from a `PagedStore` at a fixed concurrency. A read that misses a page waits for the page and
/// retries. Hot rows are read concurrently on a fixed schedule.
final class PagedReads {
  struct Result {
    /// Completed random reads per second.
    var perSecond: Double
    /// Pages read from disk per second.
    var pagesPerSecond: Double
    /// Latencies of hot reads, measured from their scheduled times.
    var hot: Latencies
    /// The number of hot reads served entirely from memory.
    var hotHits: Int
  }

  struct Plan {
    /// The number of concurrent random reads.
    var depth: Int
    /// The number of hot rows, which are scattered over the key space.
    var hotRows: Int
    /// Hot reads per second.
    var hotPerSecond: Int
  }

  /// The maximum number of hot reads waiting for pages. Further hot reads are delayed.
  private static let hotAtOnce = 32
  /// The maximum number of consecutive cache hits before an operation yields to the others.
  private static let hitsAtOnce = 8
  /// The number of loaded pages processed before submitting more reads, so that the disk stays busy.
  private static let pagesAtOnce = 8

  private struct Operation {
    var row = 0
    /// The scheduled time of a hot read.
    var startedAt = Instant.zero
  }

  private let target: PagedStore
  private let plan: Plan
  private let zipf: Zipf
  private let ring: Ring
  /// One frame per operation, for the page that the operation reads.
  private var frames: [LentFrame]
  private let key = AlignedBuffer(count: 4096)
  private var operations: [Operation]
  private var random = SeededRandom(seed: 32)

  /// The operations waiting for each page. The first one issues the read.
  private var waiting: [PageID: (request: PageRead, operations: [Int])] = [:]
  /// Pages that have been read but not yet processed.
  private var arrived: [PageID] = []
  private var ready: [Int] = []
  private var freeHot: [Int]
  private var nextHot = Instant.zero
  private var now = Instant.zero
  private var (reads, pageReads, hotHits) = (0, 0, 0)
  private var hot = Latencies()

  init(_ target: PagedStore, plan: Plan) throws(BenchError) {
    self.target = target
    self.plan = plan
    zipf = Zipf(count: plan.hotRows)
    let count = plan.depth + PagedReads.hotAtOnce
    ring = try BenchError.ring(entries: count)
    precondition(count <= PagedStore.readsMax, "each read has a frame")
    frames = target.store.lendFrames(count)
    operations = Array(repeating: Operation(), count: count)
    freeHot = Array(plan.depth..<count)
  }

  func run(seconds: Double) throws(BenchError) -> Result {
    (reads, pageReads, hotHits, hot) = (0, 0, 0, Latencies())
    now = ring.now()
    let start = now
    let end = start + Nanoseconds(UInt64(seconds * 1e9))
    nextHot = start
    for operation in 0..<plan.depth {
      operations[operation].row = randomRow()
      ready.append(operation)
    }
    while now < end { try turn() }
    let length = Double((now - start).rawValue) / 1e9
    let result = Result(
      perSecond: Double(reads) / length, pagesPerSecond: Double(pageReads) / length, hot: hot, hotHits: hotHits)
    try drain()
    return result
  }

  private func turn() throws(BenchError) {
    try startHot()
    for _ in 0..<min(arrived.count, PagedReads.pagesAtOnce) { try take(arrived.removeFirst()) }
    let batch = ready
    ready.removeAll(keepingCapacity: true)
    for operation in batch { try resume(operation) }
    try harvest(until: ready.isEmpty && arrived.isEmpty ? nextWakeTime : Instant.zero)
  }

  /// The next time at which there is work even if no page arrives, or nil if all reads are waiting for pages.
  private var nextWakeTime: Instant? { freeHot.isEmpty ? nil : nextHot }

  /// Waits for all outstanding reads.
  private func drain() throws(BenchError) {
    while !waiting.isEmpty {
      if arrived.isEmpty { try harvest(until: nil) }
      for page in arrived { try take(page) }
      arrived.removeAll()
    }
    ready.removeAll()
    freeHot = Array(plan.depth..<operations.count)
  }

  // MARK: - Random rows

  private func randomRow() -> Int { Int(random.below(UInt64(target.rows.count))) }

  private func resume(_ operation: Int) throws(BenchError) {
    if operation >= plan.depth {
      _ = try resumeHot(operation)
      return
    }
    for _ in 0..<PagedReads.hitsAtOnce {
      guard try attempt(operation) else { return }
      reads += 1
      operations[operation].row = randomRow()
    }
    ready.append(operation)
  }

  // MARK: - Hot rows

  /// Starts the hot reads that are due.
  private func startHot() throws(BenchError) {
    let interval = Nanoseconds(1_000_000_000 / UInt64(plan.hotPerSecond))
    while nextHot <= now, let operation = freeHot.popLast() {
      operations[operation] = Operation(row: hotRow(zipf.rank(&random)), startedAt: nextHot)
      nextHot = nextHot + interval
      if try resumeHot(operation) { hotHits += 1 }
    }
  }

  private func resumeHot(_ operation: Int) throws(BenchError) -> Bool {
    guard try attempt(operation) else { return false }
    hot.add((ring.now() - operations[operation].startedAt).rawValue)
    freeHot.append(operation)
    return true
  }

  /// Maps a rank to a row so that hot rows are not adjacent.
  private func hotRow(_ rank: Int) -> Int {
    Int((UInt64(rank) &* 0x9e37_79b9_7f4a_7c15).multipliedFullWidth(by: UInt64(target.rows.count)).high)
  }

  // MARK: - One read

  /// Attempts the read. Returns false if the operation now waits for a page.
  private func attempt(_ operation: Int) throws(BenchError) -> Bool {
    let row = operations[operation].row
    let key = UnsafeMutableRawBufferPointer(rebasing: self.key.bytes[..<Rows.keyBytes])
    target.rows.writeKey(row, to: key)
    let found: UnsafeRawBufferPointer?
    do throws(PageMissing) {
      found = try target.store.get(PagedStore.shard, UnsafeRawBufferPointer(key))
    } catch {
      wait(operation, for: error)
      return false
    }
    try target.check(found, row)
    return true
  }

  private func wait(_ operation: Int, for missing: PageMissing) {
    if waiting[missing.page] != nil {
      waiting[missing.page]?.operations.append(operation)
      return
    }
    let request = target.store.pageRead(for: missing)
    waiting[missing.page] = (request, [operation])
    let token = UInt64(missing.page.rawValue)
    ring.read(target.file.descriptor, into: frames[operation].bytes, at: request.fileOffset, token: token)
  }

  /// Submits pending reads and records which pages have arrived.
  private func harvest(until deadline: Instant?) throws(BenchError) {
    let completions = ring.wait(until: deadline)
    now = ring.now()
    for completion in completions {
      guard completion.result == Int32(PagedStore.pageBytes) else {
        throw .failed("\(target.file.file.path): \(systemText(completion.code)) (read)")
      }
      arrived.append(PageID(UInt32(completion.token)))
    }
  }

  /// Installs a loaded page and resumes the operations that waited for it.
  private func take(_ page: PageID) throws(BenchError) {
    guard let (request, waited) = waiting.removeValue(forKey: page) else {
      preconditionFailure("a page arrived that no operation was waiting for")
    }
    pageReads += 1
    try target.take(request, in: &frames[waited[0]])
    ready += waited
  }
}
