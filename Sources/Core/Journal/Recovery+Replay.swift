import DequeModule
import FSPrimitives
import FSRaft

/// An entry whose remaining fragments are expected.
private struct PendingEntry {
  let slot: Int
  let header: RecordHeader
  let file: UInt32
  let page: UInt32
  let use: UInt64
  var bytes: Int
  /// The payload so far; empty if the checkpoint covers the entry.
  var payload: [UInt8]

  /// Stores the first fragment and reserves capacity for the rest.
  mutating func begin(_ fragment: UnsafeRawBufferPointer) {
    payload.reserveCapacity(Int(header.total))
    payload.append(contentsOf: fragment)
  }
}

/// The location at which the chain ended.
struct ChainEnd: Equatable {
  let segment: Int
  let offset: UInt64
}

/// Follows the chain and rebuilds each shard's log.
struct Replay {
  let identity: JournalIdentity
  let checkpoints: [ShardCheckpoint]
  var shards = ShardTable()
  var segments = SegmentTable()
  /// By slot: the checkpoint's applied index, and the cached entries after it.
  private(set) var applied: [UInt64] = []
  var cached: [CachedEntries] = []
  /// By slot: the position above the checkpoint at which the log restarted.
  private(set) var installed: [LogPosition?] = []
  let entriesBytesMax: Int
  /// Whether lost blocks are skipped where possible.
  private let skipsLostBlocks: Bool
  var losses: [JournalDamage] = []
  /// By slot: the logs that are partly lost.
  var lostLogs: [Int: LostLog] = [:]
  /// The use numbers of the segments that held lost blocks.
  var damagedUses: Set<UInt64> = []
  /// Receives an entry that is known to be committed. Returns false to defer that entry and all later ones.
  private let take: ((ShardID, Entry) -> Bool)?
  /// By slot: whether `take` still accepts entries of the shard.
  private var isTaking: [Bool] = []
  private(set) var hasTaken = false
  private var pending: PendingEntry?
  /// The run of carried entries being replayed.
  var run = RunReader()
  /// Whether a fragment may belong to an entry that started in a freed segment. True until the first record that starts
  /// something.
  private var mayBeOrphan = true

  /// The segment examined last, which is the damaged one if the walk throws.
  private(set) var failedAt: Int?
  var last: StartPayload?
  var boot: UInt64 = 0
  private(set) var oldestUse: UInt64 = 0
  private(set) var recent: Deque<EncodedSummary> = []
  private var blockCount: UInt64 = 0
  private var recordCount: UInt64 = 0
  private var bytesReplayed: UInt64 = 0
  var tornTail: TornTail?
  /// The file that the last block records for the next segment; zero if none.
  private(set) var nextFile: UInt32 = 0
  /// The highest use number of an intact block found after an older first block.
  private var newestUse: UInt64 = 0

  init(
    identity: JournalIdentity, checkpoints: [ShardCheckpoint], entriesBytesMax: Int, skipsLostBlocks: Bool = false,
    take: ((ShardID, Entry) -> Bool)? = nil
  ) {
    self.identity = identity
    self.entriesBytesMax = entriesBytesMax
    self.take = take
    self.skipsLostBlocks = skipsLostBlocks
    self.checkpoints = checkpoints.sorted { $0.shard < $1.shard }
    for checkpoint in self.checkpoints {
      _ = slot(of: checkpoint.shard)
      applied[applied.count - 1] = checkpoint.appliedIndex.rawValue
      cached[cached.count - 1] = CachedEntries(applied: checkpoint.appliedIndex)
    }
  }

  mutating func slot(of shard: ShardID) -> Int {
    let slot = shards.obtain(shard)
    if slot == applied.count {
      applied.append(0)
      installed.append(nil)
      isTaking.append(take != nil)
      cached.append(CachedEntries(applied: .zero))
    }
    return slot
  }

  var expected: UInt64 { (last?.sequence ?? 0) + 1 }

  // MARK: Chain

  /// Replays all accepted blocks, starting with the segment at `from`, and checks that the chain ends at a valid
  /// location.
  mutating func walk(_ survey: Survey, from: Int, window: SegmentWindow) throws(JournalError) {
    var place: ChainEnd? =
      (skipsLostBlocks ? skipLostHead(of: from, survey) : nil) ?? ChainEnd(segment: from, offset: 0)
    while let begin = place, let end = try follow(survey, from: begin, window: window) {
      place = nil
      var evidence: [Sighting] = []
      do throws(JournalError) { try checkEnd(end, survey: survey, window: window, evidence: &evidence) } catch {
        guard skipsLostBlocks, case .damage(let damage) = error,
          let next = skipLostBlocks(damage, end, survey, evidence)
        else {
          throw error
        }
        place = next
      }
    }
  }

