import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Rows that are numbered in the order in which they were appended, and can be read in any order and at any time. PostgreSQL calls
/// this a tuplestore.
///
///     0                                     spilledCount            count
///     │ block │ block │ block │ block │ block │        recent         │
///     └──────── on disk; some are cached ─────┘
///
/// Whenever the recent rows exceed the store's share of memory, they all move to the file. Reading them again loads whole blocks
/// into a cache, from which the block that was loaded first is evicted first.
final class RowStore {
  private struct Page {
    let vectors: [Vector]
    let rows: Range<Int>
    let bytes: Int
  }

  private(set) var count = 0
  private let recent: [Vector]
  private var recentBytes = 0
  private var file: SpillFile?
  private var spilledCount = 0
  /// One element for each block of the file.
  private var pages: [Page?] = []
  /// The numbers of the cached blocks, in the order in which they were loaded.
  private var cachedBlocks: [Int] = []
  private var cachedBytes = 0
  private var memory: MemoryReservation?
  private let share: Int
  private let context: ExecutionContext

  /// Enough for several readers that each stay within one block for a while.
  private static let cachedBytesMin = 12 * SpillFile.blockBytes

  /// The store uses about 1 / `share` of `spillBytes`.
  init(width: Int, share: Int = 1, _ context: ExecutionContext) {
    recent = [Vector](width: width)
    self.share = share
    self.context = context
  }

  private var recentBytesMax: Int { context.environment.spillBytes / share }

  /// Copies the `more` rows of some vectors. Throws 53200 or 53100.
  func append(count more: Int, from source: [Vector]) throws {
    recentBytes += source.byteCount(rows: more)
    try updateReservation()
    recent.append(Rows(count: more), of: source)
    count += more
    if recentBytes > recentBytesMax { try spill() }
  }

  private func spill() throws {
    let file = try file ?? SpillFile(context.environment)
    self.file = file
    try file.append(Rows(count: count - spilledCount), of: recent)
    try file.flush()
    pages += repeatElement(nil, count: file.blockCount - pages.count)
    spilledCount = count
    recent.reset()
    recentBytes = 0
    try updateReservation()
  }

  private func updateReservation() throws {
    try context.reservation(&memory).resize(to: recentBytes + cachedBytes + pages.count * MemoryLayout<Page?>.stride)
  }

  /// Returns the value that a row has in one of the vectors.
  func value(_ column: Int, at row: Int) throws -> Datum {
    guard row < spilledCount else { return recent[column][row - spilledCount] }
    let page = try page(containing: row)
    return page.vectors[column][row - page.rows.lowerBound]
  }

  /// Copies the first `target.count` columns of between 1 and `wanted` rows from `first` on, and returns the number of rows.
  func read(from first: Int, wanted: Int, appendingTo target: [Vector]) throws -> Int {
    let page =
      first < spilledCount ? try page(containing: first) : Page(vectors: recent, rows: spilledCount..<count, bytes: 0)
    let part = (first - page.rows.lowerBound..<page.rows.count).prefix(wanted)
    precondition(!part.isEmpty, "the store has the row")
    target.append(Rows(part), of: page.vectors)
    return part.count
  }

  private func page(containing row: Int) throws -> Page {
    guard let file else { preconditionFailure("spilled rows have a file") }
    let block = file.block(containing: row)
    if let page = pages[block] { return page }
    while cachedBytes > max(recentBytesMax / 4, Self.cachedBytesMin) {
      cachedBytes -= pages[cachedBlocks.removeFirst()].take()?.bytes ?? 0
    }
    let vectors = [Vector](width: recent.count)
    let rows = try file.read(block: block, into: vectors)
    let page = Page(vectors: vectors, rows: rows, bytes: vectors.byteCount(rows: rows.count))
    pages[block] = page
    cachedBlocks.append(block)
    cachedBytes += page.bytes
    try updateReservation()
    return page
  }

  /// Removes all rows.
  func reset() {
    count = 0
    recent.reset()
    recentBytes = 0
    memory = nil
    guard file.take() != nil else { return }
    spilledCount = 0
    pages = []
    cachedBlocks = []
    cachedBytes = 0
  }
}
