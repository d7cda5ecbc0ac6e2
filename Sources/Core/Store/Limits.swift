// A store's limits and statistics.

import FSPrimitives

/// The resources that a store may use. Fixed when the store is opened.
package struct StoreLimits: Sendable {
  /// The maximum key length, in bytes. Three such keys fit in an inner page.
  package static let keyCountMax = 5_000
  /// The maximum value length, in bytes.
  package static let valueCountMax = 1_200_000
  /// The maximum length of a value stored in the leaf, in bytes. Longer values go to overflow pages.
  package static let inlineValueCountMax = 4_096
  /// The maximum length of the key under which a replaced value is retained, in bytes. It is short so that an inner
  /// page holds hundreds of such keys.
  package static let retainedKeyCountMax = 16
  /// The maximum length of a shard's metadata, in bytes.
  package static let metadataCountMax = 3_072
  /// The maximum number of bitmap pages in a superblock. They cover 130 million pages, or 2 TiB.
  package static let bitmapPagesMax = 1_000

  /// The number of 16 KiB frames that the store allocates, which is the size of its cache until `PageCache` resizes it.
  package var framesMax: Int
  package static let framesMin = 256
  /// The maximum number of extra frames for a batch that does not fit even when few pages are waiting to be written.
  package static let framesBeyondMax = 8192
  /// The maximum size of the file, in pages. `Store.setQuota` overrides it.
  package var pagesMax: UInt32
  /// The number of pages by which the file grows at a time.
  package var growPages: UInt32 = 1_024
  /// Whether the file grows ahead of need, so that pages are allocated only from disk space that is already reserved. A
  /// full disk is then detected while a reserve remains, and never by a checkpoint. The driver calls `resizeWhenDue`.
  package var preallocates = false
  /// The fill factor of `append`, from 75 to 100 percent. With full pages, the first later insert or growing row would
  /// split each leaf into halves. Leaving 5 % free absorbs some changes at little cost in reads and space.
  package var appendFillPercent = 95
  /// The maximum number of checkpoint page writes in flight.
  package var writesInFlightMax = 32
  /// The number of pages of a released pin that one call frees.
  package var releasedPagesMax = 4_096
  package var memory = PageMemory.plain
  /// For tests: the number of first accesses to a clean page, per 1000, that evict the page and miss.
  package var missChance: UInt64 = 0
  package var missSeed: UInt64 = 0
  /// For tests: whether `Store.leavesRead` can be used.
  package var tracesLeaves = false
  /// For tests: whether leaves become compact however little that saves, so that small trees have such leaves too.
  package var compactsEagerly = false

  package init(framesMax: Int, pagesMax: UInt32) {
    self.framesMax = framesMax
    self.pagesMax = pagesMax
  }

  func check() {
    precondition(framesMax >= StoreLimits.framesMin, "a store has at least 256 frames")
    precondition(pagesMax >= 256, "the page file limit is at least 256 pages")
    precondition(
      Int(pagesMax) <= StoreLimits.bitmapPagesMax * Bitmap.bitsPerPage, "the superblock points to all bitmaps")
    precondition(75...100 ~= appendFillPercent, "three of the longest keys fit into an appended page")
    precondition(growPages >= 1 && writesInFlightMax >= 1, "steps are at least one page")
  }

  /// An entry may fill at most half a page, so that a two-way split always suffices.
  static let entryCountMax = Page.contentCount / 2
  /// The same bound for a leaf that has the most templates. A value that would exceed it is written to overflow pages.
  static let leafEntryCountMax = (Page.contentCount - ValueTemplate.perPageMax * ValueTemplate.byteCount) / 2
}

/// A snapshot of the store's counters. Pages and frames are 16 KiB each.
package struct StoreStatistics: Equatable, Sendable {
  /// Pages of the file up to the highest one in use, superblocks included.
  package var pages: Int
  /// The file's size, in pages.
  package var filePages: Int
  /// Pages of the newest trees.
  package var livePages: Int
  /// Pages that a superblock still references but the newest trees do not.
  package var garbagePages: Int
  /// Pages that can be allocated now.
  package var freePages: Int
  /// Pages of any kind in memory.
  package var residentPages: Int
  /// Pages changed since the last freeze.
  package var dirtyPages: Int
  /// Pages of a checkpoint that are not yet written.
  package var frozenPages: Int
  /// Memory allocated for frames, in bytes.
  package var frameBytes: Int
}
