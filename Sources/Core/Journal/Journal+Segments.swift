import DequeModule
import FSPrimitives

// Space for the next block, preparation of the spare segment, and freeing of old segments.

/// The segment and maximum size of the next block.
struct BlockSpace: Equatable {
  let bytes: Int
  var needsNextSegment = false
  /// Whether only the tail reserve is left, so that the block may hold only records that free a segment.
  var isForFreeingOnly = false
}

extension Journal {
  /// The minimum size of a block: header, summaries, some content and tail.
  private var blockBytesMin: UInt64 {
    let summaries = summariesToRepeat.reduce(10) { $0 + $1.bytesMax }
    return UInt64(JournalFormat.roundUp(JournalFormat.headerBytes + summaries + 512 + JournalFormat.tailBytes))
  }

  /// Returns the space for the next block, or nil if the block must wait for a segment.
  func plannedSpace(forFreeing: Bool = false) -> BlockSpace? {
    guard let current = segments.current else { return nil }
    let needed = blockBytesMin
    let isSpareReady = readySpare != nil
    let reserve = isSpareReady ? 0 : settings.tailReserve
    if current.space >= needed + reserve {
      return BlockSpace(bytes: blockBytes(in: current.space - reserve))
    }
    if case .ready(let spare) = files.spare {
      // No further segment is ready after the spare, so keep its tail reserve.
      return BlockSpace(bytes: blockBytes(in: spare.bytes - settings.tailReserve), needsNextSegment: true)
    }
    guard forFreeing || !hardStatesToRewrite.isEmpty, current.space >= needed else { return nil }
    // Leave space for a block that records the next segment's file before anything is written to that file.
    let space = current.space >= 2 * needed ? current.space - needed : current.space
    return BlockSpace(bytes: blockBytes(in: space), isForFreeingOnly: true)
  }

  /// The file of the next segment, once it has its full size.
  var readySpare: UInt32? {
    if case .ready(let file) = files.spare { file.file } else { nil }
  }

  private func blockBytes(in space: UInt64) -> Int {
    Int(min(UInt64(JournalFormat.blockBytesMax), space / 4096 * 4096))
  }

  /// Whether a seal fits without using the tail reserve.
  /// Evaluated in every turn. A spare segment always has space, and checking for one is much cheaper than planning.
  var hasSpaceForSeal: Bool { segments.count > 0 && readySpare != nil || plannedSpace() != nil }

  /// Makes the spare the current segment, with a new use number.
  func moveToSpare() {
    guard case .ready(let file) = files.spare else { preconditionFailure("the next segment is ready") }
    files.spare = .none
    segments.append(Segment(file: file.file, use: nextUse, bytes: file.bytes))
    nextUse += 1
  }

  /// Requests preparation of the next segment, unless one exists, the cap is reached, or the disk was recently full.
  func prepareAhead(at now: Instant, into effects: inout JournalEffects) {
    guard !isKnownToNeedNoFiles else { return }
    prepareFiles(at: now, into: &effects)
    isKnownToNeedNoFiles = needsNoFiles
  }

  /// Whether the spare and the reserves exist, and no file is beyond the cap.
  var needsNoFiles: Bool { readySpare != nil && reserveWanted == nil && fileCountInCap <= settings.segmentsMax }

  private func prepareFiles(at now: Instant, into effects: inout JournalEffects) {
    removeSurplus(into: &effects)
    if files.spare == .none, let extra = files.extra {
      files.extra = nil
      files.spare = .preparing(extra, isFresh: true)
    }
    makeReserve(at: now, into: &effects)
    guard files.spare == .none, phase != .closing || !waiting.isEmpty else { return }
    guard let (file, isFresh) = takeFile(at: now) else { return }
    files.spare = .preparing(file, isFresh: isFresh)
    effects.add(.prepare(SegmentPreparation(file: file.file, bytes: file.bytes, isFresh: isFresh)))
  }

  /// Creates reserve files one at a time, while no more urgent file is being prepared.
  private func makeReserve(at now: Instant, into effects: inout JournalEffects) {
    guard phase == .open, let bytes = reserveWanted, now >= reserveRetryAt else { return }
    let file = JournalFile(file: files.takeNumber(), bytes: bytes)
    files.extra = file
    effects.add(.prepare(SegmentPreparation(file: file.file, bytes: bytes, isFresh: true)))
  }

  /// The size of the next file to preallocate: first the file for the next startup, then the segments reserved in case
  /// the disk fills up.
  var reserveWanted: UInt64? {
    guard case .ready = files.spare, files.extra == nil, settings.segmentsReserved > 0 else { return nil }
    if settings.hasStartFiles, files.count(of: settings.startBytes) == 0 { return settings.startBytes }
    let isShort = fullSizeSegments < settings.segmentsReserved
    return isShort && fileCountInCap < settings.segmentsMax ? settings.segmentBytes : nil
  }

  /// The number of files that count toward the cap. The startup file is excluded, or a log at its cap would create and
  /// remove it forever.
  private var fileCountInCap: Int {
    let hasStartFile = settings.hasStartFiles && files.free.contains { $0.bytes == settings.startBytes }
    return fileCount - (hasStartFile ? 1 : 0)
  }

