import DequeModule
import Primitives
import Raft

// Where each entry stands on disk, and what holds each segment: in memory only, built by writing and by recovery.

/// The blocks that hold one entry: from the block with its first fragment through the block with its last. 20 bytes.
struct EntryPlace: Equatable, Sendable {
  var file: UInt32
  /// First page of the block with the first fragment.
  var page: UInt32
  var endFile: UInt32
  /// The page behind the block with the last fragment; `unfinished` while that block is being formed.
  var endPage: UInt32
  /// Bytes of payload.
  var size: UInt32

  static let unfinished = UInt32.max

  /// In the place of the last entry before a log that began anew: held by a snapshot, and not in the log.
  static let installed = EntryPlace(file: 0, page: .max, endFile: 0, endPage: 0, size: 0)
}

/// A run of a shard's entries that began in one segment.
struct Span: Equatable, Sendable {
  let use: UInt64
  let first: UInt64
  var last: UInt64
}

/// Where entries that were written again stand, from index `first` on.
struct RunPlaces: Equatable, Sendable {
  let first: UInt64
  private(set) var places: [EntryPlace] = []
  private(set) var spans: [Span] = []

  init(first: UInt64) { self.first = first }

  /// The index behind the last one.
  var end: UInt64 { first + UInt64(places.count) }

  mutating func append(_ place: EntryPlace, use: UInt64) {
    if let last = spans.last, last.use == use {
      spans[spans.count - 1].last = end
    } else {
      spans.append(Span(use: use, first: end, last: end))
    }
    places.append(place)
  }

  /// As `ShardLog.finishPlaces`.
  mutating func finish(endPage page: UInt32) {
    for position in places.indices.reversed() {
      guard places[position].endPage == EntryPlace.unfinished else { return }
      places[position].endPage = page
    }
  }
}

/// One shard's part of the log.
///
/// Invariants: `places` are the entries `first` … `last`, contiguous; `spans` cover exactly them, in order, with rising use
/// numbers; the first `coveredSpans` spans block their segments no more, every other one is counted in its segment once.
struct ShardLog: Sendable {
  let shard: ShardID
  private(set) var first: UInt64 = 1
  private(set) var places: Deque<EntryPlace> = []
  private(set) var spans: Deque<Span> = []
  private var coveredSpans = 0
  /// The last one written.
  var hardState: HardState?
  /// The segment that holds it; zero when a checkpoint covers it.
  var hardStateUse: UInt64 = 0
  /// What the group last said to be committed, and what of that a block says.
  var committed = TermStart(index: .zero, term: .zero)
  var committedWritten = LogIndex.zero
  /// It is on the list of those that have something to say of that.
  var isCommitUntold = false
  private(set) var checkpointed = LogIndex.zero
  private(set) var held = LogIndex.zero
  /// The group is gone: what is still written of it counts for nothing.
  private(set) var isForgotten = false
  /// The block being formed that has a summary of this shard, and where.
  var summarySequence: UInt64 = 0
  var summaryPosition = 0

  init(shard: ShardID) { self.shard = shard }

  var isEmpty: Bool { places.isEmpty }
  var last: UInt64 { first + UInt64(places.count) - 1 }

  /// The segment that the last entry began in.
  var newestUse: UInt64 { spans.last?.use ?? 0 }

  /// The oldest entry, wherever the log began.
  var firstEntry: UInt64 { places.first == .installed ? first + 1 : first }

  func place(_ index: UInt64) -> EntryPlace? {
    guard index >= first, index - first < UInt64(places.count) else { return nil }
    return places[Int(index - first)]
  }

  @inline(__always) mutating func prefetch(_ depth: PrefetchDepth) {
    switch depth {
    case .first: withUnsafeBytes(of: &self) { Primitives.prefetch($0.baseAddress, bytes: $0.count + 63) }
    case .second:
      Primitives.prefetch(list: &spans)
      Primitives.prefetch(list: &places, bytes: 64)
    case .third:
      _ = places.withContiguousMutableStorageIfAvailable {
        Primitives.prefetch($0.baseAddress?.advanced(by: max(0, $0.count - 1)), bytes: 128)
      }
    }
  }

