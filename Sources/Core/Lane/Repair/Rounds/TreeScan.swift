import DequeModule
import FSEncoding
import FSPrimitives
import FSStore

/// The work that a transfer may do in one step, in bytes of entries.
struct ScanBudget {
  /// The fixed cost of an entry that is read, and of one that is changed.
  static let readBytes = 32
  static let editBytes = 512

  private let bytesMax: Int
  private(set) var spent = 0

  init(bytesMax: Int) { self.bytesMax = bytesMax }

  /// A step of the size that the lane's `TurnBudget` wants now.
  init(for lane: Lane) {
    let bytes = lane.settings.limits.snapshotScanBytes
    self.init(bytesMax: lane.budget.backgroundStep(of: bytes, costing: .entries(bytes: bytes)))
  }

  var work: Work { .entries(bytes: spent) }
  var isExhausted: Bool { spent >= bytesMax }
  /// What the work counts towards `catch-up-rate`. Reading entries may be eight times as fast as sending them.
  var pacedBytes: Int { spent / 8 }

  mutating func spend(_ bytes: Int) { spent += bytes }
}

/// A pass over a tree's entries in key order. It remembers only a key, so it survives page misses and changes of the tree.
struct TreeScan {
  private static let readAheadLeaves = 16

  /// The first key that has not been read.
  private(set) var position: [UInt8]

  init(from start: [UInt8] = []) { position = start }

  init(after key: [UInt8]?) { position = key.map { $0 + [0] } ?? [] }

  /// Passes the entries before `end` to `take`, until it returns false or the budget is spent. Nil is the end of the tree.
  ///
  /// - Returns: Whether it has seen that no entry before `end` is left.
  /// - Throws: The page to load before the next call. `Store.takeReadAhead` returns others that will be needed.
  mutating func read(
    _ cursor: Cursor, before end: [UInt8]? = nil, _ budget: inout ScanBudget,
    _ take: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Bool
  ) throws(PageMissing) -> Bool {
    do throws(PageMissing) {
      var isOn = try position.withBytes { key throws(PageMissing) in try cursor.seek(atOrAfter: key) }
      while isOn, try cursor.key().precedes(end) {
        let (key, value) = try cursor.row()
        position.setToSuccessor(of: key)
        budget.spend(ScanBudget.readBytes + key.count + value.count)
        guard take(key, value), !budget.isExhausted else { return false }
        isOn = try cursor.next()
      }
      return true
    } catch {
      // No kind of entry starts with FF.
      [UInt8.max].withUnsafeBytes {
        cursor.noteReadAhead(after: error, forward: true, bound: $0, leavesMax: Self.readAheadLeaves)
      }
      throw error
    }
  }
}

/// Computes a `RangeDigest`.
///
/// The hash is keyed, so that clients cannot write rows that collide. It is also unrelated to the state hash, which
/// therefore detects a range that was wrongly taken as equal.
struct RangeHasher: Equatable {
  private let token: UInt64
  private(set) var bytes: UInt64 = 0
  private(set) var hash: UInt64 = 0

  init(token: UInt64) { self.token = token }

  mutating func add(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
    bytes += UInt64(key.count + value.count)
    hash = sipHash(value, key: (token, sipHash(key, key: (token, hash))))
  }
}

/// The pages that a transfer has read from disk most recently. It evicts the earlier ones, so that a pass over a large shard
/// reuses a few frames and leaves the rest of the cache alone, like PostgreSQL's ring buffer for sequential scans.
final class PageRing {
  /// Enough for two of the largest values and the leaves that are read ahead.
  static let pagesMax = 192

  private var pages: Deque<PageID> = []

  /// Starts reading a missing page of `tree`, and the pages that the store has saved to be read ahead.
  func load(_ missing: PageMissing, of tree: ShardID, _ store: Store, _ loader: PageLoader) {
    for wanted in [missing] + store.takeReadAhead() where !loader.isLoading(wanted.page) {
      loader.load(wanted, for: .shard(tree))
      // Inner pages are few, and every seek needs them.
      guard wanted.level == 0, wanted.kind != .bitmap else { continue }
      pages.append(wanted.page)
      if pages.count > Self.pagesMax { store.evict(pages.removeFirst()) }
    }
  }
}
