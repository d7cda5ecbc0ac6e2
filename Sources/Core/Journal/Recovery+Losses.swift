import FSPrimitives
import FSRaft

// Recovery past a durable block that was lost. Later blocks summarize its contents but do not hold its data.
//
//     append 5  append 6 │ ??? (summary says 7 … 9) │ append 10 │ …
//
// The chain resumes at the next block, which records the lost block's checksum. A group is unaffected if the block held
// only checkpointed entries or commit records for it. Any other group loses its log from that point on, regardless of
// what follows. Recovery then reports only how far the log reached, because the replica has promised to hold those
// entries. A snapshot that reaches that far repairs the group: its record voids the earlier log, including the lost
// block.
//
// Until then, the segments that prove the loss are retained, and every startup gets the same result.
//
// Recovery cannot skip a start block, a block that records a log restart (no other record gives the position), or a
// block without a summary. A summary is missing if more than two consecutive blocks are lost, or if an older version
// wrote the following blocks.

/// A shard's log that is partly lost.
struct LostLog {
  /// The last position that the log held.
  var last: LogPosition
  /// The segments that prove the loss: those of the lost blocks and of the preceding entries. The oldest remaining one
  /// is pinned, which retains the others.
  var uses: Set<UInt64>
  /// The readable entries before and after the loss.
  var salvagedEntries: CachedEntries
  /// The entry whose remaining fragments are expected.
  var begun: Entry?

  /// Continues the log with this record, which replaces any entries from its index on.
  mutating func take(_ record: RecordHeader, _ payload: UnsafeRawBufferPointer, bytesMax: Int) {
    if record.isFirst, let kind = EntryKind(rawValue: record.entryKind) {
      begun = Entry(index: record.index, term: record.term, kind: kind, payload: [])
    }
    begun?.payload.append(contentsOf: payload)
    guard record.isLast else { return }
    last = LogPosition(index: record.index, term: record.term)
    _ = salvagedEntries.cut(from: record.index)
    if let entry = begun.take(), entry.payload.count == Int(record.total) {
      salvagedEntries.append(entry, bytesMax: bytesMax)
    }
  }
}

extension Replay {
  /// Skips lost blocks at the end of the chain. Returns where the chain resumes, or nil if the blocks cannot be
  /// skipped.
  mutating func skipLostBlocks(
    _ damage: JournalDamage, _ end: ChainEnd, _ survey: Survey, _ evidence: [Sighting]
  ) -> ChainEnd? {
    let following = evidence.filter { isLive($0, survey) }.min { $0.header.sequence < $1.header.sequence }
    guard last != nil, let next = following, next.header.sequence > expected,
      next.header.version >= JournalFormat.firstVersionWithFullSummaries,
      next.header.kind == .start ? next.header.boot > boot : next.header.boot == boot,
      let position = place(of: next, survey)
    else { return nil }
    let lost = (expected..<next.header.sequence).compactMap { number in next.held.first { $0.sequence == number } }
    guard lost.count == Int(next.header.sequence - expected),
      !lost.contains(where: { $0.groups.contains(where: \.isInstalled) })
    else { return nil }
    // The lost blocks are at the start of the next segment or at the end of this one.
    let isHead = next.header.offset == lost.reduce(0) { $0 + UInt64($1.pages) } * UInt64(JournalFormat.pageBytes)
    resume(at: next, without: lost, damage, evidenceIn: survey.segments[isHead ? position : end.segment].use)
    damagedUses.formUnion([survey.segments[end.segment].use, survey.segments[position].use])
    return ChainEnd(segment: position, offset: next.header.offset)
  }

  /// Skips lost blocks at the start of the oldest segment. They are the blocks whose sizes fill the space before the
  /// first intact one.
  mutating func skipLostHead(of position: Int, _ survey: Survey) -> ChainEnd? {
    guard position < survey.segments.count, case let segment = survey.segments[position], segment.head == nil,
      let next = segment.strays.first, next.header.version >= JournalFormat.firstVersionWithFullSummaries,
      next.header.sequence <= segment.limit
    else { return nil }
    var (lost, pages): ([BlockSummary], UInt64) = ([], 0)
    for block in next.held.reversed() where pages < next.header.offset / UInt64(JournalFormat.pageBytes) {
      lost.insert(block, at: 0)
      pages += UInt64(block.pages)
    }
    guard pages == next.header.offset / UInt64(JournalFormat.pageBytes),
      lost.last?.sequence == next.header.sequence - 1, next.header.kind != .start,
      !lost.contains(where: { $0.groups.contains(where: \.isInstalled) })
    else { return nil }
    let damage = JournalDamage(
      kind: .lostBlock, file: segment.file.file, offset: 0, sequence: lost[0].sequence, held: lost[0].groups)
    boot = next.header.boot
    segments.append(Segment(file: segment.file.file, use: segment.use, bytes: segment.file.bytes))
    resume(at: next, without: lost, damage, evidenceIn: segment.use)
    damagedUses.insert(segment.use)
    return ChainEnd(segment: position, offset: next.header.offset)
  }

