import FSPrimitives
import FSRaft
import Testing

@testable import FSJournal

/// The reference model: the appended records in log order.
struct LogModel {
  struct Shard: Equatable {
    /// The entries after `base`, the index at which the log last restarted.
    var entries: [Entry] = []
    var base = 0
    var hardState: HardState?

    var last: Int { base + entries.count }

    mutating func apply(_ record: Record) {
      switch record.content {
      case .hardState(let hardState): self.hardState = hardState
      case .entry(let entry):
        let keep = Int(entry.index.rawValue) - 1 - base
        precondition(keep >= 0 && keep <= entries.count)
        entries.removeLast(entries.count - keep)
        entries.append(entry)
      case .installed(let position): (entries, base) = ([], Int(position.index.rawValue))
      }
    }
  }

  enum Content: Equatable {
    case hardState(HardState)
    case installed(LogPosition)
    case entry(Entry)
  }

  struct Record: Equatable {
    let shard: ShardID
    let content: Content
  }

  /// The state known to be durable, and the later records that may or may not be on disk.
  var durable: [ShardID: Shard] = [:]
  var open: [Record] = []
  /// The shard, id and end of each pending request. The end is a record count from the start of `open`.
  var requests: [(shard: ShardID, id: PersistID, end: Int)] = []

  mutating func append(_ shard: ShardID, _ request: PersistRequest) {
    let before = open.count
    if let hardState = request.hardState { open.append(Record(shard: shard, content: .hardState(hardState))) }
    if let position = request.installed { open.append(Record(shard: shard, content: .installed(position))) }
    open += request.entries.map { Record(shard: shard, content: .entry($0)) }
    for record in open[before...] { newest[shard, default: Shard()].apply(record) }
    requests.append((shard, request.id, open.count))
  }

  mutating func persisted(_ shard: ShardID, _ id: PersistID) {
    guard let position = requests.lastIndex(where: { $0.shard == shard && $0.id <= id }) else {
      Issue.record("\(shard) \(id) was persisted but never requested")
      return
    }
    let end = requests[position].end
    advance(by: end)
    requests = requests[(position + 1)...].map { ($0.shard, $0.id, $0.end - end) }
  }

  private mutating func advance(by count: Int) {
    for record in open.prefix(count) { durable[record.shard, default: Shard()].apply(record) }
    open.removeFirst(count)
  }

  /// The state after all appended records, durable or not.
  private(set) var newest: [ShardID: Shard] = [:]

  /// Returns whether the recovered state equals the durable state plus a prefix of the later records.
  mutating func settle(_ recovered: RecoveredJournal, checkpoints: [ShardID: ShardCheckpoint]) -> Bool {
    for count in 0...open.count {
      if count > 0 { durable[open[count - 1].shard, default: Shard()].apply(open[count - 1]) }
      if Self.matches(durable, recovered, checkpoints) {
        open = []
        requests = []
        newest = durable
        return true
      }
    }
    return false
  }

  static func matches(
    _ state: [ShardID: Shard], _ recovered: RecoveredJournal, _ checkpoints: [ShardID: ShardCheckpoint]
  ) -> Bool {
    let known = Set(recovered.shards.map(\.shard))
    guard state.allSatisfy({ known.contains($0.key) || ($0.value.entries.isEmpty && $0.value.hardState == nil) }) else {
      return false
    }
    return recovered.shards.allSatisfy { shard in
      let model = state[shard.shard] ?? Shard()
      let applied = checkpoints[shard.shard]?.appliedIndex.rawValue ?? 0
      var hardState = model.hardState ?? HardState(term: .zero, vote: nil)
      if let held = checkpoints[shard.shard]?.hardState, held.covers(hardState) { hardState = held }
      return shard.lastIndex.rawValue == UInt64(model.last) && shard.hardState == hardState
        && shard.logStart.rawValue <= max(applied, UInt64(model.base)) + 1
        && (shard.installed?.index.rawValue ?? 0) == (applied < UInt64(model.base) ? UInt64(model.base) : 0)
        && shard.entries.elementsEqual(model.entries.dropFirst(max(0, Int(applied) - model.base)))
    }
  }
}