  /// True when an entry at `index` leaves no gap.
  func continues(at index: UInt64) -> Bool { isEmpty || index <= last + 1 }

  /// An entry was written: it replaces everything from `index` on.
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
      segments.addBlocker(use: use)
    }
  }

  /// The log begins anew behind `index`, as a record in `use` says. The record blocks its segment like the entry that it stands for:
  /// until every checkpoint has it.
  @inline(never) mutating func install(_ index: UInt64, use: UInt64, segments: inout SegmentTable) {
    if isForgotten { return }
    for span in spans.dropFirst(coveredSpans) { segments.removeBlocker(use: span.use) }
    (first, coveredSpans) = (index, 0)
    places = [.installed]
    spans = [Span(use: use, first: index, last: index)]
    segments.addBlocker(use: use)
  }

  /// Nobody needs an entry of it: it goes on wherever the next one is.
  mutating func clear(segments: inout SegmentTable) {
    for span in spans.dropFirst(coveredSpans) { segments.removeBlocker(use: span.use) }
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
        segments.removeBlocker(use: end.use)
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

  /// Spans that are in a checkpoint and held by every voter stop blocking their segments.
  private mutating func uncover(segments: inout SegmentTable) {
    let safe = min(checkpointed, held).rawValue
    while coveredSpans < spans.count, spans[coveredSpans].last <= safe {
      segments.removeBlocker(use: spans[coveredSpans].use)
      coveredSpans += 1
    }
  }

  /// What keeps the oldest segment, `use`, if this shard does: its entries from the first one that a checkpoint or a voter lacks. The
  /// snapshot that a log began with is no entry.
  func live(keeping use: UInt64) -> Range<UInt64>? {
    guard coveredSpans < spans.count, spans[coveredSpans].use == use else { return nil }
    let from = max(spans[coveredSpans].first, min(checkpointed, held).rawValue + 1)
    return max(from, firstEntry)..<last + 1
  }

  /// The log began anew, and a start may still need the record that says so.
  var awaitsSnapshot: Bool { places.first == .installed && checkpointed.rawValue < first }

  /// The entries of `run` were written again, behind all that the shard had written when its last one was. What is older goes, what
  /// is newer stays: so places are still in the order of the log.
  @inline(never) mutating func move(to run: RunPlaces, segments: inout SegmentTable) {
    for span in spans.dropFirst(coveredSpans) { segments.removeBlocker(use: span.use) }
    let newer = spans.filter { $0.last >= run.end }
    places = Deque(run.places) + places.suffix(isEmpty || last < run.end ? 0 : Int(last + 1 - run.end))
    spans = Deque(run.spans) + newer.map { Span(use: $0.use, first: max($0.first, run.end), last: $0.last) }
    (first, coveredSpans) = (run.first, 0)
    for span in spans { segments.addBlocker(use: span.use) }
    uncover(segments: &segments)
  }

  /// Nobody needs anything of it any more.
  mutating func forget(segments: inout SegmentTable) {
    for span in spans.dropFirst(coveredSpans) { segments.removeBlocker(use: span.use) }
    self = ShardLog(shard: shard)
    isForgotten = true
  }

  /// The segment `use` and all before are gone: so are their entries.
  mutating func drop(through use: UInt64) {
    while let oldest = spans.first, oldest.use <= use {
      let count = oldest.last - first + 1
      places.removeFirst(Int(count))
      first += count
      spans.removeFirst()
      coveredSpans = max(0, coveredSpans - 1)
    }
  }

  /// The block that ends at `page` is finished: entries that end in it know it now.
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

/// All shards of the journal; a slot is a shard's position here and never changes.
struct ShardTable: Sendable {
  var logs: [ShardLog] = []
  private var slots = ShardMap<Int>()
  private var forgotten: [Int] = []

  func slot(of shard: ShardID) -> Int? {
    slots[shard]
  }

  /// The shard's slot, made when it is new. That of one that is gone is used again when nothing speaks of slots.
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
