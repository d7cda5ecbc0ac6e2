import DequeModule
import Primitives
import Raft

// Room for the next block, the spare segment, and freeing of old ones.

/// Where the next block goes and how large it may be.
struct BlockRoom: Equatable {
  let bytes: Int
  var needsNextSegment = false
  /// Only the tail reserve is left: the block may hold nothing but what frees a segment.
  var isForFreeingOnly = false
}

extension Journal {
  /// What a block needs at least: its header, its summaries, some content, its tail.
  private var blockBytesMin: UInt64 {
    let summaries = summariesToRepeat.reduce(10) { $0 + $1.bytesMax }
    return UInt64(JournalFormat.roundUp(JournalFormat.headerBytes + summaries + 512 + JournalFormat.tailBytes))
  }

  /// Room for the next block, or nil when it has to wait for a segment.
  func plannedRoom(forFreeing: Bool = false) -> BlockRoom? {
    guard let current = segments.current else { return nil }
    let needed = blockBytesMin
    let isSpareReady = readySpare != nil
    let reserve = isSpareReady ? 0 : settings.tailReserve
    if current.room >= needed + reserve {
      return BlockRoom(bytes: blockBytes(in: current.room - reserve))
    }
    if case .ready(let spare) = files.spare {
      // Behind it no other one is ready.
      return BlockRoom(bytes: blockBytes(in: spare.bytes - settings.tailReserve), needsNextSegment: true)
    }
    guard forFreeing || !restated.isEmpty, current.room >= needed else { return nil }
    // What is left is for a block that names the next segment before the first block stands in it.
    let room = current.room >= 2 * needed ? current.room - needed : current.room
    return BlockRoom(bytes: blockBytes(in: room), isForFreeingOnly: true)
  }

  /// The file of the next segment, when it has its size.
  var readySpare: UInt32? {
    if case .ready(let file) = files.spare { file.file } else { nil }
  }

  private func blockBytes(in room: UInt64) -> Int {
    Int(min(UInt64(JournalFormat.blockBytesMax), room / 4096 * 4096))
  }

  /// Seals do not use the tail reserve.
  var hasRoomForSeal: Bool { plannedRoom() != nil }

  /// The spare becomes the current segment under a new use number.
  func moveToSpare() {
    guard case .ready(let file) = files.spare else { preconditionFailure("the next segment is ready") }
    files.spare = .none
    segments.append(Segment(file: file.file, use: nextUse, bytes: file.bytes))
    nextUse += 1
  }

