import DequeModule
import FSPrimitives
import FSRaft

// The in-memory index of where each entry is stored and which shards pin each segment. Writes and recovery build it.

/// The location of an entry: the blocks from its first fragment through its last. 20 bytes.
struct EntryPlace: Equatable, Sendable {
  var file: UInt32
  /// The first page of the block that holds the first fragment.
  var page: UInt32
  var endFile: UInt32
  /// The page after the block that holds the last fragment; `unfinished` while that block is being built.
  var endPage: UInt32
  /// The payload size in bytes.
  var size: UInt32

  static let unfinished = UInt32.max

  /// The placeholder location of the last entry before a log restart. That entry is in a snapshot and not in the log.
  static let installed = EntryPlace(file: 0, page: .max, endFile: 0, endPage: 0, size: 0)
}

/// A range of a shard's entries that start in the same segment.
struct Span: Equatable, Sendable {
  let use: UInt64
  let first: UInt64
  var last: UInt64
}

/// The new locations of carried entries, from index `first` on.
struct RunPlaces: Equatable, Sendable {
  let first: UInt64
  private(set) var places: [EntryPlace] = []
  private(set) var spans: [Span] = []

  init(first: UInt64) { self.first = first }

  /// The index after the last entry.
  var end: UInt64 { first + UInt64(places.count) }

  mutating func append(_ place: EntryPlace, use: UInt64) {
    if let last = spans.last, last.use == use {
      spans[spans.count - 1].last = end
    } else {
      spans.append(Span(use: use, first: end, last: end))
    }
    places.append(place)
  }

  /// Works like `ShardLog.finishPlaces`.
  mutating func finish(endPage page: UInt32) {
    for position in places.indices.reversed() {
      guard places[position].endPage == EntryPlace.unfinished else { return }
      places[position].endPage = page
    }
  }
}

/// One shard's part of the log.
///
/// Invariants: `places` holds the contiguous entries `first` … `last`. `spans` covers exactly those entries, in order,
/// with ascending use numbers. The first `coveredSpans` spans no longer pin their segments, and every other span is
/// counted once in its segment.
struct ShardLog: Sendable {
  let shard: ShardID
  private(set) var first: UInt64 = 1
  private(set) var places: Deque<EntryPlace> = []
  private(set) var spans: Deque<Span> = []
  private var coveredSpans = 0
  /// The last hard state written.
  var hardState: HardState?
  /// The segment that holds `hardState`; zero if a checkpoint covers it.
  var hardStateUse: UInt64 = 0
  /// The commit position last reported by the group, and the commit index last written to a block.
  var committed = TermStart(index: .zero, term: .zero)
  var committedWritten = LogIndex.zero
  /// Whether the shard is in `Journal.pendingCommits`.
  var isCommitPending = false
  private(set) var checkpointed = LogIndex.zero
  private(set) var held = LogIndex.zero
  /// Whether the group was deleted, so that further writes for it are ignored.
  private(set) var isForgotten = false
  /// The sequence of the block under construction that has a summary for this shard, and the summary's position.
  var summarySequence: UInt64 = 0
  var summaryPosition = 0

  init(shard: ShardID) { self.shard = shard }

  var isEmpty: Bool { places.isEmpty }
  var last: UInt64 { first + UInt64(places.count) - 1 }

  /// The segment in which the last entry starts.
  var newestUse: UInt64 { spans.last?.use ?? 0 }

  /// The index of the oldest actual entry, excluding the placeholder of a snapshot.
  var firstEntry: UInt64 { places.first == .installed ? first + 1 : first }

  func place(_ index: UInt64) -> EntryPlace? {
    guard index >= first, index - first < UInt64(places.count) else { return nil }
    return places[Int(index - first)]
  }

  @inline(__always) mutating func prefetch(_ depth: PrefetchDepth) {
    switch depth {
    case .first: withUnsafeBytes(of: &self) { FSPrimitives.prefetch($0.baseAddress, bytes: $0.count + 63) }
    case .second:
      FSPrimitives.prefetch(list: &spans)
      FSPrimitives.prefetch(list: &places, bytes: 64)
    case .third:
      _ = places.withContiguousMutableStorageIfAvailable {
        FSPrimitives.prefetch($0.baseAddress?.advanced(by: max(0, $0.count - 1)), bytes: 128)
      }
    }
  }

  /// Returns whether an entry at `index` would leave no gap.
  func continues(at index: UInt64) -> Bool { isEmpty || index <= last + 1 }

  /// Records a written entry, which replaces all entries from `index` on.
  mutating func append(_ index: UInt64, _ place: EntryPlace, use: UInt64, segments: inout SegmentTable) {
    if isForgotten { return }
    precondition(continues(at: index), "a shard's log has no gap")
    truncate(from: index, segments: &segments)
    if isEmpty { first = index }
    places.append(place)
    if let end = spans.last, end.use == use, spans.count > coveredSpans {
      spans[spans.count - 1].last = index
    } else {
      spans.append(Span(use: use, first: index, last: index))
      segments.pin(use: use)
    }
  }

  /// Restarts the log after `index`, as recorded in segment `use`. The record pins its segment like the entry that it
  /// represents, until every checkpoint includes that entry.
  @inline(never) mutating func install(_ index: UInt64, use: UInt64, segments: inout SegmentTable) {
    if isForgotten { return }
    for span in spans.dropFirst(coveredSpans) { segments.unpin(use: span.use) }
    (first, coveredSpans) = (index, 0)
    places = [.installed]
    spans = [Span(use: use, first: index, last: index)]
    segments.pin(use: use)
  }

