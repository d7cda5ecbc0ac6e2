import FSPrimitives
import FSRaft

// Loading entries that Raft no longer has in memory, for a lagging follower.
//
// A load reads the blocks of its entries in contiguous runs, one read at a time; an entry may continue in the next run.
// As in recovery, the last record for an index wins.

struct LoadInProgress {
  /// Consecutive blocks of one file.
  struct Run: Equatable {
    let file: UInt32
    let use: UInt64
    let offset: UInt64
    var count: Int
  }

  let request: LoadRequest
  /// Whether the journal itself started the load, to carry the entries.
  let isForCarry: Bool
  let places: [EntryPlace]
  let runs: [Run]
  var nextRun = 0
  var read: ReadID = 0
  var collector: EntryCollector
}

extension Journal {
  /// The maximum bytes read per load, so that small entries spread over many large blocks do not cause the whole log to
  /// be read.
  private static let readBytesMax = 4 << 20

  /// The oldest read in progress.
  package var oldestRead: ReadID? { loads.isEmpty ? nil : loads[0].read }
  /// The shards that have a load in progress.
  package var shardsBeingRead: [ShardID] { loads.map(\.request.shard) }

  /// Starts reading entries from disk; the result is `.loaded` or `.loadFailed`. Returns the last index that `.loaded`
  /// will contain.
  @discardableResult
  package func load(_ request: LoadRequest, into effects: inout JournalEffects) -> LogIndex? {
    let last = beginLoad(request, isForCarry: false, into: &effects)
    if last == nil { effects.add(.loadFailed(request, .notHere)) }
    return last
  }

  /// Starts a load and returns its last index, or nil if the first entry is not available.
  func beginLoad(_ request: LoadRequest, isForCarry: Bool, into effects: inout JournalEffects) -> LogIndex? {
    guard let slot = shards.slot(of: request.shard), case let places = loadable(request, slot: slot), !places.isEmpty
    else { return nil }
    let runs = runs(of: places)
    var load = LoadInProgress(
      request: request, isForCarry: isForCarry, places: places, runs: runs,
      collector: EntryCollector(shard: request.shard, from: request.from, count: places.count))
    requestRead(&load, into: &effects)
    loads.append(load)
    return request.from + UInt64(places.count - 1)
  }

  /// Returns the locations of the longest prefix of the requested entries that is durable and within the limits.
  private func loadable(_ request: LoadRequest, slot: Int) -> [EntryPlace] {
    var places: [EntryPlace] = []
    var payload = 0
    var blocks = 0
    var index = request.from
    while index <= request.through, let place = shards.logs[slot].place(index.rawValue), isDurable(place) {
      payload += Int(place.size)
      if place.page != places.last?.page || place.file != places.last?.file { blocks += blockBytes(of: place) }
      if !places.isEmpty, payload > request.bytesMax || blocks > Self.readBytesMax { break }
      places.append(place)
      index = index.next
    }
    return places
  }

  func isDurable(_ place: EntryPlace) -> Bool {
    guard place != .installed, place.endPage != EntryPlace.unfinished,
      let segment = segments.segment(file: place.endFile)
    else {
      return false
    }
    return UInt64(place.endPage) * UInt64(JournalFormat.pageBytes) <= segment.durableEnd
  }

  private func blockBytes(of place: EntryPlace) -> Int {
    place.file == place.endFile
      ? Int(place.endPage - place.page) * JournalFormat.pageBytes : Int(place.size) + JournalFormat.blockBytesMax
  }

  private func runs(of places: [EntryPlace]) -> [LoadInProgress.Run] {
    var runs: [LoadInProgress.Run] = []
    func add(_ file: UInt32, from: UInt64, to end: UInt64) {
      guard end > from, let segment = segments.segment(file: file) else { return }
      if let last = runs.last, last.file == file, from <= last.offset + UInt64(last.count) {
        runs[runs.count - 1].count = Int(max(end, last.offset + UInt64(last.count)) - last.offset)
      } else {
        runs.append(LoadInProgress.Run(file: file, use: segment.use, offset: from, count: Int(end - from)))
      }
    }
    let page = UInt64(JournalFormat.pageBytes)
    for place in places {
      guard let begin = segments.position(file: place.file), let end = segments.position(file: place.endFile) else {
        continue
      }
      for position in begin...end {
        let segment = segments.live[position]
        let to = position == end ? UInt64(place.endPage) * page : segment.end
        add(segment.file, from: position == begin ? UInt64(place.page) * page : 0, to: to)
      }
    }
    return runs
  }

  private func requestRead(_ load: inout LoadInProgress, into effects: inout JournalEffects) {
    let run = load.runs[load.nextRun]
    load.read = nextRead
    nextRead += 1
    effects.add(.read(JournalRead(id: load.read, file: run.file, offset: run.offset, count: run.count)))
  }

