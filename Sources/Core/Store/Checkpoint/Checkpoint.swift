// The checkpoint state machine: freeze, write, sync, wait for the log, write one superblock. Each event advances it by
// one step. Freeze.swift describes how pages are frozen and sealed.
//
//           awaitingDiskSpace
//               ▲ │ disk full; retry later
//               │ ▼
//     idle ─► growing ─► writing ─► syncing ─► awaitingLog ─► writingSuperblock ─► idle
//               └──────────┴───────────┴────── any other failure ─────┴──────────► failed (final)
//
// Failures are not retried, because the disk's contents are unknown after a failed write or sync. The store stays
// readable but makes no more checkpoints, and the node must be restarted. The one exception is a file that could not
// grow because the disk is full: nothing has been written yet, so growing is retried.

import FSPrimitives

/// An event that the driver reports to the checkpoint.
package enum CheckpointEvent: Hashable, Sendable {
  /// The file has the size requested by `.grow`.
  case grown
  /// The page's write has completed but is not yet durable.
  case written(PageID)
  /// All completed writes are durable.
  case synced
  /// The log is durable up to the position that was applied at the freeze.
  case logDurable
  /// The superblock is written and durable.
  case superblockWritten
  /// The file was truncated as requested by `.shrink`, or truncation failed, which is harmless.
  case shrunk
  /// The delay requested by `.awaitDiskSpace` has elapsed.
  case retryGrow
  /// The given step failed with this errno.
  case failed(CheckpointStep, errno: Int32)
}

/// An action that the driver must perform for the checkpoint.
package enum CheckpointEffect: Hashable, Sendable {
  /// Extend the file to at least this size.
  case grow(fileBytes: UInt64)
  /// Truncate the file to this size. The bytes after it are unused.
  case shrink(fileBytes: UInt64)
  /// The disk is full. Report `.retryGrow` after a delay.
  case awaitDiskSpace
  /// Write `bytes(of: page)` at this offset of the file.
  case writePage(PageID, fileOffset: UInt64)
  /// Make all completed writes, and the file's length, durable.
  case sync
  /// Report `.logDurable` once the log is durable up to the position that was applied when the checkpoint began.
  case awaitLog
  /// Write `bytes(of: page)` at this offset and make it durable.
  case writeSuperblock(PageID, fileOffset: UInt64)
  /// The checkpoint is durable.
  case finished(Epoch)
  /// The checkpoint has failed permanently.
  case failed(CheckpointFault)
}

package enum CheckpointStep: UInt8, Hashable, Sendable { case grow, write, sync, log, superblock }

package struct CheckpointFault: Error, Hashable, Sendable {
  package let step: CheckpointStep
  package let errno: Int32
}

struct Checkpoint {
  enum State: Equatable {
    case idle
    /// A `grow` effect is in progress.
    case growing
    /// Growing failed because the disk is full, and will be retried.
    case awaitingDiskSpace
    /// Some of `writes` are in flight.
    case writing
    case syncing
    case awaitingLog
    case writingSuperblock
    case failed(CheckpointFault)
  }

  var state = State.idle
  var epoch = Epoch(0)
  /// The pages to write: children before parents, the directory after the shards' trees, otherwise in allocation order.
  /// Free pages to erase come last.
  var writes: [UInt32] = []
  /// The index in `writes` of the first directory page.
  var directoryStart = 0
  /// The new superblock, complete except for the checksum of the directory's root.
  var superblock: Superblock?
  /// The number of writes that may have been issued so far.
  var allowedCount = Int.max
  var issuedCount = 0
  var writtenCount = 0
}

extension Store {
  package var isCheckpointing: Bool {
    switch checkpoint.state {
    case .idle, .failed: false
    default: true
    }
  }

  /// Set once a checkpoint has failed.
  package var checkpointFault: CheckpointFault? {
    if case .failed(let fault) = checkpoint.state { return fault }
    return nil
  }

  /// The number of pages that the running checkpoint writes, or nil if none is running.
  package var checkpointPages: Int? { isCheckpointing ? checkpoint.writes.count : nil }

  /// Freezes the current state and starts writing it. Call only between batches and while no checkpoint is running.
  /// Finishes immediately if nothing has changed since the last checkpoint.
  /// - Parameter writesMax: The number of page writes that may be issued until `allowWrites` raises the limit.
  package func beginCheckpoint(writesMax: Int = .max, into effects: inout [CheckpointEffect]) {
    if let fault = checkpointFault { return effects.append(.failed(fault)) }
    precondition(checkpoint.state == .idle, "one checkpoint at a time")
    precondition(!isBatchOpen, "a checkpoint begins between batches")
    guard dirtyCount > 0 || space.pointee.isAnyChanged else { return effects.append(.finished(durableEpoch)) }
    freeze()
    checkpoint.allowedCount = writesMax
    growOrWrite(into: &effects)
  }

  /// Raises the total number of page writes that the running checkpoint may issue. A lower count is ignored.
  package func allowWrites(_ count: Int, into effects: inout [CheckpointEffect]) {
    guard count > checkpoint.allowedCount else { return }
    checkpoint.allowedCount = count
    if checkpoint.state == .writing { issueWrites(into: &effects) }
  }