/// A journal with its disk and model, driven manually or by a seed.
final class Harness {
  static let directory: UInt64 = 0xD1CE_0000_0000_0001
  let disk: VirtualDisk
  var settings: JournalSettings
  var boot: UInt64 = 0
  var journal: Journal
  var now = Instant(nanoseconds: 1_000_000)
  var effects = JournalEffects()
  var model = LogModel()
  var checkpoints: [ShardID: ShardCheckpoint] = [:]
  var held: [ShardID: LogIndex] = [:]
  /// The commit index that each group reported.
  var committed: [ShardID: LogIndex] = [:]
  /// The number of entries taken early by all recoveries so far.
  var takenCount = 0
  var nextID: [ShardID: PersistID] = [:]
  /// The last startup with a durable start block, as recorded outside the log.
  var opened: OpenedStart?

  // Effects waiting to be performed or inspected.
  var preparations: [SegmentPreparation] = []
  var reads: [JournalRead] = []
  var persisted: [(ShardID, PersistID)] = []
  var loaded: [(LoadRequest, [Entry])] = []
  var loadFailures: [(LoadRequest, LoadFailure)] = []
  var faults: [JournalFault] = []
  var writeLog: [JournalWrite] = []
  var isOpen = false
  var isClosed = false
  /// Whether creating a file fails with ENOSPC.
  var isDiskFull = false

  static func smallSettings() -> JournalSettings {
    var settings = JournalSettings()
    settings.segmentBytes = 64 << 10
    settings.logBytesMax = 8 * 64 << 10
    settings.reserveBytes = 2 * 64 << 10
    return settings
  }

  /// Returns settings with preallocated segments that are larger than the startup segments.
  static func settingsWithStartFiles() -> JournalSettings {
    var settings = JournalSettings()
    settings.segmentBytes = JournalFormat.startSegmentBytes + 256 << 10
    settings.logBytesMax = 8 * settings.segmentBytes
    settings.reserveBytes = 2 * settings.segmentBytes
    settings.segmentsReserved = 3
    return settings
  }

  init(_ settings: JournalSettings = smallSettings(), disk: VirtualDisk = VirtualDisk()) throws {
    self.settings = settings
    self.disk = disk
    boot = 1
    let identity = Self.identity(1)
    let recovered = try recoverJournal(disk, identity: identity, checkpoints: [])
    journal = Journal(recovered: recovered, identity: identity, settings: settings)
  }

  static func identity(_ boot: UInt64) -> JournalIdentity {
    JournalIdentity(directory: directory, lane: LaneID(3), boot: boot)
  }

  // MARK: Turns

  /// Ends a turn and collects the effects.
  func turn() {
    journal.flush(at: now, into: &effects)
    journal.checkInvariants()
    let list = effects.list
    effects.removeAll()
    for effect in list { perform(effect) }
  }

  func step(_ event: JournalEvent) {
    journal.step(event, at: now, into: &effects)
    turn()
  }

  private func perform(_ effect: JournalEffect) {
    switch effect {
    case .write(let write):
      writeLog.append(write)
      disk.pending.append(.init(write: write, bytes: Array(journal.bytes(of: write))))
    case .prepare(let request): preparations.append(request)
    case .remove(let file): disk.remove(file)
    case .read(let read): reads.append(read)
    case .persisted(let shard, let id):
      persisted.append((shard, id))
      model.persisted(shard, id)
    case .loaded(let request, let entries): loaded.append((request, entries))
    case .loadFailed(let request, let failure): loadFailures.append((request, failure))
    case .opened:
      isOpen = true
      opened = journal.openedStart
    case .closed: isClosed = true
    case .failed(let fault): faults.append(fault)
    }
  }