  /// Follows the chain from `from` across segments. Returns where it ends, or nil if there is no chain.
  private mutating func follow(
    _ survey: Survey, from: ChainEnd, window: SegmentWindow
  ) throws(JournalError) -> ChainEnd? {
    var end: ChainEnd?
    for position in survey.segments.indices where position >= from.segment && !survey.segments[position].isDead {
      let segment = survey.segments[position]
      if end != nil, !links(segment) { break }
      failedAt = position
      let isPassed = end == nil && from.offset > 0
      if segment.head == nil, !isPassed {
        throw lost(in: segment.file.file, at: 0, survey.segments[position...].flatMap(\.strays))
      }
      end = ChainEnd(segment: position, offset: try walk(segment, from: isPassed ? from.offset : 0, window: window))
    }
    return end
  }

  /// Returns whether the segment's first block continues the chain.
  private func links(_ segment: FoundSegment) -> Bool {
    guard let head = segment.head?.header, let last else { return false }
    return follows(head, after: last)
  }

  private func follows(_ header: BlockHeader, after last: StartPayload) -> Bool {
    header.sequence == last.sequence + 1 && header.previousChecksum == last.checksum
      && (header.boot == boot ? header.kind != .start : header.boot > boot && header.kind == .start)
  }

  /// Replays one segment up to its end, the end recorded by a start block, or its first bad block. Returns that offset.
  private mutating func walk(
    _ segment: FoundSegment, from: UInt64, window: SegmentWindow
  ) throws(JournalError) -> UInt64 {
    if segments.current?.use != segment.use {
      segments.append(Segment(file: segment.file.file, use: segment.use, bytes: segment.file.bytes))
    }
    var offset = from
    while (last?.sequence ?? 0) < segment.limit {
      guard case .success(let block) = try window.block(of: segment.file, at: offset),
        accepts(block.header, use: segment.use, offset: offset)
      else { break }
      try accept(block, file: segment.file)
      offset += UInt64(block.bytes.count)
    }
    segments.setEnd(offset)
    return offset
  }

  private func accepts(_ header: BlockHeader, use: UInt64, offset: UInt64) -> Bool {
    guard header.use == use, header.offset == offset, header.directory == identity.directory,
      header.lane == identity.lane
    else { return false }
    guard let last else { return offset == 0 }
    return follows(header, after: last)
  }

  private mutating func accept(_ block: BlockView, file: JournalFile) throws(JournalError) {
    let header = block.header
    if header.kind == .start { (pending, run) = (nil, RunReader()) }
    boot = header.boot
    let groups = try apply(block, file: file)
    last = StartPayload(sequence: header.sequence, checksum: header.checksum, use: header.use)
    oldestUse = max(oldestUse, header.oldestUse)
    nextFile = header.nextFile
    remember(EncodedSummary(sequence: header.sequence, pages: header.length / 4096, groups: groups))
    blockCount += 1
    bytesReplayed += UInt64(header.length)
  }

  mutating func remember(_ summary: EncodedSummary) {
    recent.append(summary)
    if recent.count > 2 { recent.removeFirst() }
  }

  /// Abandons the entry and the run that were incomplete before a lost block, even if that block held none of their
  /// records. Returns their summaries and the segments in which they started.
  mutating func abandonIncomplete() -> [(group: GroupSummary, use: UInt64)] {
    defer { (pending, run, mayBeOrphan) = (nil, RunReader(), true) }
    var broken: [(GroupSummary, UInt64)] = []
    if let pending {
      var group = GroupSummary(shard: pending.header.shard)
      group.note(index: pending.header.index, term: pending.header.term)
      broken.append((group, pending.use))
    }
    if let (slot, last, use) = run.reached {
      var group = GroupSummary(shard: shards.logs[slot].shard)
      group.note(index: last.index, term: last.term)
      group.isCarried = true
      broken.append((group, use))
    }
    return broken
  }

  // MARK: Records