  /// Completes a read. `bytes` is not used after this call returns.
  package func completeRead(_ id: ReadID, bytes: UnsafeRawBufferPointer, into effects: inout JournalEffects) {
    guard let position = loads.firstIndex(where: { $0.read == id }) else {
      preconditionFailure("a reported read must be in progress")
    }
    var load = loads.remove(at: position)
    let run = load.runs[load.nextRun]
    precondition(bytes.count == run.count, "a read must return all requested bytes")
    if let offset = collect(run, bytes, into: &load.collector) {
      let fault = JournalFault(kind: .damage, file: run.file, offset: offset, errno: 0)
      finishLoad(load, isUnchanged(load) ? .loadFailed(load.request, .fault(fault)) : nil, into: &effects)
      return
    }
    load.nextRun += 1
    if load.nextRun < load.runs.count {
      requestRead(&load, into: &effects)
      loads.append(load)
    } else {
      finish(load, into: &effects)
    }
  }

  /// Collects the requested records from a run's blocks. Returns the offset of the first corrupt block, if any.
  private func collect(
    _ run: LoadInProgress.Run, _ bytes: UnsafeRawBufferPointer, into collector: inout EntryCollector
  ) -> UInt64? {
    var at = 0
    while at < bytes.count {
      let offset = run.offset + UInt64(at)
      guard case .success(let block) = BlockView.verify(UnsafeRawBufferPointer(rebasing: bytes[at...])),
        block.header.directory == identity.directory, block.header.lane == identity.lane,
        block.header.use == run.use, block.header.offset == offset, collector.collect(block)
      else { return offset }
      at += block.bytes.count
    }
    return nil
  }

  private func finish(_ load: LoadInProgress, into effects: inout JournalEffects) {
    guard isUnchanged(load) else { return finishLoad(load, nil, into: &effects) }
    guard let entries = load.collector.complete else {
      let run = load.runs[0]
      let fault = JournalFault(kind: .damage, file: run.file, offset: run.offset, errno: 0)
      return finishLoad(load, .loadFailed(load.request, .fault(fault)), into: &effects)
    }
    finishLoad(load, .loaded(load.request, entries), into: &effects)
  }

  /// Delivers the result of a load; nil means that the entries are gone. A fault is reported to the group even if the
  /// load was for a carry.
  private func finishLoad(_ load: LoadInProgress, _ result: JournalEffect?, into effects: inout JournalEffects) {
    if load.isForCarry {
      takeCarried(result, into: &effects)
    } else {
      effects.add(result ?? .loadFailed(load.request, .notHere))
    }
    if carry.stage == .written { maybeFinishCarry() }
  }

  /// Returns false if the entries were replaced or their segments freed during the read.
  private func isUnchanged(_ load: LoadInProgress) -> Bool {
    guard let slot = shards.slot(of: load.request.shard) else { return false }
    return load.places.enumerated().allSatisfy { offset, place in
      shards.logs[slot].place(load.request.from.rawValue + UInt64(offset)) == place
    }
  }

  func handleReadFailed(_ id: ReadID, errno: Int32, into effects: inout JournalEffects) {
    guard let position = loads.firstIndex(where: { $0.read == id }) else {
      preconditionFailure("a reported read must be in progress")
    }
    let load = loads.remove(at: position)
    let run = load.runs[load.nextRun]
    let fault = JournalFault(kind: .read, file: run.file, offset: run.offset, errno: errno)
    finishLoad(load, isUnchanged(load) ? .loadFailed(load.request, .fault(fault)) : nil, into: &effects)
  }
}

/// Reassembles a range of one shard's entries from blocks in log order.
struct EntryCollector {
  let shard: ShardID
  let from: LogIndex
  private var entries: [Entry?]
  /// The entries whose remaining fragments are expected. Fragments of an appended and a carried entry may be
  /// interleaved.
  private var appended: Entry?
  private var carried: Entry?

  init(shard: ShardID, from: LogIndex, count: Int) {
    self.shard = shard
    self.from = from
    entries = Array(repeating: nil, count: count)
  }

  /// All entries, or nil if one is missing.
  var complete: [Entry]? {
    let found = entries.compactMap { $0 }
    return found.count == entries.count ? found : nil
  }

  /// Collects the block's records. Returns false if a record is invalid.
  mutating func collect(_ block: BlockView) -> Bool {
    var cursor = RecordCursor(block.payload)
    while let (header, payload) = cursor.next() {
      guard header.kind == .append || header.kind == .carry, header.shard == shard else { continue }
      guard let kind = EntryKind(rawValue: header.entryKind) else { return false }
      let begun = takeBegun(header.kind)
      guard var entry = header.isFirst ? Entry(index: header.index, term: header.term, kind: kind, payload: []) : begun,
        entry.index == header.index, entry.term == header.term
      else { continue }
      entry.payload.append(contentsOf: payload)
      if !header.isLast {
        if header.kind == .carry { carried = entry } else { appended = entry }
      } else if entry.payload.count == Int(header.total), entry.index >= from,
        entry.index.rawValue - from.rawValue < UInt64(entries.count)
      {
        entries[Int(entry.index.rawValue - from.rawValue)] = entry
      }
    }
    return !cursor.isMalformed
  }

  private mutating func takeBegun(_ kind: RecordKind) -> Entry? {
    defer { if kind == .carry { carried = nil } else { appended = nil } }
    return kind == .carry ? carried : appended
  }
}