  func completeWrite(_ id: WriteID) {
    disk.settle(id)
    step(.written(id))
  }

  func completePreparation() {
    let request = preparations.removeFirst()
    if request.isFresh, isDiskFull { return step(.segmentFailed(file: request.file, errno: 28)) }
    disk.prepare(request)
    step(.segmentReady(file: request.file))
  }

  func completeReads(opening: (UnsafeMutableRawBufferPointer) -> Void = { _ in }) {
    while !reads.isEmpty {
      let read = reads.removeFirst()
      guard disk.content[read.file] != nil else {
        step(.readFailed(read.id, errno: 2))
        continue
      }
      var bytes = disk.bytes(read.file, read.offset, read.count)
      bytes.withUnsafeMutableBytes { opening($0) }
      bytes.withUnsafeBytes { journal.completeRead(read.id, bytes: $0, into: &effects) }
      turn()
    }
  }

  /// Completes all I/O in order until none is left.
  func settle() {
    turn()
    while true {
      if !preparations.isEmpty {
        completePreparation()
      } else if let first = disk.pending.first {
        completeWrite(first.write.id)
      } else if !reads.isEmpty {
        completeReads()
      } else {
        return
      }
    }
  }

  func advance(_ duration: Nanoseconds) {
    now = now + duration
    step(.tick)
  }

  // MARK: Requests

  @discardableResult
  func append(
    _ shard: UInt64, hardState: HardState? = nil, installed: LogPosition? = nil, _ entries: [Entry] = []
  ) -> PersistID {
    let shard = ShardID(shard)
    let id = nextID[shard, default: 0] + 1
    nextID[shard] = id
    let request = PersistRequest(id: id, hardState: hardState, installed: installed, entries: entries)
    model.append(shard, request)
    journal.append(shard: shard, request: request)
    return id
  }

  func checkpoint(_ shard: UInt64, _ index: UInt64, hardState: HardState? = nil) {
    let shard = ShardID(shard)
    checkpoints[shard] = ShardCheckpoint(shard: shard, appliedIndex: LogIndex(index), hardState: hardState)
    journal.step(.checkpointed(shard, LogIndex(index), hardState), at: now, into: &effects)
    turn()
  }

  func hold(_ shard: UInt64, _ index: UInt64) {
    held[ShardID(shard)] = LogIndex(index)
    step(.held(ShardID(shard), LogIndex(index)))
  }

  func commit(_ shard: UInt64, _ index: UInt64, term: UInt64) {
    committed[ShardID(shard)] = LogIndex(index)
    journal.noteCommitted(ShardID(shard), LogIndex(index), Term(term))
  }

  // MARK: Restart

  /// Zeroes the reusable files, whose contents must not matter.
  func wipeFreeFiles() {
    for file in journal.files.free where file.bytes == settings.segmentBytes {
      disk.prepare(SegmentPreparation(file: file.file, bytes: file.bytes, isFresh: true))
    }
  }

  func recover(_ disk: VirtualDisk? = nil) throws(JournalError) -> RecoveredJournal {
    try recoverJournal(
      disk ?? self.disk, identity: Self.identity(boot + 1),
      checkpoints: checkpoints.values.sorted { $0.shard < $1.shard }, opened: opened)
  }

  /// Drops the pending writes, recovers, compares the result with the model, and continues with a new boot.
  @discardableResult
  func restart() throws -> RecoveredJournal {
    disk.pending = []
    preparations = []
    reads = []
    isOpen = false
    let recovered = try recover()
    let isRight = model.settle(recovered, checkpoints: checkpoints)
    #expect(isRight, "the recovered state differs from what was appended")
    try expectSameResultWithCacheLimit(recovered)
    for count in [0, 3, Int.max] { try expectTakenIsCommitted(recovered, atMost: count) }
    boot += 1
    journal = Journal(recovered: recovered, identity: Self.identity(boot), settings: settings)
    effects.removeAll()
    nextID = [:]
    for checkpoint in checkpoints.values.sorted(by: { $0.shard < $1.shard }) {
      journal.step(
        .checkpointed(checkpoint.shard, checkpoint.appliedIndex, checkpoint.hardState), at: now, into: &effects)
    }
    for (shard, index) in held.sorted(by: { $0.key < $1.key }) {
      journal.step(.held(shard, index), at: now, into: &effects)
    }
    return recovered
  }

