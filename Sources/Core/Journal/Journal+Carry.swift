import FSPrimitives
import FSRaft

// Carrying: copying live entries forward, so that an idle group or one with a lagging voter does not pin the shared
// log.
//
//     oldest                                              newest
//     [ a a a B a a ] [ a a a a a a ] [ a a B a a a ] … [ a a a B B · · · ]
//               └──────────────────────────┴────────────────────┘
//
// Segments are freed oldest first. Live entries are rewritten at the head of the log when both conditions hold:
//
// - The log is too long: it has more than two segments and more than a quarter of those that the cap allows, or the
//   disk is full. A log whose files are being replaced (Journal+Replacement.swift) counts as too long.
// - The live data that pins the oldest segment is at most 1/16 of a segment. The limit doubles if the log is full but
//   sparse, which happens after many restarts because each takes a segment. It never exceeds a quarter of the free
//   space, which is needed for terms and votes.
//
// A group is *stalled* if the oldest segment has entries of it that are still not committed, usually because it has no leader.
// Neither a checkpoint nor a snapshot can release them. Once the log has reached 5/8 of its cap, stalled groups therefore share a
// separate, larger limit: a quarter of the free space, but no more than the queue of pending writes may hold in memory.
//
// For each group that pins the segment, the whole log is carried, from the first entry that a checkpoint or a voter
// lacks. A group's entries thus stay in order, and are carried once per length of the log and not once per segment. The
// stages are:
//
// 1. *Reading.* The entries are loaded group by group, like those for a lagging follower.
// 2. *Writing.* They are written as one *run* per group, at most 32 KiB per block, ahead of client writes. If no client
//    is waiting, one block is written at a time.
// 3. *Written.* Once all runs are durable, the index points at the copies, and the oldest segment is freed as usual.
//
// Until then the original locations remain valid, both in memory and for recovery, which accepts only complete runs. A
// group is skipped if it writes between the read and the end of its run, or if its last entry is replaced before the
// copies take effect; recovery ignores that run too. Other groups are not delayed, and the group is retried when the
// segment pins next change.

/// The state of the carry out of the oldest segment.
struct Carry {
  enum Stage {
    case idle, reading, writing, written
    /// A read failed and the fault was reported. Carrying is disabled from now on.
    case failed
  }

  var stage = Stage.idle
  var runs: [CarriedRun] = []
  /// The index of the run being read or written.
  var position = 0
  /// The bytes of the current entry written so far, and the location of its first fragment.
  var byte = 0
  var start = EntryPlace.installed
  var startUse: UInt64 = 0
  /// The sequence of the block with the last record.
  var lastBlock: UInt64 = 0

  mutating func finishPlaces(endPage: UInt32) {
    for position in runs.indices { runs[position].places.finish(endPage: endPage) }
  }
}

/// One group's log from its first live entry on.
struct CarriedRun {
  let slot: Int
  let last: UInt64
  /// The location of the last entry when the carry started. An entry that replaces it has a different location.
  let lastPlace: EntryPlace
  var entries: [Entry] = []
  var places: RunPlaces
  /// Whether the run was invalidated because the group wrote in the meantime.
  var isVoid = false

  /// The next entry to write; nil at the end.
  var next: Entry? { isVoid || places.end > last ? nil : entries[places.places.count] }
}

extension Journal {
  // MARK: Reading

  /// Starts a carry if the oldest segment is worth emptying. Called after the segment pins have changed.
  @inline(never) func maybeCarry(into effects: inout JournalEffects) {
    segments.hasChanged = false
    guard phase == .open,
      segments.count > settings.segmentsBeforeCarry || prepareRetryAt != nil || isOldestAwaitingReplacement,
      let runs = runsToCarry()
    else { return }
    // Recently written entries will be durable soon, so check again later.
    guard runs.allSatisfy({ isDurable($0.lastPlace) || $0.lastPlace == .installed }) else {
      segments.hasChanged = true
      return
    }
    carry = Carry(stage: .reading, runs: runs)
    readNextRun(into: &effects)
  }