  private mutating func apply(_ block: BlockView, file: JournalFile) throws(JournalError) -> [GroupSummary] {
    let header = block.header
    guard header.kind != .start || block.start?.sequence == header.sequence - 1 else { throw malformed(header, file) }
    guard header.kind == .records else { return [] }
    var groups = SummaryBuilder()
    var cursor = RecordCursor(block.payload)
    var seenSlots: [Int] = []
    while let (record, payload) = cursor.next() {
      let slot = slot(of: record.shard)
      if seenSlots.last != slot { seenSlots.append(slot) }
      if !lostLogs.isEmpty, isOfLostLog(record, payload, slot: slot) {
        if record.kind != .committed { groups.note(record) }
        recordCount += 1
        continue
      }
      switch record.kind {
      case .append:
        groups.note(record)
        guard takeFragment(record, payload, slot: slot, block: header, file: file.file) else {
          throw malformed(header, file)
        }
      case .carry:
        groups.note(record)
        guard takeCarried(record, payload, slot: slot, block: header, file: file.file) else {
          throw malformed(header, file)
        }
      case .hardState:
        guard let hardState = decodeHardState(record, payload) else { throw malformed(header, file) }
        groups.note(record, hardState)
        shards.logs[slot].hardState = hardState
        shards.logs[slot].hardStateUse = header.use
      case .installed:
        guard pending == nil else { throw malformed(header, file) }
        if voidsTaken(record.index, slot: slot) { throw damage(.lostEntries, header, file) }
        mayBeOrphan = false
        groups.noteInstalled(record.shard)
        lostLogs[slot] = nil
        install(LogPosition(index: record.index, term: record.term), slot: slot, use: header.use)
      case .committed: cached[slot].noteCommitted(record.index, record.term)
      }
      recordCount += 1
    }
    if cursor.isMalformed { throw malformed(header, file) }
    // Apply in shard order, because a shard is created by an entry of a lower-numbered shard.
    if take != nil {
      for slot in seenSlots.sorted(by: { shards.logs[$0].shard < shards.logs[$1].shard }) { takeCommitted(slot) }
    }
    return groups.groups
  }

  /// Voids the shard's log at a snapshot. A later checkpoint includes the snapshot. An earlier one stores the snapshot
  /// next to the shard's old state, so no more entries are taken for that state.
  private mutating func install(_ position: LogPosition, slot: Int, use: UInt64) {
    shards.logs[slot].install(position.index.rawValue, use: use, segments: &segments)
    run.void(slot)
    if position.index.rawValue > applied[slot] {
      applied[slot] = position.index.rawValue
      installed[slot] = position
      isTaking[slot] = false
    }
    cached[slot] = CachedEntries(applied: LogIndex(applied[slot]), term: position.term)
  }

  /// Returns whether a log restart voids entries that were already taken. A partly lost log restarts at the checkpoint
  /// of that time. If replay began after the loss, later entries may have been taken; no snapshot replaces them, and
  /// the new log may end before them.
  private func voidsTaken(_ position: LogIndex, slot: Int) -> Bool {
    guard take != nil, installed[slot] == nil, position.rawValue <= applied[slot] else { return false }
    return cached[slot].taken.rawValue > applied[slot] || !isTaking[slot]
  }

  private mutating func takeCommitted(_ slot: Int) {
    guard let take else { return }
    while isTaking[slot], let entry = cached[slot].nextCommitted {
      // An entry may be partly applied even if `take` defers it.
      hasTaken = true
      isTaking[slot] = take(shards.logs[slot].shard, entry)
      guard isTaking[slot] else { return }
      cached[slot].takeNext()
    }
  }

  private func malformed(_ header: BlockHeader, _ file: JournalFile) -> JournalError {
    damage(.malformed, header, file)
  }

  private func damage(_ kind: JournalDamage.Kind, _ header: BlockHeader, _ file: JournalFile) -> JournalError {
    .damage(JournalDamage(kind: kind, file: file.file, offset: header.offset, sequence: header.sequence, held: nil))
  }