  /// Returns a file for the next segment. An existing file is preferred because it needs no more disk space.
  private func takeFile(at now: Instant) -> (file: JournalFile, isFresh: Bool)? {
    let bytes = isStarting ? settings.startBytes : settings.segmentBytes
    if let made = files.takeFree(of: bytes) ?? files.takeFree(of: settings.segmentBytes) { return (made, false) }
    if let again = prepareRetryAt, now < again { return nil }
    if let other = files.takeOdd(besides: bytes, forStart: settings.startBytes) {
      return (JournalFile(file: other, bytes: bytes), true)
    }
    guard isStarting || fileCountInCap < settings.segmentsMax else { return nil }
    return (JournalFile(file: files.takeNumber(), bytes: bytes), true)
  }

  /// Whether the segment for the start block is needed. It must be available even if the log and the disk are full, so
  /// it is small and preallocated.
  private var isStarting: Bool { phase == .opening && inFlight.isEmpty && files.spare == .none }

  /// Removes free files beyond the cap, which only restarts of a full log create. This waits until the start block is
  /// durable, because the preceding block may refer to one of them.
  private func removeSurplus(into effects: inout JournalEffects) {
    guard phase != .opening else { return }
    let startBytes = settings.hasStartFiles ? settings.startBytes : nil
    while fileCountInCap > settings.segmentsMax, let file = files.takeSurplus(forStart: startBytes) {
      effects.add(.remove(file: file.file))
    }
  }

  /// Deletes recycled segment files beyond `segmentsReserved`. Call it when the log has been idle for a while: the files
  /// have to be created again when writes resume.
  ///
  /// Recovery treats a corrupt last block as a torn write, and then needs the segments that only this block declared
  /// free. In that case this call only requests another seal, and a later call deletes the files.
  package func removeUnusedSegments(into effects: inout JournalEffects) {
    guard phase == .open, fullSizeSegments > settings.segmentsReserved else { return }
    guard redundantOldest == durableOldest else { return isUnsealed = true }
    while fullSizeSegments > settings.segmentsReserved, let file = files.takeFree(of: settings.segmentBytes) {
      effects.add(.remove(file: file.file))
    }
  }

  private var fullSizeSegments: Int {
    files.count(of: settings.segmentBytes) + segments.live.count { $0.bytes == settings.segmentBytes }
  }

  func handleSegmentReady(_ file: UInt32) {
    if let extra = files.extra, extra.file == file {
      files.extra = nil
      noteCreated(file)
      return files.free.append(extra)
    }
    guard case .preparing(let made, let isFresh) = files.spare, made.file == file else {
      preconditionFailure("the reported file must be the segment being prepared")
    }
    if isFresh { noteCreated(file) }
    (files.spare, files.resized) = (.ready(made), nil)
    prepareRetryAt = nil
  }

  func handleSegmentFailed(_ file: UInt32, errno: Int32, at now: Instant, into effects: inout JournalEffects) {
    guard isOutOfSpace(errno) else {
      fail(JournalFault(kind: .prepare, file: file, offset: 0, errno: errno), into: &effects)
      return
    }
    if keepsOldFile(file, at: now) { return }
    if files.extra?.file == file {
      files.extra = nil
      files.unmade.append(file)
      reserveRetryAt = now + settings.prepareRetryDelay
      return
    }
    guard case .preparing(let unmade, let isFresh) = files.spare, unmade.file == file else {
      preconditionFailure("the reported file must be the segment being prepared")
    }
    segments.hasChanged = true
    files.spare = .none
    if let old = files.resized.take() {
      files.free.append(old)
    } else if isFresh {
      files.unmade.append(file)
    } else {
      files.free.append(unmade)
    }
    prepareRetryAt = now + settings.prepareRetryDelay
  }

  // MARK: Freeing

  /// Starts freeing the oldest segment if nothing pins it. Hard states whose only copy is there are queued for
  /// rewriting first.
  func maybeFreeOldest() {
    guard phase == .open, hardStatesToRewrite.isEmpty else { return }
    while canFreeOldest, let oldest = segments.oldest {
      for slot in shards.logs.indices where shards.logs[slot].hardStateUse == oldest.use {
        hardStatesToRewrite.append(slot)
      }
      guard hardStatesToRewrite.isEmpty else { return }
      advanceNamedOldest()
    }
  }

  /// Whether the older of the two checkpoints found at startup may need records that recovery did not index. Recovery
  /// sees only the newer one. The first checkpoint after startup overwrites the older one.
  private var isNeededByOlderCheckpoint: Bool {
    guard !hasCheckpointed else { return false }
    return hasDroppedShards || segments.live.contains(where: \.isDamaged)
  }

  private var canFreeOldest: Bool {
    guard segments.count > 1, let oldest = segments.oldest else { return false }
    if isNeededByOlderCheckpoint { return false }
    let isInsideEntry = cursor.isInsideEntry && cursor.startUse == oldest.use
    return oldest.pinCount == 0 && oldest.durableEnd == oldest.end && !isInsideEntry
  }

  /// Retires the oldest segment once its hard states are in newer blocks or the current one. Blocks then record the
  /// next segment as the oldest.
  func advanceNamedOldest() {
    guard canFreeOldest, let oldest = segments.oldest,
      !shards.logs.contains(where: { $0.hardStateUse == oldest.use })
    else { return }
    _ = segments.removeOldest()
    for slot in shards.logs.indices { shards.logs[slot].drop(through: oldest.use) }
    files.retiring.append(FilePool.Retiring(file: oldest.file, use: oldest.use, bytes: oldest.bytes))
    namedOldest = segments.oldest?.use ?? nextUse
    isUnsealed = true
    statistics.segmentsFreed += 1
  }
}