  /// Returns a run for each group that pins the oldest segment, or nil if there are none or they are too large.
  private func runsToCarry() -> [CarriedRun]? {
    guard segments.count > 1, let oldest = segments.oldest, oldest.pinCount > 0 else { return nil }
    var runs: [CarriedRun] = []
    var rest = carriedBytesMax
    var stalledRest = stalledBytesMax
    for (slot, log) in shards.logs.enumerated() {
      guard let live = log.live(pinning: oldest.use), let lastPlace = log.place(log.last) else { continue }
      guard !log.awaitsSnapshot else { return nil }
      let fitsAsStalled = stalledRest > 0 && log.isStalled(in: oldest.use) && log.takeCost(of: live, from: &stalledRest)
      guard fitsAsStalled || log.takeCost(of: live, from: &rest) else { return nil }
      runs.append(
        CarriedRun(slot: slot, last: log.last, lastPlace: lastPlace, places: RunPlaces(first: live.lowerBound)))
    }
    return runs.isEmpty ? nil : runs
  }

  private var carriedBytesMax: Int {
    let written = segments.live.reduce(0) { $0 + $1.end }
    let isSparse = isFull && written < UInt64(segments.count) * settings.segmentBytes / 4
    let most = isSparse ? 2 * settings.carriedBytesMax : settings.carriedBytesMax
    return Int(min(UInt64(most), writableBytes / 4))
  }

  /// It is less than 3/32 of the cap, so the copies alone never make the log long enough to be carried again.
  private var stalledBytesMax: Int {
    isLonger(than: settings.logBytesMax / 8 * 5) ? min(Int(writableBytes / 4), settings.waitingBytesMax) : 0
  }

  /// Requests the next read, or starts writing if all runs have been read.
  private func readNextRun(into effects: inout JournalEffects) {
    while carry.position < carry.runs.count {
      let run = carry.runs[carry.position]
      let next = run.places.first + UInt64(run.entries.count)
      if !run.isVoid, next <= run.last {
        let request = LoadRequest(
          shard: shards.logs[run.slot].shard, id: 0, from: LogIndex(next), through: LogIndex(run.last), bytesMax: .max)
        if beginLoad(request, isForCarry: true, into: &effects) != nil { return }
        carry.runs[carry.position].isVoid = true
      }
      carry.position += 1
    }
    (carry.stage, carry.position) = (.writing, 0)
  }

  /// Handles a completed load; nil means that the entries are gone. A fault disables carrying, and the segment stays.
  func takeCarried(_ result: JournalEffect?, into effects: inout JournalEffects) {
    guard carry.stage == .reading else { return }
    switch result {
    case .loaded(_, let entries): carry.runs[carry.position].entries += entries
    case .some(let fault):
      carry = Carry(stage: .failed)
      effects.add(fault)
      return
    case nil: carry.runs[carry.position].isVoid = true
    }
    readNextRun(into: &effects)
  }

  // MARK: Writing

  /// Writes as much of the runs as fits in the block's share for carried entries.
  @inline(never) func writeCarried(in block: inout FormingBlock) {
    let others = max(0, block.writer.remainingBytes - settings.carriedBlockBytesMax)
    while carry.position < carry.runs.count {
      if !isAsRead(carry.runs[carry.position]) { carry.runs[carry.position].isVoid = true }
      if let entry = carry.runs[carry.position].next {
        guard writeCarried(entry, space: block.writer.remainingBytes - others, in: &block) else { return }
      } else {
        carry.position += 1
        carry.byte = 0
      }
    }
    (carry.stage, carry.lastBlock) = (.written, block.sequence)
  }

  /// Returns whether the group has neither written nor started to write an entry since the run was read.
  private func isAsRead(_ run: CarriedRun) -> Bool {
    let log = shards.logs[run.slot]
    let isInsideEntry = cursor.isInsideEntry && waiting.first?.slot == run.slot
    return log.last == run.last && log.place(run.last) == run.lastPlace && !isInsideEntry
  }