  /// Checks that `take` receives committed entries once each and in order, and that recovery returns all the others.
  private func expectTakenIsCommitted(_ all: RecoveredJournal, atMost count: Int) throws {
    var taken: [ShardID: [Entry]] = [:]
    var rest = count
    let some = try recoverJournal(
      disk, identity: Self.identity(boot + 1), checkpoints: checkpoints.values.sorted { $0.shard < $1.shard },
      opened: opened,
      take: { shard, entry in
        guard rest > 0 else { return false }
        rest -= 1
        taken[shard, default: []].append(entry)
        return true
      })
    for (shard, full) in zip(some.shards, all.shards) {
      if let position = full.installed {
        // A snapshot replaced the state, so the entries taken are void.
        #expect(shard == full && full.taken == position.index)
        continue
      }
      let early = taken[shard.shard] ?? []
      #expect(early + shard.entries == full.entries)
      #expect(full.taken == checkpoints[shard.shard]?.appliedIndex ?? .zero)
      #expect(shard.taken == early.last?.index ?? full.taken)
      #expect(early.isEmpty || shard.taken <= committed[shard.shard] ?? .zero)
      var expected = full
      (expected.entries, expected.taken) = (shard.entries, shard.taken)
      #expect(shard == expected)
    }
    takenCount += taken.values.reduce(0) { $0 + $1.count }
  }

  /// Checks that the cache limit affects only which entries are returned.
  private func expectSameResultWithCacheLimit(_ all: RecoveredJournal) throws {
    let whole = all.shards.flatMap(\.entries).reduce(0) { $0 + $1.cost }
    for budget in [0, 100, whole / 2] {
      let some = try recoverJournal(
        disk, identity: Self.identity(boot + 1), checkpoints: checkpoints.values.sorted { $0.shard < $1.shard },
        opened: opened, entriesBytesMax: budget)
      for (shard, full) in zip(some.shards, all.shards) {
        var expected = full
        expected.entries = full.entries.suffix(shard.entries.count)
        #expect(shard == expected, "with \(budget) bytes")
        #expect(shard.entries.reduce(0) { $0 + $1.cost } <= budget)
      }
    }
    for shard in all.shards {
      #expect(shard.configurations == shard.entries.filter { $0.kind == .configuration })
      let starts = shard.entries.enumerated().filter { $0 == 0 || shard.entries[$0 - 1].term != $1.term }
      #expect(shard.terms == starts.map { TermStart(index: $1.index, term: $1.term) })
    }
  }

  func lastIndex(_ shard: UInt64) -> UInt64 { UInt64(model.newest[ShardID(shard)]?.entries.count ?? 0) }
}

private let pattern: [UInt8] = {
  var random = SeededRandom(seed: 7)
  return (0..<1_400_000 / 8).flatMap { _ in withUnsafeBytes(of: random.next()) { Array($0) } }
}()

/// Returns an entry whose payload is unique to its index and term.
func entry(_ index: UInt64, _ term: UInt64, _ count: Int = 20, kind: EntryKind = .command) -> Entry {
  let from = Int((index &* 97 &+ term &* 7919) % 100_000)
  return Entry(index: LogIndex(index), term: Term(term), kind: kind, payload: Array(pattern[from..<from + count]))
}

func hardState(_ term: UInt64, _ vote: UInt32? = nil) -> HardState {
  HardState(
    term: Term(term), vote: vote.map { Member(node: NodeID($0), incarnation: Incarnation(UInt64($0) + 0xABCD)) })
}