  /// Handles the completion or failure of one of the checkpoint's effects.
  package func step(_ event: CheckpointEvent, into effects: inout [CheckpointEffect]) {
    if case .failed = checkpoint.state { return }
    if resized(event, into: &effects) { return }
    switch (event, checkpoint.state) {
    case (.failed(.grow, let errno), .growing) where isOutOfSpace(errno):
      become(.awaitingDiskSpace, .awaitDiskSpace, into: &effects)
    case (.retryGrow, .awaitingDiskSpace): requestGrowth(into: &effects)
    case (.failed(let step, let errno), _): fail(CheckpointFault(step: step, errno: errno), into: &effects)
    case (.grown, .growing): fileHasGrown(into: &effects)
    case (.written(let page), .writing): pageWritten(page, into: &effects)
    case (.synced, .syncing): become(.awaitingLog, .awaitLog, into: &effects)
    case (.logDurable, .awaitingLog): issueSuperblockWrite(into: &effects)
    case (.superblockWritten, .writingSuperblock): finish(into: &effects)
    default: preconditionFailure("a checkpoint event matches the pending effect")
    }
  }

  /// Returns the bytes to write for a page, or for the superblock if `page` is 0 or 1. They are 4096-aligned and stay
  /// unchanged until the write is reported complete.
  package func bytes(of page: PageID) -> UnsafeRawBufferPointer {
    if page.rawValue < 2 { return UnsafeRawBufferPointer(start: superblockFrame, count: Page.byteCount) }
    if erasure.pages.contains(page) { return UnsafeRawBufferPointer(start: erasure.zeros, count: Page.byteCount) }
    guard let frame = entry(page).pointee.frame else {
      preconditionFailure("a page that is being written is in memory")
    }
    return UnsafeRawBufferPointer(start: frame, count: Page.byteCount)
  }
}

// MARK: Transitions

extension Store {
  private func become(_ state: Checkpoint.State, _ effect: CheckpointEffect, into effects: inout [CheckpointEffect]) {
    checkpoint.state = state
    effects.append(effect)
  }

  private func fail(_ fault: CheckpointFault, into effects: inout [CheckpointEffect]) {
    become(.failed(fault), .failed(fault), into: &effects)
  }

  private func growOrWrite(into effects: inout [CheckpointEffect]) {
    precondition(
      !limits.preallocates || space.pointee.pageCount <= filePages, "pages are allocated within the preallocated file")
    guard space.pointee.pageCount > filePages else { return startWriting(into: &effects) }
    let steps = (space.pointee.pageCount - filePages + limits.growPages - 1) / limits.growPages
    filePages = UInt32(min(UInt64(filePages) + UInt64(steps) * UInt64(limits.growPages), UInt64(limits.pagesMax)))
    requestGrowth(into: &effects)
  }

  private func requestGrowth(into effects: inout [CheckpointEffect]) {
    become(.growing, .grow(fileBytes: UInt64(filePages) * UInt64(Page.byteCount)), into: &effects)
  }

  private func fileHasGrown(into effects: inout [CheckpointEffect]) { startWriting(into: &effects) }

  private func startWriting(into effects: inout [CheckpointEffect]) {
    checkpoint.state = .writing
    issueWrites(into: &effects)
  }

  private func issueWrites(into effects: inout [CheckpointEffect]) {
    while checkpoint.issuedCount < min(checkpoint.writes.count, checkpoint.allowedCount),
      checkpoint.issuedCount - checkpoint.writtenCount < limits.writesInFlightMax
    {
      let page = PageID(checkpoint.writes[checkpoint.issuedCount])
      if !erasure.pages.contains(page) {
        seal(page, isOfDirectory: checkpoint.issuedCount >= checkpoint.directoryStart)
      }
      checkpoint.issuedCount += 1
      effects.append(.writePage(page, fileOffset: page.fileOffset))
    }
    guard checkpoint.writtenCount == checkpoint.writes.count else { return }
    #if PLANTED_BUGS
      if PlantedBug.checkpointNotSynced.isPlanted { return become(.awaitingLog, .awaitLog, into: &effects) }
    #endif
    become(.syncing, .sync, into: &effects)
  }

  private func pageWritten(_ page: PageID, into effects: inout [CheckpointEffect]) {
    if !erasure.pages.contains(page) { thaw(page) }
    checkpoint.writtenCount += 1
    issueWrites(into: &effects)
  }

  private func thaw(_ page: PageID) {
    let entry = entry(page)
    switch entry.pointee.state {
    case .frozen: entry.pointee.state = .clean
    case .frozenOrphan: dropFrame(entry)
    default: preconditionFailure("a page is written once in a checkpoint")
    }
    frozenCount -= 1
  }

  private func issueSuperblockWrite(into effects: inout [CheckpointEffect]) {
    let page = PageID(UInt32(checkpoint.epoch.rawValue & 1))
    encodeSuperblock()
    become(.writingSuperblock, .writeSuperblock(page, fileOffset: page.fileOffset), into: &effects)
  }

  private func finish(into effects: inout [CheckpointEffect]) {
    space.pointee.frozenIsDurable()
    erasure.pages = []
    durableEpoch = checkpoint.epoch
    resize.durablePages = (checkpoint.superblock?.pageCount ?? 0, resize.durablePages.newest)
    become(.idle, .finished(durableEpoch), into: &effects)
  }
}
