// Overwrites free pages with zeros, because they still hold old data.
//
// The writes are part of a checkpoint. A page that is free at the freeze belongs to no superblock and no pinned tree.
// It may be allocated while the checkpoint runs, but only the next checkpoint can write its new contents.

/// The progress of erasing the free pages of the file.
struct Erasure {
  /// The pages that no checkpoint has examined yet.
  var remaining: Range<UInt32> = 0..<0
  /// The number of free pages that the next checkpoint may erase.
  var allowance = 0
  /// The pages that the running checkpoint erases.
  var pages: Set<PageID> = []
  /// The last checkpoint that examined pages. It also overwrites those that it found in use.
  var epoch = Epoch(0)
  /// Zeros to write. Allocated on first use.
  var zeros: UnsafeMutableRawPointer?
}

extension Store {
  /// Starts to erase the free pages, from the start of the file to its current end.
  package func beginErasing() { erasure.remaining = 2..<max(2, filePages) }

  /// Lets the next checkpoint that writes anything erase up to `count` free pages.
  package func eraseInNextCheckpoint(_ count: Int) { erasure.allowance = count }

  /// The number of pages that no checkpoint has examined yet.
  package var pagesToErase: Int { erasure.remaining.count }
  /// Whether every page has been examined, and its new contents are durable.
  package var hasErased: Bool { erasure.remaining.isEmpty && durableEpoch >= erasure.epoch }

  /// Adds the next free pages to the writes of the checkpoint that has just been frozen.
  func listErasures() {
    guard erasure.allowance > 0 else { return }
    if erasure.zeros == nil {
      erasure.zeros = .allocate(byteCount: Page.byteCount, alignment: 4096)
      erasure.zeros?.initializeMemory(as: UInt8.self, repeating: 0, count: Page.byteCount)
    }
    // The file may have shrunk.
    let end = min(erasure.remaining.upperBound, filePages)
    var page = space.pointee.firstFree(from: erasure.remaining.lowerBound)
    while page < end, erasure.pages.count < erasure.allowance {
      erasure.pages.insert(PageID(page))
      checkpoint.writes.append(page)
      page = space.pointee.firstFree(from: page + 1)
    }
    (erasure.remaining, erasure.allowance, erasure.epoch) = (min(page, end)..<end, 0, epoch)
  }
}
