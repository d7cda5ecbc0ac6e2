// File sizing: space is preallocated, partly reserved for essential work, and returned when it is no longer needed.
//
// The available pages are those that are free or pending free, plus whatever the limit and the disk let the file grow
// by. The last of them are reserved, in units of `reservePages`:
//
//     64 pages     for checkpoints only
//     + 1 unit     for deletes and other work that frees space
//     + 2 units    for writes that are already in the log; below this level (`low`), new writes should be rejected
//     + 1 unit     the level (`high`) at which new writes are accepted again
//
// The limit is `StoreLimits.pagesMax` until the caller sets a `FileQuota`. The reserves always follow the former.
//
// Without `preallocates`, the file grows only when a checkpoint finds it too short. That suits a store with a dedicated
// disk.

import FSPrimitives

/// The state of growing or shrinking the file.
struct FileResize {
  enum Change: Equatable { case none, growing(to: UInt32), shrinking(from: UInt32) }

  var change = Change.none
  /// Whether the last attempt to grow failed because the disk was full.
  var isDiskFull = false
  /// The largest number of pages that an operation needed but could not get.
  var needed = 0
  /// The largest number of pages that an operation has asked for since `forgetOldNeed`.
  var recentNeed = 0
  /// The page counts recorded in the two superblocks on disk.
  var durablePages: (newest: UInt32, older: UInt32) = (0, 0)
}

/// The limits of the file's size, in pages.
package struct FileQuota: Equatable, Sendable {
  /// The size up to which `Store.freeSpace` counts space for writes. It may exceed `cap` if the caller can raise that in time.
  package var pagesMax: UInt32
  /// The size beyond which the file does not grow.
  package var cap: UInt32
  /// Whether others need the disk space, so that the file keeps fewer spare pages.
  package var isContended: Bool

  package init(pagesMax: UInt32, cap: UInt32, isContended: Bool = false) {
    (self.pagesMax, self.cap, self.isContended) = (pagesMax, cap, isContended)
  }
}

/// The disk space that a store uses and wants, in pages.
package struct FileDemand: Equatable, Sendable {
  /// The largest size that the file may have on disk. It includes a growth or a truncation that has not completed.
  package let occupied: Int
  /// Pages that are live or pending free.
  package let used: Int
  /// The free pages that the store preallocates: its reserves, or the need of its largest operation.
  package let wantedFree: Int
  /// The step by which the file grows.
  package let growthStep: Int

  /// The free pages beyond `wantedFree`, which compaction could return.
  package var surplus: Int { occupied - used - wantedFree }
}

/// The space available to a store, in pages.
package struct StoreFreeSpace: Equatable, Sendable {
  /// Pages that are free and already allocated on disk.
  package var free: Int
  /// Pages that will be free after the next two checkpoints.
  package var pendingFree: Int
  /// Pages by which the file may still grow. Negative if the limit was lowered below the file's size.
  package var more: Int
  /// Like `more`, but for deletes, which may exceed a lowered limit.
  package var moreForDeletes: Int
  /// Below `low`, new rows should be rejected until the space is back at `high`.
  package var low: Int
  package var high: Int
  /// Below this level deletes are rejected too. The rest is for checkpoints.
  package var lowest: Int
  /// Whether growth is limited by a full disk rather than by the configured limit.
  package var isLimitedByDisk: Bool

  package var total: Int { free + pendingFree + more }
  package var totalForDeletes: Int { free + pendingFree + moreForDeletes }
  /// Whether few pages can be allocated right now.
  package var isTight: Bool { free + more < low }
  /// Whether space is tight and a checkpoint would free some.
  package var wantsCheckpoint: Bool { isTight && pendingFree >= max(64, low / 8) }
}

extension StoreLimits {
  /// Pages that deletes may use but writes may not.
  var reservePages: Int { max(8, min(Int(pagesMax) / 32, 512)) }
  var lowPages: Int { deleteHeadroomPages + 3 * reservePages }
  var highPages: Int { deleteHeadroomPages + 4 * reservePages }

  /// Returns the maximum size of the file. If the limit was lowered below the current size, it still leaves space for
  /// deletes.
  func cap(pagesNow: UInt32) -> UInt32 {
    max(pagesMax, pagesNow + UInt32(deleteHeadroomPages + reservePages))
  }
}

extension Store {
  /// The page number at which allocation stops.
  var pageLimit: UInt32 { limits.preallocates ? filePages : limits.pagesMax }

