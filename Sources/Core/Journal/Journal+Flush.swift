import DequeModule
import FSEncoding
import FSPrimitives
import FSRaft

// Building start blocks, record blocks and seals.

extension Journal {
  /// Ends a turn by packing all pending requests into blocks, up to the limit on writes in flight.
  package func flush(at now: Instant, into effects: inout JournalEffects) {
    if fault != nil || phase == .closed { return }
    prepareAhead(at: now, into: &effects)
    if phase == .opening {
      formStart(into: &effects)
      return
    }
    skipEmptyRequests(into: &effects)
    while hasRecordsWaiting, inFlight.count < settings.writesInFlightMax, let space = plannedSpace() {
      formRecords(in: space, into: &effects)
      lastActivity = now
      prepareAhead(at: now, into: &effects)
    }
    if segments.hasChanged, carry.stage == .idle { maybeCarry(into: &effects) }
    maybeSeal(at: now, into: &effects)
  }

  /// Whether there are records to write. A carry alone uses one write at a time, which leaves the others free for new
  /// requests.
  var hasRecordsWaiting: Bool {
    !waiting.isEmpty || !hardStatesToRewrite.isEmpty || (carry.stage == .writing && inFlight.isEmpty)
  }

  /// Completes empty requests, which are durable as soon as the preceding request is.
  private func skipEmptyRequests(into effects: inout JournalEffects) {
    guard inFlight.isEmpty else { return }
    while let first = waiting.first, !first.hasHead, first.entries.isEmpty {
      waiting.removeFirst()
      effects.add(.persisted(shards.logs[first.slot].shard, first.id))
    }
  }

  // MARK: Block kinds

  private func formStart(into effects: inout JournalEffects) {
    guard inFlight.isEmpty, case .ready = files.spare else { return }
    moveToSpare()
    startFile = segments.current?.file ?? 0
    if namedOldest == 0 { namedOldest = segments.oldest?.use ?? 0 }
    var block = beginBlock(space: JournalFormat.blockBytesMax)
    block.writer.appendRaw(accepted.encoded)
    finish(&block, kind: .start, into: &effects)
  }

  private func formRecords(in space: BlockSpace, into effects: inout JournalEffects) {
    if space.needsNextSegment {
      moveToSpare()
      segments.hasChanged = true
    }
    var block = beginBlock(space: space.bytes)
    block.ends.reserveCapacity(min(waiting.count, FormingBlock.groupsMax))
    while let slot = hardStatesToRewrite.first, rewriteHardState(slot, in: &block) { hardStatesToRewrite.removeFirst() }
    if hardStatesToRewrite.isEmpty {
      advanceNamedOldest()
      if !space.isForFreeingOnly {
        if carry.stage == .writing { writeCarried(in: &block) }
        while !waiting.isEmpty, writeFirstRequest(in: &block) { endFirstRequest(in: &block) }
        writeCommitted(in: &block)
      }
    }
    finish(&block, kind: block.writer.isEmpty ? .seal : .records, into: &effects)
  }

  /// Writes a seal when the journal is idle or shutting down, or when it can continue only after a new oldest segment
  /// is durably recorded.
  private func maybeSeal(at now: Instant, into effects: inout JournalEffects) {
    if phase == .closing { return sealLast(into: &effects) }
    guard isIdle || (inFlight.isEmpty && mustNameOldest) else { return }
    if isUnsealed, hasSpaceForSeal || mustNameOldest, now >= lastActivity + settings.sealAfter || mustNameOldest {
      formSeal(into: &effects)
    }
  }

  /// Writes the final seal, which may use the last space in this segment because the next startup takes a new one. If
  /// the seal frees a file, pending requests are written and another seal follows. Requests that find no space are
  /// dropped; they were never acknowledged.
  private func sealLast(into effects: inout JournalEffects) {
    guard inFlight.isEmpty else { return }
    if !waiting.isEmpty, case .preparing = files.spare { return }
    if isUnsealed, plannedSpace(forFreeing: true) != nil { formSeal(into: &effects) } else { close(into: &effects) }
  }

  /// Whether every candidate file for the next segment is waiting for a block that records a newer oldest segment. The
  /// small startup file is not a candidate.
  private var mustNameOldest: Bool {
    files.spare == .none && !files.retiring.isEmpty && durableOldest < namedOldest
      && !files.free.contains { $0.bytes == settings.segmentBytes }
  }