  private mutating func resume(
    at next: Sighting, without lost: [BlockSummary], _ damage: JournalDamage, evidenceIn use: UInt64
  ) {
    let copies = run.entries
    for broken in abandonIncomplete() {
      lose(broken.group, evidenceIn: broken.use, copies: broken.group.isCarried ? copies : [])
    }
    for block in lost {
      for group in block.groups { lose(group, evidenceIn: use) }
      remember(EncodedSummary(sequence: block.sequence, pages: block.pages, groups: block.groups))
    }
    losses.append(damage)
    last = StartPayload(sequence: next.header.sequence - 1, checksum: next.header.previousChecksum, use: use)
  }

  private func place(of block: Sighting, _ survey: Survey) -> Int? {
    survey.segments.firstIndex { $0.file.file == block.file && $0.use == block.header.use }
  }

  /// Returns whether the block is not past an end recorded by a start block.
  private func isLive(_ block: Sighting, _ survey: Survey) -> Bool {
    place(of: block, survey).map { block.header.sequence <= survey.segments[$0].limit } ?? false
  }

  /// `copies` are the intact entries of the group's run that the loss has interrupted. Their originals may have been freed.
  private mutating func lose(_ group: GroupSummary, evidenceIn use: UInt64, copies: [Entry] = []) {
    let slot = slot(of: group.shard)
    if let hardState = group.hardState {
      (shards.logs[slot].hardState, shards.logs[slot].hardStateUse) = (hardState, use)
    }
    guard group.first > .zero else { return }
    let last = LogPosition(index: group.last, term: group.lastTerm)
    let before = lostLogs[slot]?.last ?? cached[slot].lastPosition
    var uses = lostLogs[slot]?.uses ?? []
    var salvagedEntries = lostLogs[slot]?.salvagedEntries ?? cached[slot]
    // The block may have held new entries in addition to carried ones, replacing others. The last entry shows whether
    // it did.
    let hasAll = group.isCarried && salvagedEntries.holds(group.last, group.lastTerm)
    if !hasAll {
      if lostLogs[slot] == nil { salvagedEntries.restoreBeginning(from: copies, bytesMax: entriesBytesMax) }
      _ = salvagedEntries.cut(from: group.first)
    }
    let isNeeded = { [applied = applied[slot], hasRestarted = installed[slot] != nil] (span: Span) in
      hasRestarted || span.last > applied
    }
    if let oldest = shards.logs[slot].spans.first(where: isNeeded) { uses.insert(oldest.use) }
    if !shards.logs[slot].isEmpty { uses.insert(shards.logs[slot].newestUse) }
    shards.logs[slot].clear(segments: &segments)
    cached[slot] = CachedEntries(applied: LogIndex(applied[slot]))
    // A carried run may be incomplete, so the log may extend past it. If a snapshot restarted the log, its record may
    // still be needed.
    let isWhole = group.last.rawValue <= applied[slot] && installed[slot] == nil && (!group.isCarried || before == nil)
    if isWhole, lostLogs[slot] == nil { return }
    let isBehind = group.isCarried && before?.isAtLeastAsUpToDate(as: last) == true
    lostLogs[slot] = LostLog(
      last: isBehind ? before ?? last : last, uses: uses.union([use]), salvagedEntries: salvagedEntries)
  }

  /// Returns true if the record belongs to a lost log and only updates how far that log reached.
  mutating func isOfLostLog(_ record: RecordHeader, _ payload: UnsafeRawBufferPointer, slot: Int) -> Bool {
    guard lostLogs[slot] != nil else { return false }
    switch record.kind {
    case .append:
      // This record replaces all entries after the checkpoint.
      if record.isFirst, record.index.rawValue <= applied[slot] + 1, installed[slot] == nil {
        lostLogs[slot] = nil
        return false
      }
      run.void(slot)
      lostLogs[slot]?.take(record, payload, bytesMax: entriesBytesMax)
      return true
    case .committed: return true
    case .hardState, .installed, .carry: return false
    }
  }

  /// Pins the segments that prove each loss, as a snapshot's record pins its segment until it is checkpointed.
  mutating func pinSegmentsOfLosses() throws(JournalError) {
    for use in damagedUses { segments.noteDamage(use: use) }
    // The lost entries may have been replaced and checkpointed since.
    for (slot, log) in lostLogs where log.last.index.rawValue <= applied[slot] && installed[slot] == nil {
      lostLogs[slot] = nil
    }
    for (slot, log) in lostLogs where !shards.logs[slot].isForgotten {
      if let use = log.uses.filter({ segments.position(use: $0) != nil }).min() {
        shards.logs[slot].install(log.last.index.rawValue, use: use, segments: &segments)
        continue
      }
      let shard = shards.logs[slot].shard
      guard !checkpoints.contains(where: { $0.shard == shard }) else {
        let file = segments.live.last?.file ?? 0
        throw .damage(JournalDamage(kind: .lostEntries, file: file, offset: 0, sequence: expected, held: nil))
      }
      // The shard's table was dropped and its segments were freed.
      shards.forget(shard, segments: &segments)
    }
  }
}