  package var freeSpace: StoreFreeSpace {
    let free = space.pointee.available(pagesMax: filePages)
    let isDiskFull = limits.preallocates && resize.isDiskFull
    let end = isDiskFull ? filePages : quota.pagesMax
    return StoreFreeSpace(
      free: free, pendingFree: space.pointee.pendingFreeCount - space.pointee.heldCount,
      more: Int(end) - Int(filePages),
      moreForDeletes: isDiskFull ? 0 : Int(max(quota.cap, quota.pagesMax)) - Int(filePages), low: limits.lowPages,
      high: limits.highPages,
      lowest: limits.deleteHeadroomPages, isLimitedByDisk: resize.isDiskFull)
  }

  package var isGrowing: Bool { resize.change != .none }

  package var fileDemand: FileDemand {
    let occupied =
      switch resize.change {
      case .none: filePages
      case .growing(let pages), .shrinking(let pages): pages
      }
    return FileDemand(
      occupied: Int(occupied), used: Int(space.pointee.pageCount) - space.pointee.freeCount, wantedFree: pagesWanted,
      growthStep: growthStep)
  }

  /// Changes the limits of a file that is preallocated. `cap` must be at least `fileDemand.occupied`.
  package func setQuota(_ quota: FileQuota) {
    precondition(limits.preallocates, "only a preallocated file has a quota")
    precondition(Int(quota.cap) >= fileDemand.occupied, "a quota covers the file")
    self.quota = quota
  }

  /// Stops preallocating for operations that are larger than all since the previous call. Returns true if there was one. The
  /// caller must then retry the operations that wait for space, because the file no longer grows for them.
  package func forgetOldNeed() -> Bool {
    let old = resize.needed
    (resize.needed, resize.recentNeed) = (min(old, resize.recentNeed), 0)
    return resize.needed < old
  }

  /// Emits an effect to grow or shrink the file if that is due. Call at the end of a turn.
  package func resizeWhenDue(into effects: inout [CheckpointEffect]) {
    guard limits.preallocates, resize.change == .none, checkpointFault == nil else { return }
    if let pages = pagesToGrowTo {
      if !resize.isDiskFull { requestGrowth(to: pages, into: &effects) }
    } else {
      resize.isDiskFull = false
      shrinkWhenDue(into: &effects)
    }
  }

  private var pagesWanted: Int { max(limits.highPages, resize.needed + resize.needed / 4) }

  /// The size to grow to, or nil if the file is large enough or at its limit.
  private var pagesToGrowTo: UInt32? {
    let missing = pagesWanted - space.pointee.available(pagesMax: filePages)
    guard missing > 0, filePages < quota.cap else { return nil }
    let step = growthStep
    let steps = (missing + step - 1) / step
    return UInt32(min(Int(filePages) + steps * step, Int(quota.cap)))
  }

  private var growthStep: Int {
    quota.isContended ? Int(limits.growPages) : max(Int(limits.growPages), min(Int(filePages) / 16, 4096))
  }

  private func requestGrowth(to pages: UInt32, into effects: inout [CheckpointEffect]) {
    resize.change = .growing(to: pages)
    effects.append(.grow(fileBytes: UInt64(pages) * UInt64(Page.byteCount)))
  }

  /// Handles an event about the file's size. Returns false for any other event.
  func resized(_ event: CheckpointEvent, into effects: inout [CheckpointEffect]) -> Bool {
    guard limits.preallocates else { return false }
    switch (event, resize.change) {
    case (.grown, .growing(let pages)):
      (filePages, resize.change, resize.isDiskFull) = (pages, .none, false)
    case (.failed(.grow, let errno), .growing) where isOutOfSpace(errno):
      (resize.change, resize.isDiskFull) = (.none, true)
      effects.append(.awaitDiskSpace)
    case (.retryGrow, .none):
      if let pages = pagesToGrowTo { requestGrowth(to: pages, into: &effects) } else { resize.isDiskFull = false }
    case (.retryGrow, _): break
    case (.shrunk, .shrinking): resize.change = .none
    default: return false
    }
    return true
  }

  // MARK: Shrinking

  /// The number of spare growth steps left when shrinking, so that the file does not have to grow again right away.
  private var spareSteps: UInt32 { quota.isContended ? 1 : 2 }

  /// Truncates only pages that are unused and beyond the page counts of both superblocks.
  private func shrinkWhenDue(into effects: inout [CheckpointEffect]) {
    guard !isCheckpointing else { return }
    let used = max(resize.durablePages.newest, resize.durablePages.older, space.pointee.pageCount)
    let targetPages = UInt64(used) + UInt64(pagesWanted) + UInt64(spareSteps * limits.growPages)
    guard UInt64(filePages) > targetPages + UInt64(limits.growPages) else { return }
    resize.change = .shrinking(from: filePages)
    filePages = UInt32(targetPages)
    effects.append(.shrink(fileBytes: targetPages * UInt64(Page.byteCount)))
  }
}