  func formSeal(into effects: inout JournalEffects) {
    guard let space = plannedSpace(forFreeing: true) else { return }
    if space.needsNextSegment { moveToSpare() }
    var block = beginBlock(space: space.bytes)
    finish(&block, kind: .seal, into: &effects)
    isUnsealed = false
    statistics.seals += 1
  }

  func close(into effects: inout JournalEffects) {
    phase = .closed
    effects.add(.closed)
  }

  // MARK: Records

  /// Writes as much of the first pending request as fits. Returns true if the request is complete.
  private func writeFirstRequest(in block: inout FormingBlock) -> Bool {
    let first = waiting[0]
    if first.hasHead, !writeHead(slot: first.slot, in: &block) { return false }
    while cursor.entry < first.entries.count {
      guard writeFragment(of: first.entries[cursor.entry], slot: first.slot, in: &block) else { return false }
    }
    return true
  }

  /// Writes the hard state and the log restart of the first pending request. This is rare, so it is kept off the hot
  /// path.
  @inline(never) private func writeHead(slot: Int, in block: inout FormingBlock) -> Bool {
    let head = heads[0]
    if !cursor.hardStateDone, let hardState = head.hardState {
      guard writeHardState(hardState, slot: slot, in: &block) else { return false }
      cursor.hardStateDone = true
    }
    if !cursor.installedDone, let position = head.installed {
      guard writeInstalled(position, slot: slot, in: &block) else { return false }
      cursor.installedDone = true
    }
    return true
  }

  private func endFirstRequest(in block: inout FormingBlock) {
    let done = waiting.removeFirst()
    if done.hasHead { heads.removeFirst() }
    waitingBytes -= done.entries.reduce(0) { $0 + $1.payload.count }
    cursor = RequestCursor()
    block.noteEnd(shards.logs[done.slot].shard, done.id)
  }

  /// Rewrites a hard state whose only copy is in the segment being freed. Returns false if the block is full.
  private func rewriteHardState(_ slot: Int, in block: inout FormingBlock) -> Bool {
    guard let hardState = shards.logs[slot].hardState, let oldest = segments.oldest,
      shards.logs[slot].hardStateUse == oldest.use
    else { return true }
    return writeHardState(hardState, slot: slot, in: &block)
  }

  private func writeHardState(_ hardState: HardState, slot: Int, in block: inout FormingBlock) -> Bool {
    let payload = encodeHardState(hardState)
    guard block.writer.remainingBytes >= JournalFormat.recordHeaderBytes + payload.count,
      let position = noteGroup(slot, in: &block)
    else { return false }
    let header = RecordHeader(
      kind: .hardState, bytes: UInt32(payload.count), total: UInt32(payload.count), shard: shards.logs[slot].shard,
      term: hardState.term)
    block.writer.append(header, payload: payload)
    block.groups[position].hardState = hardState
    shards.logs[slot].hardState = hardState
    if !shards.logs[slot].isForgotten { shards.logs[slot].hardStateUse = block.use }
    statistics.recordsWritten += 1
    return true
  }

  private func writeInstalled(_ position: LogPosition, slot: Int, in block: inout FormingBlock) -> Bool {
    guard block.writer.remainingBytes >= JournalFormat.recordHeaderBytes, let group = noteGroup(slot, in: &block) else {
      return false
    }
    block.groups[group].isInstalled = true
    #if PLANTED_BUGS
      if PlantedBug.snapshotNotLogged.isPlanted {
        shards.logs[slot].install(position.index.rawValue, use: block.use, segments: &segments)
        return true
      }
    #endif
    let header = RecordHeader(
      kind: .installed, bytes: 0, total: 0, shard: shards.logs[slot].shard, index: position.index, term: position.term)
    block.writer.append(header, payload: [])
    shards.logs[slot].install(position.index.rawValue, use: block.use, segments: &segments)
    statistics.recordsWritten += 1
    return true
  }

  /// Writes as many pending commit records as fit, including those repeated for carried entries.
  private func writeCommitted(in block: inout FormingBlock) {
    while let slot = pendingCommits.last, block.writer.remainingBytes >= JournalFormat.recordHeaderBytes {
      if !shards.logs[slot].isForgotten, shards.logs[slot].committed.index > shards.logs[slot].committedWritten {
        guard noteGroup(slot, in: &block) != nil else { return }
        writeCommitted(slot, in: &block)
      }
      shards.logs[slot].isCommitPending = false
      pendingCommits.removeLast()
    }
  }

