import DequeModule
import FSPrimitives

// Replaces every segment file with a new one, so that no block written before some point remains. Re-encryption uses it.
//
// A recycled file keeps its old bytes, so freeing a segment is not enough. Each file passes through these states:
//
//     spare ─► current ─► closed early ─► live entries carried or released ─► free ─► recreated, filled with zeros
//
// A file is recreated under its own number and replaces the old one atomically, so the log never has fewer files. If
// the disk is full, the old file stays usable. Nothing is recorded on disk: after a restart, all files are replaced.

/// The progress of replacing the segment files.
struct FileReplacement {
  /// The files that have not been recreated since the replacement began. Some may have been deleted.
  var old: Set<UInt32> = []
  /// The free file that is being recreated.
  var current: JournalFile?
  /// The use number of the current segment, once a seal in it has recorded the file of the next segment.
  var sealedUse: UInt64?
  /// Whether the disk was full at the last attempt to create a file.
  var lacksSpace = false
}

extension Journal {
  /// Marks all existing files as old. `replaceNextFile` then replaces them.
  package func beginReplacingFiles() { replacement.old = Set(existingFiles) }

  /// The number of files that may still contain blocks from before `beginReplacingFiles`.
  package var oldFileCount: Int { existingFiles.count(where: replacement.old.contains) }

  /// Whether an old segment is closed, and waits for checkpoints or for followers to release its entries.
  package var hasClosedOldSegment: Bool {
    segments.live.dropLast().contains { replacement.old.contains($0.file) }
  }

  /// Whether the disk or the log's cap has no space for another segment.
  package var lacksSpaceToReplace: Bool { replacement.lacksSpace || !canWriteAnotherSegment }

  /// Whether the live entries of the oldest segment should be carried, however short the log is.
  var isOldestAwaitingReplacement: Bool {
    !replacement.old.isEmpty && hasClosedOldSegment && !isCurrentOld
  }

  private var isCurrentOld: Bool { segments.current.map { replacement.old.contains($0.file) } ?? false }

  private var existingFiles: [UInt32] {
    segments.live.map(\.file) + files.retiring.map(\.file) + files.free.map(\.file)
      + [files.spare.file?.file, files.extra?.file].compactMap { $0 }
  }

  /// Takes the next step, if one is possible. Call it periodically until `oldFileCount` is zero.
  /// - Returns: The size in bytes of the file that it has started to recreate, or zero.
  package func replaceNextFile(at now: Instant, into effects: inout JournalEffects) -> UInt64 {
    guard phase == .open, let spare = readySpare, files.extra == nil else { return 0 }
    if let place = files.free.firstIndex(where: { replacement.old.contains($0.file) }) {
      return recreateFreeFile(place, at: now, into: &effects)
    }
    // An old spare must be used and freed before it can be recreated.
    if isCurrentOld || replacement.old.contains(spare) { closeCurrentSegment(into: &effects) }
    return 0
  }

  private func recreateFreeFile(_ place: Int, at now: Instant, into effects: inout JournalEffects) -> UInt64 {
    // As in `removeUnusedSegments`, two blocks must have declared the file free.
    guard redundantOldest == durableOldest else {
      isUnsealed = true
      return 0
    }
    replacement.lacksSpace = replacement.lacksSpace || now < reserveRetryAt
    guard now >= reserveRetryAt else { return 0 }
    let file = files.free.remove(at: place)
    (files.extra, replacement.current) = (file, file)
    effects.add(.prepare(SegmentPreparation(file: file.file, bytes: file.bytes, isFresh: true)))
    return file.bytes
  }

  /// Continues the log in the spare. This takes two calls, because a durable block must record the spare's file before
  /// anything is written to it. A log that is never idle fills its segment soon anyway.
  private func closeCurrentSegment(into effects: inout JournalEffects) {
    guard isIdle, carry.stage == .idle, canWriteAnotherSegment, let use = segments.current?.use else { return }
    if replacement.sealedUse == use {
      moveToSpare()
      segments.hasChanged = true
    }
    replacement.sealedUse = use
    formSeal(into: &effects)
  }

  /// Notes that a file has been created and filled with zeros.
  func noteCreated(_ file: UInt32) {
    replacement.old.remove(file)
    replacement.lacksSpace = false
    if replacement.current?.file == file { replacement.current = nil }
  }

  /// Returns an old file to the free files if the disk had no space to recreate it. Returns false for any other file.
  func keepsOldFile(_ number: UInt32, at now: Instant) -> Bool {
    guard let file = replacement.current, file.file == number else { return false }
    // The file became the spare if the log needed one in the meantime.
    if files.extra == file { files.extra = nil } else { files.spare = .none }
    files.free.prepend(file)
    (replacement.current, replacement.lacksSpace) = (nil, true)
    reserveRetryAt = now + settings.prepareRetryDelay
    return true
  }
}