  /// Removes all entries, which are no longer needed. The log may continue at any index.
  mutating func clear(segments: inout SegmentTable) {
    for span in spans.dropFirst(coveredSpans) { segments.unpin(use: span.use) }
    (places, spans, coveredSpans) = ([], [], 0)
  }

  private mutating func truncate(from index: UInt64, segments: inout SegmentTable) {
    guard !isEmpty, index <= last else { return }
    places.removeLast(Int(min(last - index + 1, UInt64(places.count))))
    while let end = spans.last, end.last >= index {
      if end.first < index {
        spans[spans.count - 1].last = index - 1
        return
      }
      spans.removeLast()
      if coveredSpans > spans.count {
        coveredSpans = spans.count
      } else {
        segments.unpin(use: end.use)
      }
    }
  }

  mutating func noteCheckpoint(_ index: LogIndex, segments: inout SegmentTable) {
    checkpointed = max(checkpointed, index)
    uncover(segments: &segments)
  }

  mutating func noteHeld(_ index: LogIndex, segments: inout SegmentTable) {
    held = max(held, index)
    uncover(segments: &segments)
  }

  /// Unpins the segments of spans that are both checkpointed and held by every voter.
  private mutating func uncover(segments: inout SegmentTable) {
    let safe = min(checkpointed, held).rawValue
    while coveredSpans < spans.count, spans[coveredSpans].last <= safe {
      segments.unpin(use: spans[coveredSpans].use)
      coveredSpans += 1
    }
  }

  /// Returns whether this shard pins the oldest segment, `use`.
  func pins(_ use: UInt64) -> Bool { coveredSpans < spans.count && spans[coveredSpans].use == use }

  /// Returns the live entries if this shard pins the oldest segment, `use`. They start at the first entry that a
  /// checkpoint or a voter lacks, and exclude the placeholder of a snapshot.
  func live(pinning use: UInt64) -> Range<UInt64>? {
    guard pins(use) else { return nil }
    let from = max(spans[coveredSpans].first, min(checkpointed, held).rawValue + 1)
    return max(from, firstEntry)..<last + 1
  }

  /// Whether the log has restarted and recovery may still need the record of that restart.
  var awaitsSnapshot: Bool { places.first == .installed && checkpointed.rawValue < first }

  /// Points the index at the carried copies in `run`, which follow everything that the shard had written when the run
  /// ended. Older entries are dropped and newer ones stay, so locations remain in log order.
  @inline(never) mutating func move(to run: RunPlaces, segments: inout SegmentTable) {
    for span in spans.dropFirst(coveredSpans) { segments.unpin(use: span.use) }
    let newer = spans.filter { $0.last >= run.end }
    places = Deque(run.places) + places.suffix(isEmpty || last < run.end ? 0 : Int(last + 1 - run.end))
    spans = Deque(run.spans) + newer.map { Span(use: $0.use, first: max($0.first, run.end), last: $0.last) }
    (first, coveredSpans) = (run.first, 0)
    for span in spans { segments.pin(use: span.use) }
    uncover(segments: &segments)
  }

  /// Drops all state of a deleted shard.
  mutating func forget(segments: inout SegmentTable) {
    for span in spans.dropFirst(coveredSpans) { segments.unpin(use: span.use) }
    self = ShardLog(shard: shard)
    isForgotten = true
  }

  /// Drops the entries in segment `use` and all earlier segments, which have been freed.
  mutating func drop(through use: UInt64) {
    while let oldest = spans.first, oldest.use <= use {
      let count = oldest.last - first + 1
      places.removeFirst(Int(count))
      first += count
      spans.removeFirst()
      coveredSpans = max(0, coveredSpans - 1)
    }
  }

  /// Sets the end page of the entries that end in the block just finished.
  mutating func finishPlaces(endPage page: UInt32) {
    var position = places.count - 1
    while position >= 0, places[position].endPage == EntryPlace.unfinished {
      places[position].endPage = page
      position -= 1
    }
  }

  func checkInvariants() {
    var next = first
    for (position, span) in spans.enumerated() {
      precondition(span.first == next && span.last >= span.first, "spans are contiguous")
      precondition(position == 0 || spans[position - 1].use <= span.use, "spans are in the order of segments")
      next = span.last + 1
    }
    precondition(next == first + UInt64(places.count), "spans cover the entries")
    precondition(coveredSpans <= spans.count, "covered spans are spans")
  }
}

/// The logs of all shards. A shard's slot is its position in this table and never changes.
struct ShardTable: Sendable {
  var logs: [ShardLog] = []
  private var slots = ShardMap<Int>()
  private var forgotten: [Int] = []

  func slot(of shard: ShardID) -> Int? {
    slots[shard]
  }

  /// Returns the shard's slot, allocating one if necessary. A deleted shard's slot is reused only if `mayReuse` is
  /// true, meaning that no pending work refers to slots.
  mutating func obtain(_ shard: ShardID, mayReuse: Bool = false) -> Int {
    if let slot = slots[shard] { return slot }
    guard mayReuse, let slot = forgotten.popLast() else {
      logs.append(ShardLog(shard: shard))
      slots[shard] = logs.count - 1
      return logs.count - 1
    }
    slots[logs[slot].shard] = nil
    logs[slot] = ShardLog(shard: shard)
    slots[shard] = slot
    return slot
  }

  mutating func forget(_ shard: ShardID, segments: inout SegmentTable) {
    guard let slot = slots[shard], !logs[slot].isForgotten else { return }
    logs[slot].forget(segments: &segments)
    forgotten.append(slot)
  }
}