  private func writeCommitted(_ slot: Int, in block: inout FormingBlock) {
    let committed = shards.logs[slot].committed
    let header = RecordHeader(
      kind: .committed, bytes: 0, total: 0, shard: shards.logs[slot].shard, index: committed.index,
      term: committed.term)
    block.writer.append(header, payload: [])
    shards.logs[slot].committedWritten = committed.index
    statistics.recordsWritten += 1
  }

  /// Writes as much of `entry` as fits. Returns false if the block is full.
  private func writeFragment(of entry: Entry, slot: Int, in block: inout FormingBlock) -> Bool {
    precondition(entry.payload.count <= JournalFormat.entryBytesMax, "an entry must be at most 1.2 MiB")
    let rest = entry.payload.count - cursor.byte
    let space = block.writer.remainingBytes - JournalFormat.recordHeaderBytes
    guard space >= rest || space >= (block.writer.isEmpty ? 1 : FormingBlock.fragmentBytesMin),
      let position = noteGroup(slot, in: &block)
    else { return false }
    let count = min(rest, space)
    let isFirst = !cursor.isInsideEntry
    if isFirst { beginEntry(in: block) }
    block.writer.append(
      fragmentHeader(entry, shard: shards.logs[slot].shard, count: count, isFirst: isFirst, isLast: count == rest),
      payload: entry.payload, from: cursor.byte)
    block.groups[position].note(index: entry.index, term: entry.term)
    cursor.byte += count
    statistics.recordsWritten += 1
    statistics.payloadBytesWritten += UInt64(count)
    if count == rest { endEntry(entry, slot: slot, in: block) }
    return count == rest
  }

  private func fragmentHeader(
    _ entry: Entry, shard: ShardID, count: Int, isFirst: Bool, isLast: Bool
  ) -> RecordHeader {
    RecordHeader(
      kind: .append,
      flags: (isFirst ? RecordHeader.firstFragment : 0) | (isLast ? RecordHeader.lastFragment : 0),
      entryKind: entry.kind.rawValue, bytes: UInt32(count), total: UInt32(entry.payload.count), shard: shard,
      index: entry.index, term: entry.term)
  }

  private func beginEntry(in block: FormingBlock) {
    cursor.isInsideEntry = true
    cursor.startFile = block.file
    cursor.startPage = block.page
    cursor.startUse = block.use
  }

  private func endEntry(_ entry: Entry, slot: Int, in block: FormingBlock) {
    let place = EntryPlace(
      file: cursor.startFile, page: cursor.startPage, endFile: block.file, endPage: EntryPlace.unfinished,
      size: UInt32(entry.payload.count))
    shards.logs[slot].append(entry.index.rawValue, place, use: cursor.startUse, segments: &segments)
    cursor.entry += 1
    cursor.byte = 0
    cursor.isInsideEntry = false
  }

  /// Returns the position of the shard's summary in the block, adding one if necessary, or nil if the block has reached
  /// its group limit.
  func noteGroup(_ slot: Int, in block: inout FormingBlock) -> Int? {
    if shards.logs[slot].summarySequence == block.sequence { return shards.logs[slot].summaryPosition }
    guard block.groups.count < FormingBlock.groupsMax else { return nil }
    block.groups.append(GroupSummary(shard: shards.logs[slot].shard))
    block.slots.append(slot)
    shards.logs[slot].summarySequence = block.sequence
    shards.logs[slot].summaryPosition = block.groups.count - 1
    return block.groups.count - 1
  }

  // MARK: Starting and finishing a block

  private func beginBlock(space: Int) -> FormingBlock {
    guard let buffer = buffers.take(), let segment = segments.current else {
      preconditionFailure("a new block needs a free buffer and a segment")
    }
    encodeSummaries()
    var block = FormingBlock(
      sequence: nextSequence, file: segment.file, use: segment.use, offset: segment.end, buffer: buffer,
      writer: BlockWriter(buffers[buffer], capacity: min(space, Int(segment.space)), summaries: scratch.summaries.bytes)
    )
    swap(&block.groups, &scratch.groups)
    swap(&block.slots, &scratch.slots)
    return block
  }

