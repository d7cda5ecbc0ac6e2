/// Remembers which hashes it has seen recently, so that a full cache can turn away what occurs only once.
///
/// It is a Bloom filter with one hash function, as in Einziger, Friedman and Manes, "TinyLFU: A Highly Efficient Cache Admission Policy"
/// (2017). It forgets everything after `hashesMax` hashes, and takes at most one new hash in 16 for a known one.
struct Doorkeeper {
  private static let hashesMax = 4_096
  private static let bitCount = 16 * hashesMax

  /// Empty until the first use.
  private var words: [UInt64] = []
  private var hashCount = 0

  /// Returns whether the hash has been seen, and remembers it.
  mutating func testAndSet(_ hash: UInt64) -> Bool {
    if words.isEmpty || hashCount == Self.hashesMax {
      words = Array(repeating: 0, count: Self.bitCount / UInt64.bitWidth)
      hashCount = 0
    }
    let (word, bit) = Int(hash % UInt64(Self.bitCount)).quotientAndRemainder(dividingBy: UInt64.bitWidth)
    if words[word] & (1 << bit) != 0 { return true }
    words[word] |= 1 << bit
    hashCount += 1
    return false
  }
}