  /// Processes one fragment; the last one completes the entry. Returns false if it is inconsistent with the preceding
  /// records.
  private mutating func takeFragment(
    _ record: RecordHeader, _ payload: UnsafeRawBufferPointer, slot: Int, block: BlockHeader, file: UInt32
  ) -> Bool {
    let page = UInt32(block.offset / 4096)
    let endPage = page + block.length / 4096
    if record.isFirst {
      guard pending == nil else { return false }
      mayBeOrphan = false
      let start = PendingEntry(
        slot: slot, header: record, file: file, page: page, use: block.use, bytes: payload.count, payload: [])
      if record.isLast { return complete(start, payload, endFile: file, endPage: endPage) }
      pending = start
      if isWanted(record, slot: slot) { pending?.begin(payload) }
      return true
    }
    guard var entry = pending else { return mayBeOrphan }
    pending = nil
    guard entry.header.shard == record.shard, entry.header.index == record.index, entry.header.term == record.term,
      entry.header.total == record.total
    else { return false }
    entry.bytes += payload.count
    if record.isLast { return complete(entry, payload, endFile: file, endPage: endPage) }
    if isWanted(record, slot: slot) { entry.payload.append(contentsOf: payload) }
    pending = entry
    return true
  }

  private func isWanted(_ record: RecordHeader, slot: Int) -> Bool { record.index.rawValue > applied[slot] }

  private mutating func complete(
    _ entry: PendingEntry, _ lastFragment: UnsafeRawBufferPointer, endFile: UInt32, endPage: UInt32
  ) -> Bool {
    let record = entry.header
    let slot = entry.slot
    let index = record.index.rawValue
    guard entry.bytes == Int(record.total), let kind = EntryKind(rawValue: record.entryKind), index > 0,
      shards.logs[slot].continues(at: index), entry.use >= shards.logs[slot].newestUse
    else { return false }
    let place = EntryPlace(
      file: entry.file, page: entry.page, endFile: endFile, endPage: endPage, size: record.total)
    shards.logs[slot].append(index, place, use: entry.use, segments: &segments)
    run.void(slot)
    return cache(record, kind, entry.payload, lastFragment, slot: slot)
  }

  /// Caches an entry after the checkpoint, replacing those from its index on. Returns false if its term is lower than
  /// the previous entry's.
  private mutating func cache(
    _ record: RecordHeader, _ kind: EntryKind, _ begun: [UInt8], _ lastFragment: UnsafeRawBufferPointer, slot: Int
  ) -> Bool {
    guard cached[slot].cut(from: record.index) else { return false }
    guard isWanted(record, slot: slot) else { return true }
    guard record.term >= cached[slot].lastTerm else { return false }
    var payload = begun
    if payload.isEmpty { payload = Array(lastFragment) } else { payload.append(contentsOf: lastFragment) }
    cached[slot].append(
      Entry(index: record.index, term: record.term, kind: kind, payload: payload), bytesMax: entriesBytesMax)
    return true
  }

  // MARK: Result

  mutating func result(
    _ survey: Survey, window: SegmentWindow
  ) throws(JournalError) -> RecoveredJournal {
    try dropFreed()
    try checkIdleFiles(survey, window: window)
    dropDeletedShards()
    try checkAgainstCheckpoints()
    try pinSegmentsOfLosses()
    for position in checkpoints.indices { cover(checkpoints[position]) }
    let live = segments.live.map(\.file)
    var pool = FilePool()
    let idle = survey.files.filter { !live.contains($0.file) }
    let uses = survey.segments
    func age(_ file: JournalFile) -> UInt64 { uses.first { $0.file == file }?.use ?? 0 }
    pool.free = Deque(idle.sorted { (age($0), $0.file) < (age($1), $1.file) })
    pool.nextFile = (survey.files.last?.file).map { $0 + 1 } ?? 1
    return RecoveredJournal(
      shards: recoveredShards(), accepted: last ?? StartPayload(sequence: 0, checksum: 0, use: 0),
      oldestUse: oldestUse, nextUse: max(newestUse, survey.segments.map(\.use).max() ?? 0) + 1, blockCount: blockCount,
      recordCount: recordCount, bytesReplayed: bytesReplayed, tornTail: tornTail, losses: losses,
      hasDroppedShards: shards.logs.contains(where: \.isForgotten), shardTable: shards,
      segments: segments,
      files: pool, recent: recent)
  }

  /// Drops the segments older than the highest recorded oldest segment, regardless of their contents.
  private mutating func dropFreed() throws(JournalError) {
    guard let first = segments.oldest else { return }
    guard first.use <= oldestUse else {
      throw .damage(
        JournalDamage(kind: .lostBlock, file: first.file, offset: 0, sequence: 0, held: nil))
    }
    while let oldest = segments.oldest, oldest.use < oldestUse {
      _ = segments.removeOldest()
      for slot in shards.logs.indices { shards.logs[slot].drop(through: oldest.use) }
    }
  }