  /// Writes as much of the run's next entry as fits. Returns false if the block's share is used up.
  private func writeCarried(_ entry: Entry, space: Int, in block: inout FormingBlock) -> Bool {
    let rest = entry.payload.count - carry.byte
    let space = space - JournalFormat.recordHeaderBytes
    guard space >= rest || space >= (block.writer.isEmpty ? 1 : FormingBlock.fragmentBytesMin),
      let position = noteGroup(carry.runs[carry.position].slot, in: &block)
    else { return false }
    let count = min(rest, space)
    if carry.byte == 0 { beginCarried(entry, in: block) }
    block.writer.append(
      carriedHeader(entry, count: count, isLast: count == rest), payload: entry.payload, from: carry.byte)
    block.groups[position].note(index: entry.index, term: entry.term)
    block.groups[position].isCarried = true
    statistics.recordsWritten += 1
    carry.byte += count
    guard count == rest else { return false }
    carry.start.endFile = block.file
    carry.runs[carry.position].places.append(carry.start, use: carry.startUse)
    carry.byte = 0
    // Rewrite the commit record too, because it may be in the segment that will be freed.
    let slot = carry.runs[carry.position].slot
    shards.logs[slot].committedWritten = .zero
    if !shards.logs[slot].isCommitPending, shards.logs[slot].committed.index > .zero {
      shards.logs[slot].isCommitPending = true
      pendingCommits.append(slot)
    }
    return true
  }

  private func beginCarried(_ entry: Entry, in block: FormingBlock) {
    carry.start = EntryPlace(
      file: block.file, page: block.page, endFile: block.file, endPage: EntryPlace.unfinished,
      size: UInt32(entry.payload.count))
    carry.startUse = block.use
  }

  private func carriedHeader(_ entry: Entry, count: Int, isLast: Bool) -> RecordHeader {
    let run = carry.runs[carry.position]
    let first = carry.byte == 0 ? RecordHeader.firstFragment : 0
    let last = isLast ? RecordHeader.lastFragment : 0
    let end = isLast && entry.index.rawValue == run.last ? RecordHeader.runEnd : 0
    return RecordHeader(
      kind: .carry, flags: first | last | end, entryKind: entry.kind.rawValue, bytes: UInt32(count),
      total: UInt32(entry.payload.count), shard: shards.logs[run.slot].shard, index: entry.index, term: entry.term)
  }

  // MARK: Written

  /// Points the index at the copies once they are durable and no load is reading the originals.
  @inline(never) func maybeFinishCarry() {
    guard watermark >= carry.lastBlock,
      !loads.contains(where: { load in carry.runs.contains { shards.logs[$0.slot].shard == load.request.shard } })
    else { return }
    for run in carry.runs where !run.isVoid && shards.logs[run.slot].place(run.last) == run.lastPlace {
      shards.logs[run.slot].move(to: run.places, segments: &segments)
      statistics.entriesCarried += UInt64(run.places.places.count)
    }
    carry = Carry()
    maybeFreeOldest()
  }
}

extension ShardLog {
  /// Returns whether an entry that is not known to be committed starts in the oldest segment, `use`.
  fileprivate func isStalled(in use: UInt64) -> Bool {
    let lastCommitted = max(committed.index, checkpointed).rawValue
    return spans.prefix { $0.use <= use }.contains { $0.last > lastCommitted }
  }

  /// Subtracts the encoded size of these entries from `rest`. Returns false if they exceed it.
  fileprivate func takeCost(of live: Range<UInt64>, from rest: inout Int) -> Bool {
    guard live.count <= rest / JournalFormat.recordHeaderBytes else { return false }
    for index in live {
      rest -= JournalFormat.recordHeaderBytes + Int(place(index)?.size ?? 0)
      if rest < 0 { return false }
    }
    return true
  }
}