  /// Orders the preparation of the next segment unless there is one, none is allowed, or the disk was full just now.
  func prepareAhead(at now: Instant, into effects: inout JournalEffects) {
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

  /// One file at a time, while nothing more urgent is being made.
  private func makeReserve(at now: Instant, into effects: inout JournalEffects) {
    guard phase == .open, let bytes = reserveWanted, now >= reserveAgainAt else { return }
    let file = JournalFile(file: files.takeNumber(), bytes: bytes)
    files.extra = file
    effects.add(.prepare(SegmentPreparation(file: file.file, bytes: bytes, isFresh: true)))
  }

  /// The size of the next file that is made though nothing needs it yet: the one that the next start begins with, then those that a
  /// disk which fills leaves to the log.
  var reserveWanted: UInt64? {
    guard case .ready = files.spare, files.extra == nil, settings.segmentsReserved > 0 else { return nil }
    if settings.hasStartFiles, files.count(of: settings.startBytes) == 0 { return settings.startBytes }
    let isShort = fullSizeSegments < settings.segmentsReserved
    return isShort && fileCountInCap < settings.segmentsMax ? settings.segmentBytes : nil
  }

  /// The one that lies ready for the next start comes on top of the cap: a log at its cap would make and remove it for ever.
  private var fileCountInCap: Int {
    let isKept = settings.hasStartFiles && files.free.contains { $0.bytes == settings.startBytes }
    return fileCount - (isKept ? 1 : 0)
  }

  /// A file that is made already needs no room on the disk, so it comes before any that has to be made.
  private func takeFile(at now: Instant) -> (file: JournalFile, isFresh: Bool)? {
    let bytes = isStarting ? settings.startBytes : settings.segmentBytes
    if let made = files.takeFree(of: bytes) ?? files.takeFree(of: settings.segmentBytes) { return (made, false) }
    if let again = prepareAgainAt, now < again { return nil }
    if let other = files.takeOdd(besides: bytes, forStart: settings.startBytes) {
      return (JournalFile(file: other, bytes: bytes), true)
    }
    guard isStarting || fileCountInCap < settings.segmentsMax else { return nil }
    return (JournalFile(file: files.takeNumber(), bytes: bytes), true)
  }

  /// The start block needs a fresh segment, even when log and disk are full: so it is a small one, and is there ahead.
  private var isStarting: Bool { phase == .opening && inFlight.isEmpty && files.spare == .none }

  /// Files beyond the cap, which only restarts of a full log make, go when they are free. Not before the start block is
  /// durable: the last block before it may name one of them.
  private func removeSurplus(into effects: inout JournalEffects) {
    guard phase != .opening else { return }
    let startBytes = settings.hasStartFiles ? settings.startBytes : nil
    while fileCountInCap > settings.segmentsMax, let file = files.takeSurplus(forStart: startBytes) {
      effects.add(.remove(file: file.file))
    }
  }

  /// Deletes recycled segment files beyond `segmentsReserved`. Call it when the log has been idle for a while: the files
  /// have to be created again when writes resume.
  package func removeUnusedSegments(into effects: inout JournalEffects) {
    guard phase == .open else { return }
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
      return files.free.append(extra)
    }
    guard case .preparing(let made, _) = files.spare, made.file == file else {
      preconditionFailure("the segment being prepared")
    }
    files.spare = .ready(made)
    prepareAgainAt = nil
  }

  func handleSegmentFailed(_ file: UInt32, errno: Int32, at now: Instant, into effects: inout JournalEffects) {
    guard meansNoRoom(errno) else {
      fail(JournalFault(kind: .prepare, file: file, offset: 0, errno: errno), into: &effects)
      return
    }
    if files.extra?.file == file {
      files.extra = nil
      files.unmade.append(file)
      reserveAgainAt = now + settings.prepareAgainAfter
      return
    }
    guard case .preparing(let unmade, let isFresh) = files.spare, unmade.file == file else {
      preconditionFailure("the segment being prepared")
    }
    segments.hasChanged = true
    files.spare = .none
    if isFresh {
      files.unmade.append(file)
    } else {
      files.free.append(unmade)
    }
    prepareAgainAt = now + settings.prepareAgainAfter
  }

  // MARK: Freeing

  /// Begins to free the oldest segment when nothing needs it: first its only copies of hard states are queued again.
  func maybeFreeOldest() {
    guard phase == .open, restated.isEmpty else { return }
    while canFreeOldest, let oldest = segments.oldest {
      for slot in shards.logs.indices where shards.logs[slot].hardStateUse == oldest.use { restated.append(slot) }
      guard restated.isEmpty else { return }
      advanceNamedOldest()
    }
  }

  /// Whether the older of the two checkpoints found at startup may need records that recovery did not index. Recovery
  /// sees only the newer one. The first checkpoint after startup overwrites the older one.
  private var isNeededByOlderCheckpoint: Bool {
    guard !hasCheckpointed else { return false }
    #if PLANTED_BUGS
      if PlantedBug.droppedLogFreedEarly.isPlanted { return segments.live.contains(where: \.isDamaged) }
    #endif
    return hasDroppedShards || segments.live.contains(where: \.isDamaged)
  }

  private var canFreeOldest: Bool {
    guard segments.count > 1, let oldest = segments.oldest else { return false }
    if isNeededByOlderCheckpoint { return false }
    let isInsideEntry = cursor.isInsideEntry && cursor.startUse == oldest.use
    return oldest.blockers == 0 && oldest.durableEnd == oldest.end && !isInsideEntry
  }

  /// The hard states of the oldest segment stand in newer blocks (or in this one): from here on blocks name the next one.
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