  private func finish(_ block: inout FormingBlock, kind: BlockKind, into effects: inout JournalEffects) {
    buffers.zero(block.writer.padding, in: block.buffer)
    let (length, checksum) = block.writer.finish(header(of: block, kind: kind))
    for slot in block.slots {
      shards.logs[slot].finishPlaces(endPage: block.page + UInt32(length / JournalFormat.pageBytes))
    }
    if carry.stage != .idle { carry.finishPlaces(endPage: block.page + UInt32(length / JournalFormat.pageBytes)) }
    let write = JournalWrite(
      id: block.sequence, file: block.file, offset: block.offset, buffer: block.buffer, count: length)
    inFlight.append(
      BlockInFlight(
        sequence: block.sequence, kind: kind, use: block.use, write: write, namedOldest: namedOldest, ends: block.ends))
    remember(
      EncodedSummary(
        sequence: block.sequence, pages: UInt32(length / JournalFormat.pageBytes), groups: block.groups))
    segments.extendCurrent(by: length)
    lastChecksum = checksum
    nextSequence += 1
    isUnsealed = isUnsealed || kind == .records
    statistics.blocksWritten += 1
    statistics.bytesWritten += UInt64(length)
    effects.add(.write(write))
    scratch.takeBack(from: &block)
    #if PLANTED_BUGS
      if PlantedBug.ackBeforeFlush.isPlanted {
        for end in block.ends { effects.add(.persisted(end.shard, end.id)) }
      }
    #endif
  }

  private func header(of block: FormingBlock, kind: BlockKind) -> BlockHeader {
    BlockHeader(
      kind: kind, directory: identity.directory, lane: identity.lane, boot: identity.boot,
      previousChecksum: lastChecksum, use: block.use, sequence: block.sequence, watermark: watermark,
      oldestUse: namedOldest, offset: block.offset,
      segmentPages: UInt32((segments.current?.bytes ?? 0) / UInt64(JournalFormat.pageBytes)), nextFile: readySpare ?? 0)
  }

  // MARK: Summaries

  /// The summaries that the next block repeats: those of all blocks in flight, and of at least the two preceding
  /// blocks.
  var summariesToRepeat: Deque<EncodedSummary>.SubSequence {
    let from = min(watermark + 1, nextSequence > 2 ? nextSequence - 2 : 1)
    let start = recent.firstIndex { $0.sequence >= from } ?? recent.endIndex
    return recent[start...]
  }

  private func encodeSummaries() {
    let repeated = summariesToRepeat
    let sequence = nextSequence
    scratch.summaries.bytes.removeAll(keepingCapacity: true)
    scratch.summaries.writeVarint(UInt64(repeated.count))
    for summary in repeated { summary.encode(to: &scratch.summaries, by: sequence) }
  }

  private func remember(_ summary: EncodedSummary) {
    recent.append(summary)
    while recent.count > settings.writesInFlightMax + 2 { recent.removeFirst() }
  }
}

/// The arrays that keep their capacity from one block to the next. `FormingBlock.groupsMax` limits their size.
struct BlockScratch {
  var summaries = ByteWriter()
  /// Both are empty, and are lent to the block under construction.
  var groups: [GroupSummary] = []
  var slots: [Int] = []

  mutating func takeBack(from block: inout FormingBlock) {
    swap(&groups, &block.groups)
    swap(&slots, &block.slots)
    guard !groups.isEmpty else { return }
    groups.removeAll(keepingCapacity: true)
    slots.removeAll(keepingCapacity: true)
  }
}

/// A block under construction.
struct FormingBlock {
  /// The minimum size of a fragment placed at the end of a block.
  static let fragmentBytesMin = 1024
  /// The maximum number of groups per block. It keeps six repeated summaries below 200 KiB in the worst case.
  static let groupsMax = 400

  let sequence: UInt64
  let file: UInt32
  let use: UInt64
  let offset: UInt64
  let buffer: Int
  var writer: BlockWriter
  var groups: [GroupSummary] = []
  var slots: [Int] = []
  var ends: [RequestEnd] = []

  var page: UInt32 { UInt32(offset / UInt64(JournalFormat.pageBytes)) }

  mutating func noteEnd(_ shard: ShardID, _ id: PersistID) {
    if let last = ends.last, last.shard == shard {
      ends[ends.count - 1].id = id
    } else {
      ends.append(RequestEnd(shard: shard, id: id))
    }
  }
}