  /// Searches the files without a live segment. If a reused file's first block was lost, blocks of the newer use may
  /// follow an old first block. They count as evidence, and their use number is not assigned again.
  private mutating func checkIdleFiles(_ survey: Survey, window: SegmentWindow) throws(JournalError) {
    let current = segments.current?.use ?? 0
    for idle in survey.segments where idle.head != nil && segments.position(use: idle.use) == nil {
      let found = try Survey.sightings(in: idle.file, from: 4096, window: window, identity: identity)
        .filter { $0.header.use > idle.use }
      newestUse = max(newestUse, found.map(\.header.use).max() ?? 0)
      let evidence = found.filter { $0.header.use > current && $0.header.sequence >= expected }
      if evidence.contains(where: { $0.header.watermark >= expected }) {
        throw lost(in: idle.file.file, at: 0, evidence)
      }
    }
  }

  /// Drops deleted shards. A shard whose log lacks its beginning was once in a checkpoint, so it was deleted if the
  /// current checkpoint does not have it.
  private mutating func dropDeletedShards() {
    for (slot, log) in shards.logs.enumerated() where log.first > installed[slot]?.index.rawValue ?? 1 {
      guard !checkpoints.contains(where: { $0.shard == log.shard }) else { continue }
      shards.forget(log.shard, segments: &segments)
    }
  }

  /// Checks that each shard's log holds either all entries after its checkpoint or none, as the rule for freeing
  /// segments guarantees.
  private func checkAgainstCheckpoints() throws(JournalError) {
    for (slot, log) in shards.logs.enumerated()
    where !log.isForgotten && (!log.isEmpty || !cached[slot].isEmpty) && lostLogs[slot] == nil {
      guard !log.isEmpty, log.first <= applied[slot] + 1, log.last >= applied[slot] else {
        let file = segments.live.last?.file ?? 0
        throw .damage(
          JournalDamage(kind: .lostEntries, file: file, offset: 0, sequence: expected, held: nil))
      }
    }
  }

  /// Takes the newer hard state of the log and the checkpoint. No segment is unpinned yet, because an older checkpoint
  /// may need it until the next one is durable.
  private mutating func cover(_ checkpoint: ShardCheckpoint) {
    let slot = slot(of: checkpoint.shard)
    guard let held = checkpoint.hardState else { return }
    if shards.logs[slot].hardState.map({ held.covers($0) }) ?? true { shards.logs[slot].hardState = held }
  }

  private mutating func recoveredShards() -> [RecoveredShard] {
    var result: [RecoveredShard] = []
    for (slot, log) in shards.logs.enumerated() where !log.isForgotten {
      let hardState = log.hardState ?? HardState(term: .zero, vote: nil)
      let isEmpty = log.isEmpty || lostLogs[slot] != nil
      result.append(
        RecoveredShard(
          shard: log.shard, hardState: hardState, logStart: LogIndex(isEmpty ? applied[slot] + 1 : log.first),
          lastIndex: LogIndex(isEmpty ? applied[slot] : log.last), installed: installed[slot],
          taken: cached[slot].taken, committed: cached[slot].committed, lostThrough: lostLogs[slot]?.last,
          salvagedEntries: lostLogs[slot].map { Array($0.salvagedEntries.entries) } ?? [],
          entries: Array(cached[slot].entries), terms: cached[slot].terms, configurations: cached[slot].configurations))
      cached[slot] = CachedEntries(applied: cached[slot].taken)
    }
    return result.sorted { $0.shard < $1.shard }
  }
}

/// Builds the summary of a block's records while the block is replayed.
struct SummaryBuilder {
  private(set) var groups: [GroupSummary] = []

  private mutating func position(of shard: ShardID) -> Int {
    if let position = groups.lastIndex(where: { $0.shard == shard }) { return position }
    groups.append(GroupSummary(shard: shard))
    return groups.count - 1
  }

  mutating func noteInstalled(_ shard: ShardID) { groups[position(of: shard)].isInstalled = true }

  mutating func note(_ record: RecordHeader) {
    let position = position(of: record.shard)
    groups[position].note(index: record.index, term: record.term)
    if record.kind == .carry { groups[position].isCarried = true }
  }

  mutating func note(_ record: RecordHeader, _ hardState: HardState) {
    groups[position(of: record.shard)].hardState = hardState
  }
}
