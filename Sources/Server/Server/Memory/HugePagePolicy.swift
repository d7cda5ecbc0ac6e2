import FSPrimitives

/// Decides when a lane has the program's code and its heap moved to huge pages (Docs/Decisions/0213).
///
/// A huge page is resident as a whole, including unused code and free blocks. So only a busy lane asks for them, and only while
/// memory is plentiful. It repeats the request, because the heap grows, and because trimming the heap splits its huge pages.
struct HugePagePolicy {
  /// An idle node uses less than 2 % of a core.
  static let busyPercent = 5
  static let interval = Nanoseconds.seconds(2)
  /// More than the code that a running node has not touched.
  static let codeBytes: UInt64 = 64 << 20
  /// Beyond this, a heap mostly holds catalogs and buffers, and not the objects that every request uses.
  static let heapBytesMax: UInt64 = 64 << 20

  private var nextAt = Instant.zero

  /// Returns how many bytes at the start of the lane's heap to collapse now, or nil if nothing is due. `headroom` is the number of
  /// bytes by which the process can grow before its memory is low. All `lanes` together use at most half of it.
  mutating func heapBytesToCollapse(at now: Instant, utilizationPercent: Int, headroom: UInt64, lanes: Int) -> Int? {
    let spare = headroom / 2
    guard utilizationPercent >= Self.busyPercent, spare > Self.codeBytes, now >= nextAt else { return nil }
    nextAt = now + Self.interval
    return Int(min(Self.heapBytesMax, (spare - Self.codeBytes) / UInt64(lanes)))
  }
}
