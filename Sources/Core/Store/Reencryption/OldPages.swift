/// The live pages that may have been born before an epoch, and so may be encrypted with an old key.
///
/// The set starts with every live page that is not dirty. A page leaves it when it is freed, or when its pointer shows
/// that it is new enough. An empty set therefore proves that no live page is old, however the trees have changed.
struct OldPages {
  /// Pages born in this epoch or later are not old.
  private(set) var cutoff = Epoch(0)
  private(set) var count = 0
  /// Increases whenever the set shrinks, or one of its pages may have moved to another key or tree.
  private(set) var changes: UInt64 = 0
  /// One bit per page.
  private var words: [UInt64] = []

  init() {}

  init(_ words: [UInt64], cutoff: Epoch) {
    (self.words, self.cutoff) = (words, cutoff)
    count = words.reduce(0) { $0 + $1.nonzeroBitCount }
  }

  func contains(_ page: UInt32) -> Bool {
    Int(page / 64) < words.count && words[Int(page / 64)] >> UInt64(page % 64) & 1 == 1
  }

  @inline(never) mutating func remove(_ page: UInt32) {
    guard contains(page) else { return }
    words[Int(page / 64)] &= ~(1 << UInt64(page % 64))
    count -= 1
    changes += 1
    if count == 0 { words = [] }
  }

  mutating func noteMove() { changes += 1 }

  /// Returns the lowest pages in the set, at most `count` of them.
  func first(_ count: Int) -> [UInt32] {
    var pages: [UInt32] = []
    for (index, var word) in words.enumerated() where word != 0 {
      while word != 0 {
        guard pages.count < count else { return pages }
        pages.append(UInt32(index * 64 + word.trailingZeroBitCount))
        word &= word - 1
      }
    }
    return pages
  }
}
