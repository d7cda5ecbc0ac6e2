import FSPrimitives
import FSRaft

// Replay of entries that were copied forward to free an older segment (Journal+Carry.swift).
//
//     append 5  append 6 │ append 7 │ … │ carry 5  carry 6  carry 7, end of run │ append 8
//     [ freed           ] [ oldest …
//
// A run is a shard's whole log from the run's first entry on. It takes effect only when complete, because no segment is
// freed before then. It then becomes the shard's log, and must agree with the entries replayed so far. Any other write
// to the shard's log before the end of the run invalidates the run.

/// The run being replayed.
struct RunReader {
  private struct Begun {
    let record: RecordHeader
    let place: EntryPlace
    let use: UInt64
    var entry: Entry
  }

  private var slot = -1
  private(set) var places = RunPlaces(first: 0)
  private(set) var entries: [Entry] = []
  /// The entry whose remaining fragments are expected.
  private var begun: Begun?
  /// Whether a run has started. Before that, fragments may belong to an entry that started in a freed segment.
  private var hasBegun = false

  /// The last entry seen in the current run, and the segment in which the run started.
  var reached: (slot: Int, last: LogPosition, use: UInt64)? {
    guard slot >= 0, let last = begun?.entry ?? entries.last, let use = places.spans.first?.use ?? begun?.use else {
      return nil
    }
    return (slot, LogPosition(index: last.index, term: last.term), use)
  }

  mutating func void(_ slot: Int) {
    guard slot == self.slot else { return }
    (self.slot, places, entries, begun) = (-1, RunPlaces(first: 0), [], nil)
  }

  /// Processes one record. Returns false if it is inconsistent with the preceding records.
  mutating func take(
    _ record: RecordHeader, _ payload: UnsafeRawBufferPointer, slot: Int, block: BlockHeader, file: UInt32
  ) -> Bool {
    let page = UInt32(block.offset / 4096)
    if record.isFirst {
      guard let kind = EntryKind(rawValue: record.entryKind), record.index > .zero else { return false }
      if slot != self.slot || record.index.rawValue != places.end { begin(slot: slot, at: record.index) }
      begun = Begun(
        record: record,
        place: EntryPlace(file: file, page: page, endFile: file, endPage: page, size: record.total), use: block.use,
        entry: Entry(index: record.index, term: record.term, kind: kind, payload: []))
    }
    guard var entry = begun else { return !hasBegun }
    begun = nil
    guard slot == self.slot, entry.record.index == record.index, entry.record.term == record.term,
      entry.record.total == record.total
    else { return false }
    entry.entry.payload.append(contentsOf: payload)
    guard record.isLast else {
      begun = entry
      return true
    }
    return end(entry, file: file, endPage: page + block.length / 4096)
  }

  private mutating func begin(slot: Int, at index: LogIndex) {
    hasBegun = true
    (self.slot, places, entries) = (slot, RunPlaces(first: index.rawValue), [])
  }

  private mutating func end(_ begun: Begun, file: UInt32, endPage: UInt32) -> Bool {
    guard begun.entry.payload.count == Int(begun.record.total) else { return false }
    var place = begun.place
    (place.endFile, place.endPage) = (file, endPage)
    places.append(place, use: begun.use)
    entries.append(begun.entry)
    return true
  }
}

extension Replay {
  /// Processes a carry record; the last one makes the run the shard's log. Returns false if the run contradicts that
  /// log.
  mutating func takeCarried(
    _ record: RecordHeader, _ payload: UnsafeRawBufferPointer, slot: Int, block: BlockHeader, file: UInt32
  ) -> Bool {
    guard run.take(record, payload, slot: slot, block: block, file: file) else { return false }
    // A run that started in a freed segment may be entirely missing.
    guard record.endsRun, run.places.end == record.index.rawValue + 1 else { return true }
    defer { run.void(slot) }
    if let lost = lostLogs[slot] {
      // The run may restore all of the lost entries.
      guard run.places.first <= applied[slot] + 1, lost.last.index == record.index, installed[slot] == nil else {
        let end = LogPosition(index: record.index, term: record.term)
        if !lost.last.isAtLeastAsUpToDate(as: end) { lostLogs[slot]?.last = end }
        return true
      }
      lostLogs[slot] = nil
    }
    let log = shards.logs[slot]
    guard log.isEmpty || (log.last == record.index.rawValue && log.newestUse <= run.places.spans[0].use) else {
      return false
    }
    shards.logs[slot].move(to: run.places, segments: &segments)
    return cacheCarried(slot: slot)
  }

  /// Caches the run's entries after the checkpoint, unless they are already known. Returns false if the terms conflict.
  private mutating func cacheCarried(slot: Int) -> Bool {
    let wanted = run.entries.drop { $0.index.rawValue <= applied[slot] }
    guard let first = wanted.first else { return true }
    guard cached[slot].lacksBeginning else { return wanted.allSatisfy { cached[slot].term(at: $0.index) == $0.term } }
    guard cached[slot].cut(from: first.index) else { return false }
    for entry in wanted {
      guard entry.term >= cached[slot].lastTerm else { return false }
      cached[slot].append(entry, bytesMax: entriesBytesMax)
    }
    return true
  }
}
